//! The JSON of `GET /v1/cluster`: the whole cluster as one node finds it. The console and
//! `roadstead top` show it. Fields are only ever added. A group's rates, latency, lag and flags
//! are left out if they are 0 or false, and its size if it is unknown.

use crate::tenants::TenantInfo;
pub use roadstead_spec::cluster::health::{Health, TenantData, TenantLoad, TenantUsage};
use roadstead_spec::{
    cluster::health::Verdict,
    tenant::{Limits, TenantName, TenantState},
};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap};

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Answer of `GET /v1/cluster`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overview {
    /// The node that answers.
    pub node: u32,
    /// How often to ask at most, so that it costs the nodes little.
    pub interval_seconds: f64,
    /// The worst of all groups; at best `degraded` while there are problems.
    pub health: Health,
    /// What is wrong, the worst first.
    pub problems: Vec<Problem>,
    /// What an operator should know, although it does not affect `health`.
    pub notices: Vec<Problem>,
    /// Ascending by id.
    pub nodes: Vec<NodeRow>,
    /// Ascending by id.
    pub groups: Vec<GroupRow>,
    /// The worst first.
    pub tenants: Vec<TenantRow>,
    /// The newest first.
    pub events: Vec<EventRow>,
    /// To replicas that are catching up, by sender.
    pub transfers: Vec<crate::types::TransferStatus>,
    /// Dead or draining nodes whose replicas are being rebuilt elsewhere.
    pub evacuations: Vec<EvacuationRow>,
    /// What the controller still has to do.
    pub waiting: Vec<WaitRow>,
}

/// A node that the controller is emptying.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EvacuationRow {
    /// Its id.
    pub node: u32,
    /// How many groups are left to move.
    pub groups: usize,
}

/// Groups that wait for the same thing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitRow {
    /// What each waits for.
    pub text: String,
    /// The controller cannot go on by itself.
    pub blocked: bool,
    /// How many there are.
    pub groups: usize,
}

/// Something that an operator should look at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// Whether clients fail, or data is in danger.
    pub critical: bool,
    /// The name of its cause, for programs.
    pub cause: String,
    /// How many groups it affects; 1 if it is not about groups.
    pub count: usize,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub advice: String,
    /// The first of the groups that it is about.
    pub groups: Vec<i32>,
    /// The tenants among `groups`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tenants: BTreeMap<i32, TenantName>,
}

/// Whether a node has answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It has.
    #[default]
    Up,
    /// It has not, but some node is connected with it.
    Unknown,
    /// No node that has answered is connected with it.
    Down,
}

/// A node. Unless it is up, the figures are those of its last answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "docs/reference/admin-api.md has the fields")]
pub struct NodeRow {
    pub id: u32,
    pub addr: String,
    pub state: NodeState,
    /// Why it is not up.
    pub reason: Option<String>,
    /// Of its last answer; `None`: there is none, and the figures mean nothing.
    pub age_seconds: Option<f64>,
    pub zone: Option<String>,
    pub version: String,
    pub uptime_seconds: f64,
    pub groups: u64,
    pub leading: u64,
    pub writes_per_second: f32,
    pub reads_per_second: f32,
    pub disk_bytes: u64,
    pub disk_free_bytes: u64,
    pub sync_seconds_p50: f64,
    pub sync_seconds_p99: f64,
}

/// A group, as its members that have answered show it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "docs/reference/admin-api.md has the fields")]
pub struct GroupRow {
    pub id: i32,
    #[serde(skip_serializing_if = "is_default")]
    pub tenant: Option<TenantName>,
    pub health: Health,
    pub leader: Option<u32>,
    /// The voters.
    pub members: Vec<u32>,
    #[serde(skip_serializing_if = "is_default")]
    pub writes_per_second: f32,
    #[serde(skip_serializing_if = "is_default")]
    pub reads_per_second: f32,
    /// Mean time of those requests.
    #[serde(skip_serializing_if = "is_default")]
    pub latency_seconds: f32,
    /// Committed entries that the slowest member has not applied.
    #[serde(skip_serializing_if = "is_default")]
    pub lag: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub keys: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub bytes: Option<u64>,
    /// Its own `NOSPACE` alarm is active.
    #[serde(skip_serializing_if = "is_default")]
    pub no_space: bool,
    /// A voter has not reported, so `lag` is only a lower bound.
    #[serde(skip_serializing_if = "is_default")]
    pub partial: bool,
    /// No member has answered, so this is from an earlier answer or from the catalog.
    #[serde(skip_serializing_if = "is_default")]
    pub stale: bool,
}

