//! Bounds the logs of a node together.
//!
//! Each entry costs disk space, memory in the store, and time at the next start. Thousands of logs
//! that are all within their own limits would be too much. Above a budget, the longest logs are
//! therefore compacted to a common length, at which all together take half of it. Compaction stops
//! at the durable state, so it needs no sync of its own. What is retained for a replica that
//! catches up stays.
//!
//! A long log is worth little to a group with a small state, because a snapshot is then the cheaper
//! way to catch up. So the *surplus*, which is what a log has beyond a part of its group's state,
//! has a much smaller budget.

use crate::{context::Context, groups::Groups, member::Length, slot::Phase, timers::Millis};
use roadstead_base::settings::Limits;
use roadstead_env::batch_size;
use roadstead_store::prefix::Local;

const ENTRIES_MAX: usize = 4_000_000;
const BYTES_MAX: u64 = 8 << 30;
/// However high the limits of a group are set, the budget has room for so many full logs.
const FULL_LOGS_MIN: u64 = 4;
/// Logs take at most this part of the disk. Their segments can take more than twice as much.
const DISK_PART: u64 = 16;
/// While the disk runs full, they take this part of that.
const SHORT_PART: u64 = 8;
/// A log has no surplus up to this part of its group's state.
const STATE_PART: u64 = 8;
/// The budget for all surplus, unless two full logs are larger.
const SURPLUS_BYTES: u64 = 256 << 20;

/// A log, as last measured.
#[derive(Clone, Copy, Debug, Default)]
struct Measured {
    length: Length,
    /// `u64::MAX` if the state machine does not report its size.
    state_bytes: u64,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct LogBudget {
    pub(crate) max: Length,
    surplus_max: u64,
    /// The bytes that the disk's size allows.
    pub(crate) disk_max: u64,
    /// By local number.
    logs: Vec<Measured>,
    /// When it was last enforced.
    enforced: Millis,
}

impl LogBudget {
    pub(crate) fn new(limits: &Limits) -> Self {
        let entries = limits.snapshot_entries.saturating_add(limits.snapshot_keep_entries);
        let full_log = limits.snapshot_bytes.saturating_mul(2);
        let max = Length {
            entries: entries.saturating_mul(FULL_LOGS_MIN).max(batch_size(16, ENTRIES_MAX) as u64),
            bytes: full_log.saturating_mul(FULL_LOGS_MIN).max(BYTES_MAX),
        };
        let surplus_max = full_log.saturating_mul(2).max(SURPLUS_BYTES);
        Self { max, surplus_max, disk_max: u64::MAX, logs: Vec::new(), enforced: Millis(0) }
    }

    /// The logs that are too long, each with what it may keep.
    fn excess(&self, is_short: bool) -> Vec<(Local, Length)> {
        let logs = || self.logs.iter();
        let disk_max = if is_short { self.disk_max / SHORT_PART } else { self.disk_max };
        let entries = share(logs().map(|it| it.length.entries), self.max.entries);
        let bytes = share(logs().map(|it| it.length.bytes), self.max.bytes.min(disk_max));
        let surplus = logs().map(|it| it.length.bytes.saturating_sub(it.state_bytes / STATE_PART));
        let surplus = share(surplus, self.surplus_max);
        let too_long = |(place, log): (u32, &Measured)| {
            let bytes = bytes.min(surplus.saturating_add(log.state_bytes / STATE_PART));
            (log.length.entries > entries || log.length.bytes > bytes)
                .then_some((Local(place), Length { entries, bytes }))
        };
        (0..).zip(logs()).filter_map(too_long).collect()
    }

    pub(crate) const fn set_disk_size(&mut self, bytes: u64) {
        self.disk_max = if bytes == 0 { u64::MAX } else { bytes / DISK_PART };
    }

    pub(crate) fn measure(&mut self, groups: &Groups, local: Local) {
        let measured = groups.slot_at(local).and_then(|slot| {
            let Phase::Running(running) = &slot.phase else { return None };
            let state_bytes = slot.size.as_ref().map_or(u64::MAX, |it| it.bytes());
            Some(Measured { length: running.member().log_length(), state_bytes })
        });
        self.logs.resize(groups.places(), Measured::default());
        if let Some(known) = self.logs.get_mut(local.0 as usize) {
            *known = measured.unwrap_or_default();
        }
    }

    /// After each sync of the state.
    pub(crate) fn enforce(&mut self, ctx: &mut Context, groups: &mut Groups) {
        self.enforced = ctx.now;
        for (local, kept) in self.excess(ctx.space.is_short()) {
            groups.with(ctx, local, |replica, ctx| replica.compact_to(ctx, kept));
            self.measure(groups, local);
        }
    }

    /// An idle node does not sync, but its disk can run full, and a PBFT checkpoint can become
    /// stable after the last sync.
    pub(crate) fn tick(&mut self, ctx: &mut Context, groups: &mut Groups) {
        let interval = ctx.options.timers.state_sync.as_millis() as u64;
        if ctx.now.since(self.enforced) >= interval {
            self.enforce(ctx, groups);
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

    #[test]
    fn logs_keep_what_their_states_and_the_disk_allow() {
        const MIB: u64 = 1 << 20;
        let log =
            |bytes, state_bytes| Measured { length: Length { entries: 1, bytes }, state_bytes };
        let mut budget = LogBudget::new(&Limits::default());
        let kept = |budget: &LogBudget, is_short| {
            Vec::from_iter(budget.excess(is_short).iter().map(|it| it.1.bytes))
        };
        budget.logs = vec![log(128 * MIB, 0); 2];
        assert!(kept(&budget, false).is_empty());

        budget.logs = vec![log(4 * MIB, MIB); 1_024];
        budget.logs.extend([log(100 * MIB, 800 * MIB), log(100 * MIB, u64::MAX)]);
        assert_eq!(kept(&budget, false), [MIB / 4; 1_024]);

        (budget.logs, budget.disk_max) = (vec![log(4 * MIB, 800 * MIB); 4], 8 * MIB);
        assert_eq!(kept(&budget, false), [MIB; 4]);
        assert_eq!(kept(&budget, true), [MIB / 8; 4]);
    }
}
