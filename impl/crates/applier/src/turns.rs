//! A queue in which groups take turns: however much one has put in, another's first waits for one.

use roadstead_store::prefix::Local;
use std::collections::{BTreeMap, VecDeque};

/// Items of groups, those of each in their order.
pub(super) struct Turns<T> {
    /// None is empty.
    queues: BTreeMap<Local, VecDeque<T>>,
    /// The groups that have a queue, in the order of their turn.
    order: VecDeque<Local>,
    /// But for those that were passed over since the last [`Self::resume`].
    passed: Vec<Local>,
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), order: VecDeque::new(), passed: Vec::new() }
    }
}

impl<T> Turns<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(super) fn push(&mut self, local: Local, item: T) {
        let queue = self.queues.entry(local).or_default();
        if queue.is_empty() {
            self.order.push_back(local);
        }
        queue.push_back(item);
    }

    /// The first item of the next group whose first item may go. A group whose may not is passed
    /// over until [`Self::resume`].
    pub(super) fn next(&mut self, may_go: impl Fn(&T) -> bool) -> Option<T> {
        loop {
            let local = self.order.pop_front()?;
            let queue = self.queues.get_mut(&local)?;
            let Some(item) = queue.pop_front_if(|item| may_go(item)) else {
                self.passed.push(local);
                continue;
            };
            if queue.is_empty() {
                self.queues.remove(&local);
            } else {
                self.order.push_back(local);
            }
            return Some(item);
        }
    }

    /// Groups that were passed over come first again.
    pub(super) fn resume(&mut self) {
        self.passed.drain(..).rev().for_each(|local| self.order.push_front(local));
    }

    /// Takes out a group's items.
    pub(super) fn take_of(&mut self, local: Local) -> VecDeque<T> {
        let Some(queue) = self.queues.remove(&local) else { return VecDeque::new() };
        self.order.retain(|other| *other != local);
        self.passed.retain(|other| *other != local);
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tens are the group.
    fn turns(items: &[u32]) -> Turns<u32> {
        let mut turns = Turns::default();
        items.iter().for_each(|item| turns.push(Local(item / 10), *item));
        turns
    }

    fn drain(turns: &mut Turns<u32>, may_go: impl Fn(&u32) -> bool) -> Vec<u32> {
        std::iter::from_fn(|| turns.next(&may_go)).collect()
    }

    #[test]
    fn groups_alternate() {
        let mut turns = turns(&[10, 11, 12, 20, 30, 31]);
        assert_eq!(drain(&mut turns, |_| true), [10, 20, 30, 11, 31, 12]);
        assert!(turns.is_empty());
    }

    #[test]
    fn a_group_that_is_passed_over_keeps_its_order_and_its_turn() {
        let mut turns = turns(&[10, 11, 20, 30, 40]);
        assert_eq!(drain(&mut turns, |item| [11, 20].contains(item)), [20]);
        turns.push(Local(5), 50);
        assert_eq!(turns.take_of(Local(3)), [30]);
        turns.resume();
        assert_eq!(drain(&mut turns, |_| true), [10, 40, 50, 11]);
    }
}
