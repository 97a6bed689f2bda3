//! Storage counters: written by the storage and witness threads, read by metrics at any time.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

pub use roadstead_base::histogram::{BOUNDS_US, Histogram};

/// All counters only grow.
#[derive(Debug, Default)]
pub struct StorageStats {
    /// Rounds: batches committed, one sync of the log database each.
    pub rounds: AtomicU64,
    /// Syncs of the witness.
    pub witness_syncs: AtomicU64,
    /// Submissions made durable.
    pub submissions: AtomicU64,
    /// Entries written.
    pub entries: AtomicU64,
    /// Log items written: entries per item is what packing gains.
    pub items: AtomicU64,
    /// Bytes of the log items written.
    pub bytes: AtomicU64,
    /// Times of commit and sync of the log database, one per round.
    pub syncs: Histogram,
}

impl StorageStats {
    pub(crate) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Relaxed);
    }

    /// Counts a sync.
    pub fn synced(&self, took: Duration) {
        Self::add(&self.rounds, 1);
        self.syncs.record(took);
    }
}
