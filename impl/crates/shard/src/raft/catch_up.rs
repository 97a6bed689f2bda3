//! A leader's view of the followers that are [catching up](crate::transfers): how urgent each one
//! is, and how much of the log it needs.

use super::{Replica, core::Core};
use crate::{
    context::Context,
    transfers::{Id, Margin},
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
    let keeps_up = |node| ctx.reaches(core.group, node) && !ctx.transfers.contains(id(core, node));
    let healthy = config.voters().filter(|it| *it == core.state.id || (*it != of && keeps_up(*it)));
    Margin::new(healthy.count(), config.voters().count() / 2 + 1)
}

impl Replica {
    /// Ends the transfers of followers that have caught up, and retains the log for the others.
    pub(super) fn track_catch_up(&mut self, ctx: &mut Context) {
        let Self { core, log, sending, replication, copies, .. } = self;
        let (mut needed, mut state_bytes) = (None::<Index>, 0);
        for (peer, progress) in core.state.as_leader().into_iter().flat_map(|it| it.peers.iter()) {
            let id = id(core, peer);
            let after = match progress.flow {
                _ if !ctx.transfers.contains(id) => continue,
                Flow::Replicate { .. } if !replication.has_backlog(peer, progress.matched) => {
                    ctx.transfers.end(id);
                    continue;
                }
                Flow::Replicate { .. } => Some(progress.matched),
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
