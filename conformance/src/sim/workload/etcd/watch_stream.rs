//! The client's end of a watch stream. It judges every response.

use super::{
    Space,
    connection::{Session, rpc},
    error::Error,
    model::{Store, covers},
};
use crate::sim::{
    plan::{Micros, SECOND},
    tally::Check,
    workload::{check, now},
};
use futures_util::stream;
use roadstead_env::rt::time::timeout;
use roadstead_proto::{
    etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion},
    mvccpb::Event,
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::sync::mpsc;
use tonic::Streaming;

/// The id of a progress response for all watches.
const ALL: i64 = -1;

/// A key that nobody writes.
pub(super) const IDLE: &str = "idle";

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |it| it.mod_revision)
}

pub(super) struct Watch<'a> {
    space: &'a Space,
    request: pb::WatchCreateRequest,
    requested: Micros,
    /// The last write on its connection before it was requested.
    floor: i64,
    /// It has delivered everything up to this revision.
    pub(super) through: i64,
    fragments: Vec<Event>,
    is_canceling: bool,
}

pub(super) enum Update {
    Created,
    /// Empty for a progress notification or a fragment.
    Events(Vec<Event>),
    /// With the error, unless the client has canceled it.
    Canceled(Option<Error>),
}

pub(super) struct WatchStream<'a> {
    pub(super) session: Session<'a>,
    pub(super) opened: Micros,
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    responses: Option<Streaming<pb::WatchResponse>>,
    pending: VecDeque<Watch<'a>>,
    pub(super) watches: BTreeMap<i64, Watch<'a>>,
}

impl<'a> WatchStream<'a> {
    pub(super) async fn open(mut session: Session<'a>) -> Option<Self> {
        let (opened, (requests, mut receiver)) = (now(), mpsc::unbounded_channel());
        let outgoing = stream::poll_fn(move |cx| receiver.poll_recv(cx));
        let responses = Some(rpc!(session, WatchClient::watch(outgoing)).await.ok()?);
        Some(Self {
            session,
            opened,
            requests,
            responses,
            pending: VecDeque::new(),
            watches: BTreeMap::new(),
        })
    }

    pub(super) const fn is_open(&self) -> bool {
        self.responses.is_some()
    }

    fn send(&self, request: RequestUnion) {
        // A failure shows in the responses.
        let _ = self.requests.send(pb::WatchRequest { request_union: Some(request) });
    }

    pub(super) fn create(&mut self, space: &'a Space, request: pb::WatchCreateRequest) {
        self.send(RequestUnion::CreateRequest(request.clone()));
        self.pending.push_back(Watch {
            space,
            requested: now(),
            floor: self.session.written.get(&space.group).copied().unwrap_or_default(),
            through: request.start_revision - 1,
            request,
            fragments: Vec::new(),
            is_canceling: false,
        });
    }

    pub(super) fn cancel(&mut self, watch_id: i64) {
        self.watches.entry(watch_id).and_modify(|it| it.is_canceling = true);
        self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
    }

    pub(super) fn request_progress(&self) {
        self.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    }

    /// Whether all watches exist, and have reached this revision.
    pub(super) fn has_reached(&self, goal: i64) -> bool {
        self.pending.is_empty()
            && self.watches.values().all(|it| !it.is_canceling && it.through >= goal)
    }

    /// How far each watch is, for the report of a violation.
    pub(super) fn positions(&self) -> String {
        let position = |it: &Watch<'_>| format!("{:?} at {}", it.request, it.through);
        let all = Vec::from_iter(self.watches.values().map(position));
        format!("{}; {} not created", all.join(", "), self.pending.len())
    }

    /// `None` if nothing arrives in time, or the stream has ended.
    pub(super) async fn next(&mut self, patience: Duration) -> Option<Update> {
        let status = match timeout(patience, self.responses.as_mut()?.message()).await.ok()? {
            Ok(Some(response)) => return Some(self.receive(response)),
            Ok(None) => tonic::Status::unknown("the stream has ended"),
            Err(status) => status,
        };
        // A stream with an invalid token ends with *Unavailable*, so that its client resumes.
        let error =
            Some(Error::of_watch(status.message())).filter(|it| *it == Error::Unauthenticated);
        let error = error.unwrap_or_else(|| Error::of(&status));
        self.session.failed(error, &[], self.opened, &format!("watch: {status}"));
        self.responses = None;
        None
    }

