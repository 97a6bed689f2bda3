//! The in-memory index from each key to its revisions, which reads use to find stored items. It is
//! rebuilt from the items at startup.
//!
//! An ordered map, because ranges are half of the interface, and a B-tree, because it grows node by
//! node: all members of a group hold the same keys, so a structure that rehashes or moves as a
//! whole would stop all of them in the same moment. One key's history is contiguous, so that moves
//! when it grows, at 16 bytes per superseded revision of that key alone.
//!
//! A key takes 48 bytes, plus the bytes that it does not share with its neighbours, in nodes that are
//! between half and fully used.

mod keys;
#[cfg(test)]
mod tests;
mod tree;

use self::tree::{Tally, Tree, Visit};
use crate::item::{Revision, TOMBSTONE_BYTES};
use roadstead_base::state_machine::StoredSizes;
use std::{collections::VecDeque, ops::Bound};

/// What a removal costs, in keys looked at: it goes to the store and frees memory that no cache
/// holds.
pub(super) const REMOVAL_COST: usize = 16;

/// One change of a key, as far as reads must know it before they fetch the item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    // Not a `Revision`, whose padding would make this half as large again.
    main: i64,
    sub: u32,
    /// Bytes of the value, or [`Self::TOMBSTONE`]: what a read costs is known before it is paid.
    value: u32,
}

impl Stamp {
    /// No value is this large.
    const TOMBSTONE: u32 = u32::MAX;

    const fn revision(self) -> Revision {
        Revision { main: self.main, sub: self.sub }
    }

    const fn is_tombstone(self) -> bool {
        self.value == Self::TOMBSTONE
    }

    const fn value_bytes(self) -> u32 {
        if self.is_tombstone() { 0 } else { self.value }
    }
}

/// A key's generation, as in etcd: the revision that created it, and its puts since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Generation {
    pub(super) create: i64,
    pub(super) version: i64,
}

/// What a key and its value take, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Size {
    pub(super) key: usize,
    pub(super) value: u32,
}

/// The changes of one key.
#[derive(Clone, Debug)]
pub(super) struct History {
    last: Stamp,
    /// Of `last`; zeroes if that is a tombstone.
    generation: Generation,
    /// Those before `last`, ascending. Most keys have none, so it costs them a pointer only.
    older: Option<Box<Older>>,
}

/// Superseded changes: pushed at the back by writes, removed at the front by sweeps.
#[derive(Clone, Debug, Default)]
struct Older(VecDeque<Stamp>);

impl History {
    fn new(revision: Revision, value_bytes: u32, generation: Option<Generation>) -> Self {
        let value = if generation.is_some() { value_bytes } else { Stamp::TOMBSTONE };
        let last = Stamp { main: revision.main, sub: revision.sub, value };
        Self { last, generation: generation.unwrap_or_default(), older: None }
    }

    /// Adds the last change of another history.
    fn push(&mut self, next: &Self) {
        self.older.get_or_insert_default().0.push_back(self.last);
        (self.last, self.generation) = (next.last, next.generation);
    }

    /// The changes from a main revision on, ascending.
    fn since(&self, main: i64) -> impl Iterator<Item = Revision> {
        let is_changed = self.last.main >= main;
        let older = self
            .older
            .as_deref()
            .filter(|_| is_changed)
            .into_iter()
            .flat_map(move |it| it.0.range(it.0.partition_point(|stamp| stamp.main < main)..));
        older.chain(is_changed.then_some(&self.last)).map(|stamp| stamp.revision())
    }

    /// The newest put, unless the key is deleted.
    pub(super) fn live(&self) -> Option<(Revision, Generation)> {
        (!self.last.is_tombstone()).then_some((self.last.revision(), self.generation))
    }

    /// The size of that put's value.
    fn live_value_bytes(&self) -> Option<u32> {
        (!self.last.is_tombstone()).then_some(self.last.value)
    }

