//! The `Snapshot` call, which `etcdctl snapshot save` writes to a file.
//!
//! One group is sent in etcd's format. Routed groups count their revisions independently, so no
//! etcd database can hold them together, and they are sent as a Roadstead backup.

use super::{Etcd, asked::Asked, error, routed::QUORUM_WAIT};
use futures_util::{StreamExt, future::try_join_all, stream};
use roadstead_backup::{
    EtcdInput, Fault, Manifest, WithTrailer, file::Writer, write_etcd_snapshot,
};
use roadstead_kv::{AuthRequest, Request};
use roadstead_node::{Chunks, Handle};
use roadstead_proto::etcdserverpb::SnapshotResponse;
use roadstead_rt::worker::Executor;
use roadstead_shard::Trouble;
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::fmt::Display;
use tonic::{
    Code, Status,
    codegen::{BoxStream, tokio_stream::wrappers::ReceiverStream},
};

fn failed(why: impl Display) -> Status {
    Status::unavailable(format!("roadstead: cannot take a snapshot: {why}"))
}

impl Etcd {
    /// Streams the group that the metadata names, or else all routed groups.
    pub(super) async fn stream_snapshot(
        &self,
        asked: &Asked,
    ) -> Result<BoxStream<SnapshotResponse>, Status> {
        let groups = self.0.remaining_groups_of(asked).await?;
        let groups = try_join_all(groups.iter().map(|it| self.admit_snapshot(asked, *it))).await?;
        let (node, (to, chunks)) = (self.0.handle.clone(), Chunks::channel());
        let write = async move || {
            roadstead_node::lower_priority();
            let [(group, consistency)] = groups[..] else {
                return write_backup(&node, &groups, to).await;
            };
            let input = read_group(&node, group, consistency).await.map_err(failed)?;
            write_etcd_snapshot(input, Some(group.get()), to).map(drop).map_err(failed)
        };
        let (_, written) = Executor::new("backup").spawn(write).map_err(failed)?;
        let responses = ReceiverStream::new(chunks)
            .map(|blob| Ok(SnapshotResponse { blob, ..SnapshotResponse::default() }));
        // A client takes a stream that ends without an error for a complete file.
        let error = stream::once(written).filter_map(|written| async {
            written.unwrap_or_else(|_| Err(error::stopped())).err().map(Err)
        });
        Ok(Box::pin(responses.chain(error)))
    }

    /// Checks that the caller is root in a group, and returns how fresh its data can be. Without a
    /// quorum a member sends what it has, as in etcd, unless the caller requires a leader.
    async fn admit_snapshot(
        &self,
        asked: &Asked,
        group: GroupId,
    ) -> Result<(GroupId, Consistency), Status> {
        let root_only = &Request::Auth(AuthRequest::ListUsers);
        // A member that is joining or recovering has no data worth saving.
        let may_be_stale = !asked.require_leader
            && self.0.member(group).is_some_and(|it| it.trouble.is_none_or(Trouble::is_lag));
        let mut fresh = self.0.without_detour(asked, group);
        if may_be_stale {
            fresh.timeout = fresh.timeout.min(QUORUM_WAIT);
        }
        match self.0.query(&fresh, group, root_only, false).await {
            Err(why) if may_be_stale && why.code() == Code::Unavailable => {
                let local = &self.0.without_detour(asked, group);
                self.0.query(local, group, root_only, true).await?.response()?;
                tracing::warn!(%group, "no quorum has confirmed that this snapshot is up to date");
                Ok((group, Consistency::Stale))
            }
            answered => answered?.response().map(|_| (group, Consistency::Linearizable)),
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
        Some(_) => node.save_twice(group, consistency).await?,
        None => (node.save_anywhere(group, consistency).await?, None),
    };
    Ok(match second {
        Some(second) => EtcdInput::Twice(Box::new([saving.export, second])),
        None => EtcdInput::Once(Box::new(saving.export)),
    })
}

async fn write_backup(
    node: &Handle,
    groups: &[(GroupId, Consistency)],
    to: Chunks,
) -> Result<(), Status> {
    tracing::info!(
        "sending a snapshot of several groups, which only Roadstead can restore; for etcd, use \
         `roadstead backup export --format etcd`"
    );
    let mut writer = Writer::new(WithTrailer::new(to)).map_err(failed)?;
    for &(group, consistency) in groups {
        let export = node.save_anywhere(group, consistency).await.map_err(failed)?.export;
        // Another service's response may have looked like consent.
        if export.header.service != "kv" {
            return Err(error::foreign_answer(group));
        }
        writer.group(export).map_err(failed)?.map_err(failed)?;
    }
    writer.finish_with(&Manifest::of_selection()).and_then(WithTrailer::finish).map_err(failed)
}
