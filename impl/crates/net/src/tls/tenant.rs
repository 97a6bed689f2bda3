//! What a TLS handshake says about tenants.

use roadstead_spec::tenant::{Fingerprint, TenantName};
use std::time::Duration;

/// A certificate with the subject alternative name `URI:roadstead://tenant/NAME`, once or several times.
///
/// Anybody can make one, so it gives access only if the tenant's policy lists its fingerprint. It
/// never identifies a node, an operator or a user of the default group, whoever signed it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TenantCertificate {
    /// The first tenant that the certificate names.
    pub tenant: TenantName,
    /// All tenants that it names, sorted. Among several, the client's host name chooses.
    pub tenants: Vec<TenantName>,
    /// The user inside the tenant: its Common Name, or `root` if it has none.
    pub user: String,
    /// The expiry time, relative to the Unix epoch.
    pub not_after: Duration,
    /// The certificate's fingerprint, which the tenant's policy must list.
    pub fingerprint: Fingerprint,
}

/// The parts of a handshake that can select a tenant. Unlike a [`super::Proof`], they grant nothing.
#[derive(Clone, Debug, Default)]
pub struct Selectors {
    /// It was in date, and the client holds its key.
    pub certificate: Option<TenantCertificate>,
    /// The server name indication (SNI).
    pub server_name: Option<String>,
}

/// Whether a cluster has tenants, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tenancy {
    /// It has no catalog, so tenant certificates fail the handshake.
    Impossible,
    /// This node knows of none, but its copy of the catalog may be stale.
    Possible,
    /// It has some.
    Present,
}
