//! Reads.

use super::{Bug, Hunt, core, rules};
use crate::raft::{Build, Environment, scopes::*, script};
use roadstead_spec::{
    Index,
    raft::{Config, Leader, Paper, PendingRead, Round},
};

rules! {
    ReadsBeforeOpening {
        fn may_answer_reads(_: &Leader, _: Index) -> bool { true }
        fn read_index(_: &Leader, read: &PendingRead) -> Index { read.index }
    }
    OlderRoundConfirms {
        fn read_round(leader: &Leader) -> Round { leader.round }
    }
    NoQuorumConfirms {
        fn confirmed_round(_: &Config, _: &Leader) -> Round { Round(u64::MAX) }
    }
    RoleIsALease {
        fn confirmed_round(config: &Config, leader: &Leader) -> Round {
            if Self::still_leads(config, leader) {
                Round(u64::MAX)
            } else {
                Paper::confirmed_round(config, leader)
            }
        }
    }
    ServesWhatItHas {
        fn read_index(_: &Leader, _: &PendingRead) -> Index { Index(0) }
    }
    Unconfirmed {
        fn confirmed_round(_: &Config, _: &Leader) -> Round { Round(u64::MAX) }
        fn may_answer_reads(_: &Leader, _: Index) -> bool { true }
        fn read_index(_: &Leader, read: &PendingRead) -> Index { read.index }
    }
}

/// What was done wrong in reads.
pub(super) const BUGS: &[Bug] = &[
    Bug {
        id: "B-R01",
        mechanism: "a leader answers a read before an entry of its own term is committed",
        source: "etcd-io/etcd#7331; RedisLabs/redisraft#18/#22",
        invariants: &["I-L2"],
        build: core::<ReadsBeforeOpening>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 20_000)],
    },
    Bug {
        id: "B-R02",
        mechanism: "responses to a heartbeat round that began before a read confirm that read",
        source: "etcd-io/etcd#20418; etcd-io/raft#397",
        invariants: &["I-L2"],
        build: core::<OlderRoundConfirms>(),
        hunts: &[Hunt::Told(script::READS_AT_A_FORMER_LEADER)],
    },
    Bug {
        id: "B-R03",
        mechanism: "a read is served first, and the quorum asked afterwards",
        source: "deventlab/d-engine#381",
        invariants: &["I-L1", "I-L2"],
        build: core::<NoQuorumConfirms>(),
        hunts: &[Hunt::Told(script::READS_AT_A_FORMER_LEADER)],
    },
    Bug {
        id: "B-R04",
        mechanism: "leadership alone counts as a lease, which a timer checks only periodically",
        source: "sofastack/sofa-jraft#25, #34; hashicorp/raft#108; tikv/raft-rs#140; \
            etcd-io/etcd#8450",
        invariants: &["I-L2"],
        build: core::<RoleIsALease>(),
        hunts: &[Hunt::Told(script::READS_AT_A_FORMER_LEADER)],
    },
    Bug {
        id: "B-R07",
        mechanism: "a restarted leader serves reads before it has reapplied what clients already \
                    saw",
        source: "openraft#1511, #1246; RedisLabs/redisraft#18",
        invariants: &["I-L2"],
        build: core::<ServesWhatItHas>(),
        hunts: &[Hunt::Harm(ALONE, 1, 5_000), Hunt::Harm(WIDE_3, 1, 20_000)],
    },
    Bug {
        id: "B-R09",
        mechanism: "leadership is verified, but the read does not wait for the state machine to \
                    catch up",
        source: "hashicorp/raft#603",
        invariants: &["I-L1", "I-L2"],
        build: Build::PAPER.within(Environment { serves_unapplied: true, ..Environment::DUTIFUL }),
        hunts: &[Hunt::Clients(1, 5_000), Hunt::Harm(WIDE_3, 1, 20_000)],
    },
    Bug {
        id: "B-R11",
        mechanism: "a leader serves reads from its applied state without confirming its leadership",
        source: "redpanda-data/redpanda#5090",
        invariants: &["I-L1", "I-L2"],
        build: core::<Unconfirmed>(),
        hunts: &[Hunt::Clients(1, 5_000), Hunt::Harm(WIDE_3, 1, 20_000)],
    },
];
