//! What the nodes have reported. Any of it may be stale.

use super::{
    CATALOG, CatalogState, DiskSpace, Group, GroupState, SharedSettings, placement::Counts,
};
use crate::{
    GroupId, Incarnation, Index, NodeId, Term,
    pbft::{self, Rules},
    priority,
    raft::{Goal, NodeSet},
    version::Release,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use serde::{Deserialize, Serialize};

/// What a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeReport {
    /// Its failure domain.
    pub zone: Option<String>,
    /// Its peers and their addresses.
    pub peers: BTreeMap<NodeId, String>,
    /// The peers that it is connected to.
    pub connected: NodeSet,
    /// It has no capacity for another replica.
    pub is_full: bool,
    /// Its disk is full or stalled, so a replica that is joining will not catch up.
    pub has_bad_disk: bool,
    /// The space on its disk. Release 0.4 reports none, nor does a node in memory.
    pub space: Option<DiskSpace>,
    /// It has lost data, and cannot yet tell a new group from a forgotten one.
    pub awaits_census: bool,
    /// The nodes whose signing keys it knows, including itself if it has one.
    pub signers: NodeSet,
    /// Its priority as a leader, if not the default.
    pub priority: Option<u8>,
    /// The same in single groups.
    pub group_priorities: BTreeMap<GroupId, u8>,
    /// Groups that it was configured with, together with the catalog. They are adopted unpinned.
    pub configured: BTreeSet<GroupId>,
    /// Ids that its configuration names, so that no tenant may get them.
    pub reserved: BTreeSet<GroupId>,
    /// Groups of which its files may hold data outside a replica: unerased, or set aside.
    pub leftovers: BTreeSet<GroupId>,
    /// Its copy is that of an earlier catalog, whose actions it would still execute.
    pub has_replaced_catalog: bool,
    /// The highest [cluster version](crate::version) that it allows. Release 0.4 reports none.
    pub max_version: Option<Release>,
    /// Whether it knows of a catalog, or wants one.
    pub catalog: CatalogState,
    /// The catalog should have this group's voters, so that it has a quorum whenever the group has.
    pub catalog_follows: Option<GroupId>,
    /// What its configuration says.
    pub settings: SharedSettings,
}

/// What a node reports about one of its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Replica {
    /// The group's generation.
    pub generation: u64,
    /// The group's incarnation.
    pub incarnation: Incarnation,
    /// What it replicates.
    pub service: String,
    /// Whether it runs PBFT rather than Raft.
    pub is_pbft: bool,
    /// Whether it takes part.
    pub state: ReplicaState,
    /// Whether it is the leader or primary.
    pub leads: bool,
    /// Raft's term, or PBFT's view.
    pub term: Term,
    /// The log index of its newest configuration; 0 for the founders.
    pub index: Index,
    /// Who votes now. A joint configuration lists both sides.
    pub voters: NodeSet,
    /// The members at the end of the change in progress.
    pub goal: Goal,
    /// The goal is not reached, or not known to be committed.
    pub is_changing: bool,
    /// The bytes of its state and its log, [rounded](super::round_size); 0 if they are not known.
    pub bytes: u64,
}

/// Whether a replica takes part in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReplicaState {
    /// It votes, and keeps up.
    #[default]
    Running,
    /// It is opening, catching up or fenced.
    Recovering,
    /// It has stopped permanently.
    Failed,
}

impl Replica {
    /// How many of `voters` voters its protocol needs.
    pub fn quorum(&self, voters: usize) -> usize {
        if self.is_pbft { pbft::Paper::quorum(voters) } else { voters / 2 + 1 }
    }
}

/// Whether a node is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Presence {
    /// The node is sending status reports.
    Up,
    /// The node is not sending status reports, but a reporting node is connected to it.
    Silent,
    /// No reporting node is connected to the node.
    Down,
}

/// The reports of the nodes that are up, and what a [`super::Controller`] concludes from its clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Observed {
    nodes: BTreeMap<NodeId, NodeReport>,
    replicas: BTreeMap<(GroupId, NodeId), Replica>,
    pub(super) leaders: Counts,
    /// Nodes that have been down for `replace_after`.
    pub overdue: BTreeSet<NodeId>,
    /// Nodes that came back so recently that they may be flapping.
    pub unstable: BTreeSet<NodeId>,
    /// Nodes that were invited to a group, and did not join it.
    pub refused: BTreeSet<(GroupId, NodeId)>,
    /// Nearly full nodes that deleted a replica so recently that its space may not be free yet.
    pub reclaiming: BTreeSet<NodeId>,
}

impl Observed {
    /// Sets a node's report. Without one, its replicas are forgotten too.
    pub fn set_node(&mut self, node: NodeId, report: Option<NodeReport>) {
        if let Some(report) = report {
            self.nodes.insert(node, report);
        } else if self.nodes.remove(&node).is_some() {
            for group in Vec::from_iter(self.groups_on(node)) {
                self.set_replica(group, node, None);
            }
        }
    }

    /// Sets or removes a replica of a node that is up.
    pub fn set_replica(&mut self, group: GroupId, node: NodeId, replica: Option<Replica>) {
        let leads = |it: &Replica| isize::from(it.leads && it.service != CATALOG);
        let before = self.replicas.remove(&(group, node));
        let change = replica.as_ref().map_or(0, leads) - before.as_ref().map_or(0, leads);
        self.leaders.add([node], change);
        self.replicas.extend(replica.map(|it| ((group, node), it)));
    }

