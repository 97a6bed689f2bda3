//! Admission of large writes, round robin among their groups.
//!
//! They compete with small requests for disk, network and CPU, and a node does not know which of
//! these is short. So it measures the result: each group's [`Delay`]. While a group loses more than
//! a tenth of its time to the large writes of others, those pause.
//!
//! Beside busy groups, a megabyte is under way at most, which bounds the delay of one request.

mod delay;

pub(crate) use delay::Delay;

use crate::{io::Request, timers::Millis};
use roadstead_base::flow::FairQueue;
use roadstead_spec::wire::Lane;
use roadstead_store::prefix::Local;
use std::collections::VecDeque;

/// Further writes wait while so many bytes have no outcome.
const WINDOW_BYTES: usize = 1 << 20;
/// Writes wait so long at most for the window, or for a pause: well within the timeout of a request.
/// A write of a group without a quorum has no outcome, and a group that was alone had no window.
const WAIT_MAX_MS: u64 = 3_000;
/// Another group that was busy within this time counts: under load a request takes long.
const BUSY_MS: u64 = 1_000;
/// A write still delays others for so long after its outcome: followers apply it, and its value goes
/// to the state database's journal.
const AFTERMATH_MS: u64 = 50;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct LargeWrites {
    /// Groups whose large writes wait.
    waiting: FairQueue<Local>,
    /// Bytes that were admitted, and have no outcome yet.
    under_way: usize,
    /// When these stop counting.
    stuck: Millis,
    /// When a large write or its upload was last known to be under way.
    seen: Option<Millis>,
    pause_ends: Millis,
    /// The group that was busy last, and the last other one, with the moments.
    busy: Option<(Local, Millis)>,
    other: Option<(Local, Millis)>,
}

impl LargeWrites {
    /// Whether a write of so many bytes needs admission here.
    pub(crate) fn is_large(bytes: usize) -> bool {
        Lane::of_bytes(bytes) == Lane::Bulk
    }

    /// A group has something to do.
    pub(crate) fn note_busy(&mut self, now: Millis, local: Local) {
        if self.busy.is_some_and(|(group, _)| group != local) {
            self.other = self.busy;
        }
        self.busy = Some((local, now));
    }

    /// The last two groups that were busy, and when, if that is not long ago.
    pub(crate) fn busy(&self, now: Millis) -> [Option<(Local, Millis)>; 2] {
        [self.busy, self.other].map(|busy| busy.filter(|(_, at)| now.since(*at) < BUSY_MS))
    }

    /// The port is reading a large request, which takes bandwidth from the others.
    pub(crate) const fn note_upload(&mut self, now: Millis) {
        self.seen = Some(now);
    }

    /// A small request of the group with this `delay` has waited from `since` until now.
    pub(crate) fn note_wait(&mut self, now: Millis, since: Millis, delay: &mut Delay) {
        let is_beside =
            self.in_flight(now) > 0 || self.seen.is_some_and(|it| since.since(it) <= AFTERMATH_MS);
        if let Some(pause_ms) = delay.record(now, since, is_beside) {
            self.pause_ends = self.pause_ends.max(now.plus(pause_ms));
        }
    }

    pub(crate) const fn pause_ends(&self) -> Millis {
        self.pause_ends
    }

    /// Something large of this group waits.
    pub(crate) fn wait(&mut self, local: Local) {
        self.waiting.wake(local);
    }

    /// The next group that may call [`Self::admit_due`].
    pub(crate) fn next(&mut self, now: Millis) -> Option<Local> {
        if self.due(now) <= now { self.waiting.pop() } else { None }
    }

    /// When [`Self::next`] should be asked again, if no write ends before.
    pub(crate) fn due(&self, now: Millis) -> Millis {
        self.waiting.order().front().map_or(Millis::NEVER, |first| self.due_for(now, *first))
    }

    fn due_for(&self, now: Millis, local: Local) -> Millis {
        if self.busy(now).into_iter().flatten().all(|(group, _)| group == local) {
            now
        } else if self.in_flight(now) < WINDOW_BYTES {
            self.pause_ends
        } else {
            self.stuck
        }
    }

    fn in_flight(&self, now: Millis) -> usize {
        if now < self.stuck { self.under_way } else { 0 }
    }

    /// Moves a group's large writes to `arrived`: at least one, and more as far as the window reaches.
    pub(crate) fn admit_due(
        &mut self,
        now: Millis,
        local: Local,
        large: &mut VecDeque<Request>,
        arrived: &mut Vec<Request>,
    ) {
        while let Some(request) = large.pop_front() {
            self.under_way = self.in_flight(now) + request.bytes();
            self.stuck = now.plus(WAIT_MAX_MS);
            arrived.push(request);
            if self.due_for(now, local) > now {
                break;
            }
        }
        if !large.is_empty() {
            self.wait(local);
        }
    }

    /// The outcome of a large write is known, or nobody waits for it any more.
    pub(crate) const fn end(&mut self, now: Millis, bytes: usize) {
        self.under_way = self.under_way.saturating_sub(bytes);
        self.seen = Some(now);
    }
}

#[cfg(test)]
mod tests;
