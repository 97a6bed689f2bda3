//! Puts idle groups to sleep and wakes them, as [`roadstead_spec::quiet`] decides. Ticks and timers
//! leave a sleeping member out; every other call reaches it.
//!
//! After each call the member's [rest](crate::member::Member::rest) is compared with the one that it
//! sleeps at, so no caller has to know what must wake a group.

use crate::{pace::LOOKS_MAX, timers::Timers};
use roadstead_store::prefix::Local;
use std::{collections::BTreeSet, ops::Bound};

/// Which of a shard's groups are awake, and which sleeping ones are checked next.
#[derive(Debug, Default)]
pub(crate) struct Sleepers {
    /// The groups that run and do not sleep.
    pub(crate) awake: BTreeSet<Local>,
    /// Leaders that do not expect another write soon, and when they ask their followers to sleep.
    pub(crate) early: Timers,
    /// The groups that know no leader.
    leaderless: BTreeSet<Local>,
    /// The last of those that has got a tick.
    ticked: Local,
    /// What was known of the nodes when the last sweep began.
    pub(crate) version: u64,
    /// The place that the sweep has reached, and how many it still has to check.
    pub(crate) sweep: (usize, usize),
    /// The place at which the next visits begin.
    pub(crate) visited: usize,
}

impl Sleepers {
    pub(crate) fn set_leaderless(&mut self, local: Local, is_leaderless: bool) {
        if is_leaderless {
            self.leaderless.insert(local);
        } else {
            self.leaderless.remove(&local);
        }
    }

    /// The groups that get this tick, ascending, and how many are left out. Those without a leader
    /// take turns: they wait for their timers and for votes.
    pub(crate) fn next_tick(&mut self) -> (Vec<Local>, u64) {
        let is_awake = |local: &&Local| self.awake.contains(local);
        let (later, earlier) = ((Bound::Excluded(self.ticked), Bound::Unbounded), ..=self.ticked);
        let in_turn = self.leaderless.range(later).chain(self.leaderless.range(earlier));
        let mut due = Vec::from_iter(in_turn.filter(is_awake).take(LOOKS_MAX).copied());
        self.ticked = due.last().copied().unwrap_or_default();
        due.extend(self.awake.difference(&self.leaderless));
        due.sort_unstable();
        let left_out = (self.awake.len() - due.len()) as u64;
        (due, left_out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_with_a_leader_get_every_tick_and_the_others_take_turns() {
        let mut sleepers =
            Sleepers { awake: (1..=6_000).map(Local).collect(), ..Sleepers::default() };
        // Group 6,001 does not run.
        (1_001..=6_001).for_each(|local| sleepers.set_leaderless(Local(local), true));
        let mut ticks = vec![0; 6_002];
        for _ in 0..5 {
            let (due, left_out) = sleepers.next_tick();
            assert_eq!((due.len(), left_out), (3_000, 3_000));
            due.iter().for_each(|local| ticks[local.0 as usize] += 1);
        }
        assert_eq!(ticks, [&[0][..], &[5; 1_000], &[2; 5_000], &[0]].concat());
    }
}
