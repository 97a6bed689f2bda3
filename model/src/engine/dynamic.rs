//! A model behind trait objects, so that Stateright's checkers and its web server are compiled once
//! rather than once for each model.

use std::{any::Any, fmt, sync::Arc};

use roadstead_spec::invariants::Broken;

use super::caught;
use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};

/// A state or an action of some model.
#[derive(Clone)]
pub struct Opaque(Arc<dyn Value>);

trait Value: Any + fmt::Debug + Send + Sync {
    fn equals(&self, other: &Opaque) -> bool;
}

impl<T: Any + fmt::Debug + Send + Sync + Eq> Value for T {
    fn equals(&self, other: &Opaque) -> bool {
        other.downcast() == Some(self)
    }
}

impl Opaque {
    fn downcast<T: Any>(&self) -> Option<&T> {
        let value: &dyn Any = &*self.0;
        value.downcast_ref()
    }

    pub(super) fn get<T: Any>(&self) -> &T {
        self.downcast().expect("a model gets only its own states and actions")
    }
}

impl PartialEq for Opaque {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(other)
    }
}

impl fmt::Debug for Opaque {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// [`Model`] without its associated types.
pub(super) trait DynModel: Send + Sync {
    fn initial(&self) -> Opaque;
    fn actions(&self, state: &Opaque, out: &mut Vec<Opaque>);
    fn step(
        &self,
        state: &Opaque,
        action: &Opaque,
        seen: &mut Seen,
    ) -> (Opaque, Result<Moved, Broken>);
    fn fingerprint(&self, state: &Opaque) -> u64;
    fn invariants(&self) -> &'static [Invariant];
    fn sometimes(&self) -> &'static [Sometimes];
    fn describe(&self, before: &Opaque, action: &Opaque, after: &Opaque) -> Step;
}

impl<W: Model> DynModel for W {
    fn initial(&self) -> Opaque {
        Opaque(Arc::new(Model::initial(self)))
    }

    fn actions(&self, state: &Opaque, out: &mut Vec<Opaque>) {
        let mut actions = Vec::new();
        Model::actions(self, state.get(), &mut actions);
        for action in actions {
            out.push(Opaque(Arc::new(action)));
        }
    }

    fn step(
        &self,
        state: &Opaque,
        action: &Opaque,
        seen: &mut Seen,
    ) -> (Opaque, Result<Moved, Broken>) {
        let mut state = state.get::<W::State>().clone();
        let stepped = caught::step(self, &mut state, *action.get::<W::Action>(), seen);
        (Opaque(Arc::new(state)), stepped)
    }

    fn fingerprint(&self, state: &Opaque) -> u64 {
        Model::fingerprint(self, state.get())
    }

    fn invariants(&self) -> &'static [Invariant] {
        W::INVARIANTS
    }

    fn sometimes(&self) -> &'static [Sometimes] {
        W::SOMETIMES
    }

    fn describe(&self, before: &Opaque, action: &Opaque, after: &Opaque) -> Step {
        caught::describe(self, before.get(), *action.get::<W::Action>(), after.get())
    }
}
