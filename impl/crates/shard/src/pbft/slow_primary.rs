//! Tells when a primary's disk is much slower than those of a quorum of backups.
//!
//! A write of the primary is compared with the time that the backups took to prepare the last timed
//! batch. A new primary has no such time, so views do not change while all are slow.

use super::{Replica, core::Core, step::NO_PAYLOAD};
use crate::{context::Context, disk::Times, slowness::Slowness, timers::Millis};
use roadstead_spec::{
    Index,
    pbft::{Event, Stage},
};

/// What a primary has seen in its view.
#[derive(Debug, Default)]
pub(super) struct SlowPrimary {
    /// The end of the batch that is timed, and when its PRE-PREPARE left.
    sent: Option<(Index, Millis)>,
    /// How long the last timed batch took from then until enough backups had prepared it.
    backups_ms: Option<u64>,
    /// When the last sync ended. All writes in it are reported one by one.
    synced: Millis,
    slowness: Slowness,
}

impl SlowPrimary {
    pub(super) fn on_pre_prepare(&mut self, now: Millis, end: Index) {
        self.sent.get_or_insert((end, now));
    }

    pub(super) fn after_step(&mut self, now: Millis, core: &Core) {
        let Some((end, sent)) = self.sent else { return };
        // The primary's own vote waits for its own disk, and so may its lock.
        let has_prepared = |by: &_| {
            let mut votes = core.state.votes.iter();
            votes.any(|it| it.by == *by && it.stage == Stage::Prepare && it.at.index >= end)
        };
        let prepared = core.others().filter(has_prepared).count();
        if prepared + 1 >= core.quorum() || core.state.hard.lock.at.index >= end {
            (self.sent, self.backups_ms) = (None, Some(now.since(sent)));
        }
    }

    /// The disk has finished a write that it had since `disk_wait`.
    pub(super) fn on_durable(&mut self, ctx: &Context, disk_wait: Option<Millis>) {
        if std::mem::replace(&mut self.synced, ctx.now) != ctx.now {
            self.slowness.record(&ctx.options, self.times(ctx.now, disk_wait));
        }
    }

    pub(super) fn check(&self, ctx: &mut Context, disk_wait: Option<Millis>) -> bool {
        self.slowness.check(ctx, self.times(ctx.now, disk_wait))
    }

    fn times(&self, now: Millis, disk_wait: Option<Millis>) -> Option<Times> {
        let so_far = self.sent.map_or(0, |(_, sent)| now.since(sent));
        Some(Times { own_ms: now.since(disk_wait?), others_ms: self.backups_ms?.max(so_far) })
    }
}

impl Replica {
    /// Ends this primary's view because of [its node's disk](crate::disk), if the backups are a
    /// quorum without it. Returns whether it did.
    pub(crate) fn resign(&mut self, ctx: &mut Context) -> bool {
        let (core, absent) = (&self.core, &self.peers.absent);
        let backups = core.others().filter(|it| ctx.net.links.contains(it) && !absent.contains(it));
        let backups = backups.filter(|it| !ctx.space.is_full_at(*it, ctx.now));
        let resigns = backups.count() >= core.quorum() && core.leads() && core.votes();
        if resigns {
            self.step(ctx, Event::Impatient, &NO_PAYLOAD);
            self.settle(ctx);
        }
        resigns
    }
}
