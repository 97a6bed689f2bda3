//! Decides when a fetch has failed. Its response may be lost or withheld, but it may also cross a
//! slow link, or wait behind those of other groups. Fetching it again would then add to the delay.

use super::{
    catch_up::{PART_BYTES, SEGMENT_BYTES},
    core::Core,
};
use crate::{context::Context, timers::Millis, transfers::is_overdue};
use roadstead_spec::{NodeId, wire::body::PbftBody};

/// So many bytes of a response extend the timeout by a millisecond.
const BYTES_PER_MS: usize = 2 << 10;

#[derive(Debug, Default)]
pub(super) struct FetchTimer {
    pub(super) since: Millis,
    /// The source has announced a large response.
    pub(super) is_announced: bool,
    /// Parts that have arrived.
    parts: usize,
    /// The number of the ping, and when it was last sent.
    ping: Option<(u64, Millis)>,
    /// A pong has shown that no small response is still on its way.
    has_pong: bool,
    /// Some member has sent a pong, so the link to this node is not congested.
    has_any_pong: bool,
}

impl FetchTimer {
    pub(super) fn new(since: Millis) -> Self {
        Self { since, ..Self::default() }
    }

    pub(super) fn on_bytes(&mut self, now: Millis, bytes: usize) {
        self.since = self.since.plus((bytes / BYTES_PER_MS) as u64).min(now);
    }

    pub(super) const fn on_part(&mut self) {
        self.parts += 1;
    }

    pub(super) fn on_pong(&mut self, number: u64, speaks_for_source: bool) {
        if self.ping.is_some_and(|(own, _)| own == number) {
            self.has_any_pong = true;
            self.has_pong |= speaks_for_source;
        }
    }

    /// Whether the time for a small response has passed.
    pub(super) fn is_late(&self, ctx: &Context, doublings: u32) -> bool {
        ctx.now.since(self.since) >= (ctx.election_ms() / 2) << doublings
    }

    /// Whether a late response may still arrive. Each part earns the source an election timeout, but
    /// only those of one segment count, so a source that trickles has a bounded time.
    pub(super) fn is_delayed(
        &self,
        ctx: &Context,
        core: &Core,
        source: NodeId,
        doublings: u32,
    ) -> bool {
        let earned = self.parts.min(SEGMENT_BYTES / PART_BYTES) as u64;
        let awaits_pong = !self.has_pong && core.connected(&ctx.net).any(|it| it == source);
        (self.is_announced || awaits_pong) && !is_overdue(ctx, self.since, earned, doublings)
    }

    /// Whether no member's pong gets through, so that another source would fare no better. A faulty
    /// source cannot bring this about: f + 1 members include a correct one.
    pub(super) fn is_congested(&self, ctx: &Context, core: &Core, doublings: u32) -> bool {
        !self.has_any_pong
            && core.connected(&ctx.net).count() >= core.weak_quorum()
            && !is_overdue(ctx, self.since, 0, doublings)
    }

    /// Finds out whether a response is lost or delayed.
    pub(super) fn ping_if_due(&mut self, ctx: &mut Context, core: &Core) {
        let is_due = self.ping.is_none_or(|(_, at)| ctx.now.since(at) >= ctx.election_ms() / 2);
        if is_due && !self.has_pong && !(self.is_announced && self.has_any_pong) {
            let number = self.ping.map_or_else(|| ctx.numbers.next(), |(number, _)| number);
            self.ping = Some((number, ctx.now));
            core.multicast(&mut ctx.net, &PbftBody::Ping(number));
        }
    }
}
