//! etcd's key-value store as one sequential map. It shares no code with the product.

use bytes::Bytes;
use roadstead_proto::{
    etcdserverpb::{
        self as pb,
        compare::{CompareResult, TargetUnion},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
use std::collections::BTreeMap;

/// The store at one revision.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) revision: i64,
    pub(super) keys: BTreeMap<Bytes, KeyValue>,
    /// What that revision has changed.
    pub(super) events: Vec<Event>,
}

/// A response without its headers.
#[derive(Debug, PartialEq)]
pub(super) enum Reply {
    /// The keys that were read, replaced or deleted, and how many matched.
    Keys(Vec<KeyValue>, i64),
    Txn(bool, Vec<Self>),
}

impl From<Response> for Reply {
    fn from(response: Response) -> Self {
        match response {
            Response::ResponseRange(it) => Self::Keys(it.kvs, it.count),
            Response::ResponsePut(it) => Self::Keys(Vec::from_iter(it.prev_kv), 1),
            Response::ResponseDeleteRange(it) => Self::Keys(it.prev_kvs, it.deleted),
            Response::ResponseTxn(it) => {
                let parts = it.responses.into_iter().filter_map(|it| it.response);
                Self::Txn(it.succeeded, parts.map(Self::from).collect())
            }
        }
    }
}

pub(super) fn covers(start: &[u8], end: &[u8], key: &[u8]) -> bool {
    if end.is_empty() { key == start } else { (start..end).contains(&key) }
}

impl Store {
    /// The next revision, with no changes yet.
    pub(super) fn next(&self) -> Self {
        Self { revision: self.revision + 1, keys: self.keys.clone(), events: Vec::new() }
    }

    /// Writes always ask for the previous keys.
    pub(super) fn execute(&mut self, request: &Request) -> Reply {
        match request {
            Request::RequestRange(range) => {
                let mut found = self.range(&range.key, &range.range_end);
                let count = found.len() as i64;
                found.truncate(if range.limit > 0 { range.limit } else { count } as usize);
                Reply::Keys(found, count)
            }
            Request::RequestPut(put) => Reply::Keys(Vec::from_iter(self.put(put)), 1),
            Request::RequestDeleteRange(delete) => {
                let found = self.range(&delete.key, &delete.range_end);
                found.iter().for_each(|it| self.delete(&it.key));
                Reply::Keys(found.clone(), found.len() as i64)
            }
            Request::RequestTxn(txn) => {
                let succeeded = txn.compare.iter().all(|it| self.holds(it));
                let branch = if succeeded { &txn.success } else { &txn.failure };
                let requests = branch.iter().filter_map(|it| it.request.as_ref());
                Reply::Txn(succeeded, requests.map(|it| self.execute(it)).collect())
            }
        }
    }

    fn range(&self, start: &[u8], end: &[u8]) -> Vec<KeyValue> {
        self.keys.values().filter(|it| covers(start, end, &it.key)).cloned().collect()
    }

    fn put(&mut self, put: &pb::PutRequest) -> Option<KeyValue> {
        let old = self.keys.get(&put.key);
        let new = KeyValue {
            key: put.key.clone(),
            value: put.value.clone(),
            lease: put.lease,
            create_revision: old.map_or(self.revision, |it| it.create_revision),
            mod_revision: self.revision,
            version: old.map_or(1, |it| it.version + 1),
        };
        self.events.push(Event {
            r#type: EventType::Put.into(),
            kv: Some(new.clone()),
            prev_kv: None,
        });
        self.keys.insert(put.key.clone(), new)
    }

    pub(super) fn delete(&mut self, key: &Bytes) {
        self.keys.remove(key);
        let kv = KeyValue { key: key.clone(), mod_revision: self.revision, ..KeyValue::default() };
        self.events.push(Event { r#type: EventType::Delete.into(), kv: Some(kv), prev_kv: None });
    }

    fn holds(&self, compare: &pb::Compare) -> bool {
        let found = self.keys.get(&compare.key).cloned().unwrap_or_default();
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
    }
}
