//! Clients of etcd's interface that note what they asked, when, and what they were told.

use super::{
    book::{Answered, Place, Shared, stored},
    connections::{Connections, to},
    target::Target,
};
use crate::linear::{Change, Operation, Value};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_proto::etcdserverpb::{
    self as pb, compare, kv_client::KvClient, request_op, response_op,
};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::sleep};
use tonic::{Status, transport::Channel};

/// A client waits up to so long before it asks again.
const THINK_MAX_MS: u64 = 20;
/// A large value. Whoever writes such ones waits up to so long, and gives up what they superseded
/// after so many operations: disks are small.
const LARGE_BYTES: usize = 1_000_000;
const LARGE_THINK_MAX_MS: u64 = 200;
const LARGE_OPERATIONS_MAX: u64 = 10;
/// So many large values in one answer are more than `max_entry_bytes`.
const OVERSIZED: usize = 10;

/// One client, who asks one thing after the other.
pub(super) struct Client {
    rng: StdRng,
    nodes: Vec<Connections>,
    groups: Vec<i32>,
    /// Who answered last.
    good: Option<usize>,
    /// Reads are asked as stale ones: an injected bug.
    stale: bool,
    /// Values are filled up to this size.
    value_bytes: usize,
    begun: Instant,
    book: Shared,
}

/// An operation as it goes to a node.
enum Asked {
    Put(pb::PutRequest),
    Delete(pb::DeleteRangeRequest),
    Range(pb::RangeRequest),
    Txn(pb::TxnRequest),
}

impl Client {
    pub(super) fn new(
        seed: u64,
        nodes: &[Target],
        groups: &[i32],
        stale: bool,
        begun: Instant,
        book: Shared,
    ) -> Self {
        let nodes = nodes.iter().map(|target| Connections::new(*target, groups)).collect();
        Self {
            rng: StdRng::seed_from_u64(seed),
            nodes,
            groups: groups.to_vec(),
            good: None,
            stale,
            value_bytes: 0,
            begun,
            book,
        }
    }

    /// A client like this one, of one of its groups and with large values. Its keys are its own and
    /// its likes'.
    pub(super) fn with_large_values(&mut self, round: usize) -> Self {
        Self {
            rng: StdRng::seed_from_u64(self.rng.random()),
            nodes: self.nodes.clone(),
            groups: self
                .groups
                .iter()
                .copied()
                .cycle()
                .skip(round % self.groups.len())
                .take(1)
                .collect(),
            good: None,
            stale: self.stale,
            value_bytes: LARGE_BYTES,
            begun: self.begun,
            book: self.book.clone(),
        }
    }

    /// Asks until it is told to stop. Not just dropped: what is under way then would happen, and be
    /// in no history.
    pub(super) async fn run(mut self, stop: watch::Receiver<bool>) {
        let is_large = self.value_bytes > 0;
        let think_max = if is_large { LARGE_THINK_MAX_MS } else { THINK_MAX_MS };
        for operations in 1.. {
            if *stop.borrow() {
                return;
            }
            sleep(Duration::from_millis(self.rng.random_range(0..=think_max))).await;
            let group = self.groups[self.rng.random_range(0..self.groups.len())];
            let place = (group, self.book.lock().key(&mut self.rng, group, self.value_bytes));
            let change = self.draw(place);
            let any = self.rng.random_range(0..self.nodes.len());
            if self.stale && matches!(change, Change::Read | Change::Count) {
                // Only reads roam. A write to a node that is cut off would wait there, and while
                // all clients wait, nothing is written that this node could miss.
                self.ask(any, place, change).await;
                continue;
            }
            let node = self.good.unwrap_or(any);
            self.good = self.ask(node, place, change).await.then_some(node);
            if is_large && operations % LARGE_OPERATIONS_MAX == 0 {
                let _ = self.compact(node, group).await; // it is tried again
            }
        }
    }

