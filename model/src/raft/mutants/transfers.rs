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
        mechanism: "an heir is told to campaign before it has its leader's log, and does",
        source: "openraft#1805",
        invariants: &["I-R25"],
        build: core::<HeirNeedsNoLog>(),
        hunts: &[Hunt::Breadth(TRANSFERS, 500)],
    },
    Bug {
        id: "B-E20.late",
        mechanism: "a member campaigns at the word of a leader that it no longer follows",
        source: "openraft#1805",
        invariants: &["I-R25"],
        build: core::<LateWordCounts>(),
        hunts: &[Hunt::Walks(TRANSFERS_WIDE, 1, 5_000)],
    },
    Bug {
        id: "B-E20.writes",
        mechanism: "a leader takes writes in while its heir catches up, which it then never does",
        source: "hashicorp/raft#581",
        invariants: &["I-R26"],
        build: core::<WritesGoOn>(),
        hunts: &[Hunt::Breadth(TRANSFERS, 500)],
    },
    Bug {
        id: "B-E21",
        mechanism: "the mark of a transfer outlives it, so that the leader refuses all writes",
        source: "hashicorp/raft#696",
        invariants: &["I-V2"],
        build: core::<HeirForEver>(),
        hunts: &[Hunt::Walks(TRANSFERS_WIDE, 1, 5_000)],
    },
    Bug {
        id: "B-R05",
        mechanism: "a lease, which no other election would harm in time, is held on to after the \
            leader has told its heir to campaign",
        source: "openraft#1747; etcd-io/raft#99; etcd-io/etcd#12704; tikv/tikv#4688",
        invariants: &["I-L2"],
        build: core::<LeaseOutlivesTransfer>(),
        hunts: &[Hunt::Harm(TRANSFER_READS, 1, 5_000)],
    },
];
