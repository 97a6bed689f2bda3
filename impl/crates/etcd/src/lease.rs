//! etcd's gRPC service `Lease`.
//!
//! etcd's single keyspace may be split across groups here. The first routed group grants, renews
//! and expires a lease. The others [borrow](super::borrowed) it when one of their keys uses it.

use super::{
    Etcd,
    asked::Asked,
    error,
    monitor::{Monitor, outlast_election},
    routed::QUORUM_WAIT,
    shared::{Answered, encode, query},
};
use futures_util::future::{join, join_all};
use roadstead_base::env::random;
use roadstead_kv as kv;
use roadstead_kv::{HeldLease, LeaseRequest, LeaseResponse, NodeRequest, Request};
use roadstead_node::router::Retry;
use roadstead_proto::etcdserverpb::{self as pb, lease_server};
use roadstead_rt::time::sleep;
use roadstead_spec::GroupId;
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::mpsc;
use tonic::{
    Code, Response, Status, Streaming, async_trait,
    codegen::{BoxStream, tokio_stream::wrappers::ReceiverStream},
};

type Answer<T> = Result<Response<T>, Status>;
type Leased = Result<(Answered, LeaseResponse), Status>;

/// Seconds of a lease that a lock or an election needs and the client did not bring. Source: etcd's
/// `defaultSessionTTL`.
pub(super) const DEFAULT_TTL: i64 = 60;

/// Renewals of one stream that share an entry of the log.
const RENEWALS_MAX: usize = 512;
/// How often a renewal that waits looks whether its group has another leader.
const LEADER_INTERVAL: Duration = Duration::from_millis(50);

