//! etcd's key-value store as one sequential map. It shares no code with the product.

use bytes::Bytes;
use roadstead_proto::{
    etcdserverpb::{
        self as pb,
        compare::{CompareResult, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
use std::{collections::BTreeMap, rc::Rc};

/// The store at one revision.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) revision: i64,
    pub(super) keys: BTreeMap<Bytes, Rc<KeyValue>>,
    /// What that revision has changed.
    pub(super) events: Vec<Event>,
}

/// A response without its headers.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reply {
    /// The keys that were read, replaced or deleted, and how many matched.
    Keys {
        kvs: Vec<KeyValue>,
        count: i64,
        more: bool,
    },
    Txn(bool, Vec<Self>),
}

impl Reply {
    const fn written(kvs: Vec<KeyValue>, count: i64) -> Self {
        Self::Keys { kvs, count, more: false }
    }

    pub(super) fn kvs(&self) -> &[KeyValue] {
        match self {
            Self::Keys { kvs, .. } => kvs,
            Self::Txn(..) => &[],
        }
    }
}

impl From<Response> for Reply {
    fn from(response: Response) -> Self {
        match response {
            Response::ResponseRange(it) => {
                Self::Keys { kvs: it.kvs, count: it.count, more: it.more }
            }
            Response::ResponsePut(it) => Self::written(Vec::from_iter(it.prev_kv), 1),
            Response::ResponseDeleteRange(it) => Self::written(it.prev_kvs, it.deleted),
            Response::ResponseTxn(it) => {
                let parts = it.responses.into_iter().filter_map(|it| it.response);
                Self::Txn(it.succeeded, parts.map(Self::from).collect())
            }
        }
    }
}

pub(super) fn covers(start: &[u8], end: &[u8], key: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => (start..end).contains(&key),
    }
}

/// The operations in both branches.
pub(super) fn operations(txn: &pb::TxnRequest) -> impl Iterator<Item = &Request> {
    txn.success.iter().chain(&txn.failure).filter_map(|it| it.request.as_ref())
}

impl Store {
    /// The next revision, with no changes yet.
    pub(super) fn next(&self) -> Self {
        Self { revision: self.revision + 1, keys: self.keys.clone(), events: Vec::new() }
    }

    /// The next revision and the response. `None` if a put needs a key that does not exist.
    pub(super) fn execute(&self, request: &Request) -> Option<(Self, Reply)> {
        let mut next = self.next();
        next.apply(request, self).map(|reply| (next, reply))
    }

    /// Even nested comparisons see the store as it was `before` the transaction.
    fn apply(&mut self, request: &Request, before: &Self) -> Option<Reply> {
        Some(match request {
            Request::RequestRange(range) => self.read(range),
            Request::RequestPut(put) => self.put(put)?,
            Request::RequestDeleteRange(delete) => {
                let found = self.range(&delete.key, &delete.range_end);
                found.iter().for_each(|it| self.delete(&it.key));
                let count = found.len() as i64;
                Reply::written(if delete.prev_kv { found } else { Vec::new() }, count)
            }
            Request::RequestTxn(txn) => {
                let succeeded = txn.compare.iter().all(|it| before.holds(it));
                let branch = if succeeded { &txn.success } else { &txn.failure };
                let replies = branch.iter().map(|it| self.apply(it.request.as_ref()?, before));
                Reply::Txn(succeeded, replies.collect::<Option<_>>()?)
            }
        })
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.keys.get(key).map(Rc::as_ref)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &KeyValue> {
        self.keys.values().map(Rc::as_ref)
    }

    fn range(&self, start: &[u8], end: &[u8]) -> Vec<KeyValue> {
        self.values().filter(|it| covers(start, end, &it.key)).cloned().collect()
    }

    fn read(&self, range: &pb::RangeRequest) -> Reply {
        let mut kvs = self.range(&range.key, &range.range_end);
        let count = kvs.len() as i64;
        let within = |it, min, max| min <= it && (max == 0 || it <= max);
        kvs.retain(|it| {
            !range.count_only
                && within(it.mod_revision, range.min_mod_revision, range.max_mod_revision)
                && within(it.create_revision, range.min_create_revision, range.max_create_revision)
        });
        kvs.sort_by(|one, other| {
            let order = match range.sort_target() {
                SortTarget::Key => one.key.cmp(&other.key),
                SortTarget::Version => one.version.cmp(&other.version),
                SortTarget::Create => one.create_revision.cmp(&other.create_revision),
                SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
                SortTarget::Value => one.value.cmp(&other.value),
            };
            if range.sort_order() == SortOrder::Descend { order.reverse() } else { order }
        });
        let limit = if range.limit > 0 { range.limit } else { count } as usize;
        let more = kvs.len() > limit;
        kvs.truncate(limit);
        if range.keys_only {
            kvs.iter_mut().for_each(|it| it.value.clear());
        }
        Reply::Keys { kvs, count, more }
    }

    fn put(&mut self, put: &pb::PutRequest) -> Option<Reply> {
        let old = self.get(&put.key);
        let new = KeyValue {
            key: put.key.clone(),
            value: if put.ignore_value { &old?.value } else { &put.value }.clone(),
            lease: if put.ignore_lease { old?.lease } else { put.lease },
            create_revision: old.map_or(self.revision, |it| it.create_revision),
            mod_revision: self.revision,
            version: old.map_or(1, |it| it.version + 1),
        };
        let reply = Reply::written(Vec::from_iter(old.filter(|_| put.prev_kv).cloned()), 1);
        self.keys.insert(put.key.clone(), Rc::new(new.clone()));
        self.events.push(Event { r#type: EventType::Put.into(), kv: Some(new), prev_kv: None });
        Some(reply)
    }

    pub(super) fn delete(&mut self, key: &Bytes) {
        self.keys.remove(key);
        let kv = KeyValue { key: key.clone(), mod_revision: self.revision, ..KeyValue::default() };
        self.events.push(Event { r#type: EventType::Delete.into(), kv: Some(kv), prev_kv: None });
    }

    fn holds(&self, compare: &pb::Compare) -> bool {
        let holds = |found: &KeyValue| {
            let order = match &compare.target_union {
                Some(TargetUnion::Version(it)) => found.version.cmp(it),
                Some(TargetUnion::CreateRevision(it)) => found.create_revision.cmp(it),
                Some(TargetUnion::ModRevision(it)) => found.mod_revision.cmp(it),
                Some(TargetUnion::Lease(it)) => found.lease.cmp(it),
                Some(TargetUnion::Value(it)) if found.version > 0 => found.value.cmp(it),
                _ => return false,
            };
            match compare.result() {
                CompareResult::Equal => order.is_eq(),
                CompareResult::Greater => order.is_gt(),
                CompareResult::Less => order.is_lt(),
                CompareResult::NotEqual => order.is_ne(),
            }
        };
        let found = self.range(&compare.key, &compare.range_end);
        if found.is_empty() { holds(&KeyValue::default()) } else { found.iter().all(holds) }
    }
}
