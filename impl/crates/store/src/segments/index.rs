//! Where each live value is stored, and how much of each segment is live.

mod items;

use self::items::Items;
use super::layout::{FRAME_BYTES, HEADER_BYTES, ITEM_KEY_BYTES, Operation, PUT_BYTES};
use bytes::Bytes;
use roadstead_env::engine::Space;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::{ControlFlow, Range},
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Meta(Bytes),
    /// The key's bytes as a big-endian number.
    Item(u128),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) segment: u32,
    pub(super) offset: u32,
    pub(super) length: u32,
}

/// The bytes of one or more segments.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) written: u64,
    pub(super) live: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

#[derive(Default)]
pub(super) struct Index {
    meta: BTreeMap<Bytes, Location>,
    items: Items,
    oldest: u32,
    /// From the oldest segment to the one that is being written.
    segments: VecDeque<Usage>,
    total: Usage,
    views: BTreeMap<u64, Undo>,
    next_view: u64,
}

/// How a view differs from the index. Views last for one read, so this is cheaper than copy-on-write.
struct Undo {
    oldest: u32,
    before: BTreeMap<Key, Option<Location>>,
}

impl Key {
    pub(super) const FIRST: Self = Self::Meta(Bytes::new());

    /// The first possible key at or after `bytes`. `None` if the keyspace is not stored here.
    pub(super) fn at_or_after(space: Space, bytes: &[u8]) -> Option<Self> {
        match space {
            Space::Meta => Some(Self::Meta(Bytes::copy_from_slice(bytes))),
            Space::Log => {
                let (mut number, length) = ([0; 16], bytes.len().min(ITEM_KEY_BYTES));
                number[16 - ITEM_KEY_BYTES..][..length].copy_from_slice(&bytes[..length]);
                Some(Self::Item(u128::from_be_bytes(number) + u128::from(bytes.len() > length)))
            }
            Space::State => None,
        }
    }

    pub(super) fn bytes<'a>(&'a self, buffer: &'a mut [u8; 16]) -> (Space, &'a [u8]) {
        match self {
            Self::Meta(bytes) => (Space::Meta, bytes),
            Self::Item(number) => {
                *buffer = number.to_be_bytes();
                (Space::Log, &buffer[16 - ITEM_KEY_BYTES..])
            }
        }
    }

    fn successor(&self) -> Self {
        match self {
            Self::Meta(bytes) => Self::Meta([bytes, &[0][..]].concat().into()),
            Self::Item(number) => Self::Item(number + 1),
        }
    }
}

impl Location {
    /// The size of the operation that stored this value.
    pub(super) fn put_bytes(self, key: &[u8]) -> u64 {
        (PUT_BYTES + key.len()) as u64 + u64::from(self.length)
    }
}

impl Usage {
    pub(super) const fn garbage(self) -> u64 {
        self.written - self.live
    }
}

impl Direction {
    fn first<I: DoubleEndedIterator>(self, mut sorted: I) -> Option<I::Item> {
        match self {
            Self::Forward => sorted.next(),
            Self::Backward => sorted.next_back(),
        }
    }
}

impl Index {
    pub(super) fn new(oldest: u32) -> Self {
        Self { oldest, ..Self::default() }
    }

    pub(super) const fn oldest(&self) -> u32 {
        self.oldest
    }

    pub(super) fn newest(&self) -> u32 {
        self.oldest + (self.segments.len() as u32 - 1)
    }

    pub(super) const fn segments(&self) -> &VecDeque<Usage> {
        &self.segments
    }

    pub(super) const fn total(&self) -> Usage {
        self.total
    }

    /// The first segment that has live data, or is being written.
    pub(super) fn oldest_needed(&self) -> u32 {
        let live = self.segments.iter().position(|it| it.live > 0);
        live.map_or_else(|| self.newest(), |position| self.oldest + position as u32)
    }

    /// The first segment that may still be read.
    pub(super) fn oldest_visible(&self) -> u32 {
        self.views.values().next().map_or(self.oldest, |view| view.oldest)
    }

    pub(super) fn add_segment(&mut self) {
        self.segments.push_back(Usage::default());
        self.account(self.newest(), |it| it.written += HEADER_BYTES as u64);
    }

    pub(super) fn retire_before(&mut self, oldest: u32) {
        for retired in self.segments.drain(..(oldest - self.oldest) as usize) {
            self.total.written -= retired.written;
        }
        self.oldest = oldest;
    }

