//! How simulated workers wait for each other. Real threads block in the standard library instead.

use super::{Instant, simulator};
use parking_lot::Mutex;
use std::{sync::Arc, task::Waker, time::Duration};

/// The workers that wait for a change. Dropping a clone counts as one, since it may close a channel.
#[derive(Clone, Debug)]
pub(super) struct Signal(Arc<Mutex<Vec<Waker>>>);

impl Signal {
    /// `None` outside a simulation.
    pub(super) fn new() -> Option<Self> {
        simulator().map(|_| Self(Arc::default()))
    }

    pub(super) fn notify(&self) {
        self.0.lock().drain(..).for_each(Waker::wake);
    }

    /// Repeats `attempt` after each notification, until it succeeds or the time is over.
    pub(super) fn wait<T>(
        &self,
        timeout: Option<Duration>,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        let deadline = timeout.and_then(|it| Instant::now().checked_add(it));
        let mut result = attempt();
        // Parks even with a timeout of zero, or the clock would stand still for a caller that polls.
        while result.is_none() && self.park(deadline) {
            result = attempt();
            if deadline.is_some_and(|it| it <= Instant::now()) {
                break;
            }
        }
        result
    }

    fn park(&self, deadline: Option<Instant>) -> bool {
        simulator().is_some_and(|simulator| {
            let waker = simulator.waker();
            self.0.lock().retain(|it| !it.will_wake(&waker));
            self.0.lock().push(waker);
            simulator.park(deadline)
        })
    }
}

impl Drop for Signal {
    fn drop(&mut self) {
        self.notify();
    }
}
