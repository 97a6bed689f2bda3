//! Tells the host names of tenants from those of nodes, which may be in the same domain.

use roadstead_net::{
    port::Tenants,
    tls::{Tenancy, node_of},
};
use roadstead_node::{Handle, NodeOptions};
use roadstead_spec::{
    cluster::NodeState,
    tenant::{Domain, TenantName},
};

/// The names below the tenants' domain. Handlers find it among the extensions of a request.
#[derive(Debug)]
pub struct Hosts {
    handle: Handle,
    /// `[tenants] domain`. Its names select tenants even if the catalog has another domain, so that
    /// the clients who still use them do not reach the default group.
    configured: Option<Domain>,
    /// The configured addresses of this node and its peers.
    addresses: Vec<String>,
    /// `[tls] domain`.
    node_domain: Option<String>,
}

impl Hosts {
    /// For the node with this configuration.
    pub fn new(handle: &Handle, options: &NodeOptions) -> Self {
        let own = options.advertised.as_ref().map(ToString::to_string);
        Self {
            handle: handle.clone(),
            configured: options.tenant_domain.clone(),
            addresses: options.peers.values().cloned().chain(own).collect(),
            node_domain: options.tls.as_ref().map(|it| it.domain.clone()),
        }
    }

    /// `None` if only certificates select tenants.
    pub fn domain(&self) -> Option<Domain> {
        self.handle.internal().shared_settings().tenant_domain
    }

    /// Whether a tenant of this name would have the host name of a node.
    pub fn is_reserved(&self, name: &TenantName) -> bool {
        self.domain().is_some_and(|domain| self.is_node(&format!("{name}.{domain}")))
    }

    /// The part of `host` that names a tenant, if any does.
    pub fn subdomain<'a>(&self, host: &'a str, has_certificate: bool) -> Option<&'a str> {
        let name = self.domain()?.subdomain(host);
        let name = name.or_else(|| self.configured.as_ref()?.subdomain(host))?;
        // If a node takes a tenant's host name, the tenant's clients must not reach the default
        // group. A certificate says by itself where its holder belongs.
        let is_shared = || {
            let name = name.to_ascii_lowercase();
            self.handle.internal().with_catalog(|it| it.intent.tenant(&name).is_some())
                == Some(true)
        };
        (!self.is_node(host) || (!has_certificate && is_shared())).then_some(name)
    }

    fn is_node(&self, host: &str) -> bool {
        let host = host.trim_end_matches('.');
        let has_host = |address: &String| {
            let own = address.rsplit_once(':').map(|(own, _)| own.trim_end_matches('.'));
            own.is_some_and(|own| own.eq_ignore_ascii_case(host))
        };
        let is_listed = self.handle.internal().with_catalog(|catalog| {
            let mut nodes = catalog.intent.nodes().values();
            nodes.any(|it| it.state != NodeState::Removed && has_host(&it.address))
        });
        is_listed == Some(true)
            || self.addresses.iter().any(has_host)
            || self.node_domain.as_ref().is_some_and(|domain| node_of(host, domain).is_some())
    }
}

impl Tenants for Hosts {
    fn tenancy(&self) -> Tenancy {
        if self.handle.internal().has_tenants() {
            Tenancy::Present
        } else if self.handle.has_catalog() {
            Tenancy::Possible
        } else {
            Tenancy::Impossible
        }
    }

    fn is_tenant_host(&self, host: &str, has_certificate: bool) -> bool {
        self.subdomain(host, has_certificate).is_some()
    }
}
