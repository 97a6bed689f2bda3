//! etcd's gRPC service `Election`. Source: etcd's `server/etcdserver/api/v3election`.

use super::{Header, Queue, Queues, created, leave};
use crate::{asked::Asked, monitor::responses};
use bytes::Bytes;
use roadstead_kv::{KeyValue, PutRequest, RequestOp, TxnRequest};
use roadstead_proto::{mvccpb, v3electionpb as election};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, async_trait, codegen::BoxStream};

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl election::election_server::Election for Queues {
    /// Answers when the caller leads.
    async fn campaign(
        &self,
        request: Request<election::CampaignRequest>,
    ) -> Answer<election::CampaignResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let election::CampaignRequest { name, lease, value } = request.into_inner();
        let queue = Queue::new(self, asked, &name)?;
        let waiter = queue.join(lease, value.clone()).await?;
        if waiter.found.as_ref().is_some_and(|found| *found != value) {
            proclaim(&queue, (&waiter.key, waiter.created, waiter.lease), value).await?;
        }
        let (_, waiter) = waiter.reach_front().await?;
        let leader = election::LeaderKey {
            name,
            key: waiter.key.clone(),
            rev: waiter.created,
            lease: waiter.lease,
        };
        let header = waiter.joined;
        Ok(Response::new(election::CampaignResponse { header, leader: Some(leader) }))
    }

    /// The leader says something else.
    async fn proclaim(
        &self,
        request: Request<election::ProclaimRequest>,
    ) -> Answer<election::ProclaimResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let election::ProclaimRequest { leader, value } = request.into_inner();
        let leader = leader.ok_or_else(no_leader_key)?;
        let queue = Queue::of_waiter(self, asked)?;
        let header = proclaim(&queue, (&leader.key, leader.rev, leader.lease), value).await?;
        Ok(Response::new(election::ProclaimResponse { header }))
    }

    async fn leader(
        &self,
        request: Request<election::LeaderRequest>,
    ) -> Answer<election::LeaderResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let queue = Queue::new(self, asked, &request.into_inner().name)?;
        let (header, _, leader) = queue.front().await?;
        let leader = leader.ok_or_else(|| Status::unknown("election: no leader"))?;
        Ok(Response::new(response(header, leader)))
    }

    /// Whoever leads, and what it says, as it changes; the newest, if there are several at once.
    async fn observe(
        &self,
        request: Request<election::LeaderRequest>,
    ) -> Answer<BoxStream<election::LeaderResponse>> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let queue = Queue::new(self, asked, &request.into_inner().name)?;
        Ok(Response::new(responses(1, |out| async move {
            queue.guard(async { Err(observe(&queue, &out).await) }).await
        })))
    }

    async fn resign(
        &self,
        request: Request<election::ResignRequest>,
    ) -> Answer<election::ResignResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let leader = request.into_inner().leader.ok_or_else(no_leader_key)?;
        let queue = Queue::of_waiter(self, asked)?;
        let (header, _) = queue.txn(leave(leader.key, leader.rev)).await?;
        Ok(Response::new(election::ResignResponse { header }))
    }
}

/// Tells each new leader or value, until something goes wrong.
async fn observe(
    queue: &Queue,
    out: &mpsc::Sender<Result<election::LeaderResponse, Status>>,
) -> Status {
    let mut told = 0;
    loop {
        let (header, revision, leader) = match queue.front().await {
            Ok(found) => found,
            Err(why) => return why,
        };
        if let Some(leader) = leader.filter(|leader| leader.mod_revision != told) {
            told = leader.mod_revision;
            if out.send(Ok(response(header, leader))).await.is_err() {
                return Status::cancelled("the client disconnected");
            }
        }
        if let Err(why) = queue.changed(revision).await {
            return why;
        }
    }
}

async fn proclaim(
    queue: &Queue,
    (key, revision, lease): (&Bytes, i64, i64),
    value: Bytes,
) -> Result<Header, Status> {
    let put = PutRequest { lease, ..PutRequest::new(key.clone(), value) };
    let txn = TxnRequest {
        compare: vec![created(key, revision)],
        success: vec![RequestOp::Put(put)],
        failure: Vec::new(),
    };
    let (header, answer) = queue.txn(txn).await?;
    if answer.succeeded { Ok(header) } else { Err(Status::unknown("election: not leader")) }
}

fn response(header: Header, leader: KeyValue) -> election::LeaderResponse {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = leader;
    let kv = mvccpb::KeyValue { key, create_revision, mod_revision, version, value, lease };
    election::LeaderResponse { header, kv: Some(kv) }
}

fn no_leader_key() -> Status {
    Status::unknown("\"leader\" field must be provided")
}
