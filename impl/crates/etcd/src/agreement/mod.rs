//! Keeps a node from serving keys out of another group than its peers do, or than the one that
//! holds them. Routes come from each node's own configuration, so they can differ, and change.
//!
//! A [`task`] surveys the [`peers`], applies the [`rules`], looks for [`hidden`] keys, and keeps a
//! [`record`]. It publishes the segments to refuse, and requests are checked against them here.

mod hidden;
mod peers;
mod record;
mod rules;
mod task;

use self::{hidden::Segment, rules::Reason};
use super::{
    asked::{Asked, left},
    error,
    keyspace::{KeyPosition, overlapping},
    routed::SHORT_WAIT,
    shared::Shared,
};
use bytes::Bytes;
use roadstead_rt::time::{Instant, timeout};
use roadstead_spec::GroupId;
use std::{collections::BTreeMap, ops::Bound, time::Duration};
use tonic::Status;

pub(super) use task::start;

/// By the first key of each segment; empty while all keys are served.
pub(super) type Refusals = BTreeMap<Bytes, Option<Reason>>;

/// Keys with the ends of their ranges, as etcd writes them.
pub(super) type Ranges<'a> = &'a [(&'a Bytes, &'a Bytes)];

fn refused_in<'a>(
    refusals: &'a Refusals,
    ranges: Ranges<'a>,
) -> impl Iterator<Item = (&'a Bytes, Reason)> {
    let segments = ranges.iter().flat_map(|(key, end)| overlapping(refusals, key, end));
    segments.filter_map(|(key, reason)| Some((key, reason?)))
}

/// Explains the first dispute about these ranges.
fn dispute_in(refusals: &Refusals, ranges: Ranges<'_>) -> Option<String> {
    refused_in(refusals, ranges).find_map(|(key, reason)| {
        let (start, _) = refusals.range::<Bytes, _>(..=key).next_back()?;
        let mut later = refusals.range::<Bytes, _>((Bound::Excluded(key), Bound::Unbounded));
        explain(&Segment { start, end: later.next().map(|(end, _)| end) }, reason)
    })
}

fn explain(segment: &Segment<'_>, reason: Reason) -> Option<String> {
    let why = match reason {
        Reason::Unconfirmed => return None,
        Reason::Changed => {
            "the route of these keys has changed, and this node is still comparing its routes \
             with those of its peers; retry shortly"
                .into()
        }
        Reason::Differs(node, group) => format!(
            "node {node} routes them to group {group}, but this node does not; configure the same \
             default_group and routes on all nodes"
        ),
        Reason::Silent(node) => format!(
            "the route of these keys has changed, and node {node} has not confirmed it; start \
             that node with the same routes, or if it is permanently lost, \
             remove it from all groups and run `roadstead node forget {node}`"
        ),
        Reason::Hides(group) => format!(
            "the new route would hide keys that group {group} holds; revert the route, or copy \
             the keys to the new group and delete them from the old one (`roadstead kv` with \
             --group), or abandon them with abandon_keys = [{}] under [etcd]",
            serde_json::Value::from(format!("{group}:{}", segment.prefix()))
        ),
        Reason::Unchecked(group) => format!(
            "the route of these keys has changed, and group {group} cannot be checked for keys \
             that the new route would hide; make sure that the group has a leader"
        ),
        Reason::Unsaved => format!(
            "the route of these keys has changed, and {} cannot be written; check the disk",
            record::FILE_NAME
        ),
    };
    let end = segment.end.map(|end| format!(" up to {}", KeyPosition::Key(end.clone())));
    let (start, end) = (KeyPosition::From(segment.start.clone()), end.unwrap_or_default());
    Some(format!("{start}{end} are refused: {why}"))
}

/// Another node may serve the keys.
fn unavailable(why: &str) -> Status {
    Status::unavailable(format!("roadstead: {why}"))
}

impl Shared {
    fn publish(&self, mut refusals: Refusals) {
        let mut last = None;
        refusals.retain(|_, it| std::mem::replace(&mut last, *it).is_some() || it.is_some());
        let all = (&Bytes::new(), &Bytes::from_static(&[0]));
        self.handle.internal().route_board().set_alarm(dispute_in(&refusals, &[all]));
        self.refusals.send_if_modified(|it| std::mem::replace(it, refusals) != *it);
    }

    fn is_unconfirmed(&self) -> bool {
        self.refusals.borrow().values().any(|it| *it == Some(Reason::Unconfirmed))
    }

    /// Waits until the routes of these keys are settled. False if a new node has not heard its
    /// cluster within `wait`; an error if they are disputed.
    pub(super) async fn settled(&self, ranges: Ranges<'_>, wait: Duration) -> Result<bool, String> {
        let (deadline, mut changes) = (Instant::now() + wait, self.refusals.subscribe());
        loop {
            {
                let refusals = changes.borrow_and_update();
                if refused_in(&refusals, ranges).next().is_none() {
                    return Ok(true);
                }
                let is_over = left(deadline).is_zero();
                match dispute_in(&refusals, ranges) {
                    // Right after a start, most are about to be settled.
                    Some(why) if is_over || !self.handle.internal().is_dialling() => {
                        return Err(why);
                    }
                    None if is_over => return Ok(false),
                    _ => {}
                }
            }
            let _ = timeout(left(deadline).min(SHORT_WAIT), changes.changed()).await;
        }
    }

    /// Refuses a request unless its route is settled. A stale read needs no contact with the
    /// cluster, so only a dispute refuses it.
    pub(super) async fn check_routes(
        &self,
        asked: &Asked,
        ranges: Ranges<'_>,
        is_stale: bool,
    ) -> Result<(), Status> {
        if asked.group.is_some() || self.refusals.borrow().is_empty() {
            return Ok(());
        }
        let wait = if is_stale { SHORT_WAIT.min(asked.left() / 2) } else { asked.left() * 9 / 10 };
        let is_settled =
            Box::pin(self.settled(ranges, wait)).await.map_err(|why| unavailable(&why))?;
        if is_settled || is_stale { Ok(()) } else { Err(error::no_leader()) }
    }

    /// The same for a change that goes to the default group without a key.
    pub(super) async fn check_default(&self, asked: &Asked) -> Result<(), Status> {
        // No route has the empty prefix.
        self.check_routes(asked, &[(&Bytes::new(), &Bytes::new())], false).await
    }

    /// The group that grants a request's leases.
    pub(super) async fn lease_group(&self, asked: &Asked) -> Result<GroupId, Status> {
        self.check_default(asked).await?;
        asked.group.map_or_else(|| self.first_group(), Ok)
    }

    /// For a call that has begun earlier.
    pub(super) fn undisputed(&self, asked: &Asked, ranges: Ranges<'_>) -> Result<(), Status> {
        let dispute = dispute_in(&self.refusals.borrow(), ranges).filter(|_| asked.group.is_none());
        dispute.map_or(Ok(()), |why| Err(unavailable(&why)))
    }

    /// Waits until [`Self::undisputed`] fails.
    pub(super) async fn disputed(&self, asked: &Asked, ranges: Ranges<'_>) -> Status {
        let mut changes = self.refusals.subscribe();
        loop {
            if let Err(status) = self.undisputed(asked, ranges) {
                return status;
            }
            // `self` holds the sender.
            let _ = changes.changed().await;
        }
    }
}
