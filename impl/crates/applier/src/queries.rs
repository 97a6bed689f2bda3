//! Answers queries: short ones between applies, round robin among groups, and long ones as
//! [background jobs](super::background), by [the time that each group has used](super::query_time).

use crate::{
    background::{Background, Pool, Terms, WAITING_QUERIES_MAX},
    group::{Group, Query, is_expired},
    groups::Groups,
    job::{Done, JobName, Outcome},
    query_time::QueryTime,
};
use roadstead_base::flow::FairQueue;
use roadstead_env::{batch_size, engine::Engine};
use roadstead_store::prefix::Local;
use std::{mem::take, sync::Arc, time::Duration};

/// Queries without room for their answers are looked at again so soon.
const WAIT: Duration = Duration::from_millis(1);
/// Queries that one turn answers at most; applies go on between.
const TURN_QUERIES_MAX: usize = 1024;

/// All queries without an answer. The shard bounds those of each group.
pub(super) struct Queries {
    waiting: FairQueue<Local, Query>,
    /// Those that take long.
    long: FairQueue<Local, Query>,
    time: QueryTime,
    /// Bytes of answers that may still be given; an answer may go beyond it.
    pub(super) answer_room: usize,
}

impl Default for Queries {
    fn default() -> Self {
        Self {
            waiting: FairQueue::default(),
            long: FairQueue::default(),
            time: QueryTime::default(),
            answer_room: usize::MAX,
        }
    }
}

impl Queries {
    /// When to look again.
    pub(super) fn due(&self, background: &Background, now: Duration) -> Option<Duration> {
        let may_lend = !self.long.is_empty() && background.is_reader_free();
        (!self.waiting.is_empty() || may_lend || background.has_waiting()).then(|| now + WAIT)
    }
}

/// Queues and answers queries, and lends groups to other threads. A query may fail its group, but
/// writes nothing.
pub(super) struct QueryHandler<'a> {
    pub(super) queries: &'a mut Queries,
    pub(super) groups: &'a mut Groups,
    pub(super) background: &'a mut Background,
    pub(super) done: &'a mut Vec<Done>,
    pub(super) engine: &'a Arc<dyn Engine>,
    pub(super) now: Duration,
    pub(super) traced: bool,
}

impl<'a> QueryHandler<'a> {
    /// Queues a query. A slow group keeps its own, so that none is ever answered on this thread.
    pub(super) fn queue(&mut self, query: Query) {
        let (key, is_expired) = (query.group, is_expired(query.since, self.now));
        match self.groups.exact_mut(key).filter(|it| self.background.takes(it)) {
            None => self.queries.waiting.push(key.local, query),
            Some(group) if is_expired || group.queries.len() >= WAITING_QUERIES_MAX => {
                let applied = group.applied;
                self.done.push(Done::Group(key, Outcome::Behind { id: query.id, applied }));
            }
            Some(group) => {
                group.queries.push_back(query);
                self.background.wake(group);
            }
        }
    }

    /// Answers all queries of a group here and now.
    pub(super) fn ask_all_of(&mut self, local: Local) {
        let Queries { waiting, long, .. } = self.queries;
        let all = Vec::from_iter(waiting.remove(local).into_iter().chain(long.remove(local)));
        all.iter().for_each(|query| self.ask(query));
    }

    /// Asks the queries whose entries are applied, as far as there is room for answers.
    pub(super) fn ask_in_turn(&mut self) {
        let mut waiting = take(&mut self.queries.waiting);
        for _ in 0..batch_size(1, TURN_QUERIES_MAX) {
            if self.queries.answer_room == 0 {
                break;
            }
            let Some(query) = waiting.pop_if(|query| self.is_ready(query)) else { break };
            if self.background.has_threads && self.takes_long(&query) {
                self.queries.long.push(query.group.local, query);
            } else {
                self.ask(&query);
            }
        }
        waiting.resume();
        self.queries.waiting = waiting;
        self.lend_readers();
        self.background.lend_slow(self.groups, self.terms());
        self.background.lend_loaded(self.groups, self.terms());
    }

    fn terms(&self) -> Terms<'a> {
        let may_answer = self.queries.answer_room > 0;
        Terms { engine: self.engine, now: self.now, traced: self.traced, may_answer }
    }

    fn is_ready(&self, query: &Query) -> bool {
        let local = query.group.local;
        !self.background.away.contains_key(&local)
            && self.groups.get(local).is_none_or(|group| {
                group.failure().is_some() || group.applied.index >= query.behind
            })
    }

    fn takes_long(&self, query: &Query) -> bool {
        let group = self.groups.exact(query.group);
        group.is_some_and(|group| group.takes_long(&query.query, &**self.engine))
    }

    /// Starts long queries while threads are free.
    fn lend_readers(&mut self) {
        self.queries.time.settle(self.now, |local| self.background.is_reading(local));
        while self.background.is_reader_free()
            && self.queries.answer_room > 0
            && let Some(query) = self.next_long()
        {
            let Query { group: key, id, since, .. } = query;
            match self.groups.get(key.local) {
                Some(group) if is_expired(since, self.now) => {
                    let behind = Outcome::Behind { id, applied: group.applied };
                    self.done.push(Done::Group(key, behind));
                }
                Some(_) => {
                    self.queries.time.begin(key.local, self.now);
                    let (pool, terms) = (Pool::LongQueries, self.terms());
                    self.background.lend(self.groups, key.local, pool, Some(query), terms);
                }
                // If it is not here any more, that is the answer.
                None => {
                    self.queries.time.begin(key.local, self.now);
                    self.ask(&query);
                }
            }
        }
    }

    /// Among groups that have used the same time, it is round robin.
    fn next_long(&mut self) -> Option<Query> {
        // Entries go first, and so do the chunks of a snapshot. A group that applies on other
        // threads may never be here without entries, so it takes them along.
        let background = &self.background;
        let may_leave = |group: &Group| {
            (!group.is_busy() || background.machine_threads > 0) && group.staging.is_none()
        };
        let Queries { long, time, .. } = self.queries;
        let waiting = long.order().iter().copied().filter(|&local| {
            !background.away.contains_key(&local) && self.groups.get(local).is_none_or(may_leave)
        });
        let next = waiting.min_by_key(|local| time.start_of(*local))?;
        let query = long.pop_if(|query| query.group.local == next);
        long.resume();
        query
    }

    /// Answers a query here and now.
    fn ask(&mut self, query: &Query) {
        let done = match self.groups.running_mut(query.group, JobName::Query(query.id)) {
            Ok(group) => group.answer(query, &**self.engine),
            Err(failed) => failed,
        };
        self.queries.answer_room = self.queries.answer_room.saturating_sub(done.answer_bytes());
        self.done.push(done);
    }
}
