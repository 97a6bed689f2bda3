//! The memory, disk and network budgets that all groups of a shard share.

use crate::{growth::Growth, large::LargeWrites, transfers::retention::Budget};
use roadstead_store::Backlog;
use std::num::NonZero;

#[derive(Default)]
pub(crate) struct Quotas {
    /// Bytes of entries that the applier has not finished.
    pub(crate) applying_bytes: usize,
    /// Bytes of recent entries that groups hold.
    pub(crate) tail_bytes: usize,
    /// How much waits for the storage thread.
    pub(crate) backlog: Backlog,
    /// Of copies to learners.
    pub(crate) bandwidth: Bandwidth,
    pub(crate) retention: Budget,
    pub(crate) large: LargeWrites,
    pub(crate) growth: Growth,
}

/// What all copies of a node share.
#[derive(Debug, Default)]
pub(crate) struct Bandwidth {
    /// `None`: no limit.
    pub(crate) bytes_per_second: Option<NonZero<u64>>,
    /// Until this microsecond it is spent.
    pub(crate) spent_until: u64,
}
