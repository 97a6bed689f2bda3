//! The heartbeats of nodes, which stand in for those of their [sleeping](crate::quiet) groups.
//!
//! Silence is counted in ticks: a process that was paused has had no chance to hear anybody.

use roadstead_spec::{
    NodeId,
    quiet::{Epoch, Liveness},
    reach::Reach,
};
use std::collections::BTreeMap;

/// What this node has heard of the others.
#[derive(Debug)]
pub(crate) struct Nodes {
    pub(crate) liveness: Liveness,
    pub(crate) topology: Topology,
    /// Ticks since each was heard last.
    pub(crate) silence: BTreeMap<NodeId, u64>,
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

/// Which nodes reach each other.
#[derive(Debug)]
pub(crate) struct Topology {
    pub(crate) reach: Reach,
    /// Since the links last aged.
    pub(crate) ticks: u64,
}

impl Topology {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { reach: Reach::new(node), ticks: 0 }
    }
}
