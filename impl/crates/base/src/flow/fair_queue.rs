//! A fair queue: it serves keys, such as groups, round robin. However much one key has queued, it
//! delays the first item of another by one item.
//!
//! Call [`FairQueue::push`] when an item arrives and [`FairQueue::pop_if`] when one can be served;
//! after a pass call [`FairQueue::resume`]. Keys that keep their work elsewhere wait with
//! [`FairQueue::wake`] and are served by [`FairQueue::pop`].

use std::collections::{BTreeMap, VecDeque};

/// See the [module](self). The items of one key keep their order.
#[derive(Debug)]
pub struct FairQueue<K, T = ()> {
    /// None is empty.
    queues: BTreeMap<K, VecDeque<T>>,
    /// The keys that have a queue, except for those in `skipped`.
    order: VecDeque<K>,
    skipped: Vec<K>,
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), order: VecDeque::new(), skipped: Vec::new() }
    }
}

impl<K: Copy + Ord, T> FairQueue<K, T> {
    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The keys that wait and are not skipped, the next one first.
    pub const fn order(&self) -> &VecDeque<K> {
        &self.order
    }

    /// Queues an item behind the others of its key.
    pub fn push(&mut self, key: K, item: T) {
        let queue = self.queues.entry(key).or_default();
        if queue.is_empty() {
            self.order.push_back(key);
        }
        queue.push_back(item);
    }

    /// The next key's first item. A key whose first item is not ready is skipped until
    /// [`Self::resume`].
    pub fn pop_if(&mut self, is_ready: impl Fn(&T) -> bool) -> Option<T> {
        loop {
            let key = self.order.pop_front()?;
            let queue = self.queues.get_mut(&key)?;
            let Some(item) = queue.pop_front_if(|item| is_ready(item)) else {
                self.skipped.push(key);
                continue;
            };
            if queue.is_empty() {
                self.queues.remove(&key);
            } else {
                self.order.push_back(key);
            }
            return Some(item);
        }
    }

    /// Skipped keys come first again.
    pub fn resume(&mut self) {
        self.skipped.drain(..).rev().for_each(|key| self.order.push_front(key));
    }

    /// Takes out all items of a key.
    pub fn remove(&mut self, key: K) -> VecDeque<T> {
        let Some(queue) = self.queues.remove(&key) else { return VecDeque::new() };
        self.order.retain(|other| *other != key);
        self.skipped.retain(|other| *other != key);
        queue
    }
}

impl<K: Copy + Ord> FairQueue<K> {
    /// Queues a key, unless it waits already.
    pub fn wake(&mut self, key: K) {
        if !self.queues.contains_key(&key) {
            self.push(key, ());
        }
    }

    /// Takes out the next key.
    pub fn pop(&mut self) -> Option<K> {
        self.order.pop_front().inspect(|key| _ = self.queues.remove(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tens are the group.
    fn queue(items: &[u32]) -> FairQueue<u32, u32> {
        let mut queue = FairQueue::default();
        items.iter().for_each(|item| queue.push(item / 10, *item));
        queue
    }

    fn drain(queue: &mut FairQueue<u32, u32>, is_ready: impl Fn(&u32) -> bool) -> Vec<u32> {
        std::iter::from_fn(|| queue.pop_if(&is_ready)).collect()
    }

    #[test]
    fn groups_alternate() {
        let mut queue = queue(&[10, 11, 12, 20, 30, 31]);
        assert_eq!(drain(&mut queue, |_| true), [10, 20, 30, 11, 31, 12]);
        assert!(queue.is_empty());
    }

    #[test]
    fn a_group_that_is_passed_over_keeps_its_order_and_its_turn() {
        let mut queue = queue(&[10, 11, 20, 30, 40]);
        assert_eq!(drain(&mut queue, |item| [11, 20].contains(item)), [20]);
        queue.push(5, 50);
        assert_eq!(queue.remove(3), [30]);
        queue.resume();
        assert_eq!(drain(&mut queue, |_| true), [10, 40, 50, 11]);
    }

    #[test]
    fn a_key_that_is_woken_twice_waits_once() {
        let mut queue = FairQueue::default();
        [2, 1, 2].into_iter().for_each(|key| queue.wake(key));
        assert_eq!(queue.pop(), Some(2));
        queue.wake(2);
        assert_eq!(queue.order(), &[1, 2]);
        assert_eq!([queue.pop(), queue.pop(), queue.pop()], [Some(1), Some(2), None]);
        assert!(queue.is_empty());
    }
}
