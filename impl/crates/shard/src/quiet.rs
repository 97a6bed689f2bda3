//! Puts idle groups to sleep and wakes them, as [`roadstead_spec::quiet`] decides. Ticks and timers
//! leave a sleeping member out; every other call reaches it.
//!
//! After each call the member's [rest](crate::member::Member::rest) is compared with the one that it
//! sleeps at, so no caller has to know what must wake a group.

use crate::{
    Shard, activity::Activity, context::Context, member::Member, pace::LOOKS_MAX, slot::Slot,
    timers::Timers,
};
use roadstead_base::env::batch_size;
use roadstead_spec::{
    NodeId,
    quiet::{Event, Message, Quiet, Rest, Situation},
    wire::{
        ExtendedHeader,
        body::{QuietBody, Route},
    },
};
use roadstead_store::prefix::Local;
use std::{
    collections::BTreeSet,
    ops::{Bound, Range},
};

/// Ticks at the same rest after which a leader asks its followers to sleep, and asks again.
const IDLE_TICKS: u64 = 10;
/// Groups that news of the nodes wakes with one tick. A request wakes its group at once.
const WAKES_MAX: usize = 500;
/// Sleeping groups that are looked at once per election timeout, in round robin.
const VISITS_MAX: usize = 200;

/// Whether one member sleeps.
#[derive(Debug, Default)]
pub(crate) struct Sleep {
    quiet: Quiet,
    /// Its rest at the last tick, and for how many ticks it has been there.
    idle: Option<(Rest, u64)>,
}

impl Sleep {
    pub(crate) const fn is_asleep(&self) -> bool {
        self.quiet.is_asleep()
    }

    /// Whether it neither sleeps nor has asked others to.
    pub(crate) const fn is_awake(&self) -> bool {
        self.quiet.rest().is_none()
    }
}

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
    version: u64,
    /// The place that the sweep has reached, and how many it still has to check.
    sweep: (usize, usize),
    /// The place at which the next visits begin.
    visited: usize,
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

impl Slot {
    /// After each call of a member.
    pub(crate) fn wake_if_moved(&mut self, ctx: &mut Context) {
        if let Some(rest) = self.sleep.quiet.rest()
            && self.running().is_some_and(|running| running.member().rest(ctx) != Some(rest))
        {
            self.step_quiet(ctx, Event::Check);
        }
    }

    /// After each tick that the member gets, which is one in `period`.
    pub(crate) fn count_idle(&mut self, ctx: &mut Context, period: u64) {
        let rest = self.running().and_then(|running| running.member().rest(ctx));
        let before = self.sleep.idle.filter(|(before, _)| Some(*before) == rest);
        let ticks = before.map_or(0, |(_, ticks)| ticks + period);
        self.sleep.idle = rest.map(|rest| (rest, ticks % IDLE_TICKS));
        if ticks >= IDLE_TICKS {
            self.step_quiet(ctx, Event::Idle);
        }
    }

    /// Asks the followers to sleep, if they have all entries. It does not replace a heartbeat, so a
    /// follower that declines loses nothing.
    pub(crate) fn sleep_early(&mut self, ctx: &mut Context) {
        if self.running().is_some_and(|it| it.member().activity(ctx) == Activity::IdleLeader) {
            self.step_quiet(ctx, Event::Idle);
        }
    }

