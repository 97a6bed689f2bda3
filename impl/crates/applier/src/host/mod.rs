//! The main loop of the [`Applier`]: each turn takes jobs, calls state machines, commits once for
//! all groups, and answers.
//!
//! Scheduling is fair: groups with little work are served in every turn; those with much work are
//! served round robin, one slice at a time.

mod jobs;
mod lending;

use crate::{
    TURN_COST_MAX,
    background::Background,
    clock::Clock,
    group::{Buffers, Call, Group, Query},
    groups::Groups,
    ids::GroupKey,
    job::{Done, Job, JobName, Outcome, Work},
    queries::{Queries, QueryHandler},
    reading::Reading,
    sending::Views,
    snapshots::{SendHandler, StageHandler},
    sweep::Sweeper,
    sync::{SyncTicket, Synced, Syncs, Waiter},
};
use roadstead_base::{flow::AtomicQuota, memory::WRITE_ANSWERS_BYTES_MAX};
use roadstead_env::{
    batch_size,
    engine::{Batch, Durability, Engine, EngineError},
};
use roadstead_spec::Index;
use roadstead_store::prefix::Local;
use std::{sync::Arc, time::Duration};

/// A group with less than this to apply has little to do: another thread would not pay.
const LITTLE_COST: usize = TURN_COST_MAX / 16;

/// Owns the state database and all machines. See the [module](crate).
pub struct Applier {
    engine: Arc<dyn Engine>,
    groups: Groups,
    views: Views,
    sweeper: Sweeper,
    syncs: Syncs,
    pub(crate) buffers: Buffers,
    /// Changes of this turn that are not committed yet.
    batch: Batch,
    done: Vec<Done>,
    pub(crate) now: Duration,
    queries: Queries,
    pub(crate) background: Background,
    /// For another thread, if there are threads.
    pub(crate) readings: Vec<Reading>,
    checkpoints: usize,
    clock: Clock,
    answer_quota: AtomicQuota,
}

impl std::fmt::Debug for Applier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Applier").field("engine", &self.engine).finish_non_exhaustive()
    }
}

