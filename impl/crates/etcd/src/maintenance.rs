//! etcd's gRPC service `Maintenance`, which etcdctl's `endpoint`, `alarm`, `defrag` and
//! `snapshot save` call.

mod snapshot;

use self::snapshot::Snapshots;
use super::{
    alarms::Alarms,
    asked::Asked,
    error,
    groups::{Groups, query},
    kv::sweep,
    methods::ETCD_VERSION,
    permission::{is_root, is_user, overlapped},
    replicas::Standing,
    settings::Settings,
};
use futures_util::{FutureExt, future::join4};
use roadstead_kv as kv;
use roadstead_kv::{HashKvRequest, NodeRequest, Request};
use roadstead_proto::etcdserverpb::{self as pb, maintenance_server};
use roadstead_spec::NodeId;
use std::sync::Arc;
use tonic::{Response, Status, async_trait, codegen::BoxStream};

type Answer<T> = Result<Response<T>, Status>;

/// Reports on this member, and does an operator's work on it.
#[derive(Clone, Debug)]
pub(super) struct Maintenance {
    groups: Arc<Groups>,
    settings: Settings,
    snapshots: Snapshots,
}

#[async_trait]
impl maintenance_server::Maintenance for Maintenance {
    /// How this member stands in the default group, or in the one that the metadata names.
    async fn status(
        &self,
        request: tonic::Request<pb::StatusRequest>,
    ) -> Answer<pb::StatusResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let group = self.groups.group_of(asked)?;
        let checks =
            overlapped(self.groups.replicas().standing(group), is_user(&self.groups, asked));
        // Together, these share one turn of the event loop and one of the applier.
        let alarms = Alarms::of(&self.groups);
        let reads = join4(
            self.groups.revision(asked, group, true),
            self.sizes(asked),
            alarms.all(asked),
            self.groups.handle.group(group),
        );
        let ((status, ()), (revision, sizes, alarms, replica)) =
            overlapped(checks, reads.map(Ok)).await?;
        let ((revision, _), Sizes { bytes, in_use, quota }) = (revision?, sizes?);
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let (node, has_replica) = (self.groups.member_id() as u32, replica.is_some());
        let is_member = has_replica || status.everybody().contains(&node);
        // A member that still waits for its replica must not report the progress of a peer.
        let own = |index| if is_member && !has_replica { 0 } else { index };
        Ok(Response::new(pb::StatusResponse {
            header: self.groups.answerer(group, status.term).header(revision),
            version: ETCD_VERSION.to_owned(),
            db_size: signed(bytes),
            db_size_in_use: signed(in_use),
            db_size_quota: quota.map_or(0, signed),
            is_learner: is_member && !status.voters.contains(&node),
            leader: status.leader.map_or(0, u64::from),
            raft_index: own(status.commit),
            raft_term: status.term,
            raft_applied_index: own(status.applied),
            errors: self.errors(&status, alarms),
            // The version that is reported has neither of these.
            storage_version: String::new(),
            downgrade_info: None,
        }))
    }

    async fn alarm(&self, request: tonic::Request<pb::AlarmRequest>) -> Answer<pb::AlarmResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        Alarms::of(&self.groups).serve(asked, request.into_inner()).await.map(Response::new)
    }

    /// Gives back the disk space of deleted data, of all groups: they share their databases.
    /// A tenant only finishes its own compactions, which frees its quota.
    async fn defragment(
        &self,
        request: tonic::Request<pb::DefragmentRequest>,
    ) -> Answer<pb::DefragmentResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        if Some(self.groups.group_of(asked)?) != self.groups.policy.default_group {
            return Err(Status::invalid_argument(
                "roadstead: defragmenting affects all groups of the node, so only clients of the \
                 default group may ask for it; remove roadstead-group from the request metadata",
            ));
        }
        is_root(&self.groups, asked).await?;
        if let Some(tenancy) = &self.groups.tenancy {
            sweep(&self.groups, asked, tenancy.group).await?;
        } else {
            let reclaimed = self.groups.handle.reclaim().await;
            reclaimed.map_err(|why| Status::unavailable(format!("roadstead: {why}")))?;
        }
        Ok(Response::new(pb::DefragmentResponse { header: None }))
    }

    /// Has another member lead the default group, or the one that the metadata names.
    async fn move_leader(
        &self,
        request: tonic::Request<pb::MoveLeaderRequest>,
    ) -> Answer<pb::MoveLeaderResponse> {
        if self.groups.is_tenant() {
            return Err(error::not_for_tenants());
        }
        let asked = &Asked::of(&request, &self.groups.policy)?.unshared();
        is_root(&self.groups, asked).await?;
        let group = self.groups.group_of(asked)?;
        // No member has an id that is too large for a node's.
        let to = NodeId(request.into_inner().target_id.try_into().unwrap_or(u32::MAX));
        let moved = self.groups.handle.lead(group, to).await;
        moved.map_err(|why| error::of_transfer(group, &why))?;
        Ok(Response::new(pb::MoveLeaderResponse { header: None }))
    }

    /// What `HashKV` tells of the newest revision.
    async fn hash(&self, request: tonic::Request<pb::HashRequest>) -> Answer<pb::HashResponse> {
        let (metadata, extensions, _) = request.into_parts();
        let newest = pb::HashKvRequest::default();
        let request = tonic::Request::from_parts(metadata, extensions, newest);
        let pb::HashKvResponse { header, hash, .. } = self.hash_kv(request).await?.into_inner();
        Ok(Response::new(pb::HashResponse { header, hash }))
    }

    async fn snapshot(
        &self,
        request: tonic::Request<pb::SnapshotRequest>,
    ) -> Answer<BoxStream<pb::SnapshotResponse>> {
        let asked = Asked::of(&request, &self.groups.policy)?;
        self.snapshots.stream(&asked).await.map(Response::new)
    }

    /// Of this member as it is, so that members can be compared at a revision that all of them
    /// have.
    async fn hash_kv(
        &self,
        request: tonic::Request<pb::HashKvRequest>,
    ) -> Answer<pb::HashKvResponse> {
        let asked = &Asked::of(&request, &self.groups.policy)?;
        let group = self.groups.group_of(asked)?;
        let request = Request::HashKv(HashKvRequest { revision: request.into_inner().revision });
        // A tenant does not choose the node behind its server name.
        let answered = if self.groups.is_tenant() && self.groups.replicas().member(group).is_none()
        {
            self.groups.query(asked, group, &request, false).await?
        } else {
            self.groups.query_here(asked, group, &request).await?
        };
        match answered.response()? {
            kv::Response::HashKv(hashed) => Ok(Response::new(pb::HashKvResponse {
                header: answered.from.header(hashed.revision),
                hash: hashed.hash,
                compact_revision: hashed.compact_revision,
                hash_revision: hashed.hash_revision,
            })),
            _ => Err(answered.foreign()),
        }
    }
}

