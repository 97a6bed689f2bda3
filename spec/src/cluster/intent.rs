//! What a cluster should be: the content of its catalog.

use super::{Replica, SharedSettings, Tenant, placement::Counts, tenant::TenantIndex};
use crate::{
    GroupId, Incarnation, Index, NodeId,
    raft::{Goal, NodeSet},
    tenant::{TENANT, TenantId},
    version::Release,
};
use alloc::{boxed::Box, collections::BTreeMap, format, string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// The service name of the group that stores the catalog.
pub const CATALOG: &str = "roadstead.catalog";
/// How many entries of the audit log are kept.
pub const AUDIT_MAX: u64 = 1_000;
/// A replica of an older incarnation is reported instead of deleted.
const TOMBSTONES_MAX: usize = 16;

/// The latest version of each [`Record`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Intent {
    settings: Settings,
    nodes: BTreeMap<NodeId, Node>,
    groups: BTreeMap<GroupId, Group>,
    operators: BTreeMap<String, Operator>,
    audit: BTreeMap<u64, AuditEntry>,
    /// Replicas per node once all moves are done.
    pub(super) load: Counts,
    /// Pending leadership transfers per target.
    pub(super) next_leaders: Counts,
    pub(super) tenants: TenantIndex,
}

/// The unit in which the intent changes. Each replaces the one about the same subject.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Record {
    /// The cluster's settings.
    Settings(Settings),
    /// A node.
    Node(NodeId, Node),
    /// A group.
    Group(GroupId, Group),
    /// An operator by name, or its removal.
    Operator(String, Option<Operator>),
    /// An administrative change.
    Audit(AuditEntry),
}

impl Record {
    /// Equal for records that replace each other.
    pub fn subject(&self) -> String {
        match self {
            Self::Settings(_) => "settings".into(),
            Self::Node(id, _) => format!("node/{id}"),
            Self::Group(id, _) => format!("group/{id}"),
            Self::Operator(name, _) => format!("operator/{name}"),
            Self::Audit(entry) => format!("audit/{}", entry.number % AUDIT_MAX),
        }
    }
}

/// Settings of the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Settings {
    /// No replica and no leader moves. Groups are still created and deleted.
    pub is_paused: bool,
    /// The catalog was restored or rebuilt, and may be outdated. Resuming clears this.
    pub is_restored: bool,
    /// Not every node has reported its tenants since the catalog was restored.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub may_lack_tenants: bool,
    /// Overrides `replace_after` of the configuration.
    pub replace_after_ms: Option<u64>,
    /// How many groups change their members at a time, if not the default.
    pub moves: Option<u16>,
    /// What all nodes apply in place of their configuration.
    #[serde(skip_serializing_if = "SharedSettings::is_empty")]
    pub shared: SharedSettings,
    /// The [cluster version](crate::version), once it has risen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<Release>,
    /// See [`Mode::Closed`](crate::access::Mode::Closed).
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_closed: bool,
    /// That of the default group, once it has been enabled in an open cluster. Every node needs it,
    /// also while that group is down or lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
}

/// Whether a group has authentication enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Authentication {
    /// Whether it has.
    pub is_enabled: bool,
    /// The revision of its users at that time.
    pub revision: u64,
}

/// A node's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Node {
    /// Where peers dial it; empty if that is not known.
    pub address: String,
    /// The failure domain that it reported last. Without one it is a zone of its own.
    pub zone: Option<String>,
    /// Whether it should have replicas.
    pub state: NodeState,
    /// It has been down for `replace_after`. Recorded so that a new controller does not wait again.
    pub is_dead: bool,
}

/// Whether a node should have replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NodeState {
    /// It may get replicas.
    #[default]
    Active,
    /// All its replicas move away, including pinned ones.
    Draining,
    /// It has no replicas, and is no longer a peer.
    Removed,
}

/// A group's record. The group's own log decides its members; `members` only follows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Group {
    /// Whether it should exist.
    pub state: GroupState,
    /// Distinguishes groups that had this id one after the other.
    pub generation: u64,
    /// Also changes with a forced recovery.
    pub incarnation: Incarnation,
    /// What it replicates.
    pub service: String,
    /// Whether it runs PBFT rather than Raft.
    pub is_pbft: bool,
    /// Its genesis, for as long as a founder may still have to create its replica.
    pub genesis: Option<String>,
    /// How many voters it should have.
    pub replicas: usize,
    /// Its members change only when an operator asks for that.
    pub is_pinned: bool,
    /// It serves all clients, and not only operators. Its own users still apply.
    pub is_public: bool,
    /// The last committed members that a controller has seen.
    pub members: Goal,
    /// The log index of that configuration.
    pub index: Index,
    /// The members that it is moving to.
    pub target: Option<Goal>,
    /// The node that should take over its leadership, once.
    pub next_leader: Option<NodeId>,
    /// Deleted incarnations of this id. Nothing else lets a controller delete a replica.
    pub tombstones: Vec<Incarnation>,
    /// The tenant that it stores. An adopted group has none until it has reported its policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Box<Tenant>>,
    /// The tenant that it stored, whose id is never used again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub purged_tenant: Option<TenantId>,
}

