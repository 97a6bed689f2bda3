//! The state after a restart, from what the disk holds.

use super::{
    log::Log,
    position::View,
    state::{Hard, Phase, State},
    votes::Votes,
};
use crate::{Index, NodeId, raft::NodeSet};
use alloc::vec::Vec;
use core::fmt;

/// A member of a new group. [`Hard::FIRST`] must be durable before it takes a step; every later
/// start is [`recover`].
pub fn found(id: NodeId) -> State {
    state(id, Hard::FIRST, Log::default(), Phase::Active { resumed: false })
}

/// The state of a member that starts with this disk: in the phase in which it was, and with all the
/// promises that it made.
///
/// What is committed is not stored (`docs/design/storage.md`): `log` is
/// committed through what the state machine has applied, and `made` is the view that made the last
/// entry of that.
///
/// # Errors
/// When view, lock and log contradict each other: something that was durable is gone, and the
/// member must not vote.
pub fn recover(id: NodeId, hard: Hard, log: Log, made: View) -> Result<State, Unrecoverable> {
    if hard.lock.view > hard.view {
        return Err(Unrecoverable::ViewBehindLock { view: hard.view, lock: hard.lock.view });
    }
    let is_cut = hard.lock.view == hard.view && hard.lock.at.index > log.last().index;
    if is_cut {
        let (last, lock) = (log.last().index, hard.lock.at.index);
        return Err(Unrecoverable::LogBehindLock { last, lock });
    }
    let phase = if hard.entered { Phase::Active { resumed: true } } else { Phase::Changing };
    let mut state = State { learned: made, ..state(id, hard, log, phase) };
    state.forget_learned();
    Ok(state)
}

fn state(id: NodeId, hard: Hard, log: Log, phase: Phase) -> State {
    State {
        id,
        hard,
        log,
        learned: View::default(),
        phase,
        votes: Votes::default(),
        complaints: NodeSet::new(),
        changes: Vec::new(),
    }
}

/// Why a group cannot be recovered from its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unrecoverable {
    /// The lock is of a view that the member never reached: a promise was forgotten.
    ViewBehindLock {
        /// The stored view.
        view: View,
        /// The lock's.
        lock: View,
    },
    /// The log ends before what this member locked in its current view: entries are gone.
    LogBehindLock {
        /// The log's last index.
        last: Index,
        /// The lock's.
        lock: Index,
    },
}

impl fmt::Display for Unrecoverable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ViewBehindLock { view, lock } => write!(
                f,
                "the stored view is {view}, but the lock is of view {lock}: a promise was lost"
            ),
            Self::LogBehindLock { last, lock } => write!(
                f,
                "the log ends with entry {last}, but entry {lock} was locked in this view: synced \
                 entries were lost"
            ),
        }?;
        f.write_str("; this member must not vote")
    }
}

impl core::error::Error for Unrecoverable {}
