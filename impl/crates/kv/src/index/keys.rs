//! The sorted keys of one tree node, packed so that a search touches few cache lines.
//!
//! The common prefix is stored once, followed by each key's suffix. A search compares the first six
//! bytes of the suffixes as integers, and reads a suffix only if those are equal.

use std::{cmp::Ordering, ops::Range};

/// The most keys that a node can hold.
pub(super) const CAPACITY: usize = u16::MAX as usize / PACKED_BYTES_MAX;

/// The rest of a longer key has its own allocation, so that an insert never moves megabytes.
const PACKED_BYTES_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    slots: Vec<Slot>,
    /// The prefix, and then the suffixes in order.
    bytes: Vec<u8>,
    prefix_len: usize,
    /// The part of each key beyond [`PACKED_BYTES_MAX`]. Missing entries at the end are empty.
    overflow: Vec<Box<[u8]>>,
}

/// The first six bytes of a suffix, padded with zeros, and then the offset of its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Slot(u64);

impl Slot {
    fn new(suffix: &[u8], end: usize) -> Self {
        let padded = || std::array::from_fn(|at| suffix.get(at).copied().unwrap_or(0));
        let first = u64::from_be_bytes(suffix.first_chunk().copied().unwrap_or_else(padded));
        Self(first >> u16::BITS << u16::BITS | end as u64)
    }

    const fn head(self) -> u64 {
        self.0 >> u16::BITS
    }

    const fn end(self) -> usize {
        self.0 as u16 as usize
    }
}

/// A key in a node: its prefix, suffix and overflow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Key<'a>([&'a [u8]; 3]);

impl Key<'_> {
    pub(super) fn len(self) -> usize {
        self.0.iter().map(|part| part.len()).sum()
    }

    pub(super) fn to_vec(self) -> Vec<u8> {
        self.0.concat()
    }
}

impl Keys {
    pub(super) const fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn get(&self, at: usize) -> Key<'_> {
        Key([self.prefix(), self.suffix(at), self.overflow(at)])
    }

    /// Like [`slice::binary_search`].
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (packed, overflow) = split_overflow(key);
        let Some(suffix) = packed.strip_prefix(self.prefix()) else {
            return Err(if packed < self.prefix() { 0 } else { self.len() });
        };
        let wanted = Slot::new(suffix, 0);
        // Unlike a binary search, a scan lets the CPU load all cache lines at once.
        let mut low = self.slots.iter().take_while(|slot| **slot < wanted).count();
        let ties = self.slots[low..].iter().take_while(|slot| slot.head() == wanted.head());
        let mut high = low + ties.count();
        while low < high {
            let at = low.midpoint(high);
            let by_overflow = || match (self.overflow(at), overflow) {
                ([], []) => Ordering::Equal,
                (stored, wanted) => stored.cmp(wanted),
            };
            match self.suffix(at).cmp(suffix).then_with(by_overflow) {
                Ordering::Less => low = at + 1,
                Ordering::Equal => return Ok(at),
                Ordering::Greater => high = at,
            }
        }
        Err(low)
    }

    /// The number of keys below `key`.
    pub(super) fn below(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|at| at)
    }

    /// The number of keys up to and including `key`.
    pub(super) fn through(&self, key: &[u8]) -> usize {
        self.search(key).map_or_else(|at| at, |at| at + 1)
    }

    /// Inserts a key at its position in the order.
    pub(super) fn insert(&mut self, at: usize, key: &[u8]) {
        let (packed, overflow) = split_overflow(key);
        self.insert_parts(at, packed, overflow.into());
    }

    pub(super) fn remove(&mut self, at: usize) {
        let removed = self.bytes.drain(self.start(at)..self.slots[at].end()).len();
        self.slots.remove(at);
        self.slots[at..].iter_mut().for_each(|slot| slot.0 -= removed as u64);
        if at < self.overflow.len() {
            self.overflow.remove(at);
        }
    }

    /// Moves the keys from `at` on to a new node. Neither part may be empty.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let [lower, upper] = [0..at, at..self.len()].map(|part| {
            let shared = common_len(self.suffix(part.start), self.suffix(part.end - 1));
            self.repack(part, self.prefix_len + shared)
        });
        let overflow = self.overflow.split_off(at.min(self.overflow.len()));
        *self = Self { overflow: std::mem::take(&mut self.overflow), ..lower };
        Self { overflow, ..upper }
    }

    /// Adds keys that are all greater.
    pub(super) fn append(&mut self, mut other: Self) {
        let mut overflow = std::mem::take(&mut other.overflow).into_iter();
        for at in 0..other.len() {
            let packed = other.get(at).to_vec();
            self.insert_parts(self.len(), &packed, overflow.next().unwrap_or_default());
        }
    }

    /// The shortest byte string that is above the key before `at`, and not above the key at `at`.
    pub(super) fn separator(&self, at: usize) -> Vec<u8> {
        let mut key = self.get(at).to_vec();
        key.truncate(common_len(&self.get(at - 1).to_vec(), &key) + 1);
        key
    }

    fn insert_parts(&mut self, at: usize, packed: &[u8], overflow: Box<[u8]>) {
        if self.slots.is_empty() {
            (self.bytes, self.prefix_len) = (packed.to_vec(), packed.len());
        } else if !packed.starts_with(self.prefix()) {
            let repacked = self.repack(0..self.len(), common_len(packed, self.prefix()));
            *self = Self { overflow: std::mem::take(&mut self.overflow), ..repacked };
        }
        let (start, suffix) = (self.start(at), &packed[self.prefix_len..]);
        let moved = start..self.bytes.len();
        self.bytes.extend_from_slice(suffix);
        self.bytes.copy_within(moved, start + suffix.len());
        self.bytes[start..][..suffix.len()].copy_from_slice(suffix);
        self.slots.insert(at, Slot::new(suffix, start));
        self.slots[at..].iter_mut().for_each(|slot| slot.0 += suffix.len() as u64);
        if at < self.overflow.len() || !overflow.is_empty() {
            self.overflow.resize_with(at.max(self.overflow.len()), Box::default);
            self.overflow.insert(at, overflow);
        }
    }

    /// Copies some keys, which share `prefix_len` bytes, without their overflow.
    fn repack(&self, part: Range<usize>, prefix_len: usize) -> Self {
        let (kept, released) = self.prefix().split_at(prefix_len.min(self.prefix_len));
        let gained = prefix_len - kept.len();
        let suffixes = part.clone().map(|at| &self.suffix(at)[gained..]);
        let size: usize = suffixes.clone().map(|suffix| released.len() + suffix.len()).sum();
        let mut bytes = Vec::with_capacity(prefix_len + size);
        bytes.extend_from_slice(kept);
        bytes.extend_from_slice(&self.suffix(part.start)[..gained]);
        let slots = Vec::from_iter(suffixes.map(|suffix| {
            let start = bytes.len();
            bytes.extend_from_slice(released);
            bytes.extend_from_slice(suffix);
            Slot::new(&bytes[start..], bytes.len())
        }));
        Self { slots, bytes, prefix_len, overflow: Vec::new() }
    }

    fn prefix(&self) -> &[u8] {
        &self.bytes[..self.prefix_len]
    }

    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(self.prefix_len, |before| self.slots[before].end())
    }

    fn suffix(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.slots[at].end()]
    }

    fn overflow(&self, at: usize) -> &[u8] {
        self.overflow.get(at).map_or(&[], |bytes| bytes)
    }
}

fn split_overflow(key: &[u8]) -> (&[u8], &[u8]) {
    key.split_at(key.len().min(PACKED_BYTES_MAX))
}

fn common_len(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}
