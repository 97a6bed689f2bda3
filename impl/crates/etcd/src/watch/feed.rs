//! A cache of a group's recent changes, read from the store once for all watches on this node.

use super::{
    super::{
        Etcd, answer,
        answer::Answerer,
        asked::{Asked, left},
        error::{self, Cause},
        shared::{Answered, query},
    },
    cursors::{CursorId, Cursors, Waker, Wanted},
    message::Events,
    remote,
    scan::{Scan, Scans},
};
use roadstead_base::{
    env::batch_size,
    flow::AtomicQuota,
    memory::{WATCH_CACHE_BYTES_MAX, WATCH_SCANS_BYTES_MAX},
};
use roadstead_kv::{ChangesRequest, ChangesResponse, NodeRequest, UsersVersion};
use roadstead_node::router::{Retry, Scope};
use roadstead_rt::time::{Instant, Interval};
use roadstead_shard::Trouble;
use roadstead_spec::{
    GroupId,
    watch::{Source, Window},
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};
use tokio::sync::Notify;
use tonic::Status;

/// Bytes of recent changes that one feed may keep, however many feeds there are.
const FEED_BYTES_MIN: usize = 64 << 10;
/// Memory of the batches that one step of a watch takes, and the rest of the last one. Most clients
/// refuse a response of more than 4 MiB.
const STEP_BYTES_MAX: usize = 512 << 10;
/// How long a replica that has stopped may take to report why.
const PAUSE: Duration = Duration::from_millis(20);

/// The feeds of the groups that are watched on this node.
#[derive(Debug)]
pub(in super::super) struct Feeds {
    all: Mutex<BTreeMap<GroupId, Weak<Feed>>>,
    /// Memory of the scans of all of them.
    scanned: AtomicQuota,
}

impl Default for Feeds {
    fn default() -> Self {
        Self { all: Mutex::default(), scanned: AtomicQuota::new(WATCH_SCANS_BYTES_MAX) }
    }
}

/// One group's.
#[derive(Debug)]
pub(super) struct Feed {
    pub(super) group: GroupId,
    /// For its reads: through any peer if this node had no member when the feed began.
    pub(super) asked: Asked,
    state: Mutex<State>,
    /// The window has moved, or the feed has ended.
    moved: Notify,
    scans: Scans,
}

#[derive(Debug)]
struct State {
    cursors: Cursors,
    window: Window,
    /// The changes in the window, and their memory.
    recent: VecDeque<Arc<Batch>>,
    recent_bytes: usize,
    /// Of the last answer.
    from: Answerer,
    /// The stamp of the users: of the moment of the newest change in the window, or of a later one.
    users: u64,
    /// The newest revision and stamp that came from another replica, until the local one has them.
    ahead: Option<(i64, u64)>,
    /// How many watches want to know what was there before.
    want_previous: usize,
    /// There will be no more, and the reason is being looked for.
    is_ending: bool,
    /// Why there will be no more.
    ended: Option<Status>,
}

/// Whole revisions, all of them from the end of the last batch to the end of this one.
#[derive(Debug)]
pub(super) struct Batch {
    through: i64,
    pub(super) events: Arc<Events>,
}

/// What a watch is to do next.
pub(super) enum Step {
    /// Nothing: it has seen everything.
    Rest,
    /// Send what it wants of these, from a revision on.
    Recent { batches: Vec<Arc<Batch>>, from: i64 },
    /// Read the store from this revision on.
    Store { from: i64 },
    /// End.
    Ended(Status),
}

