//! The HTTP routes: etcd's `/health` and `/version`, the JSON gateway, and where clients go.

use super::{
    flags::Directory,
    gateway,
    groups::Groups,
    health::{Health, Probe},
    methods::{ETCD_CLUSTER_VERSION, ETCD_VERSION},
    parts::Etcd,
    services::Share,
};
use axum::{
    Extension, Json, Router,
    extract::{Query, State},
    http::StatusCode,
    response::IntoResponse,
    routing::get,
};
use roadstead_api::types::{DefaultGroup, ErrorCode};
use roadstead_http::{error::ApiError, health::Terse};
use std::{collections::BTreeMap, sync::Arc};

/// etcd's paths, and those that say where its clients go.
pub fn router(etcd: Etcd) -> Router {
    let gateway = gateway::router(&etcd);
    Router::new()
        .route("/health", get(health).with_state(Health::new(&etcd.groups)))
        .route("/version", get(version))
        .route("/v1/client-addresses", get(client_addresses).with_state(etcd.members.directory()))
        .route("/v1/route", get(default_group).with_state(etcd.groups))
        .merge(gateway)
}

/// As in etcd, the query may leave out alarms (`exclude=NOSPACE`), or ask for this member alone
/// (`serializable=true`).
async fn health(
    State(health): State<Health>,
    share: Option<Extension<Share>>,
    terse: Option<Extension<Terse>>,
    Query(query): Query<Vec<(String, String)>>,
) -> impl IntoResponse {
    let values = |name| query.iter().filter(move |it| it.0 == name).map(|it| it.1.as_str());
    let excluded = &Vec::from_iter(values("exclude"));
    let probe = Probe { excluded, serializable: values("serializable").any(|it| it == "true") };
    if let Some(share) = &share {
        share.connection.pace_probe().await;
    }
    let ill = match share.and_then(|Extension(share)| share.tenant) {
        Some(tenant) => tenant.ill(probe).await,
        None => health.ill(probe, terse.is_some()).await,
    };
    let code = if ill.is_none() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let healthy = ill.is_none().to_string();
    (code, Json(BTreeMap::from([("health", healthy), ("reason", ill.unwrap_or_default())])))
}

async fn client_addresses(State(directory): State<Arc<Directory>>) -> Json<BTreeMap<u32, String>> {
    Json(directory.client_addresses().await)
}

async fn default_group(State(groups): State<Arc<Groups>>) -> Result<Json<DefaultGroup>, ApiError> {
    let group = groups.policy.default_group.ok_or_else(|| {
        ApiError::new(ErrorCode::NoSuchGroup, "this node has no default group")
            .with_hint("specify a group, or set default_group under [etcd] in its configuration")
    })?;
    Ok(Json(DefaultGroup { group: group.get() }))
}

async fn version() -> impl IntoResponse {
    Json(BTreeMap::from([("etcdserver", ETCD_VERSION), ("etcdcluster", ETCD_CLUSTER_VERSION)]))
}
