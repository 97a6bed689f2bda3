//! TLS on a node's port: the requirements for each kind of connection, mutual TLS (mTLS), and
//! certificate reloading.
//!
//! A node's certificate names the node ([`TlsOptions::node_name`]), a client's certificate its user
//! ([`ClientName`]). docs/operate/tls.md says how to turn it on and what it protects.
//!
//! Without the cargo feature `tls`, the types exist, but loading certificates fails with
//! [`TlsError::NotBuilt`].

#[cfg(feature = "tls")]
#[doc(inline)]
pub use roadstead_net::tls::InvalidTenantCertificate;
#[doc(inline)]
pub use roadstead_net::tls::{
    ClientName, ClientTls, DOMAIN, Demands, Policy, Protection, Role, TenantCertificate, TlsError,
    TlsOptions,
};
