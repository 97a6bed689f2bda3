//! Keeps tenants away from the port's frames. They may speak only HTTP.

use super::{Port, inner::Inner};
use crate::tls::{Proof, Protection, Selectors, Tenancy};
use std::sync::Arc;

/// What the port needs to know about a cluster's tenants.
pub trait Tenants {
    /// Whether there are any.
    fn tenancy(&self) -> Tenancy;

    /// Whether a client that dials `host` asks for a tenant, which need not exist.
    fn is_tenant_host(&self, host: &str, has_certificate: bool) -> bool;
}

impl Port {
    /// Without this, the port rejects tenant certificates. A second call does nothing.
    pub fn serve_tenants(&self, tenants: Arc<dyn Tenants>) {
        let _ = self.inner.tenants.set(tenants);
    }
}

impl Inner {
    pub(super) fn tenancy(&self) -> Tenancy {
        self.tenants.get().map_or(Tenancy::Impossible, |it| it.tenancy())
    }

    pub(super) fn is_tenant(&self, proof: &Proof, selectors: &Selectors) -> bool {
        // No name may cut nodes off from each other.
        let host = selectors.server_name.as_ref().filter(|_| proof.nodes.is_empty());
        selectors.certificate.is_some()
            || self.tenants.get().zip(host).is_some_and(|(tenants, host)| {
                tenants.is_tenant_host(host, proof.protection == Protection::Certificate)
            })
    }
}
