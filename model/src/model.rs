//! What can be searched.

use crate::Step;
use roadstead_spec::invariants::{self, ALL, Broken};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fmt::Debug,
    hash::{BuildHasher, Hash, Hasher},
};

/// A closed system under fixed bounds.
///
/// Bounds live in the state, as budgets that actions use up: a depth limit is no sound bound, since
/// a state that is first met deep would hide what lies behind it from a shorter way.
pub trait Model: Send + Sync + 'static {
    /// Everything that decides what can happen. `Hash` and `Eq` see all of it.
    type State: Clone + Eq + Hash + Debug + Send + Sync;
    /// One thing that happens; small, so that a walk copies it and a path is a list of them. Names
    /// of members and places in queues, no contents.
    type Action: Copy + Eq + Debug + Send + Sync + Serialize + DeserializeOwned;

    /// Names of the kinds of actions. A walk draws a weight for each of them (swarm testing).
    const KINDS: &'static [&'static str];
    /// What must hold.
    const INVARIANTS: &'static [Invariant];
    /// What must be reached for the invariants to mean something; bit `n` of [`Seen`] is the
    /// `n`-th.
    const SOMETIMES: &'static [Sometimes];

    /// Where it begins.
    fn initial(&self) -> Self::State;

    /// Appends every action that is possible, always in the same order.
    fn actions(&self, state: &Self::State, out: &mut Vec<Self::Action>);

    /// The kind of an action, as a place in [`Model::KINDS`].
    fn kind(&self, action: Self::Action) -> usize;

    /// Takes an action, in place. Whatever notable was reached is noted in `seen`.
    ///
    /// # Errors
    /// An invariant that this step, or the state that it leads to, breaks. The state is then good
    /// for [`Model::describe`] and nothing else.
    fn step(
        &self,
        state: &mut Self::State,
        action: Self::Action,
        seen: &mut Seen,
    ) -> Result<Moved, Broken>;

    /// A fingerprint that is the same for two states exactly when they differ only in how members
    /// (and groups) are named: the canonical state's. Exact but for collisions of 64 bits. By
    /// default nothing is interchangeable.
    fn fingerprint(&self, state: &Self::State) -> u64 {
        plain_fingerprint(state)
    }

    /// What an action did: who acted, what happened, what changed.
    fn describe(&self, before: &Self::State, action: Self::Action, after: &Self::State) -> Step;

    /// [`Model::describe`] as one line.
    fn tell(&self, before: &Self::State, action: Self::Action, after: &Self::State) -> String {
        self.describe(before, action, after).to_string()
    }

    /// What a reader must know before the first step: participants, notation, the initial state.
    fn legend(&self) -> String {
        String::new()
    }

    /// The action that does in the second state what `action` does in the first. Shrinking needs
    /// this where actions name positions in a queue, which shift when an earlier step is removed.
    fn translate(
        &self,
        action: Self::Action,
        _from: &Self::State,
        _to: &Self::State,
    ) -> Option<Self::Action> {
        Some(action)
    }

    /// An action that leaves less to explain, for shrinking to try in its place.
    fn simplify(&self, action: Self::Action) -> Self::Action {
        action
    }
}

/// The hasher of fingerprints. Its seed is fixed, so that every run has the same ones.
pub(crate) fn hasher() -> impl Hasher {
    foldhash::quality::FixedState::default().build_hasher()
}

/// The [fingerprint](Model::fingerprint) of a state in which nothing is interchangeable.
pub(crate) fn plain_fingerprint(state: &impl Hash) -> u64 {
    let mut hasher = hasher();
    state.hash(&mut hasher);
    hasher.finish()
}

/// Whether an action changed anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moved {
    /// The state is another one.
    Yes,
    /// The state is what it was; the action leads nowhere.
    No,
}

/// A safety property of a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Invariant {
    /// Its id, the same in documents, reports and [`Broken`].
    pub id: &'static str,
    /// What holds.
    pub statement: &'static str,
    /// Where it comes from.
    pub source: &'static str,
}

impl Invariant {
    /// A local invariant of `spec`, in its own words.
    pub const fn of(invariant: &invariants::Invariant) -> Self {
        Self { id: invariant.id, statement: invariant.statement, source: invariant.source }
    }

    /// The local invariant of `spec` with this id.
    ///
    /// # Panics
    /// If there is none; in a constant, that ends the build.
    pub const fn local(id: &str) -> Self {
        let mut at = 0;
        while at < ALL.len() {
            if is_same(ALL[at].id.as_bytes(), id.as_bytes()) {
                return Self::of(&ALL[at]);
            }
            at += 1;
        }
        panic!("spec has no invariant of this id")
    }
}

/// `==`, which constants cannot use yet.
const fn is_same(one: &[u8], other: &[u8]) -> bool {
    let mut at = 0;
    while at < one.len() && at < other.len() && one[at] == other[at] {
        at += 1;
    }
    at == one.len() && at == other.len()
}

/// Something that a search must come across: the `sometimes` twin of an invariant, without which
/// the invariant might hold for want of anything to break it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sometimes {
    /// What was seen, as a fact.
    pub name: &'static str,
    /// The invariants that mean nothing without it.
    pub twin_of: &'static [&'static str],
}

/// Which reachability properties were seen: bit `n` is the `n`-th of [`Model::SOMETIMES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen(pub u64);

impl Seen {
    /// Notes a reachability property.
    pub fn note(&mut self, sometimes: usize) {
        self.0 |= 1 << sometimes;
    }

    /// Notes a reachability property if it is there.
    pub fn note_if(&mut self, sometimes: usize, fact: bool) {
        self.0 |= u64::from(fact) << sometimes;
    }

    /// Adds what another part of the search saw.
    pub fn join(&mut self, other: Self) {
        self.0 |= other.0;
    }

    /// Whether a reachability property was seen.
    pub const fn has(self, sometimes: usize) -> bool {
        self.0 >> sometimes & 1 == 1
    }
}
