//! Elections give way to each other. Thousands of groups may lose their leader at once, and each
//! election needs two rounds of two disks: if all campaign together, timeouts end before the votes
//! are durable, and nobody ever leads.
//!
//! - After an election without a leader the group's timeout doubles, up to [`DOUBLINGS_MAX`] times,
//!   until it hears one.
//! - The timeouts of groups without a leader are spread so that a node starts [`STARTS_PER_MS`]
//!   campaign a millisecond on average.
//! - At most [`CAMPAIGNS_MAX`] campaigns of a node are under way. The others wait for a place, in
//!   the order in which they were due.
//! - A node whose event loop is late cannot tell a silent leader from its own lateness. All its
//!   election timeouts are longer by some times as much.
//! - Leaders of thousands of groups send the idle ones fewer heartbeats, see [`Pace::beats`].
//!
//! A few groups see nothing of all this. Timers are nondeterministic inputs of the core, so nothing
//! here can harm safety.

use super::{
    context::Context,
    replica::{Payloads, Replica},
    timers::{Millis, Timers},
};
use roadstead_base::settings::Timers as Timeouts;
use roadstead_spec::raft::{Event, Role};
use std::collections::BTreeMap;

/// Campaigns of one node that are under way at most.
pub(super) const CAMPAIGNS_MAX: usize = 256;
/// How often a group's election timeout doubles at most: 16 times the configured one.
const DOUBLINGS_MAX: u64 = 4;
/// Campaigns that groups without a leader start per millisecond, on average.
const STARTS_PER_MS: u64 = 1;

/// How many times its own lateness a node waits longer for leaders.
const WAITS_PER_LATENESS: u64 = 4;
/// Groups that a node leads with a heartbeat each at every tick; with twice as many an idle group
/// gets every second one, and so on.
const BEATS_PER_TICK: u64 = 1_000;
/// Heartbeats that an idle group's followers get within an election timeout, however many groups
/// there are.
const BEATS_PER_TIMEOUT: u64 = 3;

/// How a node keeps up with its ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    /// How late the last tick came, in milliseconds.
    last: u64,
    /// How late ticks come at least. One late tick is a pause, two in a row are too much work.
    lateness: u64,
    ticks: u64,
    /// Idle groups get a heartbeat at one of so many ticks.
    beat_every: u64,
}

impl Pace {
    /// A tick that was due at `due`, on a node that leads so many groups.
    pub(crate) fn tick(&mut self, now: Millis, due: Millis, leading: u64, timers: &Timeouts) {
        let (late, heartbeat) = (now.since(due), timers.heartbeat.as_millis() as u64);
        self.lateness = if late.min(self.last) >= heartbeat { late.min(self.last) } else { 0 };
        self.last = late;
        self.ticks += 1;
        let most = timers.election_timeout.as_millis() as u64 / heartbeat / BEATS_PER_TIMEOUT;
        self.beat_every = (leading / BEATS_PER_TICK).clamp(1, most.max(1));
    }

    /// Whether an idle group's followers hear of their leader at this tick; groups take turns.
    pub(crate) fn beats(&self, local: u32) -> bool {
        (self.ticks + u64::from(local)).is_multiple_of(self.beat_every.max(1))
    }
}

/// Campaigns of a node's groups, named by their local numbers.
#[derive(Debug, Default)]
pub(crate) struct Campaigns {
    /// Those under way, with the moment at which each loses its place.
    under_way: BTreeMap<u32, Millis>,
    /// Groups whose timeout has ended, by the moment at which it did.
    due: Timers,
    /// Groups without a leader at the last tick.
    pub(crate) leaderless: u64,
}

impl Campaigns {
    /// The group that may campaign next, if there is a place.
    pub(crate) fn next(&mut self, now: Millis) -> Option<u32> {
        if self.under_way.len() >= CAMPAIGNS_MAX {
            self.under_way.retain(|_, until| *until > now);
        }
        if self.under_way.len() < CAMPAIGNS_MAX { self.due.pop_due(now) } else { None }
    }