/// A tenant, with its usage and its limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "docs/reference/status.md has the fields")]
pub struct TenantRow {
    pub name: TenantName,
    pub group: i32,
    pub state: TenantState,
    /// That of its group.
    pub health: Health,
    pub limits: Limits,
    pub usage: TenantUsage,
    /// The names of the notices about it.
    pub causes: Vec<String>,
}

impl TenantRow {
    /// All tenants, the worst first.
    pub fn all(verdict: &Verdict) -> Vec<Self> {
        let mut rows = Vec::from_iter(verdict.tenants.iter().map(|(id, it)| Self {
            name: it.name.clone(),
            group: id.get(),
            state: it.state,
            health: verdict.groups.get(id).map_or(Health::Unknown, |group| group.health),
            limits: it.limits,
            usage: it.usage,
            causes: it.causes.iter().map(|cause| cause.name().to_owned()).collect(),
        }));
        rows.sort_by_cached_key(|it| (Reverse(it.urgency()), it.name.clone()));
        rows
    }

    /// One lost node degrades most tenants, and must not bury those whose requests fail.
    fn urgency(&self) -> impl Ord + use<> {
        let is_limited =
            self.usage.total.throttled || self.usage.data.is_some_and(|it| it.no_space);
        (
            self.state != TenantState::Deleted,
            self.health.max(Health::Degraded),
            self.state == TenantState::Serving && is_limited,
            !self.causes.is_empty(),
            self.health,
            self.usage.percent_of(&self.limits),
            self.usage.total.requests_per_second,
        )
    }
}

impl From<&TenantInfo> for TenantRow {
    fn from(it: &TenantInfo) -> Self {
        Self {
            name: it.name.clone(),
            group: it.group.get(),
            state: it.state,
            health: it.health.unwrap_or(Health::Unknown),
            limits: it.limits,
            usage: it.usage.unwrap_or_default(),
            causes: it.causes.clone(),
        }
    }
}

/// Something that has happened on a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct EventRow {
    /// How long ago.
    pub age_seconds: f64,
    /// Where.
    pub node: u32,
    /// `start`, `peer`, `leader`, `members` or `alarm`.
    pub kind: String,
    /// In words.
    pub text: String,
    /// The first of the groups that it is about.
    pub groups: Vec<i32>,
}

/// Answer of `GET /v1/cluster/groups/ID`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[allow(missing_docs, reason = "docs/reference/admin-api.md has the fields")]
pub struct GroupDetail {
    #[serde(flatten)]
    pub row: GroupRow,
    pub service: String,
    pub consensus_protocol: &'static str,
    pub generation: u64,
    pub epoch: u64,
    pub commit: u64,
    /// The worst that is wrong with it.
    pub problem: Option<Problem>,
    /// All that is wrong with it, in words and commands that name no other group.
    pub problems: Vec<Problem>,
    pub notices: Vec<Problem>,
    /// Voters, then learners.
    pub replicas: Vec<ReplicaRow>,
    /// The newest first.
    pub elections: Vec<Election>,
}

/// A leader that a member of a group has seen. Nodes send it to each other in postcard.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Election {
    /// How long ago the member learned of it.
    pub age_seconds: f64,
    /// The leader's node.
    pub leader: u32,
    /// Raft's term, PBFT's view.
    pub epoch: u64,
}

impl Election {
    /// How many are kept of each group.
    pub const KEPT: usize = 8;
}

/// A member of a group. Without its answer it has no figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[allow(missing_docs, reason = "docs/reference/admin-api.md has the fields")]
pub struct ReplicaRow {
    pub node: u32,
    /// `leader`, `follower` or `learner`.
    pub role: &'static str,
    /// `running`, `down`, `unknown`, `absent`, or why it applies nothing new.
    pub state: &'static str,
    /// What is wrong with it, and what to do.
    pub reason: Option<String>,
    pub epoch: Option<u64>,
    pub commit: Option<u64>,
    pub applied: Option<u64>,
    pub lag: Option<u64>,
}
