//! The write side of one group's log: its items on disk, and its changes for the next batch.
//!
//! `Storage` is the only writer. It keeps per item 16 bytes in memory, so that truncating and
//! compacting search nothing. A round's changes are applied here at once and gathered;
//! [`GroupLog::flush`] turns what they come to into the changes of one batch: one item for all
//! entries of the round, at most one item rewritten, whole items deleted.

use super::{
    entry::Entry,
    item,
    item::{Encoder, Item, ItemError},
    log_error::{LogError, Misuse},
    pool::Pool,
    prefix::Local,
};
use bytes::Bytes;
use roadstead_env::engine::{Batch, Engine, Space};
use roadstead_spec::{EntryId, Index, Term, raft::Run};
use std::collections::VecDeque;

/// Most compacted items that one round deletes per group; the rest goes in the rounds after it. A
/// batch stays small even when a million entries go.
const DELETES_MAX: usize = 1024;

/// Which entries an item holds, and its size: 16 bytes, since there may be a million of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ItemSpan {
    first: u64,
    entries: u32,
    bytes: u32,
}

impl ItemSpan {
    pub(crate) fn new(first: Index, entries: usize, bytes: usize) -> Self {
        let narrow = |number| u32::try_from(number).unwrap_or(u32::MAX);
        Self { first: first.0, entries: narrow(entries), bytes: narrow(bytes) }
    }

    /// Index of the last entry.
    fn last(self) -> u64 {
        self.first + u64::from(self.entries) - 1
    }
}

/// The log of one group.
#[derive(Debug)]
pub(crate) struct GroupLog {
    local: Local,
    base: EntryId,
    last: Index,
    runs: Vec<Run>,
    items: VecDeque<ItemSpan>,
    /// Entries of this round; the last one is the log's last.
    tail: Vec<Entry>,
    /// Entries on disk from here on go.
    cut: Option<u64>,
    /// All items on disk go.
    reset: bool,
}

/// Memory that all logs reuse from round to round.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    encoder: Encoder,
    pub(crate) lists: Pool<Entry>,
}

/// What a flush wrote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flushed {
    pub(crate) items: u64,
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

impl GroupLog {
    /// An empty log behind `base`.
    pub(crate) fn new(local: Local, base: EntryId) -> Self {
        let (runs, items, tail) = Default::default();
        Self { local, base, last: base.index, runs, items, tail, cut: None, reset: false }
    }

    /// Takes an item whose group is gone, so that it is deleted.
    pub(crate) fn adopt(removed: &mut Vec<Self>, local: Local, first: Index) {
        let span = ItemSpan::new(first, 1, 0);
        match removed.last_mut() {
            Some(log) if log.local == local => log.items.push_back(span),
            _ => {
                let mut log = Self::new(local, EntryId::default());
                log.items.push_back(span);
                removed.push(log);
            }
        }
    }

    /// Takes the next item of the disk at recovery.
    pub(crate) fn recover_item(
        &mut self,
        first: Index,
        item: &Item,
        bytes: usize,
    ) -> Result<(), LogError> {
        // Compaction deletes whole items, and not all at once: the first item may begin, and even
        // end, before the base.
        let expected = if self.items.is_empty() {
            self.base.index.next().min(first)
        } else {
            self.last.next()
        };
        if first != expected {
            return Err(LogError::Gap { local: self.local, expected, found: first });
        }
        let begin = self.base.index.next();
        let mut at = first;
        for (term, count) in item.runs() {
            let end = at.plus(count as u64);
            if end > begin {
                self.push_run(term, at.max(begin))?;
            }
            at = end;
        }
        let span = ItemSpan::new(first, item.len(), bytes);
        self.items.push_back(span);
        self.last = Index(span.last());
        Ok(())
    }

    /// Checks at the end of recovery that the items reach the base.
    pub(crate) fn recover_end(&self) -> Result<(), LogError> {
        if self.last < self.base.index {
            return Err(LogError::Gap {
                local: self.local,
                expected: self.last.next(),
                found: self.base.index.next(),
            });
        }
        Ok(())
    }

