//! Notices a caller that gives up on a request.
//!
//! A caller with its own timeout drops the request's future, so the code that handles the request's
//! timeout never runs. Without a [`Wait`], its next request would go to the same silent server.

use crate::rt::time::Instant;
use std::time::Duration;

/// An earlier cancellation says nothing about the server.
const WAIT_MIN: Duration = Duration::from_millis(50);

/// Calls a function if it is dropped before [`Self::end`], unless the wait was short.
#[must_use = "the wait is abandoned when this is dropped"]
pub struct Wait<F: FnOnce()> {
    since: Instant,
    on_abandon: Option<F>,
}

impl<F: FnOnce()> Wait<F> {
    /// Call it before the request is sent.
    pub fn begin(on_abandon: F) -> Self {
        Self { since: Instant::now(), on_abandon: Some(on_abandon) }
    }

    /// The request has ended.
    pub fn end(mut self) {
        self.on_abandon = None;
    }
}

impl<F: FnOnce()> Drop for Wait<F> {
    fn drop(&mut self) {
        if let Some(on_abandon) = self.on_abandon.take()
            && self.since.elapsed() >= WAIT_MIN
        {
            on_abandon();
        }
    }
}
