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

/// `None` is a deletion.
pub(crate) type Changes = BTreeMap<(Space, Bytes), Option<Bytes>>;

/// `base` as it would be after `changes`. Nobody else may write to a base that is an engine.
#[derive(Debug)]
pub(crate) struct Overlay<R: ?Sized> {
    pub(crate) base: Arc<R>,
    pub(crate) changes: Mutex<Arc<Changes>>,
}

impl<R: ?Sized> Overlay<R> {
    pub(crate) fn new(base: Arc<R>) -> Self {
        Self { base, changes: Mutex::default() }
    }

    /// It shares the changes, until one of the two gets another.
    pub(crate) fn share(&self) -> Self {
        Self { base: Arc::clone(&self.base), changes: Mutex::new(Arc::clone(&self.changes.lock())) }
    }
}

/// A change as an item of [`Changes`].
pub(crate) fn split(change: Change) -> ((Space, Bytes), Option<Bytes>) {
    match change {
        Change::Put(space, key, value) => ((space, key), Some(value)),
        Change::Delete(space, key) => ((space, key), None),
    }
}

fn within<'a>(
    changes: &'a Changes,
    space: Space,
    range: &Range<&[u8]>,
) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a Option<Bytes>)> + use<'a> {
    let key = |it| (space, Bytes::copy_from_slice(it));
    let changes = changes.range(key(range.start)..key(range.end.max(range.start)));
    changes.map(|((_, key), value)| (&key[..], value))
}

/// Merges changes into a scan. In both, each key compares to the previous one as `later`.
pub fn merge<'a>(
    changes: impl Iterator<Item = (&'a [u8], &'a Option<Bytes>)>,
    later: Ordering,
    visit: Visit<'_>,
    scan: impl FnOnce(Visit<'_>) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut changes = changes.map(|(key, value)| (key, value.clone())).peekable();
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

impl<R: Read + ?Sized> Read for Overlay<R> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let changed = self.changes.lock().get(&(space, Bytes::copy_from_slice(key))).cloned();
        changed.map_or_else(|| self.base.get(space, key), Ok)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        let all = Arc::clone(&self.changes.lock());
        let changes = within(&all, space, &range);
        merge(changes, Ordering::Greater, visit, |it| self.base.scan(space, range, it))
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        let all = Arc::clone(&self.changes.lock());
        let changes = within(&all, space, &range).rev();
        merge(changes, Ordering::Less, visit, |it| self.base.scan_back(space, range, it))
    }

    fn detach(&self, space: Space, range: Range<&[u8]>) -> Option<Cursor> {
        let is_unchanged = within(&self.changes.lock(), space, &range).next().is_none();
        is_unchanged.then(|| self.base.detach(space, range))?
    }
}

impl Engine for Overlay<dyn Engine> {
    fn commit(&self, batch: Batch, _: Durability) -> Result<(), EngineError> {
        Arc::make_mut(&mut self.changes.lock()).extend(batch.changes.into_iter().map(split));
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.share())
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
            let overlay = Overlay::<dyn Engine>::new(base.clone());
            let before = overlay.snapshot();
            overlay.commit(changed.clone(), Durability::Synced).unwrap();
            assert_eq!([reads(&*base), reads(&*before)], [reads(&*model), reads(&*model)]);
            model.commit(changed, Durability::Buffered).unwrap();
            assert_eq!(reads(&overlay), reads(&*model), "case {case}");
        }
    }
}
