//! Bugs of other systems in the decisions of the PBFT core, and of our own drafts. The ids of those
//! that `model/proof/mutants` has as well are the same there.

use super::Build;
use crate::bug::Bug;
use roadstead_spec::{
    NodeId,
    pbft::{
        Certificate, Change, Event, Hard, Log, Paper, Params, Phase, Position, Rules, Stage, State,
        View, catch_up::Rules as _, step,
    },
    raft::{Gate, NodeSet},
};

const RESILIENTDB: &str = "ResilientDB";
const OURS: &str = "an early draft of Roadstead";

/// All of them; those without invariants are controls.
pub const ALL: &[Bug<Build>] = &[
    Bug {
        id: "B-P1",
        mechanism: "a VIEW-CHANGE reports what is committed, not what is prepared",
        source: RESILIENTDB,
        invariants: &["I-B3", "I-B11"],
        put_in: |build| *build = Build::of::<ReportsCommitted>(),
    },
    Bug {
        id: "B-P2",
        mechanism: "a new view begins with an empty log",
        source: RESILIENTDB,
        invariants: &["I-B3", "I-B9"],
        put_in: |build| *build = Build::of::<BeginsWithNothing>(),
    },
    Bug {
        id: "B-P4",
        mechanism: "certificates in VIEW-CHANGEs are not checked: less than a quorum of votes is \
                    accepted",
        source: RESILIENTDB,
        invariants: &["I-B3", "I-B9"],
        put_in: |build| build.proves = false,
    },
    Bug {
        id: "B-P7",
        mechanism: "votes count whatever their view",
        source: RESILIENTDB,
        invariants: &["I-B1", "I-B2", "I-B3", "I-B4"],
        put_in: |build| *build = Build::of::<VotesOfAnyView>(),
    },
    Bug {
        id: "B-P19",
        mechanism: "PREPARE is sent before the batch is durable; after a crash the member signs \
                    another batch",
        source: RESILIENTDB,
        invariants: &["I-B1", "I-B4"],
        put_in: |build| *build = Build::of::<PreparesEarly>(),
    },
    Bug {
        id: "B-X1",
        mechanism: "a quorum is 2f + 1 of 5 members: two quorums may intersect only in a Byzantine \
                    one",
        source: "ResilientDB, platform/config/resdb_config.cpp",
        invariants: &["I-B1", "I-B2", "I-B3", "I-B4", "I-B9"],
        put_in: |build| *build = Build::of::<SmallQuorums>(),
    },
    Bug {
        id: "B-X2",
        mechanism: "a PREPARE for a longer log also counts for each of its prefixes",
        source: OURS,
        invariants: &["I-B1", "I-B2", "I-B3", "I-B4"],
        put_in: |build| *build = Build::of::<VotesForPrefixes>(),
    },
    Bug {
        id: "B-X3",
        mechanism: "COMMIT is sent before the lock is durable; after a crash the member reports a \
                    lower one",
        source: OURS,
        invariants: &["I-B2", "I-B11"],
        put_in: |build| *build = Build::of::<CommitsEarly>(),
    },
    Bug {
        id: "B-X4",
        mechanism: "VIEW-CHANGE is sent before the new view is durable; after a crash the member \
                    votes in the view that it has left",
        source: OURS,
        invariants: &["I-B10"],
        put_in: |build| *build = Build::of::<LeavesEarly>(),
    },
    Bug {
        id: "B-X5",
        mechanism: "f + 1 VIEW-CHANGEs begin a view",
        source: OURS,
        invariants: &["I-B3", "I-B9"],
        put_in: |build| *build = Build::of::<SmallNewView>(),
    },
    Bug {
        id: "B-X6",
        mechanism: "one VIEW-CHANGE without a lock causes the locks in the others to be ignored",
        source: "the class of vmware/concord-bft#50",
        invariants: &["I-B3", "I-B9"],
        put_in: |build| *build = Build::of::<AllOrNothing>(),
    },
    Bug {
        id: "B-X7",
        mechanism: "a member that restarts during a view change enters the next view immediately",
        source: "vmware/concord-bft#805",
        invariants: &["I-B3", "I-B13"],
        put_in: |build| build.reads = |disk| Hard { entered: true, ..disk.hard },
    },
    Bug {
        id: "B-X24",
        mechanism: "a proposal replaces entries of its view: the member signs for two logs",
        source: OURS,
        invariants: &["I-B1", "I-B4"],
        put_in: |build| *build = Build::of::<BelievesProposals>(),
    },
    Bug {
        id: "B-X25",
        mechanism: "the longest lock is the highest, whatever its view",
        source: OURS,
        invariants: &["I-B3", "I-B9"],
        put_in: |build| *build = Build::of::<LongestLock>(),
    },
    Bug {
        id: "B-B12.all",
        mechanism: "a quorum is all members, so a silent one stops the group",
        source: "a rule of the paper, tightened",
        invariants: &["I-B12"],
        put_in: |build| *build = Build::of::<Unanimous>(),
    },
    Bug {
        id: "control-resumes",
        mechanism: "a restarted primary keeps proposing, although it has forgotten earlier \
                    proposals",
        source: OURS,
        invariants: &[],
        put_in: |build| *build = Build::of::<Resumes>(),
    },
];

