//! A B+ tree from keys to their histories that knows how many keys each subtree has. etcd's API
//! answers each page of a range with the count of the whole range, so a plain ordered map would walk
//! all of it for every page.

use super::{Bounds, History};
use crate::key::Key;
use std::{iter::Sum, ops::Bound};

/// Items of a node at most. Small in tests, so that a few keys make a deep tree.
const ITEMS_MAX: usize = if cfg!(test) { 4 } else { 32 };

/// See the [module](self).
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    tally: Tally,
    items: Items,
}

#[derive(Clone, Debug)]
enum Items {
    Leaf(Vec<(Key, History)>),
    /// Each child behind a lower bound of its keys; that of the first one means nothing. None is
    /// empty.
    Branch(Vec<(Key, Tree)>),
}

impl Default for Items {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

/// What is known of some keys without a look at them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct Tally {
    /// Keys with a history.
    pub(in super::super) keys: usize,
    /// Those that exist.
    pub(in super::super) live: usize,
    /// None was created or deleted after this main revision, so `live` holds from there on.
    since: i64,
}

impl Tally {
    fn of(history: &History) -> Self {
        Self { keys: 1, live: history.live().is_some().into(), since: history.settled() }
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |one, other| Self {
            keys: one.keys + other.keys,
            live: one.live + other.live,
            since: one.since.max(other.since),
        })
    }
}

/// What a visitor wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visit {
    Next,
    /// Remove this key, and go on.
    Remove,
    Stop,
}

impl Tree {
    /// How many keys exist.
    pub(super) const fn live(&self) -> usize {
        self.tally.live
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&History> {
        match &self.items {
            Items::Leaf(items) => Some(&items[search(items, key).ok()?].1),
            Items::Branch(children) => children[child_of(children, key)].1.get(key),
        }
    }

    /// The keys within bounds, ascending.
    pub(super) fn range(&self, bounds: Bounds<'_>) -> impl Iterator<Item = &(Key, History)> {
        let (mut leaf, mut last) = (self.first_leaf(bounds).iter(), None::<&Key>);
        std::iter::from_fn(move || {
            if leaf.len() == 0 {
                let last = last.take()?.as_bytes();
                // Without this a read of one key would search twice.
                if bounds.1 == Bound::Included(last) {
                    return None;
                }
                leaf = self.first_leaf((Bound::Excluded(last), bounds.1)).iter();
            }
            leaf.next().inspect(|(key, _)| last = Some(key))
        })
    }

    /// The items within bounds, as far as they share a leaf with the first of them.
    fn first_leaf(&self, bounds: Bounds<'_>) -> &[(Key, History)] {
        match &self.items {
            Items::Leaf(items) => &items[within(items, bounds)],
            Items::Branch(children) => {
                let touched = children[touched(children, bounds)].iter();
                let mut leaves = touched.map(|(_, child)| child.first_leaf(bounds));
                leaves.find(|leaf| !leaf.is_empty()).unwrap_or_default()
            }
        }
    }

    /// Counts the keys within bounds, and those of them that exist at a main revision. It descends
    /// along both bounds, and to keys that were created or deleted since that revision.
    pub(super) fn count(&self, bounds: Bounds<'_>, main: i64) -> Tally {
        if bounds == (Bound::Unbounded, Bound::Unbounded) && self.tally.since <= main {
            return self.tally;
        }
        match &self.items {
            Items::Leaf(items) => {
                let exists = |(_, history): &&(Key, History)| history.put_at(main).is_some();
                let items = &items[within(items, bounds)];
                Tally { keys: items.len(), live: items.iter().filter(exists).count(), since: main }
            }
            Items::Branch(children) => {
                let touched = touched(children, bounds);
                let count = |at: usize| {
                    let start = if at == touched.start { bounds.0 } else { Bound::Unbounded };
                    let end = if at + 1 == touched.end { bounds.1 } else { Bound::Unbounded };
                    children[at].1.count((start, end), main)
                };
                touched.clone().map(count).sum()
            }
        }
    }

    /// Adds a change to a key's history. `change` gets that, if there is one, and returns a history
    /// of the change alone.
    pub(super) fn add(&mut self, key: &[u8], change: impl FnOnce(Option<&History>) -> History) {
        if self.len() == ITEMS_MAX {
            let right = self.split();
            let left = (Key::from(&[][..]), std::mem::take(self));
            *self = Self::of(Items::Branch(vec![left, right]));
        }
        self.add_to_node(key, change);
    }

    /// The same in a node that has room. Returns the tally of the key before and after.
    fn add_to_node(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<&History>) -> History,
    ) -> (Tally, Tally) {
        let (before, after) = match &mut self.items {
            Items::Leaf(items) => match search(items, key) {
                Ok(at) => {
                    let history = &mut items[at].1;
                    let before = Tally::of(history);
                    history.push(&change(Some(history)));
                    (before, Tally::of(history))
                }
                Err(at) => {
                    items.insert(at, (key.into(), change(None)));
                    (Tally::default(), Tally::of(&items[at].1))
                }
            },
            Items::Branch(children) => {
                let mut at = child_of(children, key);
                if children[at].1.len() == ITEMS_MAX {
                    let right = children[at].1.split();
                    children.insert(at + 1, right);
                    at = child_of(children, key);
                }
                children[at].1.add_to_node(key, change)
            }
        };
        self.tally = [self.tally, after].into_iter().sum();
        self.tally.keys -= before.keys;
        self.tally.live -= before.live;
        (before, after)
    }

