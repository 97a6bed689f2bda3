//! Digests of a group's data: of all of it for an operator, and slice by slice for members that
//! compare their states.
//!
//! They cover what the machine has stored. The client table is left out: it holds answers, which
//! releases may word differently.

use super::{
    data,
    failure::Failure,
    host::Applier,
    job::{Done, GroupKey, JobName, Outcome, StateEpoch},
};
use roadstead_base::{
    engine::{Durability, EngineError, Read, Space, cursor},
    env::batch_size,
    sha256::Sha256,
    state_machine::KEY_BYTES_MAX,
};
use roadstead_spec::{Index, wire::body::DigestRequest};
use roadstead_store::{prefix, prefix::Local};
use std::ops::ControlFlow;

/// A slice ends with the item that brings its cost to this. It is read within milliseconds, which
/// matters: while a view is held, the database keeps all that is written meanwhile in memory. All
/// members must cut in the same places, so both numbers are part of the protocol.
const SLICE_COST: u64 = 1 << 20;
/// What it takes to read an item, beside its bytes.
const ITEM_COST: u64 = 256;

/// The digest of consecutive keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SliceDigest {
    /// SHA-256 over the keys and values, each behind its length.
    pub hash: [u8; 32],
    /// Where the next slice begins; empty if this was the last.
    pub next: Vec<u8>,
    /// What it took to read, in bytes.
    pub cost: u64,
}

/// The last entry that is applied in this view, and the digest of all its data.
pub fn digest(
    view: Box<dyn Read + Send + Sync>,
    local: Local,
    epoch: StateEpoch,
) -> Result<(Index, [u8; 32]), Failure> {
    let (applied, mut hash) = (data::applied(&*view, local, epoch)?.index, Sha256::new());
    let prefix = prefix::state_data(local, epoch.0);
    for item in cursor(view, Space::State, prefix.as_slice()..&crate::data_end(prefix)) {
        let (key, value) = item.map_err(|error| Failure::Unreadable(error.to_string()))?;
        hash_item(&mut hash, prefix.strip(&key).unwrap_or(&key), &value);
    }
    Ok((applied, hash.finish()))
}

pub(super) fn hash_item(hash: &mut Sha256, key: &[u8], value: &[u8]) {
    for part in [key, value] {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
}

fn slice(
    view: &dyn Read,
    local: Local,
    epoch: StateEpoch,
    from: &[u8],
    cost_max: u64,
) -> Result<SliceDigest, EngineError> {
    let prefix = prefix::state_data(local, epoch.0);
    let (mut hash, mut next, mut cost) = (Sha256::new(), Vec::new(), 0);
    view.scan(Space::State, &prefix.key(from)..&prefix.end(), &mut |key, value| {
        let key = prefix.strip(key).unwrap_or(key);
        if super::kept::is_page(key) {
            return ControlFlow::Break(());
        }
        hash_item(&mut hash, key, &value);
        cost += (key.len() + value.len()) as u64 + ITEM_COST;
        if cost < cost_max {
            return ControlFlow::Continue(());
        }
        // Not the next key here: another member may have one before that.
        next = [key, &[0]].concat();
        ControlFlow::Break(())
    })?;
    Ok(SliceDigest { hash: hash.finish(), next, cost })
}

/// A slice that is to be read, on any thread.
pub(super) struct Reading {
    key: GroupKey,
    epoch: StateEpoch,
    request: DigestRequest,
    view: Box<dyn Read + Send + Sync>,
}

impl Reading {
    pub(super) fn run(self) -> Done {
        let local = self.key.local;
        let digest = slice(
            &*self.view,
            local,
            self.epoch,
            &self.request.from,
            batch_size(4096, SLICE_COST as usize) as u64,
        );
        let error = digest.as_ref().err().map(ToString::to_string);
        self.answer(digest.ok(), error)
    }

    pub(super) fn answer(self, digest: Option<SliceDigest>, error: Option<String>) -> Done {
        Done::Group(self.key, Outcome::Digested { round: self.request.round, digest, error })
    }
}

impl Applier {
    /// Takes a view behind all that was asked to be applied before.
    pub(super) fn digest(
        &mut self,
        key: GroupKey,
        request: DigestRequest,
    ) -> Result<(), EngineError> {
        self.settle(key.local)?;
        let is_possible = request.from.len() <= KEY_BYTES_MAX + 1;
        let group = self.running(key, JobName::Digest).ok();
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
        if let Some(group) = self.groups.get_mut(&key.local).filter(|group| group.key == key) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::engine::{Batch, Engine};
    use roadstead_store::memory::MemoryEngine;

    /// Goal: no key falls between two slices. Method: the first member cuts; the second has one key
    /// more, in every place.
    #[test]
    fn a_key_too_many_is_in_some_slice() {
        let state = |local, extra: Option<u8>| {
            let (engine, mut batch) = (MemoryEngine::new(), Batch::default());
            for key in (1..12).step_by(2).chain(extra) {
                batch.put(Space::State, prefix::state_data(local, 1).key(&[key]), "value");
            }
            engine.commit(batch, Durability::Buffered).unwrap();
            move |from: &[u8]| slice(&engine, local, StateEpoch(1), from, 2 * ITEM_COST).unwrap()
        };
        for extra in (0..=12).step_by(2).map(Some).chain([None]) {
            let (first, second) = (state(Local(1), None), state(Local(2), extra));
            let next = |from: &Vec<u8>| Some(first(from).next).filter(|next| !next.is_empty());
            let starts: Vec<_> = std::iter::successors(Some(Vec::new()), next).collect();
            assert_eq!(starts.len(), 4);
            let differs = starts.iter().any(|from| first(from).hash != second(from).hash);
            assert_eq!(differs, extra.is_some(), "{extra:?}");
        }
    }
}
