//! A leader's view of the followers that are [catching up](crate::transfers): how urgent each one
//! is, and how much of the log it needs.

use super::{Replica, core::Core};
use crate::{
    context::Context,
    timers::Millis,
    transfers::{Id, Margin, STALLED_TIMEOUTS},
};
use roadstead_spec::{Index, NodeId, raft::Flow};

pub(super) const fn id(core: &Core, peer: NodeId) -> Id {
    Id { peer, local: core.key.local }
}

pub(super) fn margin(ctx: &Context, core: &Core, of: NodeId) -> Margin {
    let config = core.config();
    if !config.is_voter(of) {
        return Margin::LEARNER;
    }
    let keeps_up =
        |node| ctx.net.reaches(core.group, node) && !ctx.transfers.contains(id(core, node));
    let healthy = config.voters().filter(|it| *it == core.state.id || (*it != of && keeps_up(*it)));
    Margin::new(healthy.count(), config.voters().count() / 2 + 1)
}

/// Detects a follower that takes entries, but more slowly than they are committed.
#[derive(Debug, Default)]
pub(super) struct LagDetector {
    /// A commit index that it has yet to reach, and since when.
    target: (Index, Millis),
    /// What it has acknowledged, and since when that has been too little.
    matched: (Index, Millis),
    pub(super) is_lagging: bool,
}

impl LagDetector {
    fn update(&mut self, ctx: &Context, matched: Index, commit: Index) {
        if matched > self.matched.0 || matched >= self.target.0 {
            self.matched = (matched, ctx.now);
        }
        let is_late = ctx.now.since(self.target.1) >= ctx.election_ms();
        if matched >= self.target.0 {
            self.is_lagging &= is_late && matched < commit;
            self.target = (commit, ctx.now);
        } else {
            self.is_lagging |= is_late;
        }
        self.is_lagging &= ctx.now.since(self.matched.1) < STALLED_TIMEOUTS * ctx.election_ms();
    }
}

impl Replica {
    /// Ends the transfers of followers that have caught up, and retains the log for the others.
    pub(super) fn track_catch_up(&mut self, ctx: &mut Context) {
        let Self { core, log, sending, replication, copies, .. } = self;
        let (mut needed, mut state_bytes) = (None::<Index>, 0);
        for (peer, progress) in core.state.as_leader().into_iter().flat_map(|it| it.peers.iter()) {
            let id = id(core, peer);
            let detector = replication.lag(peer);
            detector.update(ctx, progress.matched, core.state.commit);
            detector.is_lagging &= matches!(progress.flow, Flow::Replicate { .. });
            let is_lagging = detector.is_lagging;
            if is_lagging && !ctx.transfers.contains(id) {
                let margin = margin(ctx, core, peer);
                ctx.transfers.follow_log(ctx.now, id, margin, 0);
            }
            let after = match progress.flow {
                _ if !ctx.transfers.contains(id) => continue,
                Flow::Replicate { .. }
                    if !is_lagging && !replication.has_backlog(peer, progress.matched) =>
                {
                    ctx.transfers.end(id);
                    continue;
                }
                // Entries that are in flight may have been compacted already.
                Flow::Replicate { .. } => Some(progress.matched.max(core.state.log.base().index)),
                Flow::Probe { .. } => Some(progress.next.prev()),
                Flow::Snapshot { .. } => sending.covered(core, peer),
            };
            let after = after.filter(|after| *after >= core.state.log.base().index);
            if !sending.is_opening(peer) {
                ctx.transfers.set_log_bytes(id, after.map(|after| log.size.bytes_after(after)));
            }
            needed = needed.into_iter().chain(after).min();
            state_bytes = ctx.transfers.snapshot_bytes(id).max(state_bytes);
        }
        log.retained.update(ctx, (&log.size, core.state.log.last()), needed, state_bytes);
        copies.retained_bytes = log.retained.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parts::{context, raft_replica};

    #[test]
    fn a_follower_lags_while_it_advances_but_is_a_timeout_behind() {
        let (mut ctx, mut detector) = (context(), LagDetector::default());
        for (now, matched, commit, lags) in [
            (0, 0, 10, false),
            (999, 5, 20, false),
            (1_000, 6, 20, true),
            (1_100, 10, 30, true),
            (1_200, 11, 30, true),
            (2_099, 30, 40, false), // It has reached its target in time.
            (3_099, 31, 50, true),
            (3_100, 50, 50, false), // It has all entries.
            (70_000, 50, 60, false),
            (71_000, 50, 60, true), // Idle time is not a stall.
            (80_000, 51, 60, true),
            (139_999, 51, 60, true),
            (140_000, 51, 60, false), // It has stalled.
        ] {
            ctx.now = Millis(now);
            detector.update(&ctx, Index(matched), Index(commit));
            assert_eq!(detector.is_lagging, lags, "at {now}");
        }
    }

    #[test]
    fn the_margin_counts_the_other_voters_that_are_connected_and_keep_up() {
        let (mut ctx, Replica { core, .. }) = raft_replica();
        assert_eq!(margin(&ctx, &core, NodeId(9)), Margin::LEARNER);
        assert_eq!(margin(&ctx, &core, NodeId(2)), Margin::new(3, 3));
        ctx.net.links.remove(&NodeId(3));
        assert_eq!(margin(&ctx, &core, NodeId(2)), Margin::new(2, 3));
        ctx.transfers.follow_log(ctx.now, id(&core, NodeId(4)), Margin::LEARNER, 1);
        assert_eq!(margin(&ctx, &core, NodeId(2)), Margin::new(1, 3));
    }
}
