//! Finds the tenant that a request selects, and checks that tenants may make the request.

use super::{Access, Remote, Row};
use axum::http::{Request, header};
use roadstead_http::refusal::Refusal;
use roadstead_net::{access::is_for_tenants, tls::Protection};
use roadstead_spec::{
    tenant::{Certified, Denial, TenantName, select},
    version::Release,
};

/// The headers with which other clients choose a group.
const GROUP_HEADERS: [&str; 2] = ["roadstead-group", "grpc-metadata-roadstead-group"];

impl Access {
    /// The tenant that the certificate or a host names. It need not exist.
    pub(crate) fn select<B>(
        &self,
        remote: &Remote,
        request: &Request<B>,
    ) -> Result<Option<TenantName>, Refusal> {
        let certified = match &remote.selectors.certificate {
            Some(certificate) => Certified::Tenants(&certificate.tenants),
            None if self.hosts.domain().is_none() => return Ok(None),
            None if remote.proof.protection == Protection::Certificate => Certified::Cluster,
            None => Certified::Nobody,
        };
        if request.headers().get_all(header::HOST).iter().any(|it| it.to_str().is_err()) {
            return Err(Refusal::Tenant(Denial::InvalidName));
        }
        let subdomain = |host| self.hosts.subdomain(host, certified != Certified::Nobody);
        select(certified, hosts(remote, request).filter_map(subdomain)).map_err(Refusal::Tenant)
    }

    /// Like [`Self::admit`], for a request that selects a tenant. Its credentials are checked later.
    pub(crate) fn admit_tenant<B>(
        &self,
        remote: &Remote,
        request: &Request<B>,
        is_grpc: bool,
    ) -> Result<(), Refusal> {
        let Row { path, rule, .. } = self.row(remote, request, is_grpc)?;
        if !is_for_tenants(path, rule) {
            return Err(Refusal::NotForTenants);
        }
        let given = remote.proof.protection;
        // The tenant's own policy says whether its clients need a certificate. Below this cluster
        // version, it would take a password in place of one.
        let is_current = || {
            self.handle.internal().with_catalog(|it| it.intent.version()) == Some(Release::CURRENT)
        };
        if given < remote.terms.demands.clients
            && remote.selectors.certificate.is_none()
            && !(given == Protection::Tls && is_current())
        {
            return Err(Refusal::Unprotected { key: "clients", given });
        }
        if GROUP_HEADERS.iter().any(|it| request.headers().contains_key(*it)) {
            return Err(Refusal::GroupOfTenant);
        }
        Ok(())
    }

    /// The tenant's host name if the client has dialled it, with the port if the authority has that
    /// host too. The member list must lead back to it.
    #[cfg(feature = "etcd")]
    pub(crate) fn dialled<B>(
        &self,
        remote: &Remote,
        request: &Request<B>,
        tenant: &TenantName,
    ) -> Option<(String, Option<u16>)> {
        let own = format!("{tenant}.{}", self.hosts.domain()?);
        let is_own = |host: &str| host.trim_end_matches('.').eq_ignore_ascii_case(&own);
        let default = if remote.proof.protection == Protection::Plain { 80 } else { 443 };
        let port = super::browser::host(request)
            .and_then(|it| it.parse::<axum::http::uri::Authority>().ok())
            .filter(|it| is_own(it.host()))
            .map(|it| it.port_u16().unwrap_or(default));
        let is_dialled = hosts(remote, request).any(is_own);
        is_dialled.then_some((own, port))
    }
}

/// Every host that a request names, without ports.
fn hosts<'a, B>(remote: &'a Remote, request: &'a Request<B>) -> impl Iterator<Item = &'a str> {
    let headers = request.headers().get_all(header::HOST).into_iter();
    headers
        .filter_map(|it| it.to_str().ok()?.split(':').next())
        .chain(request.uri().host())
        .chain(remote.selectors.server_name.as_deref())
}
