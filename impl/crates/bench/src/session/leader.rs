//! Chooses which endpoints of an etcd target get the requests: a comparison is fair only if the
//! requests go to the leaders of both targets.

use std::{sync::Arc, time::Duration};

use roadstead_proto::etcdserverpb::{
    StatusRequest, StatusResponse, maintenance_client::MaintenanceClient,
};
use tokio::time::{Instant, sleep};
use tonic::{
    metadata::{Ascii, MetadataValue},
    transport::Channel,
};

use roadstead_base::settings::HostPort;
use roadstead_net::{access::Credentials, tls::ClientTls};

use super::{
    super::{options::EndpointMode, workload::Workload},
    etcd::{GROUP, connect},
    login::Login,
};
use roadstead_command::failure::Failure;

const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Who takes which group's requests.
#[derive(Debug, Default)]
pub(super) struct Leaders {
    /// Endpoints that take requests, each once.
    pub(super) used: Vec<HostPort>,
    /// By group, in their order: indices into `used`, and the metadata that names the group.
    pub(super) groups: Vec<(Vec<usize>, Option<MetadataValue<Ascii>>)>,
    /// What the first endpoint that answers says it is.
    pub(super) version: String,
    /// By group: the login for its requests.
    pub(super) logins: Vec<Option<Arc<Login>>>,
}

impl Leaders {
    /// Asks the endpoints for their status, for each group if that decides where its requests go.
    /// A group has `timeout` to elect a leader.
    pub(super) async fn find(
        endpoints: &[HostPort],
        workload: &Workload,
        timeout: Duration,
        tls: Option<&ClientTls>,
        user: Option<&Credentials>,
    ) -> Result<Self, Failure> {
        let mut nodes = Vec::new();
        let mut reasons = Vec::new();
        for endpoint in endpoints {
            match connect(endpoint, timeout, tls).await {
                Ok(channel) => nodes.push(Node { endpoint, channel, timeout }),
                Err(failure) => reasons.push(failure),
            }
        }
        if nodes.is_empty() {
            return Err(reasons
                .into_iter()
                .next()
                .unwrap_or_else(|| Failure::Usage("the target has no endpoints".to_owned())));
        }
        let mode = workload.endpoint_mode.unwrap_or(EndpointMode::Leader);
        let mut leaders = Self::default();
        for number in 0..workload.groups {
            let group = workload
                .group
                .map(|first| MetadataValue::from(i64::from(first) + i64::from(number)));
            let token = match user {
                Some(user) => {
                    super::login::token(&nodes[0].channel, user, group.as_ref(), timeout).await?
                }
                None => None,
            };
            leaders.logins.push(user.map(|user| {
                Login::new(&nodes[0].channel, user, group.clone(), timeout, token.clone())
            }));
            if number == 0 || mode == EndpointMode::Leader {
                let deadline = Instant::now() + timeout;
                loop {
                    let statuses = statuses(&nodes, group.as_ref(), token.as_ref()).await;
                    let may_wait = nodes.len() < endpoints.len() || !is_led_elsewhere(&statuses);
                    match leaders.add(mode, endpoints, &nodes, statuses) {
                        Err(_) if may_wait && Instant::now() < deadline => sleep(LOOK_AGAIN).await,
                        added => break added?,
                    }
                }
            } else {
                let indices =
                    leaders.groups.first().map(|(indices, _)| indices.clone()).unwrap_or_default();
                leaders.groups.push((indices, None));
            }
            if let Some((_, named)) = leaders.groups.last_mut() {
                *named = group;
            }
        }
        Ok(leaders)
    }

    fn add(
        &mut self,
        mode: EndpointMode,
        endpoints: &[HostPort],
        nodes: &[Node<'_>],
        statuses: Vec<Result<StatusResponse, String>>,
    ) -> Result<(), Failure> {
        if self.version.is_empty() {
            self.version = statuses
                .iter()
                .flatten()
                .map(|status| status.version.clone())
                .next()
                .unwrap_or_else(|| "of unknown version".to_owned());
        }
        let indices = match mode {
            EndpointMode::All => endpoints.iter().map(|endpoint| self.place(endpoint)).collect(),
            EndpointMode::First => {
                endpoints.first().into_iter().map(|endpoint| self.place(endpoint)).collect()
            }
            EndpointMode::Leader => {
                let leads = |status: &StatusResponse| {
                    status.leader != 0
                        && status.header.as_ref().is_some_and(|it| it.member_id == status.leader)
                };
                let found = nodes
                    .iter()
                    .zip(&statuses)
                    .find(|(_, status)| status.as_ref().is_ok_and(leads));
                let Some((leader, _)) = found else {
                    let reasons: Vec<&str> = statuses
                        .iter()
                        .filter_map(|status| status.as_ref().err())
                        .map(String::as_str)
                        .collect();
                    let reasons = if reasons.is_empty() {
                        String::new()
                    } else {
                        format!(" ({})", reasons.join("; "))
                    };
                    return Err(Failure::unavailable(
                        format!("none of the endpoints is the leader{reasons}"),
                        "list all cluster members as endpoints, or allow requests to followers \
                         with --endpoint-mode all",
                    ));
                };
                vec![self.place(leader.endpoint)]
            }
        };
        self.groups.push((indices, None));
        Ok(())
    }

    fn place(&mut self, endpoint: &HostPort) -> usize {
        self.used.iter().position(|used| used == endpoint).unwrap_or_else(|| {
            self.used.push(endpoint.clone());
            self.used.len() - 1
        })
    }
}

/// Whether all nodes follow a leader that is none of them, so that no election is to be awaited.
fn is_led_elsewhere(statuses: &[Result<StatusResponse, String>]) -> bool {
    let is_listed = |id: u64| {
        statuses.iter().flatten().filter_map(|it| it.header.as_ref()).any(|it| it.member_id == id)
    };
    statuses.iter().all(|it| it.as_ref().is_ok_and(|it| it.leader != 0 && !is_listed(it.leader)))
}

struct Node<'a> {
    endpoint: &'a HostPort,
    channel: Channel,
    timeout: Duration,
}

async fn statuses(
    nodes: &[Node<'_>],
    group: Option<&MetadataValue<Ascii>>,
    token: Option<&MetadataValue<Ascii>>,
) -> Vec<Result<StatusResponse, String>> {
    let mut statuses = Vec::with_capacity(nodes.len());
    for node in nodes {
        let mut request = tonic::Request::new(StatusRequest {});
        if let Some(group) = group {
            request.metadata_mut().insert(GROUP, group.clone());
        }
        if let Some(token) = token {
            request.metadata_mut().insert("token", token.clone());
        }
        let mut maintenance = MaintenanceClient::new(node.channel.clone());
        let answer = tokio::time::timeout(node.timeout, maintenance.status(request)).await;
        statuses.push(match answer {
            Ok(Ok(status)) => Ok(status.into_inner()),
            Ok(Err(status)) => Err(format!("{}: {}", node.endpoint, status.message())),
            Err(_) => Err(format!("{}: no response within {:?}", node.endpoint, node.timeout)),
        });
    }
    statuses
}
