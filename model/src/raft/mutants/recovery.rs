//! Members that lost data and know it: what each half of the way back is good for.

use super::{Bug, Hunt, core, rules};
use crate::raft::{scopes::*, script::REJOINS_TOO_EARLY};
use roadstead_spec::{
    EntryId, Term,
    raft::{HardState, LogShape, Message, Params, Recovering, Role, State},
};

rules! {
    GoesOnAsIfNothingWere {
        fn is_deaf(_: &Role, _: &Message) -> bool { false }
        fn newest_held(_: HardState, log: &LogShape) -> EntryId { log.last_id() }
        fn may_campaign(_: HardState, _: &LogShape) -> bool { true }
    }
    AcknowledgesAtOnce {
        fn is_deaf(role: &Role, message: &Message) -> bool {
            matches!(role, Role::Recovering(_))
                && !matches!(
                    message,
                    Message::RecoveryResponse { .. } | Message::AppendEntries { .. }
                )
        }
    }
    AsksAQuorum {
        fn has_recovered(params: &Params, _: roadstead_spec::NodeId, it: &Recovering) -> bool {
            it.answered.len() + 1 >= Self::quorum(params.founders().voters().count())
        }
    }
    VotesForShorterLogs {
        fn newest_held(_: HardState, log: &LogShape) -> EntryId { log.last_id() }
    }
    WaitsForEverybody {
        fn asks_leader(_: &Recovering, _: Term) -> bool { false }
    }
    ForcesNoElection {
        fn term_after_confirmation(confirmed: Term) -> Term { confirmed }
    }
    TrustsAnyLeader {
        fn is_elected_after_loss(_: &Recovering, _: Term) -> bool { true }
    }
    HasItsVoteAgain {
        fn hard_after_recovery(state: &State, recovering: &Recovering) -> HardState {
            HardState {
                term: state.hard.term.max(recovering.term),
                vote: None,
                held: recovering.last,
            }
        }
    }
}

/// What was done wrong by members that had lost data.
pub(super) const BUGS: &[Bug] = &[
    Bug {
        id: "B-L01",
        mechanism: "a member whose disk was replaced by an older copy skips recovery, and votes \
                    immediately",
        source: "docs/design/replication.md",
        invariants: &["I-R1", "I-R4"],
        build: core::<GoesOnAsIfNothingWere>(),
        hunts: &[Hunt::Breadth(LOST, 3_000), Hunt::Harm(LOST_WIDE, 1, 4_000)],
    },
    Bug {
        id: "B-L02",
        mechanism: "a member that lost data acknowledges entries before it knows what it had \
            promised",
        source: "docs/design/replication.md",
        invariants: &["I-R1", "I-R4", "I-R5"],
        build: core::<AcknowledgesAtOnce>(),
        hunts: &[Hunt::Breadth(LOST_VOTE, 5_000)],
    },
    Bug {
        id: "B-L03",
        mechanism: "a member that lost data asks only a quorum, and misses the candidate that it \
                    voted for",
        source: "docs/design/replication.md",
        invariants: &["I-R1", "I-R4"],
        build: core::<AsksAQuorum>(),
        hunts: &[Hunt::Breadth(LOST, 3_000), Hunt::Harm(LOST_WIDE, 1, 8_000)],
    },
    Bug {
        id: "B-L04",
        mechanism: "a member that lost entries votes for a log that lacks them, too",
        source: "docs/design/replication.md",
        invariants: &["I-R4", "I-R4b"],
        build: core::<VotesForShorterLogs>(),
        hunts: &[Hunt::Harm(LOST_WIDE, 1, 8_000)],
    },
    Bug {
        id: "B-L05",
        mechanism: "a member that lost data votes in the latest term, in which it may have voted \
            already",
        source: "docs/design/replication.md",
        invariants: &["I-R1"],
        build: core::<HasItsVoteAgain>(),
        hunts: &[Hunt::Breadth(LOST_VOTE, 5_000)],
    },
    Bug {
        id: "B-L06",
        mechanism: "a member that lost data waits for all others, though a quorum has a leader",
        source: "docs/design/replication.md",
        invariants: &["I-V5"],
        build: core::<WaitsForEverybody>(),
        hunts: &[Hunt::Walks(REJOIN_5, 1, 600)],
    },
    Bug {
        id: "B-L07",
        mechanism: "a member that lost data waits for an election that nobody starts",
        source: "docs/design/replication.md",
        invariants: &["I-V5"],
        build: core::<ForcesNoElection>(),
        hunts: &[Hunt::Walks(REJOIN_5, 1, 600)],
    },
    Bug {
        id: "B-L08",
        mechanism: "a member that lost data rejoins under a leader from before the loss",
        source: "docs/design/replication.md",
        invariants: &["I-R1"],
        build: core::<TrustsAnyLeader>(),
        hunts: &[Hunt::Told(REJOINS_TOO_EARLY)],
    },
];
