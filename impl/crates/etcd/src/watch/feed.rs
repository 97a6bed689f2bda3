//! A cache of a group's recent changes, read from the store once for all watches on this node.

use super::{
    super::{
        answer::Answerer,
        asked::Asked,
        error::Cause,
        groups::{Answered, Groups},
        monitor::outlast_election,
    },
    changes::{Changes, read},
    cursors::{CursorId, Cursors, Waker, Wanted},
    feeds::{Feeder, Feeds},
    message::Events,
    remote,
    scan::Scans,
};
use parking_lot::Mutex;
use roadstead_env::batch_size;
use roadstead_kv::{ChangesRequest, KvError, NodeRequest};
use roadstead_node::router::Scope;
use roadstead_spec::{
    GroupId,
    watch::{Source, Window},
};
use std::{collections::VecDeque, sync::Arc};
use tokio::sync::Notify;
use tonic::Status;

/// Memory of the batches that one step of a watch takes, and the rest of the last one. Most clients
/// refuse a response of more than 4 MiB.
const STEP_BYTES_MAX: usize = 512 << 10;

/// The recent changes of one group, and the cursors of its watches.
#[derive(Debug)]
pub(super) struct Feed {
    pub(super) group: GroupId,
    /// For its reads: through any peer if this node had no member when the feed began.
    pub(super) asked: Asked,
    state: Mutex<State>,
    /// The window has moved, or the feed has ended.
    moved: Notify,
    pub(super) scans: Scans,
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

impl Feed {
    /// A feed whose window begins after `revision`.
    pub(super) fn new(
        group: GroupId,
        scope: Scope,
        (revision, from): (i64, Answerer),
        users: u64,
    ) -> Self {
        let require_leader = scope == Scope::Members;
        Self {
            group,
            asked: Asked { scope, require_leader, ..Asked::by_this_node() },
            state: Mutex::new(State::new(revision, from, users)),
            moved: Notify::new(),
            scans: Scans::default(),
        }
    }

    /// Who answers, with the newest revision that was read.
    pub(super) fn now(&self) -> (Answerer, i64) {
        let state = self.state.lock();
        (state.from, state.window.through)
    }

    /// Whether the feed ends its watches itself, with a reason of its own.
    pub(super) fn is_ending(&self) -> bool {
        self.state.lock().is_ending
    }

    /// Makes failed watches wait for the reason that [`Self::end`] will give.
    pub(super) fn begin_ending(&self) {
        self.state.lock().is_ending = true;
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.lock().ended.is_some()
    }

    /// Why a watch ends whose step has failed. If the group has gone meanwhile, the feed finds out
    /// whether clients may resume.
    pub(super) async fn reason(&self, failed: Status) -> Status {
        if self.is_ending() {
            self.reached(i64::MAX).await;
        }
        self.state.lock().ended.clone().unwrap_or(failed)
    }

    /// A number that changes with the users, and with a tenant's policy. All watches are woken then.
    pub(super) fn users(&self) -> u64 {
        self.state.lock().users
    }

    /// Adds a watch from a revision on.
    pub(super) fn add(
        &self,
        wanted: &Wanted,
        start: i64,
        with_previous: bool,
        stream: (Arc<Waker>, i64),
    ) -> CursorId {
        let mut state = self.state.lock();
        state.want_previous += usize::from(with_previous);
        state.cursors.add(wanted, start, stream)
    }

    pub(super) fn remove(&self, cursor: CursorId, with_previous: bool) {
        let mut state = self.state.lock();
        state.want_previous -= usize::from(with_previous);
        state.cursors.remove(cursor);
    }

    /// What a watch that was woken does next. It has sent what it got before.
    pub(super) fn step(&self, cursor: CursorId, with_previous: bool) -> Step {
        let state = &mut *self.state.lock();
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
        self.state.lock().cursors.sent(cursor, through);
    }

    /// Whether the watch needs no further step until it is woken.
    pub(super) fn rests(&self, cursor: CursorId) -> bool {
        let state = &mut *self.state.lock();
        state.cursors.poll(cursor, state.window).is_none() && state.ended.is_none()
    }

    /// Who answers, and the revision of a progress notification, if the watch may have one.
    pub(super) fn progress(&self, cursor: CursorId) -> Option<(Answerer, i64)> {
        let state = self.state.lock();
        Some((state.from, state.cursors.progress(cursor, state.window)?))
    }

    /// Waits until a revision of this member's store was read, or never will be.
    pub(super) async fn reached(&self, revision: i64) {
        let is_behind = |state: &State| state.window.through < revision && state.ended.is_none();
        loop {
            let moved = self.moved.notified();
            if !is_behind(&self.state.lock()) {
                return;
            }
            moved.await;
        }
    }

    /// Whether a stale read sees all changes and users that watches have been given.
    pub(super) fn is_local(&self) -> bool {
        self.local_users().is_some()
    }

