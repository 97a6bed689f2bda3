//! The routes that save a group or the catalog.

use super::{
    api::{Answer, group_id},
    error::ApiError,
    parameters::Parameters,
};
use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, Uri, header},
    response::IntoResponse,
};
use roadstead_api::types::ErrorCode;
use roadstead_backup::{CatalogCopy, Fault};
use roadstead_base::response::{Rejection, Response};
use roadstead_kv::{self as kv, Asker, AuthRequest, Request};
use roadstead_net::tls::ClientName;
use roadstead_node::{
    GroupError, Handle, Saving,
    router::{Scope, Target},
};
use roadstead_shard::Operation;
use roadstead_spec::wire::body::Consistency;
use std::{convert::Infallible, time::Duration};

/// How long a group may take to check a caller.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

fn consistency(uri: &Uri) -> Result<Consistency, ApiError> {
    let mut consistency = Consistency::Linearizable;
    for parameter in Parameters::of(uri).iter() {
        match parameter {
            ("consistency", "linearizable") | ("format", "2") => {}
            ("consistency", "stale") => consistency = Consistency::Stale,
            _ => {
                let error =
                    "invalid query parameter; only consistency=stale and format=2 are supported";
                return Err(ApiError::new(ErrorCode::BadRequest, error));
            }
        }
    }
    Ok(consistency)
}

/// Sends an operator the backup of a local replica.
pub(super) async fn save(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<impl IntoResponse, ApiError> {
    let (consistency, group) = (consistency(&uri)?, group_id(&id)?);
    handle.group(group).await.ok_or(GroupError::NoSuchGroup(group))?;
    download(handle.internal().backups().save(group, consistency).await.map_err(error)?)
}

/// Sends the backup of a `kv` group to a client whom that group treats as root.
pub(super) async fn export(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    client: Option<Extension<ClientName>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<impl IntoResponse, ApiError> {
    let (consistency, group) = (consistency(&uri)?, group_id(&id)?);
    let token = headers.get(header::AUTHORIZATION).and_then(|it| it.to_str().ok());
    let certificate = client.map(|Extension(name)| Asker::Certificate(name.to_string()));
    // Only root may list users.
    let request = Request::Auth(AuthRequest::ListUsers);
    let bytes = match token.map(|it| handle.internal().tokens().asker(None, it)).or(certificate) {
        Some(asker) => request.encode_for(&asker),
        None => request.encode(),
    };
    let mut target = Target::new(group, CHECK_TIMEOUT);
    target.scope = Scope::Proxy;
    let outcome = handle.internal().send(target, Operation::Query { bytes, consistency }).await;
    let answer = match Response::from(outcome) {
        Response::Rejected(Rejection::NoSuchGroup) => {
            return Err(GroupError::NoSuchGroup(group).into());
        }
        response => response.answer().map_err(|why| error(Fault::Transient(why.to_string())))?,
    };
    if kv::tenant::Refusal::of(&answer).is_some() {
        return Err(GroupError::NoSuchGroup(group).into());
    }
    let not_kv =
        || ApiError::new(ErrorCode::BadRequest, format!("group {group} is not a kv group"));
    match kv::decode::<kv::Answer>(&answer) {
        Ok(Ok(kv::Response::Auth(_))) => {}
        Ok(Err(why)) => return Err(ApiError::new(ErrorCode::Forbidden, why.to_string())),
        _ => return Err(not_kv()),
    }
    let saving =
        handle.internal().backups().save_anywhere(group, consistency).await.map_err(error)?;
    // Another service's response may happen to look like consent.
    if saving.export.header.service != roadstead_services::DEFAULT {
        return Err(not_kv());
    }
    download(saving)
}

fn download(saving: Saving) -> Result<impl IntoResponse, ApiError> {
    let no_thread = |error| {
        ApiError::new(ErrorCode::Busy, format!("failed to start the backup thread: {error}"))
    };
    let mut chunks = saving.stream().map_err(no_thread)?;
    let chunks = futures_util::stream::poll_fn(move |cx| {
        chunks.poll_recv(cx).map(|it| it.map(Ok::<_, Infallible>))
    });
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], Body::from_stream(chunks)))
}

/// `null` if the node has no copy of a catalog.
pub(super) async fn catalog(State(handle): State<Handle>) -> Answer<Option<CatalogCopy>> {
    Ok(Json(handle.internal().cluster().catalog_copy().await))
}

pub(super) fn error(fault: Fault) -> ApiError {
    match fault {
        Fault::Transient(why) => ApiError::new(ErrorCode::Unavailable, why),
        Fault::Final(why) => ApiError::new(ErrorCode::BadRequest, why),
        Fault::Unsupported(why) => ApiError::new(ErrorCode::Forbidden, why),
    }
}
