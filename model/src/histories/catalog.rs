//! Bounds and mutants of the model of histories.

use super::{Budget, Decisions, Histories};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    NodeId,
    history::Rank,
    raft::{Config, HardState, Leader, Rules, step_with},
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
};
const RELEASED: &str = "Roadstead 0.2, reproduced";
const MADE_UP: &str = "a part of `spec::history`, taken out";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-Y1",
        mechanism: "logs are matched by term and index alone",
        source: RELEASED,
        invariants: &["I-Y1", "I-Y3"],
        put_in: |decisions| decisions.compares = false,
    },
    Bug {
        id: "B-Y2",
        mechanism: "a node that is refused for its empty disk goes on serving",
        source: RELEASED,
        invariants: &["I-Y2"],
        put_in: |decisions| decisions.fences = |loss| matches!(loss, Loss::OlderCopy { .. }),
    },
    Bug {
        id: "B-Y3",
        mechanism: "a group is stopped until the next start, and that is not stored",
        source: RELEASED,
        invariants: &["I-Y2"],
        put_in: |decisions| decisions.stores_fence = false,
    },
    Bug {
        id: "B-Y4",
        mechanism: "a group that is added again to a replaced disk begins as a new one",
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
            decisions.verdict = |own, theirs| {
                let led = |rank: Rank| {
                    let is_led = rank.is_led || rank.voters == 1;
                    Rank { knows_other: true, voters: 0, is_led, ..rank }
                };
                led(own).against(led(theirs))
            }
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
    let world = |budget| Histories { budget, decisions: Decisions::PRODUCTION };
    let words = "3 nodes, 1 change, 1 loss, 1 write, 1 timeout";
    model.search("histories-quick", Tier::Quick, words, world(QUICK)).golden(273_299, 8);
    let two = Budget { timeouts: 2, changes: 2, compactions: 0, restarts: 0, ..QUICK };
    let words = "3 nodes, 2 changes, 1 loss, 1 write, 2 timeouts";
    model.search("histories-two", Tier::Quick, words, world(two)).golden(298_617, 8);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = world(QUICK);
        put_in(&mut model.decisions);
        mutant.breadth("as histories-quick", model, Limits::DEFAULT);
    });
}
