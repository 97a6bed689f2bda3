//! Clients that watch all keys of a group, and go from node to node (I-K1).
//!
//! Each write of the other clients changes one key, so each revision is one event. A watcher must
//! get revision after revision, each with what its writer was told and what the other watchers got.

use super::{
    book::Shared,
    connections::{Connections, to},
    holders,
    target::Target,
};
use crate::linear::Value;
use bytes::Bytes;
use roadstead_proto::{
    etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion},
    mvccpb::{Event, event::EventType},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{sleep, timeout};
use tonic::{Status, codegen::tokio_stream};

/// How long each watcher of a group stays with a node. One moves often; one sits out its node's
/// faults, and the snapshots that follow.
pub(super) const STAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(20)];
/// That of a group's first write.
const FIRST_REVISION: i64 = 2;
const PAUSE: Duration = Duration::from_millis(100);

/// What writers and watchers know of the revisions of one group.
#[derive(Debug, Default)]
pub(super) struct Revisions {
    changes: BTreeMap<i64, (Bytes, Value)>,
    /// The highest one that somebody has asked to compact.
    compacted: i64,
    /// The one that each watcher expects, once it has got something.
    expected: [Option<i64>; STAYS.len()],
    /// Events that were checked.
    pub(super) events: u64,
    /// The first thing that was wrong.
    pub(super) violation: Option<String>,
}

impl Revisions {
    /// A writer or a watcher has learnt what a revision is.
    pub(super) fn note(&mut self, revision: i64, change: (Bytes, Value)) {
        let known = self.changes.entry(revision).or_insert_with(|| change.clone());
        if *known != change {
            self.violation
                .get_or_insert(format!("revision {revision} is {known:?} and {change:?}"));
        }
    }

    /// A client is about to compact.
    pub(super) fn compacts(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
    }

    /// A client is about to compact up to the last revision that all watchers have got, if that is
    /// a new one.
    pub(super) fn compacts_delivered(&mut self) -> Option<i64> {
        let delivered = (0..STAYS.len()).map(|watcher| self.next(watcher) - 1).min()?;
        let is_new = delivered > self.compacted.max(FIRST_REVISION);
        is_new.then(|| {
            self.compacts(delivered);
            delivered
        })
    }

    /// The revision of the last change that anybody knows.
    pub(super) fn newest(&self) -> i64 {
        self.changes.last_key_value().map_or(0, |(revision, _)| *revision)
    }

    /// Whether all watchers have got it.
    pub(super) fn are_delivered(&self) -> bool {
        (0..STAYS.len()).all(|watcher| self.next(watcher) > self.newest())
    }

    fn next(&self, watcher: usize) -> i64 {
        self.expected[watcher].unwrap_or(FIRST_REVISION)
    }

    fn event(&mut self, watcher: usize, revision: i64, change: (Bytes, Value)) {
        let next = self.next(watcher);
        if revision != next {
            self.violation.get_or_insert(format!("a watcher gets revision {revision}, not {next}"));
        }
        (self.expected[watcher], self.events) = (Some(revision + 1), self.events + 1);
        self.note(revision, change);
    }

    fn canceled(&mut self, watcher: usize, compacted: i64, reason: &str) {
        let next = self.next(watcher);
        if compacted <= next || compacted > self.compacted {
            let why = format!("a watch at {next} is canceled, compacted {compacted}: {reason:?}");
            self.violation.get_or_insert(why);
        }
        self.expected[watcher] = Some(compacted.max(next));
    }
}

/// Watches until it is dropped.
pub(super) async fn run(watcher: usize, group: i32, nodes: Vec<Target>, book: Shared) {
    for node in nodes.iter().cycle().skip(watcher) {
        let _ = timeout(STAYS[watcher], watch(watcher, group, node, &book)).await;
        sleep(PAUSE).await;
    }
}

async fn watch(watcher: usize, group: i32, node: &Target, book: &Shared) -> Result<(), Status> {
    let create = pb::WatchCreateRequest {
        range_end: Bytes::from_static(&[0]),
        start_revision: book.lock().revisions_of(group).next(watcher),
        ..Default::default()
    };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = WatchClient::new(Connections::new(*node, &[group]).of(group));
    let mut responses = client.watch(to(group, tokio_stream::once(request))).await?.into_inner();
    while let Some(response) = responses.message().await? {
        let mut book = book.lock();
        let mut events = response.events;
        events.dedup_by(|one, other| expire_together(one, other));
        for event in events {
            let (is_put, kv) = (event.r#type() == EventType::Put, event.kv.unwrap_or_default());
            // A copy, since a part of the response would keep large values.
            let (revision, key) = (kv.mod_revision, Bytes::copy_from_slice(&kv.key));
            // The keys of a lock have no values.
            let value = if key.starts_with(holders::QUEUE.as_bytes()) {
                is_put.then_some(0)
            } else {
                is_put.then(|| book.number(group, &kv))
            };
            book.revisions_of(group).event(watcher, revision, (key, value));
        }
        if response.canceled {
            // A busy node may refuse a new watch.
            if !response.created {
                book.revisions_of(group).canceled(
                    watcher,
                    response.compact_revision,
                    &response.cancel_reason,
                );
            }
            break;
        }
    }
    Ok(())
}

/// Leases that expire at the same moment lose their keys under one revision.
fn expire_together(one: &Event, other: &Event) -> bool {
    let (Some(first), Some(second)) = (&one.kv, &other.kv) else { return false };
    [one, other].iter().all(|event| event.r#type() == EventType::Delete)
        && [first, second].iter().all(|kv| kv.key.starts_with(holders::QUEUE.as_bytes()))
        && first.mod_revision == second.mod_revision
        && first.key != second.key
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(value: i64) -> (Bytes, Value) {
        (Bytes::from_static(b"key"), Some(value as u64))
    }

    /// After three writes, a compaction at the second, and these events at all watchers.
    fn after(events: &[i64]) -> Revisions {
        let mut revisions = Revisions::default();
        (2..=4).for_each(|revision| revisions.note(revision, change(revision)));
        revisions.compacts(3);
        for watcher in 0..STAYS.len() {
            events.iter().for_each(|at| revisions.event(watcher, *at, change(*at)));
        }
        revisions
    }

    #[test]
    fn gaps_repetitions_and_wrong_events_are_noticed() {
        assert!(after(&[2, 3, 4]).violation.is_none() && after(&[2, 3, 4]).are_delivered());
        assert!(!after(&[2, 3]).are_delivered());
        for wrong in [&[2, 4][..], &[2, 3, 3, 4], &[3, 2, 4]] {
            assert!(after(wrong).violation.is_some(), "{wrong:?}");
        }
        let mut other = after(&[]);
        other.event(0, 2, change(9));
        assert!(other.violation.is_some());
        for (compacted, is_true) in [(0, false), (3, true), (4, false)] {
            let mut revisions = after(&[]);
            revisions.canceled(0, compacted, "");
            assert_eq!(revisions.violation.is_none(), is_true, "{compacted}");
        }
    }
}
