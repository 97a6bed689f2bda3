//! The routes that begin, continue or undo a restore.

use super::{
    api::group_id,
    audit::{Done, DryRun},
    backup::error,
    error::ApiError,
};
use axum::{
    Extension, Json,
    body::to_bytes,
    extract::{Path, State, rejection::JsonRejection},
    response::IntoResponse,
};
use roadstead_api::types::ErrorCode;
use roadstead_backup::{Restorable, Target};
use roadstead_base::restore::{Asked, Message, Order, OrderRequest, Reached, Status};
use roadstead_config::Protocol;
use roadstead_node::{GroupError, Handle, Restoring};

/// The size of the largest piece, whatever `http_body_bytes` is.
const STEP_BYTES_MAX: usize = 1 << 20;

type Body<T> = Result<Json<T>, JsonRejection>;

fn parsed<T>(body: Body<T>) -> Result<T, ApiError> {
    Ok(body.map_err(|it| ApiError::new(ErrorCode::BadRequest, it.body_text()))?.0)
}

pub(super) async fn begin(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    body: Body<Asked>,
) -> Result<impl IntoResponse, ApiError> {
    let Asked { service, begin, check_only } = parsed(body)?;
    let group = Restoring { handle, group: group_id(&id)?, service };
    let progress = if check_only { group.check(&begin).await } else { group.begin(&begin).await };
    Ok((
        check_only.then_some(Extension(DryRun)),
        Extension(Done("load a backup")),
        Json(Reached { progress: progress.map_err(error)? }),
    ))
}

/// Carries the messages of a restore that has begun.
pub(super) async fn step(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    body: axum::body::Body,
) -> Result<impl IntoResponse, ApiError> {
    let malformed =
        || ApiError::new(ErrorCode::BadRequest, "the request body is not a valid restore command");
    let bytes = to_bytes(body, STEP_BYTES_MAX).await.map_err(|_| malformed())?;
    let group = group_id(&id)?;
    let service = handle.group(group).await.ok_or(GroupError::NoSuchGroup(group))?.service;
    let group = Restoring { handle, group, service };
    let status = match Message::decode(&bytes) {
        Some(Message::Status { id }) => group.status(id).await,
        Some(Message::Advance { id }) => group.advance(id).await,
        Some(Message::Piece { .. }) => group.write(bytes).await.map(Status::from),
        _ => return Err(malformed()),
    };
    Ok(Json(status.map_err(error)?))
}

/// Every member of a PBFT group is an operator of the others, so this route must not let one of them
/// collect the consents that replace the group's data.
pub(super) async fn order(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    body: Body<OrderRequest>,
) -> Result<(Extension<Done>, Json<Status>), ApiError> {
    let (request, group) = (parsed(body)?, group_id(&id)?);
    let status = handle.group(group).await.ok_or(GroupError::NoSuchGroup(group))?;
    if Protocol::parse(&status.consensus_protocol) != Some(Protocol::Raft)
        && !matches!(request.order, Order::Begin(_))
    {
        let why = format!(
            "group {group} runs PBFT, so this node's own operator must approve the restore"
        );
        return Err(ApiError::new(ErrorCode::Forbidden, why)
            .with_hint(&format!("use /v1/groups/{group}/restore/approvals")));
    }
    approve(State(handle), Path(id), Ok(Json(request))).await
}

pub(super) async fn approve(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    body: Body<OrderRequest>,
) -> Result<(Extension<Done>, Json<Status>), ApiError> {
    let OrderRequest { service, order } = parsed(body)?;
    let group = Restoring { handle, group: group_id(&id)?, service };
    let status = group.propose(&order).await.map_err(error)?;
    let done = match order {
        Order::Begin(_) => "load a backup",
        Order::Replace { .. } => "replace the data with a backup",
        Order::Undo { .. } if status.is_undone => "undo the last restore",
        Order::Undo { .. } => "reverse the last undo",
        Order::Discard { .. } => "delete the kept data",
    };
    Ok((Extension(Done(done)), Json(status)))
}
