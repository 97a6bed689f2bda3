//! The model of PBFT's checkpoints, on production's `StateVotes` and quorums.
//!
//! Members agree on the log (the PBFT model). What one has heard changes nothing for others, so
//! only the first one listens. The last one lies: it signs any state for any checkpoint, and offers
//! it with all signatures that there are.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
    step::{Step, replica},
};
use roadstead_spec::{
    Index, NodeId,
    invariants::Broken,
    pbft::{Paper, Rules, StateVotes, catch_up::Rules as _},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const MEMBERS: usize = 4;
const LIAR: usize = MEMBERS - 1;
const CHECKPOINTS: u64 = 3;

/// Of so many members, how many must sign.
#[derive(Clone, Copy, Debug)]
struct Checkpoints {
    stable: fn(usize) -> usize,
    installs: fn(usize, usize) -> bool,
}

const PAPER: Checkpoints = Checkpoints { stable: Paper::quorum, installs: Paper::accepts_state };

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    /// The checkpoint that each member's state has reached.
    reached: [u64; LIAR],
    /// Member and checkpoint. One that installs a state does not sign it.
    signed: BTreeSet<(usize, u64)>,
    /// A state is named by whether it is right.
    heard: StateVotes<bool, ()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Apply(usize),
    Hear { from: usize, at: u64, is_right: bool },
    Offer { to: usize, at: u64, is_right: bool },
}

const INVARIANTS: &[Invariant] = &[Invariant {
    id: "I-B7",
    statement: "stable and installed states are correct, and f + 1 correct members have reached \
                each stable state",
    source: "Castro & Liskov 1999 §4.3",
}];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a checkpoint is stable", twin_of: &["I-B7"] },
    Sometimes { name: "a state is installed", twin_of: &["I-B7"] },
];
const STABLE: usize = 0;
const INSTALLED: usize = 1;

impl Model for Checkpoints {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["apply", "hear", "offer"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::default()
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let behind = |at| (0..LIAR).filter(move |member| state.reached[*member] < at);
        out.extend(behind(CHECKPOINTS).map(Action::Apply));
        out.extend(state.signed.iter().map(|&(from, at)| Action::Hear {
            from,
            at,
            is_right: true,
        }));
        for (at, is_right) in (1..=CHECKPOINTS).flat_map(|at| [(at, true), (at, false)]) {
            out.push(Action::Hear { from: LIAR, at, is_right });
            out.extend(behind(at).map(|to| Action::Offer { to, at, is_right }));
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Apply(_) => 0,
            Action::Hear { .. } => 1,
            Action::Offer { .. } => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let holds = match action {
            Action::Apply(member) => {
                state.reached[member] += 1;
                state.signed.insert((member, state.reached[member]));
                true
            }
            Action::Hear { from, at, is_right } => {
                let by = NodeId(from as u32 + 1);
                if !state.heard.is_new(by, Index(at)) {
                    return Ok(Moved::No);
                }
                let is_stable = state.heard.count(by, (Index(at), is_right, ())).count()
                    >= (self.stable)(MEMBERS);
                seen.note_if(STABLE, is_stable);
                let holders = state.reached.iter().filter(|reached| **reached >= at).count();
                !is_stable || is_right && holders > MEMBERS - LIAR
            }
            Action::Offer { to, at, is_right } => {
                let honest = state.signed.iter().filter(|(_, of)| *of == at && is_right).count();
                if !(self.installs)(MEMBERS, honest + 1) {
                    return Ok(Moved::No);
                }
                seen.note_if(INSTALLED, is_right);
                state.reached[to] = at;
                is_right
            }
        };
        let values = || format!("the correct replicas are at checkpoints {:?}", state.reached);
        if holds { Ok(Moved::Yes) } else { Err(Broken { invariant: "I-B7", values: values() }) }
    }

    fn describe(&self, _: &State, action: Action, after: &State) -> Step {
        let digest = |is_right| if is_right { "correct" } else { "wrong" };
        let vote = |at, is_right| format!("CHECKPOINT(n={at}, d={})", digest(is_right));
        match action {
            Action::Apply(at) => {
                Step::local(&replica(at), &format!("signs {}", vote(after.reached[at], true)))
            }
            Action::Hear { from, at, is_right } => {
                Step::message(&replica(from), &replica(0), &vote(at, is_right))
            }
            Action::Offer { to, at, is_right } => Step::local(
                &replica(to),
                &format!("installs a {} state for checkpoint {at}", digest(is_right)),
            ),
        }
    }

    fn legend(&self) -> String {
        "4 replicas, Byzantine: R4".to_owned()
    }
}

const BUGS: &[Bug<Checkpoints>] = &[
    Bug {
        id: "B-P11.state",
        mechanism: "a state is installed on a single member's claim",
        source: "ResilientDB",
        invariants: &["I-B7"],
        put_in: |model| model.installs = |_, signers| signers > 0,
    },
    Bug {
        id: "B-B7.weak",
        mechanism: "f + 1 votes make a checkpoint stable",
        source: "a rule of the paper, weakened",
        invariants: &["I-B7"],
        put_in: |model| model.stable = Paper::weak_quorum,
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog
        .model("checkpoint", "checkpoint votes, and a Byzantine replica that offers its own state");
    model
        .search(
            "pbft-checkpoint",
            Tier::Quick,
            "4 members, the last is Byzantine; 3 checkpoints",
            PAPER,
        )
        .golden(155_428, 13);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = PAPER;
        put_in(&mut model);
        mutant.breadth("as pbft-checkpoint", model, Limits::DEFAULT);
    });
}
