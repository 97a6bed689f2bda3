//! etcd's gRPC service `Lease`.

use super::{
    asked::Asked,
    error,
    groups::{Answered, Groups, QUORUM_WAIT, encode, query},
    monitor::{Monitor, outlast_election, responses},
    permission::may,
};
use roadstead_env::{
    random,
    rt::{retry::Retry, time::sleep},
};
use roadstead_kv as kv;
use roadstead_kv::{LeaseRequest, LeaseResponse, Request};
use roadstead_proto::etcdserverpb::{self as pb, lease_server};
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::{Response, Status, Streaming, async_trait, codegen::BoxStream};

type Answer<T> = Result<Response<T>, Status>;
type Leased = Result<(Answered, LeaseResponse), Status>;

/// Seconds of a lease that a lock or an election needs and the client did not bring. Source: etcd's
/// `defaultSessionTTL`.
pub(super) const DEFAULT_TTL: i64 = 60;

/// Renewals of one stream that share an entry of the log.
const RENEWALS_MAX: usize = 512;
/// How often a renewal that waits looks whether its group has another leader.
const LEADER_INTERVAL: Duration = Duration::from_millis(50);

/// Grants, renews and revokes leases.
#[derive(Clone, Debug)]
pub(super) struct Leases {
    groups: Arc<Groups>,
}

#[async_trait]
impl lease_server::Lease for Leases {
    async fn lease_grant(
        &self,
        request: tonic::Request<pb::LeaseGrantRequest>,
    ) -> Answer<pb::LeaseGrantResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let pb::LeaseGrantRequest { ttl, id } = request.into_inner();
        self.grant(asked, id, ttl).await.map(Response::new)
    }

    async fn lease_revoke(
        &self,
        request: tonic::Request<pb::LeaseRevokeRequest>,
    ) -> Answer<pb::LeaseRevokeResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let revoke = LeaseRequest::Revoke { id: request.into_inner().id };
        let (answered, lease) =
            self.change_leases(asked, self.groups.group_of(asked)?, revoke).await?;
        let header = answered.from.header(lease.revision);
        Ok(Response::new(pb::LeaseRevokeResponse { header }))
    }

    /// Each message renews a lease; one that is gone has the time to live 0.
    async fn lease_keep_alive(
        &self,
        request: tonic::Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Answer<BoxStream<pb::LeaseKeepAliveResponse>> {
        let asked = Asked::of(&request, &self.groups.policy)?;
        let group = self.groups.admitted_group(&asked)?;
        let monitor = Monitor::of_forwarded(&self.groups, &asked, group);
        let (leases, mut requests) = (self.clone(), request.into_inner());
        Ok(Response::new(responses(32, move |out| async move {
            let renewals = async {
                while let Some(ids) = arrived(&mut requests).await {
                    for response in
                        outlast_election(&asked, || leases.renew(&asked, group, &ids)).await?
                    {
                        if out.send(Ok(response)).await.is_err() {
                            return Ok(());
                        }
                    }
                }
                Ok(())
            };
            monitor.guard(&leases.groups, group, renewals).await
        })))
    }

    async fn lease_time_to_live(
        &self,
        request: tonic::Request<pb::LeaseTimeToLiveRequest>,
    ) -> Answer<pb::LeaseTimeToLiveResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let (group, get) = (self.groups.group_of(asked)?, LeaseRequest::Get { id, keys });
        let (answered, lease) = self.read_leases(asked, group, get).await?;
        let ttl = match lease.ttl {
            0 => -1,
            _ => self.remaining_at_leader(asked, group, id).await.unwrap_or(lease.remaining),
        };
        Ok(Response::new(pb::LeaseTimeToLiveResponse {
            header: answered.from.header(lease.revision),
            id,
            ttl,
            granted_ttl: lease.ttl,
            keys: lease.keys,
        }))
    }

    async fn lease_leases(
        &self,
        request: tonic::Request<pb::LeaseLeasesRequest>,
    ) -> Answer<pb::LeaseLeasesResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let group = self.groups.group_of(asked)?;
        let (answered, lease) = self.read_leases(asked, group, LeaseRequest::List).await?;
        let header = answered.from.header(lease.revision);
        let leases = lease.ids.into_iter().map(|id| pb::LeaseStatus { id }).collect();
        Ok(Response::new(pb::LeaseLeasesResponse { header, leases }))
    }
}