    fn kv(&self, node: usize, group: i32) -> KvClient<Channel> {
        KvClient::new(self.nodes[node].of(group)).max_decoding_message_size(usize::MAX)
    }

    /// Gives up all revisions but the newest.
    async fn compact(&self, node: usize, group: i32) -> Result<(), Status> {
        let mut kv = self.kv(node, group);
        let look = pb::RangeRequest {
            key: bytes::Bytes::from_static(b"key-0"),
            count_only: true,
            ..Default::default()
        };
        let revision = kv
            .range(to(group, look))
            .await?
            .into_inner()
            .header
            .map_or(0, |header| header.revision);
        self.book.lock().revisions_of(group).compacts(revision);
        kv.compact(to(group, pb::CompactionRequest { revision, physical: true })).await.map(drop)
    }

    /// A write to a group through a node; whether it is acknowledged.
    pub(super) async fn write(&mut self, node: usize, group: i32) -> bool {
        let place = (group, self.book.lock().key(&mut self.rng, group, 0));
        let value = self.book.lock().tick();
        self.ask(node, place, Change::Write(Some(value))).await
    }

    /// A read of a key through a node; whether it is answered.
    pub(super) async fn read(&mut self, node: usize, place: Place) -> bool {
        self.ask(node, place, Change::Read).await
    }

    fn draw(&mut self, place: Place) -> Change {
        let mut book = self.book.lock();
        let value = book.tick();
        match self.rng.random_range(0..100) {
            0..35 => Change::Write(Some(value)),
            35..65 => Change::Read,
            65..70 => Change::Count,
            70..78 => Change::Write(None),
            // Two large values are more than etcd takes in one request.
            _ if self.value_bytes > 0 => Change::Write(Some(value)),
            _ => Change::Swap { expect: book.last_found(place), put: value },
        }
    }

    async fn ask(&mut self, node: usize, place: Place, change: Change) -> bool {
        let call = self.book.lock().tick();
        let begun = Instant::now();
        let outcome = self.send(node, place, change).await;
        let mut book = self.book.lock();
        let answer = book.tick();
        match outcome {
            Ok(found) => {
                let (at, took) = (self.begun.elapsed(), begun.elapsed());
                book.answered.push(Answered { group: place.0, at, took });
                book.note(place, Operation { call, answer: Some((answer, found)), change });
                true
            }
            Err(status) => {
                *book
                    .errors
                    .entry(format!("{:?}: {}", status.code(), status.message()))
                    .or_default() += 1;
                // A node that is no member says that nothing has happened, and is held to that.
                let is_refused = status.code() == tonic::Code::NotFound;
                if is_refused || matches!(change, Change::Read | Change::Count) {
                    book.unanswered += 1;
                } else {
                    book.unknown += 1;
                    book.note(place, Operation { call, answer: None, change });
                }
                false
            }
        }
    }

    async fn send(
        &mut self,
        node: usize,
        (group, key): Place,
        change: Change,
    ) -> Result<Value, Status> {
        let mut asked = encode((group, key), change, self.value_bytes, self.stale);
        if let (Change::Read, Asked::Range(range)) = (change, &asked)
            && self.value_bytes > 0
            && self.rng.random_ratio(1, 4)
        {
            asked = Asked::Txn(oversized(range));
        }
        let mut kv = self.kv(node, group);
        // With the header of an answer that says that something was changed.
        let (changed, item) = match asked {
            Asked::Put(put) => {
                let put = kv.put(to(group, put)).await?.into_inner();
                (put.header, put.prev_kv)
            }
            Asked::Delete(delete) => {
                let mut gone = kv.delete_range(to(group, delete)).await?.into_inner();
                (gone.header.filter(|_| gone.deleted > 0), gone.prev_kvs.pop())
            }
            Asked::Range(range) if range.count_only => {
                // How many there are says whether there is one, and not which.
                return Ok((kv.range(to(group, range)).await?.into_inner().count > 0).then_some(0));
            }
            Asked::Range(range) => (None, kv.range(to(group, range)).await?.into_inner().kvs.pop()),
            Asked::Txn(txn) => {
                let mut txn = kv.txn(to(group, txn)).await?.into_inner();
                match txn.responses.pop().and_then(|only| only.response) {
                    Some(response_op::Response::ResponsePut(put)) => (txn.header, put.prev_kv),
                    Some(response_op::Response::ResponseRange(mut range)) => {
                        (None, range.kvs.pop())
                    }
                    other => {
                        return Err(Status::data_loss(format!(
                            "unexpected transaction response: {other:?}"
                        )));
                    }
                }
            }
        };
        if let Some(header) = changed {
            self.book.lock().revisions_of(group).note(header.revision, (name(key), change.put()));
        }
        Ok(item.map(|item| self.book.lock().number(group, &item)))
    }
}

