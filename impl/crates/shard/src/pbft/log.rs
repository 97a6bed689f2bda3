//! A member's log and its [`Record`]: the part of them that is in memory, and every write of them
//! to the store.

use super::{
    chain::Chain,
    checkpoints::Point,
    record::{Record, Truncated},
};
use crate::{
    context::Context,
    halt::NotStarted,
    io::Outputs,
    progress::weight,
    signing::batch::{change, pack},
    tail::Tail,
};
use bytes::Bytes;
use roadstead_applier::GroupKey;
use roadstead_spec::{
    Index, Term,
    outbox::Ticket,
    pbft::{Certificate, Paper, Position, epoch::Rules},
    raft::HardState,
    wire::body::{Resolution, Vote},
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

/// Tickets from here on are this module's, and not the outbox's.
const SAVES: u64 = 1 << 62;

/// A change of the members in the present epoch. It is the last entry.
pub(super) struct Change {
    pub(super) resolution: Resolution,
    pub(super) at: Position,
    /// The entry before it.
    before: Point,
}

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
    pub(super) change: Option<Box<Change>>,
    /// Committed entries are durable through here.
    pub(super) durable: Index,
    /// Through here they wait for no [proof](Self::commit) to become durable.
    pub(super) proved: Position,
    /// The ticket of each write that is awaited: of a proof for this position, or of the members.
    saves: VecDeque<(Ticket, Option<Position>)>,
    last_save: Ticket,
}

impl Log {
    /// The log as the store has it. Entries through `applied` are known to be committed.
    pub(super) fn recover(
        key: GroupKey,
        recovered: &Recovered,
        size: LogSize,
        applied: Index,
        epoch: u64,
    ) -> Result<Self, NotStarted> {
        let Recovered { hard, base, runs, last, kept: Kept { record, since, entries, .. }, .. } =
            recovered;
        let record = record.as_deref().map_or_else(|| Ok(Record::default()), Record::from_bytes)?;
        let start = once(record.committed).chain(record.restored).find(|at| at.index == *since);
        let start = start.ok_or(NotStarted::Digests)?;
        let view = runs.iter().rfind(|run| run.first <= *since).map_or(base.term, |run| run.term);
        let (chain, tail) = (Chain::behind(start, view), Tail::behind(*since));
        let (first, locks) = (base.index.next(), VecDeque::new());
        let (change, saves, last_save) = (None, VecDeque::new(), Ticket(SAVES));
        let (hard, durable, proved) = (*hard, applied, start);
        let mut log = Self {
            key,
            chain,
            tail,
            size,
            first,
            record,
            hard,
            locks,
            change,
            durable,
            proved,
            saves,
            last_save,
        };
        log.push(entries, &[], epoch);
        log.tail.extend(since.next(), entries);
        let committed = applied.max(*since).max(log.record.ended.unwrap_or_default().index);
        if log.chain.at(committed).is_none() || log.chain.last().index != *last {
            return Err(NotStarted::LogTooShort);
        }
        log.chain.commit(committed);
        log.proved = log.chain.committed();
        Ok(log)
    }

    /// `ends`: their positions, as far as those are known.
    fn push(&mut self, entries: &[Entry], ends: &[Position], epoch: u64) {
        for (place, entry) in entries.iter().enumerate() {
            let before = Point { at: self.chain.last(), view: self.chain.last_view() };
            self.chain.push(entry, ends.get(place).map(|end| end.digest));
            if let Some(resolution) = change(entry).filter(|_| Paper::counts(epoch, entry.term)) {
                self.change = Some(Box::new(Change { resolution, at: self.chain.last(), before }));
            }
        }
    }

    /// Opens the log for the next epoch, in which the stored COMMITs prove nothing.
    pub(super) fn end_epoch(&mut self) {
        (self.change, self.record.commits) = (None, None);
    }

    pub(super) fn change_index(&self) -> Option<Index> {
        self.change.as_ref().map(|change| change.at.index)
    }

    /// Whether it may get another batch in this epoch.
    pub(super) fn is_open(&self) -> bool {
        Paper::extends(self.change_index())
    }

    /// How far it is committed, and waits for no write.
    pub(super) fn settled(&self) -> Index {
        self.durable.min(self.proved.index)
    }

    /// How far the state machine may go.
    pub(super) fn executable(&self) -> Index {
        Paper::executes(self.settled(), self.change_index())
    }

    /// The last committed entry, but not the change: a restart must find that behind this one.
    pub(super) fn commit_point(&self) -> Point {
        let (at, view) = (self.chain.committed(), self.chain.committed_view());
        self.change.as_ref().filter(|it| it.at == at).map_or(Point { at, view }, |it| it.before)
    }

    fn save(&mut self, out: &mut Outputs, proves: Option<Position>, write: Write) {
        self.last_save = self.last_save.next();
        self.saves.push_back((self.last_save, proves));
        self.submit(out, self.last_save, write);
    }

    pub(super) fn save_members(&mut self, out: &mut Outputs, members: Bytes) -> Ticket {
        self.save(out, None, Write::KeepMembers(members));
        self.last_save
    }

