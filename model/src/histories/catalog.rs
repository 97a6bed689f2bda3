//! Bounds and mutants of the model of histories.

use super::{Action, Budget, Decisions, Disk, Founding, Histories, What};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    Index, NodeId,
    history::{Check, Opening, Peer, Rank},
    raft::{Config, HardState, Leader, Message, Rules, step_with},
    wire::negotiation::Loss,
};

const QUICK: Budget = Budget {
    writes: 1,
    timeouts: 1,
    heartbeats: 1,
    changes: 1,
    compactions: 1,
    restarts: 1,
    losses: 1,
    probes: 0,
    delays: 0,
};
/// The founder's copy is one term old, so it leads the group's current term again.
const RESTORED: Histories = Histories {
    founding: Founding::Alone,
    is_led: true,
    prefix: &[What::Copy, What::Restart, What::Grow(2)],
    budget: Budget { timeouts: 0, changes: 2, compactions: 0, probes: 1, delays: 1, ..QUICK },
    decisions: Decisions::PRODUCTION,
};
const DETACHED: Histories = Histories {
    founding: Founding::Together,
    is_led: true,
    prefix: &[What::Copy],
    budget: Budget { timeouts: 2, changes: 0, compactions: 0, ..QUICK },
    decisions: Decisions::PRODUCTION,
};
/// The copy is older than the first election, so the first term can be led twice.
const FIRST_TERM: Histories = Histories {
    is_led: false,
    budget: Budget { writes: 2, restarts: 0, ..DETACHED.budget },
    ..DETACHED
};
const OLDER: Histories = Histories { founding: Founding::WithoutOpenings, ..DETACHED };

/// Two logs get the same terms and indices, and different writes.
const LED_TWICE: &[Action] = &[
    Action { what: What::Stumble, cut: 0 },
    Action { what: What::Timeout(1), cut: 3 },
    Action { what: What::Write(1), cut: 3 },
    Action { what: What::Heartbeat(1), cut: 3 },
    Action { what: What::Lose { disk: Disk::Copy, is_evident: false }, cut: 1 },
    Action { what: What::Timeout(1), cut: 2 },
    Action { what: What::Write(1), cut: 2 },
    Action { what: What::Heartbeat(1), cut: 0 },
];

const RELEASED: &str = "Roadstead 0.2, reproduced";
const RELEASED_0_3: &str = "Roadstead 0.3, reproduced";
const MADE_UP: &str = "a part of `spec::history`, removed";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-Y1",
        mechanism: "logs are matched by term and index alone",
        source: RELEASED,
        invariants: &["I-Y1", "I-Y3"],
        put_in: |decisions| {
            decisions.check = |trust, params, state, from, message, summary| match trust
                .check(params, state, from, message, summary)
            {
                Check::Diverged(_) => Check::Same,
                check => check,
            }
        },
    },
    Bug {
        id: "B-Y2",
        mechanism: "a node that is refused for its empty disk keeps serving",
        source: RELEASED,
        invariants: &["I-Y2"],
        put_in: |decisions| decisions.fences = |loss| matches!(loss, Loss::OlderCopy { .. }),
    },
    Bug {
        id: "B-Y3",
        mechanism: "a group is stopped only until the next restart: the stop is not persisted",
        source: RELEASED,
        invariants: &["I-Y2"],
        put_in: |decisions| decisions.stores_fence = false,
    },
    Bug {
        id: "B-Y4",
        mechanism: "a group that is added again on a replaced disk starts as a new group",
        source: RELEASED,
        invariants: &["I-Y2"],
        put_in: |decisions| decisions.added_again = HardState::default(),
    },
    Bug {
        id: "B-Y5",
        mechanism: "a snapshot has no history",
        source: MADE_UP,
        invariants: &["I-Y1", "I-Y3"],
        put_in: |decisions| decisions.snapshots_have_history = false,
    },
    Bug {
        id: "B-Y6",
        mechanism: "the history that has a leader wins, even if that is its sole voter",
        source: MADE_UP,
        invariants: &["I-Y3"],
        put_in: |decisions| {
            decisions.verdict = Some(|own, theirs| {
                let led = |rank: Rank| {
                    let is_led = rank.is_led || rank.voters == 1;
                    Rank { knows_other: true, voters: 0, is_led, ..rank }
                };
                led(own).against(led(theirs))
            })
        },
    },
    Bug {
        id: "B-Y7",
        mechanism: "a sole voter sends entries to its learners before its term is durable",
        source: RELEASED,
        invariants: &["I-Y3"],
        put_in: |decisions| decisions.step = step_with::<ReplicatesAtOnce>,
    },
];

