//! Background jobs: long queries, large applies, and all work of slow state machines run on other
//! threads so that other groups do not wait for them.
//!
//! The group moves to that thread with its machine, so that nothing changes what it reads. Only its
//! own jobs wait meanwhile. Its writes come back with it and are committed here.

#[cfg(test)]
mod tests;

use crate::{
    SLOW_THREADS, TURN_COST_MAX,
    external::{Pulse, Watchdog},
    group::{Buffers, Called, Group, Query, answer},
    host::Applier,
    ids::{GroupKey, StateEpoch, TransferId},
    job::{Done, Outcome, Work},
};
use roadstead_base::{
    engine::{Batch, Engine},
    env::{Instant, batch_size},
    flow::FairQueue,
};
use roadstead_spec::EntryId;
use roadstead_store::prefix::Local;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Threads for long queries. A group is on one at a time, so it cannot keep the others waiting.
pub(super) const READER_THREADS: usize = 2;
/// Databases that are called at once. They may wait for a disk, so there are more than cores.
const DATABASE_THREADS: usize = 8;
/// Queries that a slow group answers before it applies again.
const QUERIES_MAX: usize = 16;
/// How long a slow group answers, and then applies, before others get its thread. A query or a
/// command that has begun runs to its end.
pub(super) const SLICE: Duration = Duration::from_millis(10);
/// Queries that wait in a slow group, and again among its held jobs; further ones are refused.
const WAITING_QUERIES_MAX: usize = 1024;
/// A query that has waited so long for a thread is refused: its client has probably gone.
const QUERY_AGE_MAX: Duration = Duration::from_secs(10);

/// The threads that a group is lent to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pool {
    LongQueries,
    SlowMachines,
    /// For a group that is not slow, and has much to apply.
    Machines,
    /// For a group with a database of its own.
    Databases,
}

#[derive(Default)]
pub(super) struct Background {
    /// Whether anybody calls [`Applier::background_job`]. If not, the applier does all work.
    pub(super) has_threads: bool,
    /// Threads of [`Pool::Machines`]. Without any, the applier does their work.
    pub(super) machine_threads: usize,
    /// Threads of [`Pool::LongQueries`].
    pub(super) reader_threads: usize,
    pub(super) away: BTreeMap<Local, Away>,
    /// Jobs that wait until their group comes back the next time.
    pub(super) held: BTreeMap<Local, Held>,
    /// Slow groups that have something to do.
    waiting: FairQueue<Local>,
    /// The same for groups with databases.
    databases: FairQueue<Local>,
    /// Jobs of databases that were given up. Each has kept its thread.
    pub(super) hanging: usize,
    /// Other groups that have much to apply.
    pub(super) loaded: FairQueue<Local>,
    /// To be picked up.
    pub(super) ready: Vec<BackgroundJob>,
}

#[derive(Default)]
pub(super) struct Held {
    /// Each with the time at which the applier got it.
    pub(super) jobs: Vec<(GroupKey, Work, Duration)>,
    /// How many of them are queries of a slow group.
    queries: usize,
}

/// What checkpoints must know of a group that is on another thread; see [`Group`].
pub(super) struct Away {
    pub(super) key: GroupKey,
    pub(super) applied: EntryId,
    pub(super) durable: EntryId,
    pub(super) reported: EntryId,
    /// Snapshots that became durable meanwhile.
    pub(super) staged: Vec<(GroupKey, TransferId, StateEpoch)>,
    pool: Pool,
    /// For a group with a database.
    pub(super) watchdog: Option<Watchdog>,
}

impl Background {
    /// A slow group has something to do.
    pub(super) fn wake(&mut self, group: &Group) {
        let pool = if group.pulse.is_some() { Pool::Databases } else { Pool::SlowMachines };
        self.queue(pool).wake(group.key.local);
    }

    fn queue(&mut self, pool: Pool) -> &mut FairQueue<Local> {
        if pool == Pool::Databases { &mut self.databases } else { &mut self.waiting }
    }

