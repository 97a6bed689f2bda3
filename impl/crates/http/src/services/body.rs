//! The bodies of requests and responses, charged to the request's memory.

use super::Host;
use crate::error::ApiError;
use axum::{
    body::Body,
    http::header,
    response::{IntoResponse, Response},
};
use http_body_util::BodyExt;
use roadstead_api::types::ErrorCode;
use roadstead_service_api::group::{Group, Unserved, parsed_bytes};
use serde::Serialize;
use std::sync::Arc;

/// Reads the request's body.
pub(super) async fn read(host: &Host, group: &Group, mut body: Body) -> Result<Vec<u8>, ApiError> {
    let bad = |why: String| ApiError::new(ErrorCode::BadRequest, why);
    let (mut bytes, most) = (Vec::new(), host.body_bytes_max);
    let read = async {
        while let Some(frame) = body.frame().await {
            let data =
                frame.map_err(|error| bad(error.to_string()))?.into_data().unwrap_or_default();
            if bytes.len() + data.len() > most {
                return Err(bad(format!(
                    "the request is larger than limits.http_body_bytes ({most})"
                )));
            }
            group.spend(parsed_bytes(&data))?;
            bytes.extend_from_slice(&data);
        }
        Ok(bytes)
    };
    let read = roadstead_env::rt::time::timeout(host.read_timeout, read).await;
    read.map_err(|_| bad("timed out reading the request body".to_owned()))?
}

/// The answer counts until its last byte has left.
pub(super) fn respond(group: &Group, answer: &impl Serialize) -> Result<Response, ApiError> {
    let text = serde_json::to_vec(answer)
        .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
    group.renew();
    let body = Arc::new(group.hold(text.len())?).attach(text);
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

impl From<Unserved> for ApiError {
    fn from(why: Unserved) -> Self {
        Self::new(ErrorCode::Busy, why.to_string())
    }
}