    /// Lets `visit` change or remove the keys within bounds, ascending. Whether it has stopped.
    pub(super) fn visit(
        &mut self,
        bounds: Bounds<'_>,
        visit: &mut impl FnMut(&Key, &mut History) -> Visit,
    ) -> bool {
        let mut has_stopped = false;
        match &mut self.items {
            Items::Leaf(items) => {
                let removed = items.extract_if(within(items, bounds), |(key, history)| {
                    let wish = if has_stopped { Visit::Stop } else { visit(key, history) };
                    has_stopped = wish == Visit::Stop;
                    wish == Visit::Remove
                });
                removed.for_each(drop);
            }
            Items::Branch(children) => {
                let touched = touched(children, bounds);
                let mut must_merge = false;
                has_stopped = children[touched].iter_mut().any(|(_, child)| {
                    let before = child.len();
                    let has_stopped = child.visit(bounds, visit);
                    must_merge |= child.len() < before;
                    has_stopped
                });
                if must_merge {
                    children.retain(|(_, child)| child.len() > 0);
                    children.dedup_by(|right, (_, left)| left.absorb(right));
                }
                if children.is_empty() {
                    self.items = Items::default();
                }
            }
        }
        self.recount();
        has_stopped
    }

    fn of(items: Items) -> Self {
        let mut tree = Self { tally: Tally::default(), items };
        tree.recount();
        tree
    }

    const fn len(&self) -> usize {
        match &self.items {
            Items::Leaf(items) => items.len(),
            Items::Branch(children) => children.len(),
        }
    }

    fn recount(&mut self) {
        self.tally = match &self.items {
            Items::Leaf(items) => items.iter().map(|(_, history)| Tally::of(history)).sum(),
            Items::Branch(children) => children.iter().map(|(_, child)| child.tally).sum(),
        };
    }

    /// Takes out the upper half of a full node, with its lower bound.
    fn split(&mut self) -> (Key, Self) {
        fn upper_half<T>(items: &mut Vec<(Key, T)>) -> (Key, Vec<(Key, T)>) {
            let upper = items.split_off(items.len() / 2);
            // Keys that come in order never return to the lower half.
            items.shrink_to_fit();
            (upper[0].0.clone(), upper)
        }
        let (bound, upper) = match &mut self.items {
            Items::Leaf(items) => {
                let (bound, upper) = upper_half(items);
                (bound, Items::Leaf(upper))
            }
            Items::Branch(children) => {
                let (bound, upper) = upper_half(children);
                (bound, Items::Branch(upper))
            }
        };
        self.recount();
        (bound, Self::of(upper))
    }

    /// Takes the items of the next node, if both together fill half of one at most; whether it did.
    fn absorb(&mut self, (bound, next): &mut (Key, Self)) -> bool {
        if self.len() + next.len() > ITEMS_MAX / 2 {
            return false;
        }
        match (&mut self.items, &mut next.items) {
            (Items::Leaf(items), Items::Leaf(more)) => items.append(more),
            (Items::Branch(children), Items::Branch(more)) => {
                more[0].0 = bound.clone();
                children.append(more);
            }
            _ => return false,
        }
        self.recount();
        true
    }
}

