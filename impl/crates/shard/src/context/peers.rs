//! What a shard knows about other nodes: connections, identities, liveness and clocks.

use crate::{clocks::Clocks, legacy::Links, liveness::Nodes};
use roadstead_spec::{GroupId, NodeId, wire::StoreId};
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