/// Those that the small searches find.
const TRUST_BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-Y30",
        mechanism: "a follower forwards requests to a leader that has restarted",
        source: MADE_UP,
        invariants: &["I-Y7"],
        put_in: |decisions| decisions.trusts_leader = |_, _, _| true,
    },
    Bug {
        id: "B-Y31",
        mechanism: "a follower accepts a read index from a leader that has restarted",
        source: MADE_UP,
        invariants: &["I-Y7"],
        put_in: |decisions| {
            decisions.check = |trust, params, state, from, message, summary| {
                let sends_history = !matches!(message, Message::ReadIndexResponse { .. });
                trust.check(params, state, Peer { sends_history, ..from }, message, summary)
            }
        },
    },
    Bug {
        id: "B-Y32",
        mechanism: "a sole voter accepts an acknowledgement of entries that it has forgotten",
        source: MADE_UP,
        invariants: &["I-Y3"],
        put_in: |decisions| {
            decisions.check = |trust, params, state, from, message, summary| {
                let sends_history = !matches!(message, Message::AppendEntriesResponse { .. });
                trust.check(params, state, Peer { sends_history, ..from }, message, summary)
            }
        },
    },
    Bug {
        id: "B-Y33",
        mechanism: "a snapshot is accepted from a leader that has restarted since it was compared",
        source: RELEASED_0_3,
        invariants: &["I-Y8"],
        put_in: |decisions| {
            decisions.accepts_snapshot = |trust, state, from, term| {
                let has_restarted = term == state.hard.term && !trust.trusts_leader(state, from);
                trust.accepts_snapshot(state, from, term) || has_restarted
            }
        },
    },
    Bug {
        id: "B-Y34",
        mechanism: "a follower keeps no opening for an empty no-op",
        source: RELEASED_0_3,
        invariants: &["I-Y1"],
        put_in: |decisions| decisions.adopts_detached = false,
    },
    Bug {
        id: "B-Y35",
        mechanism: "only summaries are compared, and the core halts on a term without an opening",
        source: RELEASED_0_3,
        invariants: &["I-Y3"],
        put_in: |decisions| {
            decisions.check = |trust, params, state, from, message, summary| {
                let differs = summary.is_some_and(|it| trust.own.diverges(state, it));
                match trust.check(params, state, from, message, summary) {
                    Check::Diverged(_) if !differs => Check::Same,
                    check => check,
                }
            }
        },
    },
    Bug {
        id: "B-Y36",
        mechanism: "the detached opening of the first term has no nonce",
        source: "Roadstead, before its fix",
        invariants: &["I-Y1"],
        put_in: |decisions| {
            decisions.detach = |it| match it.after.index {
                Index(0) => Opening { nonce: [0; 8], ..it },
                _ => it.detached(),
            }
        },
    },
];

struct ReplicatesAtOnce;

impl Rules for ReplicatesAtOnce {
    fn may_replicate(_: &Config, _: NodeId, _: &Leader) -> bool {
        true
    }
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model =
        catalog.model("histories", "a founder that grows, loses its disk, and writes again");
    let world = |budget| Histories { budget, prefix: &[], ..RESTORED };
    let words = "3 nodes, 1 change, 1 loss, 1 write, 1 timeout";
    model.search("histories-quick", Tier::Quick, words, world(QUICK)).golden(273_469, 8);
    let two = Budget { timeouts: 2, changes: 2, compactions: 0, restarts: 0, ..QUICK };
    let words = "3 nodes, 2 changes, 1 loss, 1 write, 2 timeouts";
    model.search("histories-two", Tier::Quick, words, world(two)).golden(302_792, 8);
    let words = "a term is led again, 1 read or snapshot, 1 delayed response";
    model.search("histories-restored", Tier::Quick, words, RESTORED).golden(8_181, 7);
    let words = "3 founders with detached openings, 1 loss, 2 timeouts";
    model.search("histories-detached", Tier::Quick, words, DETACHED).golden(30_189, 6);
    let words = "3 founders, a copy from before the first term, 2 writes, 2 timeouts";
    model.search("histories-first", Tier::Quick, words, FIRST_TERM).golden(20_169, 6);
    let words = "3 founders without openings, 1 loss, 2 timeouts";
    model.search("histories-older", Tier::Quick, words, OLDER).golden(22_532, 6);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = world(QUICK);
        put_in(&mut model.decisions);
        mutant.breadth("as histories-quick", model, Limits::DEFAULT);
    });
    bug::register(model, TRUST_BUGS, |mutant, put_in| {
        let (bounds, mut model) = match mutant.id {
            "B-Y34" => {
                let budget = Budget { writes: 2, heartbeats: 2, ..DETACHED.budget };
                let mut model = Histories { budget, ..DETACHED };
                put_in(&mut model.decisions);
                mutant.script("a term is led twice", model, LED_TWICE);
                return;
            }
            "B-Y35" => ("as histories-older", OLDER),
            "B-Y36" => ("as histories-first", FIRST_TERM),
            _ => ("as histories-restored", RESTORED),
        };
        put_in(&mut model.decisions);
        mutant.breadth(bounds, model, Limits::DEFAULT);
    });
}
