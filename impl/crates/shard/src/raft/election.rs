//! Election timers, with backoff and a quota of campaigns per node.
//!
//! Thousands of groups may lose their leader at once, and each election needs two rounds of two
//! disks: if all campaign together, timeouts end before the votes are durable, and nobody leads.
//!
//! - After an election without a leader the group's timeout doubles, up to [`DOUBLINGS_MAX`] times,
//!   until it hears one, or a voter comes back.
//! - The timeouts of groups without a leader are spread so that a node starts [`STARTS_PER_MS`]
//!   campaign a millisecond on average.
//! - At most [`CAMPAIGNS_MAX`](crate::leadership::CAMPAIGNS_MAX) campaigns of a node are under way.
//!   The others wait for a permit, in the order in which they were due.
//!
//! With a few groups none of this shows. Timers are nondeterministic inputs of the core, so nothing
//! here can harm safety.

use super::core::Core;
use crate::{
    context::Context,
    leadership::Leadership,
    timers::{Millis, Timers},
};
use roadstead_spec::{
    Term, priority,
    raft::{Event, Role},
};

/// How often a group's election timeout doubles at most: 16 times the configured one.
const DOUBLINGS_MAX: u64 = 4;
/// Campaigns that groups without a leader start per millisecond, on average.
const STARTS_PER_MS: u64 = 1;

/// The two timeouts of a member.
#[derive(Debug)]
pub(super) struct ElectionTimer {
    /// When the shortest possible election timeout ends.
    minimum: Millis,
    /// When this member's own ends; never while it waits for a permit.
    deadline: Millis,
    /// The last term in which it knew a leader, or in which its backoff ended.
    led_in: Term,
    /// The timeout has ended, and the member still follows: one that may not campaign, such as a
    /// learner, keeps its leader in the core.
    is_overdue: bool,
    /// Timeouts that it has let pass because its priority is 0, since a leader last committed.
    skipped: u8,
    /// It has stepped down so that another voter leads, and none has yet.
    has_resigned: bool,
}

impl ElectionTimer {
    pub(super) const fn new(term: Term) -> Self {
        Self {
            minimum: Millis::NEVER,
            deadline: Millis::NEVER,
            led_in: term,
            is_overdue: false,
            skipped: 0,
            has_resigned: false,
        }
    }

    /// Whether the leader that the core names has been silent for a whole timeout.
    pub(super) const fn is_overdue(&self) -> bool {
        self.is_overdue
    }

    /// Counts as priority 0 until there is a leader. With its later timeouts, a member with a full
    /// disk then comes after voters of priority 0. Otherwise it would win and resign forever.
    pub(super) const fn resign(&mut self) {
        (self.has_resigned, self.skipped) = (true, 0);
    }

    pub(super) fn reset(&mut self, ctx: &mut Context, core: &Core) {
        // A voter with a slow link can win every election, and lose its quorum before it commits.
        if self.skipped > 0 && core.id_at(core.state.commit).term == core.state.hard.term {
            self.skipped = 0;
        }
        self.minimum = ctx.now.plus(ctx.shortest_wait());
        self.draw(ctx, core);
        self.arm(&mut ctx.timers, core);
    }

    /// After sleep: the timeouts count from `heard`. Their random part is still ahead, however late
    /// it is, or all who wake together would campaign together.
    pub(super) fn resume(&mut self, ctx: &mut Context, core: &Core, heard: Millis) {
        let passed = ctx.now.since(heard).min(ctx.shortest_wait());
        self.reset(ctx, core);
        self.minimum.0 -= passed;
        self.deadline.0 -= passed;
        self.arm(&mut ctx.timers, core);
    }

    pub(super) fn arm(&self, timers: &mut Timers, core: &Core) {
        timers.arm(core.key.local.0, self.minimum.min(self.deadline));
    }

    /// Draws the next deadline: one to two election timeouts (Raft paper §5.2), or more with
    /// backoff. A member whose disk is full or slow, or whose node stops, lets others go first.
    pub(super) fn draw(&mut self, ctx: &mut Context, core: &Core) {
        let configured = ctx.shortest_wait();
        let is_unfit = ctx.space.is_short() || ctx.leadership.is_stopping || ctx.disk.is_slow();
        let late = if is_unfit && !core.leads() { 2 * configured } else { 0 };
        let shortest = configured << self.doublings(core);
        let has_leader = core.state.leader().is_some();
        let spread =
            if has_leader { 0 } else { ctx.leadership.campaigns.leaderless / STARTS_PER_MS };
        let wait = ctx.numbers.random(shortest..=shortest + shortest.max(spread));
        self.deadline = ctx.now.plus(late + wait);
    }

