//! Compacts the group, and knows how far it may be compacted.

use super::{
    Etcd, Space, chance, conditions::jumps, connection::rpc, error::Error, history::EMPTY, pause,
};
use crate::sim::{
    plan::Micros,
    tally::Check,
    workload::{check, draw, now, retry, think},
};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use std::time::Duration;

/// What auto-compaction keeps.
pub(super) const RETENTION: Duration = Duration::from_secs(6);

impl Etcd {
    /// The highest revision at which the group may have been compacted.
    pub(super) fn compactable(&self, space: &Space) -> i64 {
        let history = space.history.borrow();
        let automatic = self.expired_until().map(|it| history.ceiling(it));
        history.compacting.max(automatic.unwrap_or_default())
    }

    /// The time up to which auto-compaction may have removed revisions, if any.
    pub(super) fn expired_until(&self) -> Option<Micros> {
        let old = (now() + jumps(0..=now())).checked_sub(RETENTION.as_micros() as Micros);
        old.filter(|_| self.swarm.auto_compaction)
    }

    /// Compacts right after some writes, which other watches may not have read yet.
    pub(super) async fn compact(&self) {
        let mut session = self.session();
        while think(400).await {
            // A watch that is up to date is protected from only one compaction at a time.
            pause(400).await;
            let space = &self.space;
            session.group = Some(space.group);
            for _ in 0..draw(0..4) {
                let _ = session.put(space, &space.key(0), 0).await;
            }
            think(20).await;
            // Only what is recorded, so that the recording has no gap.
            let revision = space.history.borrow().recorded();
            let requested = std::mem::replace(&mut space.history.borrow_mut().compacting, revision);
            let request = pb::CompactionRequest { revision, physical: chance(4) };
            let holds = match rpc!(session, KvClient::compact(request), Error::Compacted).await {
                Ok(_) => {
                    std::mem::replace(&mut space.history.borrow_mut().compacted, revision)
                        < revision
                }
                Err(Error::Compacted) => revision == requested || self.swarm.auto_compaction,
                Err(_) => continue,
            };
            check(Check::EtcdCompaction, holds, || format!("{request:?} after one at {requested}"));
        }
    }

    pub(super) async fn await_auto_compaction(&self, space: &Space) {
        let (mut session, key) = (self.session(), space.key(0));
        let read =
            Request::RequestRange(pb::RangeRequest { key, revision: EMPTY, ..Default::default() });
        retry(async || {
            session.send(space, read.clone()).await.err().filter(|it| *it == Error::Compacted)
        })
        .await;
    }
}
