//! A quota of one thread: it limits the items and bytes that each key, such as a group, holds.
//!
//! Before accepting an item, ask whether its key's [`Quota::usage`] [admits](Usage::admits) it.
//! Then call [`Quota::charge`], and [`Quota::release`] when the item is done.

use std::{collections::BTreeMap, ops::Add};

/// What a key holds, or the most that it may hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The number of items.
    pub items: usize,
    /// Their bytes.
    pub bytes: usize,
}

impl Usage {
    /// Whether one more item of `bytes` stays within `max`.
    pub const fn admits(self, bytes: usize, max: Self) -> bool {
        self.items < max.items && self.bytes + bytes <= max.bytes
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { items: self.items + other.items, bytes: self.bytes + other.bytes }
    }
}

/// See the [module](self). A key without items takes no memory.
#[derive(Debug)]
pub struct Quota<K>(BTreeMap<K, Usage>);

impl<K> Default for Quota<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Copy + Ord> Quota<K> {
    /// What a key holds.
    pub fn usage(&self, key: K) -> Usage {
        self.0.get(&key).copied().unwrap_or_default()
    }

    /// Counts one item of `bytes`.
    pub fn charge(&mut self, key: K, bytes: usize) {
        let usage = self.0.entry(key).or_default();
        *usage = *usage + Usage { items: 1, bytes };
    }

    /// Stops counting an item that was charged.
    pub fn release(&mut self, key: K, bytes: usize) {
        match self.0.get_mut(&key) {
            Some(usage) if usage.items > 1 => {
                *usage = Usage { items: usage.items - 1, bytes: usage.bytes - bytes };
            }
            _ => _ = self.0.remove(&key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bound_refuses_alone_and_keys_count_apart() {
        let (mut quota, max) = (Quota::default(), Usage { items: 2, bytes: 10 });
        quota.charge('a', 4);
        assert!(quota.usage('a').admits(6, max) && !quota.usage('a').admits(7, max));
        quota.charge('a', 1);
        assert!(!quota.usage('a').admits(0, max));
        assert!(quota.usage('b').admits(10, max));
    }

    #[test]
    fn a_key_is_forgotten_with_its_last_item() {
        let mut quota = Quota::default();
        [3, 0, 5].into_iter().for_each(|bytes| quota.charge('a', bytes));
        quota.release('a', 3);
        assert_eq!(quota.usage('a'), Usage { items: 2, bytes: 5 });
        quota.release('a', 5);
        assert_eq!(quota.usage('a'), Usage { items: 1, bytes: 0 });
        quota.release('a', 0);
        assert!(quota.0.is_empty());
    }
}
