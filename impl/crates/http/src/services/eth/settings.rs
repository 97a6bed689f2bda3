//! The admin routes for this node's settings of a contract group.

use super::find;
use crate::{
    error::ApiError,
    services::{Host, Visitor, body},
};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use roadstead_api::types::ErrorCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::services) struct Settings {
    duplicates: Duplicates,
}

/// The response to a transaction that was accepted before.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Duplicates {
    Hash,
    Error,
}

pub(in crate::services) async fn get(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
) -> Result<Json<Settings>, ApiError> {
    let (group, chain) = find(&host, &id, &visitor).await?;
    let refuses = group.replica.refuses_duplicates(chain.generation);
    Ok(Json(Settings { duplicates: if refuses { Duplicates::Error } else { Duplicates::Hash } }))
}

pub(in crate::services) async fn post(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    body: axum::body::Body,
) -> Result<Json<Settings>, ApiError> {
    let (group, chain) = find(&host, &id, &visitor).await?;
    let body = body::read(&host, &group, body).await?;
    let settings: Settings = serde_json::from_slice(&body).map_err(|why| {
        ApiError::new(ErrorCode::BadRequest, why.to_string())
            .with_hint(r#"send {"duplicates": "error"} or {"duplicates": "hash"}"#)
    })?;
    let refuses = matches!(settings.duplicates, Duplicates::Error);
    let stored =
        host.handle.internal().set_refuses_duplicates(group.id, chain.generation, refuses).await;
    let failed = |why| {
        ApiError::new(
            ErrorCode::Internal,
            format!("failed to store the setting for duplicate transactions: {why}"),
        )
    };
    stored.map(|()| Json(settings)).map_err(failed)
}