    fn push_run(&mut self, term: Term, first: Index) -> Result<(), LogError> {
        let before = self.runs.last().map_or(self.base.term, |run| run.term);
        if term < before {
            return Err(LogError::Terms { local: self.local, index: first, before, found: term });
        }
        if term > before || self.runs.is_empty() {
            self.runs.push(Run { term, first });
        }
        Ok(())
    }

    /// The entry before the first one.
    pub(crate) fn base(&self) -> EntryId {
        self.base
    }

    /// Index of the last entry, or of the base.
    pub(crate) fn last(&self) -> Index {
        self.last
    }

    /// Terms of the entries behind the base.
    pub(crate) fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// How many items lie on disk.
    pub(crate) fn items(&self) -> usize {
        self.items.len()
    }

    /// Where each item on disk begins, and its bytes.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = (Index, u64)> {
        self.items.iter().map(|span| (Index(span.first), u64::from(span.bytes)))
    }

    /// Bytes of the items on disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.items.iter().map(|span| u64::from(span.bytes)).sum()
    }

    /// Term of an entry, or of the base; `None` before and behind.
    pub(crate) fn term_of(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index < self.base.index || index > self.last {
            return None;
        }
        let behind = self.runs.partition_point(|run| run.first <= index);
        self.runs.get(behind.checked_sub(1)?).map(|run| run.term)
    }

    /// Deletes entries from `from` on.
    pub(crate) fn truncate(&mut self, from: Index) -> Result<(), Misuse> {
        if from <= self.base.index {
            return Err(self.outside(from));
        }
        if from > self.last {
            return Ok(());
        }
        let tail_first = self.tail_first();
        let on_disk = from.0.min(tail_first);
        self.tail
            .truncate(usize::try_from(from.0.saturating_sub(tail_first)).unwrap_or(usize::MAX));
        if on_disk < tail_first {
            self.cut = Some(self.cut.map_or(on_disk, |cut| cut.min(on_disk)));
        }
        self.last = from.prev();
        self.runs.truncate(self.runs.partition_point(|run| run.first < from));
        Ok(())
    }

    /// Moves entries to the end of the log.
    pub(crate) fn append(&mut self, first: Index, entries: &mut Vec<Entry>) -> Result<(), Misuse> {
        if first != self.last.next() {
            return Err(Misuse::Gap { first, last: self.last });
        }
        let Some(last_entry) = entries.last() else { return Err(Misuse::Entries { first }) };
        let last_term = last_entry.term;
        if self.runs.last().map(|run| run.term) != Some(last_term) {
            let mut at = first;
            for run in entries.chunk_by(|a, b| a.term == b.term) {
                let term = run.first().map_or(last_term, |entry| entry.term);
                self.push_run(term, at).map_err(|_| Misuse::Entries { first })?;
                at = at.plus(run.len() as u64);
            }
        } else if entries.iter().any(|entry| entry.term != last_term) {
            return Err(Misuse::Entries { first });
        }
        self.last = self.last.plus(entries.len() as u64);
        if self.tail.is_empty() {
            std::mem::swap(&mut self.tail, entries);
        } else {
            self.tail.append(entries);
        }
        Ok(())
    }

    /// Moves the base to `through`: what lies before may go.
    pub(crate) fn compact(&mut self, through: Index) -> Result<(), Misuse> {
        if through <= self.base.index {
            return Ok(());
        }
        let term = self.term_of(through).ok_or_else(|| self.outside(through))?;
        self.base = EntryId { term, index: through };
        let begin = through.next();
        let covering = self.runs.partition_point(|run| run.first <= begin).saturating_sub(1);
        self.runs.drain(..covering);
        if self.last == through {
            self.runs.clear();
        } else if let Some(run) = self.runs.first_mut() {
            run.first = run.first.max(begin);
        }
        Ok(())
    }

    /// Begins the log anew behind `at`; with `keep_suffix` the entries behind it stay.
    pub(crate) fn install(&mut self, at: EntryId, keep_suffix: bool) -> Result<(), Misuse> {
        if keep_suffix && self.term_of(at.index) == Some(at.term) {
            return self.compact(at.index);
        }
        if at.index < self.base.index || keep_suffix {
            return Err(self.outside(at.index));
        }
        *self = Self {
            items: std::mem::take(&mut self.items),
            reset: true,
            ..Self::new(self.local, at)
        };
        Ok(())
    }

    /// Index of the round's first entry, or the one behind the last if there is none.
    fn tail_first(&self) -> u64 {
        self.last.0 + 1 - self.tail.len() as u64
    }

    fn outside(&self, index: Index) -> Misuse {
        Misuse::Outside { index, base: self.base.index, last: self.last }
    }

    /// Whether compacted items still wait to be deleted.
    pub(crate) fn has_leftovers(&self) -> bool {
        self.items.front().is_some_and(|span| span.last() <= self.base.index.0)
    }

    /// Puts what the round came to into the batch. Of two changes of one key the later one counts.
    pub(crate) fn flush(
        &mut self,
        engine: &dyn Engine,
        batch: &mut Batch,
        Buffers { encoder, lists }: &mut Buffers,
    ) -> Result<Flushed, LogError> {
        self.delete_truncated(engine, batch, encoder)?;
        self.delete_compacted(batch, encoder);
        let mut flushed = Flushed::default();
        let mut first = self.tail_first();
        let tail = std::mem::take(&mut self.tail);
        let mut rest = &tail[..];
        while !rest.is_empty() {
            let (entries, behind) = rest.split_at(item::fit(rest).min(rest.len()));
            let count = entries.len() as u64;
            self.write(Index(first), entries, batch, encoder, &mut flushed);
            first += count;
            rest = behind;
        }
        lists.put(tail);
        Ok(flushed)
    }

    /// Deletes items behind the cut and rewrites the one that straddles it.
    fn delete_truncated(
        &mut self,
        engine: &dyn Engine,
        batch: &mut Batch,
        encoder: &mut Encoder,
    ) -> Result<(), LogError> {
        let cut = self.cut.take();
        if std::mem::take(&mut self.reset) {
            // A reset happens on a follower that installs a snapshot: its log is short, or it would
            // not need one.
            for span in self.items.drain(..) {
                batch.delete(Space::Log, encoder.key(self.local, Index(span.first)));
            }
            return Ok(());
        }
        let Some(cut) = cut else { return Ok(()) };
        while let Some(span) = self.items.pop_back_if(|span| span.last() >= cut) {
            let key = encoder.key(self.local, Index(span.first));
            if span.first >= cut {
                batch.delete(Space::Log, key);
                continue;
            }
            let kept = usize::try_from(cut - span.first).unwrap_or(usize::MAX);
            let entries = read_item(engine, self.local, Index(span.first))?
                .entries(0)
                .take(kept)
                .collect::<Result<Vec<_>, _>>();
            let entries = entries.map_err(|source| LogError::Damaged {
                local: self.local,
                first: Index(span.first),
                source,
            })?;
            self.write(Index(span.first), &entries, batch, encoder, &mut Flushed::default());
            break;
        }
        Ok(())
    }

    /// Deletes items that the base has passed, some per round.
    fn delete_compacted(&mut self, batch: &mut Batch, encoder: &mut Encoder) {
        let base = self.base.index.0;
        for _ in 0..DELETES_MAX {
            let Some(span) = self.items.pop_front_if(|span| span.last() <= base) else { return };
            batch.delete(Space::Log, encoder.key(self.local, Index(span.first)));
        }
    }

    fn write(
        &mut self,
        first: Index,
        entries: &[Entry],
        batch: &mut Batch,
        encoder: &mut Encoder,
        flushed: &mut Flushed,
    ) {
        let key = encoder.key(self.local, first);
        let value = encoder.item(&key, entries);
        self.items.push_back(ItemSpan::new(first, entries.len(), value.len()));
        flushed.items += 1;
        flushed.entries += entries.len() as u64;
        flushed.bytes += value.len() as u64;
        batch.put(Space::Log, key, value);
    }

    /// Deletes every item, some per call; true when none is left.
    pub(crate) fn delete_some(
        &mut self,
        batch: &mut Batch,
        Buffers { encoder, .. }: &mut Buffers,
    ) -> bool {
        for span in self.items.drain(..self.items.len().min(DELETES_MAX)) {
            batch.delete(Space::Log, encoder.key(self.local, Index(span.first)));
        }
        self.items.is_empty()
    }
}