impl Feeds {
    /// The feed of a group; it is there as long as somebody holds it.
    pub(super) async fn of(
        &self,
        etcd: &Etcd,
        asked: &Asked,
        group: GroupId,
    ) -> Result<Arc<Feed>, Status> {
        if let Some(feed) = self.known(group) {
            return Ok(feed);
        }
        let moved = etcd.0.handle.follow(group).await.ok_or_else(error::stopped)?;
        let anywhere = etcd.0.member(group).is_none();
        let scope = if anywhere { Scope::Proxy } else { Scope::Members };
        let asked = &Asked { scope, ..asked.clone() };
        let (revision, from) = retry(asked, || etcd.0.revision(asked, group, true)).await?;
        let users: UsersVersion =
            read(etcd, &asked.by_node(), group, NodeRequest::UsersVersion, true).await?.decode()?;
        let mut feeds = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        feeds.retain(|_, feed| feed.strong_count() > 0);
        if let Some(feed) = running(&feeds, group) {
            return Ok(feed); // another stream was faster
        }
        let state = State {
            cursors: Cursors::default(),
            window: Window::after(revision),
            recent_bytes: 0,
            recent: VecDeque::new(),
            from,
            users: users.stamp(),
            ahead: None,
            want_previous: 0,
            is_ending: false,
            ended: None,
        };
        let feed = Arc::new(Feed {
            group,
            asked: Asked { scope, require_leader: !anywhere, ..Asked::by_this_node() },
            state: Mutex::new(state),
            moved: Notify::new(),
            scans: Scans::default(),
        });
        feeds.insert(group, Arc::downgrade(&feed));
        if anywhere {
            roadstead_rt::spawn(remote::run(etcd.without_caller(), Arc::downgrade(&feed)));
        } else {
            roadstead_rt::spawn(run(etcd.without_caller(), Arc::downgrade(&feed), moved));
        }
        Ok(feed)
    }

    /// The [stamp](Feed::users) of a group's feed, if it has one and a stale read sees those users.
    pub(super) fn users(&self, group: GroupId) -> Option<u64> {
        let feed = self.known(group)?;
        let state = feed.lock();
        feed.is_local_in(&state).then_some(state.users)
    }

    /// The scan for a watch that is behind the window of its feed.
    pub(super) fn scan(&self, feed: &Feed, wanted: &Wanted, with_previous: bool) -> Arc<Scan> {
        feed.scans.join((wanted.clone(), with_previous), self.scanned.account())
    }

    fn known(&self, group: GroupId) -> Option<Arc<Feed>> {
        let feeds = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        running(&feeds, group)
    }

    /// Bytes that each feed may keep.
    fn share(&self) -> usize {
        let feeds = self.all.lock().unwrap_or_else(PoisonError::into_inner).len();
        batch_size(512, (WATCH_CACHE_BYTES_MAX / feeds.max(1)).max(FEED_BYTES_MIN))
    }
}

fn running(feeds: &BTreeMap<GroupId, Weak<Feed>>, group: GroupId) -> Option<Arc<Feed>> {
    feeds.get(&group).and_then(Weak::upgrade).filter(|feed| feed.lock().ended.is_none())
}

/// Reads on whenever the group has applied something, until nobody watches it any more.
async fn run(
    etcd: Etcd,
    feed: Weak<Feed>,
    mut moved: tokio::sync::watch::Receiver<roadstead_spec::Index>,
) {
    let asked = &Asked::by_this_node();
    let mut stopped = moved.clone();
    let follow = async {
        let mut checks = Interval::new(Instant::now(), remote::CHECK_INTERVAL);
        loop {
            let Some(held) = feed.upgrade() else { return };
            match held.read_on(&etcd, true).await {
                Ok(newest) if held.now().1 < newest => continue,
                Ok(_) => {}
                Err(refused) => return held.end(refused),
            }
            drop(held);
            tokio::select! {
                biased;
                changed = moved.changed() => if changed.is_err() {
                    return std::future::pending().await;
                },
                () = remote::while_cut_off(&etcd, &feed, &mut checks) => return,
            }
        }
    };
    tokio::select! {
        biased;
        _ = stopped.wait_for(|_| false) => {}
        () = follow => return,
    }
    // If only this member has gone, clients resume at another. If the group is deleted or begins
    // again, its revisions may be those of another history.
    let Some(feed) = feed.upgrade() else { return };
    feed.lock().is_ending = true;
    roadstead_rt::time::sleep(PAUSE).await;
    let probe = query(NodeRequest::UsersVersion.encode(), true);
    let refused = etcd.0.ask(asked, feed.group, probe).await.err();
    let trouble = etcd.0.handle.condition(feed.group).and_then(|condition| condition.trouble);
    let goes_on_elsewhere = |why: &Status| {
        matches!(trouble, Some(Trouble::Removed | Trouble::Failed | Trouble::NuRaft))
            || error::has_stopped(why)
            // A tenant's group is never founded again, so its replica has moved.
            || (etcd.0.is_tenant() && error::is_absent(why))
    };
    let another_history = || etcd.0.redact(error::another_history(feed.group));
    feed.end(refused.filter(goes_on_elsewhere).unwrap_or_else(another_history));
}

