//! What the store must contain.

use super::Result;
use bytes::Bytes;
use roadstead_store::engine::{Batch, Change, Read, Space};
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

pub(super) type Map = BTreeMap<(Space, Bytes), Bytes>;

/// The contents after each batch.
#[derive(Clone)]
pub(super) struct History {
    states: Vec<Arc<Map>>,
    /// The last state that the store has reported as durable.
    pub(super) acknowledged: usize,
}

impl Default for History {
    fn default() -> Self {
        Self { states: vec![Arc::default()], acknowledged: 0 }
    }
}

impl History {
    pub(super) fn newest(&self) -> Arc<Map> {
        self.states.last().cloned().unwrap_or_default()
    }

    /// From now on, the batch may survive a crash.
    pub(super) fn begin(&mut self, batch: &Batch) {
        let mut map = Map::clone(&self.newest());
        for change in batch.changes.iter().cloned() {
            match change {
                Change::Put(space, key, value) => map.insert((space, key), value),
                Change::Delete(space, key) => map.remove(&(space, key)),
            };
        }
        self.states.push(map.into());
    }

    /// From now on, it must.
    pub(super) const fn acknowledge(&mut self) {
        self.acknowledged = self.states.len() - 1;
    }

    /// Forgets the batches that a recovery has not found.
    pub(super) fn resume(&mut self, found: &Map) -> Result<()> {
        self.locate(found, 0).map(|position| self.states.truncate(position + 1))
    }

    /// Finds a recovered state, which may lack `excused` acknowledged batches.
    pub(super) fn locate(&self, found: &Map, excused: usize) -> Result<usize> {
        let Some(position) = self.states.iter().rposition(|it| **it == *found) else {
            let difference = difference(found, &self.states[self.acknowledged]);
            return Err(
                format!("I-S3: no prefix of the batches has this result: {difference}").into()
            );
        };
        match self.acknowledged.saturating_sub(position) {
            lost if lost > excused => Err(format!("I-S2: lost {lost} acknowledged batches").into()),
            _ => Ok(position),
        }
    }
}

pub(super) fn read_all(store: &dyn Read) -> Result<Map> {
    let mut map = Map::new();
    for space in [Space::Meta, Space::Log] {
        store.scan(space, &[][..]..&[u8::MAX; 32][..], &mut |key, value| {
            map.insert((space, Bytes::copy_from_slice(key)), value);
            ControlFlow::Continue(())
        })?;
    }
    Ok(map)
}

pub(super) fn compare(store: &dyn Read, expected: &Map) -> Result<()> {
    match read_all(store)? {
        found if found == *expected => Ok(()),
        found => Err(format!("I-S6: a read is wrong: {}", difference(&found, expected)).into()),
    }
}

fn difference(found: &Map, expected: &Map) -> String {
    let first = found.keys().chain(expected.keys()).find_map(|key| {
        match (found.get(key), expected.get(key)) {
            (None, _) => Some(format!("{key:?} is missing")),
            (_, None) => Some(format!("{key:?} should not exist")),
            (one, other) => (one != other).then(|| format!("{key:?} has another value")),
        }
    });
    first.unwrap_or_default()
}
