//! A lock that is granted in order of arrival, and may be held during I/O.
//!
//! With a plain mutex, a busy storage thread could starve the cleaner, and the simulation could not
//! switch away from a worker that waits.

use parking_lot::{Mutex, MutexGuard};
use roadstead_env::channel::{self, Sender};
use std::{
    collections::VecDeque,
    ops::{Deref, DerefMut},
};

pub(super) struct FairLock<T> {
    /// `None` while the lock is free. It has at most one element per thread.
    waiters: Mutex<Option<VecDeque<Sender<()>>>>,
    /// Never contended.
    value: Mutex<T>,
}

pub(super) struct Guard<'a, T> {
    value: MutexGuard<'a, T>,
    /// Dropped after `value`.
    _turn: Turn<'a, T>,
}

struct Turn<'a, T>(&'a FairLock<T>);

impl<T> FairLock<T> {
    pub(super) const fn new(value: T) -> Self {
        Self { waiters: Mutex::new(None), value: Mutex::new(value) }
    }

    pub(super) fn lock(&self) -> Guard<'_, T> {
        let mut waiters = self.waiters.lock();
        if let Some(queue) = &mut *waiters {
            let (grant, granted) = channel::bounded(1);
            queue.push_back(grant);
            drop(waiters);
            let _ = granted.recv();
        } else {
            *waiters = Some(VecDeque::new());
        }
        Guard { value: self.value.lock(), _turn: Turn(self) }
    }
}

impl<T> Drop for Turn<'_, T> {
    fn drop(&mut self) {
        let mut waiters = self.0.waiters.lock();
        while let Some(next) = waiters.as_mut().and_then(VecDeque::pop_front) {
            if next.try_send(()).is_ok() {
                return;
            }
        }
        *waiters = None;
    }
}

impl<T> Deref for Guard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Guard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}
