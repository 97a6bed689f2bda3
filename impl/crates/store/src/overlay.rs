//! Changes in memory that cover stored data: as a view, and as an engine that never writes.

use bytes::Bytes;
use parking_lot::Mutex;
use roadstead_env::engine::{
    Batch, Change, Cursor, Durability, Engine, EngineError, Read, Space, Visit,
};
use std::{
    cmp::Ordering,
    collections::BTreeMap,
    ops::{ControlFlow, Range},
    sync::Arc,
};

type Key = (Space, Bytes);

/// `base` as it would be after `changes`.
#[derive(Debug)]
pub(crate) struct Covered<R: ?Sized> {
    pub(crate) base: Arc<R>,
    /// `None` is a deletion.
    pub(crate) changes: Arc<BTreeMap<Key, Option<Bytes>>>,
}

impl<R: ?Sized> Clone for Covered<R> {
    fn clone(&self) -> Self {
        Self { base: Arc::clone(&self.base), changes: Arc::clone(&self.changes) }
    }
}

/// Nobody else may write to its base.
#[derive(Debug)]
pub(crate) struct Overlay(Mutex<Covered<dyn Engine>>);

impl Overlay {
    pub(crate) fn new(base: Arc<dyn Engine>) -> Self {
        Self(Mutex::new(Covered { base, changes: Arc::default() }))
    }
}

fn bounds(space: Space, range: &Range<&[u8]>) -> Range<Key> {
    let key = |it| (space, Bytes::copy_from_slice(it));
    key(range.start)..key(range.end.max(range.start))
}

/// Merges changes into a scan. In both, each key compares to the previous one as `later`.
fn merge<'a>(
    changes: impl Iterator<Item = (&'a Key, &'a Option<Bytes>)>,
    later: Ordering,
    visit: Visit<'_>,
    scan: impl FnOnce(Visit<'_>) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut changes = changes.map(|((_, key), value)| (&key[..], value.clone())).peekable();
    let mut emit = |key: &[u8], value: Option<Bytes>| {
        value.map_or(ControlFlow::Continue(()), |value| visit(key, value))
    };
    let mut step = |key: &[u8], value| {
        let mut stored = Some(value);
        while let Some((changed, value)) = changes.next_if(|it| it.0.cmp(key) != later) {
            stored.take_if(|_| changed == key);
            emit(changed, value)?;
        }
        emit(key, stored)
    };
    let mut flow = ControlFlow::Continue(());
    scan(&mut |key, value| {
        flow = step(key, value);
        flow
    })?;
    if flow.is_continue() {
        let _ = changes.try_for_each(|(key, value)| emit(key, value));
    }
    Ok(())
}

impl<R: Read + ?Sized> Read for Covered<R> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let changed = self.changes.get(&(space, Bytes::copy_from_slice(key))).cloned();
        changed.map_or_else(|| self.base.get(space, key), Ok)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        let changes = self.changes.range(bounds(space, &range));
        merge(changes, Ordering::Greater, visit, |it| self.base.scan(space, range, it))
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        let changes = self.changes.range(bounds(space, &range)).rev();
        merge(changes, Ordering::Less, visit, |it| self.base.scan_back(space, range, it))
    }

    fn detach(&self, space: Space, range: Range<&[u8]>) -> Option<Cursor> {
        let is_unchanged = self.changes.range(bounds(space, &range)).next().is_none();
        is_unchanged.then(|| self.base.detach(space, range))?
    }
}

impl Read for Overlay {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.snapshot().get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.snapshot().scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.snapshot().scan_back(space, range, visit)
    }
}

impl Engine for Overlay {
    fn commit(&self, batch: Batch, _: Durability) -> Result<(), EngineError> {
        Arc::make_mut(&mut self.0.lock().changes).extend(batch.changes.into_iter().map(
            |it| match it {
                Change::Put(space, key, value) => ((space, key), Some(value)),
                Change::Delete(space, key) => ((space, key), None),
            },
        ));
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.0.lock().clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryEngine;

    /// Every point read, and every scan in both directions that stops after 1 to 3 items.
    fn reads(engine: &dyn Read) -> Vec<Vec<Bytes>> {
        let mut all = Vec::new();
        for start in 0..3 {
            all.push(Vec::from_iter(engine.get(Space::State, &[start]).unwrap()));
            for (end, limit) in (start + 1..=3).flat_map(|end| [1, 2, 3].map(|it| (end, it))) {
                for scan in [<dyn Read>::scan, <dyn Read>::scan_back] {
                    let mut seen = Vec::new();
                    let mut visit = |key: &[u8], value: Bytes| {
                        seen.push([key, &value[..]].concat().into());
                        if seen.len() < limit {
                            ControlFlow::Continue(())
                        } else {
                            ControlFlow::Break(())
                        }
                    };
                    scan(engine, Space::State, &[start]..&[end], &mut visit).unwrap();
                    all.push(seen);
                }
            }
        }
        all
    }

    #[test]
    fn it_reads_like_an_engine_with_the_same_writes_and_leaves_its_base_alone() {
        // Each of three keys is stored or not, and is then overwritten, deleted or left.
        for case in 0..6u8.pow(3) {
            let (mut stored, mut changed) = (Batch::default(), Batch::default());
            for key in 0..3u8 {
                let digit = case / 6u8.pow(key.into()) % 6;
                if digit < 3 {
                    stored.put(Space::State, vec![key], "old");
                }
                match digit % 3 {
                    0 => changed.put(Space::State, vec![key], "new"),
                    1 => changed.delete(Space::State, vec![key]),
                    _ => {}
                }
            }
            let [base, model] = [(); 2].map(|()| Arc::new(MemoryEngine::without_crashes()));
            base.commit(stored.clone(), Durability::Buffered).unwrap();
            model.commit(stored, Durability::Buffered).unwrap();
            let overlay = Overlay::new(base.clone());
            let before = overlay.snapshot();
            overlay.commit(changed.clone(), Durability::Synced).unwrap();
            assert_eq!([reads(&*base), reads(&*before)], [reads(&*model), reads(&*model)]);
            model.commit(changed, Durability::Buffered).unwrap();
            assert_eq!(reads(&overlay), reads(&*model), "case {case}");
        }
    }
}