    /// How many there are.
    #[cfg(test)]
    pub(super) fn under_way(&self) -> usize {
        self.under_way.len()
    }

    /// The group does not campaign any more.
    pub(crate) fn end(&mut self, local: u32) {
        self.under_way.remove(&local);
    }
}

impl Replica {
    /// How long this member waits for a leader from now on: drawn from one to two election timeouts
    /// (Raft paper §5.2), and from more where elections have to give way. One whose disk runs full
    /// lets the others go first, since it would accept no writes; so does one that stops.
    pub(crate) fn draw_election_deadline(&self, ctx: &mut Context) -> Millis {
        let configured = self.shortest_wait(ctx);
        let is_unfit = ctx.space.is_short() || ctx.heirs.none_here;
        let late = if is_unfit && !self.leads() { 2 * configured } else { 0 };
        let shortest = configured << self.lost_elections().min(DOUBLINGS_MAX);
        let spread = if self.state.leader().is_none() {
            ctx.campaigns.leaderless / STARTS_PER_MS
        } else {
            0
        };
        let wait = ctx.random(shortest..=shortest + shortest.max(spread));
        ctx.now.plus(late + wait)
    }

    /// The shortest silence after which a leader may be gone.
    pub(crate) fn shortest_wait(&self, ctx: &Context) -> u64 {
        ctx.options.timers.election_timeout.as_millis() as u64
            + ctx.pace.lateness * WAITS_PER_LATENESS
    }

    /// Elections that ended without a leader since this member last knew one: each raised the term.
    /// The first one is still open.
    fn lost_elections(&self) -> u64 {
        self.state.hard.term.0.saturating_sub(self.led_in.0).saturating_sub(1)
    }

    /// The election timeout has ended. Whoever reaches no quorum costs nobody anything, and needs
    /// no place.
    pub(crate) fn election_due(&mut self, ctx: &mut Context) {
        ctx.campaigns.end(self.local.0); // the last one has failed
        let is_out = self.removed.is_some() || !self.config().is_voter(self.state.id);
        if self.leads() || is_out || !self.reaches_quorum(ctx) {
            return self.election_timeout(ctx);
        }
        ctx.campaigns.due.arm(self.local.0, self.election_deadline);
        self.election_deadline = Millis::NEVER;
    }

    /// There is a place for the group that was due, unless it has heard a leader or a candidate
    /// meanwhile.
    pub(crate) fn campaign(&mut self, ctx: &mut Context) {
        if self.election_deadline == Millis::NEVER {
            // Long enough for an answer to the pre-vote. Who gets none may be refused for as long
            // as it asks, and must not keep others waiting.
            let until = ctx.now.plus(ctx.options.timers.election_timeout.as_millis() as u64);
            ctx.campaigns.under_way.insert(self.local.0, until);
            self.election_timeout(ctx);
        }
    }

    fn election_timeout(&mut self, ctx: &mut Context) {
        self.election_deadline = self.draw_election_deadline(ctx);
        if self.removed.is_none() {
            let led = self.leads();
            self.step(ctx, Event::ElectionTimeout, Payloads::None);
            if !led {
                self.ask_if_removed(ctx);
            }
        }
        self.arm_timers(ctx);
    }

    /// The role has changed in a step.
    pub(crate) fn follow_campaign(&self, ctx: &mut Context) {
        match self.state.role {
            Role::PreCandidate { .. } => {}
            // A vote takes as long as the disks do: the place is kept until the next timeout.
            Role::Candidate { .. } => {
                ctx.campaigns.under_way.insert(self.local.0, Millis::NEVER);
            }
            Role::Follower { .. } | Role::Leader(_) | Role::Recovering(_) => {
                ctx.campaigns.end(self.local.0)
            }
        }
    }

    fn reaches_quorum(&self, ctx: &Context) -> bool {
        self.config().is_quorum(|id| id == ctx.options.node || ctx.reaches(self.group, id))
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
        for (leading, beats) in [(1, 30), (1_999, 30), (2_000, 15), (3_500, 10), (100_000, 10)] {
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
