//! Bugs put back from outside, and how they are hunted.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    Model,
    engine::{Search, breadth::Limits, erase, walk::Plan},
};

/// A bug that a real system made, in a model that is configured with it.
pub struct Mutant {
    /// The id of its row in the list of bugs, for example `B-C01`.
    pub id: &'static str,
    /// The name of its model.
    pub model: &'static str,
    /// What it does wrong, in one line.
    pub mechanism: &'static str,
    /// Who made the bug.
    pub source: &'static str,
    /// The invariants that may kill it; any other that breaks first shows that the mutant, or an
    /// invariant, is not what its author thinks.
    pub invariants: &'static [&'static str],
    /// Reachability properties that it must make impossible: it is killed as well when a hunt sees
    /// what it could and these are not among it.
    pub blinds: &'static [&'static str],
    /// It is no bug, and must not be killed.
    pub negative_control: bool,
    /// Ways to hunt it, tried in this order until one kills it; a negative control must survive all
    /// of them.
    pub hunts: Vec<Hunt>,
}

/// One way to hunt a mutant.
pub struct Hunt {
    /// The bounds of the model, or the name of the script, in words.
    pub bounds: &'static str,
    /// How.
    pub way: Way,
    /// The model with the bug.
    pub system: Arc<dyn Search>,
}

/// How a mutant is hunted.
#[derive(Clone, Debug, PartialEq)]
pub enum Way {
    /// Breadth-first search, up to limits.
    Breadth(Limits),
    /// Random walks.
    Walks(Plan),
    /// These actions, as JSON.
    Script(Value),
}

impl Mutant {
    pub(super) const fn new(
        id: &'static str,
        model: &'static str,
        mechanism: &'static str,
        source: &'static str,
        invariants: &'static [&'static str],
    ) -> Self {
        Self {
            id,
            model,
            mechanism,
            source,
            invariants,
            blinds: &[],
            negative_control: false,
            hunts: Vec::new(),
        }
    }

    /// Hunts by breadth-first search: the shortest counterexample.
    pub fn breadth<W: Model>(
        &mut self,
        bounds: &'static str,
        model: W,
        limits: Limits,
    ) -> &mut Self {
        self.hunt(bounds, Way::Breadth(limits), model)
    }

    /// Hunts by random walks.
    pub fn walks<W: Model>(&mut self, bounds: &'static str, model: W, plan: Plan) -> &mut Self {
        self.hunt(bounds, Way::Walks(plan), model)
    }

    /// Hunts by a script, for what search does not find.
    pub fn script<W: Model>(
        &mut self,
        name: &'static str,
        model: W,
        actions: &[W::Action],
    ) -> &mut Self {
        let actions = serde_json::to_value(actions).expect("actions are plain names and numbers");
        self.hunt(name, Way::Script(actions), model)
    }

    /// Says which reachability properties the bug makes impossible: how a bug that stops progress
    /// is killed.
    pub fn blinds(&mut self, sometimes: &'static [&'static str]) -> &mut Self {
        self.blinds = sometimes;
        self
    }

    /// Begins with the hunt that is known to kill it, if `known` names one: ids of mutants, and
    /// bounds of hunts. The other hunts follow if that one fails.
    pub fn begins_with(&mut self, known: &[(&str, &str)]) -> &mut Self {
        self.hunts.sort_by_key(|hunt| !known.contains(&(self.id, hunt.bounds)));
        self
    }

    fn hunt<W: Model>(&mut self, bounds: &'static str, way: Way, model: W) -> &mut Self {
        self.hunts.push(Hunt { bounds, way, system: erase(model) });
        self
    }
}
