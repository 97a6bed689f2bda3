//! The bytes that all transfers to one peer may have in flight.
//!
//! A fixed window is either too small for a fast link with a long round trip, or queues seconds of
//! data on a slow one. This one is `snapshot_window_bytes`, plus what the peer has acknowledged in
//! the last few heartbeat intervals.

use roadstead_base::settings::Limits;
use roadstead_store::prefix::Local;
use std::collections::BTreeMap;

/// For about so many ticks an acknowledgement widens the window.
const MEMORY_TICKS: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Window {
    by_group: BTreeMap<Local, usize>,
    in_flight: usize,
    /// Acknowledged bytes, decaying with each tick.
    recent: usize,
}

impl Window {
    /// `queue_room`: free bytes of the queue to the peer. Transfers leave half of that queue to other
    /// traffic, but bytes that are on the wire take none of it.
    pub(super) fn has_room(&self, limits: &Limits, queue_room: usize) -> bool {
        let size = limits.snapshot_window_bytes + self.recent;
        self.in_flight
            < size.min(queue_room.clamp(limits.peer_queue_bytes / 2, limits.peer_queue_bytes))
    }

    pub(super) const fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// How many groups have bytes in flight.
    pub(super) fn senders(&self) -> usize {
        self.by_group.len()
    }

    pub(super) fn has_sender(&self, local: Local) -> bool {
        self.by_group.contains_key(&local)
    }

    pub(super) fn charge(&mut self, local: Local, bytes: usize) {
        *self.by_group.entry(local).or_default() += bytes;
        self.in_flight += bytes;
    }

    /// Takes back up to `bytes` of what the group has in flight.
    pub(super) fn release(&mut self, local: Local, bytes: usize) {
        let Some(own) = self.by_group.remove(&local) else { return };
        self.in_flight -= own;
        if own > bytes {
            self.charge(local, own - bytes);
        }
    }

    pub(super) fn acknowledge(&mut self, local: Local, bytes: usize) {
        self.release(local, bytes);
        self.recent += bytes;
    }

    pub(super) const fn tick(&mut self) {
        self.recent -= self.recent.div_ceil(MEMORY_TICKS);
    }
}
