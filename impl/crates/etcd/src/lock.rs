//! etcd's gRPC service `Lock`. Source: etcd's `server/etcdserver/api/v3lock`.

use super::{Etcd, asked::Asked, queue::Queue};
use bytes::Bytes;
use roadstead_proto::{etcdserverpb as pb, v3lockpb as lock};
use tonic::{Request, Response, Status, async_trait};

#[async_trait]
impl lock::lock_server::Lock for Etcd {
    /// Answers when the lock is the caller's.
    async fn lock(
        &self,
        request: Request<lock::LockRequest>,
    ) -> Result<Response<lock::LockResponse>, Status> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let lock::LockRequest { name, lease } = request.into_inner();
        let waiter = Queue::new(self, asked, &name).await?.join(lease, Bytes::new()).await?;
        let (header, waiter) = waiter.reach_front().await?;
        Ok(Response::new(lock::LockResponse { header, key: waiter.key.clone() }))
    }

    async fn unlock(
        &self,
        request: Request<lock::UnlockRequest>,
    ) -> Result<Response<lock::UnlockResponse>, Status> {
        let (metadata, extensions, lock::UnlockRequest { key }) = request.into_parts();
        let delete = pb::DeleteRangeRequest { key, ..pb::DeleteRangeRequest::default() };
        let request = Request::from_parts(metadata, extensions, delete);
        let deleted = pb::kv_server::Kv::delete_range(self, request).await?.into_inner();
        Ok(Response::new(lock::UnlockResponse { header: deleted.header }))
    }
}