    /// Whether some slow group waits for a thread.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.databases.is_empty()
    }

    pub(super) fn watchdog_due(&self) -> Option<Duration> {
        self.away.values().filter_map(|away| away.watchdog.as_ref()).map(Watchdog::due).min()
    }

    /// The threads that databases need just now, and have lost.
    pub(super) fn database_threads(&self) -> usize {
        self.lent_to(Pool::Databases) + self.hanging
    }

    /// The watchdogs of the databases that are on other threads.
    pub(super) fn take_watchdogs(&mut self) -> Vec<Watchdog> {
        self.away.values_mut().filter_map(|away| away.watchdog.take()).collect()
    }

    /// Whether a group works on other threads.
    pub(super) fn takes(&self, group: &Group) -> bool {
        self.has_threads && group.is_slow
    }

    /// Whether a thread for long queries of other groups has nothing to do.
    pub(super) fn is_reader_free(&self) -> bool {
        self.lent_to(Pool::LongQueries) < self.reader_threads
    }

    /// Whether a group is on one of those threads.
    pub(super) fn is_reading(&self, local: Local) -> bool {
        self.away.get(&local).is_some_and(|away| away.pool == Pool::LongQueries)
    }

    fn lent_to(&self, pool: Pool) -> usize {
        self.away.values().filter(|away| away.pool == pool).count()
    }
}

/// A group with what it has to do.
pub(super) struct BackgroundJob {
    pub(super) pool: Pool,
    group: Box<Group>,
    /// A long query of a group that is not slow.
    long: Option<Query>,
    /// How many of its own queries a slow group may answer.
    room: usize,
    engine: Arc<dyn Engine>,
    traced: bool,
}

/// A [`BackgroundJob`] that is done.
pub(super) struct Returned {
    pub(super) group: Box<Group>,
    pub(super) called: Option<Called>,
    pub(super) batch: Batch,
    pub(super) done: Vec<Done>,
}

impl BackgroundJob {
    pub(super) fn pulse(&self) -> Option<Arc<Pulse>> {
        self.group.pulse.as_ref().map(|(pulse, _)| Arc::clone(pulse))
    }

    /// Queries come first: they read only what is committed.
    pub(super) fn run(self, slice: Duration) -> Returned {
        let Self { mut group, long, room, engine, traced, pool } = self;
        let mut batch = Batch::default();
        let called = group.call.take().map(|call| group.call(*call, &*engine, &mut batch));
        let mut done = Vec::from_iter(long.map(|it| answer(&mut group, &it, &*engine)));
        let until = Instant::now() + slice;
        while done.len() < room
            && let Some(query) = group.next_query()
        {
            done.push(answer(&mut group, &query, &*engine));
            if Instant::now() >= until {
                break;
            }
        }
        if group.is_busy() && group.is_slow && pool != Pool::Databases {
            group.apply_until(Instant::now() + slice, traced, &*engine, &mut batch, &mut done);
        } else if group.is_busy() {
            let mut buffers = Buffers::default();
            buffers.traced = traced;
            group.apply(
                batch_size(2048, TURN_COST_MAX),
                &*engine,
                &mut buffers,
                &mut batch,
                &mut done,
            );
        }
        Returned { group, called, batch, done }
    }
}

impl Applier {
    /// Whether a query has waited for too long.
    pub(super) fn is_expired(&self, since: Duration) -> bool {
        self.now >= since + QUERY_AGE_MAX
    }

    /// Whether a job must wait: behind others, for its group, or for what a slow group has left to
    /// do, which the job would otherwise have done here.
    pub(super) fn must_wait(&self, local: Local, work: &Work) -> bool {
        let held = self.background.held.get(&local);
        let slow = || self.groups.get(&local).filter(|group| self.background.takes(group));
        match work {
            // A view that is open needs nothing of its group.
            Work::SnapshotRead { transfer: view, .. } | Work::SnapshotClose { transfer: view } => {
                let mut jobs = held.into_iter().flat_map(|held| &held.jobs);
                jobs.any(
                    |it| matches!(it.1, Work::SnapshotOpen { transfer, .. } if transfer == *view),
                )
            }
            _ if held.is_some() || self.background.away.contains_key(&local) => true,
            _ if slow().is_some_and(|group| group.call.is_some()) => true,
            Work::SnapshotOpen { .. }
            | Work::Export(_)
            | Work::Install { .. }
            | Work::Digest(_)
            | Work::MarkCorrupt { .. } => slow().is_some_and(|group| group.is_busy()),
            Work::Open { .. } | Work::Close | Work::Destroy => {
                slow().is_some_and(|group| group.is_busy() || !group.queries.is_empty())
            }
            _ => false,
        }
    }

