//! Digests of a group's data: of all of it for an operator, and slice by slice for members that
//! compare their states.
//!
//! They cover what the machine has stored. The client table is left out: it holds answers, which
//! releases may word differently.

use crate::{data, failure::Failure, ids::StateEpoch};
use roadstead_base::sha256::Sha256;
use roadstead_env::engine::{EngineError, Read, Space, cursor};
use roadstead_spec::Index;
use roadstead_store::prefix::{self, Local};
use std::ops::ControlFlow;

/// A slice ends with the item that brings its cost to this. It is read within milliseconds, which
/// matters: while a view is held, the database keeps all that is written meanwhile in memory. All
/// members must cut in the same places, so both numbers are part of the protocol.
pub(super) const SLICE_COST: u64 = 1 << 20;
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
    for item in cursor(view, Space::State, prefix.as_slice()..&data::data_end(prefix)) {
        let (key, value) = item.map_err(Failure::unreadable)?;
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

pub(super) fn slice(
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
        if data::is_page(key) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_env::engine::{Batch, Durability, Engine};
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