impl Applier {
    /// A host without groups over the state database.
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Self {
            engine,
            groups: Groups::default(),
            views: Views::default(),
            sweeper: Sweeper::default(),
            syncs: Syncs::default(),
            buffers: Buffers::default(),
            batch: Batch::default(),
            done: Vec::new(),
            now: Duration::ZERO,
            queries: Queries::default(),
            background: Background::default(),
            readings: Vec::new(),
            checkpoints: 0,
            clock: Clock::default(),
            answer_quota: AtomicQuota::new(WRITE_ANSWERS_BYTES_MAX),
        }
    }

    /// From now on each [`super::Outcome::Applied`] reports what was applied, for the record of the
    /// run.
    #[must_use]
    pub fn traced(mut self) -> Self {
        self.buffers.traced = true;
        self
    }

    /// Charges large answers to writes to this quota.
    #[must_use]
    pub fn charging(self, answer_quota: AtomicQuota) -> Self {
        Self { answer_quota, ..self }
    }

    /// Keeps no earlier chunks of a snapshot, for a caller that holds them until they are
    /// acknowledged, as the shard does.
    #[must_use]
    pub fn reading_chunks_once(mut self) -> Self {
        self.views.reads_once = true;
        self
    }

    /// Takes the jobs out of the list and does them, as far as one turn reaches; the next ones go
    /// on. `now` is monotonic time since any fixed moment. One commit without a sync for all
    /// groups, unless a job in between needs what was committed before. An error is final: the
    /// process must end.
    ///
    /// Answers: one per job, for one group in order, except that queries come after the applies,
    /// and what waits for a sync or for deletions comes from [`Applier::synced`]. Jobs of an
    /// open view do not wait for a group that is on another thread.
    pub fn turn(&mut self, now: Duration, jobs: &mut Vec<Job>) -> Result<Vec<Done>, EngineError> {
        self.now = now;
        for job in jobs.drain(..) {
            match job {
                Job::Checkpoint => self.checkpoints += 1,
                Job::Group(key, work) => self.start(key, work, now)?,
            }
        }
        self.give_up_hanging()?;
        self.apply_in_turn();
        self.send_handler().read_streams();
        self.clock.tell(&mut self.groups, now, &mut self.done);
        self.commit()?;
        self.query_handler().ask_in_turn();
        self.capture_checkpoints();
        self.views.expire(now);
        if let Some(group) = self.sweeper.piece(now, &*self.engine)? {
            self.syncs.wait(Waiter::Destroyed(group));
        }
        Ok(std::mem::take(&mut self.done))
    }

    /// Between turns: does a job if it is an instant query.
    pub(crate) fn answer_instantly(&mut self, job: &Job) -> Option<Done> {
        let &Job::Group(key, ref work @ Work::Query { id, min_applied, ref query, bytes_max }) =
            job
        else {
            return None;
        };
        let is_free = !self.background.must_wait(&self.groups, key.local, work);
        let group =
            self.groups.exact_mut(key).filter(|it| is_free && it.answers_instantly(query))?;
        let (behind, query, since) = (group.applied.index, query.clone(), self.now);
        let query = Query { group: key, id, min_applied, behind, query, bytes_max, since };
        Some(group.answer(&query, &*self.engine))
    }

    /// A sync to do now, if something waits for one and none runs. Ask after each turn and after
    /// each [`Applier::synced`].
    pub fn sync_wanted(&mut self) -> Option<SyncTicket> {
        self.syncs.ticket(&self.engine)
    }

    /// A sync is done: answers what waited for it.
    pub fn synced(&mut self, synced: &Synced) -> Vec<Done> {
        let waiters = self.syncs.finish(synced);
        waiters.into_iter().filter_map(|waiter| self.answer_waiter(waiter)).collect()
    }

    /// When to call [`Applier::turn`] again even without jobs: entries wait for their turn, data to
    /// be deleted, a view to be given back, or queries for room.
    pub fn background_due(&self) -> Option<Duration> {
        let applies = (!self.groups.busy.is_empty()).then_some(self.now);
        let (queries, clock) = (self.queries.due(&self.background, self.now), self.clock.due());
        let (views, calls) = (self.views.due(self.now), self.background.watchdog_due());
        [self.sweeper.due(), views, calls, queries, applies, clock].into_iter().flatten().min()
    }

    /// Queries are asked until their answers take this many bytes, and one more; by default all
    /// are.
    pub fn set_answer_room(&mut self, bytes: usize) {
        self.queries.answer_room = bytes;
    }

    /// Does, queues or holds a job that the applier got at `since`.
    fn start(&mut self, key: GroupKey, work: Work, since: Duration) -> Result<(), EngineError> {
        if self.background.must_wait(&self.groups, key.local, &work) {
            self.done.extend(self.background.hold(&self.groups, key, work, since, self.now));
            return Ok(());
        }
        if matches!(work, Work::Open { .. } | Work::Close | Work::Destroy)
            && let Some(group) = self.groups.get(key.local).filter(|it| it.has_database())
        {
            let destroys = matches!(work, Work::Destroy) && group.key == key;
            self.call(key.local, Call::Close { destroys })?;
            return self.start(key, work, since);
        }
        match work {
            Work::Open { machine, epoch, log_base } => self.open(key, machine, epoch, log_base)?,
            Work::Apply { first, entries, answers_from } => {
                match self.groups.running_mut(key, JobName::Apply) {
                    Ok(group) => {
                        if group.queue(first, entries, answers_from) {
                            self.groups.busy.push(key.local);
                        }
                    }
                    Err(failed) => self.done.push(failed),
                }
            }
            Work::Query { id, min_applied, query, bytes_max } => {
                let behind = self.groups.get(key.local).map_or(Index(0), |it| it.queued_through());
                self.query_handler().queue(Query {
                    group: key,
                    id,
                    min_applied,
                    behind,
                    query,
                    bytes_max,
                    since,
                });
            }
            Work::SnapshotOpen { transfer, to, chunk_bytes } => {
                self.snapshot_open(key, transfer, to, chunk_bytes)?
            }
            Work::SnapshotRead { transfer, sequence } => {
                self.send_handler().read(key, transfer, sequence)
            }
            Work::SnapshotClose { transfer } => self.send_handler().close(key, transfer),
            Work::StageBegin { transfer, at } => self.stage_handler().begin(key, transfer, at),
            Work::StageChunk { transfer, chunk } => {
                self.stage_handler().take_chunk(key, transfer, &chunk)
            }
            Work::StageAbort { transfer } => self.stage_handler().abort(key, transfer),
            Work::Install { epoch } => self.install(key, epoch)?,
            Work::Digest(request) => self.digest(key, request)?,
            Work::MarkCorrupt { at } => self.mark_corrupt(key, at)?,
            Work::Outage => {
                self.clock.note_outage(key.local);
                self.answer(key, Outcome::OutageNoted);
            }
            Work::Export(reply) => self.export(key, reply)?,
            Work::Close => {
                self.close(key)?;
                self.answer(key, Outcome::Closed);
            }
            Work::Destroy => self.destroy(key)?,
        }
        Ok(())
    }

    /// Applies a slice of what is queued, of each group that has little to do, and of others while
    /// the turn is not used up. Those that were left out come first in the next one.
    fn apply_in_turn(&mut self) {
        let little_cost = batch_size(2048, LITTLE_COST);
        let (mut left_out, mut go_on, mut spent) = (Vec::new(), Vec::new(), 0);
        let mut busy = std::mem::take(&mut self.groups.busy);
        // Each group has an answer, and typically a value, a session and its applied entry.
        self.done.reserve(busy.len());
        self.batch.changes.reserve(3 * busy.len());
        for local in busy.drain(..) {
            let Some(group) = self.groups.get_mut(local) else { continue };
            if self.background.takes(group) {
                self.background.wake(group);
                continue;
            }
            let before = group.queued_cost();
            if self.background.machine_threads > 0 && before > little_cost {
                self.background.loaded.wake(local);
                continue;
            }
            if spent >= batch_size(2048, TURN_COST_MAX) && before > little_cost {
                left_out.push(local);
                continue;
            }
            group.apply(
                batch_size(2048, TURN_COST_MAX),
                &*self.engine,
                &mut self.buffers,
                &mut self.batch,
                &mut self.done,
            );
            spent += before - group.queued_cost();
            if group.is_busy() {
                go_on.push(local);
            }
            self.after_call(local);
        }
        busy.extend(left_out.into_iter().chain(go_on));
        self.groups.busy = busy;
    }

    /// Applies everything that is queued for a group, and commits.
    fn settle(&mut self, local: Local) -> Result<(), EngineError> {
        if let Some(group) = self.groups.get_mut(local)
            && group.is_busy()
        {
            group.apply(
                usize::MAX,
                &*self.engine,
                &mut self.buffers,
                &mut self.batch,
                &mut self.done,
            );
            self.groups.busy.retain(|busy| *busy != local);
            self.after_call(local);
        }
        self.commit()
    }

    fn commit(&mut self) -> Result<(), EngineError> {
        if self.batch.changes.is_empty() {
            return Ok(());
        }
        self.engine.commit(std::mem::take(&mut self.batch), Durability::Buffered)
    }

    /// Everything applied until now will be durable after a sync that begins now; groups that have
    /// not moved since the last time are left out.
    fn capture_checkpoints(&mut self) {
        let asked = std::mem::take(&mut self.checkpoints);
        if asked == 0 {
            return;
        }
        let here = self.groups.iter_mut().map(|it| (it.key, it.durable(), &mut it.reported));
        let away =
            self.background.away.values_mut().map(|it| (it.key, it.durable, &mut it.reported));
        let durable: Vec<_> = here
            .chain(away)
            .filter_map(|(key, applied, reported)| {
                (std::mem::replace(reported, applied) != applied).then_some((key, applied))
            })
            .collect();
        for _ in 0..asked {
            self.syncs.wait(Waiter::Checkpoint(durable.clone()));
        }
    }

    fn answer_waiter(&mut self, waiter: Waiter) -> Option<Done> {
        Some(match waiter {
            Waiter::Checkpoint(durable) => Done::Checkpoint { durable },
            Waiter::Destroyed(key) => Done::Group(key, Outcome::Destroyed),
            Waiter::Staged(key, transfer, epoch) => {
                if let Some(away) = self.background.away.get_mut(&key.local) {
                    away.staged.push((key, transfer, epoch));
                    return None;
                }
                Done::Group(key, self.groups.staged(key, transfer, epoch))
            }
        })
    }

    fn answer(&mut self, key: GroupKey, outcome: Outcome) {
        self.done.push(Done::Group(key, outcome));
    }

    /// A group's machine was called. It may have begun or ceased to wait for time, and a restore
    /// may have closed or opened it.
    fn after_call(&mut self, local: Local) {
        let mut group = self.groups.get_mut(local);
        self.done.extend(group.as_deref_mut().and_then(Group::report_closure));
        self.clock.watch(local, group.as_deref(), self.now);
    }

    fn query_handler(&mut self) -> QueryHandler<'_> {
        let (now, traced) = (self.now, self.buffers.traced);
        let Self { queries, groups, background, done, engine, .. } = self;
        QueryHandler { queries, groups, background, done, engine, now, traced }
    }

    fn send_handler(&mut self) -> SendHandler<'_> {
        let Self { views, done, groups, background, engine, now, .. } = self;
        SendHandler { views, done, groups, background, engine: &**engine, now: *now }
    }

    fn stage_handler(&mut self) -> StageHandler<'_> {
        let Self { groups, sweeper, syncs, buffers, batch, done, engine, .. } = self;
        let (overlay, engine) = (&mut buffers.overlay, &**engine);
        StageHandler { groups, sweeper, syncs, overlay, batch, done, engine }
    }
}