/// Reads and verifies the item that begins at `first`.
fn read_item(engine: &dyn Engine, local: Local, first: Index) -> Result<Item, LogError> {
    let key = item::key(local, first);
    let value: Bytes = engine.get(Space::Log, &key)?.ok_or(LogError::Damaged {
        local,
        first,
        source: ItemError::Content,
    })?;
    Item::parse(&key, value).map_err(|source| LogError::Damaged { local, first, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_stay_only_behind_a_snapshot_of_the_same_log() {
        let at = |term| EntryId { term: Term(term), index: Index(5) };
        assert!(GroupLog::new(Local(1), at(2)).install(at(2), true).is_ok());
        assert!(GroupLog::new(Local(1), at(2)).install(at(3), true).is_err());
    }

    fn entries(terms: &[u64]) -> Vec<Entry> {
        let entry = |term: &u64| Entry {
            term: Term(*term),
            kind: crate::EntryKind::Noop,
            payload: Bytes::new(),
        };
        terms.iter().map(entry).collect()
    }

    fn after_5() -> GroupLog {
        GroupLog::new(Local(1), EntryId { term: Term(2), index: Index(5) })
    }

    #[test]
    fn a_log_refuses_what_lies_outside_it_and_falling_terms() {
        let mut log = after_5();
        assert!(log.append(Index(6), &mut entries(&[1])).is_err());
        log.append(Index(6), &mut entries(&[2, 3])).unwrap();
        assert!(log.append(Index(8), &mut entries(&[4, 3])).is_err());
        assert_eq!(
            [4, 5, 6, 7, 8].map(|it| log.term_of(Index(it)).map(|it| it.0)),
            [None, Some(2), Some(2), Some(3), None]
        );
        assert!(log.truncate(Index(5)).is_err() && log.compact(Index(8)).is_err());
        for (from, last) in [(9, 7), (7, 6)] {
            log.truncate(Index(from)).unwrap();
            assert_eq!(log.last(), Index(last));
        }
        let at = |index| EntryId { term: Term(2), index: Index(index) };
        assert_eq!([4, 5].map(|it| log.install(at(it), false).is_ok()), [false, true]);
    }

    #[test]
    fn recovered_items_must_reach_the_base() {
        let mut log = after_5();
        let item = Item::parse(b"", Encoder::default().item(b"", &entries(&[2]))).unwrap();
        for (first, is_complete) in [(4, false), (5, true)] {
            log.recover_item(Index(first), &item, 10).unwrap();
            assert_eq!(log.recover_end().is_ok(), is_complete);
        }
        assert_eq!(
            (log.items(), log.bytes(), log.runs().len(), log.has_leftovers()),
            (2, 20, 0, true)
        );
        assert_eq!(Vec::from_iter(log.sizes()), [(Index(4), 10), (Index(5), 10)]);
        assert!(!after_5().has_leftovers());
    }

    #[test]
    fn orphaned_items_are_deleted_per_group_in_bounded_batches() {
        let mut removed = Vec::new();
        (0..=DELETES_MAX as u64)
            .for_each(|first| GroupLog::adopt(&mut removed, Local(1), Index(first)));
        GroupLog::adopt(&mut removed, Local(2), Index(1));
        for (log, expected) in [(0, (false, DELETES_MAX)), (0, (true, 1)), (1, (true, 1))] {
            let mut batch = Batch::default();
            assert_eq!(
                (
                    removed[log].delete_some(&mut batch, &mut Buffers::default()),
                    batch.changes.len()
                ),
                expected
            );
        }
    }

    #[test]
    fn a_truncation_rewrites_the_item_that_it_splits() {
        let (mut log, engine) = (after_5(), crate::memory::MemoryEngine::new());
        log.append(Index(6), &mut entries(&[2; 5])).unwrap();
        for (from, left) in [(11, 5), (9, 3)] {
            let mut batch = Batch::default();
            log.truncate(Index(from)).unwrap();
            log.flush(&engine, &mut batch, &mut Buffers::default()).unwrap();
            engine.commit(batch, roadstead_env::engine::Durability::Synced).unwrap();
            assert_eq!(read_item(&engine, Local(1), Index(6)).unwrap().len(), left);
        }
    }
}
