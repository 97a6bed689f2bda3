//! Counts a tenant's watches, and paces their events.
//!
//! A watch is a cursor, so one that waits queues nothing, and later gets its events in fewer and
//! larger responses. The rate never cancels a watch, because clients would not create it again.

use super::Limiter;

use roadstead_cluster::usage::{Allowance, Resource, Slot};
use std::sync::Arc;
use tonic::Status;

/// Small watch responses per unit of the rate limit. One response is the unit of the costs below.
const RESPONSES_PER_REQUEST: u64 = 8;
/// Event bytes per unit.
const EVENT_BYTES: usize = 4 << 10;
/// A read from the store, without its events.
const REPLAY: u64 = 16;
/// Events per unit, if each is read from the store or copied on its own.
const EVENTS: usize = 4;
/// Charged until a read has returned, so that thousands of streams cannot start theirs at once.
const REPLAY_DEPOSIT: u64 = 256;

/// The limits of one stream. Without a tenant, it has none.
pub(crate) struct WatchLimits(Option<Arc<Limiter>>);

impl WatchLimits {
    pub(crate) const fn new(limiter: Option<Arc<Limiter>>) -> Self {
        Self(limiter)
    }

    /// Waits until the rate admits a message of the client.
    pub(crate) async fn admit_request(&self) {
        match &self.0 {
            Some(it) if it.is_guest() => it.uncharged.acquire(|| Some(super::GUEST_RATE), 1).await,
            Some(it) => it.allowance.admit(1).await,
            None => {}
        }
    }

    /// Counts a watch that the tenant's users permit.
    pub(crate) fn open(&self) -> Result<Option<Slot>, Status> {
        let Some(allowance) = self.allowance() else { return Ok(None) };
        allowance.open_watch().map(Some).ok_or_else(|| {
            allowance.reject(Resource::Watches);
            Status::resource_exhausted(
                "roadstead: the tenant has too many watches on this node; cancel some, or ask your \
                 operator to raise the limit",
            )
        })
    }

    /// Waits until the stream may send. Even without a rate, a tenant's streams go one by one, so
    /// that a write that wakes thousands of them does not hold up the thread.
    pub(crate) async fn admit_events(&self) {
        if let Some(it) = self.allowance() {
            it.events.acquire(|| rate(it), 0).await;
        }
    }

    /// Whether the stream must wait again before its next step.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.allowance().is_some_and(|it| it.events.is_exhausted(rate(it)))
    }

    /// Charges one step of a watch. Adjacent events of one batch come as one part.
    pub(crate) fn sent(&self, events: &[bytes::Bytes]) {
        if let Some(it) = self.allowance() {
            let bytes: usize = events.iter().map(bytes::Bytes::len).sum();
            it.events.charge(rate(it), 1 + (bytes / EVENT_BYTES + events.len() / EVENTS) as u64);
        }
    }

    pub(crate) fn begin_replay(&self) {
        if let Some(it) = self.allowance() {
            it.events.charge(rate(it), REPLAY_DEPOSIT);
        }
    }

    pub(crate) fn end_replay(&self, events: usize) {
        if let Some(it) = self.allowance() {
            it.events.refund(rate(it), REPLAY_DEPOSIT);
            it.events.charge(rate(it), REPLAY + (events / EVENTS) as u64);
        }
    }

    fn allowance(&self) -> Option<&Arc<Allowance>> {
        self.0.as_ref().map(|it| &it.allowance)
    }
}

fn rate(allowance: &Allowance) -> Option<u64> {
    allowance.rate().map(|rate| rate.saturating_mul(RESPONSES_PER_REQUEST))
}
