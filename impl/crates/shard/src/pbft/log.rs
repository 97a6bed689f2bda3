//! A member's log and its [`Record`]: the part of them that is in memory, and every write of them
//! to the store.

use super::{
    batch::pack,
    chain::Chain,
    record::{Record, Truncated},
};
use crate::{context::Context, progress::weight, tail::Tail};
use roadstead_applier::GroupKey;
use roadstead_spec::{
    Index, Term,
    outbox::Ticket,
    pbft::{Certificate, Position},
    raft::HardState,
    wire::body::Vote,
};
use roadstead_store::{
    Kept, LogSize, Recovered,
    entry::Entry,
    submission::{Submission, Write},
};
use std::{collections::VecDeque, iter::once};

/// The commit point is recorded anew after this many entries, which bounds what a restart reads.
const UNRECORDED_MAX: u64 = 10_000;
/// Applied entries that stay in memory while the group is busy, for members that lag.
const RECENT_ENTRIES: u64 = 1_000;

pub(super) struct Log {
    key: GroupKey,
    pub(super) chain: Chain,
    pub(super) tail: Tail,
    pub(super) size: LogSize,
    /// The first entry that is not compacted.
    pub(super) first: Index,
    /// As last submitted to the store.
    pub(super) record: Record,
    /// View and vote, as last submitted to the store.
    hard: HardState,
    /// For each write in the outbox, its lock if that is new: the outbox carries only Raft's state.
    pub(super) locks: VecDeque<Option<Certificate>>,
}

impl Log {
    /// The log as the store has it. Entries through `applied` are known to be committed.
    pub(super) fn recover(
        key: GroupKey,
        recovered: &Recovered,
        size: LogSize,
        applied: Index,
    ) -> Result<Self, String> {
        let Recovered { hard, base, runs, last, kept: Kept { record, since, entries }, .. } =
            recovered;
        let record = record.as_deref().map_or_else(|| Ok(Record::default()), Record::from_bytes)?;
        let start = once(record.committed).chain(record.restored).find(|at| at.index == *since);
        let start =
            start.ok_or("the log and the record of its digests do not fit: it lost data")?;
        let view = runs.iter().rfind(|run| run.first <= *since).map_or(base.term, |run| run.term);
        let (chain, tail) = (Chain::behind(start, view), Tail::behind(*since));
        let (first, locks) = (base.index.next(), VecDeque::new());
        let mut log = Self { key, chain, tail, size, first, record, hard: *hard, locks };
        entries.iter().for_each(|entry| log.chain.push(entry));
        log.tail.extend(since.next(), entries);
        let committed = applied.max(*since);
        if log.chain.at(committed).is_none() || log.chain.last().index != *last {
            return Err("the log ends before what its state machine has applied".to_owned());
        }
        log.chain.commit(committed);
        Ok(log)
    }

    pub(super) fn submit(&self, ctx: &mut Context, ticket: Ticket, write: Write) {
        let (local, incarnation) = (self.key.local, self.key.incarnation);
        ctx.out.submissions.push(Submission { local, incarnation, ticket: ticket.0, write });
    }

    /// Writes the record. It needs no ticket: whatever depends on it waits for a later write, and
    /// writes become durable in order.
    pub(super) fn save_record(&self, ctx: &mut Context) {
        let (record, since) = (self.record.to_bytes(), self.record.committed.index);
        self.submit(ctx, Ticket::NONE, Write::Keep { record, since });
    }

    /// View and vote, if they must be written. A new lock alone changes neither, and is no reason
    /// to write the witness.
    pub(super) fn changed(&mut self, hard: Option<HardState>) -> Option<HardState> {
        hard.filter(|hard| std::mem::replace(&mut self.hard, *hard) != *hard)
    }

    /// A write with this lock enters the outbox.
    pub(super) fn queue_lock(&mut self, lock: Option<Certificate>) {
        let newest = self.locks.iter().rev().flatten().next().unwrap_or(&self.record.lock);
        self.locks.push_back(lock.filter(|lock| lock != newest));
    }

    /// Writes a lock with the PREPAREs that prove it.
    pub(super) fn lock(&mut self, ctx: &mut Context, lock: Certificate, votes: Vec<Vote>) {
        (self.record.lock, self.record.votes) = (lock, votes);
        self.record.truncated = Truncated::default();
        (self.record.committed, self.record.restored) = (self.chain.committed(), None);
        self.save_record(ctx);
    }

    pub(super) fn commit(&mut self, ctx: &mut Context, committed: Position) {
        self.chain.commit(committed.index);
        if committed.index.0 - self.record.committed.index.0 > UNRECORDED_MAX {
            (self.record.committed, self.record.restored) = (committed, None);
            self.save_record(ctx);
        }
    }

    pub(super) fn append(&mut self, ctx: &mut Context, first: Index, entries: &[Entry]) {
        entries.iter().for_each(|entry| self.chain.push(entry));
        self.tail.change(ctx, |tail| tail.extend(first, entries));
        self.size.append(first, entries.iter().map(|entry| weight(entry) as u64).sum());
    }

    /// Removes the entries from `from` on. Locked ones move to the record.
    pub(super) fn truncate(&mut self, ctx: &mut Context, from: Index) {
        let lock = self.record.lock.at;
        if from <= lock.index && self.chain.holds(lock) {
            let entries = self.tail.range(from, lock.index).into_iter().flatten();
            self.record.truncated = Truncated { after: from.prev(), packed: pack(entries) };
            self.save_record(ctx);
        }
        self.tail.change(ctx, |tail| tail.truncate_from(from));
        self.size.truncate(from);
        self.chain.truncate_from(from);
    }

    /// Empties the log: it goes on behind a transferred state, whose last entry is of `view`.
    pub(super) fn restore(&mut self, ctx: &mut Context, at: Position, view: Term) {
        self.tail.change(ctx, |tail| *tail = Tail::behind(at.index));
        (self.chain, self.size) = (Chain::behind(at, view), LogSize::default());
        (self.first, self.record.restored) = (at.index.next(), Some(at));
        self.save_record(ctx);
    }

    /// Discards the entries through `through`, of a log that ends at `last`.
    pub(super) fn compact(&mut self, ctx: &mut Context, through: Index, last: Index) {
        if self.record.committed.index < through {
            // A restart computes the digests from the recorded position on.
            self.record.committed = self.chain.committed();
            self.save_record(ctx);
        }
        self.first = through.next();
        self.size.compact(through, last);
        self.submit(ctx, Ticket::NONE, Write::Compact { through });
    }

    /// Drops applied entries from memory.
    pub(super) fn evict(&mut self, ctx: &mut Context, applied: Index, is_busy: bool) {
        let unneeded = applied.0.saturating_sub(if is_busy { RECENT_ENTRIES } else { 0 });
        let room = self.tail.room(ctx);
        self.tail.change(ctx, |tail| tail.evict(Index(unneeded), applied, room));
    }
}
