//! Admin API handlers for membership changes, recovery from quorum loss, addresses and priorities.

use super::{
    api::{Answer, changed, group_id},
    error::ApiError,
};
use axum::{
    Json,
    extract::{Path, State, rejection::JsonRejection},
};
use roadstead_api::types::{
    Approval, Approvals, ErrorCode, GroupChanged, MembersChange, NodeAddress, NodePriority,
};
use roadstead_base::settings::HostPort;
use roadstead_node::{Handle, NotApproved};
use roadstead_spec::{GroupId, Index, NodeId};

fn bad(why: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, why.to_string())
}

/// Answers when the goal is committed.
pub(super) async fn change(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    change: Result<Json<MembersChange>, JsonRejection>,
) -> Answer<MembersChange> {
    let change = change.map_err(|rejection| bad(rejection.body_text()))?;
    handle.change_members(group_id(&id)?, Index(change.on), &change.goal()).await?;
    Ok(change)
}

pub(super) async fn approvals(
    State(handle): State<Handle>,
    Path(id): Path<String>,
) -> Answer<Approvals> {
    let id = group_id(&id)?;
    handle.approvals(id).await.map(Json).map_err(|why| not_approved(id, &why))
}

/// Answers when this node's approval is durable.
pub(super) async fn approve(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    asked: Result<Json<Approval>, JsonRejection>,
) -> Answer<Approvals> {
    let (id, Json(asked)) =
        (group_id(&id)?, asked.map_err(|rejection| bad(rejection.body_text()))?);
    handle.approve_members(id, asked).await.map(Json).map_err(|why| not_approved(id, &why))
}

fn not_approved(group: GroupId, why: &NotApproved) -> ApiError {
    let code = match why {
        NotApproved::NotHere => ErrorCode::Unavailable,
        NotApproved::AnotherChange(_) | NotApproved::Released(_) => ErrorCode::Busy,
        NotApproved::NotStored => ErrorCode::OutcomeUnknown,
        _ => ErrorCode::BadRequest,
    };
    ApiError::new(code, format!("group {group}: {why}"))
}

pub(super) async fn recover(
    State(handle): State<Handle>,
    Path(id): Path<String>,
) -> Answer<GroupChanged> {
    let id = group_id(&id)?;
    Ok(Json(changed(id, handle.recover(id).await?)))
}

pub(super) async fn priority(
    State(handle): State<Handle>,
    asked: Result<Json<NodePriority>, JsonRejection>,
) -> Answer<NodePriority> {
    let asked = asked.map_err(|rejection| bad(rejection.body_text()))?;
    let group = asked.group.map(|id| group_id(&id.to_string())).transpose()?;
    handle.set_priority(group, asked.priority).await?;
    Ok(asked)
}

pub(super) async fn address(
    State(handle): State<Handle>,
    asked: Result<Json<NodeAddress>, JsonRejection>,
) -> Answer<NodeAddress> {
    let asked = asked.map_err(|rejection| bad(rejection.body_text()))?;
    let address = asked.addr.as_deref().map(str::parse::<HostPort>).transpose().map_err(bad)?;
    if !NodeId(asked.node).is_valid() {
        return Err(bad(format!("{} is not a valid node id", asked.node)));
    }
    if address.is_none()
        && let Some(group) =
            handle.groups().await.iter().find(|it| it.everybody().contains(&asked.node))
    {
        return Err(bad(format!(
            "node {} is a member of group {}; remove it from that group first",
            asked.node, group.id
        )));
    }
    if !handle.set_address(NodeId(asked.node), address).await {
        return Err(ApiError::new(
            ErrorCode::Busy,
            "failed to store the address: the node's address table is full, or the node is \
             shutting down",
        ));
    }
    Ok(asked)
}
