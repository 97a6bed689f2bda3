//! Members that serve hold the same. Where nodes lose data, every member is asked for the hash of
//! its state again and again, and any two that answer at one index must agree.

use super::{
    cluster::{Cluster, Event},
    plan::{MILLI, Micros},
    tally::Check,
};
use roadstead::service::kv::{Answer, HashKvRequest, Request, Response as KvResponse, decode};
use roadstead_shard::{Operation, Response};
use roadstead_spec::{EntryId, GroupId, Index, NodeId, wire::body::Consistency};
use std::collections::BTreeMap;

const EVERY: Micros = 400 * MILLI;

/// Its requests are numbered from here on.
pub(super) const SURVEYS: u64 = 1 << 60;

/// Hash and revision of a state.
pub(super) type Hash = (u32, i64);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// No more questions are asked.
    pub(super) is_over: bool,
    sent: u64,
    asked: BTreeMap<u64, (NodeId, GroupId)>,
    /// The first answer at each index.
    hashes: BTreeMap<(GroupId, Index), (NodeId, EntryId, Hash)>,
}

impl Survey {
    /// What a node was asked so far does not count.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.asked.retain(|_, (asked, _)| *asked != node);
    }
}

impl Cluster {
    pub(super) fn ask_for_hashes(&mut self) {
        if self.survey.is_over {
            return;
        }
        for node in self.plan.members() {
            for group in self.plan.groups.clone() {
                self.survey.sent += 1;
                let token = SURVEYS + self.survey.sent;
                if !self.is_unaware_in(node, group) {
                    self.survey.asked.insert(token, (node, group));
                    self.request(token, node, group, question());
                }
            }
        }
        self.at(self.now + EVERY, Event::Survey);
    }

    pub(super) fn surveyed(&mut self, token: u64, response: &Response) {
        let Some((node, group)) = self.survey.asked.remove(&token) else { return };
        let Some((at, hash)) = hash_of(response) else { return };
        let (other, theirs, first) =
            *self.survey.hashes.entry((group, at.index)).or_insert((node, at, hash));
        self.tally.decide(Check::SameData, (other != node).into());
        if first != hash && !self.is_excused(group, |it| it.may_vanish(other, theirs)) {
            let why = format!(
                "nodes {other} and {node} serve different data of group {group} at {at}: \
                 hash and revision {first:?} and {hash:?}"
            );
            self.violated(Some(node), why);
        }
    }
}

/// Asks a member alone for the hash of its data.
pub(super) fn question() -> Operation {
    let bytes = Request::HashKv(HashKvRequest::default()).encode();
    Operation::Query { bytes, consistency: Consistency::Stale }
}

/// The answer, and how far the member had applied.
pub(super) fn hash_of(response: &Response) -> Option<(EntryId, Hash)> {
    let Response::Answered { answer, applied, term } = response else { return None };
    match decode::<Answer>(answer) {
        Ok(Ok(KvResponse::HashKv(hash))) => {
            Some((EntryId { term: *term, index: *applied }, (hash.hash, hash.revision)))
        }
        _ => None,
    }
}
