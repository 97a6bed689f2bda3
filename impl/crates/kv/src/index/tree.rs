//! A B+ tree from keys to their histories that knows how many keys each subtree has. etcd's API
//! answers each page of a range with the count of the whole range, so a plain ordered map would walk
//! all of it for every page.

use super::{
    Bounds, History,
    keys::{CAPACITY, Key, Keys},
};
use std::{
    iter::Sum,
    ops::{Bound, Range},
};

/// The most items in a node.
pub(super) const FANOUT: usize = 64;
const _: () = assert!(FANOUT <= CAPACITY);

/// A node with at most `N` items, and everything below it.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree<const N: usize = FANOUT> {
    /// In a leaf, the key of each history. In a branch, a lower bound of each child but the first.
    keys: Keys,
    items: Items<N>,
    tally: Tally,
}

#[derive(Clone, Debug)]
enum Items<const N: usize> {
    Leaf(Vec<History>),
    /// No child is empty.
    Branch(Vec<Tree<N>>),
}

impl<const N: usize> Default for Items<N> {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

impl<const N: usize> Items<N> {
    fn tally(&self) -> Tally {
        match self {
            Self::Leaf(histories) => histories.iter().map(Tally::of).sum(),
            Self::Branch(children) => children.iter().map(|child| child.tally).sum(),
        }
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

    /// The tallies of a key before and after a change. It does not read the older changes, which
    /// are rarely in the cache.
    fn around(history: &History, next: &History) -> (Self, Self) {
        let [before, after] = [history, next].map(|it| usize::from(it.live().is_some()));
        let since = if before == after { 0 } else { next.last.main };
        (Self { keys: 1, live: before, since }, Self { keys: 1, live: after, since })
    }

    /// Accounts for a change of some of the keys.
    fn replace(&mut self, before: Self, after: Self) {
        self.keys = self.keys + after.keys - before.keys;
        self.live = self.live + after.live - before.live;
        self.since = self.since.max(after.since);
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

impl<const N: usize> Tree<N> {
    /// How many keys exist.
    pub(super) const fn live(&self) -> usize {
        self.tally.live
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&History> {
        match &self.items {
            Items::Leaf(histories) => Some(&histories[self.keys.search(key).ok()?]),
            Items::Branch(children) => children[self.keys.through(key)].get(key),
        }
    }

    /// The keys within bounds, ascending.
    pub(super) fn range(&self, bounds: Bounds<'_>) -> impl Iterator<Item = (Key<'_>, &History)> {
        let (mut node, mut rest, mut parents) = (self, self.within(bounds), Vec::new());
        std::iter::from_fn(move || {
            loop {
                match (rest.next(), &node.items) {
                    (None, _) => (node, rest) = parents.pop()?,
                    (Some(at), Items::Leaf(histories)) => {
                        return Some((node.keys.get(at), &histories[at]));
                    }
                    (Some(at), Items::Branch(children)) => {
                        if !rest.is_empty() {
                            parents.push((node, rest.clone()));
                        }
                        node = &children[at];
                        rest = node.within(bounds);
                    }
                }
            }
        })
    }

    /// Counts the keys within bounds, and those of them that exist at a main revision. It descends
    /// along both bounds, and to keys that were created or deleted since that revision.
    pub(super) fn count(&self, bounds: Bounds<'_>, main: i64) -> Tally {
        if bounds == (Bound::Unbounded, Bound::Unbounded) && self.tally.since <= main {
            return self.tally;
        }
        let within = self.within(bounds);
        match &self.items {
            Items::Leaf(histories) => {
                let live = histories[within.clone()].iter().filter_map(|it| it.put_at(main));
                Tally { keys: within.len(), live: live.count(), since: main }
            }
            Items::Branch(children) => {
                let count = |at: usize| {
                    let start = if at == within.start { bounds.0 } else { Bound::Unbounded };
                    let end = if at + 1 == within.end { bounds.1 } else { Bound::Unbounded };
                    children[at].count((start, end), main)
                };
                within.clone().map(count).sum()
            }
        }
    }

    /// Adds a change to a key's history. `change` gets that, if there is one, and returns a history
    /// of the change alone.
    pub(super) fn add(&mut self, key: &[u8], change: impl FnOnce(Option<&History>) -> History) {
        if self.len() == N {
            *self = Self::of(Keys::default(), Items::Branch(vec![std::mem::take(self)]));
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
            Items::Leaf(histories) => match self.keys.search(key) {
                Ok(at) => {
                    let history = &mut histories[at];
                    let next = change(Some(history));
                    let tallies = Tally::around(history, &next);
                    history.push(&next);
                    tallies
                }
                Err(at) => {
                    self.keys.insert(at, key);
                    histories.insert(at, change(None));
                    (Tally::default(), Tally::of(&histories[at]))
                }
            },
            Items::Branch(children) => {
                let mut at = self.keys.through(key);
                if children[at].len() == N {
                    let (bound, upper) = children[at].split();
                    self.keys.insert(at, &bound);
                    children.insert(at + 1, upper);
                    at += usize::from(*bound <= *key);
                }
                children[at].add_to_node(key, change)
            }
        };
        self.tally.replace(before, after);
        (before, after)
    }

    /// Lets `visit` change or remove the keys within bounds, ascending. Returns whether it stopped.
    pub(super) fn visit(
        &mut self,
        bounds: Bounds<'_>,
        visit: &mut impl FnMut(Key<'_>, &mut History) -> Visit,
    ) -> bool {
        let (within, mut has_stopped) = (self.within(bounds), false);
        match &mut self.items {
            Items::Leaf(histories) => {
                let mut at = within.start;
                let removed = histories.extract_if(within, |history| {
                    if has_stopped {
                        return false;
                    }
                    let before = Tally::of(history);
                    let wish = visit(self.keys.get(at), history);
                    if wish == Visit::Remove {
                        self.tally.replace(before, Tally::default());
                        self.keys.remove(at);
                    } else {
                        self.tally.replace(before, Tally::of(history));
                        at += 1;
                    }
                    has_stopped = wish == Visit::Stop;
                    wish == Visit::Remove
                });
                removed.for_each(drop);
            }
            Items::Branch(children) => {
                let mut has_shrunk = false;
                has_stopped = children[within].iter_mut().any(|child| {
                    let (len, tally) = (child.len(), child.tally);
                    let has_stopped = child.visit(bounds, visit);
                    self.tally.replace(tally, child.tally);
                    has_shrunk |= child.len() < len;
                    has_stopped
                });
                if self.tally.keys == 0 {
                    *self = Self::default();
                } else if has_shrunk {
                    Self::merge_small(&mut self.keys, children);
                }
            }
        }
        has_stopped
    }

    fn of(keys: Keys, items: Items<N>) -> Self {
        Self { keys, tally: items.tally(), items }
    }

    const fn len(&self) -> usize {
        match &self.items {
            Items::Leaf(histories) => histories.len(),
            Items::Branch(children) => children.len(),
        }
    }

    /// The positions of the keys within bounds, or of the children that may have such keys.
    fn within(&self, bounds: Bounds<'_>) -> Range<usize> {
        let is_branch = matches!(self.items, Items::Branch(_));
        let start = match bounds.0 {
            Bound::Included(key) if !is_branch => self.keys.below(key),
            Bound::Included(key) | Bound::Excluded(key) => self.keys.through(key),
            Bound::Unbounded => 0,
        };
        let end = match bounds.1 {
            Bound::Included(key) => self.keys.through(key),
            Bound::Excluded(key) => self.keys.below(key),
            Bound::Unbounded => self.keys.len(),
        };
        start..start.max(end + usize::from(is_branch))
    }

    /// Takes out the upper half of a full node, with its lower bound.
    fn split(&mut self) -> (Vec<u8>, Self) {
        fn split_off<T>(items: &mut Vec<T>, at: usize) -> Vec<T> {
            let upper = items.split_off(at);
            // Keys that come in order never return to the lower half.
            items.shrink_to_fit();
            upper
        }
        let half = N / 2;
        let (bound, keys, items) = match &mut self.items {
            Items::Leaf(histories) => {
                let bound = self.keys.separator(half);
                (bound, self.keys.split_off(half), Items::Leaf(split_off(histories, half)))
            }
            Items::Branch(children) => {
                let bound = self.keys.get(half - 1).to_vec();
                self.keys.remove(half - 1);
                (bound, self.keys.split_off(half - 1), Items::Branch(split_off(children, half)))
            }
        };
        self.tally = self.items.tally();
        (bound, Self::of(keys, items))
    }

    /// Drops empty children, and merges neighbours that together fill at most half of a node.
    fn merge_small(bounds: &mut Keys, children: &mut Vec<Self>) {
        for at in (1..children.len()).rev() {
            let (left, right) = (children[at - 1].len(), children[at].len());
            if left == 0 || right == 0 {
                children.remove(if left == 0 { at - 1 } else { at });
            } else if left + right <= N / 2 {
                let next = children.remove(at);
                children[at - 1].append(bounds.get(at - 1), next);
            } else {
                continue;
            }
            bounds.remove(at - 1);
        }
    }

    /// Takes the items of the next sibling, whose lower bound is `bound`.
    fn append(&mut self, bound: Key<'_>, next: Self) {
        match (&mut self.items, next.items) {
            (Items::Leaf(histories), Items::Leaf(more)) => histories.extend(more),
            (Items::Branch(children), Items::Branch(more)) => {
                self.keys.insert(self.keys.len(), &bound.to_vec());
                children.extend(more);
            }
            _ => unreachable!("all leaves are at the same depth"),
        }
        self.keys.append(next.keys);
        self.tally = [self.tally, next.tally].into_iter().sum();
    }
}
