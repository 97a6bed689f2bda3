//! Bugs that are put into what lies around the nodes' machines, to show that a run notices them.
//! Production code has no switch for any of them: the disk of a simulation (`disk`) and its
//! host (`spoil.rs`) make them.

/// The kinds, each with the words that tell it: those of its documentation.
macro_rules! bugs {
    ($($(#[doc = $words:literal])+ $name:ident,)*) => {
        /// A bug put into what lies around the nodes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $words])+ $name,)*
        }

        impl Bug {
            /// All of them, the controls included.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// What is wrong, in words.
            pub fn words(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($($words),+).trim(),)*
                }
            }
        }
    };
}

bugs! {
    /// a sync of the log database does nothing
    LogSyncLies,
    /// one in fifty batches is silently not written to the log database
    LogWriteLost,
    /// nothing is deleted from the log database: no truncation, no compaction
    LogDeletesLost,
    /// a batch of the log database is written change by change, and the power may fail between them
    LogBatchTorn,
    /// a range scan of the log database omits its last item
    LogScanShort,
    /// a reverse scan of the log database omits its last item
    LogScanBackShort,
    /// an existing record of term and vote is not found
    HardStateUnread,
    /// nothing is written into the witness file
    WitnessUnwritten,
    /// neither the sync of the log database nor that of the witness file does anything
    AllSyncsLie,
    /// a sync of the state database does nothing
    StateSyncLies,
    /// one of fifty batches is not written into the state database
    StateWriteLost,
    /// a batch of the state database is written change by change
    StateBatchTorn,
    /// a range scan of the state database omits its last item
    StateScanShort,
    /// data and applied index are not one batch: one of fifty times the data is lost
    AppliedAhead,
    /// data and applied index are not one batch: the applied index is lost
    AppliedBehind,
    /// all groups of a node keep their data under the same keys
    KeysShared,
    /// the disk of a node is wiped at a restart, and the node comes back under its old id and store
    WipedDisk,
    /// a node's disk is replaced by a copy from its previous shutdown or crash
    OldBackup,
    /// a node is started with the id of another one
    OtherNodesId,
    /// writes are reported durable before they are synced
    EarlyDurable,
    /// a disk error is ignored: one in fifty rounds is reported durable, but was not written
    ErrorPassedOver,
    /// the writes of one disk round are executed in the wrong order
    SubmissionsReversed,
    /// of several writes in one round the first is forgotten
    SubmissionLost,
    /// each submitted write is executed twice
    SubmissionTwice,
    /// new terms and votes are not written
    HardStateLost,
    /// votes are not written, only terms
    VoteLost,
    /// a conflicting log suffix is not truncated before its replacement is written
    TruncationLost,
    /// installing a snapshot keeps later log entries that conflict with it
    SuffixKept,
    /// the log is compacted one entry further than requested
    CompactedFurther,
    /// the registry of groups and peers is not written
    RegistryLost,
    /// two groups write in one round, and each gets the other's commands
    CommandsExchanged,
    /// completions of the disk come twice
    DurableTwice,
    /// the last completion of each round is forgotten
    DurableLost,
    /// completions of a round come in the wrong order
    DurableReversed,
    /// completions of a round go to the wrong groups
    DurableElsewhere,
    /// one in fifty results of the applier is lost
    DoneLost,
    /// results of the applier arrive in the wrong order
    DoneReversed,
    /// committed entries are given to the applier twice
    ApplyTwice,
    /// one in fifty committed entries is not applied
    EntrySkipped,
    /// entries are applied in the wrong order within a job
    EntriesReversed,
    /// reads are served before their read index is applied
    ReadTooEarly,
    /// a checkpoint reports one entry more than it made durable
    CheckpointAhead,
    /// a snapshot is labelled with an entry that it does not include yet
    SnapshotNamedLater,
    /// chunks of a snapshot arrive empty, with a valid checksum
    ChunkEmpty,
    /// a bit of a snapshot's chunk is flipped before its checksum is made
    ChunkForged,
    /// the first chunk of a snapshot says that it is the last
    ChunkSaysLast,
    /// chunks of snapshots are never read
    ChunkNeverComes,
    /// a snapshot counts as installed, but the state machine keeps its old data
    InstallOmitted,
    /// responses of the state machine are swapped between the requests of a batch
    AnswersExchanged,
    /// responses are swapped between the clients of a node
    RepliesExchanged,
    /// the state machine's response is lost, and the request is sent back in its place
    RequestEchoed,
    /// each write of a client is done twice
    RequestTwice,
    /// a write with an unknown outcome is reported as rejected
    UnknownIsRefused,
    /// a write with an unknown outcome is reported as successful
    UnknownIsDone,
    /// linearizable reads are issued as stale reads
    StaleReads,
    /// a counter leaks: the node always reports that it has no capacity
    NoRoom,
    /// clocks stall, so no timer fires
    ClockStands,
    /// clocks are fifty times too fast, so timers fire before any response arrives
    ClockRaces,
    /// frames are delivered twice
    FramesTwice,
    /// frames are attributed to another peer
    WrongSender,
    /// in one in fifty batches of frames, a bit of the first flips after the checksum is verified
    FrameFlipped,
    /// nodes are not notified that a connection is up
    UpUntold,
    /// a log read returns the entries after the requested ones
    ReadsShifted,
    /// a log read returns nothing
    ReadsLost,
    /// a log read returns commands that are truncated in the middle
    ReadsTorn,
    /// one of a thousand pieces of the records is missing
    RecordLost,
    /// one of fifty batches of frames is lost
    FramesLost,
    /// one of fifty batches of frames names another group
    FramesElsewhere,
    /// frames that arrived in one read are delivered in the wrong order
    FramesReversed,
    /// while faults last, one of five hundred pieces of a connection's bytes has a flipped bit
    BytesFlipped,
    /// nodes are not notified that a connection broke
    DownUntold,
    /// one of three chunks of snapshots is damaged before it is stored
    ChunkDamaged,
    /// a sync of the witness file does nothing
    WitnessSyncLies,
    /// a server name selects no tenant, so requests fall back to the default group
    ServerNameIgnored,
    /// responses are cached under a key that lacks the tenant
    TenantsShareCache,
    /// a tenant accepts tokens that it has not signed
    AnyTokenAccepted,
    /// only the nodes' copies of the catalog keep clients from a deleted tenant
    SealUnenforced,
    /// only the nodes' copies of the catalog keep clients from a suspended tenant
    SuspensionUnenforced,
    /// a tenant acknowledges a new quota, and does not enforce it
    QuotaUnenforced,
    /// a tenant loses its limit of leases when its policy changes
    LeaseLimitUnenforced,
    /// the store of backups acknowledges a tenant's changes, and drops them
    StoreDropsChanges,
}

/// For bugs that happen now and then.
const OFTEN: u64 = 50;

impl Bug {
    /// Whether a bug that happens now and then happens the `count`th time.
    pub(super) const fn is_due(count: u64) -> bool {
        count % OFTEN == OFTEN - 1
    }

    /// Whether only a run with `--tenants` meets it.
    pub const fn needs_tenants(self) -> bool {
        matches!(
            self,
            Self::ServerNameIgnored
                | Self::TenantsShareCache
                | Self::AnyTokenAccepted
                | Self::SealUnenforced
                | Self::SuspensionUnenforced
                | Self::QuotaUnenforced
                | Self::LeaseLimitUnenforced
                | Self::StoreDropsChanges
        )
    }

    /// The bug of this name, as `Debug` writes it.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|bug| format!("{bug:?}") == name)
    }
}
