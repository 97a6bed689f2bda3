//! Bounds the Raft logs of a node together.
//!
//! Each entry costs memory in the store, and time at the next start. Thousands of logs that are
//! all within their own limits would be too much. Above the budget, the longest logs are therefore
//! compacted to a common length, at which all together take half of it. This follows a checkpoint,
//! so it needs no sync of its own. What is retained for a replica that catches up stays.

use crate::{
    Shard,
    slot::{Phase, Running},
};
use roadstead_base::{env::batch_size, settings::Limits};
use roadstead_store::prefix::Local;

const ENTRIES_MAX: usize = 4_000_000;
const BYTES_MAX: u64 = 8 << 30;
/// However high the limits of a group are set, the budget has room for so many full logs.
const FULL_LOGS_MIN: u64 = 4;

/// The size of one or more logs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Length {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

impl Length {
    pub(crate) const UNLIMITED: Self = Self { entries: u64::MAX, bytes: u64::MAX };
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct LogBudget {
    pub(crate) max: Length,
    /// As last measured, by local number.
    logs: Vec<Length>,
}

impl LogBudget {
    pub(crate) fn new(limits: &Limits) -> Self {
        let entries = limits.snapshot_entries.saturating_add(limits.snapshot_keep_entries);
        let max = Length {
            entries: entries.saturating_mul(FULL_LOGS_MIN).max(batch_size(16, ENTRIES_MAX) as u64),
            bytes: limits.snapshot_bytes.saturating_mul(2 * FULL_LOGS_MIN).max(BYTES_MAX),
        };
        Self { max, logs: Vec::new() }
    }
}

impl Shard {
    pub(super) fn measure_log(&mut self, local: Local) {
        let length = match self.slot_at(local).map(|slot| &slot.phase) {
            Some(Phase::Running(Running::Raft(replica))) => replica.log_length(),
            _ => Length::default(),
        };
        self.log_budget.logs.resize(self.slots.len(), Length::default());
        if let Some(known) = self.log_budget.logs.get_mut(local.0 as usize) {
            *known = length;
        }
    }

    pub(super) fn enforce_log_budget(&mut self) {
        let LogBudget { max, logs } = &self.log_budget;
        let kept = Length {
            entries: share(logs.iter().map(|it| it.entries), max.entries),
            bytes: share(logs.iter().map(|it| it.bytes), max.bytes),
        };
        let long =
            (0..).zip(logs).filter(|(_, it)| it.entries > kept.entries || it.bytes > kept.bytes);
        for local in Vec::from_iter(long.map(|(place, _)| Local(place))) {
            self.with_raft(local, |replica, ctx| replica.compact_to(ctx, kept));
            self.measure_log(local);
        }
    }
}

/// What each may keep: everything within the budget, and else its max-min fair share of half of it.
fn share(sizes: impl Iterator<Item = u64> + Clone, budget: u64) -> u64 {
    if sizes.clone().sum::<u64>() <= budget {
        return u64::MAX;
    }
    let (mut sizes, mut left) = (Vec::from_iter(sizes), budget / 2);
    sizes.sort_unstable();
    for (sharers, size) in (1..=sizes.len() as u64).rev().zip(sizes) {
        if size > left / sharers {
            return left / sharers;
        }
        left -= size;
    }
    u64::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_logs_leave_their_share_to_long_ones() {
        assert_eq!(share([100, 0, 10, 90].into_iter(), 200), u64::MAX);
        assert_eq!(share([101, 0, 10, 90].into_iter(), 200), 45);
        assert_eq!(share([401; 10_000].into_iter(), 4_000_000), 200);
    }
}
