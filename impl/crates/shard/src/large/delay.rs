//! Measures the time that a group loses to the large writes of others, and turns it into pauses.

use super::WAIT_MAX_MS;
use crate::timers::Millis;
use roadstead_spec::Index;

/// A group may lose one part of its time in so many.
const PARTS: i64 = 10;
/// A group saves up its allowance for so long, so that a single stall causes no pause.
const SAVED_MS: i64 = 3_000;
/// A pause ends when the group has not used it for so long.
const UNUSED_MS: u64 = 200;
/// The weight of the past in the usual latency.
const SMOOTHING: i64 = 16;

/// The account of one group. It samples one request at a time, since concurrent ones lose the same
/// time. A group with few requests therefore loses little, however slow each of them is.
#[derive(Debug, Default)]
pub(crate) struct Delay {
    /// When the last sample ended, or the group's own large write was last seen. What waits behind
    /// that is not delayed by others.
    sampled: Millis,
    /// The mean latency without large writes, in microseconds.
    usual_us: i64,
    /// When the time that passes has made up for the losses, in microseconds of the shard's clock.
    settled_us: i64,
    /// The entry that a follower is timing, and when it was appended.
    timed: Option<(Index, Millis)>,
}

impl Delay {
    /// The group has a large write itself.
    pub(crate) const fn note_large(&mut self, now: Millis) {
        self.sampled = now.plus(1);
    }

    /// A follower sees no clients, so it times its entries until it learns that they are committed.
    /// Returns when one was appended that is committed now.
    pub(crate) fn follow(&mut self, now: Millis, commit: Index, last: Index) -> Option<Millis> {
        let committed = self.timed.take_if(|(index, _)| *index <= commit || *index > last);
        if last > commit {
            self.timed.get_or_insert((last, now));
        }
        committed.map(|(_, since)| since)
    }

    /// Takes a sample, `is_beside` large writes or not. Returns how long they should pause.
    pub(super) fn record(&mut self, now: Millis, since: Millis, is_beside: bool) -> Option<u64> {
        if since < self.sampled {
            return None;
        }
        self.sampled = now;
        let micros = |millis: u64| 1_000 * millis as i64;
        let (now_us, excess_us) = (micros(now.0), micros(now.since(since)) - self.usual_us);
        if is_beside {
            // A fast sample makes up for a slow one, because the clock has only milliseconds.
            let settled_us = self.settled_us.max(now_us - 1_000 * SAVED_MS) + PARTS * excess_us;
            self.settled_us = settled_us.min(now_us + micros(WAIT_MAX_MS));
        } else {
            self.usual_us += excess_us / SMOOTHING;
        }
        let owed_ms = u64::try_from((self.settled_us - now_us) / 1_000).ok()?;
        Some(owed_ms.min(UNUSED_MS))
    }
}
