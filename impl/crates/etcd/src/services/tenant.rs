//! The way of a tenant's call: through its [limits](crate::limits), to the tenant's own services.

use super::{Admitted, Services};
use crate::{
    Share,
    asked::Asked,
    error,
    limits::{Limiter, RENEWAL},
    memory::{self, Call},
    shared::query,
};
use axum::http::{HeaderMap, Request, Response};
use roadstead_base::flow::Account;
use roadstead_kv::{self as kv, Asker, AuthRequest, NodeRequest, UsersVersion};
use roadstead_node::router::Scope;
use roadstead_rt::time::Instant;
use tonic::{Status, body::Body};

/// Admits a call of `call_bytes` before its request is read. Selects its accounts in `share`, and
/// returns the tenant's services.
pub(super) async fn enter(
    share: &mut Share,
    method: &str,
    headers: &HeaderMap,
    call_bytes: usize,
) -> Result<Services, Status> {
    share.select_accounts(method);
    let (Some(tenant), Some(limiter)) = (&share.tenant, &share.limiter) else {
        return Err(error::not_for_tenants());
    };
    let entering = share.account_of(method).acquire(call_bytes).map_err(error::exceeded);
    let _entering = entering.inspect_err(|status| limiter.note_failure(method, status))?;
    let check = async {
        let services = tenant.admit().await?;
        if share.charged().is_none() && Box::pin(services.may_use_allowance(headers, share)).await {
            share.prove();
        }
        Ok(services)
    };
    let services = limiter.enter(method, check).await?;
    // A guest may have shown credentials meanwhile.
    share.select_accounts(method);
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
    let limiter = share.limiter.clone().ok_or_else(error::not_for_tenants)?;
    let note = |status: &Status| limiter.note_failure(method, status);
    let is_charged = share.charged().is_some();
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

impl Services {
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
        limiter.admit(method, request, bytes_max).await
    }

    /// This precedes a guest's call, so that a new connection for each call evades no limit.
    async fn may_use_allowance(&self, headers: &HeaderMap, share: &Share) -> bool {
        self.has_valid_token(headers, share).await || self.needs_no_login().await
    }

    async fn needs_no_login(&self) -> bool {
        let shared = &self.etcd().without_caller().0;
        let Some(tenancy) = &shared.tenancy else { return false };
        let asked = Asked { scope: Scope::Relay, ..Asked::by_this_node() };
        let version = query(NodeRequest::UsersVersion.encode(), true);
        let answered = shared.ask(&asked, tenancy.group, version).await;
        answered.and_then(|it| it.decode::<UsersVersion>()).is_ok_and(|it| !it.enabled)
    }

    async fn has_valid_token(&self, headers: &HeaderMap, share: &Share) -> bool {
        let shared = &self.etcd().0;
        let asked = Asked::of_headers(headers, Some(share.clone()), &shared.policy, Instant::now());
        let Ok(asked) = asked.map(Asked::unshared) else { return false };
        let user = asked.asker.as_deref().and_then(Asker::claimed_user);
        let (Some(user), Ok(group)) = (user, shared.default_group()) else { return false };
        // Every user may read itself.
        let request = kv::Request::Auth(AuthRequest::GetUser(user));
        let answered = shared.query(&asked, group, &request, true).await;
        answered.is_ok_and(|it| it.refusal().is_none())
    }
}
