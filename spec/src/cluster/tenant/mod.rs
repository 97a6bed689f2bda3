//! The catalog's part of a [tenant](crate::tenant).
//!
//! The catalog and the tenant's group each hold its policy, and either can go back in time. So a
//! change is recorded only on top of a version that the group has confirmed, and raises it by one.
//! The group accepts only a higher version than its own, which makes each change a
//! compare-and-swap. If that fails, the catalog takes over the group's policy.

mod index;
mod request;
mod upkeep;

pub(super) use index::TenantIndex;
pub use request::{Limit, TenantChange, TenantInputs, TenantRequest, TenantSettings, is_ambiguous};
pub(super) use upkeep::unlisted;
pub use upkeep::{confirm_policy, expire_tenants};

use crate::{
    GroupId,
    tenant::{Fingerprint, Policy, TenantState},
};
use alloc::{string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// The ids of tenants' groups count up from here, far above those that people choose.
pub const FIRST_TENANT_GROUP: GroupId = GroupId::new(1_000_000_001).unwrap();
/// The most certificates that a tenant accepts.
pub const CERTIFICATES_MAX: usize = 32;

/// A tenant's record, within that of its group. Times are Unix time in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tenant {
    /// The policy that its group should have.
    pub policy: Policy,
    /// The version that its group has confirmed, or 0 if that is unknown.
    pub effective: u64,
    /// When it was created, unless the catalog has lost that.
    pub created_at: Option<u64>,
    /// When its deletion was requested.
    pub deleted_at: Option<u64>,
    /// When its data is purged. Without a time, that takes a request.
    pub purge_at: Option<u64>,
    /// One for each of the policy's certificates.
    pub certificates: Vec<Certificate>,
    /// How long its old revisions are kept, in place of the cluster's setting; 0 keeps them until a
    /// client compacts. The nodes propose the compactions, so its group need not know this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_ms: Option<u64>,
}

/// A client certificate. Only the fingerprint decides access; the rest is shown to operators.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Certificate {
    /// The certificate's SHA-256 fingerprint.
    pub fingerprint: Fingerprint,
    /// The certificate's Common Name.
    pub user: Option<String>,
    /// When it expires, as Unix time in seconds.
    pub expires_at: Option<u64>,
}

impl Certificate {
    /// Creates a certificate entry that has only a fingerprint.
    pub const fn new(fingerprint: Fingerprint) -> Self {
        Self { fingerprint, user: None, expires_at: None }
    }
}

impl Tenant {
    /// A tenant whose group has not confirmed this policy yet.
    pub fn new(policy: Policy) -> Self {
        let certificates = policy.certificates.iter().copied().map(Certificate::new).collect();
        let (created_at, deleted_at, purge_at) = (None, None, None);
        Self {
            policy,
            effective: 0,
            created_at,
            deleted_at,
            purge_at,
            certificates,
            history_ms: None,
        }
    }

    /// Whether its group has confirmed the policy.
    pub const fn is_effective(&self) -> bool {
        self.effective == self.policy.version
    }

    /// Whether its deletion has been requested.
    pub fn is_deleted(&self) -> bool {
        self.policy.state == TenantState::Deleted
    }

    /// Whether its group has confirmed the deletion, and so will never serve again.
    pub fn is_sealed(&self) -> bool {
        self.is_deleted() && self.is_effective()
    }

    pub(super) fn set_state(&mut self, state: TenantState) {
        if self.policy.state != state {
            self.policy.state = state;
            self.policy.version = self.policy.version.saturating_add(1);
        }
    }

    /// Brings `certificates` in line with the policy.
    pub(super) fn describe_certificates(&mut self, added: &[Certificate]) {
        let describe = |&fingerprint: &Fingerprint| {
            let mut known = added.iter().chain(&self.certificates);
            let found = known.find(|it| it.fingerprint == fingerprint);
            found.cloned().unwrap_or_else(|| Certificate::new(fingerprint))
        };
        self.certificates = self.policy.certificates.iter().map(describe).collect();
    }
}
