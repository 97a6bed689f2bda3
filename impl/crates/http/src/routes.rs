//! The admin API's router and handlers. Each path needs a row in
//! [the access table](roadstead_net::access), which says who may call it.

use super::{
    api::{Answer, changed},
    archive,
    audit::Caller,
    backup, catalog,
    cluster::{self, Surveyor},
    console,
    error::ApiError,
    health, join, members, memory,
    metrics::{self, EtcdMeter},
    nuraft, operators, restore, tenants,
};
use crate::refusal::Refusal;
use axum::{
    Extension, Json, Router,
    extract::{DefaultBodyLimit, FromRef, Path, Query, Request, State, rejection::JsonRejection},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{get, patch, post},
};
use roadstead_api::types::{
    AlarmsCleared, ErrorCode, GroupChanged, GroupList, GroupSpec, GroupStatus, LOG_ENTRIES_MAX,
    Led, LogPage, NextLeader, NodeStatus, SnapshotTaken, StateDigest,
};
use roadstead_config::GroupDraft;
use roadstead_node::{GroupOptions, Handle};
use roadstead_spec::{Index, NodeId, cluster::CATALOG, tenant::TENANT};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};

pub use super::api::group_id;

/// How long a request may take. Reads are answered at once and changes within some syncs; but a
/// disk may stall for as long as it likes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of the router. Each handler extracts the part that it needs.
#[derive(Clone)]
pub struct Admin {
    surveyor: Surveyor,
    /// `None` in a build without etcd's API.
    etcd: Option<Arc<EtcdMeter>>,
}

impl Admin {
    /// For the node with this handle.
    pub fn new(handle: Handle, etcd: Option<Arc<EtcdMeter>>) -> Self {
        Self { surveyor: Surveyor::new(handle), etcd }
    }
}

impl FromRef<Admin> for Handle {
    fn from_ref(admin: &Admin) -> Self {
        admin.surveyor.handle.clone()
    }
}

impl FromRef<Admin> for Surveyor {
    fn from_ref(admin: &Admin) -> Self {
        admin.surveyor.clone()
    }
}

impl FromRef<Admin> for Option<Arc<EtcdMeter>> {
    fn from_ref(admin: &Admin) -> Self {
        admin.etcd.clone()
    }
}

/// The routes of the admin API, of probes and of metrics.
pub fn router(admin: Admin, body_bytes_max: usize) -> Router {
    let health = health::router(admin.surveyor.clone());
    let quota = admin.surveyor.handle.internal().quotas().admin.clone();
    Router::new()
        .route("/v1/status", get(status))
        .route("/v1/groups", get(groups).post(add_group))
        .route("/v1/groups/{id}", get(group).delete(remove_group))
        .route("/v1/groups/{id}/log", get(log))
        .route("/v1/groups/{id}/snapshot", post(snapshot))
        .route("/v1/groups/{id}/digest", post(digest))
        .route("/v1/groups/{id}/backup", get(backup::save))
        .route("/v1/groups/{id}/export", get(backup::export))
        .route("/v1/catalog/backup", get(backup::catalog))
        .route("/v1/groups/{id}/restore", post(restore::begin))
        .route("/v1/groups/{id}/restore/orders", post(restore::order))
        .route("/v1/groups/{id}/restore/approvals", post(restore::approve))
        .route("/v1/archive", get(archive::status))
        .route("/v1/groups/{id}/restore/keys", post(archive::restore_keys))
        .route("/v1/groups/{id}/restore/steps", post(restore::step))
        .route("/v1/groups/{id}/lead", post(lead))
        .route("/v1/groups/{id}/members", post(members::change))
        .route("/v1/groups/{id}/approvals", get(members::approvals).post(members::approve))
        .route("/v1/groups/{id}/recover", post(members::recover))
        .route("/v1/catalog", get(catalog::list).post(catalog::change))
        .route("/v1/catalog/progress", get(catalog::progress))
        .route("/v1/catalog/rebuild", post(catalog::rebuild))
        .route("/v1/catalog/join", post(join::join))
        .route("/v1/catalog/operators", get(operators::list))
        .route("/v1/catalog/audit", get(operators::audit))
        .route("/v1/tenants", get(tenants::list))
        .route("/v1/tenants/{id}", get(tenants::show).put(tenants::create))
        .route("/v1/tenants/{id}", patch(tenants::set).delete(tenants::delete))
        .route("/v1/tenants/{id}/suspend", post(tenants::suspend))
        .route("/v1/tenants/{id}/resume", post(tenants::resume))
        .route("/v1/tenants/{id}/approvals", post(tenants::approve_purge))
        .route("/v1/nodes", post(members::address))
        .route("/v1/priority", post(members::priority))
        .route("/v1/alarms/clear", post(clear_alarms))
        .route("/v1/nuraft", get(nuraft::status))
        .route("/v1/nuraft/take-over", post(nuraft::take_over))
        .route("/metrics", get(metrics::exposition))
        .route("/v1/cluster", get(cluster::overview))
        .route("/v1/cluster/groups/{id}", get(cluster::group))
        .route("/v1/diagnostics", get(cluster::diagnostics))
        .merge(console::router())
        // Paths of interfaces that this build lacks.
        .fallback(|| async { Refusal::NoPath })
        .layer(DefaultBodyLimit::max(body_bytes_max))
        .layer(middleware::from_fn_with_state((quota, body_bytes_max), memory::charge))
        .layer(middleware::from_fn(in_time))
        .with_state(admin)
        .merge(health)
}

