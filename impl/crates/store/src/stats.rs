//! Storage counters: written by the storage and witness threads, read by metrics at any time.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

pub use roadstead_base::histogram::{BOUNDS_US, Histogram};

/// Storage statistics. All counters are monotonic.
#[derive(Debug, Default)]
pub struct StorageStats {
    /// Batches committed, with one fsync of the log database each.
    pub rounds: AtomicU64,
    /// Fsyncs of the witness file, which detects lost log writes.
    pub witness_syncs: AtomicU64,
    /// Per-group write operations persisted.
    pub submissions: AtomicU64,
    /// Entries written.
    pub entries: AtomicU64,
    /// Log records written. A record may hold several entries.
    pub items: AtomicU64,
    /// Bytes of log records written.
    pub bytes: AtomicU64,
    /// Latency of each commit to the log database, including fsync.
    pub syncs: Histogram,
}

impl StorageStats {
    pub(crate) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Relaxed);
    }

    /// Records a sync and its duration.
    pub fn synced(&self, took: Duration) {
        Self::add(&self.rounds, 1);
        self.syncs.record(took);
    }
}
