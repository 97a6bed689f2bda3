//! Lets a group with infrequent writes [sleep](crate::quiet) between them.
//!
//! The heartbeats and ticks until a group usually sleeps cost more than the write that woke it. That
//! only matters on a node that leads many awake groups, so other nodes are not affected.

use crate::{context::Context, timers::Millis};
use roadstead_env::batch_size;
use roadstead_store::prefix::Local;

/// The mean gap between writes, in ticks, from which sleeping and waking cost less than heartbeats.
const GAP_TICKS_MIN: usize = 4;
/// A longer gap counts as this many ticks, so that the mean falls quickly when a group gets busy.
const GAP_TICKS_MAX: u64 = 20;

/// How often a leader's group is written to.
#[derive(Debug, Default)]
pub(super) struct Cadence {
    written: Millis,
    /// A moving average of the time between writes.
    gap_ms: u64,
    woken: Millis,
}

impl Cadence {
    /// The leader has applied writes of its clients.
    pub(super) fn on_write(&mut self, ctx: &mut Context, local: Local) {
        let tick_ms = ctx.heartbeat_ms();
        let gap_ms = ctx.now.since(self.written).min(GAP_TICKS_MAX * tick_ms);
        (self.written, self.gap_ms) = (ctx.now, (3 * self.gap_ms + gap_ms) / 4);
        ctx.sleepers.early.cancel(local.0);
        // Offers of priority are not acknowledged, and need the usual ticks to be repeated.
        if self.gap_ms >= batch_size(0, GAP_TICKS_MIN) as u64 * tick_ms
            && ctx.leadership.pace.wants_early_sleep()
            && !ctx.leadership.priorities.are_used
        {
            // Followers only agree once they have applied the writes, too.
            ctx.sleepers.early.arm(local.0, ctx.now.plus(tick_ms / 2));
        }
    }

    pub(super) const fn on_wake(&mut self, now: Millis) {
        self.woken = now;
    }

    /// Whether the appends at `broadcast` replace the heartbeat of the first tick after waking. The
    /// followers' election timers have only just resumed.
    pub(super) fn skips_first_beat(&self, ctx: &Context, broadcast: Millis) -> bool {
        ctx.leadership.pace.limits_beats()
            && broadcast >= self.woken
            && ctx.now.since(self.woken) < ctx.heartbeat_ms()
    }
}
