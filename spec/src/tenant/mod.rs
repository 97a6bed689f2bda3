//! Tenants: whole key-value stores that the connection selects (`docs/design/tenants.md`).
//!
//! A node [`select`]s a tenant by name, and finds its group in its copy of the catalog. That copy
//! may be stale, so the group checks each request again, against the [`Policy`] in its own log.

mod ids;
mod knowledge;
mod name;
mod policy;
mod selection;

pub use ids::{Fingerprint, InvalidHex, TenantId};
pub use knowledge::{CONFIRMATION_AGE_MAX, Doubt, Verdict, is_confirmed};
pub use name::{InvalidName, TenantName};
pub use policy::{Caller, Credential, Denial, Limits, Policy, TenantState};
pub use selection::{Certified, Domain, InvalidDomain, select};

/// The service name of a tenant's group. Its genesis is its first [`Policy`], as JSON.
pub const TENANT: &str = "roadstead.tenant";
