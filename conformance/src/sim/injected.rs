//! The table of what is injected: which bug, with which seed, and as what it must be noticed.

use super::bug::Bug;

/// A bug, and the run that must notice it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Injected {
    /// What is wrong.
    pub bug: Bug,
    /// Its number among the bugs of real systems, as `roadstead-model list` prints it; empty if it
    /// is none of them.
    pub rows: &'static str,
    /// Who made it, if somebody is known to have.
    pub source: &'static str,
    /// A seed whose faults meet it.
    pub seed: u64,
    /// Part of the words in which the run must break; `None` for a control, whose run must hold.
    pub sign: Option<&'static str>,
}

const fn mutant(
    bug: Bug,
    rows: &'static str,
    source: &'static str,
    seed: u64,
    sign: &'static str,
) -> Injected {
    Injected { bug, rows, source, seed, sign: Some(sign) }
}

const fn control(bug: Bug, seed: u64) -> Injected {
    Injected { bug, rows: "", source: "", seed, sign: None }
}

/// Bugs. Some stand here more than once: they are noticed in more than one way.
pub const MUTANTS: &[Injected] = &[
    mutant(
        Bug::LogSyncLies,
        "B-F16, B-S15",
        "apache/incubator-resilientdb#212; nats-io/nats-server#7564",
        9,
        "DUTY-2",
    ),
    mutant(
        Bug::LogSyncLies,
        "B-F16, B-S15",
        "apache/incubator-resilientdb#212; nats-io/nats-server#7564",
        1,
        "the witness file record",
    ),
    mutant(
        Bug::LogSyncLies,
        "B-F16, B-S15",
        "apache/incubator-resilientdb#212; nats-io/nats-server#7564",
        63,
        "synced entries were lost",
    ),
    mutant(
        Bug::LogWriteLost,
        "B-C14, B-O13",
        "MartinKalema/horizontal-scaling-convex#156",
        2,
        "but the next record begins at",
    ),
    mutant(
        Bug::LogWriteLost,
        "B-C14, B-O13",
        "MartinKalema/horizontal-scaling-convex#156",
        88,
        "do not match the checksum",
    ),
    mutant(
        Bug::LogWriteLost,
        "B-C14, B-O13",
        "MartinKalema/horizontal-scaling-convex#156",
        46,
        "the witness file record",
    ),
    mutant(
        Bug::LogDeletesLost,
        "B-F11",
        "apache/incubator-resilientdb#212",
        13,
        "but the next record begins at",
    ),
    mutant(
        Bug::LogBatchTorn,
        "B-F20",
        "apache/incubator-resilientdb#212",
        1,
        "do not match the checksum",
    ),
    mutant(Bug::LogScanShort, "", "", 1, "do not match the checksum"),
    mutant(Bug::LogScanBackShort, "", "", 1, "accepted no write"),
    mutant(
        Bug::HardStateUnread,
        "B-F17, B-F18",
        "apache/incubator-resilientdb#212",
        1,
        "the log database lost data",
    ),
    mutant(Bug::WitnessUnwritten, "", "", 1, "both slots of the witness file"),
    mutant(Bug::AllSyncsLie, "B-E02", "NodeDB-Lab/nodedb#161; bakwc/PySyncObj#202", 9, "DUTY-2"),
    mutant(Bug::StateSyncLies, "B-S18", "openraft@1a781e1b", 2, "data is missing"),
    mutant(Bug::StateWriteLost, "", "", 1, "data is damaged"),
    mutant(Bug::StateBatchTorn, "B-S17", "etcd-io/etcd#13766", 45, "hold different data"),
    mutant(Bug::StateScanShort, "", "", 5, "hold different data"),
    mutant(
        Bug::AppliedAhead,
        "B-F19, B-S17",
        "apache/incubator-resilientdb#212; etcd-io/etcd#13766",
        1,
        "data is damaged",
    ),
    mutant(
        Bug::AppliedBehind,
        "B-F19, B-S17",
        "apache/incubator-resilientdb#212; etcd-io/etcd#13766",
        7,
        "data is missing",
    ),
    mutant(
        Bug::KeysShared,
        "B-F32, B-F33",
        "apache/incubator-resilientdb#212",
        1,
        "hold different data",
    ),
    mutant(Bug::WipedDisk, "B-M15", "etcd-io/etcd#3504, #10254; dragonboat#354", 1, "DUTY-2"),
    mutant(Bug::OldBackup, "", "", 6, "DUTY-2"),
    mutant(Bug::OtherNodesId, "", "", 1, "belongs to node"),
    mutant(Bug::EarlyDurable, "B-C09, B-C10", "etcd-io/etcd#14370; openraft@ee460f37", 2, "DUTY-2"),
    mutant(
        Bug::ErrorPassedOver,
        "B-C14, B-F15, B-O08",
        "MartinKalema/horizontal-scaling-convex#156; apache/incubator-resilientdb#212",
        1,
        "to a log that ends at",
    ),
    mutant(Bug::SubmissionsReversed, "", "", 1, "to a log that ends at"),
    mutant(Bug::SubmissionLost, "", "", 4, "to a log that ends at"),
    mutant(Bug::SubmissionTwice, "", "", 1, "DUTY-2"),
    mutant(
        Bug::HardStateLost,
        "B-F15, B-O08",
        "apache/incubator-resilientdb#212",
        1,
        "a term or a vote was lost",
    ),
    mutant(Bug::VoteLost, "B-E04", "hashicorp/raft#661; willemt/raft#47", 1, "DUTY-2"),
    mutant(
        Bug::TruncationLost,
        "B-F01, B-F11",
        "apache/incubator-resilientdb#212",
        11,
        "to a log that ends at",
    ),
    mutant(
        Bug::SuffixKept,
        "B-S01",
        "hashicorp/raft#697, #704; openraft#559, #753",
        7,
        "is not in the log",
    ),
    mutant(Bug::CompactedFurther, "B-S18", "openraft@1a781e1b", 2, "DUTY-2"),
    mutant(Bug::RegistryLost, "", "", 1, "accepted no write"),
    mutant(Bug::CommandsExchanged, "B-F32", "apache/incubator-resilientdb#212", 2, "DUTY-4"),
    mutant(Bug::DurableTwice, "", "", 1, "DUTY-2"),
    mutant(Bug::DurableLost, "B-C13", "openraft#1960", 1, "accepted no write"),
    mutant(Bug::DurableReversed, "B-C13", "openraft#1960", 1, "DUTY-2"),
    mutant(Bug::DurableElsewhere, "", "", 1, "DUTY-2"),
    mutant(Bug::DoneLost, "", "", 1, "DUTY-5"),
    mutant(Bug::DoneReversed, "B-S03", "openraft@eed681d5", 1, "DUTY-5"),
    mutant(Bug::ApplyTwice, "B-F19", "apache/incubator-resilientdb#212", 1, "was already applied"),
    mutant(
        Bug::EntrySkipped,
        "B-C17",
        "etcd-io/raft@8ecce32; cockroachdb/cockroach#28918",
        1,
        "DUTY-4",
    ),
    mutant(Bug::EntriesReversed, "", "", 1, "DUTY-4"),
    mutant(
        Bug::ReadTooEarly,
        "B-R07, B-R09",
        "openraft#1511, #1246; hashicorp/raft#603",
        7,
        "not linearizable",
    ),
    mutant(Bug::CheckpointAhead, "B-C22", "rabbitmq/ra#562; tikv/tikv#4560", 1, "DUTY-5"),
    mutant(Bug::SnapshotNamedLater, "B-S17", "etcd-io/etcd#13766", 19, "hold different data"),
    mutant(Bug::SnapshotNamedLater, "B-S17", "etcd-io/etcd#13766", 39, "MatchedBeyondLog"),
    mutant(
        Bug::ChunkEmpty,
        "B-F31, B-S11",
        "apache/incubator-resilientdb#212; nats-io/nats-server#3844",
        19,
        "hold different data",
    ),
    mutant(Bug::ChunkForged, "", "", 19, "hold different data"),
    mutant(
        Bug::ChunkSaysLast,
        "B-F31",
        "apache/incubator-resilientdb#212",
        19,
        "hold different data",
    ),
    mutant(
        Bug::ChunkNeverComes,
        "B-F08, B-O04",
        "apache/incubator-resilientdb#212",
        7,
        "did not become the same",
    ),
    mutant(Bug::InstallOmitted, "B-F07", "apache/incubator-resilientdb#212", 7, "but got entry"),
    mutant(Bug::AnswersExchanged, "B-F23", "apache/incubator-resilientdb#212", 1, "answers"),
    mutant(Bug::RepliesExchanged, "B-F23", "apache/incubator-resilientdb#212", 1, "answers"),
    mutant(
        Bug::RequestEchoed,
        "B-F24",
        "apache/incubator-resilientdb#212",
        1,
        "malformed key-value message",
    ),
    mutant(
        Bug::RequestTwice,
        "B-C25, B-F25",
        "sorock#317; nebula#3109; rabbitmq/ra#145",
        1,
        "not linearizable",
    ),
    mutant(Bug::UnknownIsRefused, "B-C24", "openraft#2095", 2, "not linearizable"),
    mutant(Bug::UnknownIsDone, "B-F23", "apache/incubator-resilientdb#212", 1, "not linearizable"),
    mutant(Bug::StaleReads, "B-R03", "deventlab/d-engine#381", 1, "not linearizable"),
    mutant(
        Bug::NoRoom,
        "B-C18",
        "etcd-io/raft@a370b6f; cockroachdb/cockroach#31618",
        1,
        "accepted no write",
    ),
    mutant(Bug::ClockStands, "", "", 1, "accepted no write"),
    mutant(Bug::ClockRaces, "B-E24", "fluree/db#1373", 1, "accepted no write"),
    mutant(Bug::FramesTwice, "", "", 1, "DUTY-6"),
    mutant(Bug::WrongSender, "B-F28, B-W12", "apache/incubator-resilientdb#212", 1, "DUTY-6"),
    mutant(Bug::FrameFlipped, "B-W9", "", 3, "DUTY-6"),
    mutant(Bug::UpUntold, "", "", 1, "accepted no write"),
    mutant(Bug::ReadsShifted, "B-F21", "apache/incubator-resilientdb#212", 1, "DUTY-4"),
    mutant(Bug::ReadsLost, "", "", 1, "accepted no write"),
    mutant(Bug::ReadsTorn, "", "", 1, "DUTY-4"),
    mutant(Bug::RecordLost, "", "", 1, "STREAM"),
    mutant(Bug::ServerNameIgnored, "", "", 1, "Stranger:"),
    mutant(Bug::TenantsShareCache, "", "", 2, "Isolation:"),
    mutant(Bug::AnyTokenAccepted, "", "", 4, "Stranger:"),
    mutant(Bug::SealUnenforced, "", "", 4, "SingleWriter:"),
    mutant(Bug::SuspensionUnenforced, "", "", 2, "Suspension:"),
    mutant(Bug::QuotaUnenforced, "", "", 4, "Quota:"),
    mutant(Bug::LeaseLimitUnenforced, "", "", 1, "LeaseLimit:"),
    mutant(Bug::StoreDropsChanges, "", "", 1, "ArchiveLag:"),
];

/// What nodes must stand.
pub const CONTROLS: &[Injected] = &[
    control(Bug::FramesLost, 1),
    control(Bug::FramesLost, 2),
    control(Bug::FramesElsewhere, 2),
    control(Bug::FramesReversed, 2),
    control(Bug::BytesFlipped, 1),
    control(Bug::DownUntold, 2),
    control(Bug::ChunkDamaged, 7),
    control(Bug::WitnessSyncLies, 7),
];
