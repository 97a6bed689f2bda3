//! Waits for leadership transfers that end after the catalog's controller has stopped retrying.
//!
//! The controller gives up after about two seconds, but on a slow link or disk a transfer and its
//! election take longer.

use super::pause;
use crate::failure::Failure;
use std::{cell::Cell, time::Duration};
use tokio::time::Instant;

/// Shared by all groups of one command.
#[derive(Debug)]
pub(super) struct LateTransfers {
    /// Zero after a timeout, so that a target that fails in a thousand groups costs only one wait.
    limit: Cell<Duration>,
}

impl LateTransfers {
    pub(super) const fn new(limit: Duration) -> Self {
        Self { limit: Cell::new(limit) }
    }

    /// Polls a group until `is_done` accepts its state or the time is up. Returns the last state.
    pub(super) async fn wait<T>(
        &self,
        mut state: T,
        is_done: impl Fn(&T) -> bool,
        poll: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let since = Instant::now();
        while !is_done(&state) {
            if since.elapsed() >= self.limit.get() {
                self.limit.set(Duration::ZERO);
                break;
            }
            pause(since).await;
            state = poll().await?;
        }
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often a transfer is polled that ends with poll number `ends_at`.
    async fn polls(late: &LateTransfers, ends_at: u32) -> u32 {
        let count = Cell::new(0);
        let poll = async || Ok(count.replace(count.get() + 1) + 1);
        late.wait(0, |it| *it == ends_at, poll).await.unwrap()
    }

    #[tokio::test]
    async fn each_late_transfer_is_awaited() {
        let late = LateTransfers::new(Duration::from_secs(60));
        for ends_at in [0, 2, 3] {
            assert_eq!(polls(&late, ends_at).await, ends_at);
        }
    }

    #[tokio::test]
    async fn no_transfer_is_awaited_after_one_has_timed_out() {
        let late = LateTransfers::new(Duration::from_millis(100));
        assert!(polls(&late, 20).await < 20);
        assert_eq!(polls(&late, 1).await, 0);
    }
}
