//! The tick: periodic work of the node and of its awake groups, once per heartbeat interval.
//!
//! Groups that are used a few times per second never [sleep](crate::quiet), yet have nothing to do
//! at most ticks. Visiting thousands of them would cost more than their writes, so on such a node
//! an idle leader is visited only for its heartbeats, and an idle follower even less often.

use crate::{activity::Activity, context::Context, groups::Groups, timers::Millis};
use roadstead_env::batch_size;
use roadstead_store::prefix::Local;

/// Up to this many awake groups get every tick.
pub(crate) const FEW_GROUPS: usize = 1_000;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Ticks {
    pub(crate) next: Millis,
    /// Groups that this node led at the last tick, and that were awake.
    pub(crate) leading: u64,
}

impl Ticks {
    /// Schedules the next tick, and does what concerns the node as a whole.
    pub(crate) fn begin(&mut self, ctx: &mut Context) {
        let due = std::mem::replace(&mut self.next, ctx.now.plus(ctx.heartbeat_ms()));
        ctx.leadership.pace.tick(ctx.now, due, self.leading, &ctx.options.timers);
        ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
        if ctx.transfers.are_many() {
            ctx.leadership.pace.beat_seldom(&ctx.options.timers);
        }
        ctx.net.beat(ctx.shortest_wait() / ctx.heartbeat_ms(), ctx.clock_of(ctx.options.node));
    }

    /// Returns the groups that got this tick, and whether one of them wants a checkpoint.
    pub(crate) fn visit(&mut self, ctx: &mut Context, groups: &mut Groups) -> (Vec<Local>, bool) {
        let (mut due, mut leaderless) = ctx.sleepers.next_tick();
        let tracked = if due.len() > batch_size(1, FEW_GROUPS) { groups.places() } else { 0 };
        groups.activities.track(tracked);
        let (pace, mut long_log, mut leading) = (ctx.leadership.pace, false, 0);
        let now = ctx.now;
        let mut early = Vec::from_iter(std::iter::from_fn(|| ctx.sleepers.early.pop_due(now)));
        early.sort_unstable();
        due.retain(|&local| {
            let activity = groups.activities.of(local);
            let period = activity.period(&pace);
            let sleeps_early = early.binary_search(&local.0).is_ok();
            if !sleeps_early && !pace.is_turn_of(local.0, period) {
                leading += u64::from(activity == Activity::IdleLeader);
                return false;
            }
            groups.with(ctx, local, |replica, ctx| {
                replica.on_tick(ctx);
                leaderless += u64::from(replica.leader().is_none());
                leading += u64::from(replica.leads());
                long_log |= replica.wants_checkpoint(ctx);
            });
            if let Some(slot) = groups.slot_mut(local) {
                slot.count_idle(ctx, period);
                if sleeps_early {
                    slot.sleep_early(ctx);
                }
            }
            true
        });

        ctx.leadership.campaigns.leaderless = leaderless;
        self.leading = leading;
        (due, long_log)
    }
}