    /// The [stamp](Self::users) of the users, if the feed [is local](Self::is_local). That of a node
    /// without a replica never is: the node can get one at any time, and it starts out behind.
    pub(super) fn local_users(&self) -> Option<u64> {
        let state = self.state.lock();
        (self.asked.scope == Scope::Members && state.ahead.is_none()).then_some(state.users)
    }

    /// The next revision to read, and whether previous values are wanted.
    pub(super) fn next(&self) -> (i64, bool) {
        let state = self.state.lock();
        (state.window.through + 1, state.want_previous > 0)
    }

    /// Reads changes for a watch that is behind the window.
    pub(super) async fn changes(
        &self,
        groups: &Groups,
        wanted: &Wanted,
        (from, prev_kv): (i64, bool),
    ) -> Result<Changes, Status> {
        let Wanted { key, range_end } = wanted.clone();
        let request = ChangesRequest { key, range_end, from, prev_kv };
        let (through, serializable) = {
            let state = self.state.lock();
            (state.window.through, state.ahead.is_none())
        };
        let fetch = || self.fetch(groups, request.clone(), serializable);
        let changes = match outlast_election(&self.asked, fetch).await {
            Err(why) if prev_kv && is_too_large(&why) => {
                return Err(Status::resource_exhausted(
                    "roadstead: the previous values of one revision are too large to send; watch \
                     fewer keys, or without prev_kv",
                ));
            }
            changes => changes?,
        };
        // A new replica has answered, so the feed is about to end. Its answer would move the watch
        // back to events that the client has seen.
        if changes.revision < through {
            return Err(groups.replicas().redact(remote::has_moved_here(self.group)));
        }
        Ok(changes)
    }

    async fn fetch(
        &self,
        groups: &Groups,
        request: ChangesRequest,
        serializable: bool,
    ) -> Result<Changes, Status> {
        let (prev_kv, request) = (request.prev_kv, NodeRequest::Changes(request));
        let answered = read(groups, &self.asked, self.group, request, serializable).await?;
        if serializable {
            Changes::decode(&answered, prev_kv)
        } else {
            self.received(&answered, prev_kv)
        }
    }

    /// Decodes changes that may come from another replica.
    pub(super) fn received(&self, answered: &Answered, prev_kv: bool) -> Result<Changes, Status> {
        let (changes, mut state) = (Changes::decode(answered, prev_kv)?, self.state.lock());
        if self.asked.scope == Scope::Members
            && state.ahead.is_none_or(|(revision, _)| revision <= changes.revision)
        {
            state.ahead = Some((changes.revision, changes.users));
        }
        Ok(changes)
    }

    /// Reads what is new, or some of it. Returns the group's newest revision.
    pub(super) async fn read_on(&self, feeder: &Feeder, serializable: bool) -> Result<i64, Status> {
        let Feeder { groups, feeds } = feeder;
        let (from, prev_kv) = self.next();
        let fetch =
            |prev_kv| self.fetch(groups, ChangesRequest::following(from, prev_kv), serializable);
        let changes = match fetch(prev_kv).await {
            // Each watch that wants previous values then reads those of its own keys.
            Err(why) if prev_kv && is_too_large(&why) => Box::pin(fetch(false)).await?,
            changes => changes?,
        };
        let newest = changes.revision;
        if serializable {
            self.state.lock().ahead.take_if(|it| it.0 < newest || *it == (newest, changes.users));
        }
        // A replica that is still behind the window has older users than the events in it.
        if !serializable || self.is_local() || self.now().1 < newest {
            self.advance(feeds, changes);
        }
        Ok(newest)
    }

    /// Moves the window over changes that begin at its end.
    pub(super) fn advance(&self, feeds: &Feeds, changes: Changes) {
        let (newest, share) = (changes.revision, feeds.share());
        let state = &mut *self.state.lock();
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
        let mut state = self.state.lock();
        state.ended = Some(why);
        state.cursors.wake_all();
        self.moved.notify_waiters();
    }
}

fn is_too_large(why: &Status) -> bool {
    Cause::of(why) == Some(Cause::Service(KvError::AnswerTooLarge))
}

impl State {
    fn new(revision: i64, from: Answerer, users: u64) -> Self {
        Self {
            cursors: Cursors::default(),
            window: Window::after(revision),
            recent: VecDeque::new(),
            recent_bytes: 0,
            from,
            users,
            ahead: None,
            want_previous: 0,
            is_ending: false,
            ended: None,
        }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    const FROM: Answerer = Answerer { cluster_id: 1, member_id: 1, raft_term: 1 };

    #[test]
    fn a_proxied_feed_never_trusts_local_users() {
        let feed = |scope| Feed::new(GroupId::new(1).unwrap(), scope, (1, FROM), 7);
        assert_eq!(feed(Scope::Members).local_users(), Some(7));
        assert_eq!(feed(Scope::Proxy).local_users(), None);
    }

    #[test]
    fn a_batch_beyond_the_share_is_left_to_the_store() {
        let mut state = State::new(1, FROM, 0);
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
