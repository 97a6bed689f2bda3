//! Sends reads, writes and transactions, and adds them to the history.

use super::{
    Etcd, Space, chance,
    connection::Session,
    error::{Error, INVALID},
    history::Call,
    model::{Reply, operations},
    requests::put,
    transport::Channel,
};
use crate::sim::{
    tally::Check,
    workload::{check, now, think},
};
use bytes::Bytes;
use roadstead_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, request_op::Request, response_op::Response,
};

impl Etcd {
    pub(super) async fn use_keys(&self) {
        let mut session = self.session();
        session.is_hasty = chance(2);
        while think(self.swarm.think_ms).await {
            if chance(20) {
                session.disconnect();
            }
            if chance(40) {
                let request = self.any_invalid_request();
                session.group = None;
                let result = session
                    .call("invalid", &[INVALID], async |it| call(it, request.clone()).await)
                    .await;
                check(Check::EtcdError, result.is_err(), || format!("{request:?} is accepted"));
            }
            let space = &self.space;
            session.group = chance(8).then_some(space.group);
            let _ = session.send(space, self.any_request(space, self.shared_lease.get())).await;
        }
    }
}

impl Session<'_> {
    /// Puts a new value, and returns its revision.
    pub(super) async fn put(
        &mut self,
        space: &Space,
        key: &Bytes,
        lease: i64,
    ) -> Result<i64, Error> {
        Ok(self.send(space, put(key, self.etcd.value(), lease)).await?.0.revision)
    }

    /// Makes a request, and adds it to the history unless it certainly had no effect.
    pub(super) async fn send(
        &mut self,
        space: &Space,
        request: Request,
    ) -> Result<(pb::ResponseHeader, Reply), Error> {
        use Error::{Compacted, FutureRevision, KeyNotFound, LeaseNotFound};
        let (begun, node, may_lag) = (now(), self.node, may_lag(&request));
        let (floor, compacted) = if may_lag {
            (self.written.get(&space.group).copied().unwrap_or_default(), 0)
        } else {
            (space.highest(), space.history.borrow().compacted)
        };
        let at = if let Request::RequestRange(range) = &request { range.revision } else { 0 };
        let is_streamed =
            matches!(&request, Request::RequestRange(it) if can_stream(it)) && chance(2);
        let attempt = async |channel| match request.clone() {
            Request::RequestRange(range) if is_streamed => stream(channel, range).await,
            request => call(channel, request).await,
        };
        let result = self
            .call("kv", &[Compacted, FutureRevision, KeyNotFound, LeaseNotFound], attempt)
            .await;
        let what = || format!("{request:?} on node {node} after revision {floor}: {result:?}");
        match &result {
            Ok((header, reply)) => {
                check(Check::EtcdRead, header.member_id == u64::from(node.0), what);
                if at > 0 {
                    check(Check::EtcdCompaction, compacted <= at, what);
                }
                if matches!(request, Request::RequestPut(_)) {
                    self.written.insert(space.group, header.revision);
                }
                space.saw(header.revision);
                let mut history = space.history.borrow_mut();
                history.ceilings.extend((!may_lag).then_some((begun, header.revision)));
                history.calls.push(Call {
                    request,
                    floor,
                    response: Some((header.revision, reply.clone())),
                });
            }
            Err(Compacted) => {
                // The later pages of a stream are read at the revision of its first.
                let oldest = if at > 0 { Some(at) } else { is_streamed.then_some(floor) };
                let holds = oldest.is_some_and(|it| it < self.etcd.compactable(space));
                check(Check::EtcdCompaction, holds, what);
            }
            Err(FutureRevision) => check(Check::EtcdRead, at > floor, what),
            Err(KeyNotFound) => {
                space.claim_since(floor, Check::EtcdRead, what(), move |it| {
                    it.execute(&request).is_none()
                });
            }
            Err(LeaseNotFound) => self.etcd.leases.check_ended(lease_of(&request)),
            Err(Error::Unknown) => space.allow_since(floor, request),
            Err(_) => {}
        }
        result
    }
}

pub(super) fn may_lag(request: &Request) -> bool {
    let is_serializable = |it: &Request| matches!(it, Request::RequestRange(it) if it.serializable);
    match request {
        Request::RequestTxn(txn) => operations(txn).all(is_serializable),
        _ => is_serializable(request),
    }
}

/// A request uses at most one lease.
fn lease_of(request: &Request) -> i64 {
    match request {
        Request::RequestPut(put) => put.lease,
        Request::RequestTxn(txn) => operations(txn).map(lease_of).max().unwrap_or_default(),
        _ => 0,
    }
}

fn can_stream(it: &pb::RangeRequest) -> bool {
    let filters =
        [it.min_mod_revision, it.max_mod_revision, it.min_create_revision, it.max_create_revision];
    filters == [0; 4] && matches!((it.sort_order, it.sort_target), (0, _) | (1, 0))
}

type Outcome = tonic::Result<tonic::Response<(pb::ResponseHeader, Reply)>>;

/// Joins the chunks of a `RangeStream`. The last one has the header and the count.
async fn stream(channel: Channel, range: pb::RangeRequest) -> Outcome {
    let mut chunks = KvClient::new(channel).range_stream(range).await?.into_inner();
    let mut whole = pb::RangeResponse::default();
    while let Some(chunk) = chunks.message().await?.and_then(|it| it.range_response) {
        whole = pb::RangeResponse { kvs: [whole.kvs, chunk.kvs].concat(), ..chunk };
    }
    Ok(tonic::Response::new((
        whole.header.unwrap_or_default(),
        Response::ResponseRange(whole).into(),
    )))
}

pub(super) async fn call(channel: Channel, request: Request) -> Outcome {
    let mut kv = KvClient::new(channel);
    let response = match request {
        Request::RequestRange(it) => {
            kv.range(it).await?.map(|it| (it.header, Response::ResponseRange(it)))
        }
        Request::RequestPut(it) => {
            kv.put(it).await?.map(|it| (it.header, Response::ResponsePut(it)))
        }
        Request::RequestDeleteRange(it) => {
            kv.delete_range(it).await?.map(|it| (it.header, Response::ResponseDeleteRange(it)))
        }
        Request::RequestTxn(it) => {
            kv.txn(it).await?.map(|it| (it.header, Response::ResponseTxn(it)))
        }
    };
    Ok(response.map(|(header, response)| (header.unwrap_or_default(), response.into())))
}
