//! Charges request bodies and large responses of the admin API to one quota. Each is bounded by
//! itself, but thousands may arrive slowly, or stay unread.

use super::error::ApiError;
use axum::{
    body::{Body, HttpBody, to_bytes},
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use roadstead_api::types::ErrorCode;
use roadstead_base::flow::AtomicQuota;
use std::sync::Arc;

/// Smaller bodies are not charged, so that an operator can act while the quota is used up.
const UNCHARGED_BYTES: usize = 16 << 10;

/// The middleware. Its state is the quota and the limit of one request body.
pub(super) async fn charge(
    State((quota, body_bytes_max)): State<(AtomicQuota, usize)>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let acquire = |bytes: usize| {
        let permit = (bytes > UNCHARGED_BYTES).then(|| quota.account().acquire(bytes));
        permit.transpose().map_err(|_| {
            ApiError::new(
                ErrorCode::Busy,
                "the admin API has reached its memory limit for concurrent requests; try again",
            )
        })
    };
    if !request.method().is_safe() {
        // The response to a change is small, and must not be refused.
        let announced = request.body().size_hint().upper().unwrap_or(u64::MAX);
        let _permit = acquire(announced.min(body_bytes_max as u64) as usize)?;
        return Ok(next.run(request).await);
    }
    let response = next.run(request).await;
    // A stream has no exact size, and bounds its own buffer.
    let size = response.body().size_hint().exact().unwrap_or(0) as usize;
    let Some(permit) = acquire(size)? else { return Ok(response) };
    let (head, body) = response.into_parts();
    let bytes = to_bytes(body, size).await;
    let bytes = bytes.map_err(|why| ApiError::new(ErrorCode::Internal, why.to_string()))?;
    Ok(Response::from_parts(head, Body::from(Arc::new(permit).attach(bytes))))
}