    pub(super) fn is_saved(&self) -> bool {
        self.saves.is_empty()
    }

    pub(super) fn are_members_saved(&self) -> bool {
        self.saves.iter().all(|(_, proves)| proves.is_some())
    }

    /// A write is durable; whether it was one of this module.
    pub(super) fn on_durable(&mut self, ticket: Ticket) -> bool {
        while let Some((_, proves)) = self.saves.pop_front_if(|(of, _)| *of <= ticket) {
            self.proved = self.proved.max(proves.unwrap_or_default());
        }
        ticket.0 > SAVES
    }

    /// Takes the store's mark of lost data away. The new key must have been submitted before.
    pub(super) fn unfence(&mut self, out: &mut Outputs, hard: HardState) {
        self.hard = hard;
        self.save(
            out,
            None,
            Write::Persist { hard: Some(hard), truncate_from: None, append: None },
        );
    }

    fn keep(&self) -> Write {
        Write::Keep { record: self.record.to_bytes(), since: self.record.committed.index }
    }

    pub(super) fn submit(&self, out: &mut Outputs, ticket: Ticket, write: Write) {
        let (local, incarnation) = (self.key.local, self.key.incarnation);
        out.submissions.push(Submission { local, incarnation, ticket: ticket.0, write });
    }

    /// Writes the record. It needs no ticket: whatever depends on it waits for a later write, and
    /// writes become durable in order.
    pub(super) fn save_record(&self, out: &mut Outputs) {
        self.submit(out, Ticket::NONE, self.keep());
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
    pub(super) fn lock(&mut self, out: &mut Outputs, lock: Certificate, votes: Vec<Vote>) {
        (self.record.lock, self.record.votes) = (lock, votes);
        self.record.truncated = Truncated::default();
        (self.record.committed, self.record.restored) = (self.commit_point().at, None);
        self.save_record(out);
    }

    /// The record's COMMITs are written with the next lock. With `saves_proof` they are written
    /// now, and before the state machine gets the entries.
    pub(super) fn commit(&mut self, out: &mut Outputs, committed: Position, saves_proof: bool) {
        self.chain.commit(committed.index);
        if committed.index.0 - self.record.committed.index.0 > UNRECORDED_MAX {
            (self.record.committed, self.record.restored) = (self.commit_point().at, None);
            self.save_record(out);
        }
        let ends = self.change_index() == Some(committed.index);
        self.record.ended = ends.then_some(committed).or(self.record.ended);
        if saves_proof || ends {
            self.save(out, Some(committed), self.keep());
        } else {
            self.proved = committed;
        }
    }

    pub(super) fn append(
        &mut self,
        ctx: &mut Context,
        first: Index,
        entries: &[Entry],
        ends: &[Position],
        epoch: u64,
    ) {
        self.push(entries, ends, epoch);
        self.tail.change(&mut ctx.quotas, |tail| tail.extend(first, entries));
        let bytes: u64 = entries.iter().map(|entry| weight(entry) as u64).sum();
        self.size.append(first, bytes);
        ctx.space.unsynced_log_bytes += bytes;
    }

    /// Removes the entries from `from` on. Locked ones move to the record.
    pub(super) fn truncate(&mut self, ctx: &mut Context, from: Index) {
        let lock = self.record.lock.at;
        if from <= lock.index && self.chain.holds(lock) {
            let entries = self.tail.range(from, lock.index).into_iter().flatten();
            self.record.truncated = Truncated { after: from.prev(), packed: pack(entries) };
            self.save_record(&mut ctx.out);
        }
        self.tail.change(&mut ctx.quotas, |tail| tail.truncate_from(from));
        self.size.truncate(from);
        self.chain.truncate_from(from);
        self.change.take_if(|change| change.at.index >= from);
    }

    /// Empties the log: it goes on behind a transferred state, whose last entry is of `view`.
    pub(super) fn restore(&mut self, ctx: &mut Context, at: Position, view: Term) {
        self.tail.change(&mut ctx.quotas, |tail| *tail = Tail::behind(at.index));
        (self.chain, self.size) = (Chain::behind(at, view), LogSize::default());
        (self.first, self.record.restored) = (at.index.next(), Some(at));
        (self.change, self.proved) = (None, at);
        self.save_record(&mut ctx.out);
    }

    /// Discards the entries through `through`, of a log that ends at `last`.
    pub(super) fn compact(&mut self, out: &mut Outputs, through: Index, last: Index) {
        if self.record.committed.index < through {
            // A restart computes the digests from the recorded position on.
            self.record.committed = self.commit_point().at;
            self.save_record(out);
        }
        self.first = through.next();
        self.size.compact(through, last);
        self.submit(out, Ticket::NONE, Write::Compact { through });
    }

    /// Drops applied entries from memory.
    pub(super) fn evict(&mut self, ctx: &mut Context, applied: Index, is_busy: bool) {
        let unneeded = applied.0.saturating_sub(if is_busy { RECENT_ENTRIES } else { 0 });
        self.tail.trim(ctx, Index(unneeded), applied);
    }
}
