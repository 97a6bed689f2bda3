//! Decides whether a node may serve a segment of the keyspace. No I/O.
//!
//! Invariant: once a segment is served, no two nodes serve it from different groups. A node starts
//! to serve it from another group only when every peer reports that group, or a peer serves it from
//! there already. A node reports a group only after it has durably given up the previous one.

use roadstead_spec::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What a node stores and reports about a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Claim {
    /// The group that its configuration names.
    pub(super) group: Option<GroupId>,
    /// The group from which the segment was last served, and so where its keys are.
    pub(super) served: Option<GroupId>,
    /// Whether the node serves it from `group`.
    pub(super) active: bool,
}

impl Claim {
    /// After a start with this configuration.
    pub(super) fn configured(self, group: Option<GroupId>) -> Self {
        Self { group, active: self.active && self.group == group, ..self }
    }

    pub(super) const fn activated(self) -> Self {
        Self { served: self.group, active: true, ..self }
    }

    /// A new node notes where its peers have the keys, since they may be replaced or lose the record.
    pub(super) fn refused(self, peers: &[(NodeId, Self)]) -> Self {
        let elsewhere =
            peers.iter().filter_map(|(_, it)| it.served).find(|it| Some(*it) != self.group);
        Self { served: self.served.or(elsewhere), active: false, ..self }
    }
}

/// How complete a survey of the peers was.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Coverage {
    /// A peer whose routes are unknown.
    pub(super) silent: Option<NodeId>,
    /// Whether the node is in contact with its cluster, so that it would have heard of other routes.
    pub(super) in_contact: bool,
    /// How many peers may lie: PBFT's `f`, or 0.
    pub(super) faulty: usize,
}

/// Why a segment is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The node has never served it, and has not heard enough yet.
    Unconfirmed,
    /// Its route has changed, and the first survey is under way.
    Changed,
    /// This peer routes it to that group.
    Differs(NodeId, GroupId),
    /// This peer may still serve it from the previous group.
    Silent(NodeId),
    /// Its previous group holds keys of it.
    Hides(GroupId),
    /// Its previous group cannot be read.
    Unchecked(GroupId),
    /// The change cannot be stored.
    Unsaved,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Serve,
    /// Nobody remembers having served it: the cluster is new, or was upgraded all at once.
    FirstUse,
    /// Serve, unless one of these groups holds keys of it.
    Leave(BTreeSet<GroupId>),
    Refuse(Reason),
}

/// For a segment that this node routes to some group.
pub(super) fn judge(own: Claim, peers: &[(NodeId, Claim)], coverage: Coverage) -> Verdict {
    let other = |group: Option<GroupId>| group.filter(|_| group != own.group);
    let differs = |(node, it): &(NodeId, Claim)| Some(Reason::Differs(*node, other(it.group)?));
    let is_credible = |holds: &dyn Fn(&Claim) -> bool| {
        peers.iter().filter(|(_, it)| holds(it)).count() > coverage.faulty
    };
    // A peer that only proposes another group refuses the keys itself. One that has served them
    // from there has split them, and neither side has them all.
    let established = peers.iter().filter(|(_, it)| it.served == it.group);
    if let Some(reason) = established.filter_map(differs).nth(coverage.faulty) {
        return Verdict::Refuse(reason);
    }
    if own.active || is_credible(&|it| it.active && it.group == own.group) {
        return Verdict::Serve;
    }
    let dissents = |it: &Claim| other(it.group).or(other(it.served)).is_some();
    let is_uncontested = !peers.iter().any(|(_, it)| dissents(it))
        || (!is_credible(&dissents) && is_credible(&|it| it.group == own.group && !dissents(it)));
    if own.served.is_none() && is_uncontested {
        return if is_credible(&|it| it.served == own.group) {
            Verdict::Serve
        } else if coverage.in_contact || coverage.silent.is_none() {
            Verdict::FirstUse
        } else {
            Verdict::Refuse(Reason::Unconfirmed)
        };
    }
    if let Some(reason) = peers.iter().find_map(differs).or(coverage.silent.map(Reason::Silent)) {
        return Verdict::Refuse(reason);
    }
    let served = peers.iter().map(|(_, it)| it.served).chain([own.served]);
    Verdict::Leave(served.filter_map(other).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn serving(group: i32) -> Claim {
        Claim::default().configured(GroupId::new(group)).activated()
    }

    /// Node `id` surveys the peers in the bit set `heard`. No group holds keys.
    fn survey(mut nodes: [Claim; 3], id: usize, heard: usize) -> [Claim; 3] {
        let peers = (0..3).filter(|it| *it != id).map(|it| (NodeId(it as u32), nodes[it]));
        let (peers, silent): (Vec<_>, Vec<_>) = peers.partition(|(it, _)| heard & (1 << it.0) != 0);
        let coverage =
            Coverage { silent: silent.first().map(|it| it.0), in_contact: true, faulty: 0 };
        if nodes[id].group.is_some() {
            nodes[id] = match judge(nodes[id], &peers, coverage) {
                Verdict::Refuse(_) => nodes[id].refused(&peers),
                _ => nodes[id].activated(),
            };
        }
        nodes
    }

    /// Explores every order of restarts with any route and of surveys under any partition.
    #[test]
    fn no_two_nodes_serve_from_different_groups_and_equal_routes_settle() {
        let (mut seen, mut queue) = (BTreeSet::new(), vec![[serving(1); 3]]);
        while let Some(nodes) = queue.pop() {
            if !seen.insert(nodes) {
                continue;
            }
            let served =
                BTreeSet::from_iter(nodes.iter().filter(|it| it.active).map(|it| it.group));
            assert!(served.len() <= 1, "{nodes:?}");
            if nodes.iter().all(|it| it.group.is_some() && it.group == nodes[0].group) {
                let settled = (0..3).fold(nodes, |nodes, id| survey(nodes, id, 7));
                assert!(settled.iter().all(|it| it.active), "{nodes:?}");
            }
            for id in 0..3 {
                queue.extend((0..8).map(|heard| survey(nodes, id, heard)));
                for group in [None, GroupId::new(1), GroupId::new(2), GroupId::new(3)] {
                    let mut restarted = nodes;
                    restarted[id] = nodes[id].configured(group);
                    queue.push(restarted);
                }
            }
        }
        assert!(seen.contains(&[serving(3); 3]));
    }

    #[test]
    fn split_keys_are_refused_but_not_on_the_word_of_one_pbft_member() {
        let peers = [(NodeId(2), serving(1)), (NodeId(3), serving(2))];
        let verdict =
            |faulty| judge(serving(1), &peers, Coverage { faulty, ..Coverage::default() });
        assert!(matches!(verdict(0), Verdict::Refuse(Reason::Differs(NodeId(3), _))));
        assert_eq!(verdict(1), Verdict::Serve);
    }

    #[test]
    fn a_new_node_serves_nothing_before_it_has_heard_its_cluster() {
        let new = Claim::default().configured(GroupId::new(1));
        let coverage = Coverage { silent: Some(NodeId(3)), ..Coverage::default() };
        assert_eq!(judge(new, &[(NodeId(2), new)], coverage), Verdict::Refuse(Reason::Unconfirmed));
        assert_eq!(judge(new, &[(NodeId(2), serving(1))], coverage), Verdict::Serve);
    }
}
