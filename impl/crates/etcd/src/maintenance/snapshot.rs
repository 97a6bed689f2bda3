//! The `Snapshot` call, which `etcdctl snapshot save` writes to a file.

use crate::{
    asked::Asked,
    error,
    groups::{Groups, QUORUM_WAIT},
};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use roadstead_backup::{EtcdInput, Fault, SnapshotOwner, write_etcd_snapshot};
use roadstead_env::rt::worker::Executor;
use roadstead_kv::{AuthRequest, Request};
use roadstead_node::{Chunks, Handle};
use roadstead_proto::etcdserverpb::SnapshotResponse;
use roadstead_shard::Trouble;
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{collections::BTreeSet, fmt::Display, sync::Arc};
use tonic::{
    Code, Status,
    codegen::{BoxStream, tokio_stream::wrappers::ReceiverStream},
};

/// Snapshots that a node sends to all its tenants at once. Each takes a thread, and one of the few
/// views that the operators' backups need too.
const TENANT_SNAPSHOTS_MAX: usize = 2;

/// The groups of the tenants that are receiving a snapshot.
#[derive(Debug, Default)]
struct TenantSnapshots(Mutex<BTreeSet<GroupId>>);

struct SnapshotPermit(Arc<TenantSnapshots>, GroupId);

impl TenantSnapshots {
    fn admit(self: &Arc<Self>, group: GroupId) -> Result<SnapshotPermit, Status> {
        let mut groups = self.0.lock();
        let has_room = groups.len() < TENANT_SNAPSHOTS_MAX && groups.insert(group);
        has_room
            .then(|| SnapshotPermit(Arc::clone(self), group))
            .ok_or_else(error::too_many_requests)
    }
}

impl Drop for SnapshotPermit {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}

fn failed(why: impl Display) -> Status {
    Status::unavailable(format!("roadstead: cannot take a snapshot: {why}"))
}

/// Sends snapshots to clients.
#[derive(Clone, Debug)]
pub(super) struct Snapshots {
    groups: Arc<Groups>,
    /// Of all tenants of the node.
    tenants: Arc<TenantSnapshots>,
}

impl Snapshots {
    pub(super) fn new(groups: &Arc<Groups>) -> Self {
        Self { groups: Arc::clone(groups), tenants: Arc::default() }
    }

    pub(super) fn for_tenant(&self, groups: &Arc<Groups>) -> Self {
        Self { groups: Arc::clone(groups), tenants: Arc::clone(&self.tenants) }
    }

    /// Streams the group that the metadata names, or else the default group.
    pub(super) async fn stream(
        &self,
        asked: &Asked,
    ) -> Result<BoxStream<SnapshotResponse>, Status> {
        let group = self.groups.group_of(asked)?;
        let consistency = self.admit(asked, group).await?;
        let tenant = self.groups.tenancy.as_ref().map(|it| it.group);
        let permit = tenant.map(|group| self.tenants.admit(group)).transpose()?;
        let (snapshots, asked, (to, chunks)) = (self.clone(), asked.clone(), Chunks::channel());
        let write = async move || {
            let _permit = permit;
            roadstead_node::lower_priority();
            let written = snapshots.write(&asked, group, consistency, to).await;
            written.map_err(|why| snapshots.groups.replicas().redact(why))
        };
        let spawned = Executor::new("backup").spawn(write);
        let (_, written) = spawned.map_err(|why| self.groups.replicas().redact(failed(why)))?;
        let responses = ReceiverStream::new(chunks)
            .map(|blob| Ok(SnapshotResponse { blob, ..SnapshotResponse::default() }));
        // A client takes a stream that ends without an error for a complete file.
        let error = stream::once(written).filter_map(|written| async {
            written.unwrap_or_else(|_| Err(error::stopped())).err().map(Err)
        });
        Ok(self.clone().until_denied(Box::pin(responses.chain(error))))
    }

    async fn write(
        &self,
        asked: &Asked,
        group: GroupId,
        consistency: Consistency,
        to: Chunks,
    ) -> Result<(), Status> {
        let input = read_group(&self.groups.handle, group, consistency).await.map_err(failed)?;
        if self.groups.is_tenant() {
            // The view may be newer than a revocation that the first check has missed.
            self.groups.revision(asked, group, true).await?;
        }
        let tenant = self.groups.tenancy.as_ref().map(|it| SnapshotOwner::Tenant(it.id));
        write_etcd_snapshot(input, tenant.or(Some(SnapshotOwner::Group(group.get()))), to)
            .map(drop)
            .map_err(failed)
    }

    /// Ends a transfer with an error when its client loses its tenant.
    fn until_denied(self, responses: BoxStream<SnapshotResponse>) -> BoxStream<SnapshotResponse> {
        let denied = Box::pin(async move { self.groups.denied().await });
        Box::pin(stream::try_unfold(
            (responses, denied),
            |(mut responses, mut denied)| async move {
                let next = tokio::select! {
                    biased;
                    why = &mut denied => return Err(why),
                    next = responses.next() => next.transpose()?,
                };
                Ok(next.map(|response| (response, (responses, denied))))
            },
        ))
    }

    /// Checks that the caller is root in a group, and returns how fresh its data can be. Without a
    /// quorum a member sends what it has, as in etcd, unless the caller requires a leader.
    async fn admit(&self, asked: &Asked, group: GroupId) -> Result<Consistency, Status> {
        let root_only = &Request::Auth(AuthRequest::ListUsers);
        // A member that is joining or recovering has no data worth saving.
        let may_be_stale = !asked.require_leader
            && self
                .groups
                .replicas()
                .member(group)
                .is_some_and(|it| it.trouble.is_none_or(Trouble::is_lag));
        let mut fresh = self.groups.without_detour(asked, group);
        if may_be_stale {
            fresh.timeout = fresh.timeout.min(QUORUM_WAIT);
        }
        match self.groups.query(&fresh, group, root_only, false).await {
            Err(why) if may_be_stale && why.code() == Code::Unavailable => {
                let local = &self.groups.without_detour(asked, group);
                self.groups.query(local, group, root_only, true).await?.response()?;
                roadstead_base::group_warn!(%group, "the snapshot may be stale: no quorum has confirmed that this replica is up \
                     to date");
                Ok(Consistency::Stale)
            }
            answered => answered?.response().map(|_| Consistency::Linearizable),
        }
    }
}

/// A local replica is read twice, so that a snapshot needs no free disk space.
async fn read_group(
    node: &Handle,
    group: GroupId,
    consistency: Consistency,
) -> Result<EtcdInput<'static>, Fault> {
    let (saving, second) = match node.group(group).await {
        Some(_) => node.internal().backups().save_twice(group, consistency).await?,
        None => (node.internal().backups().save_anywhere(group, consistency).await?, None),
    };
    Ok(match second {
        Some(second) => EtcdInput::Twice(Box::new([saving.export, second])),
        None => EtcdInput::Once(Box::new(saving.export)),
    })
}
