//! Serves a tenant as a whole etcd. Each of its connections gets services of its own, which its
//! calls reach through the tenant's [limits](crate::limits).

use super::{Admitted, Services, Share};
use crate::{
    asked::{Asked, client_timeout},
    cluster::Dialled,
    connection::Connection,
    error,
    groups::{Groups, query},
    health::{Health, Probe},
    limits::{Limiter, RENEWAL},
    memory::{self, Call},
};
use axum::http::{HeaderMap, Request, Response};
use roadstead_base::flow::Account;
use roadstead_env::rt::time::Instant;
use roadstead_kv::{self as kv, Asker, AuthRequest, NodeRequest, UsersVersion};
use roadstead_net::tls::ClientName;
use roadstead_node::router::Scope;
use roadstead_spec::tenant::{Fingerprint, TenantName};
use std::sync::Arc;
use tonic::{Status, body::Body};

/// The services of one connection to a tenant.
#[derive(Clone, Debug)]
pub(crate) struct Tenant(Services);

impl Tenant {
    /// The services for the next call, unless the catalog rejects the client.
    async fn admit(&self) -> Result<Services, Status> {
        if let Some(admission) = self.0.etcd().groups.admission() {
            admission.admit().await?;
        }
        Ok(self.0.clone())
    }

    /// [`Health::ill`] for the tenant.
    pub(crate) async fn ill(&self, probe: Probe<'_>) -> Option<String> {
        match self.admit().await {
            Ok(services) => Health::new(&services.etcd().groups).ill(probe, true).await,
            Err(why) => Some(why.message().to_owned()),
        }
    }
}

impl Services {
    /// Binds a connection to the tenant that has this name now. `dialled` is the server name that
    /// has selected it, if one has, and the port that the client used.
    ///
    /// # Errors
    /// If the tenant does not admit the client, or cannot be asked.
    pub async fn enter_tenant(
        &self,
        share: &Share,
        name: TenantName,
        certificate: Option<(Fingerprint, ClientName)>,
        dialled: Option<(String, Option<u16>)>,
    ) -> Result<Share, Status> {
        let (certificate, client) = certificate.unzip();
        let (etcd, node) = (self.etcd(), &self.etcd().groups);
        if !node.handle.internal().cluster().await_catalog().await {
            return Err(error::no_catalog());
        }
        let find = || node.find_tenant(&name, certificate);
        let is_listed = |it: &Groups| it.admission().is_none_or(|it| it.check_catalog().is_ok());
        let (groups, policy) = match find().filter(|(groups, _)| is_listed(groups)) {
            Some(found) => found,
            None => {
                let is_current = node.handle.internal().cluster().refresh_catalog().await;
                let Some(found) = find() else { return Err(node.no_tenant(&name, is_current)) };
                if let Some(admission) = found.0.admission() {
                    admission.settle(is_current, false).await?;
                }
                found
            }
        };
        let dialled = dialled.map(|(host, port)| Dialled { host, port });
        let tenant = Some(Tenant(Self::new(&etcd.for_tenant(&groups, dialled))));
        let mut connection =
            etcd.quotas.limit(&node.handle, &share.connection, &policy, certificate);
        connection.client = client;
        Ok(Share { connection, is_admin: false, audit: Arc::clone(&share.audit), tenant })
    }

    /// Why a connection's tenant cannot be served here. A full quota is no reason: it is the same
    /// on every node.
    pub async fn tenant_problem(&self, share: &Share) -> Option<String> {
        share.connection.pace_probe().await;
        share.tenant.as_ref()?.ill(Probe { excluded: &["NOSPACE"], serializable: false }).await
    }
}