    fn step_quiet(&mut self, ctx: &mut Context, event: Event) {
        let (group, key) = (self.record.group, self.key);
        let Some(running) = self.phase.running() else { return };
        let is_raft = running.raft().is_some();
        let member = running.member_mut();
        let is_woken_by_append =
            is_raft && self.sleep.quiet.is_woken_by_append(member.leader(), member.extent().last);
        let situation = Situation {
            rest: member.rest(ctx),
            others: member
                .others()
                .into_iter()
                .map(|it| (it, ctx.peers.reaches(group, it)))
                .collect(),
            unacknowledged: member.unacknowledged(),
            has_quorum: member.is_quorum(&|node| ctx.peers.nodes.liveness.is_up(node)),
        };
        let slept = self.sleep.is_asleep();
        for (to, message) in self.sleep.quiet.step(&ctx.peers.nodes.liveness, &situation, event) {
            if is_woken_by_append && message == Message::Wake {
                continue;
            }
            let route = Route { from: ctx.options.node, to, group, incarnation: key.incarnation };
            ctx.reports.counters.messages_sent += 1;
            ctx.send_quiet(&route, Some(message));
        }
        match (slept, self.sleep.is_asleep()) {
            (false, true) => {
                ctx.reports.counters.sleeps += 1;
                ctx.sleepers.awake.remove(&key.local);
                member.shrink_to(0);
                if is_raft {
                    // Waking arms it again. After a short sleep, it would expire for nothing.
                    ctx.timers.cancel(key.local.0);
                }
            }
            (true, false) => {
                self.sleep.idle = None;
                ctx.reports.counters.wakes += 1;
                ctx.sleepers.awake.insert(key.local);
                member.wake(ctx);
            }
            _ => {}
        }
    }
}

impl Shard {
    /// Steps an event that can only matter to a member that sleeps, or has asked others to.
    pub(super) fn disturb(&mut self, local: Local, event: Event) {
        if self.slot_at(local).is_some_and(|slot| !slot.sleep.is_awake()) {
            self.step_quiet(local, event, |_, _| ());
        }
    }

    fn step_quiet(
        &mut self,
        local: Local,
        event: Event,
        afterwards: impl FnOnce(&mut dyn Member, &mut Context),
    ) {
        if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
            slot.step_quiet(&mut self.ctx, event);
        }
        self.with(local, afterwards);
    }

    pub(super) fn quiet_frame(&mut self, from: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let Ok((incarnation, QuietBody { epoch, message, clock })) =
            QuietBody::decode(header, body)
        else {
            self.ctx.reports.counters.malformed += 1;
            return;
        };
        self.ctx.peers.nodes.hear(from, epoch);
        self.ctx.peers.clocks.report(from, clock, self.ctx.now);
        let Some(message) = message else { return };
        if let Ok(&local) = self.registry.route(header.group, incarnation, self.ctx.now.0) {
            self.ctx.reports.counters.frames_received += 1;
            self.step_quiet(local, Event::Receive(from, message), |member, ctx| {
                if message != Message::Wake {
                    member.hear_sleeper(ctx, from);
                }
            });
        }
    }

    /// Something has changed on this node that may concern every group.
    pub(super) fn check_all_sleepers(&mut self) {
        self.ctx.sleepers.sweep.1 = self.slots.len();
    }

    /// Once per tick: wakes the groups that news of the nodes concerns. A sweep goes on where it is
    /// when more news comes, so that a peer that flaps keeps no group waiting.
    pub(super) fn sweep_sleepers(&mut self) {
        let version = self.ctx.peers.nodes.liveness.version();
        if std::mem::replace(&mut self.ctx.sleepers.version, version) != version {
            self.check_all_sleepers();
        }
        let awake_max = self.ctx.sleepers.awake.len() + batch_size(1, WAKES_MAX);
        let left_min = self.ctx.sleepers.sweep.1.saturating_sub(LOOKS_MAX);
        while let (place, left) = self.ctx.sleepers.sweep
            && left > left_min
            && self.ctx.sleepers.awake.len() < awake_max
        {
            self.ctx.sleepers.sweep = ((place + 1) % self.slots.len(), left - 1);
            self.disturb(Local(place as u32), Event::Check);
        }
    }

    /// Once per election timeout: checks the next groups, for what becomes due by time alone.
    /// Returns their places.
    pub(super) fn visit_sleepers(&mut self) -> Range<usize> {
        let (places, next) = self.places_from(self.ctx.sleepers.visited, batch_size(1, VISITS_MAX));
        self.ctx.sleepers.visited = next;
        places.clone().for_each(|place| self.disturb(Local(place as u32), Event::Check));
        places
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
