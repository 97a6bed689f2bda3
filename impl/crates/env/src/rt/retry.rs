//! The retry policy: exponential backoff within the caller's deadline.

use crate::rt::time::{Instant, sleep};
use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(5);
/// A request notices a new leader this much later at most.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The time budget of one call, over all its attempts.
#[derive(Debug)]
pub struct Retry {
    begun: Instant,
    timeout: Duration,
    pause: Duration,
}

impl Retry {
    /// A budget that begins now.
    pub fn within(timeout: Duration) -> Self {
        Self { begun: Instant::now(), timeout, pause: PAUSE_MIN }
    }

    /// The time until the deadline.
    pub fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.begun.elapsed())
    }

    /// Waits before the next attempt. Returns false if that would have too little time: it would
    /// only turn a definite rejection into an unknown outcome.
    pub async fn pause(&mut self) -> bool {
        if self.left() <= 2 * self.pause {
            return false;
        }
        sleep(self.pause).await;
        self.pause = (2 * self.pause).min(PAUSE_MAX);
        !self.left().is_zero()
    }
}
