//! The JSON that `/v1/tenants` responds with. Its requests carry
//! [`TenantSettings`](roadstead_spec::cluster::TenantSettings).

use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Certificate, Group,
        health::{Health, TenantUsage},
    },
    tenant::{Limits, TenantId, TenantName, TenantState},
};
use serde::{Deserialize, Serialize};

/// A tenant. Times are Unix time in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TenantInfo {
    /// Its name.
    pub name: TenantName,
    /// Distinguishes it from earlier and later tenants of that name.
    pub id: TenantId,
    /// The group that stores it.
    pub group: GroupId,
    /// Whether it serves clients.
    pub state: TenantState,
    /// Whether its group has confirmed the state and settings shown here.
    pub is_effective: bool,
    /// Whether its data is being erased. The tenant is listed until all nodes have done that.
    pub is_purging: bool,
    /// `raft` or `pbft`.
    pub protocol: String,
    /// How many voters its group should have.
    pub replicas: usize,
    /// Its group's voters and learners.
    pub members: Vec<NodeId>,
    /// The tenant's resource limits.
    pub limits: Limits,
    /// How long its old revisions are kept: 0 until a client compacts, and `None` as set for the
    /// cluster.
    pub history_ms: Option<u64>,
    /// Whether it accepts clients without a certificate.
    pub is_public: bool,
    /// The client certificates that it accepts.
    pub certificates: Vec<Certificate>,
    /// When it was created, if that is known.
    pub created_at: Option<u64>,
    /// When it was deleted.
    pub deleted_at: Option<u64>,
    /// When its data will be purged.
    pub purge_at: Option<u64>,
    /// The tenant's resource usage. This field, `health` and `causes` are set only in responses to
    /// `GET`.
    pub usage: Option<TenantUsage>,
    /// The health of its group.
    pub health: Option<Health>,
    /// The causes of the tenant's health problems, if any.
    #[serde(default)]
    pub causes: Vec<String>,
}

/// The tenant in a group's record.
pub fn describe(id: GroupId, group: &Group) -> Option<TenantInfo> {
    let tenant = group.tenant.as_deref()?;
    Some(TenantInfo {
        name: tenant.policy.name.clone(),
        id: tenant.policy.id,
        group: id,
        state: tenant.policy.state,
        is_effective: tenant.is_effective(),
        is_purging: !group.is_listed(),
        protocol: if group.is_pbft { "pbft" } else { "raft" }.to_owned(),
        replicas: group.replicas,
        members: group.members.voters.iter().chain(group.members.learners.iter()).collect(),
        limits: tenant.policy.limits,
        history_ms: tenant.history_ms,
        is_public: tenant.policy.is_public,
        certificates: tenant.certificates.clone(),
        created_at: tenant.created_at,
        deleted_at: tenant.deleted_at,
        purge_at: tenant.purge_at,
        usage: None,
        health: None,
        causes: Vec::new(),
    })
}

/// Response to `GET /v1/tenants`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantList {
    /// The tenants, sorted by name, including deleted ones that are not purged yet.
    pub tenants: Vec<TenantInfo>,
    /// The parent domain of tenant host names on this node: `NAME.domain` selects the tenant
    /// `NAME`.
    pub domain: Option<String>,
    /// Whether the list comes from this node's cached copy, because the catalog did not respond.
    pub is_stale: bool,
}

/// The response to any request about one tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantResponse {
    /// The tenant, or `None` if the request was to delete a tenant that does not exist.
    pub tenant: Option<TenantInfo>,
    /// Whether the request changed anything. `false` if the tenant was already in the requested
    /// state.
    pub changed: bool,
    /// The parent domain of tenant host names on this node: `NAME.domain` selects the tenant
    /// `NAME`.
    pub domain: Option<String>,
    /// Warnings to show to the operator.
    pub warnings: Vec<String>,
}
