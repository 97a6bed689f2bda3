//! Changes that are not in a table yet.
//!
//! A value is overwritten in place, unless a view may still read it. A group's applied index and
//! sessions change with every write, but take one entry each.

use bytes::{Bytes, BytesMut};
use roadstead_base::engine::Change;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::{Bound, Range},
    sync::{
        Arc, PoisonError, RwLock, RwLockReadGuard,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

/// Covers a group's prefix, and a revision of `kv` or the id of a session.
const HEAD_BYTES: usize = 32;
/// The memory of an entry, in B-tree nodes that are about half full.
const ENTRY_BYTES: usize = 2 * size_of::<(Key, Slot)>();
/// The most entries that a scan reads while it holds the lock.
const CHUNK_MAX: usize = 64;

/// A key whose first bytes are inline, so that a search follows no pointers. It sorts like its
/// bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    /// Big-endian, padded with zeros.
    head: [u64; HEAD_BYTES / 8],
    tail: Option<Box<[u8]>>,
    len: usize,
}

impl Key {
    pub(super) fn new(key: &[u8]) -> Self {
        let (first, tail) = key.split_at(key.len().min(HEAD_BYTES));
        let mut head = [[0; 8]; HEAD_BYTES / 8];
        head.as_flattened_mut()[..first.len()].copy_from_slice(first);
        let tail = (!tail.is_empty()).then(|| tail.into());
        Self { head: head.map(u64::from_be_bytes), tail, len: key.len() }
    }

    /// Short keys are cut from `buffer`, which saves a flush two allocations per key.
    fn to_bytes(&self, buffer: &mut BytesMut) -> Bytes {
        let head = self.head.map(u64::to_be_bytes);
        let first = &head.as_flattened()[..self.len.min(HEAD_BYTES)];
        if let Some(tail) = self.tail.as_deref() {
            return [first, tail].concat().into();
        }
        buffer.extend_from_slice(first);
        buffer.split().freeze()
    }
}

struct Slot {
    batch: u64,
    /// `None` is a deletion.
    value: Option<Bytes>,
}

#[derive(Default)]
struct Items {
    newest: BTreeMap<Key, Slot>,
    /// Overwritten values that views may read, by key and batch.
    older: BTreeMap<(Key, u64), Option<Bytes>>,
    /// The number of batches so far.
    batches: u64,
}

impl Items {
    fn value_at(&self, key: &Key, slot: &Slot, at: u64) -> Option<Option<Bytes>> {
        if slot.batch <= at {
            return Some(slot.value.clone());
        }
        let ((found, _), value) = self.older.range(..=(key.clone(), at)).next_back()?;
        (found == key).then(|| value.clone())
    }
}

#[derive(Default)]
pub(super) struct Memtable {
    items: RwLock<Items>,
    /// The position of the newest view. Accessed only under the lock.
    pinned: AtomicU64,
    bytes: AtomicU64,
    /// Whether a batch has skipped the journal, so that the flush will take new disk space.
    pub(super) is_unjournaled: AtomicBool,
}

impl Memtable {
    fn read(&self) -> RwLockReadGuard<'_, Items> {
        self.items.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Overwritten values still count: they are in the journal, and may share a buffer with others.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Makes the changes visible together.
    pub(super) fn apply(&self, changes: impl IntoIterator<Item = Change>) {
        let mut items = self.items.write().unwrap_or_else(PoisonError::into_inner);
        let Items { newest, older, batches } = &mut *items;
        *batches += 1;
        let (pinned, entries) = (self.pinned.load(Relaxed), newest.len() + older.len());
        let mut bytes = 0;
        for change in changes {
            let (key, value) = match change {
                Change::Put(_, key, value) => (key, Some(value)),
                Change::Delete(_, key) => (key, None),
            };
            bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
            let slot = Slot { batch: *batches, value };
            match newest.entry(Key::new(&key)) {
                Entry::Vacant(entry) => drop(entry.insert(slot)),
                Entry::Occupied(mut entry) => {
                    let old = entry.insert(slot);
                    if old.batch <= pinned {
                        older.insert((entry.key().clone(), old.batch), old.value);
                    }
                }
            }
        }
        bytes += (newest.len() + older.len() - entries) * ENTRY_BYTES;
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// A position at which the current contents stay readable.
    pub(super) fn pin(&self) -> u64 {
        let items = self.read();
        self.pinned.store(items.batches, Relaxed);
        items.batches
    }

    /// The key's last change as of a pinned position, or of `u64::MAX` for the newest.
    pub(super) fn get(&self, key: &Key, at: u64) -> Option<Option<Bytes>> {
        let items = self.read();
        items.value_at(key, items.newest.get(key)?, at)
    }

    /// The changes in a range that is not inverted. Commits can go on between the items.
    pub(super) fn range(
        self: Arc<Self>,
        range: Range<&[u8]>,
        at: u64,
        is_reverse: bool,
    ) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + Send + use<> {
        let mut start = Bound::Included(Key::new(range.start));
        let mut end = Bound::Excluded(Key::new(range.end));
        let mut count = 1;
        let chunks = std::iter::from_fn(move || {
            // Many scans want only their first item.
            count = CHUNK_MAX.min(2 * count);
            let items = self.read();
            let mut rest = items.newest.range((start.as_ref(), end.as_ref()));
            let next = || if is_reverse { rest.next_back() } else { rest.next() };
            let (mut chunk, mut last) = (Vec::with_capacity(count), None);
            let mut keys = BytesMut::with_capacity(count * HEAD_BYTES);
            for (key, slot) in std::iter::from_fn(next).take(count) {
                let value = items.value_at(key, slot, at);
                chunk.extend(value.map(|value| (key.to_bytes(&mut keys), value)));
                last = Some(key);
            }
            *(if is_reverse { &mut end } else { &mut start }) = Bound::Excluded(last?.clone());
            Some(chunk)
        });
        chunks.flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::batch, *};

    #[test]
    fn every_change_counts_but_only_new_keys_and_pinned_values_take_an_entry() {
        let memtable = Memtable::default();
        let growth = |key: &str| {
            let before = memtable.bytes();
            memtable.apply(batch([(key, Some("value".into()))]).changes);
            (memtable.bytes() - before) as usize
        };
        let new = 8 + ENTRY_BYTES;
        assert_eq!(["one", "two", "one"].map(growth), [new, new, 8]);
        memtable.pin();
        assert_eq!(["one", "one", "two", "six", "six"].map(growth), [new, 8, new, new, 8]);
    }
}
