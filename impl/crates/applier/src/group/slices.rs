//! Applies a slow state machine's entries in time slices: bytes do not say how long they take.
//!
//! A slice may end within a job, but nothing is committed there: after a restart nobody would know
//! the bundle that the next command belongs to. So the changes stay with the group meanwhile.

use super::{Buffers, Group, Query, Taken};
use crate::{TURN_COST_MAX, failure::Failure, job::Done, run::Run};
use roadstead_env::{
    Instant, batch_size,
    engine::{Batch, Read},
};
use roadstead_spec::EntryId;

/// Of jobs that are committed together: about a hundred small commands. One job may exceed it.
const COST_MAX: usize = TURN_COST_MAX / 8;

#[derive(Default)]
pub(super) struct Begun {
    pub(super) taken: Taken,
    /// How many entries of the next job the machine is done with.
    entries: usize,
    /// The last entry that it is done with.
    last: EntryId,
    buffers: Buffers,
}

impl Group {
    /// As [`Group::apply`], but it stops when the time is over, after one entry at least.
    pub(crate) fn apply_until(
        &mut self,
        until: Instant,
        traced: bool,
        read: &dyn Read,
        batch: &mut Batch,
        done: &mut Vec<Done>,
    ) {
        let mut begun = self.begun.take().unwrap_or_else(|| {
            let mut begun = Box::new(Begun { last: self.applied, ..Begun::default() });
            self.take_queued(batch_size(1024, COST_MAX), traced, &mut begun.taken);
            begun
        });
        let result = self.go_on(&mut begun, until, read);
        if result.is_ok() && begun.taken.ends.len() < begun.taken.jobs.len() {
            self.begun = Some(begun);
        } else {
            let Begun { mut taken, mut buffers, .. } = *begun;
            let result = result.and_then(|()| self.commit(&taken.ends, read, &mut buffers, batch));
            self.finish(&mut taken, result, &mut buffers, done);
        }
    }

    fn go_on(&mut self, begun: &mut Begun, until: Instant, read: &dyn Read) -> Result<(), Failure> {
        let mut run = Run { last: begun.last, ..self.run(read, &mut begun.buffers)? };
        while let Some(job) = begun.taken.jobs.get(begun.taken.ends.len()) {
            if begun.entries == 0 {
                run.begin(job.first)?;
            }
            run.take(job.entries.get(begun.entries).cloned(), job.answers_from)?;
            run.flush()?;
            (begun.entries, begun.last) = (begun.entries + 1, run.last);
            if begun.entries >= job.entries.len() {
                begun.entries = 0;
                begun.taken.ends.push(run.last);
            }
            if Instant::now() >= until {
                break;
            }
        }
        Ok(())
    }

    /// The oldest query, if the entries before it are applied. There is none while jobs are begun:
    /// then the machine's memory is ahead of its data.
    pub(crate) fn next_query(&mut self) -> Option<Query> {
        self.queries.pop_front_if(|query| {
            self.begun.is_none() && (self.queued.is_empty() || self.applied.index >= query.behind)
        })
    }
}
