//! Decides whether a leader's disk is much slower than those of a quorum of other members.
//!
//! It compares times and has no absolute limit, so no leader resigns when all disks are slow.

use crate::context::Context;

/// How many times as long as the others a slow disk takes. A write may have to wait for the sync
/// before its own, so two equal disks differ by up to a factor of two.
const FACTOR: u64 = 4;

/// How long one write took, or has taken so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    pub(crate) own_ms: u64,
    pub(crate) others_ms: u64,
}

impl Times {
    fn is_slow(self, ctx: &Context) -> bool {
        self.own_ms >= (FACTOR * self.others_ms).max(self.others_ms + ctx.heartbeat_ms())
    }
}

/// The time that slow writes in a row have taken.
#[derive(Debug, Default)]
pub(crate) struct Slowness {
    lost_ms: u64,
}

impl Slowness {
    /// A write is durable. `None`: it was so before the others had it.
    pub(crate) fn record(&mut self, ctx: &Context, times: Option<Times>) {
        self.lost_ms = times.filter(|it| it.is_slow(ctx)).map_or(0, |it| self.lost_ms + it.own_ms);
    }

    /// Whether slow writes have cost as much as an election would. `open`: one that still waits.
    pub(crate) fn is_proved(&self, ctx: &Context, open: Option<Times>) -> bool {
        let open_ms = open.filter(|it| it.is_slow(ctx)).map_or(0, |it| it.own_ms);
        self.lost_ms + open_ms >= ctx.election_ms()
    }
}
