//! The open groups that are on the applier's thread, and the order in which they apply.

use crate::{
    failure::Failure,
    group::Group,
    ids::{GroupKey, StateEpoch, TransferId},
    job::{Done, JobName, Outcome},
    staging::Stage,
    transfer_error::Refusal,
};
use roadstead_store::prefix::Local;
use std::ops::Deref;

#[derive(Default)]
pub(super) struct Groups {
    /// By local number. A tree would cost each job several cache misses.
    here: Vec<Option<Box<Group>>>,
    /// Groups with queued entries, in the order of their turn.
    pub(super) busy: Vec<Local>,
}

impl Groups {
    /// The group with this number, of any incarnation.
    pub(super) fn get(&self, local: Local) -> Option<&Group> {
        self.here.get(local.0 as usize)?.as_deref()
    }

    pub(super) fn get_mut(&mut self, local: Local) -> Option<&mut Group> {
        self.here.get_mut(local.0 as usize)?.as_deref_mut()
    }

    /// The group, if it is open in this incarnation.
    pub(super) fn exact(&self, key: GroupKey) -> Option<&Group> {
        self.get(key.local).filter(|group| group.key == key)
    }

    pub(super) fn exact_mut(&mut self, key: GroupKey) -> Option<&mut Group> {
        self.get_mut(key.local).filter(|group| group.key == key)
    }

    /// The group, if it is open and has not failed; else the answer.
    pub(super) fn running(&self, key: GroupKey, of: JobName) -> Result<&Group, Done> {
        if_running(self.exact(key), key, of)
    }

    pub(super) fn running_mut(&mut self, key: GroupKey, of: JobName) -> Result<&mut Group, Done> {
        if_running(self.exact_mut(key), key, of)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Group> {
        self.here.iter_mut().flatten().map(Box::as_mut)
    }

    pub(super) fn insert(&mut self, group: Box<Group>) {
        let place = group.key.local.0 as usize;
        self.here.resize_with(self.here.len().max(place + 1), || None);
        self.here[place] = Some(group);
    }

    pub(super) fn remove(&mut self, local: Local) -> Option<Box<Group>> {
        self.here.get_mut(local.0 as usize)?.take()
    }

    /// What a sync means for the reception that waited for it, unless that was thrown away
    /// meanwhile.
    pub(super) fn staged(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        epoch: StateEpoch,
    ) -> Outcome {
        let group = self.exact_mut(key);
        match group.and_then(|group| group.staging.as_mut()) {
            Some(staging) if staging.epoch == epoch => {
                staging.stage = Stage::Ready;
                Outcome::Staged { transfer, at: staging.at, epoch }
            }
            _ => Outcome::StageRefused { transfer, why: Refusal::Aborted },
        }
    }

    /// Takes a group out for another thread.
    pub(super) fn lend(&mut self, local: Local) -> Option<Box<Group>> {
        let group = self.remove(local)?;
        // Its return lists it again. Listed twice, it would apply two slices before one commit, and
        // the second would not see the writes of the first.
        self.busy.retain(|busy| *busy != local);
        Some(group)
    }
}

fn if_running<G: Deref<Target = Group>>(
    group: Option<G>,
    key: GroupKey,
    of: JobName,
) -> Result<G, Done> {
    let failed = |reason| Done::Group(key, Outcome::Failed { reason, of });
    let group = group.ok_or_else(|| failed(Failure::NotOpen))?;
    match group.failure() {
        None => Ok(group),
        Some(failure) => Err(failed(failure.clone())),
    }
}
