//! Serves one `Watch` stream: creates and cancels its watches, and sends their events.

mod permission;
mod progress;

use super::{
    super::{
        answer::Answerer,
        asked::Asked,
        error,
        limits::WatchLimits,
        monitor::{self, Monitor, outlast_election},
    },
    Watches,
    changes::retry,
    cursors::{CursorId, Waker, Wanted},
    feed::{Feed, Step},
    message::Mark,
    outgoing::{Outgoing, Over},
    scan::Scan,
};
use bytes::Bytes;
use roadstead_base::flow::Permit;
use roadstead_cluster::usage::Slot;
use roadstead_env::{
    batch_size,
    rt::time::{Instant, sleep_until},
};
use roadstead_kv::KvError;
use roadstead_proto::etcdserverpb::{
    self as pb, watch_create_request::FilterType, watch_request::RequestUnion,
};
use roadstead_spec::GroupId;
use std::{collections::BTreeMap, sync::Arc};
use tonic::{Status, Streaming};

/// Bytes that a watch counts beside its keys.
const WATCH_BYTES: usize = 1 << 10;
/// Steps of watches between two looks at what the client asks.
const STEPS_MAX: usize = 64;
/// The id of responses that belong to no watch, or to all.
const NO_WATCH: i64 = -1;

/// A client's stream.
pub(super) struct Stream {
    service: Watches,
    asked: Asked,
    out: Outgoing,
    waker: Arc<Waker>,
    watches: BTreeMap<i64, Watch>,
    /// The feeds of their groups, and how many watches each has.
    feeds: BTreeMap<GroupId, (Arc<Feed>, usize)>,
    /// Memory of the watches.
    permit: Permit,
    limits: WatchLimits,
    next_id: i64,
    /// The watch that sent last.
    last: i64,
    monitor: Monitor,
    /// A progress request has arrived, and the revision that its answer must cover is not read yet.
    progress_requested: bool,
    /// That revision was read, and the answer waits until the watches have caught up.
    progress_due: bool,
    /// The next progress notifications, from when a watch has asked for them.
    notify_at: Option<Instant>,
}

/// What a client watches.
struct Watch {
    feed: Arc<Feed>,
    cursor: CursorId,
    /// While it reads from the store.
    scan: Option<Arc<Scan>>,
    wanted: Wanted,
    prev_kv: bool,
    fragment: bool,
    no_puts: bool,
    no_deletions: bool,
    progress_notify: bool,
    /// Whether it has had events since the last progress notifications.
    was_busy: bool,
    /// The [stamp](Feed::users) of the users that it was permitted by, if that is known.
    permitted: Option<u64>,
    /// Its part of the stream's permit.
    bytes: usize,
    /// Counts it against its tenant's limit.
    _slot: Option<Slot>,
}

/// Where a new watch begins.
struct Start {
    feed: Arc<Feed>,
    /// The stamp of the users that have permitted it, if that is known.
    permitted: Option<u64>,
    from: Answerer,
    revision: i64,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.feed.remove(self.cursor, self.prev_kv);
    }
}

impl Stream {
    pub(super) fn new(service: Watches, asked: Asked, out: Outgoing, permit: Permit) -> Self {
        Self {
            monitor: Monitor::new(&service.groups, &asked),
            limits: WatchLimits::new(asked.connection.as_ref().and_then(|it| it.limiter.clone())),
            service,
            asked,
            out,
            waker: Arc::default(),
            watches: BTreeMap::new(),
            feeds: BTreeMap::new(),
            permit,
            next_id: 0,
            last: i64::MIN,
            progress_requested: false,
            progress_due: false,
            notify_at: None,
        }
    }

    /// Runs until the client goes, or loses its tenant.
    pub(super) async fn run(mut self, requests: Streaming<pb::WatchRequest>) -> Result<(), Over> {
        let groups = Arc::clone(&self.service.groups);
        let why = tokio::select! {
            biased;
            why = groups.denied() => why,
            served = self.serve(requests) => return served,
        };
        // The client may never read its error.
        (self.watches, self.feeds) = Default::default();
        Err(self.out.end(&why).await)
    }

