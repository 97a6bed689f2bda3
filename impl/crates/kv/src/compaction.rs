//! Compaction of old revisions: it takes effect at once, and deletes the data incrementally.
//!
//! A `Compact` command only records the compact revision: reads below it are refused from then on.
//! The commands that follow delete the obsolete items, a few keys at a time, so that compaction
//! never stalls the group. Progress is part of the stored data, so members agree on every byte
//! regardless of when each was restarted. If these steps are too few, the leader also proposes
//! [sweeps](Sweeps).

use crate::{
    error::corrupt,
    index::{Index, REMOVAL_COST},
    message::Request,
    users::Asker,
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use roadstead_spec::Index as EntryIndex;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Key of the meta item; it sorts before all items.
pub(super) const META_KEY: &[u8] = b"\0compaction";

/// Every so many entries of the log, a command makes a step. The place in the log decides, because
/// that is the same on all members; a step at every command would double the writes while a sweep
/// is under way.
const STEP_EVERY: u64 = 16;

/// What a step may spend: 64 removals, or 1,024 keys looked at. That is some hundred microseconds,
/// so that compaction costs the writes that come with it a few microseconds each; and it is more
/// than [`STEP_EVERY`] removals, so that a sweep overtakes them.
const STEP: usize = 64 * REMOVAL_COST;

/// The maximum number of records that one [`super::Request::Sweep`] removes, which takes on the
/// order of ten milliseconds.
pub const SWEEP_COMMAND_MAX: usize = 10_000;

/// A sweep that was not applied for so long is proposed again: it may have been dropped.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(1);

/// A step postpones the next sweep by this time, so 160 commands per second need no sweeps.
const POSTPONEMENT: Duration = Duration::from_millis(100);

/// Sweeps begin at most this long after the last step.
const POSTPONEMENT_MAX: Duration = Duration::from_secs(1);

/// After this time, sweeps finish a round regardless of steps. Kubernetes compacts every five
/// minutes, and steps remove the updates of five minutes in about 80 seconds.
const ROUND_TIME_MAX: Duration = Duration::from_secs(120);

/// Decides when to propose a sweep. A sweep delays the writes behind it, so there is one at a time,
/// and none while the steps keep up. Members differ in this, and it is not stored.
#[derive(Debug, Default)]
pub(super) struct Sweeps {
    /// For how long the last one has been on its way.
    awaited: Option<Duration>,
    postponed: Duration,
    /// The age of the current round.
    round: Duration,
    /// The number of revisions in the index after the last step or sweep.
    revisions: u64,
}

impl Sweeps {
    /// Time has passed while something is left to remove; the next sweep, if it is due.
    pub(super) fn time_passed(&mut self, elapsed: Duration, is_urgent: bool) -> Option<Bytes> {
        self.round += elapsed;
        self.postponed = self.postponed.saturating_sub(elapsed);
        self.awaited = self.awaited.map(|it| it + elapsed).filter(|it| *it < SWEEP_TIMEOUT);
        let is_due = is_urgent || self.postponed.is_zero() || self.round >= ROUND_TIME_MAX;
        (is_due && self.awaited.is_none()).then(|| {
            self.awaited = Some(Duration::ZERO);
            Request::<Bytes>::Sweep.encode_for(&Asker::Node)
        })
    }

    /// A step keeps up if it can remove twice as much as was written since the last one.
    fn before_step(&mut self, index: &Index) {
        let written = index.revisions().saturating_sub(self.revisions);
        if 2 * written <= (STEP / REMOVAL_COST) as u64 {
            self.postponed = POSTPONEMENT_MAX.min(self.postponed + POSTPONEMENT);
        }
    }
}

/// How far compaction is. The encoding in postcard is part of the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Compaction {
    /// Format of this item.
    format: u8,
    /// Oldest readable revision; -1 before the first compaction, which lets etcd accept one at
    /// revision 0.
    revision: i64,
    /// Rounds over all keys that are yet to be finished. A compaction during a round lets that
    /// round go on (with the newer revision) and adds one more, so that frequent compactions never
    /// starve the keys at the end.
    rounds: u8,
    /// Where the round goes on.
    cursor: Box<[u8]>,
}

impl Default for Compaction {
    fn default() -> Self {
        Self { format: 1, revision: -1, rounds: 0, cursor: Box::default() }
    }
}

/// The record of a compaction that has nothing left to remove.
pub(super) fn finished_at(revision: i64) -> (Bytes, Bytes) {
    let value = postcard::to_allocvec(&Compaction { revision, ..Compaction::default() });
    (META_KEY.into(), value.unwrap_or_default().into())
}

impl Compaction {
    /// What the store says.
    pub(super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let Some(stored) = state.get(META_KEY)? else { return Ok(Self::default()) };
        match postcard::from_bytes::<Self>(&stored) {
            Ok(compaction) if compaction.format == 1 => Ok(compaction),
            Ok(compaction) => Err(corrupt(format_args!(
                "the compaction state has unsupported format {} (expected 1)",
                compaction.format
            ))),
            Err(error) => {
                Err(corrupt(format_args!("the compaction state cannot be decoded: {error}")))
            }
        }
    }

    fn store(&self, state: &mut dyn StateWrite) -> Result<(), StateMachineError> {
        let bytes = postcard::to_allocvec(self).map_err(|error| {
            corrupt(format_args!("the compaction state cannot be encoded: {error}"))
        })?;
        state.put(Bytes::from_static(META_KEY), bytes.into());
        Ok(())
    }

    /// Oldest readable revision.
    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    /// Whether there is something left to remove.
    pub(super) fn is_pending(&self) -> bool {
        self.rounds > 0
    }

    /// Makes everything before a revision unreadable; the caller has checked that it is neither
    /// past nor future.
    pub(super) fn begin(
        &mut self,
        revision: i64,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        self.revision = revision;
        self.rounds = if self.is_pending() { 2 } else { 1 };
        self.store(state)
    }

    /// What the command at a place in the log adds to the work.
    pub(super) fn step(
        &mut self,
        at: EntryIndex,
        index: &mut Index,
        sweeps: &mut Sweeps,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        if !at.0.is_multiple_of(STEP_EVERY) {
            return Ok(());
        }
        sweeps.before_step(index);
        self.sweep(index, sweeps, state, STEP)
    }

    /// The large step of [`super::Request::Sweep`].
    pub(super) fn sweep_command(
        &mut self,
        index: &mut Index,
        sweeps: &mut Sweeps,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        sweeps.awaited = None;
        self.sweep(index, sweeps, state, SWEEP_COMMAND_MAX * REMOVAL_COST)
    }

    fn sweep(
        &mut self,
        index: &mut Index,
        sweeps: &mut Sweeps,
        state: &mut dyn StateWrite,
        budget: usize,
    ) -> Result<(), StateMachineError> {
        if self.is_pending() {
            let next = index.sweep(&self.cursor, self.revision, budget, |revision| {
                state.write_borrowed(&revision.key(), None);
            });
            if next.is_none() {
                self.rounds -= 1;
                sweeps.round = Duration::ZERO;
            }
            self.cursor = next.unwrap_or_default();
            self.store(state)?;
        }
        sweeps.revisions = index.revisions();
        Ok(())
    }
}