fn is_busy(status: &Status) -> bool {
    matches!(Cause::of(status), Some(Cause::Overloaded | Cause::TimedOut | Cause::Restoring))
}

/// Repeats a read of this member's store while the member is too busy for it, or is being
/// restored. Clients give up a watch that is canceled.
pub(super) async fn retry<T, F>(asked: &Asked, read: impl Fn() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let mut retry = Retry::within(asked.deadline.map_or(Duration::MAX, left));
    loop {
        match read().await {
            Err(status) if is_busy(&status) && retry.pause().await => {}
            outcome => return outcome,
        }
    }
}

impl Feed {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Who answers, with the newest revision that was read.
    pub(super) fn now(&self) -> (Answerer, i64) {
        let state = self.lock();
        (state.from, state.window.through)
    }

    /// Whether the feed ends its watches itself, with a reason of its own.
    pub(super) fn is_ending(&self) -> bool {
        self.lock().is_ending
    }

    /// Why a watch ends whose step has failed. If the group has gone meanwhile, the feed finds out
    /// whether clients may resume.
    pub(super) async fn reason(&self, failed: Status) -> Status {
        if self.is_ending() {
            self.reached(i64::MAX).await;
        }
        self.lock().ended.clone().unwrap_or(failed)
    }

    /// A number that changes with the users, and with a tenant's policy. All watches are woken then.
    pub(super) fn users(&self) -> u64 {
        self.lock().users
    }

    /// Adds a watch from a revision on.
    pub(super) fn add(
        &self,
        wanted: &Wanted,
        start: i64,
        with_previous: bool,
        stream: (Arc<Waker>, i64),
    ) -> CursorId {
        let mut state = self.lock();
        state.want_previous += usize::from(with_previous);
        state.cursors.add(wanted, start, stream)
    }

    pub(super) fn remove(&self, cursor: CursorId, with_previous: bool) {
        let mut state = self.lock();
        state.want_previous -= usize::from(with_previous);
        state.cursors.remove(cursor);
    }

    /// What a watch that was woken does next. It has sent what it got before.
    pub(super) fn step(&self, cursor: CursorId, with_previous: bool) -> Step {
        let state = &mut *self.lock();
        let from = match state.cursors.poll(cursor, state.window) {
            None => return state.ended.clone().map_or(Step::Rest, Step::Ended),
            Some(Source::Store(from)) => return Step::Store { from },
            Some(Source::Window(from)) => from,
        };
        let batches = state.batches(from);
        if with_previous && batches.iter().any(|batch| !batch.events.has_previous()) {
            return Step::Store { from };
        }
        let through = batches.last().map_or(state.window.through, |last| last.through);
        state.cursors.sent(cursor, through);
        Step::Recent { batches, from }
    }

    /// The watch has got everything up to this revision from the store.
    pub(super) fn sent(&self, cursor: CursorId, through: i64) {
        self.lock().cursors.sent(cursor, through);
    }

    /// Whether the watch needs no further step until it is woken.
    pub(super) fn rests(&self, cursor: CursorId) -> bool {
        let state = &mut *self.lock();
        state.cursors.poll(cursor, state.window).is_none() && state.ended.is_none()
    }

