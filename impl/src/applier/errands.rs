//! Work that other groups must not wait for: a query that takes long, and all that a slow machine does.
//!
//! The group goes to another thread, machine and all, so that nobody can change what it reads. Meanwhile
//! its jobs wait, and no other group's. What it writes comes back with it and is committed here.

use super::{
    SLOW_THREADS, TURN_COST_MAX,
    group::{Buffers, Group},
    host::Applier,
    job::{Done, GroupKey, Job, Work},
    queries::{self, Query},
};
use crate::store::{
    engine::{Batch, Engine, EngineError},
    prefix::Local,
};
use roadstead_spec::EntryId;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// Queries that a slow group answers before it applies again.
const QUERIES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Errands {
    /// Whether anybody calls [`Applier::errand`]. Otherwise all is done on the applier's thread.
    pub(super) has_threads: bool,
    pub(super) away: BTreeMap<Local, Away>,
    /// Jobs that wait until their group comes back the next time.
    held: BTreeMap<Local, Vec<(GroupKey, Work)>>,
    /// Slow groups that have something to do, in the order of their turn.
    waiting: VecDeque<Local>,
    /// To be picked up.
    ready: Vec<Errand>,
}

/// What checkpoints must know of a group that is on another thread; see [`Group`].
pub(super) struct Away {
    pub(super) key: GroupKey,
    pub(super) applied: EntryId,
    pub(super) reported: EntryId,
    is_slow: bool,
}

impl Errands {
    /// Whether a group works on other threads. One that receives a snapshot stays: the end of a sync
    /// may concern it at any time.
    pub(super) fn takes(&self, group: &Group) -> bool {
        self.has_threads && group.is_slow && group.staging.is_none()
    }

    /// Such a group has something to do.
    pub(super) fn wake(&mut self, local: Local) {
        if !self.waiting.contains(&local) {
            self.waiting.push_back(local);
        }
    }

    /// Whether the thread for long queries of other groups has nothing to do.
    pub(super) fn is_reader_free(&self) -> bool {
        self.away.values().all(|away| away.is_slow)
    }
}

/// A group with what it has to do.
pub(super) struct Errand {
    group: Group,
    queries: Vec<Query>,
    engine: Arc<dyn Engine>,
    traced: bool,
}

/// An [`Errand`] that is done.
pub(super) struct Returned {
    group: Group,
    batch: Batch,
    done: Vec<Done>,
}

impl Errand {
    pub(super) const fn is_slow(&self) -> bool {
        self.group.is_slow
    }

    /// Queries come first: they read only what is committed.
    pub(super) fn run(self) -> Returned {
        let Self { mut group, queries, engine, traced } = self;
        let mut done: Vec<_> =
            queries.iter().map(|it| queries::answer(&mut group, it, &*engine)).collect();
        let (mut batch, mut buffers) = (Batch::default(), Buffers::default());
        if group.is_busy() {
            buffers.traced = traced;
            group.apply(TURN_COST_MAX, &*engine, &mut buffers, &mut batch, &mut done);
        }
        Returned { group, batch, done }
    }
}

impl Applier {
    /// Errands are left to whoever calls [`Applier::errand`] after each turn.
    pub(super) fn lending(mut self) -> Self {
        self.errands.has_threads = true;
        self
    }

    /// Something to be run on another thread and then given to [`Applier::returned`].
    pub(super) fn errand(&mut self) -> Option<Errand> {
        self.errands.ready.pop()
    }

    /// The group is back: its jobs go on, and their answers come with the next turn.
    pub(super) fn returned(&mut self, returned: Returned) -> Result<(), EngineError> {
        let Returned { mut group, batch, done } = returned;
        let local = group.key.local;
        if let Some(away) = self.errands.away.remove(&local) {
            group.reported = away.reported;
        }
        self.batch.changes.extend(batch.changes);
        self.commit()?;
        self.done.extend(done);
        if group.is_busy() {
            self.busy.push(local);
        }
        if !group.queries.is_empty() {
            self.errands.wake(local);
        }
        self.groups.insert(local, group);
        self.look_at_clock(local);
        let jobs = self.errands.held.remove(&local).unwrap_or_default();
        jobs.into_iter().try_for_each(|(key, work)| self.start(Job::Group(key, work)))
    }

    /// Where a job must wait: behind others, for its group, or for what a slow group has left to do, which
    /// the job would otherwise have done here.
    pub(super) fn held(&mut self, local: Local, work: &Work) -> Option<&mut Vec<(GroupKey, Work)>> {
        let needs_rest = matches!(
            work,
            Work::Open { .. }
                | Work::SnapshotOpen { .. }
                | Work::StageBegin { .. }
                | Work::Close
                | Work::Destroy
        );
        let works = |it: &Group| self.errands.takes(it) && (it.is_busy() || !it.queries.is_empty());
        let waits = self.errands.away.contains_key(&local)
            || self.errands.held.contains_key(&local)
            || needs_rest && self.groups.get(&local).is_some_and(works);
        waits.then(|| self.errands.held.entry(local).or_default())
    }

    /// Sends slow groups on their way, as far as threads are free.
    pub(super) fn lend_slow(&mut self) {
        let room = if self.queries.answer_room == 0 { 0 } else { QUERIES_MAX };
        for _ in 0..self.errands.waiting.len() {
            if self.errands.away.values().filter(|away| away.is_slow).count() >= SLOW_THREADS {
                return;
            }
            let Some(local) = self.errands.waiting.pop_front() else { return };
            let Some(group) = self.groups.get_mut(&local) else { continue };
            let queries: Vec<_> = group.queries.drain(..room.min(group.queries.len())).collect();
            if group.is_busy() || !queries.is_empty() {
                self.lend(local, queries);
            } else if !group.queries.is_empty() {
                self.errands.waiting.push_back(local);
            }
        }
    }

    /// Whether slow groups wait for a thread, or for room for their answers.
    pub(super) fn has_slow_waiting(&self) -> bool {
        !self.errands.waiting.is_empty()
    }

    /// Sends a group on its way. All that it has applied must be committed.
    pub(super) fn lend(&mut self, local: Local, queries: Vec<Query>) {
        // If it is not here any more, that is the answer.
        let Some(group) = self.groups.remove(&local) else {
            return queries.iter().for_each(|query| self.ask(query));
        };
        let Group { key, applied, reported, is_slow, .. } = group;
        self.errands.away.insert(local, Away { key, applied, reported, is_slow });
        let (engine, traced) = (self.engine.clone(), self.buffers.traced);
        self.errands.ready.push(Errand { group, queries, engine, traced });
    }
}
