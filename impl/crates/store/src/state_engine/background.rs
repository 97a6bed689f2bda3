//! The threads that flush memtables and compact tables. They are separate, so that a flush does not
//! wait for a long compaction.

use super::{
    FLUSHED_KEY, Shared, from_tree, is_disk_full, lock,
    pacing::Pacer,
    tables::Tables,
    view::ALL_KEYS,
    writer::{Buffer, Phase},
};
use bytes::Bytes;
use lsm_tree::{AbstractTree, InternalValue, SeqNo, ValueType, compaction::Leveled};
use roadstead_base::env::{Instant, worker};
use std::{
    collections::VecDeque,
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, PoisonError},
};

/// Flushes wait at this many uncompacted runs, each of which slows down reads.
pub(super) const NEW_RUNS_MAX: usize = 32;
/// Views hold their own version, so the tree need not keep anything for them.
const KEEP_NOTHING: SeqNo = SeqNo::MAX;

pub(super) type Work = fn(&Shared) -> io::Result<()>;

impl Shared {
    /// Runs a thread's work. If that fails, so does everybody who waits for it.
    pub(super) fn run(&self, work: Work) {
        let result = catch_unwind(AssertUnwindSafe(|| work(self)));
        if let Err(error) = result.unwrap_or_else(|_| Err(io::Error::other("a thread panicked"))) {
            let mut writer = lock(&self.writer);
            if writer.check().is_ok() {
                tracing::error!(%error, "the state database cannot write a table; check the disk");
            }
            self.fail(&mut writer, &error);
        }
    }

    pub(super) fn run_flushes(&self) -> io::Result<()> {
        while let Some(buffer) = self.next_flush()? {
            self.write_tables(&buffer)?;
            self.finish_flush(buffer)?;
            self.release();
        }
        Ok(())
    }

    /// Drops the oldest memtable, which is in the tables now, and its journal.
    pub(super) fn finish_flush(&self, buffer: Buffer) -> io::Result<()> {
        self.publish(1);
        match &buffer.wal {
            Some(wal) => fs::remove_file(&wal.path)?,
            None if buffer.last == 0 => crate::migrate::state::remove_journals(&self.files.dir)?,
            None => {}
        }
        let mut writer = lock(&self.writer);
        writer.sealed.pop_front();
        (writer.flushing_since, writer.is_compaction_due) = (None, true);
        self.changed.notify_all();
        Ok(())
    }

    fn next_flush(&self) -> io::Result<Option<Buffer>> {
        let mut writer = self.wait_while(|it| it.phase == Phase::Reading)?;
        while writer.phase == Phase::Writing {
            writer.check()?;
            let mut timeout = None;
            if writer.sealed.is_empty() {
                timeout = writer.time_to_seal();
            } else {
                writer.flushing_since.get_or_insert_with(Instant::now);
                if !writer.is_compaction_due || self.layers().tables.new_runs < NEW_RUNS_MAX {
                    return Ok(writer.sealed.front().cloned());
                }
            }
            match timeout {
                Some(timeout) if timeout.is_zero() => self.seal(&mut writer),
                Some(timeout) => {
                    let waited = self.changed.wait_timeout(writer, timeout);
                    writer = waited.unwrap_or_else(PoisonError::into_inner).0;
                }
                None => writer = self.changed.wait(writer).unwrap_or_else(PoisonError::into_inner),
            }
        }
        Ok(None)
    }

    /// Adds a memtable and the number of its last batch to the tree, atomically and durably.
    pub(super) fn write_tables(&self, buffer: &Buffer) -> io::Result<()> {
        let seqno = self.tree.get_highest_persisted_seqno().map_or(0, |it| it + 1);
        let number = Bytes::copy_from_slice(&buffer.last.to_le_bytes());
        let changes = Arc::clone(&buffer.memtable).range(ALL_KEYS, u64::MAX, false);
        let mut pacer = Pacer::new(Arc::clone(&self.hooks));
        let items = changes.chain([(FLUSHED_KEY.into(), Some(number))]).map(|(key, value)| {
            pacer.step(value.as_ref().map_or(0, Bytes::len))?;
            let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
            Ok(InternalValue::from_components(key, value.unwrap_or_default(), seqno, kind))
        });
        let written = self.tree.flush_to_tables(items).map_err(from_tree)?;
        let (tables, blobs) =
            written.ok_or_else(|| io::Error::other("a memtable flush produced no table file"))?;
        if blobs.as_ref().is_some_and(|it| !it.is_empty()) {
            self.hooks.sync_blob_directory()?;
        }
        let blobs = blobs.as_deref();
        self.tree.register_tables(&tables, blobs, None, &[], KEEP_NOTHING).map_err(from_tree)
    }

    /// Lets reads use the tree's current version, which replaces the `flushed` oldest memtables.
    fn publish(&self, flushed: usize) {
        // Held throughout, so that versions are published in order.
        let mut retired = lock(&self.retired);
        let tables = Arc::new(Tables::of(&self.tree, Arc::clone(&self.files)));
        let mut layers = lock(&self.layers);
        let layers = Arc::make_mut(&mut layers);
        let replaced = std::mem::replace(&mut layers.tables, tables);
        retired.push(replaced);
        layers.sealed.drain(..flushed).for_each(|memtable| retired.push(memtable));
        self.hooks.set_backlog(layers);
    }

