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
    failure::Failure,
    group::{Buffers, Called, Group, Query, is_expired},
    groups::Groups,
    ids::{GroupKey, StateEpoch, TransferId},
    job::{Done, Outcome, Work},
};
use roadstead_base::flow::FairQueue;
use roadstead_env::{
    Instant, batch_size,
    engine::{Batch, Engine},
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
pub(super) const WAITING_QUERIES_MAX: usize = 1024;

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

/// What a background job gets from the turn that starts it.
#[derive(Clone, Copy)]
pub(super) struct Terms<'a> {
    pub(super) engine: &'a Arc<dyn Engine>,
    pub(super) now: Duration,
    pub(super) traced: bool,
    /// Whether there is room for answers to queries.
    pub(super) may_answer: bool,
}

/// Which groups are on other threads, and what waits for those groups or for a thread.
#[derive(Default)]
pub(super) struct Background {
    /// Whether anybody calls [`Background::next_job`]. If not, the applier does all work.
    pub(super) has_threads: bool,
    /// Threads of [`Pool::Machines`]. Without any, the applier does their work.
    pub(super) machine_threads: usize,
    /// Threads of [`Pool::LongQueries`].
    reader_threads: usize,
    pub(super) away: BTreeMap<Local, Away>,
    /// Jobs that wait until their group comes back the next time.
    held: BTreeMap<Local, Held>,
    /// Slow groups that have something to do.
    waiting: FairQueue<Local>,
    /// The same for groups with databases.
    databases: FairQueue<Local>,
    /// Jobs of databases that were given up. Each has kept its thread.
    hanging: usize,
    /// Other groups that have much to apply.
    pub(super) loaded: FairQueue<Local>,
    /// To be picked up.
    ready: Vec<BackgroundJob>,
}

#[derive(Default)]
struct Held {
    /// Each with the time at which the applier got it.
    jobs: Vec<(GroupKey, Work, Duration)>,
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
    watchdog: Option<Watchdog>,
}

impl Background {
    /// From now on there are threads, and this many of them for [`Pool::Machines`].
    pub(super) fn start_lending(&mut self, machine_threads: usize) {
        self.has_threads = true;
        self.machine_threads = machine_threads;
        self.reader_threads = READER_THREADS;
    }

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

    /// Whether a job must wait: behind others, for its group, or for what a slow group has left to
    /// do, which the job would otherwise have done here.
    pub(super) fn must_wait(&self, groups: &Groups, local: Local, work: &Work) -> bool {
        let held = self.held.get(&local);
        let slow = || groups.get(local).filter(|group| self.takes(group));
        match work {
            // A view that is open needs nothing of its group.
            Work::SnapshotRead { transfer: view, .. } | Work::SnapshotClose { transfer: view } => {
                let mut jobs = held.into_iter().flat_map(|held| &held.jobs);
                jobs.any(
                    |it| matches!(it.1, Work::SnapshotOpen { transfer, .. } if transfer == *view),
                )
            }
            _ if held.is_some() || self.away.contains_key(&local) => true,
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

    /// Keeps a job until its group comes back the next time, or returns the refusal of a query.
    pub(super) fn hold(
        &mut self,
        groups: &Groups,
        key: GroupKey,
        work: Work,
        since: Duration,
        now: Duration,
    ) -> Option<Done> {
        let away = self.away.get(&key.local);
        let away =
            away.map(|it| (matches!(it.pool, Pool::SlowMachines | Pool::Databases), it.applied));
        let group = away.or_else(|| groups.get(key.local).map(|it| (it.is_slow, it.applied)));
        let held = self.held.entry(key.local).or_default();
        if let (&Work::Query { id, .. }, Some((true, applied))) = (&work, group) {
            if is_expired(since, now) || held.queries >= WAITING_QUERIES_MAX {
                return Some(Done::Group(key, Outcome::Behind { id, applied }));
            }
            held.queries += 1;
        }
        held.jobs.push((key, work, since));
        None
    }

    /// Starts background jobs for slow groups, round robin, while threads are free.
    pub(super) fn lend_slow(&mut self, groups: &mut Groups, terms: Terms<'_>) {
        self.lend_to(Pool::SlowMachines, SLOW_THREADS, groups, terms);
        self.lend_to(Pool::Databases, DATABASE_THREADS, groups, terms);
    }

    fn lend_to(&mut self, pool: Pool, threads: usize, groups: &mut Groups, terms: Terms<'_>) {
        for _ in 0..self.queue(pool).order().len() {
            if self.lent_to(pool) >= threads {
                return;
            }
            let Some(local) = self.queue(pool).pop() else { return };
            let Some(group) = groups.get(local) else { continue };
            let may_ask = !group.queries.is_empty() && terms.may_answer;
            if group.is_busy() || group.call.is_some() || may_ask {
                self.lend(groups, local, pool, None, terms);
            } else if !group.queries.is_empty() {
                self.wake(group);
            }
        }
    }

    /// The same for other groups that have much to apply.
    pub(super) fn lend_loaded(&mut self, groups: &mut Groups, terms: Terms<'_>) {
        while self.lent_to(Pool::Machines) < self.machine_threads
            && let Some(local) = self.loaded.pop()
        {
            if groups.get(local).is_some_and(|group| group.is_busy() && !group.is_slow) {
                self.lend(groups, local, Pool::Machines, None, terms);
            }
        }
    }

    /// Moves a group that is here into a background job. All that it has applied must be committed.
    pub(super) fn lend(
        &mut self,
        groups: &mut Groups,
        local: Local,
        pool: Pool,
        long: Option<Query>,
        terms: Terms<'_>,
    ) {
        let Some(mut group) = groups.lend(local) else { return };
        let Group { key, applied, reported, .. } = *group;
        let (durable, staged) = (group.durable(), Vec::new());
        let watchdog = group.pulse.clone().map(|pulse| Watchdog::new(pulse, terms.now));
        self.away.insert(local, Away { key, applied, durable, reported, staged, pool, watchdog });
        let room = if terms.may_answer { QUERIES_MAX } else { 0 };
        let (engine, traced) = (terms.engine.clone(), terms.traced);
        self.ready.push(BackgroundJob { pool, group, long, room, engine, traced });
    }

    /// Something to be run on another thread.
    pub(super) fn next_job(&mut self) -> Option<BackgroundJob> {
        self.ready.pop()
    }

    /// The jobs that have waited for a group, each with the time at which the applier got it.
    pub(super) fn take_held(&mut self, local: Local) -> Vec<(GroupKey, Work, Duration)> {
        self.held.remove(&local).unwrap_or_default().jobs
    }

    /// Gives up the calls to databases that hang. Returns their groups, and why those fail.
    pub(super) fn give_up_hanging(&mut self, now: Duration) -> Vec<(GroupKey, Failure)> {
        let mut hanging = Vec::new();
        for Away { key, applied, watchdog, .. } in self.away.values_mut() {
            if let Some(watchdog) = watchdog
                && watchdog.gives_up(now)
            {
                self.hanging += 1;
                let text =
                    format!("a `Database` call exceeded its timeout of {:?}", watchdog.timeout);
                hanging
                    .push((*key, Failure::Machine { doing: "respond", applied: *applied, text }));
            }
        }
        hanging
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
        let mut done = Vec::from_iter(long.map(|it| group.answer(&it, &*engine)));
        let until = Instant::now() + slice;
        while done.len() < room
            && let Some(query) = group.next_query()
        {
            done.push(group.answer(&query, &*engine));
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
