//! The way of a tenant's call: through its [limits](crate::limits), to the tenant's own services.

use super::{Admitted, Services};
use crate::{
    Share,
    asked::{Asked, name_client},
    error,
    limits::{Limiter, RENEWAL},
    memory::{self, Call},
    tenant::Tenant,
};
use axum::http::{Request, Response, Version};
use roadstead_base::flow::Account;
use roadstead_kv::{self as kv, Asker, AuthRequest};
use tonic::{Status, body::Body, metadata::MetadataMap};

pub(super) async fn call(
    tenant: Tenant,
    share: Share,
    (service, method): (&str, &str),
    mut request: Request<Body>,
) -> Result<Admitted, Status> {
    let limiter = share.limiter.clone().ok_or_else(error::not_for_tenants)?;
    let note = |status: &Status| limiter.note_failure(method, status);
    let share = share.for_method(method);
    let entering = Call::open(share.account_of(method), &request).inspect_err(note)?;
    name_client(&mut request);
    let guest = share.charged().is_none().then(|| request.headers().clone());
    let check = async {
        let services = tenant.admit().await?;
        if let Some(headers) = guest
            && Box::pin(services.has_valid_token(MetadataMap::from_headers(headers))).await
        {
            share.prove();
        }
        Ok(services)
    };
    let services = limiter.enter(method, check).await?;
    drop(entering);

    // The JSON gateway needs each message in one piece.
    let (is_grpc, share) = (request.version() == Version::HTTP_2, share.for_method(method));
    let is_charged = share.charged().is_some();
    let admitted = services.admitted(share, (service, method), request).await;
    let (response, (call, answer)) = admitted.inspect_err(note)?;
    response.extensions().get().into_iter().for_each(note);
    let (head, body) = response.into_parts();
    let body = match (service, &answer) {
        // The headers of an error must end the stream, or Go's client does not read its status.
        _ if hyper::body::Body::is_end_stream(&body) => body,
        _ if !is_charged || matches!(method, "Watch" | RENEWAL) => body,
        // This service charges its own responses.
        ("etcdserverpb.KV", Some(answer)) => limiter.encoded(body, answer.bytes(), is_grpc).await?,
        ("etcdserverpb.KV", _) => body,
        _ => limiter.metered(body),
    };
    Ok((Response::from_parts(head, body), (call, answer)))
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
    async fn has_valid_token(&self, metadata: MetadataMap) -> bool {
        let shared = &self.etcd().0;
        let Ok(asked) = Asked::read(&metadata, &shared.policy) else { return false };
        let user = asked.asker.as_deref().and_then(Asker::claimed_user);
        let (Some(user), Ok(group)) = (user, shared.first_group()) else { return false };
        // Every user may read itself.
        let request = kv::Request::Auth(AuthRequest::GetUser(user));
        let answered = shared.query(&asked, group, &request, true).await;
        answered.is_ok_and(|it| it.refusal().is_none())
    }
}