impl Leases {
    pub(super) fn new(groups: &Arc<Groups>) -> Self {
        Self { groups: Arc::clone(groups) }
    }

    /// Grants a lease; an id of 0 leaves the choice to us.
    pub(super) async fn grant(
        &self,
        asked: &Asked,
        id: i64,
        ttl: i64,
    ) -> Result<pb::LeaseGrantResponse, Status> {
        let group = self.groups.group_of(asked)?;
        let id = if id == 0 { random_id()? } else { id };
        let grant = LeaseRequest::Grant { id, ttl };
        let (answered, lease) = self.change_leases(asked, group, grant).await?;
        let header = answered.from.header(lease.revision);
        Ok(pb::LeaseGrantResponse { header, id, ttl: lease.ttl, error: String::new() })
    }

    async fn renew(
        &self,
        asked: &Asked,
        group: GroupId,
        ids: &[i64],
    ) -> Result<Vec<pb::LeaseKeepAliveResponse>, Status> {
        let renew = LeaseRequest::Renew { ids: ids.to_vec() };
        may(&self.groups, asked, group, &Request::Lease(renew.clone())).await?;
        let (answered, renewed) = self.renew_in(asked, group, &renew).await?;
        let header = answered.from.header(renewed.revision);
        let response = |(&id, ttl)| pb::LeaseKeepAliveResponse { header, id, ttl };
        Ok(ids.iter().zip(renewed.ttls).map(response).collect())
    }

    /// A renewal may happen twice, so it is repeated until the deadline: when its outcome is
    /// unknown, and when a new leader is elected while the old one keeps it waiting.
    async fn renew_in(&self, asked: &Asked, group: GroupId, renew: &LeaseRequest) -> Leased {
        let mut retry = Retry::within(asked.left());
        let leader =
            || self.groups.replicas().condition(group).and_then(|condition| condition.leader);
        loop {
            let (before, asked) = (leader(), &Asked { timeout: retry.left(), ..asked.clone() });
            let new_leader = async {
                sleep(LEADER_INTERVAL).await;
                while leader().is_none_or(|now| Some(now) == before) {
                    sleep(LEADER_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                renewed = self.change_leases(asked, group, renew.clone()) => match renewed {
                    Err(why) if error::is_transient(&why) && retry.pause().await => {}
                    renewed => return renewed,
                },
                () = new_leader => {}
            }
        }
    }

    /// The leader's timer decides when a lease expires. A follower's differs after a restart or a
    /// grace period, so it is only the fallback.
    async fn remaining_at_leader(&self, asked: &Asked, group: GroupId, id: i64) -> Option<i64> {
        let get = Request::Lease(LeaseRequest::Get { id, keys: false });
        let get = self.groups.enveloped(query(encode(&asked.by_node(), &get), false)).ok()?;
        // The fallback must reach the client before its deadline.
        let timeout = QUORUM_WAIT.min(asked.left() / 2);
        let outcome =
            self.groups.handle.internal().router().query_remote_leader(group, get, timeout).await?;
        let (_, lease) = self.groups.answered(asked, group, outcome).and_then(leased).ok()?;
        Some(lease.remaining)
    }

    async fn change_leases(&self, asked: &Asked, group: GroupId, request: LeaseRequest) -> Leased {
        leased(self.groups.write_anywhere(asked, group, &Request::Lease(request)).await?)
    }

    async fn read_leases(&self, asked: &Asked, group: GroupId, request: LeaseRequest) -> Leased {
        leased(self.groups.query_anywhere(asked, group, &Request::Lease(request), false).await?)
    }
}

/// Waits for a renewal, and takes those along that are there already: etcd's clients send the
/// renewals of all their leases over one stream. `None` at its end.
async fn arrived(requests: &mut Streaming<pb::LeaseKeepAliveRequest>) -> Option<Vec<i64>> {
    let mut ids = vec![requests.message().await.ok()??.id];
    while ids.len() < RENEWALS_MAX {
        tokio::select! {
            biased;
            Ok(Some(request)) = requests.message() => ids.push(request.id),
            () = std::future::ready(()) => break,
        }
    }
    Some(ids)
}

fn leased(answered: Answered) -> Leased {
    match answered.response()? {
        kv::Response::Lease(lease) => Ok((answered, lease)),
        _ => Err(answered.foreign()),
    }
}

/// Positive, as etcd's are.
fn random_id() -> Result<i64, Status> {
    let random = random::number().map_err(error::no_randomness)?;
    Ok((random >> 1).max(1) as i64)
}
