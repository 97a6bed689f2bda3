//! What is known of one list. Every item is unique, so each response can be judged when it arrives.

use crate::sim::{tally::Check, workload::check};
use roadstead_spec::NodeId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(in crate::sim::workload) struct History {
    /// The item at each position from 1 on, as far as a response has shown it.
    items: BTreeMap<u64, u64>,
    /// Items that may still appear, with the length of the list when they were sent.
    pending: BTreeMap<u64, u64>,
    sent: u64,
    /// Who has got each fencing token.
    tokens: BTreeSet<(u64, NodeId)>,
}

impl History {
    pub(super) fn length(&self) -> u64 {
        self.items.keys().next_back().copied().unwrap_or_default()
    }

    pub(super) fn new_item(&mut self) -> u64 {
        self.sent += 1;
        self.pending.insert(self.sent, self.length());
        self.sent
    }

    pub(super) fn rejected(&mut self, item: u64) {
        let was_pending = self.pending.remove(&item).is_some();
        check(Check::ListWrite, was_pending, || {
            format!("item {item} is rejected, and in the list")
        });
    }

    pub(super) fn found(&mut self, position: u64, item: u64) {
        let known = self.items.insert(position, item);
        if known != Some(item) {
            let floor = self.pending.remove(&item);
            let holds = known.is_none() && floor.is_some_and(|it| it < position);
            check(Check::ListWrite, holds, || {
                format!(
                    "item {item} (pending since {floor:?}) is at {position}, which had {known:?}"
                )
            });
        }
    }

    /// A read that began when the list had this length.
    pub(super) fn read(&mut self, kind: Check, floor: u64, items: &[u64]) {
        (1..).zip(items).for_each(|(position, item)| self.found(position, *item));
        let length = items.len() as u64;
        check(kind, length >= floor, || {
            format!("the list has {length} items, and had {floor} before")
        });
    }

    pub(super) fn highest_token(&self) -> u64 {
        self.tokens.last().map_or(0, |it| it.0)
    }

    pub(super) fn got_token(&mut self, floor: u64, token: u64, node: NodeId) {
        let is_own = self.tokens.iter().all(|it| it.0 != token || it.1 == node);
        check(Check::FencingToken, is_own && token >= floor, || {
            format!("node {node} gets {token} after {:?}", self.tokens)
        });
        self.tokens.insert((token, node));
    }
}
