//! The operator's client. Each write has a key of its own, which must exist if the write was
//! acknowledged, and must not if it was rejected.

use super::{Admin, ensure, handle, within};
use crate::sim::{
    plan::SECOND,
    tally::Check,
    workload::{check, draw},
};
use bytes::Bytes;
use futures_util::future::join_all;
use roadstead::{
    Group,
    service::kv::{self, Answer, PutRequest, RangeRequest, Request},
};
use roadstead_shard::{Operation, Rejection, Response};
use roadstead_spec::{GroupId, NodeId, wire::body::Consistency};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Whether each key must exist; `None` while that is unknown.
pub(super) type Keys = BTreeMap<GroupId, BTreeMap<Bytes, Option<bool>>>;

async fn request(node: NodeId, group: GroupId, operation: Operation) -> Response {
    match handle(node) {
        Some(node) => Group::of(node, group, TIMEOUT).request(operation).await,
        None => Response::Rejected(Rejection::ShuttingDown),
    }
}

pub(super) fn committed(response: &Response) -> Result<(), String> {
    ensure(matches!(response, Response::Committed { .. }), response)
}

/// The value under a key, by which its record can be found on a disk.
pub(super) fn value_of(key: &[u8]) -> Vec<u8> {
    [b"value of ", key].concat()
}

impl Admin {
    pub(super) async fn put(&self, node: NodeId, group: GroupId) -> Response {
        let count = self.keys.borrow().get(&group).map_or(0, BTreeMap::len);
        let key = Bytes::from(format!("admin/{group}/{count:04}"));
        let note = |it| self.keys.borrow_mut().entry(group).or_default().insert(key.clone(), it);
        note(None);
        let put = Request::Put(PutRequest::new(key.clone(), value_of(&key)));
        let response = request(node, group, Operation::Write(put.encode())).await;
        if !matches!(response, Response::Unknown { .. }) {
            note(Some(committed(&response).is_ok()));
        }
        response
    }

    /// Reads all keys, and checks them if the read is linearizable.
    pub(super) async fn read(
        &self,
        node: NodeId,
        group: GroupId,
        consistency: Consistency,
    ) -> Result<(), String> {
        let known = self.keys.borrow().get(&group).cloned().unwrap_or_default();
        let range = RangeRequest { range_end: "admin0".into(), ..RangeRequest::key("admin/") };
        let bytes = Request::Range(range).encode();
        let response = request(node, group, Operation::Query { bytes, consistency }).await;
        let answer = response.clone().answer().ok().and_then(|it| kv::decode::<Answer>(&it).ok());
        let Some(Ok(kv::Response::Range(range))) = answer else { return ensure(false, response) };
        if consistency == Consistency::Linearizable {
            let intact =
                range.kvs.iter().filter(|it| it.version == 1 && it.value == value_of(&it.key));
            let found = BTreeSet::from_iter(intact.map(|it| &it.key));
            let wrong = known.iter().find(|(key, exists)| **exists == Some(!found.contains(key)));
            check(Check::Service, wrong.is_none(), || format!("node {node} contradicts {wrong:?}"));
        }
        Ok(())
    }

    /// Writes and reads through these nodes at once. Every request must succeed.
    pub(super) async fn serve(&self, group: GroupId, nodes: &[NodeId]) {
        join_all(nodes.iter().map(async |&node| {
            for _ in 0..5 {
                let result = match draw(0..3) {
                    0 => self.read(node, group, Consistency::Linearizable).await,
                    _ => committed(&self.put(node, group).await),
                };
                check(Check::Service, result.is_ok(), || {
                    format!("node {node} must serve group {group} now: {result:?}")
                });
            }
        }))
        .await;
    }

    /// These nodes must soon serve a write, and a read of all that was acknowledged.
    pub(super) async fn verify(&self, group: GroupId, nodes: &[NodeId]) {
        self.verify_unless(group, nodes, |_| false).await;
    }

    /// The same for nodes that may leave the group meanwhile.
    pub(super) async fn verify_unless(
        &self,
        group: GroupId,
        nodes: &[NodeId],
        has_left: impl Fn(NodeId) -> bool,
    ) {
        join_all(nodes.iter().map(async |&node| {
            let what = format!("node {node} to serve group {group}");
            within(Check::Service, 6 * SECOND, &what, async || {
                if has_left(node) {
                    return Ok(());
                }
                committed(&self.put(node, group).await)?;
                self.read(node, group, Consistency::Linearizable).await
            })
            .await;
        }))
        .await;
    }
}
