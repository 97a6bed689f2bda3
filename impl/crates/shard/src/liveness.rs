//! The heartbeats of nodes, which stand in for those of their [sleeping](crate::quiet) groups.
//!
//! Silence is counted in ticks: a process that was paused has had no chance to hear anybody.

use crate::{
    context::{Context, encoded},
    raft::partitions::Topology,
    timers::Millis,
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    quiet::{Epoch, Liveness, Message},
    wire::{
        Lane,
        body::{QuietBody, Route},
    },
};
use std::collections::BTreeMap;

/// What this node has heard of the others.
#[derive(Debug)]
pub(crate) struct Nodes {
    pub(crate) liveness: Liveness,
    pub(crate) topology: Topology,
    /// Ticks since each was heard last.
    silence: BTreeMap<NodeId, u64>,
}

impl Nodes {
    pub(crate) fn new(node: NodeId, boot: u64) -> Self {
        Self {
            liveness: Liveness::new(node, boot),
            topology: Topology::new(node),
            silence: BTreeMap::new(),
        }
    }

    pub(crate) fn hear(&mut self, peer: NodeId, epoch: Epoch) {
        self.silence.insert(peer, 0);
        self.liveness.hear(peer, epoch);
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
}
