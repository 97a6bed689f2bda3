//! A model that has forgotten its types, so that a catalog can hold many of them and every engine
//! is compiled once for each.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use serde_json::Value;

use super::{
    Alike, Counterexample, Impossible, Scripted, Unlike, Watch, alike,
    breadth::{self, Breadth, Limits},
    script,
    stateright::{self, DepthFirst},
    walk::{self, Plan, Walked},
};
use crate::{Invariant, Model, Sometimes, Step};

/// Every engine over one model.
pub trait Search: Send + Sync {
    /// What must hold.
    fn invariants(&self) -> &'static [Invariant];

    /// What must be reached.
    fn sometimes(&self) -> &'static [Sometimes];

    /// [`breadth::search`].
    fn breadth(
        &self,
        limits: &Limits,
        threads: usize,
        watch: &dyn Watch,
    ) -> Breadth<Counterexample>;

    /// [`walk::walk`].
    fn walk(&self, plan: &Plan, threads: usize, watch: &dyn Watch) -> Walked<Counterexample>;

    /// [`script::script`], with actions as JSON.
    ///
    /// # Errors
    /// They are not actions of this model, or one of them is not possible.
    fn script(&self, actions: &Value) -> Result<Scripted<Counterexample>, Unreadable>;

    /// [`script::trace`], with actions as JSON.
    ///
    /// # Errors
    /// They are not actions of this model, or one of them is not possible.
    fn trace(&self, actions: &Value) -> Result<Vec<Step>, Unreadable>;

    /// The place of each action among those that were possible: the path in Stateright's Explorer.
    ///
    /// # Errors
    /// They are not actions of this model, or one of them is not possible.
    fn choices(&self, actions: &Value) -> Result<Vec<usize>, Unreadable>;

    /// [`stateright::depth_first`].
    fn depth_first(&self, time: Duration, threads: usize) -> DepthFirst<Counterexample>;

    /// [`alike()`].
    ///
    /// # Errors
    /// Two states with one fingerprint behave differently.
    fn alike(&self, states: usize) -> Result<Alike, Box<Unlike>>;

    /// [`stateright::explore`].
    ///
    /// # Errors
    /// Nobody can listen at the address.
    fn explore(&self, address: SocketAddr) -> io::Result<()>;
}

/// Forgets a model's types.
pub fn erase<W: Model>(model: W) -> Arc<dyn Search> {
    Arc::new(Erased(Arc::new(model)))
}

struct Erased<W>(Arc<W>);

impl<W: Model> Search for Erased<W> {
    fn invariants(&self) -> &'static [Invariant] {
        W::INVARIANTS
    }

    fn sometimes(&self) -> &'static [Sometimes] {
        W::SOMETIMES
    }

    fn breadth(
        &self,
        limits: &Limits,
        threads: usize,
        watch: &dyn Watch,
    ) -> Breadth<Counterexample> {
        let model = self.0.as_ref();
        breadth::search(model, limits, threads, watch)
            .map(|found| script::counterexample(model, found))
    }

    fn walk(&self, plan: &Plan, threads: usize, watch: &dyn Watch) -> Walked<Counterexample> {
        let model = self.0.as_ref();
        walk::walk(model, plan, threads, watch).map(|found| script::counterexample(model, found))
    }

    fn script(&self, actions: &Value) -> Result<Scripted<Counterexample>, Unreadable> {
        let model = self.0.as_ref();
        Ok(script::script(model, &self.read(actions)?)?
            .map(|found| script::counterexample(model, found)))
    }

    fn trace(&self, actions: &Value) -> Result<Vec<Step>, Unreadable> {
        Ok(script::trace(self.0.as_ref(), &self.read(actions)?)?)
    }

    fn choices(&self, actions: &Value) -> Result<Vec<usize>, Unreadable> {
        Ok(script::choices(self.0.as_ref(), &self.read(actions)?)?)
    }

    fn depth_first(&self, time: Duration, threads: usize) -> DepthFirst<Counterexample> {
        stateright::depth_first(&self.0, time, threads)
            .map(|found| script::counterexample(self.0.as_ref(), found))
    }

    fn alike(&self, states: usize) -> Result<Alike, Box<Unlike>> {
        alike(self.0.as_ref(), states)
    }

    fn explore(&self, address: SocketAddr) -> io::Result<()> {
        stateright::explore(&self.0, address)
    }
}

impl<W: Model> Erased<W> {
    fn read(&self, actions: &Value) -> Result<Vec<W::Action>, Unreadable> {
        serde::Deserialize::deserialize(actions).map_err(Unreadable::Foreign)
    }
}

/// Why a list of actions cannot be taken.
#[derive(Debug)]
pub enum Unreadable {
    /// They are not this model's.
    Foreign(serde_json::Error),
    /// One is not possible where it stands.
    Impossible(Impossible),
}

impl From<Impossible> for Unreadable {
    fn from(impossible: Impossible) -> Self {
        Self::Impossible(impossible)
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign(error) => write!(f, "these are not actions of this model: {error}"),
            Self::Impossible(impossible) => impossible.fmt(f),
        }
    }
}

impl std::error::Error for Unreadable {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Foreign(error) => Some(error),
            Self::Impossible(impossible) => Some(impossible),
        }
    }
}
