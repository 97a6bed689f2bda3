//! Sets of key ranges, to check whether a user's permissions cover a request.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Included, Unbounded},
};

/// Where a range ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End<B> {
    /// Before this key.
    Before(B),
    /// Behind all keys.
    Never,
}

impl End<Box<[u8]>> {
    /// Of a range as etcd writes it.
    fn of(key: &[u8], range_end: &[u8]) -> Self {
        match range_end {
            [] => Self::Before([key, &[0]].concat().into()),
            [0] => Self::Never,
            end => Self::Before(end.into()),
        }
    }

    fn as_ref(&self) -> End<&[u8]> {
        match self {
            Self::Before(key) => End::Before(key),
            Self::Never => End::Never,
        }
    }
}

/// Ranges of keys that neither overlap nor touch, each with its first key and its end.
#[derive(Clone, Debug, Default)]
pub(super) struct Ranges(BTreeMap<Box<[u8]>, End<Box<[u8]>>>);

impl Ranges {
    /// Adds a range; an empty one adds nothing.
    pub(super) fn insert(&mut self, key: &[u8], range_end: &[u8]) {
        let (mut start, mut end) = (Box::from(key), End::of(key, range_end));
        if end.as_ref() <= End::Before(key) {
            return;
        }
        let before = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back();
        if let Some((before, _)) = before.filter(|(_, end)| end.as_ref() >= End::Before(key)) {
            start = before.clone();
        }
        while let Some((next, _)) = self.0.range(start.clone()..).next()
            && End::Before(&next[..]) <= end.as_ref()
        {
            let next = next.clone();
            end = end.max(self.0.remove(&next).unwrap_or(End::Never));
        }
        self.0.insert(start, end);
    }

    /// The end of the range that a key lies in.
    fn end_from(&self, key: &[u8]) -> Option<End<&[u8]>> {
        let (_, end) = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        Some(end.as_ref()).filter(|end| *end > End::Before(key))
    }
}

/// The union of several sets.
pub(super) struct Union<'a>(pub(super) Vec<&'a Ranges>);

impl<'a> Union<'a> {
    /// The end of the longest range that begins at a key or before it.
    fn end_from(&self, key: &[u8]) -> Option<End<&'a [u8]>> {
        self.0.iter().filter_map(|ranges| ranges.end_from(key)).max()
    }

    /// Whether all keys of a range are in it. Of an empty range the first key counts.
    pub(super) fn covers(&self, key: &[u8], range_end: &[u8]) -> bool {
        let end = End::of(key, range_end);
        let mut reached = self.end_from(key);
        while let Some(End::Before(next)) = reached
            && End::Before(next) < end.as_ref()
        {
            reached = self.end_from(next);
        }
        reached.is_some()
    }

    /// Whether all of these keys are in it; looks once per range, however many there are.
    pub(super) fn covers_all(&self, keys: &BTreeSet<Box<[u8]>>) -> bool {
        let mut next = keys.first();
        while let Some(key) = next {
            next = match self.end_from(key) {
                None => return false,
                Some(End::Never) => return true,
                Some(End::Before(end)) => keys.range::<[u8], _>((Included(end), Unbounded)).next(),
            };
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    /// Short keys of two letters and the ends that etcd knows.
    fn range() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
        let key = || vec(prop_oneof![Just(0), Just(1), Just(255)], 0..3);
        (key(), key())
    }

    fn contains((key, end): &(Vec<u8>, Vec<u8>), asked: &[u8]) -> bool {
        match &end[..] {
            [] => asked == key,
            [0] => asked >= &key[..],
            end => asked >= &key[..] && asked < end,
        }
    }

    /// All keys up to four bytes: enough to tell any two sets of such ranges apart.
    fn keys() -> Vec<Vec<u8>> {
        let mut keys = vec![Vec::new()];
        for length in 0..4 {
            let longer = keys
                .iter()
                .filter(|key| key.len() == length)
                .flat_map(|key| [0, 1, 255].map(|letter| [&key[..], &[letter]].concat()));
            let longer: Vec<_> = longer.collect();
            keys.extend(longer);
        }
        keys
    }

    proptest! {
        /// Method: against a search through the list of ranges, for every key.
        #[test]
        fn a_union_holds_what_its_ranges_hold(
            first in vec(range(), 0..5),
            second in vec(range(), 0..5),
            asked in range(),
        ) {
            let sets = [&first, &second].map(|ranges| {
                let mut set = Ranges::default();
                ranges.iter().for_each(|(key, end)| set.insert(key, end));
                set
            });
            let union = Union(sets.iter().collect());
            let held = |key: &[u8]| first.iter().chain(&second).any(|range| contains(range, key));
            let (inside, outside): (Vec<_>, Vec<_>) =
                keys().into_iter().partition(|key| contains(&asked, key));
            prop_assume!(!inside.is_empty());
            prop_assert_eq!(union.covers(&asked.0, &asked.1), inside.iter().all(|key| held(key)));
            let set = |keys: &[Vec<u8>]| keys.iter().map(|key| Box::from(&key[..])).collect();
            prop_assert_eq!(union.covers_all(&set(&inside)), inside.iter().all(|key| held(key)));
            prop_assert_eq!(union.covers_all(&set(&outside)), outside.iter().all(|key| held(key)));
        }
    }
}
