//! Given actions, one after the other: directed scripts, replays and traces.

use std::fmt;

use super::{Counterexample, FirstSeen, Found, caught};
use crate::{Model, Seen, Step};

/// How a script ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scripted<F> {
    /// The invariant that was broken, and the way there; what comes behind in the script was not
    /// taken.
    pub found: Option<F>,
    /// Actions that were taken.
    pub steps: usize,
    /// What was seen, and after how many steps.
    pub sometimes: FirstSeen,
}

impl<F> Scripted<F> {
    /// Changes what is found.
    pub fn map<G>(self, change: impl FnOnce(F) -> G) -> Scripted<G> {
        Scripted { found: self.found.map(change), steps: self.steps, sometimes: self.sometimes }
    }
}

/// An action of a script that is not possible where the script wants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impossible {
    /// Its place in the script, from 0.
    pub at: usize,
    /// The action.
    pub action: String,
    /// What is possible instead.
    pub possible: Vec<String>,
}

impl fmt::Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "action {} ({}) is not possible there; enabled actions: {}",
            self.at + 1,
            self.action,
            self.possible.join(", ")
        )
    }
}

impl std::error::Error for Impossible {}

/// Takes actions until one violates an invariant.
///
/// # Errors
/// One of them is not possible.
pub fn script<W: Model>(
    model: &W,
    actions: &[W::Action],
) -> Result<Scripted<Found<W::Action>>, Impossible> {
    let mut state = model.initial();
    let mut possible = Vec::new();
    let mut sometimes = FirstSeen::default();
    for (at, action) in actions.iter().enumerate() {
        possible.clear();
        model.actions(&state, &mut possible);
        if !possible.contains(action) {
            let possible = possible.iter().map(|action| format!("{action:?}")).collect();
            return Err(Impossible { at, action: format!("{action:?}"), possible });
        }
        let mut seen = Seen::default();
        let stepped = caught::step(model, &mut state, *action, &mut seen);
        sometimes.note(seen, depth(at + 1));
        if let Err(broken) = stepped {
            let found = Found { broken, actions: actions[..=at].to_vec() };
            return Ok(Scripted { found: Some(found), steps: at + 1, sometimes });
        }
    }
    Ok(Scripted { found: None, steps: actions.len(), sometimes })
}

/// A description of each action.
///
/// # Errors
/// One of them is not possible.
pub fn trace<W: Model>(model: &W, actions: &[W::Action]) -> Result<Vec<Step>, Impossible> {
    Ok(walk_through(model, actions)?.0)
}

/// The place of each action among those that were possible.
///
/// # Errors
/// One of them is not possible.
pub fn choices<W: Model>(model: &W, actions: &[W::Action]) -> Result<Vec<usize>, Impossible> {
    Ok(walk_through(model, actions)?.1)
}

/// What was found, for readers and files. The actions are known to be possible: an engine took
/// them.
pub(super) fn counterexample<W: Model>(model: &W, found: Found<W::Action>) -> Counterexample {
    let Found { broken, actions } = found;
    let steps = trace(model, &actions)
        .expect("a model's actions depend on its state alone, in the same order each time");
    let actions = serde_json::to_value(&actions).expect("actions are plain names and numbers");
    let invariant = W::INVARIANTS.iter().find(|it| it.id == broken.invariant);
    Counterexample {
        invariant: broken.invariant,
        values: broken.values,
        actions,
        trace: steps.iter().map(Step::to_string).collect(),
        steps,
        statement: invariant.map(|it| it.statement),
        legend: model.legend(),
    }
}

/// The trace of a path, and each action's place among those that were possible.
fn walk_through<W: Model>(
    model: &W,
    actions: &[W::Action],
) -> Result<(Vec<Step>, Vec<usize>), Impossible> {
    // Said first by `script`, which names what is possible.
    script(model, actions)?;
    let mut state = model.initial();
    let mut possible = Vec::new();
    let mut trace = Vec::with_capacity(actions.len());
    let mut choices = Vec::with_capacity(actions.len());
    for action in actions {
        possible.clear();
        model.actions(&state, &mut possible);
        choices.extend(possible.iter().position(|one| one == action));
        let before = state.clone();
        let stepped = caught::step(model, &mut state, *action, &mut Seen::default());
        trace.push(caught::describe(model, &before, *action, &state));
        if stepped.is_err() {
            break;
        }
    }
    Ok((trace, choices))
}

/// A number of steps as a depth.
fn depth(steps: usize) -> u32 {
    u32::try_from(steps).unwrap_or(u32::MAX - 1)
}
