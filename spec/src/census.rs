//! Decides when a node that lost data may create groups again like any other node.
//!
//! Such a node cannot tell a new group from one in which it has forgotten its votes, so each group
//! of its configuration starts fenced. That must end, or a cluster whose disks have all been
//! replaced over the years could never start another group.
//!
//! A node can create only groups that name it as a founder. So it asks every node for those. Once it
//! has a replica or a tombstone of each, any other group is new, or has no replica left anywhere.

use crate::{GroupId, Incarnation, NodeId};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use serde::{Deserialize, Serialize};

/// A group, and the incarnation under which it was founded.
pub type Founded = (GroupId, Incarnation);

/// What one peer reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// Its own peers.
    pub peers: BTreeSet<NodeId>,
    /// Its groups that name the requester as a founder, and whether that may still be a member.
    pub groups: Vec<(Founded, bool)>,
}

/// The groups that `node` has left and forgotten, or `None` if it must ask again later. `is_known`
/// says whether it has a replica or a tombstone.
pub fn conclude(
    node: NodeId,
    peers: &BTreeSet<NodeId>,
    reports: &BTreeMap<NodeId, Report>,
    is_known: impl Fn(Founded) -> bool,
) -> Option<BTreeSet<Founded>> {
    // It may have forgotten peers, too, and a group may have moved to them.
    let mut nodes = peers.iter().chain(reports.values().flat_map(|report| &report.peers));
    if reports.is_empty() || !nodes.all(|it| *it == node || reports.contains_key(it)) {
        return None;
    }
    let groups = reports.values().flat_map(|report| &report.groups);
    // A tombstone would keep a member's replica from coming back.
    groups.filter(|it| !is_known(it.0)).map(|&(it, is_member)| (!is_member).then_some(it)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: Founded = (GroupId::DEFAULT, Incarnation(7));

    /// Each report has its sender, one further peer of that, and whether node 1 is a member.
    fn left(peers: &[u32], reports: &[(u32, u32, bool)], is_known: bool) -> Option<usize> {
        let reports = reports.iter().map(|&(from, peer, is_member)| {
            let (peers, groups) = ([1, peer].map(NodeId).into(), [(GROUP, is_member)].into());
            (NodeId(from), Report { peers, groups })
        });
        let peers = peers.iter().copied().map(NodeId).collect();
        conclude(NodeId(1), &peers, &reports.collect(), |_| is_known).map(|left| left.len())
    }

    #[test]
    fn every_node_that_anybody_knows_must_report() {
        assert_eq!(left(&[], &[], true), None);
        assert_eq!(left(&[2, 3], &[(2, 1, true)], true), None);
        assert_eq!(left(&[2], &[(2, 3, true)], true), None);
        assert_eq!(left(&[2, 3], &[(2, 3, true), (3, 2, true)], true), Some(0));
    }

    #[test]
    fn a_missing_group_gets_a_tombstone_unless_the_node_is_a_member() {
        assert_eq!(left(&[2, 3], &[(2, 3, false), (3, 2, false)], false), Some(1));
        assert_eq!(left(&[2, 3], &[(2, 3, false), (3, 2, true)], false), None);
    }
}
