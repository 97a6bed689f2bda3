//! Admin API handlers of a node that follows a NuRaft cluster.

use super::{api::Answer, error::ApiError};
use axum::{
    Json,
    extract::{State, rejection::JsonRejection},
};
use roadstead_api::types::{ErrorCode, NuRaftStatus, TakeOver};
use roadstead_node::{Handle, nuraft::NuRaftError};

impl From<NuRaftError> for ApiError {
    fn from(error: NuRaftError) -> Self {
        let code = match error {
            NuRaftError::Unavailable(_) => ErrorCode::Unavailable,
            _ => ErrorCode::BadRequest,
        };
        Self::new(code, error.to_string())
    }
}

pub(super) async fn status(State(handle): State<Handle>) -> Answer<NuRaftStatus> {
    Ok(Json(handle.nuraft_status().await?))
}

pub(super) async fn take_over(
    State(handle): State<Handle>,
    asked: Result<Json<TakeOver>, JsonRejection>,
) -> Answer<NuRaftStatus> {
    let asked = asked.map_err(|it| ApiError::new(ErrorCode::BadRequest, it.body_text()))?;
    Ok(Json(handle.take_over(asked.last_index).await?))
}