/// What a status reports of the database, in bytes.
struct Sizes {
    bytes: u64,
    in_use: u64,
    quota: Option<u64>,
}

impl Maintenance {
    pub(super) fn new(groups: &Arc<Groups>, settings: Settings) -> Self {
        Self { groups: Arc::clone(groups), settings, snapshots: Snapshots::new(groups) }
    }

    /// A tenant's quota is in its policy, so the node's settings do not count.
    pub(super) fn for_tenant(&self, groups: &Arc<Groups>) -> Self {
        Self {
            groups: Arc::clone(groups),
            settings: Settings::Cluster,
            snapshots: self.snapshots.for_tenant(groups),
        }
    }

    /// Those of the node's data directory, or what a tenant is charged. Tools divide by them.
    async fn sizes(&self, asked: &Asked) -> Result<Sizes, Status> {
        if let Some(tenancy) = &self.groups.tenancy {
            let (asked, size) = (&asked.by_node(), query(NodeRequest::Size.encode(), true));
            let bytes = self.groups.ask(asked, tenancy.group, size).await?.decode::<u64>()?.max(1);
            let quota = tenancy.with_policy(|it| it.limits.quota_bytes).flatten();
            return Ok(Sizes { bytes, in_use: bytes, quota });
        }
        let bytes = self
            .groups
            .handle
            .data_bytes()
            .await
            .ok_or_else(|| Status::unavailable("the node's disk queue is full; try again"))?;
        // Compression can make the directory smaller than its data, and tools subtract the two.
        let in_use = self.stored_bytes().await.map_or(bytes, |stored| stored.max(1).min(bytes));
        Ok(Sizes { bytes, in_use, quota: self.settings.quota_bytes(&self.groups.handle) })
    }

    /// The size of the keys, values and history of all groups on this node.
    async fn stored_bytes(&self) -> Option<u64> {
        let summaries = self.groups.handle.internal().surveys().summaries(None).await.ok()?;
        Some(summaries.iter().filter_map(|it| it.size).map(|size| size.bytes).sum())
    }

    /// What keeps the member from serving, in etcd's words.
    fn errors(&self, status: &Standing, alarms: Vec<pb::AlarmMember>) -> Vec<String> {
        let no_leader = status.leader.is_none().then(|| error::NO_LEADER.to_owned());
        let alarms = alarms
            .into_iter()
            .map(|it| format!("memberID:{} alarm:{} ", it.member_id, it.alarm().as_str_name()));
        let trouble = self.groups.replicas().applies(status.id).err();
        no_leader
            .into_iter()
            .chain(trouble.map(|it| it.message().to_owned()))
            .chain(alarms)
            .collect()
    }
}
