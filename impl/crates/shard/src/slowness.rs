//! Decides whether a member's disk is much slower than those of a quorum of other members.
//!
//! It compares times and has no absolute limit, so no leader resigns when all disks are slow.

use crate::{context::Context, disk::Times, options::ShardOptions, timers::Millis};
use roadstead_spec::Index;

/// The time that slow writes in a row have taken.
#[derive(Debug, Default)]
pub(crate) struct Slowness {
    lost_ms: u64,
    /// What the others took for the last of them.
    others_ms: u64,
}

impl Slowness {
    /// A write is durable. `None`: it was so before the others had it.
    pub(crate) fn record(&mut self, options: &ShardOptions, times: Option<Times>) {
        self.lost_ms =
            times.filter(|it| it.is_slow(options)).map_or(0, |it| self.lost_ms + it.own_ms);
        self.others_ms = times.map_or(0, |it| it.others_ms);
    }

    /// Whether slow writes have cost as much as an election would. `open`: one that still waits.
    /// If so, the [node](crate::disk) is told.
    pub(crate) fn check(&self, ctx: &mut Context, open: Option<Times>) -> bool {
        let open_ms = open.filter(|it| it.is_slow(&ctx.options)).map_or(0, |it| it.own_ms);
        let is_proved = self.lost_ms + open_ms >= ctx.election_ms();
        if is_proved {
            ctx.disk.suspect(ctx.now, &ctx.options, open.map_or(self.others_ms, |it| it.others_ms));
        }
        is_proved
    }
}

/// Compares a follower's disk with those of the quorum that commits without it, to a tick. Its node
/// may lead only groups that sleep.
#[derive(Debug, Default)]
pub(crate) struct SlowFollower {
    /// The highest index that it had, or knew to be committed, at the last tick. An older entry
    /// does not show how long the others took.
    known: Index,
    /// The entry that is timed, and when it was first seen.
    timed: Option<(Index, Millis)>,
    others_ms: Option<u64>,
}

impl SlowFollower {
    /// `durable`: how far the log is known to be durable here.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut Context,
        last: Index,
        committed: Index,
        durable: Index,
    ) {
        if last > self.known && self.timed.is_none() {
            (self.timed, self.others_ms) = (Some((last, ctx.now)), None);
        }
        self.known = last.max(committed);
        self.timed.take_if(|(index, _)| *index <= durable || *index > last);
        if let Some((_, since)) = self.timed.filter(|(index, _)| *index <= committed) {
            let own_ms = ctx.now.since(since);
            let others_ms = *self.others_ms.get_or_insert(own_ms + ctx.heartbeat_ms());
            if (Times { own_ms, others_ms }).is_slow(&ctx.options) {
                ctx.disk.suspect(ctx.now, &ctx.options, others_ms);
            }
        }
    }
}