    fn doublings(&self, core: &Core) -> u64 {
        // Each election has raised the term, and the last one is still open.
        let lost_elections = core.state.hard.term.0.saturating_sub(self.led_in.0).saturating_sub(1);
        lost_elections.min(DOUBLINGS_MAX)
    }

    /// Ends the timeout now if there has never been an election, and so no leader to wait for.
    pub(super) fn skip_first(&mut self, now: Millis, timers: &mut Timers, core: &Core) {
        if core.state.hard.term == Term(0) && self.deadline != Millis::NEVER {
            (self.minimum, self.deadline) = (now, now);
            self.arm(timers, core);
        }
    }

    /// A voter is connected again. Its absence may be why elections have failed.
    pub(super) fn end_backoff(&mut self, ctx: &mut Context, core: &Core) {
        let has_backed_off = core.state.hard.term.0 > self.led_in.0 + 1;
        if has_backed_off && self.deadline != Millis::NEVER {
            self.led_in = core.state.hard.term;
            self.draw(ctx, core);
            self.arm(&mut ctx.timers, core);
        }
    }

    pub(super) fn minimum_timeout(&mut self, now: Millis) -> Option<Event> {
        (self.minimum <= now).then(|| {
            self.minimum = Millis::NEVER;
            Event::MinimumTimeout
        })
    }

    /// Whether the election timeout is to be stepped now. A member that could win queues for a
    /// permit instead; any other causes no writes, and needs none.
    pub(super) fn expires(&mut self, ctx: &mut Context, core: &Core, is_removed: bool) -> bool {
        if self.deadline > ctx.now {
            return false;
        }
        ctx.leadership.campaigns.end(core.key.local.0); // the last one has failed
        let is_reached = |id| id == ctx.options.node || ctx.net.reaches(core.group, id);
        let is_out = is_removed || !core.config().is_voter(core.state.id);
        self.is_overdue = !is_removed;
        if core.leads() || is_out || !core.config().is_quorum(is_reached) {
            return true;
        }
        if self.defers(&ctx.leadership, core) {
            self.skipped += 1;
            self.draw(ctx, core);
            return false;
        }
        ctx.leadership.campaigns.due.arm(core.key.local.0, self.deadline);
        self.deadline = Millis::NEVER;
        false
    }

    /// Whether a voter of priority 0 leaves this election to the others. It still votes, since its
    /// minimum timeout has ended. One that recovers needs its timeouts to ask again.
    fn defers(&self, leadership: &Leadership, core: &Core) -> bool {
        let own = if self.has_resigned { 0 } else { leadership.priorities.own.of(core.group) };
        let in_elections = priority::timeouts_in_elections(self.doublings(core));
        !priority::may_campaign(own, self.skipped + in_elections)
            && !matches!(core.state.role, Role::Recovering(_))
            && core.config().voters().any(|voter| voter != core.state.id)
    }

    /// Takes the permit that is free, unless a leader or a candidate was heard meanwhile.
    pub(super) fn takes_permit(&self, ctx: &mut Context, core: &Core) -> bool {
        let waits = self.deadline == Millis::NEVER;
        if waits {
            // Long enough for an answer to the pre-vote. A member that gets none may be refused
            // for as long as it asks, and must not keep others waiting.
            let until = ctx.now.plus(ctx.election_ms());
            ctx.leadership.campaigns.under_way.insert(core.key.local.0, until);
        }
        waits
    }

    /// Ends the backoff when a leader is known, and keeps or returns the permit with a new role.
    pub(super) fn after_step(
        &mut self,
        leadership: &mut Leadership,
        core: &Core,
        is_new_role: bool,
    ) {
        self.is_overdue &= matches!(core.state.role, Role::Follower { heard: false, .. });
        self.has_resigned &= core.state.leader().is_none();
        // A recovering member raises its term without having lost an election.
        if core.state.leader().is_some() || matches!(core.state.role, Role::Recovering(_)) {
            self.led_in = core.state.hard.term;
        }
        match core.state.role {
            _ if !is_new_role => {}
            Role::PreCandidate { .. } => {}
            // A vote takes as long as the disks do: the permit is kept until the next timeout.
            Role::Candidate { .. } => {
                leadership.campaigns.under_way.insert(core.key.local.0, Millis::NEVER);
            }
            Role::Follower { .. } | Role::Leader(_) | Role::Recovering(_) => {
                leadership.campaigns.end(core.key.local.0);
            }
        }
    }
}

#[cfg(test)]
mod tests;