/// Whether a group should exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GroupState {
    /// No controller has seen it with a leader yet.
    Creating,
    /// It may hold data.
    #[default]
    Serving,
    /// Only its tombstones remain.
    Deleted,
}

/// How an operator authenticates.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Operator {
    /// The operator presents a client certificate whose Common Name is the operator's name.
    Certificate,
    /// The operator presents a password. Contains its bcrypt hash.
    Password(String),
    /// Like [`Self::Certificate`], for an operator that only reads the status.
    ReadOnlyCertificate,
    /// Like [`Self::Password`], for an operator that only reads the status.
    ReadOnlyPassword(String),
}

impl Operator {
    /// Returns the hash of the password, or `None` if the operator presents a certificate.
    pub fn password(&self) -> Option<&str> {
        match self {
            Self::Password(hash) | Self::ReadOnlyPassword(hash) => Some(hash),
            Self::Certificate | Self::ReadOnlyCertificate => None,
        }
    }

    /// Returns whether the operator only reads the status.
    pub const fn is_read_only(&self) -> bool {
        matches!(self, Self::ReadOnlyCertificate | Self::ReadOnlyPassword(_))
    }
}

/// Who changed what, and when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuditEntry {
    /// Counts the entries.
    pub number: u64,
    /// Unix time in seconds.
    pub time: u64,
    /// The caller, as the node that took the request identified it.
    pub caller: String,
    /// The change, in words.
    pub change: String,
}

impl Group {
    /// The record of a group that exists already. It is pinned, unless it succeeds one that was not.
    pub(super) fn adopted(replica: &Replica, before: Option<&Self>) -> Self {
        let listed = before.filter(|it| it.is_listed());
        let is_placed_by_hand = ![CATALOG, TENANT].contains(&replica.service.as_str());
        Self {
            generation: replica.generation,
            incarnation: replica.incarnation,
            service: replica.service.clone(),
            is_pbft: replica.is_pbft,
            replicas: replica.goal.voters.len(),
            is_pinned: listed.map_or(is_placed_by_hand, |it| it.is_pinned),
            is_public: listed.is_some_and(|it| it.is_public && it.generation == replica.generation),
            members: replica.goal.clone(),
            index: if replica.is_changing { Index(0) } else { replica.index },
            tombstones: before.map(|it| it.tombstones.clone()).unwrap_or_default(),
            tenant: listed.filter(|_| replica.service == TENANT).and_then(Self::unconfirmed_tenant),
            ..Self::default()
        }
    }

    /// Its tenant, for when the group or the catalog may have gone back in time.
    pub fn unconfirmed_tenant(&self) -> Option<Box<Tenant>> {
        self.tenant.as_deref().map(|it| Box::new(Tenant { effective: 0, ..it.clone() }))
    }

    /// With tombstones for its own incarnation, and for those that were `seen`.
    pub(super) fn deleted(mut self, seen: impl Iterator<Item = Incarnation>) -> Self {
        for incarnation in seen.chain([self.incarnation]) {
            self.tombstones.retain(|it| *it != incarnation);
            self.tombstones.push(incarnation);
        }
        self.tombstones.drain(..self.tombstones.len().saturating_sub(TOMBSTONES_MAX));
        Self { state: GroupState::Deleted, genesis: None, target: None, next_leader: None, ..self }
    }

    /// Whether it is a tenant's group that has not confirmed the recorded policy.
    pub fn awaits_policy(&self) -> bool {
        self.service == TENANT
            && self.is_listed()
            && self.tenant.as_ref().is_none_or(|it| !it.is_effective())
    }

    /// Whether it is a group of the user that is not deleted.
    pub fn is_listed(&self) -> bool {
        self.state != GroupState::Deleted && self.service != CATALOG
    }

    /// Its members once its move is done.
    pub fn planned(&self) -> &Goal {
        self.target.as_ref().unwrap_or(&self.members)
    }

