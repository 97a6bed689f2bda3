//! etcd's gRPC service `KV`.

mod pages;

use super::{Etcd, answer, asked::Asked, limits::Work, shared::Answered, translate};
use roadstead_kv as kv;
use roadstead_kv::{CompactRequest, Request};
use roadstead_proto::etcdserverpb::{self as pb, kv_server};
use roadstead_spec::GroupId;
use tonic::{Response, Status, async_trait, codegen::BoxStream};

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl kv_server::Kv for Etcd {
    async fn range(&self, request: tonic::Request<pb::RangeRequest>) -> Answer<pb::RangeResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let request = request.into_inner();
        let (ranges, serializable) = ([(&request.key, &request.range_end)], request.serializable);
        let group = self.0.group_of_read(asked, &ranges, serializable).await?;
        let request = Request::Range(translate::range(request)?);
        let work = Work::begin(asked, &request).await?;
        let answered = self.0.query(asked, group, &request, serializable).await;
        work.respond(answered, |it, response| match response {
            kv::Response::Range(range) => Some(answer::range(it.from, range, &it.bytes)),
            _ => None,
        })
        .await
    }

    async fn range_stream(
        &self,
        request: tonic::Request<pb::RangeRequest>,
    ) -> Answer<BoxStream<pb::RangeStreamResponse>> {
        let asked = Asked::of(&request, &self.0.policy)?;
        pages::stream(self.clone(), asked, request.into_inner()).await.map(Response::new)
    }

    async fn put(&self, request: tonic::Request<pb::PutRequest>) -> Answer<pb::PutResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let request = request.into_inner();
        let group = self.0.group_of(asked, &[(&request.key, &bytes::Bytes::new())]).await?;
        let answered =
            self.write_keys(asked, group, &Request::Put(translate::put(request))).await?;
        match answered.response()? {
            kv::Response::Put(put) => {
                Ok(answered.respond(answer::put(answered.from, put, &answered.bytes)))
            }
            _ => Err(answered.foreign()),
        }
    }

    async fn delete_range(
        &self,
        request: tonic::Request<pb::DeleteRangeRequest>,
    ) -> Answer<pb::DeleteRangeResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let request = request.into_inner();
        let group = self.0.group_of(asked, &[(&request.key, &request.range_end)]).await?;
        let request = Request::DeleteRange(translate::delete_range(request));
        let work = Work::begin(asked, &request).await?;
        let answered = self.0.write(asked, group, &request).await;
        work.respond(answered, |it, response| match response {
            kv::Response::DeleteRange(deleted) => {
                Some(answer::delete_range(it.from, deleted, &it.bytes))
            }
            _ => None,
        })
        .await
    }

    /// A transaction that only reads leaves no entry in the log.
    async fn txn(&self, request: tonic::Request<pb::TxnRequest>) -> Answer<pb::TxnResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let (txn, serializable) = translate::txn(request.into_inner())?;
        let group = self.0.group_of_read(asked, &txn.ranges(), serializable).await?;
        let request = Request::Txn(txn);
        let work = Work::begin(asked, &request).await?;
        let answered = if request.is_read_only() {
            self.0.query(asked, group, &request, serializable).await
        } else {
            self.write_keys(asked, group, &request).await
        };
        work.respond(answered, |it, response| match response {
            kv::Response::Txn(txn) => Some(answer::txn(it.from, txn, &it.bytes)),
            _ => None,
        })
        .await
    }

    /// With `physical` the answer waits until the superseded data is gone, or the client is.
    async fn compact(
        &self,
        request: tonic::Request<pb::CompactionRequest>,
    ) -> Answer<pb::CompactionResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let pb::CompactionRequest { revision, physical } = request.into_inner();
        let group = self.0.group_without_keys(asked)?;
        self.0.check_default(asked).await?;
        let compact = Request::Compact(CompactRequest { revision });
        self.may(asked, group, &compact).await?;
        let answered = self.0.write(asked, group, &compact).await?;
        let kv::Response::Compact(compacted) = answered.response()? else {
            return Err(answered.foreign());
        };
        if physical {
            self.sweep(asked, group).await?;
        }
        Ok(Response::new(pb::CompactionResponse {
            header: answered.from.header(compacted.revision),
        }))
    }
}

impl Etcd {
    /// Returns when the data that compactions have superseded is gone.
    pub(super) async fn sweep(&self, asked: &Asked, group: GroupId) -> Result<(), Status> {
        while pending(&self.0.write(asked, group, &Request::Sweep).await?)? {}
        Ok(())
    }
}

fn pending(answered: &Answered) -> Result<bool, Status> {
    match answered.response()? {
        kv::Response::Sweep(swept) => Ok(swept.pending),
        _ => Err(answered.foreign()),
    }
}