    /// Who answers, and the revision of a progress notification, if the watch may have one.
    pub(super) fn progress(&self, cursor: CursorId) -> Option<(Answerer, i64)> {
        let state = self.lock();
        Some((state.from, state.cursors.progress(cursor, state.window)?))
    }

    /// Waits until a revision of this member's store was read, or never will be.
    pub(super) async fn reached(&self, revision: i64) {
        let is_behind = |state: &State| state.window.through < revision && state.ended.is_none();
        loop {
            let moved = self.moved.notified();
            if !is_behind(&self.lock()) {
                return;
            }
            moved.await;
        }
    }

    /// Whether a stale read sees all changes and users that watches have been given.
    pub(super) fn is_local(&self) -> bool {
        self.is_local_in(&self.lock())
    }

    /// A node without a replica can get one at any time, and that one starts out behind.
    fn is_local_in(&self, state: &State) -> bool {
        self.asked.scope == Scope::Members && state.ahead.is_none()
    }

    /// The next revision to read, and whether previous values are wanted.
    pub(super) fn next(&self) -> (i64, bool) {
        let state = self.lock();
        (state.window.through + 1, state.want_previous > 0)
    }

    /// Reads changes for a watch that is behind the window.
    pub(super) async fn changes(
        &self,
        etcd: &Etcd,
        wanted: &Wanted,
        (from, prev_kv): (i64, bool),
    ) -> Result<Changes, Status> {
        let Wanted { key, range_end } = wanted.clone();
        let request = ChangesRequest { key, range_end, from, prev_kv };
        let (through, serializable) = {
            let state = self.lock();
            (state.window.through, state.ahead.is_none())
        };
        let changes = self.fetch(etcd, request, serializable).await?;
        // A new replica has answered, so the feed is about to end. Its answer would move the watch
        // back to events that the client has seen.
        if changes.revision < through {
            return Err(etcd.0.redact(remote::has_moved_here(self.group)));
        }
        Ok(changes)
    }

    async fn fetch(
        &self,
        etcd: &Etcd,
        request: ChangesRequest,
        serializable: bool,
    ) -> Result<Changes, Status> {
        let (prev_kv, request) = (request.prev_kv, NodeRequest::Changes(request));
        let answered = read(etcd, &self.asked, self.group, request, serializable).await?;
        if serializable {
            Changes::decode(&answered, prev_kv)
        } else {
            self.received(&answered, prev_kv)
        }
    }

    /// Decodes changes that may come from another replica.
    pub(super) fn received(&self, answered: &Answered, prev_kv: bool) -> Result<Changes, Status> {
        let (changes, mut state) = (Changes::decode(answered, prev_kv)?, self.lock());
        if self.asked.scope == Scope::Members
            && state.ahead.is_none_or(|(revision, _)| revision <= changes.revision)
        {
            state.ahead = Some((changes.revision, changes.users));
        }
        Ok(changes)
    }

    /// Reads what is new, or some of it. Returns the group's newest revision.
    pub(super) async fn read_on(&self, etcd: &Etcd, serializable: bool) -> Result<i64, Status> {
        let (from, prev_kv) = self.next();
        let changes =
            self.fetch(etcd, ChangesRequest::following(from, prev_kv), serializable).await?;
        let newest = changes.revision;
        if serializable {
            self.lock().ahead.take_if(|it| it.0 < newest || *it == (newest, changes.users));
        }
        // A replica that is still behind the window has older users than the events in it.
        if !serializable || self.is_local() || self.now().1 < newest {
            self.advance(etcd, changes);
        }
        Ok(newest)
    }

    /// Moves the window over changes that begin at its end.
    pub(super) fn advance(&self, etcd: &Etcd, changes: Changes) {
        let (newest, share) = (changes.revision, etcd.0.feeds.share());
        let state = &mut *self.lock();
        state.from = changes.from;
        if std::mem::replace(&mut state.users, changes.users) != changes.users {
            state.cursors.wake_all();
        }
        if changes.compact_revision > 0 {
            state.skip(newest);
        } else if changes.through > state.window.through {
            state.push(Batch { through: changes.through, events: changes.events }, share);
        }
        state.cursors.moved(state.window);
        self.moved.notify_waiters();
    }

