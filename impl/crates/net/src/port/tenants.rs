//! Keeps tenants away from the port's frames. They may speak only HTTP.

use super::{Port, inner::Inner, slots::Slots};
use crate::tls::{Proof, Protection, Selectors, Tenancy};
use std::sync::Arc;

/// What the port needs to know about a cluster's tenants.
pub trait Tenants {
    /// Whether there are any.
    fn tenancy(&self) -> Tenancy;

    /// Whether a client that dials `host` asks for a tenant, which need not exist.
    fn is_tenant_host(&self, host: &str, has_certificate: bool) -> bool;
}

/// Shows other threads how many connections the port can spare.
#[derive(Debug)]
pub struct SpareConnections(Arc<Slots>);

impl SpareConnections {
    /// The connections that clients can still open, without those reserved for tenants with few.
    pub fn count(&self) -> usize {
        self.0.spare()
    }
}

impl Port {
    /// What tenants divide among themselves.
    pub fn spare_connections(&self) -> SpareConnections {
        SpareConnections(Arc::clone(&self.inner.slots))
    }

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
