//! The bytes of a group's log, and when to compact it. The core knows only indices and terms.

use super::{core::Core, records};
use crate::{
    context::{Context, Quotas},
    member::Length,
    progress::weight,
    space::Space,
    tail::Tail,
    transfers::retention::Retained,
};
use roadstead_applier::StateEpoch;
use roadstead_spec::{EntryId, Index, outbox::Ticket, raft::Event};
use roadstead_store::{
    LogSize,
    entry::Entry,
    submission::{Submission, Write},
};

/// While the disk runs full the log keeps this part of what it usually does: enough for followers
/// that keep up.
const SHORT_KEEPS_PART: u64 = 8;

/// The cached entries, the size of the log, and the state that it may be compacted behind.
pub(super) struct Log {
    pub(super) tail: Tail,
    /// Of the whole log, on disk and on its way there.
    pub(super) size: LogSize,
    /// Where the state machine's data lies.
    pub(super) epoch: StateEpoch,
    /// Last entry whose state is durable.
    pub(super) durable_state: EntryId,
    /// Last entry of which the core knows that.
    pub(super) snapshot: EntryId,
    pub(super) retained: Retained,
}

impl Log {
    pub(super) fn new(base: EntryId, last: Index, size: LogSize, epoch: StateEpoch) -> Self {
        let (tail, retained) = (Tail::behind(last), Retained::default());
        Self { tail, size, epoch, durable_state: base, snapshot: base, retained }
    }

    pub(super) fn append(
        &mut self,
        quotas: &mut Quotas,
        space: &mut Space,
        first: Index,
        entries: &[Entry],
    ) {
        self.tail.change(quotas, |tail| tail.extend(first, entries));
        let bytes: u64 = entries.iter().map(|entry| weight(entry) as u64).sum();
        self.size.append(first, bytes);
        space.unsynced_log_bytes += bytes;
    }

    pub(super) fn truncate(&mut self, quotas: &mut Quotas, from: Index) {
        self.tail.change(quotas, |tail| tail.truncate_from(from));
        self.size.truncate(from);
    }

    /// Drops all entries; the next one follows `last`.
    pub(super) fn clear(&mut self, quotas: &mut Quotas, last: Index) {
        self.tail.change(quotas, |tail| *tail = Tail::behind(last));
        self.size = LogSize::default();
        self.retained.release(quotas);
    }

    /// Drops cached entries that are applied and that no follower which keeps up needs.
    pub(super) fn evict(&mut self, ctx: &mut Context, core: &Core, applied: Index) {
        let needed = core.state.as_leader().map_or(applied, |leader| {
            leader.peers.iter().map(|(_, progress)| progress.matched).min().unwrap_or(applied)
        });
        self.tail.trim(ctx, applied.min(needed), applied);
    }

    /// Whether a snapshot through `at` is worthwhile: enough entries follow the last one, or the
    /// log has twice the bytes that may stay. What is retained for a follower does not count.
    pub(super) fn is_long(&self, ctx: &Context, core: &Core, at: Index) -> bool {
        let (at, may_stay) = (self.retained.limit(at), bytes_max(ctx));
        let held = at.0.saturating_sub(core.state.log.base().index.0);
        at.0.saturating_sub(self.snapshot.index.0) >= ctx.options.limits.snapshot_entries
            || (self.size.bytes().saturating_sub(self.retained.bytes) >= may_stay.saturating_mul(2)
                && self.size.entries_within(at, may_stay) < held)
    }

    /// The event that lets the core compact the log behind the durable state.
    pub(super) fn take_snapshot(&mut self, ctx: &Context, core: &Core, most: Length) -> Event {
        let index = self.retained.limit(self.durable_state.index);
        let at =
            if index < self.durable_state.index { core.id_at(index) } else { self.durable_state };
        self.snapshot = at.max(self.snapshot);
        let keep =
            self.size.entries_within(at.index, bytes_max(ctx).min(most.bytes)).min(most.entries);
        Event::SnapshotTaken { at, keep }
    }
}

/// Bytes that may stay in the log when it is compacted.
fn bytes_max(ctx: &Context) -> u64 {
    let usual = ctx.options.limits.snapshot_bytes;
    if ctx.space.is_short() { usual / SHORT_KEEPS_PART } else { ctx.log_bytes_kept() }
}

/// Gives a write to the storage thread.
pub(super) fn submit(ctx: &mut Context, core: &Core, ticket: Ticket, write: Write) {
    if ctx.records.is_whole()
        && let Some(fact) = records::issued(ticket, &write)
    {
        core.note(&mut ctx.records, &fact);
    }
    let (local, incarnation) = (core.key.local, core.key.incarnation);
    ctx.out.submissions.push(Submission { local, incarnation, ticket: ticket.0, write });
}
