//! The health check behind gRPC's `Check` and etcd's `/health`.

use super::{alarms::Alarms, asked::Asked, error, groups::Groups, methods::SERVED};
use roadstead_node::router::Scope;
use roadstead_proto::health::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus, health_server,
};
use std::{sync::Arc, time::Duration};
use tonic::{Response, Status, async_trait};

/// How long the read of a health check may take. Source: etcd.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
/// Bounds the whole check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// What a check leaves out.
#[derive(Default)]
pub(super) struct Probe<'a> {
    /// The names of alarms that do not count.
    pub(super) excluded: &'a [&'a str],
    /// Whether this member alone is asked.
    pub(super) serializable: bool,
}

/// Checks whether this node serves.
#[derive(Clone, Debug)]
pub(super) struct Health {
    groups: Arc<Groups>,
}

#[async_trait]
impl health_server::Health for Health {
    /// The node as a whole (the empty name), or a service by its name.
    async fn check(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if !service.is_empty() && !SERVED.iter().any(|(name, _)| name == service) {
            return Err(Status::not_found("unknown service"));
        }
        let status = if self.ill(Probe::default(), false).await.is_none() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        Ok(Response::new(HealthCheckResponse { status: status.into() }))
    }
}

impl Health {
    pub(super) fn new(groups: &Arc<Groups>) -> Self {
        Self { groups: Arc::clone(groups) }
    }

    /// Why this node does not serve; `None` when it does: no alarm, and the default group answers a
    /// linearizable read. A terse reason names no group.
    pub(super) async fn ill(&self, probe: Probe<'_>, is_terse: bool) -> Option<String> {
        let problem = self.find_problem(probe, is_terse);
        let checked = roadstead_env::rt::time::timeout(PROBE_TIMEOUT, problem).await;
        checked.unwrap_or_else(|_| Some("etcdserver: request timed out".to_owned()))
    }

    async fn find_problem(&self, probe: Probe<'_>, is_terse: bool) -> Option<String> {
        let timeout = HEALTH_TIMEOUT.min(self.groups.policy.timeout);
        // A node that was taken out of all groups is not well, though its peers would answer.
        let may_proxy = self.groups.is_tenant() || self.groups.handle.internal().is_ready();
        let scope = if may_proxy { Scope::Proxy } else { Scope::Replica };
        let asked = &Asked { timeout, require_leader: false, scope, ..Asked::by_this_node() };
        let mut alarms = Alarms::of(&self.groups).own(asked).await.into_iter();
        if let Some(alarm) = alarms.find(|alarm| !probe.excluded.contains(&alarm.as_str())) {
            return Some(format!("ALARM {alarm}"));
        }
        let read = match self.groups.group_of(asked) {
            Ok(group) => {
                let asked = &self.groups.without_detour(asked, group);
                self.groups.revision(asked, group, probe.serializable).await
            }
            Err(status) => Err(status),
        };
        let status = read.err().map(|it| if is_terse { error::redact(it) } else { it })?;
        Some(status.message().to_owned())
    }
}
