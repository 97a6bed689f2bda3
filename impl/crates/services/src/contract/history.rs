//! The states of recent blocks. Each block stores the values that it has replaced, in one record.
//! Memory has the same by key, so a read of the past costs one look-up more.

use super::{FORMAT, chain::key};
use bytes::Bytes;
use roadstead_base::{
    call::{encode, stored},
    state_machine::{StateMachineError, StateRead, StateWrite},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    ops::ControlFlow,
};

// These decide what is stored, so all members must have the same.

/// States before the latest that are always kept. Source: geth.
const RECENT_BLOCKS: usize = 128;
/// Older ones are kept for so long after they were the latest, while all take at most so much.
const RECENT_SECONDS: u64 = 60;
const RECENT_BYTES_MAX: usize = 128 << 20;
/// What a block and each of its changes count for: about their memory.
const ITEM_BYTES: usize = 192;
/// Blocks that one command forgets.
const FORGOTTEN_MAX: usize = 8_192;

/// Values by key; `None` where there is none.
pub(super) type Values = BTreeMap<Bytes, Option<Bytes>>;

/// What is stored for a block.
#[derive(Serialize, Deserialize)]
struct Undo {
    time: u64,
    replaced: Values,
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// Number, time and changed keys of the last blocks, ascending.
    blocks: VecDeque<(u64, u64, Vec<Bytes>)>,
    /// The blocks that have changed a key, ascending, each with the value before it.
    versions: BTreeMap<Bytes, VecDeque<(u64, Option<Bytes>)>>,
    items: usize,
}

impl History {
    pub(super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let mut history = Self::default();
        state.scan(b"u"..b"v", &mut |key, value| {
            let number = key.last_chunk().copied().map_or(0, u64::from_be_bytes);
            history.note(number, stored(FORMAT, &value)?);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(history)
    }

    /// The first block whose state is known.
    pub(super) fn oldest(&self, latest: u64) -> u64 {
        latest.saturating_sub(self.blocks.len() as u64)
    }

    /// What a key held after this block, if a later one has changed it.
    pub(super) fn at(&self, key: &[u8], block: u64) -> Option<&Option<Bytes>> {
        let versions = self.versions.get(key)?;
        versions.get(versions.partition_point(|(by, _)| *by <= block)).map(|(_, value)| value)
    }

    /// To be called before the next block's `changes` are written.
    pub(super) fn record(
        &mut self,
        state: &mut dyn StateWrite,
        (number, time): (u64, u64),
        changes: &Values,
    ) -> Result<(), StateMachineError> {
        let mut undo = Undo { time, replaced: Values::new() };
        for (key, value) in changes {
            let before = state.get(key)?;
            if before != *value {
                // A copy, since the store's value may hold a whole page in memory.
                undo.replaced.insert(key.clone(), before.as_deref().map(Bytes::copy_from_slice));
            }
        }
        state.put(undo_key(number), encode(FORMAT, &undo));
        self.note(number, undo);
        self.forget(state, time);
        Ok(())
    }

    fn note(&mut self, number: u64, Undo { time, replaced }: Undo) {
        self.items += 1 + replaced.len();
        let keys = replaced.into_iter().map(|(key, value)| {
            let entry = self.versions.entry(key);
            let shared = entry.key().clone();
            entry.or_insert_with(|| VecDeque::with_capacity(1)).push_back((number, value));
            shared
        });
        self.blocks.push_back((number, time, keys.collect()));
    }

    /// From when on there is something to forget.
    pub(super) fn expiry(&self) -> Option<u64> {
        let (_, time, _) = self.blocks.front().filter(|_| self.blocks.len() > RECENT_BLOCKS)?;
        let is_full = self.items * ITEM_BYTES > RECENT_BYTES_MAX;
        Some(if is_full { 0 } else { time.saturating_add(RECENT_SECONDS + 1) })
    }

    pub(super) fn forget(&mut self, state: &mut dyn StateWrite, now: u64) {
        for _ in 0..FORGOTTEN_MAX {
            let is_due = self.expiry().is_some_and(|at| at <= now);
            let Some((number, _, keys)) = self.blocks.pop_front_if(|_| is_due) else { break };
            state.delete(undo_key(number));
            self.items -= 1 + keys.len();
            for key in keys {
                let Entry::Occupied(mut versions) = self.versions.entry(key) else { continue };
                versions.get_mut().pop_front();
                trim(versions.get_mut());
                if versions.get().is_empty() {
                    versions.remove();
                }
            }
        }
        trim(&mut self.blocks);
    }
}

/// Gives back the memory of a burst.
fn trim<T>(queue: &mut VecDeque<T>) {
    if queue.len() < queue.capacity() / 4 {
        queue.shrink_to_fit();
    }
}

fn undo_key(number: u64) -> Bytes {
    key(b'u', number.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::initial::Initial;

    #[test]
    fn a_full_history_keeps_less_than_a_minute_but_the_last_blocks() {
        let (mut history, mut state) = (History::default(), Initial::default());
        for number in 1..=200 {
            history.record(&mut state, (number, 5), &Values::new()).unwrap();
        }
        assert_eq!(history.oldest(200), 0);
        for (items, oldest) in [(RECENT_BYTES_MAX / ITEM_BYTES + 10, 10), (RECENT_BYTES_MAX, 72)] {
            history.items = items;
            history.forget(&mut state, 5);
            assert_eq!(History::load(&state).unwrap().oldest(200), oldest);
        }
    }
}
