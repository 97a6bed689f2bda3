//! Consistent reads across memtables and tables.

use super::{
    FLUSHED_KEY, check_space, error,
    memtable::{Key, Memtable},
    tables::{Items, Stored, Tables},
};
use bytes::Bytes;
use roadstead_base::engine::{Cursor, EngineError, Read, Space, Visit};
use std::{
    cmp::Ordering,
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
};

/// Every key that can be committed.
pub(super) const ALL_KEYS: Range<&[u8]> = &[0]..FLUSHED_KEY;

/// The parts of the database. It is replaced as a whole when one comes or goes.
#[derive(Clone)]
pub(super) struct Layers {
    pub(super) active: Arc<Memtable>,
    /// Oldest first.
    pub(super) sealed: Vec<Arc<Memtable>>,
    pub(super) tables: Arc<Tables>,
}

impl Layers {
    /// Oldest first, each with the position to read it at. Only the active one changes.
    fn memtables(&self, at: u64) -> impl DoubleEndedIterator<Item = (&Arc<Memtable>, u64)> {
        self.sealed.iter().map(|it| (it, u64::MAX)).chain([(&self.active, at)])
    }

    pub(super) fn get(
        &self,
        space: Space,
        key: &[u8],
        at: u64,
    ) -> Result<Option<Bytes>, EngineError> {
        let wanted = Key::new(key);
        let change = self.memtables(at).rev().find_map(|(it, at)| it.get(&wanted, at));
        check_space(space)
            .and_then(|()| change.map_or_else(|| self.tables.get(key), Ok))
            .map_err(|source| error("read", &self.tables.files.dir, source))
    }

    /// Bytes that flushes will add to the disk.
    pub(super) fn unjournaled_bytes(&self) -> u64 {
        let unjournaled = self.memtables(0).filter(|(it, _)| it.is_unjournaled.load(Relaxed));
        unjournaled.map(|(it, _)| it.bytes()).sum()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.tables.bytes() + self.memtables(0).map(|(it, _)| it.bytes()).sum::<u64>()
    }
}

/// The database at one moment. It keeps no later memtable or table alive.
pub(super) struct View {
    pub(super) layers: Arc<Layers>,
    at: u64,
}

impl View {
    pub(super) fn new(layers: Arc<Layers>) -> Self {
        Self { at: layers.active.pin(), layers }
    }

    /// What is stored in a range, without reading blobs.
    pub(super) fn items(&self, range: Range<&[u8]>, is_reverse: bool) -> Items {
        let range = range.start..range.end.min(FLUSHED_KEY);
        if range.is_empty() {
            return Box::new(std::iter::empty());
        }
        let tables = self.layers.tables.range(range.clone(), is_reverse);
        self.layers.memtables(self.at).fold(tables, |older, (memtable, at)| {
            merge(Arc::clone(memtable).range(range.clone(), at, is_reverse), older, is_reverse)
        })
    }

    fn cursor(
        &self,
        space: Space,
        range: Range<&[u8]>,
        is_reverse: bool,
    ) -> Result<Cursor, EngineError> {
        let tables = Arc::clone(&self.layers.tables);
        check_space(space).map_err(|source| error("scan", &tables.files.dir, source))?;
        Ok(Box::new(self.items(range, is_reverse).filter_map(move |item| {
            item.and_then(|(key, stored)| Ok(tables.resolve(&key, stored)?.map(|it| (key, it))))
                .map_err(|source| error("scan", &tables.files.dir, source))
                .transpose()
        })))
    }
}

/// Merges two sorted streams. If both have a key, `newer` wins.
fn merge(
    newer: impl Iterator<Item = (Bytes, Option<Bytes>)> + Send + 'static,
    older: Items,
    is_reverse: bool,
) -> Items {
    let (mut newer, mut older) = (newer.peekable(), older.peekable());
    Box::new(std::iter::from_fn(move || {
        let order = match (newer.peek(), older.peek()) {
            (Some((new, _)), Some(Ok((old, _)))) if is_reverse => old.cmp(new),
            (Some((new, _)), Some(Ok((old, _)))) => new.cmp(old),
            (Some(_), None) => Ordering::Less,
            (None, _) | (_, Some(Err(_))) => Ordering::Greater,
        };
        match order {
            Ordering::Greater => return older.next(),
            Ordering::Equal => drop(older.next()),
            Ordering::Less => {}
        }
        newer.next().map(|(key, value)| Ok((key, value.map_or(Stored::Deleted, Stored::Inline))))
    }))
}

fn visit_all(cursor: Cursor, visit: Visit<'_>) -> Result<(), EngineError> {
    for item in cursor {
        let (key, value) = item?;
        if visit(&key, value).is_break() {
            break;
        }
    }
    Ok(())
}

impl Read for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.layers.get(space, key, self.at)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        visit_all(self.cursor(space, range, false)?, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        visit_all(self.cursor(space, range, true)?, visit)
    }

    fn detach(&self, space: Space, range: Range<&[u8]>) -> Option<Cursor> {
        self.cursor(space, range, false).ok()
    }
}
