//! Makes a node ask every peer that it can reach before it sends anything to one of them (I-Y6).
//!
//! A node cannot tell that its disk was [rolled back](crate::watermark). Talking to the first peer
//! that accepts it, it could form a quorum with a lagging member before it meets one that knows.
//! So its first outgoing connection starts a roll call: all other peers are dialled at once, and no
//! connection is used until each has accepted, refused or failed, or a timeout has passed.
//!
//! That happens whenever the node had no connection, and not only at its start: a restored machine
//! may get its network late, or resume a running process.

use crate::NodeId;
use alloc::collections::BTreeSet;

/// Tracks a node's outgoing control connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RollCall {
    connected: BTreeSet<NodeId>,
    awaited: BTreeSet<NodeId>,
    /// Dialled since the roll call began. An earlier attempt may have failed for lack of a network.
    dialled: BTreeSet<NodeId>,
}

impl RollCall {
    /// An attempt to connect begins.
    pub fn dial(&mut self, peer: NodeId) {
        self.dialled.insert(peer);
    }

    /// One of `peers` has accepted this node. Returns whether that starts a roll call: the caller
    /// then dials the others, and sets the timeout.
    pub fn connect(&mut self, peer: NodeId, peers: impl IntoIterator<Item = NodeId>) -> bool {
        let is_first = self.connected.is_empty();
        if is_first {
            self.awaited = peers.into_iter().collect();
            self.dialled.clear();
        }
        self.connected.insert(peer);
        self.awaited.remove(&peer);
        is_first
    }

    /// An attempt or a connection has ended. A refusal has been passed on before.
    pub fn disconnect(&mut self, peer: NodeId) {
        self.connected.remove(&peer);
        if self.dialled.remove(&peer) {
            self.awaited.remove(&peer);
        }
    }

    /// Peers that have not responded by now count as unreachable.
    pub fn time_out(&mut self) {
        self.awaited.clear();
    }

    /// Whether the node may use its connections.
    pub fn is_complete(&self) -> bool {
        self.awaited.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_attempt_after_the_first_connection_shows_that_a_peer_is_down() {
        let (mut call, peers @ [up, down]) = (RollCall::default(), [2, 3].map(NodeId));
        for _ in 0..2 {
            call.dial(down);
            assert!(call.connect(up, peers));
            call.disconnect(down);
            assert!(!call.is_complete());
            call.dial(down);
            call.disconnect(down);
            assert!(call.is_complete());
            call.disconnect(up);
        }
    }

    #[test]
    fn a_silent_peer_delays_only_the_first_connection() {
        let (mut call, peers) = (RollCall::default(), [2, 3, 4].map(NodeId));
        call.connect(peers[0], peers);
        call.time_out();
        assert!(!call.connect(peers[1], peers) && call.is_complete());
    }
}