    /// Nothing more will come: the group is not here any more, or the node ends.
    pub(super) fn end(&self, why: Status) {
        let mut state = self.lock();
        state.ended = Some(why);
        state.cursors.wake_all();
        self.moved.notify_waiters();
    }
}

impl State {
    /// The batches of one step, from the one with this revision on.
    fn batches(&self, from: i64) -> Vec<Arc<Batch>> {
        let first = self.recent.partition_point(|batch| batch.through < from);
        let mut bytes = 0;
        let fits = |batch: &&Arc<Batch>| {
            let before = bytes;
            bytes += batch.bytes();
            before < batch_size(128, STEP_BYTES_MAX)
        };
        self.recent.range(first..).take_while(fits).cloned().collect()
    }

    /// Adds a batch, and gives up the oldest beyond so many bytes: the new one, too, or each idle
    /// group would keep its last change, however large.
    fn push(&mut self, batch: Batch, bytes_max: usize) {
        for mark in batch.events.marks() {
            self.cursors.changed(&Wanted::one(mark.key.clone()), mark.revision);
        }
        self.window.through = batch.through;
        self.recent_bytes += batch.bytes();
        self.recent.push_back(Arc::new(batch));
        while self.recent_bytes > bytes_max
            && let Some(oldest) = self.recent.pop_front()
        {
            self.recent_bytes -= oldest.bytes();
            self.window.since = oldest.through;
        }
    }

    /// What comes next was compacted, or a snapshot has replaced the data. Each watch learns from
    /// the store whether it has missed something.
    fn skip(&mut self, to: i64) {
        self.cursors.changed(&Wanted::all(), self.window.through + 1);
        (self.window, self.recent, self.recent_bytes) = (Window::after(to), VecDeque::new(), 0);
    }
}

impl Batch {
    fn bytes(&self) -> usize {
        size_of::<Self>() + size_of::<Events>() + self.events.bytes()
    }
}

async fn read(
    etcd: &Etcd,
    asked: &Asked,
    group: GroupId,
    request: NodeRequest,
    serializable: bool,
) -> Result<Answered, Status> {
    let query = query(request.encode(), serializable);
    retry(asked, || etcd.0.ask(asked, group, query.clone())).await
}

/// Changes as the store has them.
pub(super) struct Changes {
    pub(super) from: Answerer,
    pub(super) revision: i64,
    pub(super) through: i64,
    pub(super) compact_revision: i64,
    /// The stamp of the users when they were read.
    pub(super) users: u64,
    pub(super) events: Arc<Events>,
}

impl Changes {
    fn decode(answered: &Answered, prev_kv: bool) -> Result<Self, Status> {
        let (users, response): (u64, ChangesResponse<&[u8]>) = answered.decode()?;
        let ChangesResponse { revision, through, compact_revision, changes } = response;
        let events = changes.into_iter().map(|change| answer::event(change, &answered.bytes));
        Ok(Self {
            from: answered.from,
            revision,
            through,
            compact_revision,
            users,
            events: Arc::new(Events::new(events, prev_kv)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_beyond_the_share_is_left_to_the_store() {
        let mut state = State {
            cursors: Cursors::default(),
            window: Window::after(1),
            recent: VecDeque::new(),
            recent_bytes: 0,
            from: Answerer { cluster_id: 1, member_id: 1, raft_term: 1 },
            users: 0,
            ahead: None,
            want_previous: 0,
            is_ending: false,
            ended: None,
        };
        let batch = |through| Batch { through, events: Events::new([].into_iter(), false).into() };
        let bytes = batch(0).bytes();
        state.push(batch(2), bytes);
        assert_eq!((state.recent.len(), state.window.since), (1, 1));
        state.push(batch(3), bytes - 1);
        assert_eq!(
            (state.recent.len(), state.recent_bytes, state.window),
            (0, 0, Window::after(3))
        );
    }
}
