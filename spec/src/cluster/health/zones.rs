//! Finds groups that depend on one zone, although the cluster has enough zones to avoid that.

use super::Survey;
use crate::{
    NodeId,
    cluster::{Intent, NodeState, Presence},
    raft::NodeSet,
};
use alloc::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Zones<'a> {
    of_node: BTreeMap<NodeId, &'a str>,
    /// How many nodes of each zone may have replicas.
    sizes: BTreeMap<&'a str, usize>,
    /// Such nodes that are zones of their own.
    unzoned: usize,
}

impl<'a> Zones<'a> {
    pub(super) fn new(intent: Option<&'a Intent>, survey: &'a Survey) -> Self {
        let mut zones = Self::default();
        for (id, node) in &survey.nodes {
            let record = intent.and_then(|it| it.nodes().get(id));
            let zone = node.zone.as_deref().or_else(|| record?.zone.as_deref());
            zones.of_node.extend(zone.map(|zone| (*id, zone)));
            if record.is_none_or(|it| it.state == NodeState::Active && !it.is_dead) {
                match zone {
                    Some(zone) => *zones.sizes.entry(zone).or_default() += 1,
                    // One that has not responded may be in any zone.
                    None => zones.unzoned += usize::from(node.presence == Presence::Up),
                }
            }
        }
        zones
    }

    pub(super) fn could_spread(&self, voters: &NodeSet, quorum: usize) -> bool {
        let tolerated = voters.len().saturating_sub(quorum);
        let zones = || voters.iter().filter_map(|it| self.of_node.get(&it));
        let capacity: usize = self.sizes.values().map(|size| tolerated.min(*size)).sum();
        tolerated > 0
            && capacity + self.unzoned >= voters.len()
            && zones().any(|zone| zones().filter(|it| *it == zone).count() > tolerated)
    }
}
