//! What an operator can ask for a tenant.

use super::Certificate;
use crate::{
    cluster::{Intent, TenantRefusal},
    raft::NodeSet,
    tenant::{Fingerprint, Policy, TenantId, TenantName},
};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use serde::{Deserialize, Deserializer, Serialize};

/// Every JSON parser represents numbers up to this one exactly.
const LIMIT_MAX: u64 = 1 << 53;
const USER_BYTES_MAX: usize = 256;
/// The end of the year 9999, the latest time in X.509.
const EXPIRY_MAX: u64 = 253_402_300_799;

/// An idempotent request about one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TenantRequest {
    /// The tenant's name.
    pub name: TenantName,
    /// Selects among tenants that have had this name; `None` selects the newest. When a tenant is
    /// created, it gets this id.
    pub id: Option<TenantId>,
    /// The change to make.
    pub change: TenantChange,
}

impl TenantRequest {
    /// Creates a request for the newest tenant with this name.
    pub const fn new(name: TenantName, change: TenantChange) -> Self {
        Self { name, id: None, change }
    }
}

/// Whether it may be meant for an earlier tenant of the name, and would destroy the newest.
pub fn is_ambiguous(request: &TenantRequest, intent: &Intent) -> bool {
    matches!(request.change, TenantChange::Purge | TenantChange::Delete { grace_seconds: Some(_) })
        && request.id.is_none()
        && intent.tenants_named(request.name.as_str()).nth(1).is_some()
}

/// The change that a [`TenantRequest`] makes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TenantChange {
    /// Creates the tenant. If it already exists, the request succeeds only if the settings match.
    Create(TenantSettings),
    /// Changes the tenant's settings.
    Set(TenantSettings),
    /// Suspends the tenant, which then rejects all clients.
    Suspend,
    /// Resumes a suspended tenant.
    Resume,
    /// Deletes the tenant, which permanently rejects its clients and frees its name.
    Delete {
        /// How long the data is kept, counted from the first delete request. Defaults to seven
        /// days.
        grace_seconds: Option<u64>,
    },
    /// Deletes the tenant and its data, without a grace period.
    Purge,
}

/// A field of [`Limits`](crate::tenant::Limits).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "described by the fields")]
pub enum Limit {
    QuotaBytes,
    Leases,
    Rate,
    Connections,
    Watches,
}

/// A tenant's settings. Omitted settings keep their current value, or get their default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TenantSettings {
    /// `raft` or `pbft`. It cannot change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    /// How many voters its group has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<usize>,
    /// The nodes to pin a new tenant to, instead of `replicas`.
    #[serde(skip_serializing_if = "NodeSet::is_empty")]
    pub members: NodeSet,
    /// The limits to change. A value of `None` removes the limit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<Limit, Option<u64>>,
    /// How long old revisions are kept; 0 keeps them until a client compacts. `Some(None)` returns
    /// to the cluster's setting.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub history_ms: Option<Option<u64>>,
    /// See [`Policy::is_public`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_public: Option<bool>,
    /// Certificates to add.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    /// Certificates to revoke.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revoke: Vec<Fingerprint>,
}

/// Tells a field that is `null` from one that is omitted.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

impl TenantSettings {
    /// Checks what does not depend on the cluster.
    ///
    /// # Errors
    /// If a value is out of range, or two contradict each other.
    pub fn check(&self) -> Result<(), TenantRefusal> {
        let is_bad_user = |it: &str| it.len() > USER_BYTES_MAX || it.contains(char::is_control);
        let certificates = || self.certificates.iter();
        Err(TenantRefusal::Invalid(
            if self.certificates.len().max(self.revoke.len()) > super::CERTIFICATES_MAX {
                return Err(TenantRefusal::TooManyCertificates);
            } else if !matches!(self.protocol.as_deref(), None | Some("raft" | "pbft")) {
                "the protocol must be raft or pbft"
            } else if self.replicas.is_some() && !self.members.is_empty() {
                "specify either replicas or members, not both"
            } else if self.limits.values().flatten().any(|it| !(1..=LIMIT_MAX).contains(it)) {
                "a limit must be between 1 and 2^53, or unlimited (null in JSON)"
            } else if !matches!(self.history_ms.flatten(), None | Some(0 | 1_000..=LIMIT_MAX)) {
                "the history must be between 1000 and 2^53 milliseconds, or unlimited (0 in JSON)"
            } else if certificates().any(|it| self.revoke.contains(&it.fingerprint)) {
                "a certificate cannot be both added and revoked"
            } else if certificates().any(|it| it.user.as_deref().is_some_and(is_bad_user)) {
                "a certificate's user must have at most 256 bytes, and no control characters"
            } else if certificates().any(|it| it.expires_at > Some(EXPIRY_MAX)) {
                "a certificate's expiry must be a Unix time in seconds"
            } else {
                return Ok(());
            },
        ))
    }

    pub(in crate::cluster) fn is_pbft(&self) -> Option<bool> {
        self.protocol.as_ref().map(|it| it == "pbft")
    }

    pub(in crate::cluster) fn first_policy(&self, name: TenantName, id: TenantId) -> Policy {
        let mut policy = Policy::new(name, id);
        // The quota is etcd's. The others leave room for a large Kubernetes control plane.
        policy.limits.quota_bytes = Some(2 << 30);
        policy.limits.leases = Some(100_000);
        policy.limits.connections = Some(1_000);
        policy.limits.watches = Some(10_000);
        self.applied_to(policy)
    }

    /// Leaves the version as it is.
    pub(in crate::cluster) fn applied_to(&self, mut policy: Policy) -> Policy {
        for (limit, value) in &self.limits {
            *match limit {
                Limit::QuotaBytes => &mut policy.limits.quota_bytes,
                Limit::Leases => &mut policy.limits.leases,
                Limit::Rate => &mut policy.limits.rate,
                Limit::Connections => &mut policy.limits.connections,
                Limit::Watches => &mut policy.limits.watches,
            } = *value;
        }
        policy.is_public = self.is_public.unwrap_or(policy.is_public);
        policy.certificates.extend(self.certificates.iter().map(|it| it.fingerprint));
        policy.certificates.retain(|it| !self.revoke.contains(it));
        policy
    }
}

/// What a decision about a tenant needs from its driver.
pub trait TenantInputs {
    /// Unix time in seconds.
    fn now(&self) -> u64;

    /// A random id, which is the same for all duplicates of a request.
    fn new_id(&self) -> TenantId;

    /// The genesis of a group that begins with this policy, and its
    /// [salt](crate::cluster::NewGroups::salt).
    fn genesis(&self, policy: &Policy) -> (String, u128);
}
