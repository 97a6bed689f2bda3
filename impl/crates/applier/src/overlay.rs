//! The uncommitted writes of a transaction, in key order.
//!
//! `kv` writes its items in ascending order. Such a write takes one comparison and a push, and only
//! other writes search a tree.

use super::arena::Arena;
use bytes::Bytes;
use roadstead_env::engine::{Change, Space};
use std::{collections::BTreeMap, ops::Bound};

/// The capacity, in writes, that is kept for the next transaction.
const SPARE_WRITES_MAX: usize = 1024;

/// Full keys and their new values (`None`: removed), not yet given to the engine.
#[derive(Debug, Default)]
pub(super) struct Overlay {
    /// Every key here is below every key of `upper`.
    lower: BTreeMap<Bytes, Option<Bytes>>,
    /// Strictly ascending. It is empty only if `lower` is.
    upper: Vec<(Bytes, Option<Bytes>)>,
    arena: Arena,
}

impl Overlay {
    pub(super) fn is_empty(&self) -> bool {
        self.upper.is_empty()
    }

    pub(super) fn put(&mut self, prefix: &[u8], key: &[u8], value: Option<Bytes>) {
        let key = self.arena.concat(prefix, key);
        if self.upper.last().is_none_or(|(last, _)| *last < key) {
            return self.upper.push((key, value));
        }
        match self.search(&key) {
            Ok(at) => self.upper[at].1 = value,
            Err(at) => {
                // Each write moves at most once, whereas inserts into `upper` would be quadratic.
                if at > 0 {
                    self.lower.extend(self.upper.drain(..self.upper.len() - 1));
                }
                self.lower.insert(key, value);
            }
        }
    }

    /// The last write of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.search(key).map_or_else(|_| self.lower.get(key), |at| Some(&self.upper[at].1))
    }

    /// The writes in a half-open range that is not inverted.
    pub(super) fn range(
        &self,
        start: &[u8],
        end: &[u8],
    ) -> impl Iterator<Item = (&Bytes, &Option<Bytes>)> {
        let lower = self.lower.range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)));
        let [start, end] = [start, end].map(|key| self.search(key).unwrap_or_else(|at| at));
        lower.chain(self.upper[start..end].iter().map(|(key, value)| (key, value)))
    }

    /// Moves everything into a batch.
    pub(super) fn drain_into(&mut self, changes: &mut Vec<Change>) {
        // Unlike taking the map, this keeps its root node for the next group.
        let lower = std::iter::from_fn(|| self.lower.pop_first());
        changes.extend(lower.chain(self.upper.drain(..)).map(|(key, value)| match value {
            Some(value) => Change::Put(Space::State, key, value),
            None => Change::Delete(Space::State, key),
        }));
        self.upper.shrink_to(SPARE_WRITES_MAX);
    }

    pub(super) fn clear(&mut self) {
        self.lower.clear();
        self.upper.clear();
    }

    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.upper.binary_search_by(|(stored, _)| stored[..].cmp(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_in_any_order_are_drained_sorted_and_the_last_one_wins() {
        for order in 0..4_usize.pow(5) {
            let (mut overlay, mut model) = (Overlay::default(), BTreeMap::new());
            for step in 0..5_u8 {
                let (key, value) = (vec![(order >> (2 * step)) as u8 % 4], Bytes::from(vec![step]));
                overlay.put(&[], &key, Some(value.clone()));
                assert_eq!(overlay.get(&key), Some(&Some(value.clone())));
                model.insert(key.clone(), Change::Put(Space::State, key.into(), value));
            }
            let mut changes = Vec::new();
            overlay.drain_into(&mut changes);
            assert_eq!(changes, Vec::from_iter(model.into_values()));
            assert!(overlay.is_empty());
        }
    }
}