#[async_trait]
impl lease_server::Lease for Etcd {
    async fn lease_grant(
        &self,
        request: tonic::Request<pb::LeaseGrantRequest>,
    ) -> Answer<pb::LeaseGrantResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let pb::LeaseGrantRequest { ttl, id } = request.into_inner();
        self.grant(asked, id, ttl).await.map(Response::new)
    }

    async fn lease_revoke(
        &self,
        request: tonic::Request<pb::LeaseRevokeRequest>,
    ) -> Answer<pb::LeaseRevokeResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let id = request.into_inner().id;
        let (home, revoke) = (self.home_of(asked, id).await?, LeaseRequest::Revoke { id });
        let holders = self.holders(asked, home, &[id], false).await;
        for (group, _) in &holders {
            self.may(asked, *group, &Request::Lease(revoke.clone())).await?;
        }
        let mut outcome = match self.change_leases(asked, home, revoke.clone()).await {
            Err(status) if status.code() != Code::NotFound => return Err(status),
            outcome => outcome,
        };
        // It may have ended in some of the groups already.
        let others = holders.iter().map(|(it, _)| self.change_leases(asked, *it, revoke.clone()));
        for here in join_all(others).await {
            match here {
                Err(why) if why.code() != Code::NotFound && !error::is_absent(&why) => {
                    return Err(why);
                }
                here => outcome = outcome.or(here),
            }
        }
        let (answered, lease) = outcome?;
        let header = answered.from.header(lease.revision);
        Ok(Response::new(pb::LeaseRevokeResponse { header }))
    }

    /// Each message renews a lease; one that is gone has the time to live 0.
    async fn lease_keep_alive(
        &self,
        request: tonic::Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Answer<BoxStream<pb::LeaseKeepAliveResponse>> {
        let asked = Asked::of(&request, &self.0.policy)?;
        let home = asked.group.map_or_else(|| self.0.first_group(), Ok)?;
        self.0.admit(&asked, home)?;
        let monitor = Monitor::of_forwarded(&self.0, &asked, home);
        let (out, responses) = mpsc::channel(32);
        let (etcd, mut requests) = (self.clone(), request.into_inner());
        roadstead_rt::spawn(async move {
            let renewals = async {
                while let Some(ids) = arrived(&mut requests).await {
                    for response in outlast_election(&asked, || etcd.renew(&asked, &ids)).await? {
                        if out.send(Ok(response)).await.is_err() {
                            return Ok(());
                        }
                    }
                }
                Ok(())
            };
            if let Err(status) = monitor.guard(&etcd.0, home, renewals).await {
                let _ = out.send(Err(status)).await;
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }

    async fn lease_time_to_live(
        &self,
        request: tonic::Request<pb::LeaseTimeToLiveRequest>,
    ) -> Answer<pb::LeaseTimeToLiveResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let (home, get) = (self.home_of(asked, id).await?, LeaseRequest::Get { id, keys });
        let (answered, lease) = self.read_leases(asked, home, get.clone()).await?;
        let ttl = match lease.ttl {
            0 => -1,
            _ => self.remaining_at_leader(asked, home, id).await.unwrap_or(lease.remaining),
        };
        let mut answer = pb::LeaseTimeToLiveResponse {
            header: answered.from.header(lease.revision),
            id,
            ttl,
            granted_ttl: lease.ttl,
            keys: lease.keys,
        };
        if keys && lease.ttl != 0 {
            for (group, _) in self.holders(asked, home, &[id], false).await {
                answer.keys.extend(self.read_leases(asked, group, get.clone()).await?.1.keys);
            }
        }
        Ok(Response::new(answer))
    }

    async fn lease_leases(
        &self,
        request: tonic::Request<pb::LeaseLeasesRequest>,
    ) -> Answer<pb::LeaseLeasesResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let home = self.0.lease_group(asked).await?;
        let (answered, lease) = self.read_leases(asked, home, LeaseRequest::List).await?;
        for (group, _) in self.holders(asked, home, &lease.ids, false).await {
            self.may(asked, group, &Request::Lease(LeaseRequest::List)).await?;
        }
        let header = answered.from.header(lease.revision);
        let leases = lease.ids.into_iter().map(|id| pb::LeaseStatus { id }).collect();
        Ok(Response::new(pb::LeaseLeasesResponse { header, leases }))
    }
}

impl Etcd {
    /// Grants a lease; an id of 0 leaves the choice to us.
    pub(super) async fn grant(
        &self,
        asked: &Asked,
        id: i64,
        ttl: i64,
    ) -> Result<pb::LeaseGrantResponse, Status> {
        let home = self.0.lease_group(asked).await?;
        let is_shared = asked.group.is_none() && self.0.keyspace.is_split();
        if id != 0 && is_shared {
            // Keys of an earlier lease with this id must not pass to the new one.
            let (own, holders) = (&asked.by_node(), self.holders(asked, home, &[id], false).await);
            if !holders.is_empty() {
                // From here on this member knows whether the earlier one has ended.
                let get = LeaseRequest::Get { id, keys: false };
                let (_, earlier) = self.read_leases(asked, home, get).await?;
                // It could expire just before the grant, which would then inherit its keys.
                if earlier.ttl != 0 {
                    return Err(error::of_service(kv::KvError::LeaseExists));
                }
            }
            for (group, held) in holders {
                self.return_ended(own, group, &held).await?;
            }
        }
        let id = if id == 0 { random_id()? } else { id };
        let grant = LeaseRequest::Grant { id, ttl };
        let (answered, lease) = self.change_leases(asked, home, grant).await?;
        let header = answered.from.header(lease.revision);
        Ok(pb::LeaseGrantResponse { header, id, ttl: lease.ttl, error: String::new() })
    }

    async fn renew(
        &self,
        asked: &Asked,
        ids: &[i64],
    ) -> Result<Vec<pb::LeaseKeepAliveResponse>, Status> {
        let homes = self.homes_of(asked, ids).await?;
        let mut responses = Vec::from_iter(
            ids.iter().map(|id| pb::LeaseKeepAliveResponse { id: *id, ..Default::default() }),
        );
        for home in BTreeSet::from_iter(&homes) {
            let here = responses.iter_mut().zip(&homes).filter(|(_, its)| *its == home);
            let here: Vec<_> = here.map(|(response, _)| response).collect();
            let ids = here.iter().map(|response| response.id).collect();
            let (answered, renewed) = self.renew_at(asked, *home, ids).await?;
            for (response, ttl) in here.into_iter().zip(renewed.ttls) {
                (response.header, response.ttl) = (answered.from.header(renewed.revision), ttl);
            }
        }
        Ok(responses)
    }

    async fn renew_at(&self, asked: &Asked, home: GroupId, ids: Vec<i64>) -> Leased {
        let holders = self.holders(asked, home, &ids, true).await;
        let renew = LeaseRequest::Renew { ids };
        for group in holders.iter().map(|(group, _)| *group).chain([home]) {
            self.may(asked, group, &Request::Lease(renew.clone())).await?;
        }
        // In old or restored data, a group may count the time of a shared lease itself. All
        // are asked at once: one without a leader must not keep the renewal from the others.
        let counts = |held: &HeldLease| held.lender.is_none();
        let others = holders.iter().filter(|(_, held)| held.iter().any(counts));
        let others = others.map(|(group, _)| self.renew_in(asked, *group, &renew));
        let (renewed, others) = join(self.renew_in(asked, home, &renew), join_all(others)).await;
        others.into_iter().try_for_each(|here| here.map(drop))?;
        renewed
    }

    /// A renewal may happen twice, so it is repeated until the deadline: when its outcome is
    /// unknown, and when a new leader is elected while the old one keeps it waiting.
    async fn renew_in(&self, asked: &Asked, group: GroupId, renew: &LeaseRequest) -> Leased {
        let mut retry = Retry::within(asked.left());
        let leader =
            || self.0.handle.internal().condition(group).and_then(|condition| condition.leader);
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
    async fn remaining_at_leader(&self, asked: &Asked, home: GroupId, id: i64) -> Option<i64> {
        let get = Request::Lease(LeaseRequest::Get { id, keys: false });
        let get = self.0.enveloped(query(encode(&asked.by_node(), &get), false)).ok()?;
        // The fallback must reach the client before its deadline.
        let timeout = QUORUM_WAIT.min(asked.left() / 2);
        let outcome = self.0.handle.internal().query_remote_leader(home, get, timeout).await?;
        let (_, lease) = self.0.answered(asked, home, outcome).and_then(leased).ok()?;
        Some(lease.remaining)
    }

    async fn home_of(&self, asked: &Asked, id: i64) -> Result<GroupId, Status> {
        self.homes_of(asked, &[id]).await?.pop().ok_or_else(error::stopped)
    }

    /// The group that counts the time of each lease: the first one, or the one that the metadata
    /// names, unless that has borrowed it.
    async fn homes_of(&self, asked: &Asked, ids: &[i64]) -> Result<Vec<GroupId>, Status> {
        let Some(named) = asked.group else {
            return Ok(vec![self.0.lease_group(asked).await?; ids.len()]);
        };
        let request = NodeRequest::Leases(ids.to_vec());
        let held: Vec<HeldLease> = self.0.node_query(asked, named, &request, true).await?;
        let lender = |id| held.iter().find(|it| it.id == id)?.lender.and_then(GroupId::new);
        Ok(ids.iter().map(|id| lender(*id).unwrap_or(named)).collect())
    }

    async fn change_leases(&self, asked: &Asked, group: GroupId, request: LeaseRequest) -> Leased {
        leased(self.0.write_anywhere(asked, group, &Request::Lease(request)).await?)
    }

    pub(super) async fn read_leases(
        &self,
        asked: &Asked,
        group: GroupId,
        request: LeaseRequest,
    ) -> Leased {
        leased(self.0.query_anywhere(asked, group, &Request::Lease(request), false).await?)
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