    /// Keeps a job until its group comes back the next time.
    pub(super) fn hold(&mut self, key: GroupKey, work: Work, since: Duration) {
        let away = self.background.away.get(&key.local);
        let away =
            away.map(|it| (matches!(it.pool, Pool::SlowMachines | Pool::Databases), it.applied));
        let group = away.or_else(|| self.groups.get(&key.local).map(|it| (it.is_slow, it.applied)));
        let is_expired = self.is_expired(since);
        let held = self.background.held.entry(key.local).or_default();
        if let (&Work::Query { id, .. }, Some((true, applied))) = (&work, group) {
            if is_expired || held.queries >= WAITING_QUERIES_MAX {
                return self.answer(key, Outcome::Behind { id, applied });
            }
            held.queries += 1;
        }
        held.jobs.push((key, work, since));
    }

    /// Queues a query. A slow group keeps its own, so that none is ever answered on this thread.
    pub(super) fn queue_query(&mut self, query: Query) {
        let (key, is_expired) = (query.group, self.is_expired(query.since));
        match self
            .groups
            .get_mut(&key.local)
            .filter(|it| it.key == key && self.background.takes(it))
        {
            None => self.queries.push(query),
            Some(group) if is_expired || group.queries.len() >= WAITING_QUERIES_MAX => {
                let applied = group.applied;
                self.answer(key, Outcome::Behind { id: query.id, applied });
            }
            Some(group) => {
                group.queries.push_back(query);
                self.background.wake(group);
            }
        }
    }

    /// Starts background jobs for slow groups, round robin, while threads are free.
    pub(super) fn lend_slow(&mut self) {
        self.lend_to(Pool::SlowMachines, SLOW_THREADS);
        self.lend_to(Pool::Databases, DATABASE_THREADS);
    }

    fn lend_to(&mut self, pool: Pool, threads: usize) {
        for _ in 0..self.background.queue(pool).order().len() {
            if self.background.lent_to(pool) >= threads {
                return;
            }
            let Some(local) = self.background.queue(pool).pop() else { return };
            let Some(group) = self.groups.get(&local) else { continue };
            let may_ask = !group.queries.is_empty() && self.queries.answer_room > 0;
            if group.is_busy() || group.call.is_some() || may_ask {
                self.lend(local, pool, None);
            } else if !group.queries.is_empty() {
                self.background.wake(group);
            }
        }
    }

    /// The same for other groups that have much to apply.
    pub(super) fn lend_loaded(&mut self) {
        while self.background.lent_to(Pool::Machines) < self.background.machine_threads
            && let Some(local) = self.background.loaded.pop()
        {
            if self.groups.get(&local).is_some_and(|group| group.is_busy() && !group.is_slow) {
                self.lend(local, Pool::Machines, None);
            }
        }
    }

    /// Moves a group into a background job. All that it has applied must be committed.
    pub(super) fn lend(&mut self, local: Local, pool: Pool, long: Option<Query>) {
        // If it is not here any more, that is the answer.
        let Some(mut group) = self.groups.remove(&local) else {
            return long.iter().for_each(|query| self.ask(query));
        };
        // Its return lists it again. Listed twice, it would apply two slices before one commit, and
        // the second would not see the writes of the first.
        self.busy.retain(|busy| *busy != local);
        let Group { key, applied, reported, .. } = *group;
        let (durable, staged) = (group.durable(), Vec::new());
        let watchdog = group.pulse.clone().map(|pulse| Watchdog::new(pulse, self.now));
        let away = Away { key, applied, durable, reported, staged, pool, watchdog };
        self.background.away.insert(local, away);
        let room = if self.queries.answer_room == 0 { 0 } else { QUERIES_MAX };
        let (engine, traced) = (self.engine.clone(), self.buffers.traced);
        self.background.ready.push(BackgroundJob { pool, group, long, room, engine, traced });
    }
}
