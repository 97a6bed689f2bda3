//! Keeps commands that write far more than their own size from filling the disk.
//!
//! Each such command is charged an upper bound of what it rewrites, twice: from its admission to
//! its outcome, and while the applier has it. Admission rejects what does not fit. Committed entries
//! cannot be rejected, so they wait: on a follower with less space than its leader, or in a log
//! that is replayed. Neither changes what an entry does.

use roadstead_base::state_machine::{Rewrites, SizeGauge, StateMachine, StoredSizes};
use roadstead_spec::wire::body::Numbered;
use roadstead_store::{
    entry::{Entry, EntryKind},
    space::FreeSpace,
};
use std::{collections::VecDeque, panic::catch_unwind};

/// Entries that write no more than this together never wait, so that a node with a full disk still
/// serves its other groups. It appends no further commands, so these cannot add up.
const SMALL_BYTES: u64 = 64 << 10;

/// The charges of all groups of a shard.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    /// A node in memory has no disk.
    pub(crate) disk: Option<FreeSpace>,
    /// Of writes without an outcome.
    pub(crate) admitted: u64,
    /// Of entries that the applier has not finished.
    pub(crate) applying: u64,
}

impl Growth {
    /// Whether the disk can take so many more bytes of a write.
    pub(crate) fn admits(&self, bytes: u64, may_use_reserve: bool) -> bool {
        self.fits(0, self.admitted + bytes, if may_use_reserve { 2 } else { 1 })
    }

    /// Whether the applier may write `plain` bytes, and `rewritten` more than it is charged for.
    /// The limit is below that of admission, since a group that waits cannot compact either.
    pub(crate) fn applies(&self, plain: u64, rewritten: u64, copies_values: bool) -> bool {
        let divisor = match rewritten {
            _ if copies_values => 2,
            1.. => 4,
            0 => 8,
        };
        self.fits(plain, self.applying + rewritten, divisor)
    }

    /// Whether these bytes leave the reserve, divided by `divisor`.
    fn fits(&self, plain: u64, rewritten: u64, divisor: u64) -> bool {
        self.disk.as_ref().is_none_or(|disk| {
            // Plain bytes have passed through the log, so they come no faster than the looks expect.
            let free =
                if rewritten > 0 { disk.bytes_before_writing(rewritten) } else { disk.bytes() };
            plain + rewritten + disk.reserve().bytes() / divisor <= free
        })
    }
}

/// Bounds what the commands of one group rewrite.
#[derive(Clone, Debug)]
pub(crate) struct Estimator {
    rewrites: fn(&[u8], StoredSizes) -> Rewrites,
    gauge: SizeGauge,
    /// It may hold a value that the gauge does not show yet.
    largest_command: u64,
}

impl Estimator {
    pub(crate) fn new(machine: &dyn StateMachine, gauge: Option<SizeGauge>) -> Self {
        Self { rewrites: machine.rewrites(), gauge: gauge.unwrap_or_default(), largest_command: 0 }
    }

    /// A function that panics tells nothing, and must not stop the other groups.
    pub(crate) fn of(&self, command: &[u8]) -> Rewrites {
        let (mut sizes, rewrites) = (self.gauge.stored_sizes(), self.rewrites);
        sizes.largest_value = sizes.largest_value.max(self.largest_command);
        catch_unwind(|| rewrites(command, sizes)).unwrap_or_default()
    }

    /// The same for a command that later ones will follow.
    pub(crate) fn of_next(&mut self, command: &[u8]) -> Rewrites {
        self.largest_command = self.largest_command.max(command.len() as u64);
        self.of(command)
    }

    pub(crate) fn of_entry(&mut self, entry: &Entry) -> Rewrites {
        match entry.kind {
            EntryKind::Command => self.of_next(&entry.payload),
            EntryKind::Numbered if let Ok(it) = Numbered::from_bytes(&entry.payload) => {
                self.of_next(it.command)
            }
            _ => Rewrites::default(),
        }
    }

    /// However many commands could delete a key, only one does.
    fn bytes(&self, rewrites: Rewrites) -> u64 {
        rewrites.values + rewrites.keys.min(self.gauge.stored_sizes().all_keys)
    }
}

/// Whether entries with so many bytes of their own are too small to wait.
pub(crate) fn is_small(estimator: &Estimator, plain: u64, rewrites: Rewrites) -> bool {
    plain + estimator.bytes(rewrites) <= SMALL_BYTES
}

/// One group's part of a total in [`Growth`].
#[derive(Debug)]
pub(crate) struct Charges<K> {
    open: VecDeque<(K, Rewrites)>,
    sum: Rewrites,
    /// What the total includes.
    bytes: u64,
}

impl<K> Default for Charges<K> {
    fn default() -> Self {
        Self { open: VecDeque::new(), sum: Rewrites::default(), bytes: 0 }
    }
}

impl<K> Charges<K> {
    /// What [`Self::add`] would add to the total.
    pub(crate) fn increase(&self, estimator: &Estimator, rewrites: Rewrites) -> u64 {
        estimator.bytes(self.sum + rewrites).saturating_sub(self.bytes)
    }

    pub(crate) fn add(&mut self, total: &mut u64, estimator: &Estimator, key: K, it: Rewrites) {
        if it != Rewrites::default() {
            let increase = self.increase(estimator, it);
            self.open.push_back((key, it));
            self.sum = self.sum + it;
            self.bytes += increase;
            *total += increase;
        }
    }

    /// Ends the oldest charge whose key matches, and returns whether there was one.
    pub(crate) fn end(&mut self, total: &mut u64, matches: impl Fn(&K) -> bool) -> bool {
        let found = self.open.iter().position(|(key, _)| matches(key));
        let Some((_, ended)) = found.and_then(|at| self.open.remove(at)) else { return false };
        self.sum.values -= ended.values;
        self.sum.keys -= ended.keys;
        let left = (self.bytes.saturating_sub(ended.values)).min(self.sum.values + self.sum.keys);
        *total -= std::mem::replace(&mut self.bytes, left) - left;
        true
    }
}
