//! TLS on a node's port and in its clients. docs/design/port.md says why it is built this way.

mod error;
mod expiry;
mod options;
mod proof;
mod tenant;

#[cfg(not(feature = "tls"))]
mod absent;
#[cfg(feature = "authority")]
pub mod authority;
#[cfg(feature = "tls")]
mod certificate;
#[cfg(feature = "tls")]
mod client;
#[cfg(feature = "tls")]
mod constraints;
#[cfg(feature = "tls")]
mod credentials;
#[cfg(feature = "tls")]
mod ecdsa;
#[cfg(feature = "tls")]
mod handshake;
#[cfg(feature = "tls")]
mod node;
#[cfg(feature = "tls")]
mod pinned;
#[cfg(feature = "tls")]
mod reload;
#[cfg(feature = "tls")]
mod replacement;
#[cfg(feature = "tls")]
mod revocation;
#[cfg(feature = "tls")]
mod session;
#[cfg(all(test, feature = "authority"))]
mod tests;
#[cfg(feature = "tls")]
mod usable;
#[cfg(feature = "tls")]
mod verifier;

#[cfg(not(feature = "tls"))]
pub use absent::{ClientTls, NodeTls};
#[cfg(feature = "tls")]
pub use client::ClientTls;
pub use error::TlsError;
pub use expiry::Expiry;
#[cfg(feature = "tls")]
pub use node::NodeTls;
pub use options::{DOMAIN, Demands, Protection, TlsOptions};
pub use options::{Policy, Role, node_of};
#[cfg(feature = "tls")]
pub use pinned::InvalidTenantCertificate;
pub use proof::{ClientName, Proof};
pub use tenant::TenantCertificate;
pub use tenant::{Selectors, Tenancy};
#[cfg(feature = "tls")]
pub use usable::check_usable;
