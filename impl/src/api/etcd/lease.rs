//! The service `Lease`.
//!
//! etcd has one keyspace, and here it may be cut into groups. A client that attaches a lease to a
//! key does not know the group of that key, so a lease is granted under one id in all groups that
//! keys are routed to, and renewed and revoked in all of them.

use super::{Etcd, asked::Asked, error, shared::Answered};
use crate::service::kv::{self, LeaseRequest, LeaseResponse, Request};
use futures_util::future::join_all;
use rand::{TryRng, rngs::SysRng};
use roadstead_proto::etcdserverpb::{self as pb, lease_server};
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
        self.may_revoke(asked, id).await?;
        // It may have ended in some of the groups already.
        let mut outcome = Err(error::stopped());
        for here in self.in_each(asked, LeaseRequest::Revoke { id }).await? {
            match here {
                Err(status) if status.code() != Code::NotFound => return Err(status),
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
        let (out, responses) = mpsc::channel(32);
        let (etcd, mut requests) = (self.clone(), request.into_inner());
        tokio::spawn(async move {
            while let Some(ids) = arrived(&mut requests).await {
                let renewed = match etcd.renew(&asked, ids).await {
                    Ok(renewed) => renewed,
                    Err(status) => return drop(out.send(Err(status)).await),
                };
                for response in renewed {
                    if out.send(Ok(response)).await.is_err() {
                        return;
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }

    /// As the member counts that is asked, in the group in which the lease ends first.
    async fn lease_time_to_live(
        &self,
        request: tonic::Request<pb::LeaseTimeToLiveRequest>,
    ) -> Answer<pb::LeaseTimeToLiveResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let mut answer = pb::LeaseTimeToLiveResponse { id, ttl: i64::MAX, ..Default::default() };
        for group in self.0.groups_of(asked)? {
            let get = Request::Lease(LeaseRequest::Get { id, keys });
            let (answered, lease) = leased(self.0.query(asked, group, &get, false).await?)?;
            if answer.header.is_none() {
                answer.header = answered.from.header(lease.revision);
            }
            if lease.ttl == 0 {
                (answer.ttl, answer.granted_ttl, answer.keys) = (-1, 0, Vec::new());
                break;
            }
            (answer.ttl, answer.granted_ttl) = (answer.ttl.min(lease.remaining), lease.ttl);
            answer.keys.extend(lease.keys);
        }
        Ok(Response::new(answer))
    }

    async fn lease_leases(
        &self,
        request: tonic::Request<pb::LeaseLeasesRequest>,
    ) -> Answer<pb::LeaseLeasesResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let groups = self.0.groups_of(asked)?;
        let first = groups.first().copied().ok_or_else(error::stopped)?;
        let list = Request::Lease(LeaseRequest::List);
        let (answered, lease) = leased(self.0.query(asked, first, &list, false).await?)?;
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
        let id = if id == 0 { random_id()? } else { id };
        let (answered, lease) = self.in_all(asked, LeaseRequest::Grant { id, ttl }).await?;
        let header = answered.from.header(lease.revision);
        Ok(pb::LeaseGrantResponse { header, id, ttl: lease.ttl, error: String::new() })
    }

    async fn renew(
        &self,
        asked: &Asked,
        ids: Vec<i64>,
    ) -> Result<Vec<pb::LeaseKeepAliveResponse>, Status> {
        let (answered, renewed) =
            self.in_all(asked, LeaseRequest::Renew { ids: ids.clone() }).await?;
        let header = answered.from.header(renewed.revision);
        let each = ids.into_iter().zip(renewed.ttls);
        Ok(each.map(|(id, ttl)| pb::LeaseKeepAliveResponse { header, id, ttl }).collect())
    }

    /// A lease that ends in one group ends in all, so it takes permission for its keys in all.
    async fn may_revoke(&self, asked: &Asked, id: i64) -> Result<(), Status> {
        let routed = self.0.all_groups().unwrap_or_default();
        if routed.len() > 1 && asked.group.is_none_or(|group| routed.contains(&group)) {
            let request = Request::Lease(LeaseRequest::MayRevoke { id });
            for group in routed {
                leased(self.0.query(asked, group, &request, false).await?)?;
            }
        }
        Ok(())
    }

    /// Asks all groups at once: one without a leader must not keep a renewal from the others.
    async fn in_each(&self, asked: &Asked, request: LeaseRequest) -> Result<Vec<Leased>, Status> {
        let request = &Request::Lease(request);
        let ask = |group| async move { leased(self.0.write(asked, group, request).await?) };
        Ok(join_all(self.0.groups_of(asked)?.into_iter().map(ask)).await)
    }

    /// Does the same in all groups; the first one's answer. What was granted while one of them
    /// refuses ends by itself, since nobody renews it.
    async fn in_all(&self, asked: &Asked, request: LeaseRequest) -> Leased {
        let mut first = None;
        for here in self.in_each(asked, request).await? {
            let (answered, lease) = here?;
            let (_, all) = first.get_or_insert_with(|| (answered, lease.clone()));
            // A lease that has ended in one group has ended: its client must not rely on its keys.
            all.ttls.iter_mut().zip(lease.ttls).for_each(|(all, here)| *all = here.min(*all));
        }
        first.ok_or_else(error::stopped)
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
    let random = SysRng.try_next_u64();
    let random = random.map_err(|error| Status::unavailable(format!("roadstead: {error}")))?;
    Ok((random >> 1).max(1) as i64)
}
