//! Serves the requests of a connection that has selected a tenant.

use super::{Answering, Body, Interface, Visited};
use axum::http::{Request, Response};
use hyper::body::Incoming;
use roadstead_etcd::{self as etcd, Share};
use roadstead_http::{health::TenantHealth, refusal::Refusal};
use roadstead_net::tls::ClientName;
use roadstead_spec::tenant::TenantName;
use std::rc::Rc;

/// Ties a connection to the first tenant that accepts it. If another tenant takes over the name,
/// the connection does not follow.
pub(super) struct Binding {
    name: TenantName,
    pub(super) share: Share,
}

impl Visited {
    pub(super) fn serve_tenant(
        self: &Rc<Self>,
        name: TenantName,
        interface: Interface,
        mut request: Request<Incoming>,
    ) -> Answering {
        let visited = Rc::clone(self);
        Box::pin(async move {
            let binding = match visited.tenant.get() {
                Some(binding) => binding,
                None => match Box::pin(visited.bind(&name, interface, &request)).await {
                    Ok(binding) => binding,
                    Err(refusal) => return Ok(refusal),
                },
            };
            if binding.name != name {
                return Ok(interface.refuse(Refusal::OtherTenant));
            }
            let path = request.uri().path();
            if path.starts_with("/readyz") {
                let problem = Box::pin(visited.front.grpc.tenant_problem(&binding.share)).await;
                request.extensions_mut().insert(TenantHealth(problem));
            } else if path.starts_with("/livez") {
                request.extensions_mut().insert(TenantHealth(None));
            }
            let response = visited.dispatched(interface, request, binding.share.clone()).await;
            if binding.share.is_surplus() {
                visited.dismissal.notify_one();
            }
            response
        })
    }

    /// Concurrent first requests take turns, so that the connection counts once against the limit.
    async fn bind(
        &self,
        name: &TenantName,
        interface: Interface,
        request: &Request<Incoming>,
    ) -> Result<&Binding, Response<Body>> {
        let _call = self.front.node.internal().begin_call();
        let _memory = self.share.wait(request).map_err(|_| interface.refuse(Refusal::Busy))?;
        let certificate = self.remote.selectors.certificate.as_ref();
        let enter = || async {
            let dialled = self.front.access.dialled(&self.remote, request, name);
            let proven =
                certificate.map(|it| (it.fingerprint, ClientName(it.user.as_str().into())));
            let share = self.front.grpc.enter_tenant(&self.share, name.clone(), proven, dialled);
            share.await.map(|share| Binding { name: name.clone(), share })
        };
        self.tenant.get_or_try_init(enter).await.map_err(|status| match interface {
            Interface::Grpc => status.into_http(),
            Interface::EtcdJson | Interface::Other => etcd::json_error(&status).map(Body::new),
        })
    }
}
