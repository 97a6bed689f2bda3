//! What a shard knows about other nodes: connections, identities, liveness and clocks.

use super::Context;
use crate::{clocks::Clocks, legacy::Links, liveness::Nodes, outgoing::encoded, timers::Millis};
use roadstead_spec::{
    GroupId, Incarnation, NodeId, clock,
    quiet::Message,
    wire::{
        Lane, StoreId,
        body::{Members, QuietBody, Route},
    },
};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct PeerNodes {
    /// Peers with a connection that speaks version 1.
    pub(crate) links: BTreeSet<NodeId>,
    /// The start that each peer introduced itself with last.
    pub(crate) boots: BTreeMap<NodeId, u64>,
    /// Members of groups here that tolerate liars.
    pub(crate) may_lie: BTreeSet<NodeId>,
    /// The data folders of other nodes, for invitations.
    pub(crate) stores: BTreeMap<NodeId, StoreId>,
    /// Peers that have answered an append of this node.
    pub(crate) counted: BTreeSet<NodeId>,
    /// Groups that take part in nothing until peers have confirmed their founding, and why.
    pub(crate) held: BTreeMap<GroupId, String>,
    /// Connections that speak version 0.
    pub(crate) legacy: Links,
    pub(crate) nodes: Nodes,
    pub(crate) clocks: Clocks,
}

impl PeerNodes {
    pub(super) fn new(node: NodeId, boot: u64) -> Self {
        Self {
            links: BTreeSet::new(),
            boots: BTreeMap::new(),
            may_lie: BTreeSet::new(),
            stores: BTreeMap::new(),
            counted: BTreeSet::new(),
            held: BTreeMap::new(),
            legacy: Links::default(),
            nodes: Nodes::new(node, boot),
            clocks: Clocks::default(),
        }
    }

    /// Whether a message of this group gets to `peer`: group 0 by either header, another one by
    /// version 1 alone.
    pub(crate) fn reaches(&self, group: GroupId, peer: NodeId) -> bool {
        self.links.contains(&peer) || self.legacy.carries(group, peer)
    }
}

impl Context {
    /// Once per tick: sends this node's heartbeat, and gives up on silent peers.
    pub(crate) fn beat(&mut self) {
        let ticks_max = self.shortest_wait() / self.heartbeat_ms();
        for (peer, ticks) in &mut self.peers.nodes.silence {
            *ticks += 1;
            if *ticks > ticks_max {
                self.peers.nodes.liveness.lose(*peer);
            }
        }
        let (from, group, incarnation) = (self.options.node, GroupId::DEFAULT, Incarnation(0));
        for to in self.peers.links.clone() {
            self.send_quiet(&Route { from, to, group, incarnation }, None);
        }
    }

    /// When a peer's node was heard last, to a tick.
    pub(crate) fn node_heard(&self, peer: NodeId) -> Option<Millis> {
        let silent_ms =
            self.peers.nodes.silence.get(&peer)?.saturating_sub(1) * self.heartbeat_ms();
        Some(Millis(self.now.0.saturating_sub(silent_ms)))
    }

    pub(crate) fn send_quiet(&mut self, route: &Route, message: Option<Message>) {
        if self.peers.links.contains(&route.to) {
            let clock = self.clock_of(self.options.node).filter(|_| message.is_none());
            let body = QuietBody { epoch: self.peers.nodes.liveness.epoch(), message, clock };
            encoded(body.encode(route, self.frames.to(route.to, Lane::Control)));
        }
    }

    pub(crate) fn send_members(&mut self, route: &Route, message: &Members) {
        let lane = match message {
            Members::Invite(invitation) => Lane::of_bytes(invitation.genesis.len()),
            Members::InviteToEpoch(_) => Lane::Bulk,
            _ => Lane::Control,
        };
        if self.peers.links.contains(&route.to) {
            encoded(message.encode(route, self.frames.to(route.to, lane)));
        }
    }

    /// A node's clock, in milliseconds since 1970.
    pub(crate) fn clock_of(&self, node: NodeId) -> Option<u64> {
        let (time, arrived) = self.peers.clocks.reported.get(&node)?;
        Some(time.saturating_add(self.now.since(*arrived)))
    }

    /// A group's time, in seconds since 1970. `None` until a quorum has been heard.
    pub(crate) fn quorum_time(
        &self,
        group: GroupId,
        voters: impl Iterator<Item = NodeId>,
        is_quorum: impl Fn(&dyn Fn(NodeId) -> bool) -> bool,
    ) -> Option<u64> {
        let clocks = voters.filter_map(|node| Some((node, self.clock_of(node)?))).collect();
        let cannot_report = |node| self.peers.legacy.carries(group, node);
        Some(clock::quorum_time(&clocks, cannot_report, is_quorum)? / 1_000)
    }
}
