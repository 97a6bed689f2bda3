//! The jobs that need a group settled first: all that is queued for it is applied and committed.
//! If the group has a database, they go on when the call to that has returned.

use super::Applier;
use crate::{
    data,
    failure::Failure,
    group::{Call, Called, Group},
    ids::{GroupKey, StateEpoch, TransferId},
    job::{JobName, OnExport, Outcome},
    reading::Reading,
    staging::Stage,
    sweep::Sweeper,
};
use roadstead_base::state_machine::{KEY_BYTES_MAX, StateMachine};
use roadstead_env::engine::{Durability, EngineError};
use roadstead_spec::{Index, NodeId, wire::body::DigestRequest};
use roadstead_store::prefix::Local;

impl Applier {
    pub(super) fn open(
        &mut self,
        key: GroupKey,
        machine: Box<dyn StateMachine>,
        epoch: StateEpoch,
        log_base: Index,
    ) -> Result<(), EngineError> {
        self.close(key)?;
        let group =
            Group::open(key, epoch, machine, log_base, &*self.engine, self.answer_quota.account());
        let has_database = group.has_database();
        self.groups.insert(Box::new(group));
        if has_database {
            return self.call(key.local, Call::Open { log_base });
        }
        self.opened(key);
        Ok(())
    }

    pub(super) fn opened(&mut self, key: GroupKey) {
        let Some(group) = self.groups.get(key.local) else { return };
        let outcome = match (group.corrupt_at, group.failure()) {
            (Some(at), _) => Outcome::Corrupt { at },
            (None, None) => {
                sweep_other_epochs(&mut self.sweeper, group);
                Outcome::Opened { applied: group.applied }
            }
            (None, Some(reason)) => Outcome::Failed { reason: reason.clone(), of: JobName::Open },
        };
        self.after_call(key.local);
        self.answer(key, outcome);
    }

    pub(super) fn export(&mut self, key: GroupKey, reply: OnExport) -> Result<(), EngineError> {
        self.settle(key.local)?;
        match self.groups.exact(key) {
            Some(group) if group.is_in_database() => {
                return self.call(key.local, Call::Export(reply));
            }
            Some(group) => reply(group.failure().cloned().map_or(Ok(None), Err)),
            None => reply(Err(Failure::NotOpen)),
        }
        Ok(())
    }

    /// Forgets a group, if it is open, after everything asked of it was answered.
    pub(super) fn close(&mut self, key: GroupKey) -> Result<(), EngineError> {
        self.settle(key.local)?;
        self.query_handler().ask_all_of(key.local);
        self.views.close_group(key.local);
        if let Some(group) = self.groups.remove(key.local) {
            group.close();
        }
        Ok(())
    }

    pub(super) fn destroy(&mut self, key: GroupKey) -> Result<(), EngineError> {
        if self.groups.get(key.local).is_some_and(|group| group.key != key) {
            self.answer(key, Outcome::Failed { reason: Failure::NotOpen, of: JobName::Destroy });
            return Ok(());
        }
        self.close(key)?;
        self.sweeper.add(key.local, data::epochs(key.local, 0, u64::MAX), Some(key));
        Ok(())
    }

    /// Makes a call, on another thread if there are any. The group has nothing left to apply.
    pub(super) fn call(&mut self, local: Local, call: Call) -> Result<(), EngineError> {
        // An image that was staged in this turn is read from the engine.
        self.settle(local)?;
        let Some(group) = self.groups.get_mut(local) else { return Ok(()) };
        if self.background.has_threads {
            group.call = Some(Box::new(call));
            self.background.wake(group);
            return Ok(());
        }
        let called = group.call(call, &*self.engine, &mut self.batch);
        self.called(local, called);
        self.commit()
    }

    pub(super) fn called(&mut self, local: Local, called: Called) {
        let Some(group) = self.groups.get(local) else { return };
        let key = group.key;
        match called {
            Called::Open => self.opened(key),
            Called::Install { replaced } => self.installed(key, replaced),
            Called::Snapshot { transfer, to, chunk_bytes, image } => {
                self.send_handler().open(key, transfer, to, chunk_bytes, image)
            }
            Called::Export(reply, export) => {
                if let Err(reason) = &export {
                    self.answer(
                        key,
                        Outcome::Failed { reason: reason.clone(), of: JobName::Apply },
                    );
                }
                reply(export.map(Some));
            }
            Called::Close => {}
        }
    }

