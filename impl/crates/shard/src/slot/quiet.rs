//! Puts one member to [sleep](crate::quiet), and wakes it.

use super::Slot;
use crate::{activity::Activity, context::Context};
use roadstead_spec::{
    quiet::{Event, Message, Quiet, Rest, Situation},
    wire::body::Route,
};

/// Ticks at the same rest after which a leader asks its followers to sleep, and asks again.
const IDLE_TICKS: u64 = 10;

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

    pub(crate) fn step_quiet(&mut self, ctx: &mut Context, event: Event) {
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
                .map(|it| (it, ctx.net.reaches(group, it)))
                .collect(),
            unacknowledged: member.unacknowledged(),
            has_quorum: member.is_quorum(&|node| ctx.net.nodes.liveness.is_up(node)),
        };
        let slept = self.sleep.is_asleep();
        for (to, message) in self.sleep.quiet.step(&ctx.net.nodes.liveness, &situation, event) {
            if is_woken_by_append && message == Message::Wake {
                continue;
            }
            let route = Route { from: ctx.options.node, to, group, incarnation: key.incarnation };
            ctx.net.messages_sent += 1;
            ctx.net.send_quiet(&route, Some(message), None);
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
