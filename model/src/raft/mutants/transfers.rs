//! Leadership transfers.

use super::{Bug, Hunt, core, rules};
use crate::raft::scopes::*;
use roadstead_spec::{
    EntryId, NodeId, Term,
    raft::{Config, Leader, LogShape, Paper, Progress, Role, Round, State},
};

rules! {
    HeirNeedsNoLog {
        fn is_ready(_: &Progress, _: &LogShape) -> bool { true }
        fn takes_over(state: &State, from: NodeId, term: Term, _: EntryId) -> bool {
            Paper::takes_over(state, from, term, state.log.last_id())
        }
    }
    LateWordCounts {
        fn takes_over(state: &State, _: NodeId, term: Term, _: EntryId) -> bool {
            matches!(state.role, Role::Follower { .. }) && term <= state.hard.term
        }
    }
    WritesGoOn {
        fn takes_writes(_: &Leader) -> bool { true }
    }
    HeirForEver {
        fn heir_after_timeout(heir: Option<NodeId>) -> Option<NodeId> { heir }
    }
    LeaseOutlivesTransfer {
        fn confirmed_round(_: &Config, _: &Leader) -> Round { Round(u64::MAX) }
    }
}

/// What was done wrong in transfers.
pub(super) const BUGS: &[Bug] = &[
    Bug {
        id: "B-E20",
        mechanism: "a transfer target gets TimeoutNow before it has the leader's log, and \
                    campaigns",
        source: "openraft#1805",
        invariants: &["I-R25"],
        build: core::<HeirNeedsNoLog>(),
        hunts: &[Hunt::Breadth(TRANSFERS, 500)],
    },
    Bug {
        id: "B-E20.late",
        mechanism: "a member campaigns on TimeoutNow from a leader that it no longer follows",
        source: "openraft#1805",
        invariants: &["I-R25"],
        build: core::<LateWordCounts>(),
        hunts: &[Hunt::Walks(TRANSFERS_WIDE, 1, 5_000)],
    },
    Bug {
        id: "B-E20.writes",
        mechanism: "a leader accepts writes during a transfer, so the target never catches up",
        source: "hashicorp/raft#581",
        invariants: &["I-R26"],
        build: core::<WritesGoOn>(),
        hunts: &[Hunt::Breadth(TRANSFERS, 500)],
    },
    Bug {
        id: "B-E21",
        mechanism: "the transfer flag is never cleared, so the leader refuses all writes",
        source: "hashicorp/raft#696",
        invariants: &["I-V2"],
        build: core::<HeirForEver>(),
        hunts: &[Hunt::Walks(TRANSFERS_WIDE, 1, 5_000)],
    },
    Bug {
        id: "B-R05",
        mechanism: "a leader lease, which no ordinary election could violate, is kept after the \
                    leader has sent TimeoutNow",
        source: "openraft#1747; etcd-io/raft#99; etcd-io/etcd#12704; tikv/tikv#4688",
        invariants: &["I-L2"],
        build: core::<LeaseOutlivesTransfer>(),
        hunts: &[Hunt::Harm(TRANSFER_READS, 1, 5_000)],
    },
];
