//! The catalog's versions, and the JSON of `/v1/catalog`. Its content is in [`roadstead_spec::cluster`].

use crate::types::{GroupState, GroupStatus, Role};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    cluster::{Controller, Intent, Presence, Record, Replica, ReplicaState, Task, Wait},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// How many tasks of each kind a [`Progress`] lists.
const TASKS_MAX: usize = 100;

/// Identifies one history of the catalog. Restoring or rebuilding the catalog starts a new lineage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lineage {
    /// The lineage's sequence number, unrelated to Raft terms. Later lineages have higher numbers,
    /// and 0 means that there is no lineage.
    pub epoch: u64,
    /// The group that stores the catalog.
    pub group: GroupId,
    /// That group's incarnation.
    pub incarnation: Incarnation,
}

/// A version of the catalog. Later ones compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Head {
    /// The lineage that this version belongs to.
    pub lineage: Lineage,
    /// The number of records written so far.
    pub revision: u64,
}

/// A node's copy of the catalog.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Catalog {
    /// Its version.
    pub head: Head,
    /// Its content.
    pub intent: Intent,
}

/// `GET /v1/catalog`: the settings, nodes and groups in a node's copy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// The copy's version; all zero while a new cluster's first controller has not started.
    pub head: Head,
    /// They can be collected into an [`Intent`].
    pub records: Vec<Record>,
}

/// The response to a request that the catalog has recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Applied {
    /// The catalog version that includes the request.
    pub head: Head,
    /// The groups whose catalog records the request wrote.
    pub groups: Vec<GroupId>,
}

/// The response to a change with these records, without the head.
pub fn applied(records: &[Record]) -> Applied {
    let id = |it: &Record| if let Record::Group(id, _) = it { Some(*id) } else { None };
    Applied { groups: records.iter().filter_map(id).collect(), ..Applied::default() }
}

/// The remaining work of the controller, which reconciles the cluster with the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Progress {
    /// The node that runs the controller.
    pub controller: NodeId,
    /// The catalog version that the controller is working from.
    pub head: Head,
    /// The controller's current time in milliseconds. The timestamps in `tasks` use the same clock.
    pub now_ms: u64,
    /// The liveness of each node, as seen by the controller.
    pub nodes: BTreeMap<NodeId, Presence>,
    /// The number of waiting groups, by reason.
    pub waiting: BTreeMap<Wait, usize>,
    /// The tasks of up to 100 groups for each reason in `waiting`. Started tasks are selected
    /// before queued ones.
    pub tasks: BTreeMap<GroupId, Task>,
}

/// The controller's work on these groups, without the node and the head.
pub fn progress(controller: &Controller, now_ms: u64, groups: RangeInclusive<GroupId>) -> Progress {
    let observed = controller.observed();
    let nodes = observed.known_nodes().into_iter().map(|it| (it, observed.presence(it)));
    let mut progress = Progress { now_ms, nodes: nodes.collect(), ..Progress::default() };
    let tasks = controller.tasks().range(groups.start()..).take_while(|it| it.0 <= groups.end());
    let (started, queued): (Vec<_>, Vec<_>) = tasks.partition(|it| it.1.started_ms.is_some());
    for (id, task) in started.into_iter().chain(queued) {
        let count = progress.waiting.entry(task.wait).or_default();
        *count += 1;
        if *count <= TASKS_MAX {
            progress.tasks.insert(*id, task.clone());
        }
    }
    progress
}

impl From<&GroupStatus> for Replica {
    fn from(status: &GroupStatus) -> Self {
        let mut it = Self::default();
        it.generation = status.generation;
        it.incarnation = Incarnation(u64::from_str_radix(&status.incarnation, 16).unwrap_or(0));
        it.service.clone_from(&status.service);
        it.is_pbft = status.consensus_protocol == "pbft";
        it.state = match status.state {
            GroupState::Running => ReplicaState::Running,
            GroupState::Recovering => ReplicaState::Recovering,
            GroupState::Failed { .. } | GroupState::Removing => ReplicaState::Failed,
        };
        (it.leads, it.term) = (status.role == Role::Leader, Term(status.epoch));
        it.voters = status.members.iter().copied().map(NodeId).collect();
        it.goal.voters = it.voters.clone();
        it.bytes = status.stored_bytes.map_or(0, roadstead_spec::cluster::round_size);
        if let Some(configuration) = &status.configuration {
            (it.index, it.goal) = (Index(configuration.index), configuration.goal());
            it.is_changing = !status.is_settled();
        }
        it
    }
}
