//! Caches the results of point reads, each of which otherwise searches a filter, an index and a
//! block. It belongs to one immutable version of the tables, so it needs no invalidation.

use super::tables::Stored;
use bytes::Bytes;
use lsm_tree::{InternalValue, ValueType};
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The largest key and value, or key and blob pointer, that are cached.
const ROW_BYTES_MAX: usize = 448;
/// Rows per set. With only one, collisions make a fifth of the reads miss in a half-full cache.
const WAYS: usize = 8;

/// A set-associative cache that never blocks.
pub(super) struct Rows {
    count: usize,
    /// Most versions of a follower's tables are never read.
    sets: OnceLock<Box<[Mutex<Set>]>>,
}

#[derive(Default)]
struct Set {
    /// The tag of each row's key, so that a lookup reads only the row that matches.
    cached: Tags,
    /// The tags of keys that have recently missed.
    missed: Tags,
    /// The key's length, the key followed by the value, and the value's type.
    rows: [Option<(usize, Bytes, ValueType)>; WAYS],
}

#[derive(Default)]
struct Tags {
    tags: [u32; WAYS],
    oldest: usize,
}

impl Tags {
    /// The lower bits of the hash select the set.
    const fn tag(hash: u64) -> u32 {
        (hash >> u32::BITS) as u32
    }

    fn position(&self, hash: u64) -> Option<usize> {
        self.tags.iter().position(|tag| *tag == Self::tag(hash))
    }

    /// Replaces the oldest tag, and returns its position.
    fn push(&mut self, hash: u64) -> usize {
        let at = self.oldest;
        self.tags[at] = Self::tag(hash);
        self.oldest = (at + 1) % WAYS;
        at
    }
}

impl Rows {
    pub(super) fn new(bytes: u64) -> Self {
        let count = bytes as usize / (WAYS * ROW_BYTES_MAX + size_of::<Mutex<Set>>());
        Self { count: count.max(1), sets: OnceLock::new() }
    }

    fn set(&self, hash: u64) -> Option<MutexGuard<'_, Set>> {
        let sets = self.sets.get_or_init(|| (0..self.count).map(|_| Mutex::default()).collect());
        sets[hash as u32 as usize % self.count].try_lock().ok()
    }

    pub(super) fn get(&self, hash: u64, key: &[u8]) -> Option<Stored> {
        let set = self.set(hash)?;
        let (length, row, kind) = set.rows[set.cached.position(hash)?].as_ref()?;
        (row[..*length] == *key).then(|| Stored::new(*kind, row.slice(length..)))
    }

    /// Admits a row at its second miss, so that keys that are read once cost no copy.
    pub(super) fn offer(&self, hash: u64, item: &InternalValue) {
        let (key, value) = (item.key.user_key.as_slice(), item.value.as_slice());
        if key.len() + value.len() > ROW_BYTES_MAX {
            return;
        }
        let Some(mut set) = self.set(hash) else { return };
        if set.missed.position(hash).is_none() {
            set.missed.push(hash);
            return;
        }
        let at = set.cached.position(hash).unwrap_or_else(|| set.cached.push(hash));
        set.rows[at] = Some((key.len(), [key, value].concat().into(), item.key.value_type));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_holds_the_newest_rows_that_missed_twice() {
        let (rows, ways) = (Rows::new(0), WAYS as u8);
        let hash = |key: u8| u64::from(key) << u32::BITS;
        let offer = |key: u8| {
            let item = InternalValue::from_components(vec![key], vec![!key], 0, ValueType::Value);
            rows.offer(hash(key), &item);
        };
        let has = |key: u8| match rows.get(hash(key), &[key]) {
            Some(Stored::Inline(value)) => value[..] == [!key],
            _ => false,
        };
        (1..=ways).for_each(offer);
        assert!(!(1..=ways).any(has));
        (1..=ways).for_each(offer);
        assert!((1..=ways).all(has));
        assert!(rows.get(hash(1), &[2]).is_none(), "another key with the same hash");
        [ways + 1; 2].into_iter().for_each(offer);
        assert!(!has(1) && (2..=ways + 1).all(has));
    }

    #[test]
    fn only_small_rows_are_cached() {
        for (bytes, is_cached) in [(ROW_BYTES_MAX, true), (ROW_BYTES_MAX + 1, false)] {
            let (rows, value) = (Rows::new(0), vec![7; bytes - 3]);
            let item = InternalValue::from_components(b"key".to_vec(), value, 0, ValueType::Value);
            (0..2).for_each(|_| rows.offer(u64::MAX, &item));
            assert_eq!(rows.get(u64::MAX, b"key").is_some(), is_cached);
        }
    }

    #[test]
    fn the_largest_rows_fill_most_of_the_budget_and_no_more() {
        let (rows, budget) = (Rows::new(100_000), 100_000 / ROW_BYTES_MAX);
        let item = InternalValue::from_components(vec![1], vec![7], 0, ValueType::Value);
        let hashes = (1..1000).map(|it| it << 32 | it);
        hashes.clone().flat_map(|it| [it; 2]).for_each(|hash| rows.offer(hash, &item));
        let cached = hashes.filter(|hash| rows.get(*hash, &[1]).is_some()).count();
        assert!((budget * 3 / 4..budget).contains(&cached), "{cached}");
    }
}
