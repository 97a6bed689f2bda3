//! Decides when to erase deleted replicas from the files. That rewrites both databases, so one run
//! serves all replicas that wait, and runs are spaced out.

use crate::{
    prefix::{self, Local},
    sweep::delete_all,
};
use roadstead_env::{
    Instant,
    engine::{Engine, EngineError},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The pause after a run, in multiples of its duration.
const PAUSE_TIMES: u32 = 9;
/// How long a purge waits for others to join its run.
const URGENT_DELAY: Duration = Duration::from_secs(1);
/// The longest pause that a purge waits for.
const URGENT_PAUSE_MAX: Duration = Duration::from_secs(120);
/// How long a replica that has merely moved waits for others to join its run.
const DELAY: Duration = Duration::from_secs(60);
/// What an incomplete run adds to the delay of the next one.
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(super) struct Erasure {
    replicas: BTreeSet<Local>,
    /// When the delay began: with the first of them, or after an incomplete run.
    since: Instant,
    is_urgent: bool,
    /// Whether only the state database still holds their data.
    is_log_erased: bool,
    /// The end and the duration of the last run.
    last: (Instant, Duration),
}

impl Erasure {
    pub(super) fn new(now: Instant) -> Self {
        let (replicas, last) = (BTreeSet::new(), (now, Duration::ZERO));
        Self { replicas, since: now, is_urgent: false, is_log_erased: false, last }
    }

    pub(super) fn add(&mut self, now: Instant, local: Local, is_urgent: bool) {
        if self.replicas.is_empty() {
            (self.since, self.is_urgent) = (now, false);
        }
        self.is_urgent |= is_urgent;
        self.is_log_erased &= !self.replicas.insert(local);
    }

    /// When the next run begins. `None` if nothing waits.
    pub(super) fn due(&self) -> Option<Instant> {
        self.replicas.first()?;
        let (ended, pause) = (self.last.0, self.last.1 * PAUSE_TIMES);
        Some(if self.is_urgent {
            (self.since + URGENT_DELAY).max(ended + pause.min(URGENT_PAUSE_MAX))
        } else {
            (self.since + DELAY).max(ended + pause)
        })
    }

    /// Returns the replicas that are erased. If there are none, they all wait for another run.
    pub(super) fn run(
        &mut self,
        databases: &[Arc<dyn Engine>; 2],
        spare: impl Fn() -> u64,
    ) -> Result<Vec<Local>, EngineError> {
        let begun = Instant::now();
        let is_done = self.rewrite(databases, spare);
        let now = Instant::now();
        (self.since, self.last) = (now + RETRY_DELAY, (now, now - begun));
        Ok(if is_done? { Vec::from_iter(std::mem::take(&mut self.replicas)) } else { Vec::new() })
    }

    fn rewrite(
        &mut self,
        [log, state]: &[Arc<dyn Engine>; 2],
        spare: impl Fn() -> u64,
    ) -> Result<bool, EngineError> {
        // The log comes first: it needs little free space, and frees some for the state.
        if !self.is_log_erased {
            // Rounds delete these items gradually, and leave those of a damaged log.
            for local in &self.replicas {
                delete_all(&**log, prefix::log(*local))?;
            }
            self.is_log_erased = log.erase(spare())?;
        }
        // A crash must not bring the deleted keys back.
        state.sync()?;
        Ok(state.erase(spare())? && self.is_log_erased)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_waits_two_minutes_at_most_and_moves_take_a_tenth_of_the_time() {
        let (now, seconds) = (Instant::now(), Duration::from_secs);
        for (took, moved, purged) in [(0, 60, 1), (2, 60, 18), (100, 900, 120)] {
            let mut erasure = Erasure { last: (now, seconds(took)), ..Erasure::new(now) };
            assert_eq!(erasure.due(), None);
            erasure.add(now, Local(1), false);
            assert_eq!(erasure.due(), Some(now + seconds(moved)));
            erasure.add(now + seconds(1), Local(2), true);
            erasure.add(now + seconds(1), Local(3), false);
            assert_eq!(erasure.due(), Some(now + seconds(purged)));
        }
    }
}
