//! Bugs that real systems made, each put back from outside: one rule overridden, one duty failed,
//! or one step of the core done otherwise.
//!
//! A mutant is killed by an invariant. Where an invariant of single steps would catch it before it
//! does harm, the hunt under invariants of whole histories
//! ([`Checker::History`](super::Checker::History)) shows the harm itself. Those that no search
//! finds have a script. [`absent`] lists the bugs that cannot be injected.

pub mod absent;
mod controls;
mod duties;
mod elections;
mod forwarded;
mod members;
mod reads;
mod recovery;
mod replication;
mod snapshots;
mod transfers;

use super::{Build, scopes::Scope};
use crate::raft::script::Script;

/// A bug, and how it is hunted.
#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// The id of its row in the list of bugs.
    pub id: &'static str,
    /// What it does wrong, in one line.
    pub mechanism: &'static str,
    /// Who made it.
    pub source: &'static str,
    /// Which invariants may kill it. None: it is no bug, and must not be killed.
    pub invariants: &'static [&'static str],
    /// Production, with the bug.
    pub build: Build,
    /// How it is hunted, in this order.
    pub hunts: &'static [Hunt],
}

/// One way to hunt a bug.
#[derive(Clone, Copy, Debug)]
pub enum Hunt {
    /// Breadth-first, up to so many thousand states, all invariants.
    Breadth(Scope, u64),
    /// Random walks of so many thousand steps from this seed, all invariants.
    Walks(Scope, u64, u64),
    /// The same, under invariants of whole histories only.
    Harm(Scope, u64, u64),
    /// Histories of clients alone, from this seed, so many thousand steps.
    Clients(u64, u64),
    /// A known trace; under all invariants, or those of histories only.
    Told(Script),
}

/// Every bug of this model, by topic, and what is none.
pub fn all() -> impl Iterator<Item = &'static Bug> {
    let harmful = [
        elections::BUGS,
        replication::BUGS,
        reads::BUGS,
        snapshots::BUGS,
        recovery::BUGS,
        transfers::BUGS,
        duties::BUGS,
        members::BUGS,
    ];
    harmful.into_iter().flatten().chain(controls::CONTROLS)
}

/// Implements rules that differ from the papers' in what is written here.
macro_rules! rules {
    ($($(#[doc = $doc:literal])* $name:ident { $($rule:item)* })*) => {$(
        $(#[doc = $doc])*
        struct $name;
        impl roadstead_spec::raft::Rules for $name { $($rule)* }
    )*};
}

/// Implements outbox rules that differ from the papers' in what is written here.
macro_rules! outbox_rules {
    ($($name:ident { $($rule:item)* })*) => {$(
        struct $name;
        impl roadstead_spec::outbox::OutboxRules for $name { $($rule)* }
    )*};
}

use {outbox_rules, rules};

/// Production under these rules of the core.
const fn core<R: roadstead_spec::raft::Rules>() -> Build {
    Build::PAPER.stepping(forwarded::step::<R>)
}

/// Production under these rules of the outbox.
const fn outbox<O: roadstead_spec::outbox::OutboxRules>() -> Build {
    Build::of::<roadstead_spec::raft::Paper, O>()
}
