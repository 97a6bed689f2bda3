//! A condition variable for workers.

use super::signal::Signal;
use std::{
    sync::{self, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Like [`std::sync::Condvar`], but it locks the mutex itself, and ignores poisoning.
#[derive(Debug)]
pub struct Condvar {
    system: sync::Condvar,
    signal: Option<Signal>,
}

impl Default for Condvar {
    fn default() -> Self {
        Self { system: sync::Condvar::new(), signal: Signal::new() }
    }
}

impl Condvar {
    /// Wakes a worker that waits.
    pub fn notify_one(&self) {
        self.signal.as_ref().map_or_else(|| self.system.notify_one(), Signal::notify);
    }

    /// Locks the mutex once the condition is false, or the timeout has passed.
    pub fn wait_while<'a, T>(
        &self,
        mutex: &'a Mutex<T>,
        timeout: Option<Duration>,
        mut condition: impl FnMut(&mut T) -> bool,
    ) -> MutexGuard<'a, T> {
        let lock = || mutex.lock().unwrap_or_else(PoisonError::into_inner);
        match (&self.signal, timeout) {
            (Some(signal), _) => {
                signal.wait(timeout, || (!condition(&mut lock())).then_some(()));
                lock()
            }
            (None, Some(timeout)) => {
                let waited = self.system.wait_timeout_while(lock(), timeout, condition);
                waited.unwrap_or_else(PoisonError::into_inner).0
            }
            (None, None) => {
                self.system.wait_while(lock(), condition).unwrap_or_else(PoisonError::into_inner)
            }
        }
    }
}
