//! What the handlers of the admin API have in common.

use crate::error::ApiError;
use axum::Json;
use roadstead_api::types::{ErrorCode, GroupChanged};
use roadstead_spec::{GroupId, Incarnation};

pub(super) type Answer<T> = Result<Json<T>, ApiError>;

/// The group that a part of a path names.
pub fn group_id(text: &str) -> Result<GroupId, ApiError> {
    text.parse().ok().and_then(GroupId::new).ok_or_else(|| {
        ApiError::new(ErrorCode::BadRequest, format!("{text:?} is not a valid group id"))
            .with_hint("a group id is an integer from 0 to 2147483647")
    })
}

pub(super) fn changed(id: GroupId, incarnation: Incarnation) -> GroupChanged {
    GroupChanged { id: id.get(), incarnation: format!("{:016x}", incarnation.0) }
}
