//! The catalog of a cluster that is restored offline. Every node must compute the same one.

use crate::GroupOptions;
use roadstead_api::catalog::Catalog;
use roadstead_cluster::catalog::FIRST_ID;
use roadstead_config::Protocol;
use roadstead_spec::{
    GroupId, Index, NodeId,
    cluster::{CATALOG, GroupState, NodeState, Record},
    raft::Goal,
};

/// A group of the restored cluster.
#[derive(Clone, Debug)]
pub(super) struct Placed {
    /// Its `members` are the founders, which `[[group]]` tables name even after it has moved.
    pub(super) options: GroupOptions,
    pub(super) voters: Vec<NodeId>,
}

impl From<GroupOptions> for Placed {
    fn from(mut options: GroupOptions) -> Self {
        options.members.sort_unstable();
        Self { voters: options.members.clone(), options }
    }
}

/// The group that stores the restored catalog. `cluster` is the id of the cluster that was saved.
pub(super) fn group(
    saved: &Catalog,
    cluster: Option<u128>,
    members: Option<&[NodeId]>,
) -> GroupOptions {
    let (lineage, intent) = (saved.head.lineage, &saved.intent);
    let voters: Vec<_> = match (members, intent.groups().get(&lineage.group)) {
        (Some(members), _) => members.to_vec(),
        (None, Some(own)) => own.members.voters.iter().collect(),
        // Its first controller had not recorded it yet.
        (None, None) => intent.nodes().keys().copied().take(3).collect(),
    };
    let mut options = GroupOptions::raft(lineage.group, CATALOG, &voters);
    // A founder that loses its disk creates the configured group again, which must then be this one
    // or have another id.
    if lineage.group == FIRST_ID
        && cluster.map(|it| options.incarnation(it)) != Some(lineage.incarnation)
    {
        let mut ids = (0..FIRST_ID.get()).rev().filter_map(GroupId::new);
        options.group = ids.find(|it| !intent.groups().contains_key(it)).unwrap_or_default();
    }
    options
}

/// The saved catalog, with the groups as they are restored and without unfinished moves. It matches
/// the replicas exactly, so the controller need not pause. With `members`, all other nodes are gone.
pub(super) fn rewrite<'a>(
    saved: &Catalog,
    cluster: u128,
    own: &Placed,
    groups: impl Iterator<Item = &'a Placed>,
    members: Option<&[NodeId]>,
    is_recent: bool,
) -> Catalog {
    let mut catalog = Catalog::default();
    catalog.intent.extend(saved.intent.records().filter(|record| match record {
        Record::Group(_, it) => it.state == GroupState::Deleted,
        Record::Node(id, it) => {
            members.is_none_or(|all| all.contains(id) && it.state == NodeState::Active)
        }
        _ => true,
    }));
    // The controller adopts the groups that have no record, and its own.
    catalog.intent.extend(groups.filter_map(|Placed { options, voters }| {
        let mut it = saved.intent.groups().get(&options.group)?.clone();
        (it.state, it.generation) = (GroupState::Serving, options.generation);
        it.incarnation = options.incarnation(cluster);
        it.service.clone_from(&options.service);
        it.is_pbft = options.protocol == Protocol::Pbft;
        it.replicas = members.map_or(it.replicas, <[_]>::len);
        it.members = Goal { voters: voters.iter().copied().collect(), ..Goal::default() };
        (it.genesis, it.target, it.next_leader, it.index) = (None, None, None, Index(0));
        it.tenant = it.unconfirmed_tenant();
        // An old backup may have missed the extension of a grace period.
        if let Some(tenant) = it.tenant.as_mut().filter(|_| !is_recent) {
            tenant.purge_at = None;
        }
        Some(Record::Group(options.group, it))
    }));
    let lineage = &mut catalog.head.lineage;
    lineage.epoch = saved.head.lineage.epoch.saturating_add(1);
    (lineage.group, lineage.incarnation) = (own.options.group, own.options.incarnation(cluster));
    catalog.head.revision = catalog.intent.records().count() as u64;
    catalog
}

#[cfg(test)]
mod tests;