fn search(items: &[(Key, History)], key: &[u8]) -> Result<usize, usize> {
    items.binary_search_by(|(other, _)| other.as_bytes().cmp(key))
}

/// The places of a leaf's keys that are within bounds.
fn within(items: &[(Key, History)], bounds: Bounds<'_>) -> std::ops::Range<usize> {
    let before = |key| search(items, key).unwrap_or_else(|at| at);
    let behind = |key| search(items, key).map_or_else(|at| at, |at| at + 1);
    let start = match bounds.0 {
        Bound::Included(key) => before(key),
        Bound::Excluded(key) => behind(key),
        Bound::Unbounded => 0,
    };
    let end = match bounds.1 {
        Bound::Included(key) => behind(key),
        Bound::Excluded(key) => before(key),
        Bound::Unbounded => items.len(),
    };
    start..end.max(start)
}

fn child_of(children: &[(Key, Tree)], key: &[u8]) -> usize {
    children[1..].partition_point(|(bound, _)| bound.as_bytes() <= key)
}

/// The places of the children that may have keys within bounds.
fn touched(children: &[(Key, Tree)], bounds: Bounds<'_>) -> std::ops::Range<usize> {
    let child = |bound, otherwise| match bound {
        Bound::Included(key) | Bound::Excluded(key) => child_of(children, key),
        Bound::Unbounded => otherwise,
    };
    let first = child(bounds.0, 0);
    first..first.max(child(bounds.1, children.len() - 1)) + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{index::Generation, item::Revision};
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    use std::collections::BTreeMap;

    fn change(main: i64, before: Option<&History>, is_put: bool) -> History {
        let first = Generation { create: main, version: 1 };
        let generation = before.and_then(History::live).map_or(first, |(_, it)| it);
        History::new(Revision { main, sub: 0 }, 1, is_put.then_some(generation))
    }

    #[test]
    fn ranges_and_counts_are_those_of_an_ordered_map() {
        for seed in 0..20 {
            let mut random = StdRng::seed_from_u64(seed);
            let (mut tree, mut map) = (Tree::default(), BTreeMap::<Vec<u8>, History>::new());
            for main in 1..1_500 {
                let mut ends = [[random.random::<u8>()], [random.random()]];
                let key = ends[0];
                ends.sort_unstable();
                let end =
                    [Bound::Included(&ends[1][..]), Bound::Excluded(&ends[1]), Bound::Unbounded];
                let bounds = (Bound::Included(&ends[0][..]), end[random.random_range(0..3)]);
                if random.random_ratio(1, 60) {
                    let (keep, mut left) =
                        (random.random_range(2..20), random.random_range(0..200));
                    let doomed =
                        map.range::<[u8], _>(bounds).take(left).map(|(key, _)| key.clone());
                    for key in Vec::from_iter(doomed.filter(|key| key[0] % keep != 0)) {
                        map.remove(&key);
                    }
                    tree.visit(bounds, &mut |key, _| {
                        let Some(rest) = left.checked_sub(1) else { return Visit::Stop };
                        left = rest;
                        if key.as_bytes()[0] % keep == 0 { Visit::Next } else { Visit::Remove }
                    });
                } else {
                    let next = change(main, map.get(&key[..]), random.random_ratio(3, 4));
                    map.entry(key.into()).and_modify(|it| it.push(&next)).or_insert(next.clone());
                    tree.add(&key, |_| next);
                }
                let expected = map.range::<[u8], _>(bounds);
                let found = tree.range(bounds).map(|(key, it)| (key.as_bytes(), it.last));
                assert!(found.eq(expected.clone().map(|(key, it)| (&key[..], it.last))), "{seed}");
                assert_eq!(tree.get(&key).map(|it| it.last), map.get(&key[..]).map(|it| it.last));
                let at = (main - random.random_range(0..30)).max(0);
                let live = expected.clone().filter(|(_, it)| it.put_at(at).is_some()).count();
                let counted = tree.count(bounds, at);
                assert_eq!((counted.keys, counted.live), (expected.count(), live), "{seed}");
            }
        }
    }
}
