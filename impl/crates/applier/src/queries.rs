//! Answers queries: short ones between applies, round robin among groups, and long ones as
//! [background jobs](super::background), by [the time that each group has used](super::query_time).

use crate::{
    background::Pool,
    group::{Group, Query, answer},
    host::Applier,
    job::{JobName, Outcome},
    query_time::QueryTime,
};
use roadstead_base::{env::batch_size, flow::FairQueue};
use roadstead_store::prefix::Local;
use std::{mem::take, time::Duration};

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
    pub(super) fn push(&mut self, query: Query) {
        self.waiting.push(query.group.local, query);
    }

    /// Takes out a group's queries.
    pub(super) fn take_of(&mut self, local: Local) -> Vec<Query> {
        self.waiting.remove(local).into_iter().chain(self.long.remove(local)).collect()
    }
}

impl Applier {
    /// When to look again.
    pub(super) fn queries_due(&self) -> Option<Duration> {
        let Queries { waiting, long, .. } = &self.queries;
        let may_lend = !long.is_empty() && self.background.is_reader_free();
        (!waiting.is_empty() || may_lend || self.background.has_waiting()).then(|| self.now + WAIT)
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
        self.lend_slow();
        self.lend_loaded();
    }

    fn is_ready(&self, query: &Query) -> bool {
        let local = query.group.local;
        !self.background.away.contains_key(&local)
            && self.groups.get(&local).is_none_or(|group| {
                group.failure().is_some() || group.applied.index >= query.behind
            })
    }

    fn takes_long(&self, query: &Query) -> bool {
        let group = self.groups.get(&query.group.local).filter(|group| group.key == query.group);
        group.is_some_and(|group| group.takes_long(&query.query, &*self.engine))
    }

    /// Starts long queries while threads are free.
    fn lend_readers(&mut self) {
        self.queries.time.settle(self.now, |local| self.background.is_reading(local));
        while self.background.is_reader_free()
            && self.queries.answer_room > 0
            && let Some(query) = self.next_long()
        {
            let Query { group: key, id, since, .. } = query;
            match self.groups.get(&key.local).filter(|_| self.is_expired(since)) {
                Some(group) => self.answer(key, Outcome::Behind { id, applied: group.applied }),
                None => {
                    self.queries.time.begin(key.local, self.now);
                    self.lend(key.local, Pool::LongQueries, Some(query));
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
        let Queries { long, time, .. } = &mut self.queries;
        let waiting = long.order().iter().copied().filter(|&local| {
            !background.away.contains_key(&local)
                && self.groups.get(&local).is_none_or(|group| may_leave(group))
        });
        let next = waiting.min_by_key(|local| time.start_of(*local))?;
        let query = long.pop_if(|query| query.group.local == next);
        long.resume();
        query
    }

    /// Answers a query here and now.
    pub(super) fn ask(&mut self, query: &Query) {
        let read = self.engine.clone();
        let done = match self.running(query.group, JobName::Query(query.id)) {
            Ok(group) => answer(group, query, &*read),
            Err(failed) => failed,
        };
        self.queries.answer_room = self.queries.answer_room.saturating_sub(done.answer_bytes());
        self.done.push(done);
    }
}
