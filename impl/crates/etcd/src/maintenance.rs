//! etcd's gRPC service `Maintenance`, which etcdctl's `endpoint`, `alarm`, `defrag` and
//! `snapshot save` call.

use super::{ETCD_VERSION, Etcd, asked::Asked, error, monitor::Monitor, replicas::Standing};
use bytes::Bytes;
use roadstead_kv as kv;
use roadstead_kv::{BackupWriter, ExportRequest, HashKvRequest, Request};
use roadstead_proto::etcdserverpb::{self as pb, maintenance_server};
use roadstead_spec::{GroupId, NodeId};
use tokio::sync::mpsc;
use tonic::{
    Response, Status, async_trait,
    codegen::{BoxStream, tokio_stream::wrappers::ReceiverStream},
};

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl maintenance_server::Maintenance for Etcd {
    /// How this member stands in the default group, or in the one that the metadata names.
    async fn status(
        &self,
        request: tonic::Request<pb::StatusRequest>,
    ) -> Answer<pb::StatusResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let group = self.0.group_without_keys(asked)?;
        let status = self.0.standing(group).await?;
        self.is_user(asked).await?;
        let (revision, _) = self.0.revision(asked, group, true).await?;
        let bytes =
            self.0.handle.data_bytes().await.ok_or_else(|| {
                Status::unavailable("too much waits for the node's disk; try again")
            })?;
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        Ok(Response::new(pb::StatusResponse {
            header: self.0.answerer(group, status.term).header(revision),
            version: ETCD_VERSION.to_owned(),
            db_size: bytes,
            db_size_in_use: bytes,
            leader: status.leader.map_or(0, u64::from),
            raft_index: status.commit,
            raft_term: status.term,
            raft_applied_index: status.applied,
            errors: self.errors(asked, &status).await,
            storage_version: String::new(),
            ..pb::StatusResponse::default()
        }))
    }

    async fn alarm(&self, request: tonic::Request<pb::AlarmRequest>) -> Answer<pb::AlarmResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        self.serve_alarm(asked, request.into_inner()).await.map(Response::new)
    }

    /// Gives back the disk space of deleted data, of all groups: they share their databases.
    async fn defragment(
        &self,
        request: tonic::Request<pb::DefragmentRequest>,
    ) -> Answer<pb::DefragmentResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        self.is_root(asked).await?;
        self.0
            .handle
            .reclaim()
            .await
            .map_err(|why| Status::unavailable(format!("roadstead: {why}")))?;
        Ok(Response::new(pb::DefragmentResponse { header: None }))
    }

    /// Has another member lead the default group, or the one that the metadata names.
    async fn move_leader(
        &self,
        request: tonic::Request<pb::MoveLeaderRequest>,
    ) -> Answer<pb::MoveLeaderResponse> {
        let asked = &Asked::read(request.metadata(), &self.0.policy)?;
        self.is_root(asked).await?;
        let group = self.0.group_without_keys(asked)?;
        // No member has an id that is too large for a node's.
        let to = NodeId(request.into_inner().target_id.try_into().unwrap_or(u32::MAX));
        let moved = self.0.handle.lead(group, to).await;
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

    /// A file that `roadstead kv restore` reads: the data of the group that the metadata names, or
    /// of all groups that keys are routed to.
    async fn snapshot(
        &self,
        request: tonic::Request<pb::SnapshotRequest>,
    ) -> Answer<BoxStream<pb::SnapshotResponse>> {
        let asked = Asked::of(&request, &self.0.policy)?;
        let groups = self.0.remaining_groups_of(&asked).await?;
        let (out, responses) = mpsc::channel(1);
        let etcd = self.clone();
        let first = *groups.first().ok_or_else(error::stopped)?;
        roadstead_rt::spawn(async move {
            let copy = etcd.copy_groups(&asked, groups, &out);
            tokio::select! {
                biased;
                () = out.closed() => {}
                result = Monitor::new(&etcd.0, &asked).guard(&etcd.0, first, copy) => {
                    if let Err(why) = result {
                        let _ = out.send(Err(why)).await;
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }

    /// Of this member as it is, so that members can be compared at a revision that all of them
    /// have.
    async fn hash_kv(
        &self,
        request: tonic::Request<pb::HashKvRequest>,
    ) -> Answer<pb::HashKvResponse> {
        let asked = &Asked::of(&request, &self.0.policy)?;
        let group = self.0.group_without_keys(asked)?;
        let request = Request::HashKv(HashKvRequest { revision: request.into_inner().revision });
        // This read bypasses the gate.
        self.prepare(group).await?;
        let answered = self.0.query_here(asked, group, &request).await?;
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

type Pieces = mpsc::Sender<Result<pb::SnapshotResponse, Status>>;

impl Etcd {
    /// Sends the bytes of a [`BackupWriter`], each page when the client has taken the one before.
    async fn copy_groups(
        &self,
        asked: &Asked,
        groups: Vec<GroupId>,
        out: &Pieces,
    ) -> Result<(), Status> {
        let send = async |blob: Bytes| {
            let piece = pb::SnapshotResponse { blob, ..pb::SnapshotResponse::default() };
            out.send(Ok(piece)).await.map_err(|_| Status::cancelled("the client has gone"))
        };
        let mut writer = BackupWriter::default();
        send(writer.begin()).await?;
        for group in groups {
            let asked = &self.0.without_detour(asked, group);
            let mut next = ExportRequest::default();
            loop {
                // Every page is linearizable. The leader serves such reads for a member that lags,
                // so one of them does not bring this member up to date for the next.
                let answered = self.0.query(asked, group, &Request::Export(next), false).await?;
                let kv::Response::Export(page) = answered.response()? else {
                    return Err(answered.foreign());
                };
                let (after, revision) = (Bytes::copy_from_slice(page.through), page.revision);
                next = ExportRequest { after, revision };
                send(writer.page(group, &answered.bytes)).await?;
                send(answered.bytes.clone()).await?;
                if next.after.is_empty() {
                    break;
                }
            }
        }
        send(writer.end()).await
    }

    /// What keeps the member from serving, in etcd's words.
    async fn errors(&self, asked: &Asked, status: &Standing) -> Vec<String> {
        let no_leader = status.leader.is_none().then(|| error::NO_LEADER.to_owned());
        let alarms = self
            .alarms(asked)
            .await
            .into_iter()
            .map(|it| format!("memberID:{} alarm:{} ", it.member_id, it.alarm().as_str_name()));
        let trouble = self.0.applies(status.id).err();
        no_leader
            .into_iter()
            .chain(trouble.map(|it| it.message().to_owned()))
            .chain(alarms)
            .collect()
    }
}
