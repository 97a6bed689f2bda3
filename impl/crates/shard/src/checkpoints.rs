//! Decides when the state database is synced, and compacts the logs behind what is then durable.

use crate::{Shard, io::Lifecycle, pace::LOOKS_MAX, slot::Phase, timers::Millis};
use roadstead_applier::{GroupKey, Job};
use roadstead_base::response::Rejection;
use roadstead_spec::{EntryId, GroupId};
use roadstead_store::prefix::Local;

/// What is asked of checkpoints, and how the last one stands.
#[derive(Debug, Default)]
pub(super) struct Checkpoint {
    running: bool,
    /// Some group's log is long enough, or somebody asked.
    pub(super) wanted: bool,
    /// Entries were applied since the last one began.
    pub(super) applied: bool,
    last: Millis,
    /// Groups whose log is to be compacted whatever its length: at the next one, and at the one
    /// that runs.
    asked: Vec<Local>,
    forced: Vec<Local>,
    /// The place from which on the next one looks at groups that have not moved.
    next_place: usize,
}

impl Shard {
    /// Makes the next checkpoint compact this group's log whatever its length.
    /// [`Lifecycle::SnapshotTaken`] tells when that is done, unless the group fails or is removed
    /// before.
    ///
    /// # Errors
    /// When the group does not run here.
    pub fn take_snapshot(&mut self, group: GroupId) -> Result<(), Rejection> {
        let &local =
            self.registry.route_any(group, self.ctx.now.0).map_err(|_| Rejection::NoSuchGroup)?;
        if let Some(Some(slot)) = self.slots.get(local.0 as usize)
            && !matches!(slot.phase, Phase::Running(_))
        {
            return Err(slot.rejection());
        }
        self.checkpoint.asked.push(local);
        self.checkpoint.wanted = true;
        Ok(())
    }

    /// The states of all groups together have shrunk to so many bytes: the logs follow.
    pub fn state_shrank(&mut self, now: Millis, bytes: u64) {
        self.ctx.space.state_shrank(now, bytes);
        self.check_all_sleepers();
        self.checkpoint.wanted = true;
    }

    pub(super) fn maybe_checkpoint(&mut self) {
        let interval = self.ctx.options.timers.state_sync.as_millis() as u64;
        let due = self.checkpoint.applied && self.ctx.now.since(self.checkpoint.last) >= interval;
        // A small disk can fill up within the interval.
        let has_grown = self.ctx.space.unsynced_log_bytes > self.log_budget.disk_max;
        if !self.checkpoint.running && (self.checkpoint.wanted || due || has_grown) {
            self.ctx.space.unsynced_log_bytes = 0;
            self.checkpoint = Checkpoint {
                running: true,
                last: self.ctx.now,
                forced: std::mem::take(&mut self.checkpoint.asked),
                next_place: self.checkpoint.next_place,
                ..Checkpoint::default()
            };
            self.ctx.out.jobs.push(Job::Checkpoint);
        }
    }

    pub(super) fn checkpointed(&mut self, durable: Vec<(GroupKey, EntryId)>) {
        self.checkpoint.running = false;
        for (key, at) in durable {
            if self.is_current(key.local, key.incarnation) {
                self.with(key.local, |replica, ctx| {
                    replica.state_durable(at);
                    replica.compact_if_long(ctx);
                });
                self.measure_log(key.local);
            }
        }
        // The applier tells of groups that moved; of the others everything was durable before, and
        // may be too long for a disk that runs full now.
        let (places, next) = self.places_from(self.checkpoint.next_place, LOOKS_MAX);
        self.checkpoint.next_place = next;
        for place in places {
            self.with(Local(place as u32), |replica, ctx| replica.compact_if_long(ctx));
            self.measure_log(Local(place as u32));
        }
        self.enforce_log_budget();
        for local in std::mem::take(&mut self.checkpoint.forced) {
            let slot = self.slots.get(local.0 as usize).and_then(Option::as_ref);
            let Some(group) = slot.map(|slot| slot.record.group) else { continue };
            self.with(local, |replica, ctx| {
                let through = replica.take_snapshot(ctx);
                ctx.out.lifecycle.push(Lifecycle::SnapshotTaken(group, through));
            });
        }
    }
}
