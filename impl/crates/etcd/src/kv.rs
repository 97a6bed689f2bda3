//! etcd's gRPC service `KV`. Range, Put, DeleteRange and Txn arrive at [`Keys::serve`], and the
//! other methods through the generated service.

mod pages;
mod work;

use self::work::Work;
use super::{
    answer,
    asked::Asked,
    groups::{Answered, Groups},
    permission::may,
};
use prost_reflect::prost::Message;
use roadstead_base::flow::Permit;
use roadstead_kv as kv;
use roadstead_kv::{CompactRequest, Request};
use roadstead_proto::etcdserverpb::{self as pb, kv_server, response_op};
use roadstead_spec::GroupId;
use std::sync::Arc;
use tonic::{Response, Status, async_trait, codegen::BoxStream};

type Answer<T> = Result<Response<T>, Status>;

/// Reads and writes keys.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    groups: Arc<Groups>,
}

/// The response to a Range, Put, DeleteRange or Txn.
pub(super) struct KeyResponse {
    pub(super) message: response_op::Response,
    /// Its encoded size.
    pub(super) bytes: usize,
}

impl KeyResponse {
    fn new<T: Message>(variant: fn(T) -> response_op::Response, message: T) -> Self {
        Self { bytes: message.encoded_len(), message: variant(message) }
    }

    fn of(answered: &Answered, response: kv::Response<&[u8]>) -> Option<Self> {
        use response_op::Response::{ResponseDeleteRange, ResponsePut, ResponseRange, ResponseTxn};
        let (by, from) = (answered.from, &answered.bytes);
        Some(match response {
            kv::Response::Range(it) => Self::new(ResponseRange, answer::range(by, it, from)),
            kv::Response::Put(it) => Self::new(ResponsePut, answer::put(by, it, from)),
            kv::Response::DeleteRange(it) => {
                Self::new(ResponseDeleteRange, answer::delete_range(by, it, from))
            }
            kv::Response::Txn(it) => Self::new(ResponseTxn, answer::txn(by, it, from)),
            _ => return None,
        })
    }

    /// The header, unless this responds to another kind of request.
    pub(super) const fn header(&self, request: &Request) -> Option<pb::ResponseHeader> {
        use response_op::Response::{ResponseDeleteRange, ResponsePut, ResponseRange, ResponseTxn};
        match (request, &self.message) {
            (Request::Range(_), ResponseRange(it)) => it.header,
            (Request::Put(_), ResponsePut(it)) => it.header,
            (Request::DeleteRange(_), ResponseDeleteRange(it)) => it.header,
            (Request::Txn(_), ResponseTxn(it)) => it.header,
            _ => None,
        }
    }
}

#[async_trait]
impl kv_server::Kv for Keys {
    async fn range_stream(
        &self,
        request: tonic::Request<pb::RangeRequest>,
    ) -> Answer<BoxStream<pb::RangeStreamResponse>> {
        let asked = Asked::of(&request, &self.groups.policy)?;
        pages::stream(Arc::clone(&self.groups), asked, request.into_inner())
            .await
            .map(Response::new)
    }

    /// With `physical` the answer waits until the superseded data is gone, or the client is.
    async fn compact(
        &self,
        request: tonic::Request<pb::CompactionRequest>,
    ) -> Answer<pb::CompactionResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let pb::CompactionRequest { revision, physical } = request.into_inner();
        let group = self.groups.group_of(asked)?;
        let compact = Request::Compact(CompactRequest { revision });
        may(&self.groups, asked, group, &compact).await?;
        let answered = self.groups.write(asked, group, &compact).await?;
        let kv::Response::Compact(compacted) = answered.response()? else {
            return Err(answered.foreign());
        };
        if physical {
            sweep(&self.groups, asked, group).await?;
        }
        Ok(Response::new(pb::CompactionResponse {
            header: answered.from.header(compacted.revision),
        }))
    }
}

impl Keys {
    pub(super) fn new(groups: &Arc<Groups>) -> Self {
        Self { groups: Arc::clone(groups) }
    }

    /// Serves a Range, Put, DeleteRange or Txn, and returns the permit for a large response too. A
    /// transaction that only reads leaves no entry in the log.
    pub(super) async fn serve(
        &self,
        asked: &Asked,
        request: &Request,
        serializable: bool,
    ) -> Result<(KeyResponse, Option<Arc<Permit>>), Status> {
        let group = self.groups.admitted_group(asked)?;
        let work = Work::begin(&self.groups, asked, group, request).await?;
        let answered = if request.is_read_only() {
            self.groups.query(asked, group, request, serializable).await
        } else {
            self.groups.write(asked, group, request).await
        };
        let (answered, response) = work.finish(answered, KeyResponse::of).await?;
        response.header(request).ok_or_else(|| answered.foreign())?;
        Ok((response, answered.held))
    }
}

/// Returns when the data that compactions have superseded is gone.
pub(super) async fn sweep(groups: &Groups, asked: &Asked, group: GroupId) -> Result<(), Status> {
    while pending(&groups.write(asked, group, &Request::Sweep).await?)? {}
    Ok(())
}

fn pending(answered: &Answered) -> Result<bool, Status> {
    match answered.response()? {
        kv::Response::Sweep(swept) => Ok(swept.pending),
        _ => Err(answered.foreign()),
    }
}
