//! What clients have seen of one group, and its comparison with the [model](super::model).
//!
//! One watch records all revisions, so there is no order to search for. Each revision must be what
//! the model makes of some request or expired lease, and each response what the model returns at the
//! revision in its header.

use super::{
    Space,
    lifetimes::Lifetimes,
    model::{Reply, Store},
};
use crate::sim::{
    plan::Micros,
    tally::Check,
    workload::{check, now},
};
use roadstead_proto::{etcdserverpb::request_op::Request, mvccpb::Event};
use std::collections::BTreeSet;

/// The revision of an empty store.
pub(super) const EMPTY: i64 = 1;

/// A request that was not refused.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) request: Request,
    /// The revision that it must see.
    pub(super) floor: i64,
    /// With its revision; `None` if the outcome is unknown.
    pub(super) response: Option<(i64, Reply)>,
}

/// A check that needs the model's stores, which it gets indexed by revision.
type Deferred = Box<dyn FnOnce(&History, &[Store])>;

#[derive(Default)]
pub(super) struct History {
    pub(super) calls: Vec<Call>,
    deferred: Vec<Deferred>,
    /// The events of each revision after [`EMPTY`], and when they arrived.
    pub(super) revisions: Vec<(Vec<Event>, Micros)>,
    /// Auto-compaction has overtaken the recording, so later revisions cannot be judged.
    pub(super) is_truncated: bool,
    /// The highest revision that anybody has seen.
    pub(super) highest: i64,
    /// When each linearizable call began, and its revision.
    pub(super) ceilings: Vec<(Micros, i64)>,
    /// The highest compaction that was requested, and that was acknowledged.
    pub(super) compacting: i64,
    pub(super) compacted: i64,
}

impl Space {
    pub(super) fn highest(&self) -> i64 {
        self.history.borrow().highest
    }

    pub(super) fn saw(&self, revision: i64) {
        let highest = &mut self.history.borrow_mut().highest;
        *highest = revision.max(*highest);
    }

    /// Notes a request that may take effect from now on.
    pub(super) fn allow(&self, request: Request) {
        self.allow_since(self.highest(), request);
    }

    pub(super) fn allow_since(&self, floor: i64, request: Request) {
        self.history.borrow_mut().calls.push(Call { request, floor, response: None });
    }

    /// Runs a check at the end, with the stores up to a revision that a response has named.
    pub(super) fn defer(&self, revision: i64, judge: impl FnOnce(&[Store]) + 'static) {
        self.saw(revision);
        self.history.borrow_mut().deferred.push(Box::new(move |_, stores| {
            stores.get(..=revision as usize).map(judge).unwrap_or_default();
        }));
    }

    /// Requires something of the store at one revision.
    pub(super) fn claim_at(
        &self,
        revision: i64,
        kind: Check,
        what: String,
        holds: impl FnOnce(&Store) -> bool + 'static,
    ) {
        self.defer(revision, move |stores| {
            let store = &stores[revision as usize];
            check(kind, holds(store), || format!("{what} contradicts {store:?}"));
        });
    }

    /// Requires something of the store at some moment between `floor` and now.
    pub(super) fn claim_since(
        &self,
        floor: i64,
        kind: Check,
        what: String,
        holds: impl Fn(&Store) -> bool + 'static,
    ) {
        let ended = now();
        self.history.borrow_mut().deferred.push(Box::new(move |history, stores| {
            let ceiling = history.ceiling(ended);
            if let Some(span) = stores.get(floor as usize..=ceiling as usize) {
                check(kind, span.iter().any(holds), || {
                    format!("{what} fits no revision from {floor} to {ceiling}")
                });
            }
        }));
    }
}

impl History {
    pub(super) const fn recorded(&self) -> i64 {
        EMPTY + self.revisions.len() as i64
    }

    /// The highest revision that can have existed at a moment.
    pub(super) fn ceiling(&self, moment: Micros) -> i64 {
        self.ceilings.iter().filter(|it| it.0 >= moment).map(|it| it.1).min().unwrap_or(i64::MAX)
    }

    /// The highest revision that is known to have existed at a moment.
    pub(super) fn floor(&self, moment: Micros) -> i64 {
        EMPTY + self.revisions.partition_point(|it| it.1 <= moment) as i64
    }

    /// The recording must have reached the highest revision, unless it is truncated.
    pub(super) fn judge(&mut self, leases: &Lifetimes) {
        let mut stores = vec![Store::default(), Store::default().next()];
        // A request with a response has the first claim to its revision.
        self.calls.sort_by_key(|call| call.response.is_none());
        for (events, seen) in &self.revisions {
            let last = &stores[stores.len() - 1];
            let next = written(&mut self.calls, last, events)
                .or_else(|| expired(leases, last, events, *seen));
            check(Check::EtcdWrite, next.is_some(), || {
                let before =
                    Vec::from_iter(events.iter().flat_map(|it| &it.kv).map(|it| last.get(&it.key)));
                format!("nothing explains {events:?} at {seen} µs, after {before:?}")
            });
            let Some(next) = next else { return };
            stores.push(next);
        }
        for call in &self.calls {
            let Some((revision, reply)) = &call.response else { continue };
            let at = match &call.request {
                Request::RequestRange(it) if it.revision > 0 => it.revision,
                _ => *revision,
            };
            let Some(store) = stores.get(at.min(*revision) as usize) else { continue };
            let expected =
                store.execute(&call.request).filter(|it| it.0.events.is_empty()).map(|it| it.1);
            let holds = expected.as_ref() == Some(reply) && call.floor.max(at) <= *revision;
            check(Check::EtcdRead, holds, || {
                format!("{call:?} is lost, stale, or not {expected:?}")
            });
        }
        for judge in std::mem::take(&mut self.deferred) {
            judge(self, &stores);
        }
    }
}

/// Takes the request that has caused these events.
fn written(calls: &mut Vec<Call>, last: &Store, events: &[Event]) -> Option<Store> {
    let (place, next) = calls.iter().enumerate().find_map(|(place, call)| {
        let fits = call.response.as_ref().is_none_or(|it| it.0 == last.revision + 1);
        let (next, reply) =
            (fits && call.floor <= last.revision).then(|| last.execute(&call.request))??;
        (next.events == events && call.response.as_ref().is_none_or(|it| it.1 == reply))
            .then_some((place, next))
    })?;
    // Values are unique. Without a new value or a response, requests cannot be told apart.
    let has_new_value = events.iter().flat_map(|it| &it.kv).any(|new| {
        !new.value.is_empty() && last.get(&new.key).is_none_or(|old| old.value != new.value)
    });
    if has_new_value || calls[place].response.is_some() {
        calls.remove(place);
    }
    Some(next)
}

/// The events must delete all keys of some leases that may have ended.
fn expired(leases: &Lifetimes, last: &Store, events: &[Event], seen: Micros) -> Option<Store> {
    let (mut next, mut ended) = (last.next(), BTreeSet::new());
    for kv in events.iter().flat_map(|it| &it.kv) {
        ended.insert(next.get(&kv.key)?.lease);
        next.delete(&kv.key);
    }
    let is_due = ended.iter().all(|id| !leases.must_live(*id, seen));
    let is_whole = next.values().all(|it| !ended.contains(&it.lease));
    (is_due && is_whole && next.events == events).then_some(next)
}
