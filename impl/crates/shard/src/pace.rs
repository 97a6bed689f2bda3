//! Adapts timers to the load of the event loop.
//!
//! A node whose ticks come late cannot tell a silent leader from its own lateness, so its election
//! timeouts grow. A node that leads hundreds of groups sends the idle ones fewer heartbeats.

use crate::timers::Millis;
use roadstead_base::settings::Timers as Timeouts;
use roadstead_env::batch_size;

/// Groups that a pass over all of them looks at in one turn, if the rest can wait. Each look misses
/// the processor's caches, so a hundred thousand would delay the node's heartbeats.
pub(crate) const LOOKS_MAX: usize = 2_000;
/// How many times its own lateness a node waits longer for leaders.
const WAITS_PER_LATENESS: u64 = 4;
/// Groups that a node leads with a heartbeat each at every tick; with twice as many an idle group
/// gets every second one, and so on.
const BEATS_PER_TICK: usize = 100;
/// Heartbeats that an idle group's followers get within an election timeout, however many groups
/// there are.
const BEATS_PER_TIMEOUT: u64 = 3;
/// Awake groups that a node must lead before any of them sleeps early.
const EARLY_SLEEP_GROUPS_MIN: usize = 50;

/// How a node keeps up with its ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    /// How late the last tick came, in milliseconds.
    last: u64,
    /// How late ticks come at least. One late tick is a pause, two in a row are too much work.
    lateness: u64,
    ticks: u64,
    /// Awake groups that the node led at the last tick.
    leading: u64,
    /// Idle groups get a heartbeat at one of so many ticks.
    beat_every: u64,
    /// Commits of the groups that this node leads: between the last two ticks, and since.
    commits: (u64, u64),
}

impl Pace {
    /// A tick that was due at `due`, on a node that leads so many groups.
    pub(crate) fn tick(&mut self, now: Millis, due: Millis, leading: u64, timers: &Timeouts) {
        let (late, heartbeat) = (now.since(due), timers.heartbeat.as_millis() as u64);
        self.lateness = if late.min(self.last) >= heartbeat { late.min(self.last) } else { 0 };
        self.last = late;
        self.ticks += 1;
        self.leading = leading;
        self.commits = (self.commits.1, 0);
        self.beat_seldom(timers);
        self.beat_every =
            (leading / batch_size(1, BEATS_PER_TICK) as u64).clamp(1, self.beat_every);
    }

    /// Until the next tick, idle groups get as few heartbeats as their followers need.
    pub(crate) fn beat_seldom(&mut self, timers: &Timeouts) {
        let ticks = (timers.election_timeout.as_millis() / timers.heartbeat.as_millis()) as u64;
        self.beat_every = (ticks / BEATS_PER_TIMEOUT).max(1);
    }

    /// Counts a commit, and returns how many there are per tick.
    pub(crate) const fn note_commit(&mut self) -> u64 {
        self.commits.1 += 1;
        self.commits.0
    }

    /// Milliseconds by which election timeouts are longer.
    pub(crate) fn extra_wait(&self) -> u64 {
        self.lateness * WAITS_PER_LATENESS
    }

    /// Whether an idle group's followers hear of their leader at this tick, in round robin.
    pub(crate) fn beats(&self, local: u32) -> bool {
        self.is_turn_of(local, self.beat_period())
    }

    /// Ticks between two heartbeats of an idle group.
    pub(crate) fn beat_period(&self) -> u64 {
        self.beat_every.max(1)
    }

    /// Whether groups with infrequent writes should sleep between them.
    pub(crate) fn wants_early_sleep(&self) -> bool {
        self.leading >= batch_size(0, EARLY_SLEEP_GROUPS_MIN) as u64
    }

    /// Whether idle groups get fewer heartbeats, to reduce the node's load.
    pub(crate) const fn limits_beats(&self) -> bool {
        self.beat_every > 1
    }

    /// True at one of `period` ticks, which differs between groups.
    pub(crate) fn is_turn_of(&self, local: u32, period: u64) -> bool {
        (self.ticks + u64::from(local)).is_multiple_of(period)
    }

    /// Whether an append of this age replaces an idle group's heartbeat. The next heartbeat must
    /// follow it within half an election timeout.
    pub(crate) fn replaces_beat(&self, age_ms: u64, timers: &Timeouts) -> bool {
        let tick_ms = timers.heartbeat.as_millis() as u64;
        let period_ms = self.beat_period() * tick_ms;
        age_ms + tick_ms < period_ms
            && age_ms + period_ms <= timers.election_timeout.as_millis() as u64 / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMERS: fn() -> Timeouts = Timeouts::default;

    #[test]
    fn one_late_tick_is_a_pause_and_two_are_too_much_work() {
        let (mut pace, timers) = (Pace::default(), TIMERS());
        for (late, lateness) in [(5_000, 0), (50, 0), (700, 0), (900, 700), (300, 300), (0, 0)] {
            pace.tick(Millis(10_000 + late), Millis(10_000), 0, &timers);
            assert_eq!(pace.lateness, lateness, "after a tick that was {late} ms late");
        }
    }

    /// Goal: with many groups each idle one gets fewer heartbeats, but three per election timeout.
    /// Method: count them over the ticks of some timeouts.
    #[test]
    fn idle_groups_take_turns_when_there_are_many() {
        for (leading, beats) in [(1, 30), (199, 30), (200, 15), (350, 10), (100_000, 10)] {
            let mut pace = Pace::default();
            let mut counts = [0; 4];
            for _ in 0..30 {
                pace.tick(Millis(0), Millis(0), leading, &TIMERS());
                (0..4).for_each(|group| counts[group as usize] += u32::from(pace.beats(group)));
            }
            assert_eq!(counts, [beats; 4], "{leading} groups");
        }
    }
}
