//! Hands [background jobs](crate::background) to the threads, and takes their groups back.

use super::Applier;
use crate::{
    background::{Away, BackgroundJob, READER_THREADS, Returned},
    failure::Failure,
    group::{Group, Machine},
    ids::StateEpoch,
    job::{Done, JobName, Outcome},
};
use roadstead_base::engine::{Batch, EngineError};

impl Applier {
    /// From now on the caller runs each [`Applier::background_job`], after each turn.
    pub(crate) fn lending(mut self, machine_threads: usize) -> Self {
        self.background.has_threads = true;
        self.background.machine_threads = machine_threads;
        self.background.reader_threads = READER_THREADS;
        self
    }

    /// Something to be run on another thread and then given to [`Applier::returned`].
    pub(crate) fn background_job(&mut self) -> Option<BackgroundJob> {
        self.background.ready.pop()
    }

    /// The group is back: its jobs go on, and their answers come with the next turn.
    pub(crate) fn returned(&mut self, returned: Returned) -> Result<(), EngineError> {
        let Returned { mut group, called, batch, done } = returned;
        let local = group.key.local;
        let away = self.background.away.remove(&local);
        group.reported = away.as_ref().map_or(group.reported, |away| away.reported);
        self.batch.changes.extend(batch.changes);
        self.commit()?;
        self.done.extend(done);
        while let Some(old) = group.queries.pop_front_if(|it| self.is_expired(it.since)) {
            self.answer(old.group, Outcome::Behind { id: old.id, applied: group.applied });
        }
        if group.is_busy() {
            self.busy.push(local);
        }
        if !group.queries.is_empty() {
            self.background.wake(&group);
        }
        self.groups.insert(local, group);
        called.into_iter().for_each(|called| self.called(local, called));
        self.after_call(local);
        for (key, transfer, epoch) in away.into_iter().flat_map(|away| away.staged) {
            let outcome = self.staged(key, transfer, epoch);
            self.answer(key, outcome);
        }
        let held = self.background.held.remove(&local).unwrap_or_default();
        held.jobs.into_iter().try_for_each(|(key, work, since)| self.start(key, work, since))
    }

    /// Stops the groups whose databases hang.
    pub(crate) fn give_up_hanging(&mut self) -> Result<(), EngineError> {
        let mut hanging = Vec::new();
        for Away { key, applied, watchdog, .. } in self.background.away.values_mut() {
            if let Some(watchdog) = watchdog
                && watchdog.gives_up(self.now)
            {
                let text =
                    format!("a `Database` call exceeded its timeout of {:?}", watchdog.timeout);
                hanging
                    .push((*key, Failure::Machine { doing: "respond", applied: *applied, text }));
            }
        }
        hanging.into_iter().try_for_each(|(key, reason)| {
            self.background.hanging += 1;
            let (failed, account) = (Machine::Failed(reason.clone()), self.answer_quota.account());
            let mut group = Group::new(key, StateEpoch::default(), failed, account);
            // Checkpoints are to report nothing new of it.
            group.applied =
                self.background.away.get(&key.local).map_or(group.applied, |it| it.reported);
            let done = vec![Done::Group(key, Outcome::Failed { reason, of: JobName::Apply })];
            let (group, batch) = (Box::new(group), Batch::default());
            self.returned(Returned { group, called: None, batch, done })
        })
    }
}
