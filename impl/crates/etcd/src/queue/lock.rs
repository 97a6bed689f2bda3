//! etcd's gRPC service `Lock`. Source: etcd's `server/etcdserver/api/v3lock`.

use super::{Queue, Queues};
use crate::asked::Asked;
use bytes::Bytes;
use roadstead_kv::{self as kv, DeleteRangeRequest};
use roadstead_proto::v3lockpb as lock;
use tonic::{Request, Response, Status, async_trait};

#[async_trait]
impl lock::lock_server::Lock for Queues {
    /// Answers when the lock is the caller's.
    async fn lock(
        &self,
        request: Request<lock::LockRequest>,
    ) -> Result<Response<lock::LockResponse>, Status> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let lock::LockRequest { name, lease } = request.into_inner();
        let waiter = Queue::new(self, asked, &name)?.join(lease, Bytes::new()).await?;
        let (header, waiter) = waiter.reach_front().await?;
        Ok(Response::new(lock::LockResponse { header, key: waiter.key.clone() }))
    }

    async fn unlock(
        &self,
        request: Request<lock::UnlockRequest>,
    ) -> Result<Response<lock::UnlockResponse>, Status> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let lock::UnlockRequest { key } = request.into_inner();
        let delete = kv::Request::DeleteRange(DeleteRangeRequest { key, ..Default::default() });
        let (deleted, _) = self.keys.serve(asked, &delete, false).await?;
        Ok(Response::new(lock::UnlockResponse { header: deleted.header(&delete) }))
    }
}
