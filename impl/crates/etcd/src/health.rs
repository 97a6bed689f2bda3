//! Health endpoints: the gRPC health check, and etcd's `/health` and `/version`.

use super::{
    ETCD_CLUSTER_VERSION, ETCD_VERSION, Etcd, Services, Share, asked::Asked, error, gateway,
    tenant::Tenant,
};
use axum::{
    Extension, Json, Router,
    extract::{RawQuery, State},
    http::StatusCode,
    response::IntoResponse,
    routing::get,
};
use roadstead_base::api_types::{DefaultGroup, ErrorCode};
use roadstead_http::{error::ApiError, health::Terse};
use roadstead_node::router::Scope;
use roadstead_proto::health::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus, health_server,
};
use std::{collections::BTreeMap, time::Duration};
use tonic::{Response, Status, async_trait};

/// How long the read of a health check may take. Source: etcd.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
/// Bounds the whole check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

#[async_trait]
impl health_server::Health for Etcd {
    /// The node as a whole (the empty name), or a service by its name.
    async fn check(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if !service.is_empty() && !super::SERVED.iter().any(|(name, _)| name == service) {
            return Err(Status::not_found("unknown service"));
        }
        let status = if self.ill("", false).await.is_none() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        Ok(Response::new(HealthCheckResponse { status: status.into() }))
    }
}

impl Etcd {
    /// Why this node does not serve; `None` when it does: no alarm, and the default group answers a
    /// linearizable read. As etcd's, the query of the path may leave out an alarm
    /// (`exclude=NOSPACE`), or ask for this member alone (`serializable=true`). A terse reason
    /// names no group.
    async fn ill(&self, query: &str, is_terse: bool) -> Option<String> {
        let problem = self.find_problem(query, is_terse);
        let checked = roadstead_rt::time::timeout(PROBE_TIMEOUT, problem).await;
        checked.unwrap_or_else(|_| Some("etcdserver: request timed out".to_owned()))
    }

    async fn find_problem(&self, query: &str, is_terse: bool) -> Option<String> {
        let asks = |name: &str, value: &str| {
            query.split('&').any(|part| part.split_once('=') == Some((name, value)))
        };
        let timeout = HEALTH_TIMEOUT.min(self.0.policy.timeout);
        // A node that was taken out of all groups is not well, though its peers would answer.
        let may_proxy = self.0.is_tenant() || self.0.handle.internal().is_ready();
        let scope = if may_proxy { Scope::Proxy } else { Scope::Replica };
        let asked = &Asked { timeout, require_leader: false, scope, ..Asked::by_this_node() };
        let mut alarms = self.own_alarms(asked).await.into_iter();
        if let Some(alarm) = alarms.find(|alarm| !asks("exclude", alarm)) {
            return Some(format!("ALARM {alarm}"));
        }
        let read = match self.0.group_of(asked) {
            Ok(group) => {
                let asked = &self.0.without_detour(asked, group);
                self.0.revision(asked, group, asks("serializable", "true")).await
            }
            Err(status) => Err(status),
        };
        let status = read.err().map(|it| if is_terse { error::redact(it) } else { it })?;
        Some(status.message().to_owned())
    }
}

impl Services {
    /// Why a connection's tenant cannot be served here. A full quota is no reason: it is the same
    /// on every node.
    pub async fn tenant_problem(&self, share: &Share) -> Option<String> {
        share.pace_probe().await;
        share.tenant.as_ref()?.ill("exclude=NOSPACE").await
    }
}

impl Tenant {
    async fn ill(&self, query: &str) -> Option<String> {
        match self.admit().await {
            Ok(services) => services.etcd().ill(query, true).await,
            Err(why) => Some(why.message().to_owned()),
        }
    }
}

/// etcd's paths, and those that say where its clients go.
pub fn router(etcd: Etcd) -> Router {
    let gateway = gateway::router(&etcd);
    Router::new()
        .route("/health", get(health))
        .route("/version", get(version))
        .route("/v1/client-addresses", get(super::flags::client_addresses))
        .route("/v1/route", get(default_group))
        .with_state(etcd)
        .merge(gateway)
}

async fn health(
    State(etcd): State<Etcd>,
    share: Option<Extension<Share>>,
    terse: Option<Extension<Terse>>,
    RawQuery(query): RawQuery,
) -> impl IntoResponse {
    let query = query.as_deref().unwrap_or_default();
    if let Some(share) = &share {
        share.pace_probe().await;
    }
    let ill = match share.and_then(|Extension(share)| share.tenant) {
        Some(tenant) => tenant.ill(query).await,
        None => etcd.ill(query, terse.is_some()).await,
    };
    let code = if ill.is_none() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let healthy = ill.is_none().to_string();
    (code, Json(BTreeMap::from([("health", healthy), ("reason", ill.unwrap_or_default())])))
}

async fn default_group(State(etcd): State<Etcd>) -> Result<Json<DefaultGroup>, ApiError> {
    let group = etcd.0.default_group.ok_or_else(|| {
        ApiError::new(ErrorCode::NoSuchGroup, "this node has no default group")
            .with_hint("specify a group, or set default_group under [etcd] in its configuration")
    })?;
    Ok(Json(DefaultGroup { group: group.get() }))
}

async fn version() -> impl IntoResponse {
    Json(BTreeMap::from([("etcdserver", ETCD_VERSION), ("etcdcluster", ETCD_CLUSTER_VERSION)]))
}
