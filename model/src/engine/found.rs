//! What a search found: an invariant that does not hold, and the way there.

use serde::Serialize;

use roadstead_spec::invariants::Broken;

use crate::Step;

/// A violated invariant with the actions that lead there from the initial state; the last one
/// breaks it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found<A> {
    /// The invariant and the values that break it.
    pub broken: Broken,
    /// The way.
    pub actions: Vec<A>,
}

/// A [`Found`] that has forgotten its model, for reports and files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Counterexample {
    /// The invariant's id.
    pub invariant: &'static str,
    /// The values that break it.
    pub values: String,
    /// The actions as a JSON array.
    pub actions: serde_json::Value,
    /// One sentence for each action.
    pub trace: Vec<String>,
    /// The same as structured data.
    pub steps: Vec<Step>,
    /// What the invariant requires; `None` for a panic.
    pub statement: Option<&'static str>,
    /// The model's [legend](crate::Model::legend).
    pub legend: String,
}
