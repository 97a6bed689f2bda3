//! Holds a peer back until the folder and the start that it introduced itself with are durable
//! here. Otherwise this node could believe the peer, restart, and not know an older copy of it.

use roadstead_spec::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Introductions {
    /// The ticket of the write of a peer's latest start, until that is durable.
    pending: BTreeMap<NodeId, u64>,
    /// The peers with a connection to send on, and whether the shard knows of it.
    links: BTreeMap<NodeId, bool>,
}

impl Introductions {
    pub(super) fn storing(&mut self, peer: NodeId, ticket: u64) {
        self.pending.insert(peer, ticket);
    }

    /// Returns whether the shard is to hear now that the peer is up.
    pub(super) fn stored(&mut self, peer: NodeId, ticket: u64) -> bool {
        self.pending.retain(|_, latest| *latest != ticket);
        self.release(peer)
    }

    /// Returns whether the shard is to hear now that the peer is up.
    pub(super) fn linked(&mut self, peer: NodeId) -> bool {
        self.links.insert(peer, false);
        self.release(peer)
    }

    pub(super) fn unlinked(&mut self, peer: NodeId) {
        self.links.remove(&peer);
    }

    pub(super) fn is_pending(&self, peer: NodeId) -> bool {
        self.pending.contains_key(&peer)
    }

    pub(super) fn is_up(&self, peer: NodeId) -> bool {
        !self.is_pending(peer) && self.links.get(&peer) == Some(&true)
    }

    fn release(&mut self, peer: NodeId) -> bool {
        !self.is_pending(peer)
            && self.links.get_mut(&peer).is_some_and(|told| !std::mem::replace(told, true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    #[test]
    fn a_peer_that_starts_twice_waits_for_the_write_of_its_second_start() {
        let mut peers = Introductions::default();
        peers.storing(PEER, 1);
        assert!(!peers.linked(PEER));
        peers.unlinked(PEER);
        peers.storing(PEER, 2);
        assert!(!peers.linked(PEER));

        assert!(!peers.stored(PEER, 1));
        assert!(peers.is_pending(PEER) && !peers.is_up(PEER));
        assert!(peers.stored(PEER, 2));
        assert!(!peers.is_pending(PEER) && peers.is_up(PEER));
    }

    #[test]
    fn a_stored_peer_is_up_once_with_each_connection() {
        let mut peers = Introductions::default();
        peers.storing(PEER, 1);
        assert!(!peers.stored(PEER, 1) && !peers.is_up(PEER));
        assert!(peers.linked(PEER));
        peers.storing(PEER, 2);
        assert!(!peers.stored(PEER, 2) && peers.is_up(PEER));
        peers.unlinked(PEER);
        assert!(!peers.is_up(PEER));
        assert!(peers.linked(PEER));
    }
}
