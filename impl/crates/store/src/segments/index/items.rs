//! A sorted map for the keys of log items, at 20 bytes each.
//!
//! The upper half of a key identifies a group, and the lower half is a log index. Logs change at
//! their ends, so a *run* of a group's items is a deque. Runs are short, because recovery meets
//! copied items out of order, and must insert them in the middle.

use super::Location;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

const RUN_SLOTS_MAX: usize = if cfg!(test) { 4 } else { 512 };

#[derive(Default)]
pub(super) struct Items {
    /// By a lower bound of their keys, which is in the same group. Runs are disjoint, and not empty.
    runs: BTreeMap<u128, VecDeque<Slot>>,
}

#[derive(Clone, Copy)]
#[repr(Rust, packed(4))]
struct Slot {
    index: u64,
    at: Location,
}

impl Items {
    pub(super) fn insert(&mut self, key: u128, at: Location) -> Option<Location> {
        let slot = Slot { index: key as u64, at };
        let next_run = match self.run_mut(key).map(|(_, run)| (search(run, slot.index), run)) {
            Some((Ok(found), run)) => return Some(std::mem::replace(&mut run[found], slot).at),
            None | Some((Err(RUN_SLOTS_MAX), _)) => VecDeque::from([slot]),
            Some((Err(position), run)) if run.len() < RUN_SLOTS_MAX => {
                run.insert(position, slot);
                return None;
            }
            Some((Err(position), full)) => {
                let rest = full.split_off(position.max(RUN_SLOTS_MAX / 2));
                full.insert(position, slot);
                rest
            }
        };
        self.runs.insert(next_run[0].key(key), next_run);
        None
    }

    pub(super) fn remove(&mut self, key: u128) -> Option<Location> {
        let (bound, run) = self.run_mut(key)?;
        let removed = run.remove(search(run, key as u64).ok()?)?;
        if run.is_empty() {
            self.runs.remove(&bound);
        } else if run.len() < run.capacity() / 8 {
            run.shrink_to_fit();
        }
        Some(removed.at)
    }

    /// The range must not be inverted.
    pub(super) fn range(
        &self,
        Range { start, end }: Range<u128>,
    ) -> impl DoubleEndedIterator<Item = (u128, Location)> {
        let first = self.runs.range(..=start).next_back().map_or(start, |(bound, _)| *bound);
        self.runs.range(first..end).flat_map(move |(&bound, run)| {
            let position = |key| run.partition_point(|slot| slot.key(bound) < key);
            run.range(position(start)..position(end)).map(move |slot| (slot.key(bound), slot.at))
        })
    }

    fn run_mut(&mut self, key: u128) -> Option<(u128, &mut VecDeque<Slot>)> {
        let (bound, run) = self.runs.range_mut(..=key).next_back()?;
        (bound >> 64 == key >> 64).then_some((*bound, run))
    }
}

impl Slot {
    /// Its key, given any other key of its group.
    fn key(self, sibling: u128) -> u128 {
        (sibling >> 64 << 64) | u128::from(self.index)
    }
}

/// A binary search that spares appends the cache misses.
fn search(run: &VecDeque<Slot>, index: u64) -> Result<usize, usize> {
    if run.back().is_some_and(|last| last.index < index) {
        return Err(run.len());
    }
    run.binary_search_by_key(&index, |slot| slot.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_fill_a_run_and_insertions_split_a_full_one() {
        let at = Location { segment: 1, offset: 0, length: 0 };
        for (keys, lengths) in [
            (&[1, 2, 3, 4, 5, 6][..], &[4, 2][..]),
            (&[1, 4, 3, 2], &[4]),
            (&[1, 3, 4, 5, 2], &[3, 2]),
            (&[1, 2, 3, 5, 4], &[4, 1]),
            (&[1, 1 << 64, 2], &[2, 1]),
        ] {
            let mut items = Items::default();
            assert!(keys.iter().all(|key| items.insert(*key, at).is_none()));
            assert_eq!(Vec::from_iter(items.runs.values().map(VecDeque::len)), lengths);
            assert!(keys.iter().all(|key| items.remove(*key) == Some(at)));
            assert!(items.runs.is_empty());
        }
    }
}
