//! Hands [background jobs](crate::background) to the threads, and takes their groups back.

use super::Applier;
use crate::{
    background::{BackgroundJob, Returned},
    group::{Group, Machine, is_expired},
    ids::StateEpoch,
    job::{Done, JobName, Outcome},
};
use roadstead_env::engine::{Batch, EngineError};

impl Applier {
    /// From now on the caller runs each [`Applier::background_job`], after each turn.
    pub(crate) fn lending(mut self, machine_threads: usize) -> Self {
        self.background.start_lending(machine_threads);
        self
    }

    /// Something to be run on another thread and then given to [`Applier::returned`].
    pub(crate) fn background_job(&mut self) -> Option<BackgroundJob> {
        self.background.next_job()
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
        while let Some(old) = group.queries.pop_front_if(|it| is_expired(it.since, self.now)) {
            self.answer(old.group, Outcome::Behind { id: old.id, applied: group.applied });
        }
        if group.is_busy() {
            self.groups.busy.push(local);
        }
        if !group.queries.is_empty() {
            self.background.wake(&group);
        }
        self.groups.insert(group);
        called.into_iter().for_each(|called| self.called(local, called));
        self.after_call(local);
        for (key, transfer, epoch) in away.into_iter().flat_map(|away| away.staged) {
            let outcome = self.groups.staged(key, transfer, epoch);
            self.answer(key, outcome);
        }
        let held = self.background.take_held(local);
        held.into_iter().try_for_each(|(key, work, since)| self.start(key, work, since))
    }

    /// Stops the groups whose databases hang.
    pub(super) fn give_up_hanging(&mut self) -> Result<(), EngineError> {
        self.background.give_up_hanging(self.now).into_iter().try_for_each(|(key, reason)| {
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
