//! Reads what the [planner](crate::placement) needs to know of a cluster.

use super::{Nodes, Seen};
use crate::{
    copies::ask_each,
    placement::{Group, Planner},
};
use roadstead_base::api_types::{Approvals, GroupState, NodeStatus, PeerState, Role, StatusAnswer};
use roadstead_config::Protocol;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Layout {
    statuses: BTreeMap<u32, StatusAnswer>,
    /// The nodes that may get members, ascending.
    pub(crate) targets: Vec<u32>,
    /// Every group, ascending.
    pub(crate) seen: Vec<Seen>,
    /// The same for the planner. A change that is under way counts as done.
    pub(crate) groups: Vec<Group>,
    /// The nodes that have a key, if there are PBFT groups.
    signers: BTreeSet<u32>,
}

impl Layout {
    pub(crate) async fn of(nodes: &Nodes) -> Self {
        let statuses: BTreeMap<u32, StatusAnswer> =
            ask_each(&nodes.admin, &nodes.addresses, "/v1/status").await.said;
        let targets = statuses.values().filter(|it| may_get_members(it, &statuses));
        let (targets, seen) = (targets.map(|it| it.node).collect(), Vec::from_iter(nodes.all()));
        let groups = seen.iter().map(|seen| group(nodes, seen)).collect();
        let mut signers = BTreeSet::new();
        if let Some(pbft) = seen.iter().find(|it| !it.is_raft()) {
            let path = super::approvals::path(pbft.status.id);
            signers.extend(
                ask_each::<Approvals>(&nodes.admin, &nodes.addresses, &path).await.said.keys(),
            );
        }
        Self { statuses, targets, seen, groups, signers }
    }

    pub(crate) fn planner(&self) -> Planner {
        let zones = self.statuses.iter().filter_map(|(node, it)| Some((*node, it.zone.clone()?)));
        let pbft = self.seen.iter().filter(|it| !it.is_raft()).map(|it| it.status.id);
        Planner::new(&self.targets, zones.collect(), &self.groups)
            .confining(pbft.collect(), self.signers.clone())
    }

    /// Nodes that some node knows of, and that have not answered.
    pub(crate) fn unheard(&self, nodes: &Nodes) -> Vec<u32> {
        let peers = self.statuses.values().flat_map(|it| &it.peers).map(|peer| peer.id);
        let known: BTreeSet<u32> = peers.chain(nodes.silent.iter().copied()).collect();
        known.into_iter().filter(|node| !self.statuses.contains_key(node)).collect()
    }

    /// One whose release does not serve groups that are elsewhere.
    pub(crate) fn old_node(&self) -> Option<u32> {
        self.statuses.values().find(|it| it.data_format.is_none()).map(|it| it.node)
    }

    /// Says which nodes may get members, for a refusal.
    pub(crate) fn explain_targets(&self) -> String {
        let targets = crate::output::list(&self.targets);
        let count = self.targets.len();
        let lacks_key =
            !self.signers.is_empty() && self.targets.iter().any(|it| !self.signers.contains(it));
        let keys = if lacks_key { ", but not all have the `key` that pbft needs" } else { "" };
        format!(
            "{count} nodes ({targets}) answer, are connected with the others, and have room{keys}"
        )
    }
}

/// A node that was removed may still run, and answer as an endpoint.
fn may_get_members(node: &NodeStatus, all: &BTreeMap<u32, StatusAnswer>) -> bool {
    let connected = |other: &&StatusAnswer| {
        other.peers.iter().any(|it| it.id == node.node && it.state == PeerState::Connected)
    };
    node.alarms.is_empty() && 2 * all.values().filter(connected).count() >= all.len() - 1
}

fn group(nodes: &Nodes, seen: &Seen) -> Group {
    let status = &seen.status;
    let (voters, learners) = match &status.configuration {
        Some(it) => (it.voters.clone(), it.learners.clone()),
        None => (status.members.clone(), Vec::new()),
    };
    // A move takes a voter away, so it needs all the others.
    let is_whole = voters.iter().all(|voter| nodes.runs(*voter, seen));
    let is_movable = status.role == Role::Leader && status.is_settled() && is_whole;
    Group { id: status.id, voters, learners, is_movable }
}

impl Nodes {
    /// What a node said of its copy of a group when the command began.
    pub(crate) fn copy(
        &self,
        node: u32,
        id: i32,
    ) -> Option<&roadstead_base::api_types::GroupStatus> {
        let groups = &self.groups.get(&node)?.groups;
        groups.get(groups.binary_search_by_key(&id, |it| it.id).ok()?)
    }

    /// Whether a node took part in a group then.
    pub(super) fn runs(&self, node: u32, Seen { status, .. }: &Seen) -> bool {
        let copy = self.copy(node, status.id);
        copy.is_some_and(|it| {
            it.state == GroupState::Running && it.incarnation == status.incarnation
        })
    }

    /// Whether a quorum of these voters takes part in a group, or is about to join it.
    pub(super) fn has_quorum(&self, seen: &Seen, voters: &[u32]) -> bool {
        let joins =
            |node: &u32| !seen.status.members.contains(node) && self.groups.contains_key(node);
        let alive = voters.iter().filter(|it| self.runs(**it, seen) || joins(it));
        let protocol = if seen.is_raft() { Protocol::Raft } else { Protocol::Pbft };
        alive.count() >= protocol.quorum(voters.len())
    }
}
