//! Admission of large writes to one group: they queue in the client, not on the network.
//!
//! More of them than a link carries within their timeout would all be sent, and all time out: the
//! link is full, and nothing is written. So only a few are in flight, and one that has waited for
//! so long that it cannot end in time is not sent.
//!
//! After one has timed out, the next waits for a random time. Many clients that time out together
//! would otherwise connect again together, and their first bytes alone fill a slow link for a
//! second.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_env::{
    random,
    rt::time::{Instant, sleep, timeout_at},
};
use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};
use tokio::sync::{Semaphore, SemaphorePermit};

/// Bytes under way; a larger write goes alone.
const BYTES_MAX: usize = 4 << 20;

/// The large writes of one client to one group.
#[derive(Debug)]
pub(super) struct Large {
    room: Semaphore,
    /// How long the last one was under way.
    took_ms: AtomicU64,
    /// Whether it reached its deadline.
    timed_out: AtomicBool,
}

/// A write is under way until this is dropped.
pub(super) struct UnderWay<'a> {
    of: &'a Large,
    begun: Instant,
    deadline: Instant,
    _room: SemaphorePermit<'a>,
}

impl Large {
    pub(super) fn new() -> Self {
        Self {
            room: Semaphore::new(BYTES_MAX),
            took_ms: AtomicU64::new(0),
            timed_out: AtomicBool::new(false),
        }
    }

    /// Waits for the write's turn. `None`: it has come too late.
    pub(super) async fn begin(&self, bytes: usize, deadline: Instant) -> Option<UnderWay<'_>> {
        if self.timed_out.swap(false, Relaxed) {
            let took = Duration::from_millis(self.took_ms.load(Relaxed));
            let part: f64 = StdRng::seed_from_u64(random::seed()).random_range(0.0..0.9);
            sleep(took.min(deadline - Instant::now()).mul_f64(part)).await;
        }
        let (bytes, time_left) = (bytes.min(BYTES_MAX) as u32, deadline - Instant::now());
        let room = timeout_at(deadline, self.room.acquire_many(bytes)).await.ok()?.ok()?;
        // One that has hardly waited goes in any case, and finds out whether things have got
        // better.
        let needed = Duration::from_millis(2 * self.took_ms.load(Relaxed)).min(time_left / 10 * 9);
        let begun = Instant::now();
        (deadline - begun >= needed).then(|| UnderWay { of: self, begun, deadline, _room: room })
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.of.took_ms.store(self.begun.elapsed().as_millis() as u64, Relaxed);
        self.of.timed_out.store(Instant::now() >= self.deadline, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: the first write takes 0.4 s. Then the second has 0.6 s left, and the third a minute.
    #[tokio::test]
    async fn a_write_that_cannot_end_in_time_is_not_sent() {
        let large = Large::new();
        let write = async |seconds, takes| {
            let turn = large.begin(BYTES_MAX, Instant::now() + Duration::from_secs(seconds)).await;
            sleep(Duration::from_millis(takes)).await;
            turn.is_some()
        };
        assert_eq!(tokio::join!(write(60, 400), write(1, 0), write(60, 0)), (true, false, true));
    }
}