    /// The main revision from which on reads find the key, or do not, as they do now.
    fn settled(&self) -> i64 {
        let first = self.older.as_ref().and_then(|older| older.0.front()).unwrap_or(&self.last);
        match self.live() {
            Some((_, generation)) => generation.create.max(first.main),
            None => self.last.main,
        }
    }

    /// The last change at or before a main revision.
    fn last_at(&self, main: i64) -> Option<Stamp> {
        if self.last.main <= main {
            return Some(self.last);
        }
        let older = &self.older.as_ref()?.0;
        let after = older.partition_point(|stamp| stamp.main <= main);
        older.get(after.checked_sub(1)?).copied()
    }

    /// The put that a read at a main revision sees.
    fn put_at(&self, main: i64) -> Option<Stamp> {
        self.last_at(main).filter(|stamp| !stamp.is_tombstone())
    }

    /// The one change at or before a compaction that stays: the key's state at that revision. A
    /// tombstone has nothing to tell any more, except to those that watch from the compact revision
    /// itself (as etcd since 3.5.19).
    fn survivor(&self, compacted: i64) -> Option<Revision> {
        let last = self.last_at(compacted)?;
        (!last.is_tombstone() || last.main == compacted).then_some(last.revision())
    }

    /// Removes the oldest change that a compaction makes superfluous.
    fn pop_superseded(&mut self, compacted: i64) -> Option<Popped> {
        let survivor = self.survivor(compacted);
        let superseded =
            |stamp: &Stamp| stamp.main <= compacted && Some(stamp.revision()) != survivor;
        let Some(older) = &mut self.older else {
            return superseded(&self.last).then_some(Popped::Last(self.last));
        };
        let popped =
            older.0.front().copied().filter(superseded).and_then(|_| older.0.pop_front())?;
        if older.0.is_empty() {
            self.older = None;
        } else if older.0.len() < older.0.capacity() / 4 {
            older.0.shrink_to(older.0.len() * 2);
        }
        Some(Popped::Older(popped))
    }
}

/// A change that a sweep takes out of a history.
enum Popped {
    /// One of several.
    Older(Stamp),
    /// The only one: the key goes with it.
    Last(Stamp),
}

/// A set of keys: one, or a half-open range. Built from a request's `key` and `range_end`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span<'a> {
    start: &'a [u8],
    range_end: &'a [u8],
}

/// Bounds of an ordered map's range.
pub(super) type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

impl<'a> Span<'a> {
    pub(super) fn new(key: &'a [u8], range_end: &'a [u8]) -> Self {
        Self { start: key, range_end }
    }

    pub(super) fn is_one_key(self) -> bool {
        self.range_end.is_empty()
    }

    /// As bounds of a map; `None` if the range is empty.
    pub(super) fn bounds(self) -> Option<Bounds<'a>> {
        let end = match self.range_end {
            [] => Bound::Included(self.start),
            [0] => Bound::Unbounded,
            end if self.start < end => Bound::Excluded(end),
            _ => return None,
        };
        Some((Bound::Included(self.start), end))
    }
}

/// All keys.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    keys: Tree,
    /// Of the key and the value of each change.
    bytes: u64,
    revisions: u64,
    /// The part of `bytes` that is the newest put of a key that exists.
    live_bytes: u64,
    /// The largest key and value are never lowered: that would take a scan.
    sizes: StoredSizes,
}

impl Index {
    /// Bytes of the key and the value of each change that is not swept.
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of those changes.
    pub(super) const fn revisions(&self) -> u64 {
        self.revisions
    }

    /// The number and the bytes of those changes that are superseded puts or tombstones.
    pub(super) const fn old_revisions(&self) -> (u64, u64) {
        (self.revisions - self.live_keys(), self.bytes - self.live_bytes)
    }

    pub(super) const fn sizes(&self) -> StoredSizes {
        self.sizes
    }

