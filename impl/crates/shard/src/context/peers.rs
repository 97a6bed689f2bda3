//! What a shard knows about other nodes: connections, features, identities, liveness and clocks.

use crate::{clocks::Clocks, features::Features, legacy::Links, liveness::Nodes};
use roadstead_base::{outcome::Outcome, response::Response};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{
        ExtendedHeader, FEATURE_MEMBERS, StoreId,
        body::{FEATURE_ROUTING, RelayKind},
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
    pub(crate) features: Features,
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
            features: Features::default(),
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

    pub(crate) fn can_relay_to(&self, to: NodeId, kind: RelayKind) -> bool {
        self.links.contains(&to) && !self.features.may_lack(to, kind.feature())
    }

    /// Adds the reason code of a peer's `forward_response` to its response.
    pub(crate) fn outcome_from(
        &self,
        peer: NodeId,
        header: &ExtendedHeader,
        response: Response,
    ) -> Outcome {
        // There the field holds a term.
        if header.accepted {
            return response.into();
        }
        Outcome::from_peer(
            response,
            self.features.has(peer, FEATURE_ROUTING).then_some(header.term),
        )
    }

    /// Whether a peer is known not to understand configurations.
    pub(crate) fn is_too_old(&self, peer: NodeId) -> bool {
        self.legacy.speaks_legacy(peer) || self.features.lacks(peer, FEATURE_MEMBERS)
    }
}
