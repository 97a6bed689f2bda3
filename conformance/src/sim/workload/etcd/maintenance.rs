//! What operators and probes ask for: status, health, hashes, snapshots and leader transfers.

use super::{
    Etcd, Space, chance,
    connection::{Session, rpc},
    error::{Error, PRECONDITION},
    history::EMPTY,
    restore::backup::{contents, open},
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, now, think},
};
use bytes::Bytes;
use futures_util::{TryStreamExt, future::join_all};
use roadstead_proto::{
    etcdserverpb::{self as pb, maintenance_client::MaintenanceClient},
    health::{
        HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
    },
};
use roadstead_spec::NodeId;
use std::collections::BTreeMap;
use tonic::Code;

impl Session<'_> {
    pub(super) async fn is_healthy(&mut self) -> Result<bool, Error> {
        if chance(2) {
            let response = rpc!(self, HealthClient::check(HealthCheckRequest::default())).await?;
            return Ok(response.status() == ServingStatus::Serving);
        }
        let (code, body) = self.call("health", &[], async |it| it.get("/health").await).await?;
        let holds =
            matches!((code, body["health"].as_str()), (200, Some("true")) | (503, Some("false")));
        check(Check::EtcdStatus, holds, || format!("/health returns {code}: {body}"));
        Ok(code == 200)
    }

    pub(super) async fn snapshot(&mut self) -> Result<Bytes, Error> {
        let download = async |channel| {
            let pieces = MaintenanceClient::new(channel).snapshot(pb::SnapshotRequest {}).await?;
            let blobs: Vec<_> = pieces.into_inner().map_ok(|it| it.blob).try_collect().await?;
            Ok(tonic::Response::new(blobs.concat().into()))
        };
        self.call("snapshot", &[], download).await
    }
}

impl Etcd {
    pub(super) async fn maintain(&self) {
        let mut leaders = BTreeMap::new();
        while think(300).await {
            let (space, mut session) = (&self.space, self.session());
            let _ = match draw(0..12) {
                0..3 => self.check_status(space, &mut leaders).await,
                3 | 4 => self.check_snapshot().await,
                5 | 6 => self.check_health().await,
                7 | 8 => self.check_members(space).await,
                9 => rpc!(session, MaintenanceClient::defragment(pb::DefragmentRequest {}))
                    .await
                    .map(drop),
                _ => self.check_hashes(space).await,
            };
        }
    }

    async fn check_health(&self) -> Result<(), Error> {
        let (mut session, begun) = (self.session(), now());
        let is_healthy = session.is_healthy().await?;
        let holds = is_healthy || self.had_alarm.get() || !self.is_calm(begun);
        check(Check::EtcdStatus, holds, || format!("node {} is unhealthy", session.node));
        Ok(())
    }

    /// `leaders` has the leader that was reported for each group and term.
    async fn check_status(
        &self,
        space: &Space,
        leaders: &mut BTreeMap<(i32, u64), u64>,
    ) -> Result<(), Error> {
        let (mut session, begun) = (self.session().in_group(space.group), now());
        let status = rpc!(session, MaintenanceClient::status(pb::StatusRequest {})).await?;
        space.saw(status.header.unwrap_or_default().revision);
        let holds = match status.leader {
            0 => !status.errors.is_empty(),
            leader => *leaders.entry((space.group, status.raft_term)).or_insert(leader) == leader,
        };
        let may_have_errors = self.had_alarm.get() || !self.is_calm(begun);
        check(Check::EtcdStatus, holds && (status.errors.is_empty() || may_have_errors), || {
            format!("{status:?}")
        });
        if status.leader != 0 && !self.swarm.calm && chance(3) {
            let mut session = self.session_at(NodeId(status.leader as u32)).in_group(space.group);
            let request = pb::MoveLeaderRequest { target_id: draw(space.hosts.clone()).into() };
            rpc!(
                session,
                MaintenanceClient::move_leader(request),
                PRECONDITION,
                Error::Other(Code::Unimplemented)
            )
            .await?;
        }
        Ok(())
    }

    /// Members that have compacted equally far have the same hash at a revision.
    async fn check_hashes(&self, space: &Space) -> Result<(), Error> {
        let request = pb::HashKvRequest { revision: space.highest().max(EMPTY) };
        let hash = async |node| {
            let mut session = self.session_at(NodeId(node)).in_group(space.group);
            rpc!(
                session,
                MaintenanceClient::hash_kv(request),
                Error::Compacted,
                Error::FutureRevision
            )
            .await
        };
        let mut hashes = BTreeMap::new();
        for response in join_all(space.hosts.clone().map(hash)).await {
            let response = response?;
            let first = *hashes.entry(response.compact_revision).or_insert(response.hash);
            check(
                Check::EtcdStatus,
                (first, request.revision) == (response.hash, response.hash_revision),
                || format!("{request:?} gets {response:?}, and elsewhere the hash {first}"),
            );
        }
        Ok(())
    }

    /// A snapshot has the keys of one revision. Only a fault can make it stale.
    async fn check_snapshot(&self) -> Result<(), Error> {
        let (floor, begun) = (self.space.highest(), now());
        let (revision, keys) = contents(&open([&self.session().snapshot().await?]));
        let floor = if self.is_calm(begun) { floor } else { EMPTY };
        let what = format!("a snapshot of {} keys after revision {floor}", keys.len());
        self.space.claim_at(revision, Check::EtcdStatus, what, move |store| {
            revision >= floor && store.values().eq(&keys)
        });
        Ok(())
    }
}
