//! The observations that health is derived from.

use super::TenantFacts;
use crate::{
    GroupId, Incarnation, Index, NodeId, Term,
    cluster::{Presence, SharedSettings, Task, Wait},
    raft::NodeSet,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use serde::{Deserialize, Serialize};

/// What all nodes report at about the same time.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Survey {
    /// It was taken over one node's peer connections, and shares that node's network faults.
    pub is_from_one_node: bool,
    /// It covers only this group.
    pub only: Option<GroupId>,
    /// All known nodes.
    pub nodes: BTreeMap<NodeId, NodeFacts>,
    /// Those on a node that is not up are from an earlier survey.
    pub replicas: BTreeMap<GroupId, Vec<ReplicaFacts>>,
    /// The reason for each alarm, by node, kind and group.
    pub alarms: BTreeMap<(NodeId, String, Option<GroupId>), String>,
    /// Groups whose replicas serve different data, with no majority for either.
    pub diverged: BTreeSet<GroupId>,
    /// The default group of each node that has one.
    pub default_groups: BTreeSet<GroupId>,
    /// Whether the cluster is not closed, although other machines can reach a node.
    pub is_open: bool,
    /// In a cluster with tenants, the other groups that admit a client without a certificate.
    pub anonymous: BTreeSet<GroupId>,
    /// The groups whose own `NOSPACE` alarm is active.
    pub no_space: BTreeSet<GroupId>,
    /// What the nodes that are up report about each tenant.
    pub tenants: BTreeMap<GroupId, BTreeMap<NodeId, TenantFacts>>,
    /// The time of the survey, to compare with times in the catalog.
    pub unix_seconds: u64,
    /// The number of founders of each group that has had a forced recovery.
    pub recovered: BTreeMap<GroupId, usize>,
    /// For each membership change, its age in milliseconds and the voters that it adds.
    pub changes: BTreeMap<GroupId, (u64, NodeSet)>,
    /// What each node's configuration says.
    pub configured: BTreeMap<NodeId, SharedSettings>,
    /// The group that stores the catalog.
    pub catalog: Option<GroupId>,
    /// The controller's clock, if it has responded.
    pub controller_ms: Option<u64>,
    /// How many groups wait for what, according to the controller.
    pub waiting: BTreeMap<Wait, usize>,
    /// Some of those groups.
    pub tasks: BTreeMap<GroupId, Task>,
}

impl Survey {
    /// An unknown node is down.
    pub fn presence(&self, node: NodeId) -> Presence {
        self.nodes.get(&node).map_or(Presence::Down, |it| it.presence)
    }

    /// A node's replica, of any incarnation.
    pub fn replica(&self, group: GroupId, node: NodeId) -> Option<&ReplicaFacts> {
        self.replicas.get(&group)?.iter().find(|it| it.node == node)
    }
}

/// One node in a [`Survey`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeFacts {
    /// Whether it has responded.
    pub presence: Presence,
    /// Where it is dialled.
    pub address: String,
    /// Why it is not up.
    pub reason: Option<String>,
    /// The zone that it reported last.
    pub zone: Option<String>,
    /// The peers that it is not connected to, each with the state that follows for its replicas.
    pub broken_links: BTreeMap<NodeId, (MemberState, Option<String>)>,
    /// Its disk and certificates.
    pub resources: Resources,
}

impl NodeFacts {
    /// A node of which nothing else is known.
    pub fn new(presence: Presence, address: String) -> Self {
        let (reason, zone, broken_links, resources) = Default::default();
        Self { presence, address, reason, zone, broken_links, resources }
    }
}

/// A node's disk and certificates.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Resources {
    /// Free disk space.
    pub free_bytes: u64,
    /// With less free space, writes are rejected.
    pub reserve_bytes: u64,
    /// The p99 of recent fsyncs.
    pub sync_ms: u64,
    /// The time until its first certificate expires, and until the first CA does.
    pub expiry_seconds: [Option<i64>; 2],
}

/// What a replica reports about itself.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReplicaFacts {
    /// Where it is.
    pub node: NodeId,
    /// The group's generation.
    pub generation: u64,
    /// The group's incarnation.
    pub incarnation: Incarnation,
    /// Whether it runs PBFT rather than Raft.
    pub is_pbft: bool,
    /// Who votes. A joint configuration lists both sides.
    pub voters: NodeSet,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// Raft's term, or PBFT's view.
    pub term: Term,
    /// Its commit index.
    pub commit: Index,
    /// Why it does not serve.
    pub fault: Option<Fault>,
    /// The same in words, with advice.
    pub reason: Option<String>,
    /// It holds proof that a member has equivocated.
    pub has_equivocation: bool,
}

/// Why a replica does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Fault {
    /// It votes, but is behind.
    Lagging,
    /// It is opening, joining or fenced.
    Recovering,
    /// It has stopped permanently.
    Failed,
    /// It is no longer a member.
    Removed,
    /// It leads, and rejects writes because disks are full.
    NoSpace,
    /// A restore has closed the group.
    Restoring,
    /// The group copies a NuRaft cluster.
    FollowsNuRaft,
    /// It leads, and rejects writes for a reason that it gives only in words.
    Rejecting,
}

impl Fault {
    /// Whether the replica itself works, and the whole group rejects writes.
    pub const fn closes_group(self) -> bool {
        matches!(self, Self::NoSpace | Self::Restoring | Self::FollowsNuRaft | Self::Rejecting)
    }
}

/// Whether a member takes part in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberState {
    /// It reports that it does.
    Running,
    /// It has not responded, but other members are connected to it.
    Connected,
    /// Other members refuse its node, or it refuses them.
    Refused,
    /// Other members cannot reach its node.
    Unreachable,
    /// It is opening, joining or fenced.
    Recovering,
    /// It has stopped permanently.
    Failed,
    /// Its node has no replica.
    Absent,
}

impl MemberState {
    /// Whether the member counts towards a quorum.
    pub const fn is_alive(self) -> bool {
        matches!(self, Self::Running | Self::Connected)
    }

    /// The name in JSON and texts.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Connected => "connected",
            Self::Refused => "refused",
            Self::Unreachable => "unreachable",
            Self::Recovering => "recovering",
            Self::Failed => "failed",
            Self::Absent => "absent",
        }
    }
}