    /// Frees the memtables and deletes the files that nobody reads any more.
    pub(super) fn release(&self) {
        let is_unread = |it: &mut Arc<_>| Arc::strong_count(it) == 1;
        let unread = Vec::from_iter(lock(&self.retired).extract_if(.., is_unread));
        drop(unread);
    }

    pub(super) fn run_compactions(&self) -> io::Result<()> {
        worker::lower_priority();
        loop {
            let writer =
                self.wait_while(|it| !it.is_compaction_due && it.phase != Phase::Stopping)?;
            if writer.phase == Phase::Stopping {
                return Ok(());
            }
            drop(writer);
            let seen = Arc::downgrade(&self.layers().tables);
            self.compact()?;
            let mut writer = lock(&self.writer);
            writer.is_compaction_due = seen.as_ptr() != Arc::as_ptr(&self.layers().tables);
            self.changed.notify_all();
        }
    }

    /// Runs one compaction, if any is needed.
    pub(super) fn compact(&self) -> io::Result<()> {
        let compacting = lock(&self.compacting);
        let before = self.tree.current_version().id();
        let is_behind = self.tree.l0_run_count() >= NEW_RUNS_MAX;
        let strategy = Leveled::default().with_table_target_size(self.table_size());
        self.tree.compact(Arc::new(strategy), KEEP_NOTHING).map_err(from_tree)?;
        if self.tree.current_version().id() != before {
            self.publish(0);
            self.release();
        } else if is_behind {
            // The strategy gives up if it finds no tables to merge in the fullest level.
            drop(compacting);
            self.compact_all(VecDeque::new())?;
        }
        Ok(())
    }

    /// Merges all tables, and moves the values of these sorted keys to new blob files.
    pub(super) fn compact_all(&self, moved: VecDeque<Bytes>) -> io::Result<()> {
        let _compacting = lock(&self.compacting);
        *lock(&self.hooks.moved) = moved;
        let result = self.tree.major_compact(self.table_size(), KEEP_NOTHING);
        lock(&self.hooks.moved).clear();
        result.map_err(from_tree).inspect_err(|error| {
            // After a failed fsync, it is unknown which manifest the disk has.
            if error.raw_os_error().is_some() && !is_disk_full(error) {
                self.fail(&mut lock(&self.writer), error);
            }
        })?;
        self.publish(0);
        self.release();
        Ok(())
    }

    /// The first level has four tables, and is rewritten at every fourth flush. So that it stays a
    /// small part of the tree, tables grow with the tree.
    fn table_size(&self) -> u64 {
        (self.layers().tables.table_bytes / 32).clamp(4 << 20, 64 << 20)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::{override_tables, without_threads, write, write_table},
        *,
    };

    #[test]
    fn tables_grow_with_the_tree_within_bounds() {
        let (_dir, shared) = without_threads();
        for (tree, table) in [(0, 4 << 20), (320 << 20, 10 << 20), (1 << 40, 64 << 20)] {
            override_tables(&shared, |it| it.table_bytes = tree);
            assert_eq!(shared.table_size(), table);
        }
    }

    #[test]
    fn every_fourth_flush_is_followed_by_a_compaction() {
        let (_dir, shared) = without_threads();
        // The first table moves to the last level as it is.
        for runs in [0, 1, 2, 3, 0] {
            write_table(&shared, &[("a", Some(1))]);
            shared.compact().unwrap();
            assert_eq!(shared.layers().tables.new_runs, runs);
        }
    }

    #[test]
    fn a_flush_starts_unless_too_many_runs_await_a_compaction() {
        let (_dir, shared) = without_threads();
        write(&shared, &[("a", None)]);
        shared.seal(&mut lock(&shared.writer));
        for (runs, is_due, starts) in [(31, true, true), (32, false, true), (32, true, false)] {
            override_tables(&shared, |it| it.new_runs = runs);
            let mut writer = lock(&shared.writer);
            (writer.phase, writer.flushing_since) = (Phase::Writing, None);
            writer.is_compaction_due = is_due;
            drop(writer);
            std::thread::scope(|threads| {
                let next = threads.spawn(|| shared.next_flush().unwrap());
                // The thread sets this and decides while it holds the lock.
                while lock(&shared.writer).flushing_since.is_none() && !next.is_finished() {
                    std::thread::yield_now();
                }
                shared.stop();
                assert_eq!(next.join().unwrap().is_some(), starts, "{runs}, {is_due}");
            });
        }
    }

    #[test]
    fn an_io_error_during_a_full_compaction_is_final() {
        let (dir, shared) = without_threads();
        write_table(&shared, &[("a", Some(1))]);
        drop(dir);
        shared.compact_all(VecDeque::new()).unwrap_err();
        shared.sync().unwrap_err();
    }
}