    pub(super) fn snapshot_open(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        to: NodeId,
        chunk_bytes: usize,
    ) -> Result<(), EngineError> {
        // A view shows what is committed: so everything that was asked to be applied before is
        // committed now.
        self.settle(key.local)?;
        if self.groups.exact(key).is_some_and(Group::is_in_database) {
            return self.call(key.local, Call::Snapshot { transfer, to, chunk_bytes });
        }
        self.send_handler().open(key, transfer, to, chunk_bytes, None);
        Ok(())
    }

    /// After the log database's commit. Whatever was queued for the old data is applied to it
    /// first, so that its answers are right.
    pub(super) fn install(&mut self, key: GroupKey, epoch: StateEpoch) -> Result<(), EngineError> {
        self.settle(key.local)?;
        let group = match self.groups.running_mut(key, JobName::Install) {
            Ok(group) => group,
            Err(failed) => {
                self.done.push(failed);
                return Ok(());
            }
        };
        let staged = group
            .staging
            .as_ref()
            .filter(|staging| staging.stage == Stage::Ready && staging.epoch == epoch);
        let replaced = group.epoch;
        match staged.map(|staging| staging.at) {
            Some(at) => group.install(epoch, at, &*self.engine),
            None => group.fail(Failure::NotStaged(epoch)),
        }
        if group.has_database() {
            let at = group.applied.index;
            return self.call(key.local, Call::Install { at, replaced });
        }
        self.installed(key, replaced);
        Ok(())
    }

    pub(super) fn installed(&mut self, key: GroupKey, replaced: StateEpoch) {
        let Some(group) = self.groups.get(key.local) else { return };
        let (outcome, installed) = match group.failure() {
            None => (Outcome::Installed { epoch: group.epoch, applied: group.applied }, true),
            Some(reason) => {
                (Outcome::Failed { reason: reason.clone(), of: JobName::Install }, false)
            }
        };
        self.after_call(key.local);
        if installed {
            self.sweeper.add_epoch(key.local, replaced);
        }
        self.answer(key, outcome);
    }

    /// Takes a view behind all that was asked to be applied before.
    pub(super) fn digest(
        &mut self,
        key: GroupKey,
        request: DigestRequest,
    ) -> Result<(), EngineError> {
        self.settle(key.local)?;
        let is_possible = request.from.len() <= KEY_BYTES_MAX + 1;
        let group = self.groups.running(key, JobName::Digest).ok();
        let group = group.filter(|group| is_possible && group.applied.index == request.at);
        // A staged image may hold remains of an earlier one, depending on how entries were batched.
        let group = group.filter(|group| !group.has_database() || group.is_in_database());
        let Some(epoch) = group.map(|group| group.epoch) else {
            self.answer(key, Outcome::Digested { round: request.round, digest: None, error: None });
            return Ok(());
        };
        let reading = Reading { key, epoch, request, view: self.engine.snapshot() };
        if self.background.has_threads {
            self.readings.push(reading);
        } else {
            self.done.push(reading.run());
        }
        Ok(())
    }

    /// Marks the group's data, durably, so that it is never opened again.
    pub(super) fn mark_corrupt(&mut self, key: GroupKey, at: Index) -> Result<(), EngineError> {
        self.settle(key.local)?;
        let mut outcome = Outcome::Failed { reason: Failure::NotOpen, of: JobName::Digest };
        if let Some(group) = self.groups.exact_mut(key) {
            let mark = data::corruption_mark(key.local, group.epoch, at);
            self.engine.commit(mark, Durability::Synced)?;
            let failure = group.corrupt(at);
            group.fail(failure);
            outcome = Outcome::Corrupt { at };
        }
        self.after_call(key.local);
        self.answer(key, outcome);
        Ok(())
    }
}

/// The log database is the authority: what lies under another epoch than the one it names was never
/// installed, or was replaced.
fn sweep_other_epochs(sweeper: &mut Sweeper, group: &Group) {
    let local = group.key.local;
    let (used, max) = (group.epoch.0, group.epoch_max.0);
    if used > 0 && group.has_older_epochs {
        sweeper.add(local, data::epochs(local, 0, used - 1), None);
    }
    if max > used {
        sweeper.add(local, data::epochs(local, used + 1, max), None);
    }
}
