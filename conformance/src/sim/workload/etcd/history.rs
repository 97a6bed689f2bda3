//! What clients have seen of one group, and its comparison with the [model](super::model).
//!
//! One watch records all revisions, so there is no order to search for. Each revision must be what
//! the model makes of some request or expired lease, and each response what the model returns at the
//! revision in its header.

use super::{
    Leases,
    model::{Reply, Store, covers},
};
use crate::sim::{plan::Micros, tally::Check, workload::check};
use roadstead_proto::{
    etcdserverpb::{WatchCreateRequest, request_op::Request},
    mvccpb::Event,
};
use std::collections::BTreeSet;

/// The revision of an empty store.
pub(super) const EMPTY: i64 = 1;

/// A request that was not refused.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) request: Request,
    /// The highest revision that anybody had seen when it was made.
    pub(super) floor: i64,
    /// With its revision; `None` if the outcome is unknown.
    pub(super) response: Option<(i64, Reply)>,
}

#[derive(Debug)]
pub(super) struct Watched {
    pub(super) request: WatchCreateRequest,
    pub(super) events: Vec<Event>,
    /// The watch claims to be complete through this revision.
    pub(super) through: i64,
}

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) calls: Vec<Call>,
    pub(super) watches: Vec<Watched>,
    /// The events of each revision after [`EMPTY`], and when they arrived.
    pub(super) revisions: Vec<(Vec<Event>, Micros)>,
    pub(super) highest: i64,
    /// The highest compaction that was requested, and that was acknowledged.
    pub(super) compacting: i64,
    pub(super) compacted: i64,
}

impl History {
    pub(super) const fn recorded(&self) -> i64 {
        EMPTY + self.revisions.len() as i64
    }

    /// The recording must have reached the highest revision.
    pub(super) fn judge(&mut self, leases: &Leases) {
        let mut stores = vec![Store::default(), Store::default().next()];
        // A request with a response has the first claim to its revision.
        self.calls.sort_by_key(|call| call.response.is_none());
        for (events, seen) in &self.revisions {
            let last = &stores[stores.len() - 1];
            let next = written(&mut self.calls, last, events)
                .or_else(|| expired(leases, last, events, *seen));
            check(Check::EtcdWrite, next.is_some(), || {
                format!("nothing explains {events:?} after {:?}", last.keys)
            });
            let Some(next) = next else { return };
            stores.push(next);
        }
        for call in &self.calls {
            let Some((revision, reply)) = &call.response else { continue };
            let (at, may_lag) = match &call.request {
                Request::RequestRange(it) if it.revision > 0 => (it.revision, it.serializable),
                Request::RequestRange(it) => (*revision, it.serializable),
                _ => (*revision, false),
            };
            let mut store = stores[at as usize].next();
            let expected = store.execute(&call.request);
            let holds = expected == *reply
                && store.events.is_empty()
                && (may_lag || call.floor <= *revision);
            check(Check::EtcdRead, holds, || {
                format!("{call:?} is lost, stale, or not {expected:?}")
            });
        }
        for watched @ Watched { request, events, through } in &self.watches {
            let span = stores
                .iter()
                .filter(|it| (request.start_revision..=*through).contains(&it.revision));
            let is_wanted = |event: &&Event| {
                event.kv.iter().any(|it| covers(&request.key, &request.range_end, &it.key))
            };
            let expected = Vec::from_iter(span.flat_map(|it| &it.events).filter(is_wanted));
            check(Check::EtcdWatch, events.iter().eq(expected.clone()), || {
                format!("{watched:?} should have {expected:?}")
            });
        }
    }
}

/// Takes the request that has caused these events.
fn written(calls: &mut Vec<Call>, last: &Store, events: &[Event]) -> Option<Store> {
    let (place, next) = calls.iter().enumerate().find_map(|(place, call)| {
        let fits = call.response.as_ref().is_none_or(|it| it.0 == last.revision + 1);
        let mut next = (fits && call.floor <= last.revision).then(|| last.next())?;
        let reply = next.execute(&call.request);
        (next.events == events && call.response.as_ref().is_none_or(|it| it.1 == reply))
            .then_some((place, next))
    })?;
    // Values are unique, but deletions without a response cannot be told apart.
    if !matches!(calls[place], Call { request: Request::RequestDeleteRange(_), response: None, .. })
    {
        calls.remove(place);
    }
    Some(next)
}

/// The events must delete all keys of some leases that may have ended.
fn expired(leases: &Leases, last: &Store, events: &[Event], seen: Micros) -> Option<Store> {
    let (mut next, mut ended) = (last.next(), BTreeSet::new());
    for kv in events.iter().flat_map(|it| &it.kv) {
        ended.insert(next.keys.get(&kv.key)?.lease);
        next.delete(&kv.key);
    }
    let is_due = ended.iter().all(|id| leases.get(id).is_some_and(|until| *until <= seen));
    let is_whole = next.keys.values().all(|it| !ended.contains(&it.lease));
    (is_due && is_whole && next.events == events).then_some(next)
}