fn name(key: u64) -> bytes::Bytes {
    format!("key-{key}").into()
}

fn encode((group, key): Place, change: Change, value_bytes: usize, stale: bool) -> Asked {
    let key = name(key);
    let bytes = |value: u64| {
        let mut text = stored(group, value).into_bytes();
        text.resize(text.len().max(value_bytes), b' ');
        bytes::Bytes::from(text)
    };
    let put = |value| pb::PutRequest {
        key: key.clone(),
        value: bytes(value),
        prev_kv: true,
        ..Default::default()
    };
    let look = |count_only| pb::RangeRequest {
        key: key.clone(),
        count_only,
        serializable: stale,
        ..Default::default()
    };
    match change {
        Change::Read => Asked::Range(look(false)),
        Change::Count => Asked::Range(look(true)),
        Change::Write(Some(value)) => Asked::Put(put(value)),
        Change::Write(None) => {
            Asked::Delete(pb::DeleteRangeRequest { key, prev_kv: true, ..Default::default() })
        }
        Change::Swap { expect, put: value } => {
            use compare::{CompareResult, CompareTarget, TargetUnion};
            let (target, union) = match expect {
                Some(value) => (CompareTarget::Value, TargetUnion::Value(bytes(value))),
                None => (CompareTarget::Version, TargetUnion::Version(0)),
            };
            let compare = pb::Compare {
                result: CompareResult::Equal.into(),
                target: target.into(),
                key: key.clone(),
                target_union: Some(union),
                ..Default::default()
            };
            let operation = |request| pb::RequestOp { request: Some(request) };
            let success = vec![operation(request_op::Request::RequestPut(put(value)))];
            let failure = vec![operation(request_op::Request::RequestRange(pb::RangeRequest {
                serializable: false,
                ..look(false)
            }))];
            Asked::Txn(pb::TxnRequest { compare: vec![compare], success, failure })
        }
    }
}

/// The same read many times over. A deletion of nothing makes it a write, which a follower
/// forwards: the answer comes from another node.
fn oversized(range: &pb::RangeRequest) -> pb::TxnRequest {
    let nothing = pb::DeleteRangeRequest { key: "nothing".into(), ..Default::default() };
    let mut requests = vec![request_op::Request::RequestDeleteRange(nothing)];
    requests.resize(1 + OVERSIZED, request_op::Request::RequestRange(range.clone()));
    let success = requests.into_iter().map(|request| pb::RequestOp { request: Some(request) });
    pb::TxnRequest { success: success.collect(), ..Default::default() }
}

/// The hash of a group's data as each node tells it.
pub(super) async fn hashes(nodes: &[Target], group: i32) -> Result<BTreeSet<(u32, i64)>, Status> {
    let mut told = BTreeSet::new();
    for target in nodes {
        let channel = Connections::new(*target, &[group]).of(group);
        let mut maintenance = pb::maintenance_client::MaintenanceClient::new(channel);
        let answer =
            maintenance.hash_kv(to(group, pb::HashKvRequest { revision: 0 })).await?.into_inner();
        told.insert((answer.hash, answer.header.map_or(0, |header| header.revision)));
    }
    Ok(told)
}
