//! Decides which node creates the catalog of a cluster whose configuration names no founders.
//!
//! There is no group yet that could agree on it. So one node creates a catalog with itself as the
//! only voter, and the controller adds the others. That node has the lowest id, and has heard from
//! every node that any node knows: one that is down may have a catalog, or run the previous release.
//!
//! Two nodes never both create one. The lower one needs the higher one to list it as a peer, and the
//! higher one [checks](may_adopt), in the step in which it creates its replica, that it lists none
//! that it has not heard. So either the higher one defers, or it has reported its replica.

use super::{CATALOG, Intent, NodeReport, NodeState, Observed, Presence, intent::members};
use crate::{GroupId, NodeId, version::Release};
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// What a node knows of its cluster's catalog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CatalogState {
    /// It knows of none, and gets one only on request.
    #[default]
    Unwanted,
    /// It knows of none, and is a server, which always has one.
    Wanted,
    /// It has a replica of one, which may still be empty.
    Begun,
    /// It has a copy of one, or its configuration says that there is one.
    Exists,
}

/// Why no node creates a catalog now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Hold {
    #[error(
        "node {0} knows of one, but its controller has not contacted this node; `roadstead status` \
         shows why"
    )]
    Exists(NodeId),
    #[error(
        "node {0} does not respond; start it, or if it is permanently lost, take it out of its \
         groups with `roadstead group members IDS remove {0}`, and run `roadstead node forget {0}`"
    )]
    Down(NodeId),
    #[error("node {0} is connected, but does not respond; it may be limited to NuRaft's header")]
    Silent(NodeId),
    #[error(
        "node {0} holds the cluster version back; upgrade it and remove its `max_cluster_version`, \
         or run `roadstead cluster adopt --yes`"
    )]
    Version(NodeId),
    #[error("node {0} is embedded in a program; run `roadstead cluster adopt --yes`")]
    Embedded(NodeId),
    #[error(
        "node {0} does not list node {1} as a peer; run `roadstead node address {1} HOST:PORT`"
    )]
    NoPeer(NodeId, NodeId),
    #[error(
        "node {0} is recovering from a loss of data, or cannot host another replica; wait for it, \
         or run `roadstead cluster adopt --yes`"
    )]
    Unable(NodeId),
}

impl Hold {
    /// The first node that has not reported, among `own` and all that any node knows.
    pub fn of_missing(own: NodeId, observed: &Observed) -> Option<Self> {
        let mut nodes = observed.known_nodes().into_iter().chain([own]);
        nodes.find_map(|node| match observed.presence(node) {
            Presence::Up => None,
            Presence::Silent => Some(Self::Silent(node)),
            Presence::Down => Some(Self::Down(node)),
        })
    }
}

/// The node that creates the catalog, or completes the one that it has begun. `own` is the caller.
///
/// # Errors
/// If there is a catalog, or there may be one, or a node is not ready for one.
pub fn adopter(own: NodeId, observed: &Observed) -> Result<NodeId, Hold> {
    let reports = observed.nodes();
    let first = |holds: &dyn Fn(NodeId, &NodeReport) -> bool| {
        reports.iter().find(|(id, it)| holds(**id, it)).map(|it| *it.0)
    };
    if let Some(node) = first(&|_, it| it.catalog == CatalogState::Exists) {
        return Err(Hold::Exists(node));
    }
    Hold::of_missing(own, observed).map_or(Ok(()), Err)?;
    if let Some(node) = first(&|_, it| it.max_version.is_none_or(|it| it <= Release::PREVIOUS)) {
        return Err(Hold::Version(node));
    }
    if let Some(node) = first(&|_, it| it.catalog == CatalogState::Unwanted) {
        return Err(Hold::Embedded(node));
    }
    if let Some(node) = first(&|_, it| it.catalog == CatalogState::Begun) {
        return Ok(node);
    }
    let lowest = reports.keys().copied().fold(own, NodeId::min);
    if let Some(node) = first(&|id, it| id != lowest && !it.peers.contains_key(&lowest)) {
        return Err(Hold::NoPeer(node, lowest));
    }
    let is_unable = |it: &NodeReport| it.awaits_census || it.is_full || it.has_bad_disk;
    first(&|id, it| id == lowest && is_unable(it)).map_or(Ok(lowest), |it| Err(Hold::Unable(it)))
}

/// Whether the [`adopter`] still creates its replica, now that it has this report of itself.
pub fn may_adopt(heard: &BTreeSet<NodeId>, now: &NodeReport) -> bool {
    now.catalog == CatalogState::Wanted && now.peers.keys().all(|it| heard.contains(it))
}

/// The nodes that are down, and that no group has as a member. etcd has no nodes apart from its
/// members, so a cluster that [follows](NodeReport::catalog_follows) a group drops them.
pub fn former_members(intent: &Intent, observed: &Observed) -> BTreeSet<NodeId> {
    let mut nodes = observed.known_nodes();
    nodes.extend(intent.nodes().iter().filter(|it| it.1.state == NodeState::Active).map(|it| it.0));
    nodes.retain(|it| observed.presence(*it) == Presence::Down);
    let mut groups = observed.groups();
    groups.extend(intent.groups().iter().filter(|it| it.1.is_listed()).map(|it| it.0));
    for id in groups {
        let record = intent.groups().get(&id);
        match observed.newest(id, record).map(|it| it.1) {
            Some(it) if it.service == CATALOG => {}
            Some(it) => nodes.retain(|node| {
                !it.voters.contains(*node) && members(&it.goal).all(|member| member != *node)
            }),
            None => nodes.retain(|node| !record.is_some_and(|it| it.involves(*node))),
        }
    }
    nodes
}

/// Whether the catalog in this group can never have a quorum again, because so many of its voters
/// are no longer nodes of the cluster.
pub fn is_catalog_lost(group: GroupId, observed: &Observed) -> bool {
    let known = observed.known_nodes();
    known.iter().all(|it| observed.presence(*it) == Presence::Up)
        && observed.replicas(group).all(|(_, it)| {
            let left = it.voters.iter().filter(|it| known.contains(it)).count();
            !it.leads && left < it.quorum(it.voters.len())
        })
}