    /// Accounts for a change of a key. `replaced` is the size of its value, if it had one.
    fn count(&mut self, key: &[u8], value_bytes: u32, replaced: Option<u32>, is_live: bool) {
        let with_key = |value: u32| key.len() as u64 + u64::from(value);
        self.bytes += with_key(value_bytes);
        self.live_bytes += with_key(value_bytes) * u64::from(is_live);
        self.live_bytes -= replaced.map_or(0, with_key);
        self.revisions += 1;
        let (sizes, tombstone) = (&mut self.sizes, TOMBSTONE_BYTES + key.len() as u64);
        sizes.largest_value = sizes.largest_value.max(value_bytes.into());
        sizes.largest_key = sizes.largest_key.max(tombstone);
        sizes.all_keys += tombstone * u64::from(is_live);
        sizes.all_keys -= tombstone * u64::from(replaced.is_some());
    }

    /// How many keys exist.
    pub(super) const fn live_keys(&self) -> u64 {
        self.keys.live() as u64
    }

    /// Adds a put and returns its generation: a new one if the key did not exist.
    pub(super) fn put(&mut self, key: &[u8], revision: Revision, value_bytes: u32) -> Generation {
        let mut replaced = None;
        let mut generation = Generation { create: revision.main, version: 1 };
        self.keys.add(key, |history| {
            replaced = history.and_then(History::live_value_bytes);
            if let Some((_, last)) = history.and_then(History::live) {
                generation = Generation { version: last.version + 1, ..last };
            }
            History::new(revision, value_bytes, Some(generation))
        });
        self.count(key, value_bytes, replaced, true);
        generation
    }

    /// Adds a tombstone for every key of a span that exists, at the revisions that `next` hands
    /// out.
    pub(super) fn delete<E>(
        &mut self,
        span: Span<'_>,
        mut next: impl FnMut(&[u8]) -> Result<Revision, E>,
    ) -> Result<(), E> {
        let Some(bounds) = span.bounds() else { return Ok(()) };
        let mut result = Ok(());
        self.keys.visit(bounds, &mut |key, history| {
            if let Some(value_bytes) = history.live_value_bytes() {
                result = next(&key.to_vec()).map(|revision| {
                    history.push(&History::new(revision, 0, None));
                    self.bytes += key.len() as u64;
                    self.revisions += 1;
                    self.live_bytes -= key.len() as u64 + u64::from(value_bytes);
                    self.sizes.all_keys -= TOMBSTONE_BYTES + key.len() as u64;
                });
            }
            if result.is_ok() { Visit::Next } else { Visit::Stop }
        });
        result
    }

    /// Adds a change that is in the store already; `None` for a tombstone. Changes come in
    /// ascending order.
    pub(super) fn load(
        &mut self,
        key: &[u8],
        revision: Revision,
        value_bytes: u32,
        generation: Option<Generation>,
    ) {
        let mut replaced = None;
        self.keys.add(key, |history| {
            replaced = history.and_then(History::live_value_bytes);
            History::new(revision, value_bytes, generation)
        });
        self.count(key, value_bytes, replaced, generation.is_some());
    }

    /// The newest put of a key.
    pub(super) fn live(&self, key: &[u8]) -> Option<(Revision, Generation)> {
        self.keys.get(key)?.live()
    }

    /// The newest puts of all keys of a span that exist, in key order.
    pub(super) fn live_in(&self, span: Span<'_>) -> impl Iterator<Item = (Revision, Generation)> {
        self.histories(span).filter_map(|(_, history)| history.live())
    }

    /// The puts of a span that a read at a main revision sees, in key order.
    pub(super) fn puts_at(&self, span: Span<'_>, main: i64) -> impl Iterator<Item = Revision> {
        self.histories(span)
            .filter_map(move |(_, history)| history.put_at(main))
            .map(|stamp| stamp.revision())
    }