/// Bugs that only searches with timeouts or state transfers can find.
pub(super) const RECOVERY: &[Bug<Build>] = &[
    Bug {
        id: "B-ST.late",
        mechanism: "a late state replaces a longer log, and the member prepares another batch",
        source: "Roadstead 0.2",
        invariants: &["I-B1"],
        put_in: |build| build.transferred = |at, made, _| Event::Restored { at, made },
    },
    Bug {
        id: "B-ST.keep",
        mechanism: "a state is reported as if the log contained its entries",
        source: "a modified rule",
        invariants: &["I-B13"],
        put_in: |build| build.transferred = |at, made, _| Paper::transferred(at, made, true),
    },
    Bug {
        id: "B-ST.view",
        mechanism: "a state is reported without the view of its last entry",
        source: "a modified rule",
        invariants: &["I-B19"],
        put_in: |build| {
            build.transferred =
                |at, _, is_in_log| Paper::transferred(at, View::default(), is_in_log)
        },
    },
    Bug {
        id: "B-VC.one",
        mechanism: "one complaint ends a view",
        source: "a modified rule",
        invariants: &["I-B18"],
        put_in: |build| *build = Build::of::<LeavesAfter<1>>(),
    },
    Bug {
        id: "B-VC.quorum",
        mechanism: "only the primary or a quorum of complaints ends a view",
        source: "a modified rule",
        invariants: &["I-B12"],
        put_in: |build| *build = Build::of::<LeavesAfter<3>>(),
    },
    Bug {
        id: "B-VC.follow",
        mechanism: "a member follows a single VIEW-CHANGE",
        source: "a modified rule",
        invariants: &["I-B18"],
        put_in: |build| *build = Build::of::<JoinsAnybody>(),
    },
    Bug {
        id: "B-VC.stay",
        mechanism: "a member never follows the VIEW-CHANGEs of others",
        source: "a modified rule",
        invariants: &["I-B12"],
        put_in: |build| *build = Build::of::<JoinsNobody>(),
    },
    Bug {
        id: "B-VC.timer",
        mechanism: "a timeout is ignored during a view change",
        source: "a modified rule",
        invariants: &["I-B12"],
        put_in: |build| {
            build.step = |params, state, event, out| {
                if state.hard.entered || event != Event::Impatient {
                    step(params, state, event, out);
                }
            }
        },
    },
];

struct LeavesAfter<const COMPLAINTS: usize>;

impl<const COMPLAINTS: usize> Rules for LeavesAfter<COMPLAINTS> {
    fn leaves(params: &Params, view: View, complaints: &NodeSet) -> bool {
        complaints.len() >= COMPLAINTS || complaints.contains(Self::primary(params, view))
    }
}

struct JoinsAnybody;

impl Rules for JoinsAnybody {
    fn joins(_: &Params, own: View, changes: &[(View, Change)]) -> Option<View> {
        changes.iter().map(|(view, _)| *view).find(|view| *view > own)
    }
}

struct JoinsNobody;

impl Rules for JoinsNobody {
    fn joins(_: &Params, _: View, _: &[(View, Change)]) -> Option<View> {
        None
    }
}

struct ReportsCommitted;

impl Rules for ReportsCommitted {
    fn reports(state: &State) -> Certificate {
        let lock = state.hard.lock;
        if lock.at.index <= state.log.committed().index { lock } else { Certificate::default() }
    }
}

struct BeginsWithNothing;

impl Rules for BeginsWithNothing {
    fn begins(_: &[Change]) -> Certificate {
        Certificate::default()
    }
}

struct VotesOfAnyView;

impl Rules for VotesOfAnyView {
    fn counts_vote(_: View, _: View) -> bool {
        true
    }
}

struct PreparesEarly;

impl Rules for PreparesEarly {
    fn prepare_gate() -> Gate {
        Gate::Now
    }
}

struct SmallQuorums;

impl Rules for SmallQuorums {
    fn quorum(n: usize) -> usize {
        2 * Self::faults(n) + 1
    }
}

struct VotesForPrefixes;

impl Rules for VotesForPrefixes {
    fn supports(log: &Log, stage: Stage, voted: Position, end: Position) -> bool {
        let is_longer = voted.index > end.index && log.holds(voted) && log.holds(end);
        voted == end || (stage == Stage::Prepare && is_longer)
    }
}

struct CommitsEarly;

impl Rules for CommitsEarly {
    fn commit_gate() -> Gate {
        Gate::Now
    }
}

struct LeavesEarly;

impl Rules for LeavesEarly {
    fn view_change_gate() -> Gate {
        Gate::Now
    }
}

struct SmallNewView;

impl Rules for SmallNewView {
    fn is_new_view(params: &Params, _: View, changes: &[Change]) -> bool {
        changes.len() >= Self::weak_quorum(params.members().len())
    }
}

struct AllOrNothing;

impl Rules for AllOrNothing {
    fn begins(changes: &[Change]) -> Certificate {
        let is_whole = changes.iter().all(|change| change.lock != Certificate::default());
        if is_whole { Paper::begins(changes) } else { Certificate::default() }
    }
}

struct BelievesProposals;

impl Rules for BelievesProposals {
    fn accepts(
        params: &Params,
        state: &State,
        from: NodeId,
        view: View,
        prev: Position,
        end: Position,
    ) -> bool {
        state.hard.entered
            && view == state.hard.view
            && from == Self::primary(params, view)
            && state.log.holds(prev)
            && !state.log.holds(end)
    }
}

struct LongestLock;

impl Rules for LongestLock {
    fn begins(changes: &[Change]) -> Certificate {
        let locks = changes.iter().map(|change| change.lock);
        locks.max_by_key(|lock| (lock.at.index, lock.view)).unwrap_or_default()
    }
}

struct Resumes;

impl Rules for Resumes {
    fn may_propose(params: &Params, state: &State) -> bool {
        matches!(state.phase, Phase::Active { .. })
            && Self::primary(params, state.hard.view) == state.id
    }
}

struct Unanimous;

impl Rules for Unanimous {
    fn quorum(n: usize) -> usize {
        n
    }
}