/// Nobody waits forever.
async fn in_time(request: Request, next: Next) -> Response {
    let reads = request.method().is_safe();
    match roadstead_env::rt::time::timeout(ANSWER_TIMEOUT, next.run(request)).await {
        Ok(response) => response,
        Err(_) if reads => ApiError::new(
            ErrorCode::Unavailable,
            "the request timed out on the node; check whether its disk is slow or stalled",
        )
        .into_response(),
        Err(_) => {
            let error = ApiError::new(
                ErrorCode::OutcomeUnknown,
                "the request timed out on the node, but may still complete; check whether its \
                 disk is slow or stalled",
            );
            error
                .with_hint(
                    "check the current state with `roadstead status` and `roadstead group list`",
                )
                .into_response()
        }
    }
}

async fn status(State(handle): State<Handle>) -> Answer<NodeStatus> {
    handle.status().await.map(Json).ok_or_else(ApiError::ending)
}

async fn clear_alarms(State(handle): State<Handle>) -> Answer<AlarmsCleared> {
    let groups = handle.clear_alarms().await.map_err(|error| {
        ApiError::new(ErrorCode::Unavailable, format!("failed to clear the alarm: {error}"))
            .with_hint(
                "check that the node can move files from set-aside/ to set-aside/cleared/ in its \
                 data directory, and try again",
            )
    })?;
    Ok(Json(AlarmsCleared::new(groups.iter().map(|group| group.get()).collect())))
}

async fn groups(State(handle): State<Handle>) -> Answer<GroupList> {
    let node = handle.status().await.ok_or_else(ApiError::ending)?.node;
    Ok(Json(GroupList { node, groups: handle.groups().await }))
}

async fn group(State(handle): State<Handle>, Path(id): Path<String>) -> Answer<GroupStatus> {
    let id = group_id(&id)?;
    let found = handle.group(id).await;
    found.map(Json).ok_or_else(|| {
        ApiError::new(ErrorCode::NoSuchGroup, format!("group {id} is not on this node"))
    })
}

/// How a group is created.
#[derive(Deserialize)]
struct Creation {
    /// It rejects clients until it has been restored.
    #[serde(default)]
    closed: bool,
}

async fn add_group(
    State(handle): State<Handle>,
    Extension(rights): Extension<catalog::Rights>,
    creation: Result<Query<Creation>, axum::extract::rejection::QueryRejection>,
    spec: Result<Json<GroupSpec>, JsonRejection>,
) -> Answer<GroupChanged> {
    let Json(spec) =
        spec.map_err(|rejection| ApiError::new(ErrorCode::BadRequest, rejection.body_text()))?;
    let config = GroupDraft::from(&spec)
        .check()
        .map_err(|invalid| ApiError::new(ErrorCode::BadRequest, invalid.to_string()))?;
    let id = config.id;
    let options = GroupOptions { is_new: spec.is_new, ..GroupOptions::from(config) };
    // A restore adds such groups to a cluster that has no tenants yet.
    if [TENANT, CATALOG].contains(&options.service.as_str()) {
        rights.entrust.map_err(Refusal::Access)?;
    }
    let creation = creation.map_err(|it| ApiError::new(ErrorCode::BadRequest, it.body_text()))?;
    handle
        .internal()
        .cluster()
        .check_added_group(id, &options.service, &options.genesis, creation.closed)
        .await?;
    let incarnation = if creation.closed {
        handle.internal().backups().add_closed_group(options).await?
    } else {
        handle.add_group(options, None).await?
    };
    Ok(Json(changed(id, incarnation)))
}

async fn remove_group(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Answer<GroupChanged> {
    let id = group_id(&id)?;
    handle.internal().cluster().check_removed_group(id).await?;
    let incarnation = handle.remove_group(id).await?;
    roadstead_env::rt::spawn(catalog::record_deletion(handle, caller, id, incarnation));
    Ok(Json(changed(id, incarnation)))
}

/// Which part of a log.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Page {
    from: Option<u64>,
    to: Option<u64>,
}

async fn log(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    page: Result<Query<Page>, axum::extract::rejection::QueryRejection>,
) -> Answer<LogPage> {
    let id = group_id(&id)?;
    let Query(page) = page.map_err(|rejection| {
        ApiError::new(ErrorCode::BadRequest, rejection.body_text())
            .with_hint("for example /v1/groups/1/log?from=10&to=20")
    })?;
    let from = page.from.unwrap_or(1);
    let to = page.to.unwrap_or_else(|| from.saturating_add(LOG_ENTRIES_MAX - 1));
    Ok(Json(handle.log(id, Index(from), Index(to)).await?))
}

async fn snapshot(State(handle): State<Handle>, Path(id): Path<String>) -> Answer<SnapshotTaken> {
    let id = group_id(&id)?;
    let through = handle.snapshot(id).await?;
    Ok(Json(SnapshotTaken { id: id.get(), index: through.0 }))
}

async fn digest(State(handle): State<Handle>, Path(id): Path<String>) -> Answer<StateDigest> {
    Ok(Json(handle.digest(group_id(&id)?).await?))
}

/// Answers when the other node leads.
async fn lead(
    State(handle): State<Handle>,
    Path(id): Path<String>,
    next: Result<Json<NextLeader>, JsonRejection>,
) -> Answer<Led> {
    let id = group_id(&id)?;
    let Json(NextLeader { to }) =
        next.map_err(|rejection| ApiError::new(ErrorCode::BadRequest, rejection.body_text()))?;
    handle.lead(id, NodeId(to)).await?;
    Ok(Json(Led { id: id.get(), leader: to }))
}
