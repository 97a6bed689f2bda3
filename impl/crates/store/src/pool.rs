//! Reuses the short lists that carry one group's entries and answers from thread to thread.
//!
//! One thread fills such a list and another empties it, for every busy group in every turn. Each of
//! them owns a [`Pool`], and the pools of a process exchange empty lists in batches.

use crate::entry::Entry;
use parking_lot::Mutex;
use roadstead_base::answer::Answer;
use roadstead_spec::Index;

/// A list with more capacity is freed: its allocation is shared by enough items.
const CAPACITY_MAX: usize = 32;
/// Lists that move between a pool and the shared stock at once.
const BATCH: usize = 32;
/// Lists in the shared stock, about 3 MB at most. Further ones are freed.
const STOCK_MAX: usize = 2_048;

/// One thread's supply of empty lists. It never blocks, and a list need not be returned.
#[derive(Debug)]
pub struct Pool<T: 'static> {
    own: Vec<Vec<T>>,
    stock: &'static Mutex<Vec<Vec<T>>>,
}

impl Default for Pool<Entry> {
    fn default() -> Self {
        static STOCK: Mutex<Vec<Vec<Entry>>> = Mutex::new(Vec::new());
        Self { own: Vec::new(), stock: &STOCK }
    }
}

impl Default for Pool<(Index, Answer)> {
    fn default() -> Self {
        static STOCK: Mutex<Vec<Vec<(Index, Answer)>>> = Mutex::new(Vec::new());
        Self { own: Vec::new(), stock: &STOCK }
    }
}

impl<T> Pool<T> {
    /// Returns an empty list.
    pub fn take(&mut self) -> Vec<T> {
        if self.own.is_empty()
            && let Some(mut stock) = self.stock.try_lock()
        {
            let kept = stock.len().saturating_sub(BATCH);
            self.own.extend(stock.drain(kept..));
        }
        self.own.pop().unwrap_or_default()
    }

    /// Returns a list of these items.
    pub fn collect(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut list = self.take();
        list.extend(items);
        list
    }

    /// Drops the items of a list, and keeps its memory.
    pub fn put(&mut self, mut list: Vec<T>) {
        if !(1..=CAPACITY_MAX).contains(&list.capacity()) {
            return;
        }
        list.clear();
        self.own.push(list);
        if self.own.len() > BATCH {
            match self.stock.try_lock().filter(|stock| stock.len() < STOCK_MAX) {
                Some(mut stock) => stock.append(&mut self.own),
                None => self.own.truncate(BATCH),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bounded_number_of_short_lists_reaches_another_pool_empty() {
        static STOCK: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
        let [mut one, mut other] = [(); 2].map(|()| Pool { own: Vec::new(), stock: &STOCK });
        for _ in 0..2 * STOCK_MAX {
            one.put(vec![1; CAPACITY_MAX]);
            one.put(vec![1; CAPACITY_MAX + 1]);
        }
        let reused = std::iter::repeat_with(|| other.take()).take_while(|it| it.capacity() > 0);
        let reused = Vec::from_iter(reused);
        assert!((STOCK_MAX..=STOCK_MAX + BATCH).contains(&reused.len()));
        assert!(reused.iter().all(|it| it.is_empty() && it.capacity() == CAPACITY_MAX));
    }

    #[test]
    fn a_pool_keeps_one_batch_for_itself() {
        static STOCK: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
        let mut pool = Pool { own: Vec::new(), stock: &STOCK };
        (0..BATCH).for_each(|_| pool.put(vec![1]));
        assert!(STOCK.lock().is_empty());
        pool.put(vec![1]);
        assert!(pool.own.is_empty());
        assert_eq!(pool.collect([2, 3]), [2, 3]);
    }
}