    /// Whether a node is a member, or is about to become one.
    pub fn involves(&self, node: NodeId) -> bool {
        let mut nodes = members(&self.members).chain(members(self.planned()));
        self.state != GroupState::Deleted && nodes.any(|it| it == node)
    }
}

/// Voters and learners.
pub(super) fn members(goal: &Goal) -> impl Iterator<Item = NodeId> {
    goal.voters.iter().chain(goal.learners.iter())
}

pub(super) fn without(set: &NodeSet, node: NodeId) -> NodeSet {
    set.iter().filter(|it| *it != node).collect()
}

impl Intent {
    /// The settings.
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The [cluster version](crate::version).
    pub fn version(&self) -> Release {
        self.settings.version.unwrap_or(Release::PREVIOUS)
    }

    /// All nodes, including removed ones.
    pub const fn nodes(&self) -> &BTreeMap<NodeId, Node> {
        &self.nodes
    }

    /// All groups, including deleted ones and the catalog's own.
    pub const fn groups(&self) -> &BTreeMap<GroupId, Group> {
        &self.groups
    }

    /// The operators by name.
    pub const fn operators(&self) -> &BTreeMap<String, Operator> {
        &self.operators
    }

    /// The audit log, oldest first.
    pub fn audit(&self) -> impl DoubleEndedIterator<Item = &AuditEntry> {
        self.audit.values()
    }

    /// The record that extends the audit log.
    pub fn next_audit(&self, time: u64, caller: String, change: String) -> Record {
        let number = self.audit.last_key_value().map_or(1, |(last, _)| last + 1);
        Record::Audit(AuditEntry { number, time, caller, change })
    }

    /// Whether an operator has asked for the node's removal.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.state != NodeState::Active)
    }

    /// Records from which an equal intent can be built.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let nodes = self.nodes.iter().map(|(id, it)| Record::Node(*id, it.clone()));
        let groups = self.groups.iter().map(|(id, it)| Record::Group(*id, it.clone()));
        let operators = self.operators.clone().into_iter();
        (nodes.chain(groups))
            .chain(operators.map(|(name, it)| Record::Operator(name, Some(it))))
            .chain(self.audit().cloned().map(Record::Audit))
            .chain([Record::Settings(self.settings.clone())])
    }

    /// What a catalog that may have gone back in time must record before its controller acts. Its
    /// plans may be obsolete, and a group that it was creating may have served and been lost since.
    pub fn restored(&self) -> Vec<Record> {
        let groups = self.groups.iter().filter(|(_, it)| it.state != GroupState::Deleted);
        let reset = groups.map(|(id, it)| {
            // The controller adopts the group that stores the catalog now.
            let state = if it.is_listed() { GroupState::Serving } else { GroupState::Deleted };
            let (target, next_leader, index) = (None, None, Index(0));
            let tenant = it.unconfirmed_tenant();
            Record::Group(*id, Group { state, target, next_leader, index, tenant, ..it.clone() })
        });
        let settings = Settings {
            is_paused: true,
            is_restored: true,
            may_lack_tenants: true,
            ..self.settings.clone()
        };
        reset.chain([Record::Settings(settings)]).collect()
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Settings(settings) => self.settings = settings,
            Record::Node(id, node) => _ = self.nodes.insert(id, node),
            Record::Group(id, group) => {
                if let Some(before) = self.groups.remove(&id) {
                    self.count(id, &before, -1);
                }
                self.count(id, &group, 1);
                self.groups.insert(id, group);
            }
            Record::Operator(name, Some(operator)) => _ = self.operators.insert(name, operator),
            Record::Operator(name, None) => _ = self.operators.remove(&name),
            Record::Audit(entry) => {
                self.audit.insert(entry.number, entry);
                if self.audit.len() as u64 > AUDIT_MAX {
                    self.audit.pop_first();
                }
            }
        }
    }

    fn count(&mut self, id: GroupId, group: &Group, change: isize) {
        self.tenants.update(id, group, change > 0);
        if group.is_listed() {
            self.load.add(members(group.planned()), change);
            self.next_leaders.add(group.next_leader, change);
        }
    }
}

impl Extend<Record> for Intent {
    fn extend<I: IntoIterator<Item = Record>>(&mut self, records: I) {
        records.into_iter().for_each(|record| self.apply(record));
    }
}

impl FromIterator<Record> for Intent {
    fn from_iter<I: IntoIterator<Item = Record>>(records: I) -> Self {
        let mut intent = Self::default();
        intent.extend(records);
        intent
    }
}