    fn receive(&mut self, mut response: pb::WatchResponse) -> Update {
        let (etcd, id, node) = (self.session.etcd, response.watch_id, self.session.node);
        let revision = response.header.unwrap_or_default().revision;
        tracing::debug!(%node, opened = self.opened, ?response, "a watch stream has responded");
        if id == ALL && !response.created {
            self.watches.values_mut().for_each(|it| it.advance(revision, Vec::new(), 0));
            return Update::Events(Vec::new());
        }
        let watch =
            if response.created { self.pending.pop_front() } else { self.watches.remove(&id) };
        check(Check::EtcdWatch, watch.is_some(), || format!("no watch expects {response:?}"));
        let Some(mut watch) = watch else { return Update::Canceled(None) };
        let what =
            || format!("{:?} at {} on node {node} gets {response:?}", watch.request, watch.through);
        let update = if response.compact_revision > 0 {
            let is_up_to_date = watch.request.key.ends_with(IDLE.as_bytes())
                && watch.request.start_revision == 0
                && watch.space.history.borrow().ceiling(watch.requested + SECOND)
                    < response.compact_revision
                && !etcd.swarm.auto_compaction
                && etcd.is_calm(watch.requested);
            let lost = watch.through + 2..=etcd.compactable(watch.space);
            check(
                Check::EtcdCompaction,
                lost.contains(&response.compact_revision) && !is_up_to_date,
                what,
            );
            return Update::Canceled(Some(Error::Compacted));
        } else if response.canceled {
            let error = (!watch.is_canceling).then(|| Error::of_watch(&response.cancel_reason));
            return Update::Canceled(
                error.map(|it| self.session.failed(it, &[], self.opened, &what())),
            );
        } else if response.created {
            let has_its_id =
                [0, id].contains(&watch.request.watch_id) && !self.watches.contains_key(&id);
            check(Check::EtcdWatch, has_its_id && revision >= watch.floor, what);
            watch.space.saw(revision);
            if watch.request.start_revision == 0 {
                watch.through = revision;
            }
            Update::Created
        } else if response.fragment {
            check(Check::EtcdWatch, watch.request.fragment, what);
            watch.fragments.append(&mut response.events);
            Update::Events(Vec::new())
        } else {
            let events = [std::mem::take(&mut watch.fragments), response.events].concat();
            let through = events.last().map_or(revision, revision_of);
            watch.advance(through, events.clone(), etcd.compactable(watch.space));
            Update::Events(events)
        };
        self.watches.insert(id, watch);
        update
    }
}

impl Watch<'_> {
    /// These must be all of its events from the last response up to a revision.
    fn advance(&mut self, through: i64, events: Vec<Event>, compactable: i64) {
        let (request, after) = (self.request.clone(), self.through);
        self.through = after.max(through);
        self.space.defer(through, move |stores| {
            let mut expected = wanted(&request, stores.get(after as usize..).unwrap_or_default());
            for (expected, event) in expected.iter_mut().zip(&events) {
                expected
                    .prev_kv
                    .take_if(|_| event.prev_kv.is_none() && revision_of(event) <= compactable);
            }
            check(Check::EtcdWatch, events == expected, || {
                format!(
                    "after {after} up to {through}, {request:?} gets {events:?}, not {expected:?}"
                )
            });
        });
    }
}

/// The events of a watch after the first of these stores.
fn wanted(request: &pb::WatchCreateRequest, stores: &[Store]) -> Vec<Event> {
    let mut events = Vec::new();
    for pair in stores.windows(2) {
        // A filter has the number of the event type that it drops.
        for event in pair[1].events.iter().filter(|it| !request.filters.contains(&it.r#type)) {
            if let Some(kv) =
                event.kv.as_ref().filter(|it| covers(&request.key, &request.range_end, &it.key))
            {
                let prev_kv = pair[0].get(&kv.key).filter(|_| request.prev_kv).cloned();
                events.push(Event { prev_kv, ..event.clone() });
            }
        }
    }
    events
}
