//! The watch that records a group's history, and streams of random watches.

use super::{
    Etcd, Space, chance,
    conditions::may_be_dead,
    connection::{PATIENCE, Session, choose_node},
    error::Error,
    pick,
    requests::{Range, only},
    watch_stream::{IDLE, Update, WatchStream, revision_of},
};
use crate::sim::{
    plan::SECOND,
    tally::Check,
    workload::{check, draw, now, think},
};
use bytes::Bytes;
use roadstead_proto::etcdserverpb as pb;
use std::time::Duration;

/// The interval of progress notifications.
pub(super) const PROGRESS: Duration = Duration::from_millis(500);

pub(super) fn watch((key, range_end): Range, start_revision: i64) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() }
}

impl Etcd {
    /// Records every revision, and resumes on another node after a failure.
    pub(super) async fn record(&self, space: &Space) {
        while !space.history.borrow().is_truncated {
            think(100).await;
            let Some(mut stream) = WatchStream::open(self.session().in_group(space.group)).await
            else {
                continue;
            };
            let all = watch(
                (Bytes::new(), Bytes::from_static(&[0])),
                space.history.borrow().recorded() + 1,
            );
            stream.create(space, pb::WatchCreateRequest { progress_notify: true, ..all });
            loop {
                match stream.next(PATIENCE).await {
                    Some(Update::Created) => {}
                    Some(Update::Events(events)) => {
                        let revisions =
                            events.chunk_by(|one, next| revision_of(one) == revision_of(next));
                        space
                            .history
                            .borrow_mut()
                            .revisions
                            .extend(revisions.map(|it| (it.to_vec(), now())));
                    }
                    Some(Update::Canceled(error)) => {
                        space.history.borrow_mut().is_truncated = error == Some(Error::Compacted);
                        break;
                    }
                    None => {
                        let is_silent =
                            stream.is_open() && self.is_calm(now().saturating_sub(2 * SECOND));
                        check(Check::EtcdWatch, !is_silent, || {
                            "a watch gets no progress notification".into()
                        });
                        break;
                    }
                }
            }
        }
    }

    /// Watches keys that never change. No compaction may cancel that.
    pub(super) async fn watch_idle_keys(&self, session: Session<'_>) {
        self.await_start().await;
        let Some(mut stream) = WatchStream::open(session).await else { return };
        stream.create(&self.space, watch(only(&self.space.key(IDLE)), 0));
        while stream.is_open() && think(1).await {
            stream.next(PROGRESS).await;
        }
    }

    pub(super) async fn watch_at_random(&self) {
        while think(300).await {
            let mut session = self.session_at(choose_node());
            session.is_hasty = chance(2);
            let Some(mut stream) = WatchStream::open(session).await else { continue };
            let (until, is_slow) = (now() + pick(&[1, 3, 20]) * SECOND, chance(4));
            while stream.is_open() && now() < until && think(if is_slow { 1500 } else { 200 }).await
            {
                match draw(0..6) {
                    0 => stream.request_progress(),
                    _ if stream.watches.len() < 4 && stream.has_reached(0) => {
                        self.add_watches(&mut stream).await
                    }
                    1..4 if !stream.watches.is_empty() => {
                        stream.cancel(pick(&Vec::from_iter(stream.watches.keys().copied())));
                    }
                    _ => {}
                }
                while stream.next(Duration::from_millis(10)).await.is_some() {}
            }
            self.catch_up(&mut stream).await;
        }
    }

    /// Adds watches of the same keys from different revisions, which the node serves together.
    async fn add_watches<'a>(&'a self, stream: &mut WatchStream<'a>) {
        let space = &self.space;
        if chance(3) {
            let _ = stream.session.put(space, &space.key(1), 0).await;
        }
        let (range, prev_kv) = (space.any_range(), chance(3));
        for _ in 0..draw(1..4) {
            let start = if chance(3) { 0 } else { space.recent_revision() + draw(0..5) };
            let request = pb::WatchCreateRequest {
                prev_kv,
                progress_notify: chance(2),
                filters: (0..2).filter(|_| chance(6)).collect(),
                watch_id: if chance(4) { 1_000 + self.unique() } else { 0 },
                fragment: chance(2),
                ..watch(range.clone(), start)
            };
            stream.create(space, request);
        }
    }

    /// Waits until all watches have delivered what has been written, unless the stream fails.
    async fn catch_up(&self, stream: &mut WatchStream<'_>) {
        let (begun, goal) = (now(), self.space.highest());
        while stream.is_open()
            && !stream.has_reached(goal)
            && !may_be_dead(stream.session.node, stream.opened)
        {
            check(Check::EtcdWatch, now() < begun + 3 * SECOND || !self.is_calm(begun), || {
                let (node, positions) = (stream.session.node, stream.positions());
                format!("watches on node {node} do not reach {goal}: {positions}")
            });
            stream.request_progress();
            think(400).await;
            while stream.next(Duration::from_millis(10)).await.is_some() {}
        }
    }
}
