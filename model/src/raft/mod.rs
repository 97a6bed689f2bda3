//! The Raft model: members that run `spec::raft::step` behind `spec::outbox`, disks whose unsynced
//! writes a crash loses, a network that loses, repeats and reorders, clients that write and read,
//! snapshots and compaction.
//!
//! - [`RaftModel`] is a [`Model`] under [`Bounds`], built of a [`Build`]: production's functions,
//!   or a bug put back from outside.
//! - [`Group`] is its state: members, network, an observer's memory, budgets.
//! - [`properties`] are the invariants of whole histories; those of one state, step or pair are
//!   `spec::invariants`.
//! - [`fingerprint`](mod@fingerprint) forgets how members are named.

pub mod action;
pub mod bounds;
pub mod build;
mod catalog;
pub mod clients;
pub mod coverage;
mod describe;
pub mod disk;
pub mod environment;
pub mod fingerprint;
pub mod group;
pub mod history;
pub mod invariants;
mod liveness;
pub mod members;
pub mod mutants;
pub mod names;
pub mod network;
mod node;
pub(crate) mod notation;
pub mod observation;
mod possible;
pub mod properties;
pub mod record;
pub mod scopes;
pub mod script;
pub mod small;
pub mod sometimes;
pub mod steps;
pub mod tla;
mod turn;

pub use action::{Action, NOBODY, OUTSIDER, Strange};
pub use bounds::{Bounds, Pace, PreVotes, TIGHT};
pub use build::Build;
pub use catalog::register;
pub use disk::{Change, Disk, Job, Jobs};
pub use environment::{Answers, Checkpoint, Environment};
pub use group::{Budget, Group};
pub use network::{Body, Network, Packet};

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use group::{Live, Member, id_at};
use history::History;
use roadstead_spec::{
    invariants::Broken,
    raft::{Params, recover},
};
use std::sync::Arc;

/// Members of one group on their disks, and everything around them.
#[derive(Clone, Debug)]
pub struct RaftModel {
    params: Params,
    bounds: Bounds,
    build: Build,
    checker: Checker,
}

/// Which invariants check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checker {
    /// All.
    Everything,
    /// Only those of whole histories: to see whether a bug that an invariant of single steps would
    /// catch at once can do harm.
    History,
    /// As [`Checker::History`], and reads only by what clients were told (I-L1), not by what was
    /// committed when they were asked.
    Clients,
}

impl RaftModel {
    /// What production runs, within these bounds.
    pub fn new(bounds: Bounds) -> Self {
        Self::of(bounds, Build::PAPER)
    }

    /// A build within these bounds.
    pub fn of(bounds: Bounds, build: Build) -> Self {
        Self { params: bounds.params(), bounds, build, checker: Checker::Everything }
    }

    /// Checked by these invariants.
    pub fn checked_by(self, checker: Checker) -> Self {
        Self { checker, ..self }
    }

    /// What the configuration allows.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// The group's parameters.
    pub fn params(&self) -> &Params {
        &self.params
    }
}

impl Model for RaftModel {
    type State = Group;
    type Action = Action;

    const KINDS: &'static [&'static str] = action::KINDS;
    const INVARIANTS: &'static [Invariant] = invariants::INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = sometimes::SOMETIMES;

    fn initial(&self) -> Group {
        let members = (0..usize::from(self.bounds.voters)).map(|at| {
            let disk = Disk::new(self.bounds.first_term);
            let state = recover(id_at(at), disk.hard, disk.log.clone(), disk.snapshot.index)
                .expect("an empty disk is fine");
            Member { live: Some(Arc::new(Live::new(state, disk.data))), disk, boot: 1 }
        });
        let clients = self.bounds.histories.then(Box::default);
        let history = History { clients, ..History::default() };
        let mut group = Group {
            members: members.collect(),
            network: Network::default(),
            history,
            budget: self.bounds.budget,
        };
        if self.bounds.changes.is_some() {
            let settled =
                turn::Turn::new(self, &mut group, &mut Seen::default()).settle_first_leader();
            settled.expect("no mutant of these scopes fails in the first election");
        }
        group
    }

    fn actions(&self, state: &Group, out: &mut Vec<Action>) {
        possible::actions(&self.bounds, state, out);
    }

    fn kind(&self, action: Action) -> usize {
        action.kind()
    }

    fn step(&self, state: &mut Group, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        possible::take(self, state, action, seen)
    }

    fn fingerprint(&self, state: &Group) -> u64 {
        match self.bounds.changes {
            None => fingerprint::fingerprint(state),
            Some(_) => fingerprint::hash_in_order(state, &Vec::from_iter(0..state.members.len())),
        }
    }

    fn describe(&self, before: &Group, action: Action, after: &Group) -> Step {
        describe::describe(&self.bounds, before, action, after)
    }

    fn translate(&self, action: Action, from: &Group, to: &Group) -> Option<Action> {
        if let Action::Crash { member, lost: lost @ 1.. } = action {
            // As many writes survive as before.
            let unsynced = |it: &Group| it.live(member.into()).map_or(0, |live| live.jobs.len());
            let lost = (unsynced(to) + usize::from(lost)).saturating_sub(unsynced(from));
            return Some(Action::Crash { member, lost: u8::try_from(lost).ok()? });
        }
        let Some(place) = action.packet() else { return Some(action) };
        let place = u8::try_from(to.network.closest(from.network.get(place)?)?).ok()?;
        Some(match action {
            Action::Duplicate(_) => Action::Duplicate(place),
            Action::Drop(_) => Action::Drop(place),
            _ => Action::Deliver(place),
        })
    }

    fn simplify(&self, action: Action) -> Action {
        match action {
            Action::Duplicate(place) => Action::Deliver(place),
            // Some deliveries only keep the network below its in-flight limit.
            Action::Deliver(place) => Action::Drop(place),
            Action::Change { member, goal, .. } => Action::Change { member, goal, late: false },
            Action::Crash { member, .. } => Action::Crash { member, lost: 0 },
            _ => action,
        }
    }

    fn legend(&self) -> String {
        describe::legend(&self.bounds, &self.initial())
    }
}
