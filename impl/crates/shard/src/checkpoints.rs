//! Decides when the state database is synced, and compacts the logs behind what is then durable.

use crate::{
    context::Context, groups::Groups, io::Lifecycle, log_budget::LogBudget, pace::LOOKS_MAX,
    timers::Millis,
};
use roadstead_applier::{GroupKey, Job};
use roadstead_spec::EntryId;
use roadstead_store::prefix::Local;

/// What is asked of checkpoints, and how the last one stands.
#[derive(Debug, Default)]
pub(crate) struct Checkpoint {
    running: bool,
    /// Some group's log is long enough, or somebody asked.
    pub(crate) wanted: bool,
    /// Entries were applied since the last one began.
    pub(crate) applied: bool,
    last: Millis,
    /// Groups whose log is to be compacted whatever its length: at the next one, and at the one
    /// that runs.
    asked: Vec<Local>,
    forced: Vec<Local>,
    /// The place from which on the next one looks at groups that have not moved.
    next_place: usize,
}

impl Checkpoint {
    /// Has the next one compact a group's log whatever its length.
    pub(crate) fn force(&mut self, local: Local) {
        self.asked.push(local);
        self.wanted = true;
    }

    pub(crate) fn poll(&mut self, ctx: &mut Context, log_budget: &LogBudget) {
        let interval = ctx.options.timers.state_sync.as_millis() as u64;
        let due = self.applied && ctx.now.since(self.last) >= interval;
        // A small disk can fill up within the interval.
        let has_grown = ctx.space.unsynced_log_bytes > log_budget.disk_max;
        if !self.running && (self.wanted || due || has_grown) {
            ctx.space.unsynced_log_bytes = 0;
            *self = Self {
                running: true,
                last: ctx.now,
                forced: std::mem::take(&mut self.asked),
                next_place: self.next_place,
                ..Self::default()
            };
            ctx.out.jobs.push(Job::Checkpoint);
        }
    }

    pub(crate) fn on_done(
        &mut self,
        ctx: &mut Context,
        groups: &mut Groups,
        log_budget: &mut LogBudget,
        durable: Vec<(GroupKey, EntryId)>,
    ) {
        self.running = false;
        for (key, at) in durable {
            if groups.is_current(key.local, key.incarnation) {
                groups.with(ctx, key.local, |replica, ctx| {
                    replica.state_durable(at);
                    replica.compact_if_long(ctx);
                });
                log_budget.measure(groups, key.local);
            }
        }
        // The applier tells of groups that moved; of the others everything was durable before, and
        // may be too long for a disk that runs full now.
        let (places, next) = groups.places_from(self.next_place, LOOKS_MAX);
        self.next_place = next;
        for place in places {
            groups.with(ctx, Local(place as u32), |replica, ctx| replica.compact_if_long(ctx));
            log_budget.measure(groups, Local(place as u32));
        }
        log_budget.enforce(ctx, groups);
        for local in std::mem::take(&mut self.forced) {
            let slot = groups.slot_at(local);
            let Some(group) = slot.map(|slot| slot.record.group) else { continue };
            groups.with(ctx, local, |replica, ctx| {
                let through = replica.take_snapshot(ctx);
                ctx.out.lifecycle.push(Lifecycle::SnapshotTaken(group, through));
            });
        }
    }
}
