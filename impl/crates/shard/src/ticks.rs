//! The tick: periodic work of the node and of its awake groups, once per heartbeat interval.
//!
//! Groups that are used a few times per second never [sleep](crate::quiet), yet have nothing to do
//! at most ticks. Visiting thousands of them would cost more than their writes, so on such a node
//! an idle leader is visited only for its heartbeats, and an idle follower even less often.

use crate::{Shard, activity::Activity};
use roadstead_base::env::batch_size;
use roadstead_store::prefix::Local;

/// Up to this many awake groups get every tick.
const FEW_GROUPS: usize = 1_000;

impl Shard {
    pub(super) fn tick(&mut self) {
        let heartbeat = self.ctx.heartbeat_ms();
        let due = std::mem::replace(&mut self.next_tick, self.ctx.now.plus(heartbeat));
        self.ctx.leadership.pace.tick(self.ctx.now, due, self.leading, &self.ctx.options.timers);
        self.ctx.tick_transfers();
        if self.ctx.transfers.are_many() {
            self.ctx.leadership.pace.beat_seldom(&self.ctx.options.timers);
        }
        self.ctx.beat();
        self.sweep_sleepers();
        let visited = self.tick_groups();
        // Comparisons also go through all groups in round robin, faster than they can be run.
        self.compare(if self.ctx.sleepers.awake.len() > FEW_GROUPS { &[] } else { &visited });
        self.rebalance_leaders();
        self.tick_disk();
        self.tick_log_budget();
        self.locate_members();
        self.close_removed(&visited);
        let now = self.ctx.now;
        self.ctx.abandon_forwarded(|asked| asked.deadline <= now);
        self.legacy_tick();
    }

    /// Returns the groups that got this tick.
    pub(super) fn tick_groups(&mut self) -> Vec<Local> {
        let (mut groups, mut leaderless) = self.ctx.sleepers.next_tick();
        let tracked = if groups.len() > batch_size(1, FEW_GROUPS) { self.slots.len() } else { 0 };
        self.activities.track(tracked);
        let (pace, mut long_log, mut leading) = (self.ctx.leadership.pace, false, 0);
        let now = self.ctx.now;
        let mut early = Vec::from_iter(std::iter::from_fn(|| self.ctx.sleepers.early.pop_due(now)));
        early.sort_unstable();
        groups.retain(|&local| {
            let activity = self.activities.of(local);
            let period = activity.period(&pace);
            let sleeps_early = early.binary_search(&local.0).is_ok();
            if !sleeps_early && !pace.is_turn_of(local.0, period) {
                leading += u64::from(activity == Activity::IdleLeader);
                return false;
            }
            self.with(local, |replica, ctx| {
                replica.on_tick(ctx);
                leaderless += u64::from(replica.leader().is_none());
                leading += u64::from(replica.leads());
                long_log |= replica.wants_checkpoint(ctx);
            });
            if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
                slot.count_idle(&mut self.ctx, period);
                if sleeps_early {
                    slot.sleep_early(&mut self.ctx);
                }
            }
            true
        });
        self.checkpoint.wanted |= long_log;
        self.ctx.leadership.campaigns.leaderless = leaderless;
        self.leading = leading;
        groups
    }
}
