//! The rules under test. As pointers, so that mutants do not multiply the engines' code.

use roadstead_spec::{
    Index,
    pbft::{
        View,
        epoch::{Roster, Rules},
    },
};

use super::state::Nodes;

/// [`Rules`], where the liars sign along with any [`Nodes`].
pub(super) struct Decisions {
    pub(super) is_approved: fn(&Roster, Nodes) -> bool,
    pub(super) releases: fn(bool, &Roster, &Roster, Nodes) -> bool,
    pub(super) is_valid: fn(&Roster, Nodes) -> bool,
    pub(super) extends: fn(Option<Index>) -> bool,
    pub(super) executes: fn(Index, Option<Index>) -> Index,
    pub(super) signs_end: fn(Index, Index) -> bool,
    pub(super) is_certified: fn(&Roster, &Roster, Nodes) -> bool,
    pub(super) counts: fn(u64, View) -> bool,
    pub(super) votes: fn(bool, Index, Index) -> bool,
    pub(super) deletes: fn(&Roster, Nodes, Option<Index>) -> bool,
    pub(super) joins: fn(u64, u64) -> bool,
}

impl Decisions {
    pub(super) const fn of<R: Rules>() -> Self {
        Self {
            is_approved: |members, approved| R::is_approved(members, approved.and_liars()),
            releases: |approves, members, next, ready| {
                R::releases(approves, members, next, ready.and_liars())
            },
            is_valid: |members, released| R::is_valid(members, released.and_liars()),
            extends: R::extends,
            executes: R::executes,
            signs_end: R::signs_end,
            is_certified: |members, next, ended| R::is_certified(members, next, ended.and_liars()),
            counts: R::counts,
            votes: R::votes,
            deletes: |members, begun, change| R::deletes(members, begun.and_liars(), change),
            joins: R::joins,
        }
    }
}