    /// How many keys of a span have a history, and how many a read at a main revision sees.
    pub(super) fn count_at(&self, span: Span<'_>, main: i64) -> Tally {
        span.bounds().map(|bounds| self.keys.count(bounds, main)).unwrap_or_default()
    }

    /// For each key of a span that has a history, what a read at a main revision finds there. Keys
    /// without a put at that revision are reported, too: looking at them costs as much.
    pub(super) fn sizes_at(&self, span: Span<'_>, main: i64) -> impl Iterator<Item = Option<Size>> {
        let size = move |(key, history): (usize, &History)| {
            history.put_at(main).map(|stamp| Size { key, value: stamp.value_bytes() })
        };
        self.histories(span).map(size)
    }

    /// The changes of a span from a main revision on, ascending: the first `count`, and the rest of
    /// the last one's revision. With them comes that revision, unless they are all. `None` if the
    /// span has more than `keys_max` keys.
    pub(super) fn changes(
        &self,
        span: Span<'_>,
        from: i64,
        count: usize,
        keys_max: usize,
    ) -> Option<(Vec<Revision>, Option<i64>)> {
        let cut = |found: &mut Vec<Revision>| {
            let last = found.select_nth_unstable(count - 1).1.main;
            found.retain(|revision| revision.main <= last);
            last
        };
        let (mut found, mut through, mut room) = (Vec::new(), None, 2 * count);
        for (keys, (_, history)) in self.histories(span).enumerate() {
            if keys == keys_max {
                return None;
            }
            for revision in history.since(from) {
                if through.is_some_and(|through| revision.main > through) {
                    break;
                }
                found.push(revision);
                if found.len() >= room {
                    through = Some(cut(&mut found));
                    room = 2 * found.len();
                }
            }
        }
        if found.len() > count {
            through = Some(cut(&mut found));
        }
        found.sort_unstable();
        Some((found, through))
    }

    /// The length and the history of each key of a span.
    fn histories(&self, span: Span<'_>) -> impl Iterator<Item = (usize, &History)> {
        let (mut one, mut range) = if span.is_one_key() {
            (self.keys.get(span.start), None)
        } else {
            (None, span.bounds().map(|bounds| self.keys.range(bounds)))
        };
        std::iter::from_fn(move || match &mut range {
            Some(range) => range.next().map(|(key, history)| (key.len(), history)),
            None => one.take().map(|history| (span.start.len(), history)),
        })
    }

    /// Whether a change is still part of the data after a compaction, whether or not it was swept
    /// yet.
    pub(super) fn is_visible(&self, key: &[u8], revision: Revision, compacted: i64) -> bool {
        revision.main > compacted
            || self.keys.get(key).and_then(|history| history.survivor(compacted)) == Some(revision)
    }

    /// Looks at the keys from `start` on and removes what a compaction made superfluous, handing it
    /// to `removed`. Ends when it has spent `budget`: 1 for each key and [`REMOVAL_COST`] for each
    /// removal; returns the key to go on with, or `None` after the last one.
    pub(super) fn sweep(
        &mut self,
        start: &[u8],
        compacted: i64,
        budget: usize,
        mut removed: impl FnMut(Revision),
    ) -> Option<Box<[u8]>> {
        let mut spent = 0;
        let mut go_on = None;
        self.keys.visit((Bound::Included(start), Bound::Unbounded), &mut |key, history| {
            spent += 1;
            loop {
                if spent >= budget {
                    go_on = Some(key.to_vec().into());
                    return Visit::Stop;
                }
                let Some(popped) = history.pop_superseded(compacted) else { return Visit::Next };
                spent += REMOVAL_COST;
                let (Popped::Older(stamp) | Popped::Last(stamp)) = popped;
                self.bytes -= key.len() as u64 + u64::from(stamp.value_bytes());
                self.revisions -= 1;
                removed(stamp.revision());
                if matches!(popped, Popped::Last(_)) {
                    return Visit::Remove;
                }
            }
        });
        go_on
    }
}
