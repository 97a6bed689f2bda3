//! Admin API handlers that list the catalog's operators and its audit log, from the local copy.

use super::{api::Answer, error::ApiError};
use axum::{Json, extract::State};
use roadstead_api::types::ErrorCode;
use roadstead_node::Handle;
use roadstead_spec::cluster::Intent;
use serde_json::{Value, json};

pub(super) async fn list(State(handle): State<Handle>) -> Answer<Value> {
    read(&handle, |intent| {
        let operators = intent.operators().iter().map(|(name, it)| {
            let credential = if it.password().is_none() { "certificate" } else { "password" };
            let role = if it.is_read_only() { "read-only" } else { "administrator" };
            json!({"name": name, "credential": credential, "role": role})
        });
        json!({"operators": Vec::from_iter(operators)})
    })
}

pub(super) async fn audit(State(handle): State<Handle>) -> Answer<Value> {
    read(&handle, |intent| json!({"entries": Vec::from_iter(intent.audit())}))
}

fn read(handle: &Handle, view: impl FnOnce(&Intent) -> Value) -> Answer<Value> {
    handle.internal().with_catalog(|it| Json(view(&it.intent))).ok_or_else(|| {
        if handle.has_catalog() {
            return ApiError::new(
                ErrorCode::Unavailable,
                "this node has not received the cluster's catalog yet; try again",
            );
        }
        ApiError::new(ErrorCode::NotFound, "the cluster has no catalog")
            .with_hint("create the catalog with `roadstead cluster adopt --yes`")
    })
}