    async fn serve(&mut self, mut requests: Streaming<pb::WatchRequest>) -> Result<(), Over> {
        let (waker, mut look_at) = (Arc::clone(&self.waker), Instant::now() + monitor::INTERVAL);
        let mut asks_on = true;
        loop {
            tokio::select! {
                biased;
                () = self.out.closed() => return Ok(()),
                () = sleep_until(look_at) => {
                    look_at = Instant::now() + monitor::INTERVAL;
                    self.look().await?;
                }
                () = sleep_until(self.notify_at.unwrap_or(look_at)),
                    if self.notify_at.is_some() =>
                {
                    self.notify();
                }
                request = requests.message(), if asks_on => match request {
                    Ok(Some(request)) => self.request(request).await?,
                    // A client that has asked for everything may close its half.
                    Ok(None) => asks_on = false,
                    Err(status) => return Err(self.out.end(&status).await),
                },
                () = waker.woken() => self.send_woken().await?,
            }
            self.serve_progress().await?;
            self.out.flush().await?;
        }
    }

    async fn request(&mut self, request: pb::WatchRequest) -> Result<(), Over> {
        if !matches!(request.request_union, Some(RequestUnion::CancelRequest(_))) {
            self.out.unless_closed(self.limits.admit_request()).await?;
        }
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await?,
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id, 0, ""),
            Some(RequestUnion::ProgressRequest(_)) => self.progress_requested = true,
            None => {}
        }
        Ok(())
    }

    async fn create(&mut self, request: pb::WatchCreateRequest) -> Result<(), Over> {
        let mut now = (self.service.groups.answerer_without_group(), 0);
        let response = match self.try_create(request, &mut now).await {
            Ok(id) => header(now, id),
            // Clients try again when a stream ends so. A watch that is canceled they give up.
            Err(status) if ends_stream(&status) => {
                return Err(self.out.end(&status).await);
            }
            Err(status) => {
                let cancel_reason = status.message().to_owned();
                pb::WatchResponse { canceled: true, cancel_reason, ..header(now, NO_WATCH) }
            }
        };
        self.out.push(&pb::WatchResponse { created: true, ..response }, &[]);
        Ok(())
    }

    /// The new watch's id; `now` becomes who has made it, and at which revision. Source: etcd's
    /// `recvLoop` (`server/etcdserver/api/v3rpc/watch.go`).
    async fn try_create(
        &mut self,
        request: pb::WatchCreateRequest,
        now: &mut (Answerer, i64),
    ) -> Result<i64, Status> {
        // Copies: a part of the request would keep all that was read with it.
        let key = Bytes::copy_from_slice(if request.key.is_empty() { &[0] } else { &request.key });
        let wanted = Wanted { key, range_end: Bytes::copy_from_slice(&request.range_end) };
        let Start { feed, permitted, from, revision } =
            outlast_election(&self.asked, || self.start(&wanted)).await?;
        *now = (from, revision);
        if wanted.is_empty() {
            return Err(Status::invalid_argument("mvcc: watcher range is empty"));
        }
        // 2^63 is negative on the wire. Source: etcd-io/etcd#20693.
        if request.start_revision < 0 {
            return Err(error::of_service(KvError::Compacted));
        }
        let slot = self.limits.open()?;
        let id = self.choose_id(request.watch_id)?;
        let bytes = WATCH_BYTES + 2 * wanted.key.len() + wanted.range_end.len();
        self.permit.add_fairly(bytes).map_err(error::exceeded)?;
        let next = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        let has = |filter| request.filters.contains(&(filter as i32));
        let cursor = feed.add(&wanted, next, request.prev_kv, (Arc::clone(&self.waker), id));
        self.feeds.entry(feed.group).or_insert_with(|| (Arc::clone(&feed), 0)).1 += 1;
        if request.progress_notify {
            self.notify_at.get_or_insert_with(|| Instant::now() + self.service.progress_interval);
        }
        if Some(feed.users()) != permitted {
            self.waker.wake(id);
        }
        // From now on, so that what others read until its first step is kept for it.
        let scan =
            (next <= revision).then(|| self.service.feeds.scan(&feed, &wanted, request.prev_kv));
        let watch = Watch {
            feed,
            cursor,
            scan,
            wanted,
            prev_kv: request.prev_kv,
            fragment: request.fragment,
            no_puts: has(FilterType::Noput),
            no_deletions: has(FilterType::Nodelete),
            progress_notify: request.progress_notify,
            was_busy: false,
            permitted,
            bytes,
            _slot: slot,
        };
        self.watches.insert(id, watch);
        Ok(id)
    }

    /// The reads that precede a new watch.
    async fn start(&self, wanted: &Wanted) -> Result<Start, Status> {
        let Watches { groups, feeds, .. } = &self.service;
        // As in etcd, a watch needs no leader.
        let group = groups.admitted_group(&self.asked)?;
        // Before any read: a member that lags needs the leader for those, and may not reach it.
        groups.replicas().reject_if_lagging(group)?;
        let permitted = feeds.users(group);
        let acknowledged = self.may_begin(group, wanted).await?;
        let feed = feeds.of(groups, &self.asked, group).await?;
        // Not the feed's revision, which may be behind: a client has seen its own writes. A member
        // that lags answers without them, and it may begin or cease to lag during the read.
        groups.replicas().applies(group)?;
        let is_current = || !groups.handle.internal().router().has_detour(group);
        let (revision, from) =
            retry(&self.asked, || groups.revision(&self.asked, group, is_current())).await?;
        groups.replicas().applies(group)?;
        // A replica that has just lost its detour lacks the writes that took it.
        Ok(Start { feed, permitted, from, revision: revision.max(acknowledged) })
    }

    /// 0 leaves the choice to us.
    fn choose_id(&mut self, wanted: i64) -> Result<i64, Status> {
        if wanted != 0 {
            return if self.watches.contains_key(&wanted) {
                Err(Status::invalid_argument(
                    "mvcc: duplicate watch ID provided on the WatchStream",
                ))
            } else {
                Ok(wanted)
            };
        }
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Ok(self.next_id - 1)
    }

    /// Sends for watches that were woken, in turn. The client is heard again before all of them
    /// rest, which may be never.
    async fn send_woken(&mut self) -> Result<(), Over> {
        self.out.unless_closed(self.limits.admit_events()).await?;
        let _room = self.out.room().await?;
        for _ in 0..batch_size(1, STEPS_MAX) {
            let Some(id) = self.waker.take(self.last) else { return Ok(()) };
            self.last = id;
            let stepped = match (self.step(id).await, self.watches.get(&id)) {
                (Err(failed), Some(watch)) => Err(watch.feed.reason(failed).await),
                (stepped, _) => stepped,
            };
            match stepped {
                Ok(()) => {}
                // The node stops, or the group has stopped here: another member can go on.
                Err(status) if ends_stream(&status) => {
                    return Err(self.out.end(&status).await);
                }
                Err(status) => self.cancel(id, 0, status.message()),
            }
            if self.out.is_full() || self.out.is_starved() || self.limits.is_exhausted() {
                break;
            }
        }
        self.waker.go_on();
        Ok(())
    }

    /// One step of a watch. If there is more, it is woken again, behind the others.
    async fn step(&mut self, id: i64) -> Result<(), Status> {
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
        let mut events = Vec::new();
        let (step, mut users) = (watch.feed.step(watch.cursor, watch.prev_kv), watch.feed.users());
        let scan = watch.scan.take();
        let _reserved;
        let who = match step {
            Step::Rest => watch.feed.now(),
            Step::Ended(status) => return Err(status),
            Step::Recent { batches, from } => {
                let wants = |mark: &Mark| mark.revision >= from && watch.wants(mark);
                for batch in &batches {
                    batch.events.select(watch.prev_kv, wants, &mut events);
                }
                watch.feed.now()
            }
            Step::Store { from } => {
                let join = || self.service.feeds.scan(&watch.feed, &watch.wanted, watch.prev_kv);
                let scan = watch.scan.insert(scan.unwrap_or_else(join));
                self.limits.begin_replay();
                let read = scan.read(&self.service.groups, &watch.feed, from).await?;
                self.limits.end_replay(read.events.marks().len());
                if read.compact_revision > 0 {
                    self.cancel(id, read.compact_revision, "");
                    return Ok(());
                }
                let wants = |mark: &Mark| mark.revision >= from && watch.wants(mark);
                read.events.select(watch.prev_kv, wants, &mut events);
                // Many streams may have been admitted before any of them knew the size.
                let Some(permit) = self.out.reserve(&events) else {
                    self.waker.wake(id);
                    return Ok(());
                };
                _reserved = permit;
                if self.progress_requested || self.progress_due {
                    // A watch that is ahead of the window would get no answer.
                    watch.feed.reached(read.through).await;
                }
                watch.feed.sent(watch.cursor, read.through);
                users = read.users;
                (read.from, read.revision)
            }
        };
        // After the events were read, so by users that are no older than any of them.
        if Some(users) != watch.permitted {
            watch.may_go_on(&self.service.groups, &self.asked).await?;
            watch.permitted = Some(users);
        }
        if watch.feed.rests(watch.cursor) {
            watch.scan = None;
        } else {
            self.waker.wake(id);
        }
        self.limits.sent(&events);
        // All events of a revision go in one response, unless the client takes fragments.
        while watch.fragment
            && let Some(part) = first_part(&mut events)
        {
            self.out.push(&pb::WatchResponse { fragment: true, ..header(who, id) }, &part);
        }
        if !events.is_empty() {
            watch.was_busy = true;
            self.out.push(&header(who, id), &events);
        }
        Ok(())
    }

    fn cancel(&mut self, id: i64, compact_revision: i64, why: &str) {
        let Some(watch) = self.watches.remove(&id) else { return };
        self.permit.release(watch.bytes);
        self.feeds.retain(|group, (_, watches)| {
            *watches -= usize::from(*group == watch.feed.group);
            *watches > 0
        });
        // etcd names no revision beside the compact one.
        let (answerer, revision) = watch.feed.now();
        let head = header((answerer, if compact_revision > 0 { 0 } else { revision }), id);
        let cancel_reason = why.to_owned();
        let response =
            pb::WatchResponse { canceled: true, compact_revision, cancel_reason, ..head };
        self.out.push(&response, &[]);
    }

    /// Ends the stream if this node cannot serve it any more. One without watches depends on the
    /// default group.
    async fn look(&mut self) -> Result<(), Over> {
        let idle = self.feeds.is_empty().then(|| self.service.groups.group_of(&self.asked).ok());
        let fed = self.feeds.iter().filter(|(_, (feed, _))| !feed.is_ending());
        let groups = fed.map(|(group, _)| *group).chain(idle.flatten());
        match self.monitor.look(self.service.groups.replicas(), groups) {
            Ok(()) => Ok(()),
            Err(why) => Err(self.out.end(&why).await),
        }
    }
}

impl Watch {
    fn wants(&self, mark: &Mark) -> bool {
        let filtered = if mark.is_deletion { self.no_deletions } else { self.no_puts };
        !filtered && self.wanted.contains(&mark.key)
    }
}

/// Whether an error concerns the whole stream, and not one of its watches.
fn ends_stream(status: &Status) -> bool {
    status.code() == tonic::Code::Unavailable || error::is_denial(status)
}

/// Takes as much off the front as fits a message, if not all of it does.
fn first_part(events: &mut Vec<Bytes>) -> Option<Vec<Bytes>> {
    let mut bytes = 0;
    let fits = |part: &&Bytes| {
        bytes += part.len();
        bytes <= batch_size(32, error::MESSAGE_BYTES_MAX)
    };
    let count = events.iter().take_while(fits).count().max(1);
    (count < events.len()).then(|| {
        let rest = events.split_off(count);
        std::mem::replace(events, rest)
    })
}

fn header((answerer, revision): (Answerer, i64), watch_id: i64) -> pb::WatchResponse {
    pb::WatchResponse {
        header: answerer.header(revision),
        watch_id,
        ..pb::WatchResponse::default()
    }
}
