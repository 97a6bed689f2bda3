//! Reduces a walk that violated an invariant to the steps that matter.

use crate::{
    Model, Seen,
    engine::{Found, caught},
};

/// Steps that may be taken to make one path shorter.
const STEPS_MAX: usize = 20_000_000;

/// Trying all pairs of actions takes cubic time, so longer paths do without.
const PAIRS_LENGTH_MAX: usize = 64;

/// Removes actions as long as the rest still violates the same invariant. An action that is no
/// longer possible after a removal is removed too.
pub(super) fn shrink<W: Model>(model: &W, found: Found<W::Action>) -> Found<W::Action> {
    let mut path = Path { model, found, states: Vec::new(), steps: 0 };
    path.record_states();
    minimize(&mut path);
    path.found
}

/// What an attempt does with an action.
enum Edit {
    Keep,
    Simplify,
    Remove,
}

/// Hides the model's types, so that [`minimize`] is compiled once.
trait Reducible {
    fn len(&self) -> usize;

    /// Edits the action at each position, and keeps the result if it still violates the invariant.
    fn attempt(&mut self, edit: &dyn Fn(usize) -> Edit) -> bool;
}

/// Delta debugging (Zeller and Hildebrandt, 2002): first halves, at the end single actions. Then
/// pairs, for actions that cancel each other out.
fn minimize(path: &mut dyn Reducible) {
    let only = |is_chosen, edit| if is_chosen { edit } else { Edit::Keep };
    loop {
        let length = path.len();
        let mut piece = length;
        while piece > 1 {
            piece = piece.div_ceil(2);
            let mut start = 0;
            while start < path.len() {
                if !path.attempt(&|at| only((start..start + piece).contains(&at), Edit::Remove)) {
                    start += piece;
                }
            }
        }
        if path.len() < length {
            continue;
        }
        for one in 0..length {
            path.attempt(&|at| only(at == one, Edit::Simplify));
        }
        if length <= PAIRS_LENGTH_MAX {
            for one in 0..length {
                for other in one..path.len() {
                    path.attempt(&|at| only(at == one || at == other, Edit::Remove));
                }
            }
        }
        if path.len() == length {
            return;
        }
    }
}

struct Path<'a, W: Model> {
    model: &'a W,
    found: Found<W::Action>,
    /// The state before each action.
    states: Vec<W::State>,
    steps: usize,
}

impl<W: Model> Path<'_, W> {
    fn record_states(&mut self) {
        self.states.clear();
        let mut state = self.model.initial();
        for action in &self.found.actions {
            self.states.push(state.clone());
            // Only the last action fails, and `found` says how.
            let _ = caught::step(self.model, &mut state, *action, &mut Seen::default());
        }
    }
}

impl<W: Model> Reducible for Path<'_, W> {
    fn len(&self) -> usize {
        self.found.actions.len()
    }

    fn attempt(&mut self, edit: &dyn Fn(usize) -> Edit) -> bool {
        let first = (0..self.len()).find(|at| !matches!(edit(*at), Edit::Keep));
        let Some(first) = first.filter(|_| self.steps < STEPS_MAX) else { return false };
        self.steps += self.len();
        let mut state = self.states[first].clone();
        let mut actions = self.found.actions[..first].to_vec();
        let mut possible = Vec::new();
        for at in first..self.len() {
            let action = match edit(at) {
                Edit::Keep => self.found.actions[at],
                Edit::Simplify => self.model.simplify(self.found.actions[at]),
                Edit::Remove => continue,
            };
            possible.clear();
            self.model.actions(&state, &mut possible);
            let action = self.model.translate(action, &self.states[at], &state);
            let Some(action) = action.filter(|it| possible.contains(it)) else { continue };
            actions.push(action);
            if let Err(broken) = caught::step(self.model, &mut state, action, &mut Seen::default())
            {
                let is_same = broken.invariant == self.found.broken.invariant;
                if is_same {
                    self.found = Found { broken, actions };
                    self.record_states();
                }
                return is_same;
            }
        }
        false
    }
}
