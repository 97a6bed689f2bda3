//! The routes about scheduled backups, and about the keys that are restored from them.

use super::{
    api::{Answer, group_id},
    audit::{Caller, Done},
    error::ApiError,
};
use axum::{
    Extension, Json,
    body::{Body, to_bytes},
    extract::{Path, Query, State, rejection::QueryRejection},
};
use roadstead_api::types::ErrorCode;
use roadstead_backup::archive::Status;
use roadstead_base::response::Response;
use roadstead_kv::{self as kv, KvError, NodeRequest, RequestLimits, tenant::Refusal};
use roadstead_node::{
    Handle,
    router::{Scope, Target},
};
use roadstead_shard::Operation;
use roadstead_spec::GroupId;
use serde::Deserialize;
use std::time::Duration;

const WRITE_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StatusQuery {
    group: Option<GroupId>,
}

fn bad(why: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, why.into())
}

pub(super) async fn status(
    State(handle): State<Handle>,
    query: Result<Query<StatusQuery>, QueryRejection>,
) -> Answer<Status> {
    let (group, node) = (query.map_err(|it| bad(it.body_text()))?.group, handle.internal());
    node.cluster().refresh_catalog().await;
    if node.shared_settings().backup.is_none_or(|it| it.to.is_empty()) {
        return Err(ApiError::new(ErrorCode::NotFound, "scheduled backups are off")
            .with_hint("turn them on with `roadstead cluster set --backup-to LOCATION`"));
    }
    let absent =
        || ApiError::new(ErrorCode::Unavailable, "no node writes the archive yet; try again");
    node.backups().archive(group).await.map(Json).ok_or_else(absent)
}

/// Writes keys of a tenant that stays open. The body is an encoded transaction, or grant of a lease.
pub(super) async fn restore_keys(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    Extension(caller): Extension<Caller>,
    body: Body,
) -> Result<(Extension<Done>, Json<serde_json::Value>), ApiError> {
    let (group, node) = (group_id(&id)?, handle.internal());
    let request =
        to_bytes(body, RequestLimits::REQUEST_BYTES_MAX).await.map_err(|it| bad(it.to_string()))?;
    let is_tenant = node.with_catalog(|it| {
        let is_current = it.intent.version() >= roadstead_spec::version::Release::CURRENT;
        is_current && it.intent.groups().get(&group).is_some_and(|it| it.tenant.is_some())
    });
    if is_tenant != Some(true) {
        return Err(bad(format!(
            "group {group} is not a tenant's, or the cluster version is too old"
        )));
    }
    let command = NodeRequest::RestoreKeys { operator: caller.to_string(), request }.encode();
    let mut target = Target::new(group, WRITE_TIMEOUT);
    (target.scope, target.as_node) = (Scope::Relay, true);
    let answer = Response::from(node.send(target, Operation::Write(command)).await).answer();
    let answer = answer.map_err(|why| ApiError::new(ErrorCode::Unavailable, why.to_string()))?;
    match (Refusal::of(&answer), kv::decode::<kv::Answer>(&answer)) {
        (None, Ok(Ok(_) | Err(KvError::LeaseExists))) => {
            Ok((Extension(Done("restore keys from the archive")), Json(serde_json::json!({}))))
        }
        (Some(why), _) => Err(bad(why.to_string())),
        (_, Ok(Err(why))) => Err(bad(why.to_string())),
        (_, Err(why)) => Err(bad(why.to_string())),
    }
}
