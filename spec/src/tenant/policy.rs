//! Who may use a tenant, and within which limits.

use super::{Fingerprint, TenantId, TenantName};
use crate::version::Release;
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// Whether a tenant serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TenantState {
    /// It serves clients.
    Serving,
    /// It rejects all clients until it is resumed.
    Suspended,
    /// The tenant permanently rejects clients. Operators can back up its data until it is purged.
    Deleted,
}

/// A tenant's resource limits. Where a field is `None`, only the node's own limits apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Limits {
    /// The storage quota in bytes, which covers keys and values with their history, leases, and
    /// users.
    pub quota_bytes: Option<u64>,
    /// The maximum number of leases.
    pub leases: Option<u64>,
    /// The maximum number of requests per second on each node.
    pub rate: Option<u64>,
    /// The maximum number of connections on each node.
    pub connections: Option<u64>,
    /// The maximum number of watches on each node.
    pub watches: Option<u64>,
}

/// A tenant's settings. The catalog has the wanted version, and the tenant's log the effective one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Policy {
    /// The tenant's name.
    pub name: TenantName,
    /// The tenant's id.
    pub id: TenantId,
    /// Grows with each change.
    pub version: u64,
    /// Whether it serves clients.
    pub state: TenantState,
    /// What it may use.
    pub limits: Limits,
    /// The client certificates that it accepts.
    pub certificates: BTreeSet<Fingerprint>,
    /// It accepts clients without a certificate.
    pub is_public: bool,
}

/// What a node has established about a client. It travels with each of the client's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Caller {
    /// The tenant that the connection has selected.
    pub tenant: TenantId,
    /// What the client has presented.
    pub credential: Credential,
}

/// What a client has presented. The order of the variants is part of the stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Credential {
    /// No certificate, as release 0.4 writes it. That release let a password stand in for the
    /// certificate of a private tenant, and every member must apply such an entry alike.
    NoneIn04,
    /// The certificate whose key the client holds.
    Certificate(Fingerprint),
    /// No certificate.
    None,
}

impl Caller {
    /// A client of `tenant`.
    pub const fn new(tenant: TenantId, certificate: Option<Fingerprint>) -> Self {
        let credential = match certificate {
            Some(certificate) => Credential::Certificate(certificate),
            None => Credential::None,
        };
        Self { tenant, credential }
    }

    /// The same client, as all members can read it at this cluster version.
    #[must_use]
    pub fn at(self, version: Release) -> Self {
        match self.credential {
            Credential::None if version < Release::CURRENT => {
                Self { credential: Credential::NoneIn04, ..self }
            }
            _ => self,
        }
    }
}

/// Why a client may not use a tenant. The order of the variants is part of the stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Denial {
    /// One message for several causes, so that strangers cannot probe for names.
    #[error(
        "the tenant does not exist, or does not accept these credentials; check its name, and ask \
         your operator for a current certificate"
    )]
    Unknown,
    #[error("the tenant is suspended; ask your operator to resume it")]
    Suspended,
    #[error("the tenant has been deleted")]
    Deleted,
    #[error("the client certificate and the server name do not name the same tenant")]
    Mismatch,
    #[error("the tenant name in the client certificate or server name is not a DNS label")]
    InvalidName,
    #[error(
        "the client certificate is for several tenants; connect to the host name of one of them"
    )]
    Ambiguous,
}

impl Policy {
    /// The first policy of a tenant. It has no limits, and accepts no certificate.
    pub fn new(name: TenantName, id: TenantId) -> Self {
        let (limits, certificates) = Default::default();
        let state = TenantState::Serving;
        Self { name, id, version: 1, state, limits, certificates, is_public: false }
    }

    /// Whether a request may reach the tenant's data. The tenant's users are checked next.
    /// `is_auth_enabled` matters only for [`Credential::NoneIn04`].
    ///
    /// # Errors
    /// If the caller is a stranger, or the tenant does not serve.
    pub fn admit(&self, caller: &Caller, is_auth_enabled: bool) -> Result<(), Denial> {
        let is_accepted = match &caller.credential {
            Credential::Certificate(certificate) => self.certificates.contains(certificate),
            Credential::None => self.is_public,
            Credential::NoneIn04 => self.is_public || is_auth_enabled,
        };
        match self.state {
            _ if caller.tenant != self.id || !is_accepted => Err(Denial::Unknown),
            TenantState::Serving => Ok(()),
            TenantState::Suspended => Err(Denial::Suspended),
            TenantState::Deleted => Err(Denial::Deleted),
        }
    }

    /// Whether a group with this policy accepts `next` in its place. Deletion is final, because
    /// another group may have taken over the name.
    pub fn accepts(&self, next: &Self) -> bool {
        (next.id, &next.name) == (self.id, &self.name)
            && next.version > self.version
            && self.state != TenantState::Deleted
    }
}
