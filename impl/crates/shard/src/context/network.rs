//! What a shard knows about other nodes, and what it sends to them.

use super::Context;
use crate::{
    clocks::Clocks,
    legacy::Links,
    liveness::Nodes,
    outgoing::{Outgoing, encoded},
    timers::Millis,
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId, clock,
    quiet::Message,
    wire::{
        Frames, Lane, StoreId, WireError,
        body::{Members, QuietBody, Route},
    },
};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Network {
    /// This node.
    pub(crate) own: NodeId,
    pub(crate) frames: Outgoing,
    /// Bytes of bulk data that go to a peer with this turn.
    pub(crate) bulk_room: BTreeMap<NodeId, usize>,
    pub(crate) messages_sent: u64,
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

impl Network {
    pub(super) fn new(node: NodeId, boot: u64) -> Self {
        Self {
            own: node,
            frames: Outgoing::default(),
            bulk_room: BTreeMap::new(),
            messages_sent: 0,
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

    /// Whether bulk data may go to `peer` now, or would only wait in memory.
    pub(crate) fn has_bulk_room(&self, peer: NodeId) -> bool {
        self.bulk_room_left(peer) > 0
    }

    /// Bytes of bulk data that may still go to `peer` with this turn.
    pub(crate) fn bulk_room_left(&self, peer: NodeId) -> usize {
        let room = self.bulk_room.get(&peer);
        room.map_or(usize::MAX, |room| room.saturating_sub(self.frames.bulk_bytes(peer)))
    }

    /// The route of a message that concerns no group.
    pub(crate) fn route(&self, to: NodeId) -> Route {
        Route { from: self.own, to, group: GroupId::DEFAULT, incarnation: Incarnation(0) }
    }

    /// Sends a frame, or drops it if there is no connection that speaks version 1.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        lane: Lane,
        encode: impl FnOnce(&mut Frames) -> Result<(), WireError>,
    ) {
        if self.links.contains(&to) {
            encoded(encode(self.frames.to(to, lane)));
        }
    }

    pub(crate) fn send_quiet(
        &mut self,
        route: &Route,
        message: Option<Message>,
        clock: Option<u64>,
    ) {
        let body = QuietBody { epoch: self.nodes.liveness.epoch(), message, clock };
        self.send(route.to, Lane::Control, |out| body.encode(route, out));
    }

    pub(crate) fn send_members(&mut self, route: &Route, message: &Members) {
        let lane = match message {
            Members::Invite(invitation) => Lane::of_bytes(invitation.genesis.len()),
            Members::InviteToEpoch(_) => Lane::Bulk,
            _ => Lane::Control,
        };
        self.send(route.to, lane, |out| message.encode(route, out));
    }

    /// Once per tick: sends this node's heartbeat, and gives up on silent peers.
    pub(crate) fn beat(&mut self, silent_ticks_max: u64, clock: Option<u64>) {
        for (peer, ticks) in &mut self.nodes.silence {
            *ticks += 1;
            if *ticks > silent_ticks_max {
                self.nodes.liveness.lose(*peer);
            }
        }
        for to in self.links.clone() {
            self.send_quiet(&self.route(to), None, clock);
        }
    }
}

impl Context {
    /// When a peer's node was heard last, to a tick.
    pub(crate) fn node_heard(&self, peer: NodeId) -> Option<Millis> {
        let silent_ms = self.net.nodes.silence.get(&peer)?.saturating_sub(1) * self.heartbeat_ms();
        Some(Millis(self.now.0.saturating_sub(silent_ms)))
    }

    /// A node's clock, in milliseconds since 1970.
    pub(crate) fn clock_of(&self, node: NodeId) -> Option<u64> {
        let (time, arrived) = self.net.clocks.reported.get(&node)?;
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
        let cannot_report = |node| self.net.legacy.carries(group, node);
        Some(clock::quorum_time(&clocks, cannot_report, is_quorum)? / 1_000)
    }
}