    /// The nodes that are up.
    pub const fn nodes(&self) -> &BTreeMap<NodeId, NodeReport> {
        &self.nodes
    }

    /// The nodes that are up, and their peers.
    pub fn known_nodes(&self) -> BTreeSet<NodeId> {
        let peers = self.nodes.values().flat_map(|it| it.peers.keys());
        peers.chain(self.nodes.keys()).copied().collect()
    }

    /// See [`NodeReport::catalog_follows`].
    pub(super) fn followed(&self) -> Option<GroupId> {
        self.nodes.values().find_map(|it| it.catalog_follows)
    }

    /// Whether a node is alive.
    pub fn presence(&self, node: NodeId) -> Presence {
        match self.links_to(node) {
            _ if self.nodes.contains_key(&node) => Presence::Up,
            0 => Presence::Down,
            _ => Presence::Silent,
        }
    }

    pub(super) fn links_to(&self, node: NodeId) -> usize {
        self.nodes.values().filter(|it| it.connected.contains(node)).count()
    }

    pub(super) fn space(&self, node: NodeId) -> Option<DiskSpace> {
        self.nodes.get(&node)?.space
    }

    pub(super) fn is_nearly_full(&self, node: NodeId) -> bool {
        self.space(node).is_some_and(DiskSpace::is_nearly_full)
    }

    /// The nodes from which replicas should move away.
    pub(super) fn nodes_to_relieve(&self) -> impl Iterator<Item = (NodeId, DiskSpace)> {
        let all = self.nodes.iter().filter_map(|(node, it)| Some((*node, it.space?)));
        all.filter(move |(node, space)| space.is_nearly_full() && !self.reclaiming.contains(node))
    }

    /// The address at which most nodes dial one, preferring those that succeed.
    pub(super) fn address(&self, node: NodeId) -> Option<&String> {
        let all = || self.nodes.values().filter_map(|it| Some((it, it.peers.get(&node)?)));
        let rank = |(report, address): &(&NodeReport, &String)| {
            (report.connected.contains(node), all().filter(|it| it.1 == *address).count())
        };
        all().max_by_key(rank).map(|it| it.1)
    }

    pub(super) fn priority(&self, node: NodeId, group: GroupId) -> u8 {
        let report = self.nodes.get(&node);
        let set = report.and_then(|it| it.group_priorities.get(&group).copied().or(it.priority));
        set.unwrap_or(priority::DEFAULT)
    }

    /// The ids of all replicas.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        self.replicas.keys().map(|(group, _)| *group).collect()
    }

    /// The ids of a node's replicas.
    pub fn groups_on(&self, node: NodeId) -> impl Iterator<Item = GroupId> {
        self.replicas.keys().filter(move |it| it.1 == node).map(|it| it.0)
    }

    /// The id of each replica of a service.
    pub(super) fn groups_of(&self, service: &str) -> impl Iterator<Item = GroupId> {
        self.replicas.iter().filter(move |it| it.1.service == service).map(|(key, _)| key.0)
    }

    /// Whether any replica with this id leads.
    pub fn has_leader(&self, group: GroupId) -> bool {
        self.replicas(group).any(|it| it.1.leads)
    }

    /// The replicas with this id, of any incarnation.
    pub fn replicas(&self, group: GroupId) -> impl Iterator<Item = (NodeId, &Replica)> {
        let all = self.replicas.range((group, NodeId(0))..=(group, NodeId(u32::MAX)));
        all.map(|((_, node), replica)| (*node, replica))
    }

    /// One of them.
    pub fn replica(&self, group: GroupId, node: NodeId) -> Option<&Replica> {
        self.replicas.get(&(group, node))
    }

    /// Whether a node takes part in this incarnation of a group.
    pub fn runs(&self, group: GroupId, incarnation: Incarnation, node: NodeId) -> bool {
        self.replica(group, node)
            .is_some_and(|it| it.incarnation == incarnation && it.state == ReplicaState::Running)
    }

    /// The replica that knows most about a group, which is its leader if it has one. Deleted
    /// incarnations and earlier generations do not count.
    pub fn newest(&self, group: GroupId, record: Option<&Group>) -> Option<(NodeId, &Replica)> {
        let counts = |(_, it): &(NodeId, &Replica)| {
            record.is_none_or(|record| {
                !record.tombstones.contains(&it.incarnation)
                    && (record.state == GroupState::Deleted || it.generation >= record.generation)
            })
        };
        let rank = |(_, it): &(NodeId, &Replica)| {
            // Any single PBFT member may lie.
            let agrees = |(_, other): &(NodeId, &Replica)| {
                (other.generation, other.incarnation, other.index, &other.voters)
                    == (it.generation, it.incarnation, it.index, &it.voters)
            };
            let backing = if it.is_pbft { self.replicas(group).filter(agrees).count() } else { 0 };
            let is_recorded = record.is_some_and(|record| record.incarnation == it.incarnation);
            let is_alive = it.state != ReplicaState::Failed;
            let is_backed = backing > 1 && record.is_none_or(|record| record.is_pbft);
            (is_backed, it.generation, backing, is_alive, it.leads, is_recorded, it.term, it.index)
        };
        self.replicas(group).filter(counts).max_by_key(rank)
    }
}
