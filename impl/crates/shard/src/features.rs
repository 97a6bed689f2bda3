//! The protocol features of each peer, from its last hello. A frame that an older release does not
//! know would close the connection, which all groups share.

use roadstead_spec::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Features {
    pub(crate) announced: BTreeMap<NodeId, u64>,
    /// Peers that ran release 0.1 when an earlier start of this node met them last.
    pub(crate) met_as_0_1: BTreeSet<NodeId>,
}

impl Features {
    /// Whether the peer's last hello had a feature.
    pub(crate) fn has(&self, peer: NodeId, feature: u64) -> bool {
        self.announced.get(&peer).is_some_and(|features| features & feature != 0)
    }

    /// Whether the peer's last hello was without a feature.
    pub(crate) fn lacks(&self, peer: NodeId, feature: u64) -> bool {
        self.announced.get(&peer).is_some_and(|features| features & feature == 0)
    }

    /// The same, over restarts of this node: a member that is down will apply the log, too.
    pub(crate) fn may_lack(&self, peer: NodeId, features: u64) -> bool {
        let announced = self.announced.get(&peer).copied();
        let announced = announced.or_else(|| self.met_as_0_1.contains(&peer).then_some(0));
        announced.is_some_and(|announced| features & !announced != 0)
    }

    /// The peers whose features are known.
    pub(crate) fn met(&self) -> impl Iterator<Item = NodeId> {
        self.announced.keys().chain(&self.met_as_0_1).copied()
    }
}
