//! Caches the results of point reads, each of which otherwise searches a filter, an index and a
//! block. It belongs to one immutable version of the tables, so it needs no invalidation.

use super::tables::Stored;
use bytes::Bytes;
use lsm_tree::{InternalValue, ValueType};
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The largest key and value, or key and blob pointer, that are cached.
const ROW_BYTES_MAX: usize = 448;

/// A direct-mapped cache that never blocks.
pub(super) struct Rows {
    count: usize,
    /// Most versions of a follower's tables are never read.
    slots: OnceLock<Box<[Mutex<Slot>]>>,
}

#[derive(Default)]
struct Slot {
    /// The hash of the key that last missed.
    missed: u64,
    /// The key's length, the key followed by the value, and the value's type.
    row: Option<(usize, Bytes, ValueType)>,
}

impl Rows {
    pub(super) fn new(bytes: u64) -> Self {
        let count = bytes as usize / (ROW_BYTES_MAX + size_of::<Mutex<Slot>>());
        Self { count: count.max(1), slots: OnceLock::new() }
    }

    fn slot(&self, hash: u64) -> Option<MutexGuard<'_, Slot>> {
        let slots = self.slots.get_or_init(|| (0..self.count).map(|_| Mutex::default()).collect());
        slots[hash as usize % self.count].try_lock().ok()
    }

    pub(super) fn get(&self, hash: u64, key: &[u8]) -> Option<Stored> {
        let slot = self.slot(hash)?;
        let (length, row, kind) = slot.row.as_ref()?;
        (row[..*length] == *key).then(|| Stored::new(*kind, row.slice(length..)))
    }

    /// Admits a row at its second miss, so that keys that are read once cost no copy.
    pub(super) fn offer(&self, hash: u64, item: &InternalValue) {
        let (key, value) = (item.key.user_key.as_slice(), item.value.as_slice());
        if key.len() + value.len() <= ROW_BYTES_MAX
            && let Some(mut slot) = self.slot(hash)
            && std::mem::replace(&mut slot.missed, hash) == hash
        {
            slot.row = Some((key.len(), [key, value].concat().into(), item.key.value_type));
        }
    }
}