/// Admits a call of `call_bytes` before its request is read. Selects its accounts in `share`, and
/// returns the tenant's services.
pub(super) async fn enter(
    share: &mut Share,
    method: &str,
    headers: &HeaderMap,
    call_bytes: usize,
) -> Result<Services, Status> {
    let Share { connection, tenant, .. } = share;
    connection.select_accounts(method);
    let (Some(tenant), Some(limiter)) = (&*tenant, &connection.limiter) else {
        return Err(error::not_for_tenants());
    };
    let entering = connection.account_of(method).acquire(call_bytes).map_err(error::exceeded);
    let _entering = entering.inspect_err(|status| limiter.note_failure(method, status))?;
    let check = async {
        let services = tenant.admit().await?;
        if limiter.is_guest()
            && Box::pin(may_use_allowance(&services.etcd().groups, headers, connection)).await
        {
            limiter.prove();
        }
        Ok(services)
    };
    let services = limiter.enter(method, check).await?;
    // A guest may have shown credentials meanwhile.
    connection.select_accounts(method);
    Ok(services)
}

pub(super) async fn call(
    mut share: Share,
    (service, method): (&str, &str),
    request: Request<Body>,
) -> Result<Admitted, Status> {
    let (call_bytes, (head, body)) = (memory::call_bytes(&request), request.into_parts());
    let services = enter(&mut share, method, &head.headers, call_bytes).await?;
    let request = Request::from_parts(head, body);
    let limiter = share.connection.limiter.clone().ok_or_else(error::not_for_tenants)?;
    let note = |status: &Status| limiter.note_failure(method, status);
    let is_charged = share.connection.charged().is_some();
    let admitted = services.admitted(share, (service, method), request).await;
    let (response, call) = admitted.inspect_err(note)?;
    response.extensions().get().into_iter().for_each(note);
    let (head, body) = response.into_parts();
    let body = match service {
        // The headers of an error must end the stream, or Go's client does not read its status.
        _ if hyper::body::Body::is_end_stream(&body) => body,
        _ if !is_charged || matches!(method, "Watch" | RENEWAL) => body,
        // This service charges its own responses.
        "etcdserverpb.KV" => body,
        _ => limiter.metered(body),
    };
    Ok((Response::from_parts(head, body), call))
}

/// Waits for the rate limit. Streams of requests pass: a watch stream is limited message by
/// message, and renewals never are.
pub(super) async fn throttled(
    limiter: &Limiter,
    (method, account): (&str, &Account),
    request: Request<Body>,
    bytes_max: usize,
) -> Result<Request<Body>, Status> {
    if matches!(method, "Watch" | RENEWAL) {
        return Ok(request);
    }
    // The service charges the message again when it reads it.
    let waiting = Call::empty(account);
    let request = request.map(|it| Body::new(memory::counted(it, waiting.clone(), bytes_max)));
    let timeout = client_timeout(request.headers());
    limiter.admit(method, request, bytes_max, timeout).await
}

/// This precedes a guest's call, so that a new connection for each call evades no limit.
async fn may_use_allowance(
    groups: &Arc<Groups>,
    headers: &HeaderMap,
    connection: &Connection,
) -> bool {
    has_valid_token(groups, headers, connection).await
        || needs_no_login(&groups.without_caller()).await
}

async fn needs_no_login(groups: &Groups) -> bool {
    let Some(tenancy) = &groups.tenancy else { return false };
    let asked = Asked { scope: Scope::Relay, ..Asked::by_this_node() };
    let version = query(NodeRequest::UsersVersion.encode(), true);
    let answered = groups.ask(&asked, tenancy.group, version).await;
    answered.and_then(|it| it.decode::<UsersVersion>()).is_ok_and(|it| !it.enabled)
}

async fn has_valid_token(groups: &Groups, headers: &HeaderMap, connection: &Connection) -> bool {
    let asked =
        Asked::of_headers(headers, Some(connection.clone()), &groups.policy, Instant::now());
    let Ok(asked) = asked.map(Asked::unshared) else { return false };
    let user = asked.asker.as_deref().and_then(Asker::claimed_user);
    let (Some(user), Ok(group)) = (user, groups.default_group()) else { return false };
    // Every user may read itself.
    let request = kv::Request::Auth(AuthRequest::GetUser(user));
    let answered = groups.query(&asked, group, &request, true).await;
    answered.is_ok_and(|it| it.refusal().is_none())
}
