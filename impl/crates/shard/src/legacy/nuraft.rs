//! Stops group 0, durably, when a NuRaft server leads it. A member that cannot follow must not look
//! healthy: an operator who replaces one server after the other would lose the cluster's log.

use crate::{Shard, halt::Halt, slot::Phase};
use bytes::Bytes;
use roadstead_spec::{GroupId, Index, NodeId, outbox::Ticket};
use roadstead_store::{Protocol, Submission, Write};

impl Shard {
    /// A request came in the name of `peer` that only a NuRaft leader sends.
    pub(super) fn met_nuraft(&mut self, peer: NodeId) {
        // Such a peer has proved to be a Roadstead node: the request is another's, or a lie.
        if self.ctx.peers.links.contains(&peer) || self.ctx.peers.may_lie.contains(&peer) {
            return;
        }
        let Some(local) = self.legacy_group() else { return };
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
        let is_alive = matches!(slot.phase, Phase::Opening(_) | Phase::Running(_));
        if !is_alive || slot.record.protocol != Protocol::Raft {
            return;
        }
        tracing::warn!(%peer, "the peer is a NuRaft server, and leads group 0");
        slot.fail(&mut self.ctx, Halt::MetNuRaft);
        self.ctx.peers.legacy.follow(GroupId::DEFAULT, None);
        // See `Recovered::has_met_nuraft`.
        let write = Write::Keep { record: Bytes::from_static(b"nuraft"), since: Index(0) };
        let (incarnation, ticket) = (slot.key.incarnation, Ticket::NONE.0);
        self.ctx.out.submissions.push(Submission { local, incarnation, ticket, write });
    }
}