    /// Applies the next record of the newest segment. `None` if it is malformed.
    pub(super) fn apply(&mut self, mut body: &[u8]) -> Option<()> {
        let segment = self.newest();
        self.account(segment, |it| it.written += (FRAME_BYTES + body.len()) as u64);
        let end = self.segments.back()?.written as usize;
        while !body.is_empty() {
            let Operation { space, key, value } = Operation::decode(&mut body)?;
            let new = value.map(|value| Location {
                segment,
                offset: (end - body.len() - value.len()) as u32,
                length: value.len() as u32,
            });
            if let Some(old) = self.set(&Key::at_or_after(space, key)?, new) {
                self.account(old.segment, |it| it.live -= old.put_bytes(key));
            }
            if let Some(new) = new {
                self.account(segment, |it| it.live += new.put_bytes(key));
            }
        }
        Some(())
    }

    fn account(&mut self, segment: u32, change: impl Fn(&mut Usage)) {
        change(&mut self.segments[(segment - self.oldest) as usize]);
        change(&mut self.total);
    }

    fn set(&mut self, key: &Key, new: Option<Location>) -> Option<Location> {
        let old = match (key, new) {
            (Key::Meta(key), Some(new)) => self.meta.insert(key.clone(), new),
            (Key::Meta(key), None) => self.meta.remove(key),
            (Key::Item(key), Some(new)) => self.items.insert(*key, new),
            (Key::Item(key), None) => self.items.remove(*key),
        };
        for view in self.views.values_mut() {
            view.before.entry(key.clone()).or_insert(old);
        }
        old
    }

    pub(super) fn get(&self, key: &Key) -> Option<Location> {
        match key {
            Key::Meta(key) => self.meta.get(key).copied(),
            Key::Item(key) => self.items.range(*key..key + 1).next().map(|(_, at)| at),
        }
    }

    /// Visits the keys of both keyspaces, starting at `from`.
    pub(super) fn walk<B>(
        &self,
        from: &Key,
        mut visit: impl FnMut(Key, Location) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let first_item = match from {
            Key::Meta(from) => {
                for (key, at) in self.meta.range::<Bytes, _>(from..) {
                    visit(Key::Meta(key.clone()), *at)?;
                }
                0
            }
            Key::Item(from) => *from,
        };
        self.items.range(first_item..u128::MAX).try_for_each(|(key, at)| visit(Key::Item(key), at))
    }

    pub(super) fn open_view(&mut self) -> u64 {
        self.next_view += 1;
        self.views.insert(self.next_view, Undo { oldest: self.oldest, before: BTreeMap::new() });
        self.next_view
    }

    pub(super) fn close_view(&mut self, view: u64) {
        self.views.remove(&view);
    }

    /// Takes the next key that a view sees off a range within one keyspace.
    pub(super) fn next(
        &self,
        view: u64,
        range: &mut Range<Key>,
        direction: Direction,
    ) -> Option<(Key, Location)> {
        let before = &self.views.get(&view)?.before;
        while !range.is_empty() {
            let changed = direction.first(before.range(&range.start..&range.end));
            let changed = changed.map(|(key, at)| (key.clone(), *at));
            let current = self.first(range, direction).map(|(key, at)| (key, Some(at)));
            // Of equal keys, `min_by` returns the first.
            let (key, at) = changed.into_iter().chain(current).min_by(|a, b| match direction {
                Direction::Forward => a.0.cmp(&b.0),
                Direction::Backward => b.0.cmp(&a.0),
            })?;
            match direction {
                Direction::Forward => range.start = key.successor(),
                Direction::Backward => range.end = key.clone(),
            }
            if let Some(at) = at {
                return Some((key, at));
            }
        }
        None
    }

    fn first(&self, range: &Range<Key>, direction: Direction) -> Option<(Key, Location)> {
        match (&range.start, &range.end) {
            (Key::Meta(start), Key::Meta(end)) => {
                let (key, at) = direction.first(self.meta.range::<Bytes, _>(start..end))?;
                Some((Key::Meta(key.clone()), *at))
            }
            (Key::Item(start), Key::Item(end)) => {
                let (key, at) = direction.first(self.items.range(*start..*end))?;
                Some((Key::Item(key), at))
            }
            _ => None,
        }
    }
}
