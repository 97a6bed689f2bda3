//! Epochs: how a PBFT group changes its members and their keys.
//!
//! An epoch is one instance of the core, with fixed members. Its last entry is a *change*, which
//! names the next members. The next epoch goes on with the same log, and has views of its own.
//! [`Stage`] lists what members sign on the way, and [`Rules`] has the decisions.
//!
//! Source: Lamport, Malkhi & Zhou, "Reconfiguring a State Machine" (2010), the stop sign.

pub mod invitation;
mod roster;
mod rules;

pub use roster::{BadRoster, Roster, Seat};
pub use rules::Rules;

use super::{Certificate, Effect, Hard, Position, State, View};
use crate::Term;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Views of one epoch. View 2,000,000,003 is the third of epoch 2, so views rise along the log.
pub const VIEWS: u64 = 1_000_000_000;
/// Changes of one group at most. Newcomers and clients get all their certificates in one frame.
pub const CHANGES_MAX: u64 = 1_000;

/// The epoch that a view belongs to.
pub const fn of(view: View) -> u64 {
    view.0 / VIEWS
}

/// What a member says about the next members. The order is signed: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// Its operator wants them. That can be withdrawn.
    Approve,
    /// It is one of them, and has caught up.
    Ready,
    /// The change may be ordered. A quorum of these makes it valid, so it cannot be withdrawn.
    Release,
    /// It has committed the change at this position, and its log is durable through there.
    End(Position),
    /// They are the members now, and it has stored the certificate that says so.
    Begun,
}

/// View and lock with which an epoch begins behind `base`. That lock needs no signatures, like the
/// empty log's in epoch 0.
pub const fn first(epoch: u64, base: Position) -> Hard {
    let before = epoch * VIEWS;
    Hard {
        view: Term(before + 1),
        entered: true,
        lock: Certificate { view: Term(before), at: base },
    }
}

/// Moves a member into a later epoch. It keeps only its log, which may end before `base`.
pub fn begin(state: &mut State, epoch: u64, base: Position, out: &mut Vec<Effect>) {
    let (hard, log) = (first(epoch, base), core::mem::take(&mut state.log));
    *state = State { hard, log, ..super::found(state.id) };
    out.push(Effect::Persist { hard: Some(hard), truncate_from: None, append: None });
}

/// View and lock after a restart. The certificate is written first, so they may be older.
pub fn recover(stored: Hard, epoch: u64, base: Position) -> Hard {
    let first = first(epoch, base);
    Hard {
        lock: stored.lock.max(first.lock),
        ..if stored.view < first.view { first } else { stored }
    }
}

/// The version at which an address counts, given the versions at which different members have
/// signed it: the highest that `weak_quorum` of them reach, and so a correct one. A liar can
/// neither name the address, nor use up the versions.
pub fn vouched_version(mut signed: Vec<u64>, weak_quorum: usize) -> Option<u64> {
    signed.sort_unstable();
    signed.get(signed.len().checked_sub(weak_quorum)?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Index;

    #[test]
    fn a_restart_between_the_writes_of_a_new_epoch_finds_its_first_view() {
        assert_eq!(first(0, Position::default()), Hard::FIRST);
        let base = Position { index: Index(9), ..Position::default() };
        let old =
            Hard { view: Term(7), entered: false, lock: Certificate { view: Term(6), at: base } };
        assert_eq!(recover(old, 0, Position::default()), old);
        assert_eq!(recover(old, 1, base), first(1, base));
        let later = Hard { view: Term(VIEWS + 2), entered: false, ..first(1, base) };
        assert_eq!(recover(later, 1, base), later);
    }
}
