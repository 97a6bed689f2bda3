//! Gives back the disk space and the memory of deleted data. fjall does so only when much new data
//! comes, and neither an idle database nor a full disk gets any.
//!
//! What it takes, from the source of fjall 3.1.13 and lsm-tree 3.1.10:
//!
//! 1. A deletion reaches what it deletes only from a table, in a compaction.
//! 2. That compaction only counts the large values as dead. The next one drops their files, and
//!    rewrites a quarter of those that are partly dead, rounded down.
//! 3. Replaced files and flushed memtables stay until the old versions of the tree are released.

use super::{FLUSH_LOOK, FjallEngine, lock};
use fjall::{AbstractTree, Keyspace};
use roadstead_base::{
    engine::{Batch, Change},
    env::{Instant, worker},
    memory::SEALED_MEMTABLES_MAX,
};
use std::time::Duration;

/// A flush that takes longer is waited for no more.
const FLUSH_MAX: Duration = Duration::from_secs(10);
/// Time between two measurements of live data that did not fit.
const MEASURE_EVERY: Duration = Duration::from_secs(300);
/// What an item takes in a table besides key and value, index and filter included; a round figure.
const ITEM_OVERHEAD: usize = 32;
/// What a key takes there, where it is not looked at.
const USUAL_KEY_BYTES: usize = 16;
/// A smaller keyspace is not worth a rewrite.
const WORTHWHILE_BYTES: u64 = 4 << 20;
/// Bytes per second up to which a database is looked after. fjall's one worker waits for a rewrite,
/// so the memtables must take what comes meanwhile; and more writes make fjall compact by itself.
const QUIET_RATE: f64 = (1 << 20) as f64;
/// Bytes per second up to which its journal is replaced: at more, the next one is soon as long.
const IDLE_RATE: f64 = (16 << 10) as f64;
/// The pause after a measurement, in multiples of its time and that of its rewrites.
const PAUSE_TIMES: u32 = 50;
/// fjall finds out which versions are still read whenever it has closed so many snapshots.
const SNAPSHOTS_PER_COLLECTION: usize = 10_000;

/// What was committed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Written {
    bytes: u64,
    deletions: u64,
}

impl Written {
    pub(super) fn add(&mut self, batch: &Batch) {
        for change in &batch.changes {
            let bytes = match change {
                Change::Put(_, key, value) => key.len() + value.len(),
                Change::Delete(_, key) => {
                    self.deletions += 1;
                    key.len()
                }
            };
            self.bytes += (bytes + ITEM_OVERHEAD) as u64;
        }
    }
}

/// What [`FjallEngine::look_after`] remembers.
#[derive(Debug)]
pub(super) struct Upkeep {
    looked: Instant,
    /// Since the live data was measured.
    unmeasured: Written,
    pause_until: Instant,
    /// The most bytes that were seen since the database last shrank.
    largest: u64,
    /// Whether data has gone since the journal was looked at.
    is_journal_due: bool,
}

impl Default for Upkeep {
    fn default() -> Self {
        let now = Instant::now();
        // Something may have been deleted before the start.
        let unmeasured = Written { bytes: 0, deletions: 1 };
        Self { looked: now, unmeasured, pause_until: now, largest: 0, is_journal_due: false }
    }
}

impl Upkeep {
    /// Counts what was written since the last look; its bytes per second.
    fn count(&mut self, written: Written) -> f64 {
        self.unmeasured.bytes += written.bytes;
        self.unmeasured.deletions += written.deletions;
        let elapsed = std::mem::replace(&mut self.looked, Instant::now()).elapsed();
        written.bytes as f64 / elapsed.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    /// Whether to measure a database of so many items and bytes. That reads all its tables: many
    /// deletions have paid for it, and a few, which may be of large values, wait for the pause.
    fn is_measure_due(&self, items: u64, bytes: u64) -> bool {
        let Written { bytes: written, deletions } = self.unmeasured;
        let may_have_garbage = deletions > 0 || written > bytes / 4;
        deletions > items / 4 || (may_have_garbage && Instant::now() >= self.pause_until)
    }

    /// Whether the database has fallen to half or less. Sizes are compared across looks, since
    /// fjall's own compactions drop dead data, too.
    fn has_shrunk(&mut self, bytes: u64) -> bool {
        let has_shrunk = self.largest >= WORTHWHILE_BYTES && bytes <= self.largest / 2;
        if has_shrunk {
            (self.largest, self.is_journal_due) = (bytes, true);
        }
        has_shrunk
    }
}

impl FjallEngine {
    /// Rewrites the keyspaces of which half is dead, if few writes come. See
    /// [`Engine::tidy`](roadstead_base::engine::Engine::tidy).
    pub(super) fn look_after(&self, spare: u64) -> Result<Option<u64>, fjall::Error> {
        let mut upkeep = lock(&self.upkeep);
        let rate = upkeep.count(std::mem::take(&mut *lock(&self.written)));
        let (begun, before) = (Instant::now(), self.stored_bytes());
        upkeep.largest = upkeep.largest.max(before);
        if rate > QUIET_RATE || self.is_flushing() || self.database.active_compactions() > 0 {
            return Ok(None);
        }
        let items = self.spaces.all().map(Keyspace::approximate_len).sum::<usize>();
        if upkeep.is_measure_due(items as u64, before) {
            for keyspace in self.spaces.all() {
                if is_half_dead(keyspace)? {
                    self.flush(spare)?;
                    if self.is_flushing() {
                        // A rewrite would miss the deletions, and hold up their flush.
                        return Ok(None);
                    }
                    self.rewrite(keyspace, spare)?;
                    upkeep.is_journal_due = true;
                }
            }
            upkeep.unmeasured = Written::default();
            upkeep.pause_until = Instant::now() + begun.elapsed() * PAUSE_TIMES;
        }
        let after = self.stored_bytes();
        let shrunk = upkeep.has_shrunk(after).then_some(after);
        if rate <= IDLE_RATE && std::mem::take(&mut upkeep.is_journal_due) {
            self.replace_journal(spare)?;
        }
        self.release()?;
        Ok(shrunk)
    }

    /// Rewrites all keyspaces in which something was deleted.
    pub(super) fn rewrite_all(&self, spare: u64) -> Result<(), fjall::Error> {
        let before = self.stored_bytes();
        // A first table would take space, and free none.
        if self.database.journal_count() > 1 || self.spaces.all().any(|it| it.table_count() > 0) {
            self.flush(spare)?;
        }
        for keyspace in self.spaces.all() {
            if keyspace.tree.tombstone_count() > 0 || has_dead_blobs(keyspace) {
                self.rewrite(keyspace, spare)?;
            }
        }
        let mut upkeep = lock(&self.upkeep);
        (upkeep.largest, upkeep.is_journal_due) = (upkeep.largest.max(before), true);
        self.release()
    }

    fn is_flushing(&self) -> bool {
        self.spaces.all().any(|keyspace| keyspace.sealed_memtable_count() > 0)
    }

    /// Bytes of all keyspaces, without the journals.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.spaces.all().map(stored_bytes).sum()
    }

    /// Writes the memtables to tables, and waits for it. A journal is deleted when every keyspace
    /// has flushed what is in it, which those with few writes do late by themselves.
    pub(super) fn flush(&self, spare: u64) -> Result<(), fjall::Error> {
        if self.spaces.all().map(in_memory).sum::<u64>() > spare {
            return Ok(());
        }
        for keyspace in
            self.spaces.all().filter(|it| it.sealed_memtable_count() < SEALED_MEMTABLES_MAX)
        {
            keyspace.rotate_memtable()?;
        }
        let begun = Instant::now();
        while self.is_flushing() && begun.elapsed() < FLUSH_MAX {
            worker::sleep(FLUSH_LOOK);
        }
        self.date_journal()
    }

    /// Rewrites the tables of a keyspace, again and again while that frees large values. All live
    /// data is written before the old tables go, so it must fit.
    fn rewrite(&self, keyspace: &Keyspace, spare: u64) -> Result<(), fjall::Error> {
        if keyspace.disk_space() > spare && !self.fits(keyspace, spare)? {
            return Ok(());
        }
        let mut dead_before = None;
        loop {
            self.release()?;
            keyspace.major_compact()?;
            let dead = keyspace.tree.stale_blob_bytes();
            if !has_dead_blobs(keyspace) || dead_before.is_some_and(|before| dead >= before) {
                return Ok(());
            }
            dead_before = Some(dead);
        }
    }

    /// Drops the versions of the trees that nobody reads, with their files and memtables. fjall
    /// keeps the version before the newest until the next write, and drops it at a later flush.
    fn release(&self) -> Result<(), fjall::Error> {
        (0..SNAPSHOTS_PER_COLLECTION)
            .take_while(|_| self.spaces.all().any(|it| it.tree.version_free_list_len() > 0))
            .for_each(|_| drop(self.database.snapshot()));
        // No snapshot, open or to come, is older than this. Each reads the newest version below its
        // own number, and fjall keeps the newest one below this number.
        let oldest = self.database.supervisor.snapshot_tracker.get_seqno_safe_to_gc() + 1;
        for keyspace in self.spaces.all() {
            keyspace.tree.get_version_history_lock().maintenance(keyspace.path(), oldest)?;
        }
        Ok(())
    }

    /// Measures the live data, which may mean to read all of a large database: not often if it is
    /// too much.
    fn fits(&self, keyspace: &Keyspace, spare: u64) -> Result<bool, fjall::Error> {
        let mut did_not_fit = lock(&self.did_not_fit);
        if did_not_fit.is_some_and(|at| at.elapsed() < MEASURE_EVERY) {
            return Ok(false);
        }
        let exact = |item: fjall::Guard| item.into_inner().map(|it| it.0.len() + it.1.len());
        let fits = is_within(keyspace.iter().map(exact), spare)?;
        if !fits {
            *did_not_fit = Some(Instant::now());
        }
        Ok(fits)
    }
}

fn in_memory(keyspace: &Keyspace) -> u64 {
    keyspace.tree.active_memtable().size()
}

fn stored_bytes(keyspace: &Keyspace) -> u64 {
    keyspace.disk_space() + in_memory(keyspace)
}

/// Whether so much of the files of large values is dead that another rewrite is worth it.
fn has_dead_blobs(keyspace: &Keyspace) -> bool {
    keyspace.tree.stale_blob_bytes() > keyspace.disk_space() / 10
}

/// It reads no large value.
fn is_half_dead(keyspace: &Keyspace) -> Result<bool, fjall::Error> {
    let stored = stored_bytes(keyspace);
    let guessed = |item: fjall::Guard| item.size().map(|value| value as usize + USUAL_KEY_BYTES);
    Ok(stored >= WORTHWHILE_BYTES && is_within(keyspace.iter().map(guessed), stored / 2)?)
}

/// Whether items of these sizes take at most so many bytes of tables.
fn is_within(
    sizes: impl Iterator<Item = Result<usize, fjall::Error>>,
    bytes_max: u64,
) -> Result<bool, fjall::Error> {
    let mut bytes = 0;
    for size in sizes {
        bytes += (size? + ITEM_OVERHEAD) as u64;
        if bytes > bytes_max {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::{super::Kind, *};
    use bytes::Bytes;
    use roadstead_base::engine::{Durability, Engine, Read, Space};
    use std::{os::unix::fs::MetadataExt, path::Path};
    use tempfile::TempDir;

    const MIB: u64 = 1 << 20;

    /// What the files below a folder take on the disk.
    fn used(path: &Path) -> u64 {
        match std::fs::read_dir(path) {
            Ok(folder) => folder.flatten().map(|entry| used(&entry.path())).sum(),
            Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
        }
    }

    /// A state database with values under the keys from 0 on, flushed after each `per_flush`.
    fn filled(values: u32, value_bytes: usize, per_flush: u32) -> (TempDir, FjallEngine) {
        let folder = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(folder.path(), Kind::State).unwrap();
        let value = Bytes::from(vec![7; value_bytes]);
        for key in 0..values {
            let mut batch = Batch::default();
            batch.put(Space::State, key.to_be_bytes().to_vec(), value.clone());
            engine.commit(batch, Durability::Buffered).unwrap();
            if (key + 1).is_multiple_of(per_flush) {
                engine.flush(u64::MAX).unwrap();
            }
        }
        (folder, engine)
    }

    fn delete(engine: &FjallEngine, keys: impl Iterator<Item = u32>) {
        let mut batch = Batch::default();
        keys.for_each(|key| batch.delete(Space::State, key.to_be_bytes().to_vec()));
        engine.commit(batch, Durability::Buffered).unwrap();
    }

    /// Looks until one look was not put off by fjall's own work, and found nothing written.
    fn tidy(engine: &FjallEngine) -> Option<u64> {
        let (begun, mut shrunk) = (Instant::now(), engine.tidy(u64::MAX).unwrap());
        loop {
            let is_at_rest = || !engine.is_flushing() && engine.database.active_compactions() == 0;
            let (was_at_rest, compactions) =
                (is_at_rest(), engine.database.compactions_completed());
            shrunk = engine.tidy(u64::MAX).unwrap().or(shrunk);
            if was_at_rest && is_at_rest() && compactions == engine.database.compactions_completed()
            {
                return shrunk;
            }
            assert!(begun.elapsed() < 6 * FLUSH_MAX, "fjall does not come to rest");
            std::thread::sleep(FLUSH_LOOK);
        }
    }

    /// Goal: one call frees the files of large values, also those in which a value lives on.
    #[test]
    fn large_values_are_reclaimed_at_once() {
        let cases: [fn(u32) -> bool; 3] =
            [|_| false, |key| key == 159, |key| key.is_multiple_of(10)];
        for lives in cases {
            let (folder, engine) = filled(160, 64 << 10, 10);
            let keyspaces = folder.path().join("keyspaces");
            assert!(used(&keyspaces) >= 10 * MIB);
            delete(&engine, (0..160).filter(|key| !lives(*key)));
            engine.reclaim(u64::MAX).unwrap();
            assert!(used(&keyspaces) < 3 * MIB + MIB / 2, "{} bytes", used(&keyspaces));
            for key in 0..160_u32 {
                let value = engine.get(Space::State, &key.to_be_bytes()).unwrap();
                assert_eq!(value.is_some_and(|it| it == vec![7; 64 << 10]), lives(key));
            }
        }
    }

    /// Goal: tables, memtables, files of large values and the journal go without being asked to,
    /// and what lives is there after a restart.
    #[test]
    fn a_database_that_was_emptied_shrinks_by_itself() {
        for (values, value_bytes, per_flush) in [(3_000, 4 << 10, u32::MAX), (48, 256 << 10, 12)] {
            let (folder, engine) = filled(values, value_bytes, per_flush);
            delete(&engine, 0..1);
            assert_eq!(tidy(&engine), None, "little is dead");
            assert!(used(folder.path()) > 11 * MIB);
            delete(&engine, 0..values - 1);
            assert!(tidy(&engine).is_some_and(|bytes| bytes < 4 * MIB));
            assert_eq!(tidy(&engine), None, "it is reported once");
            assert!(used(folder.path()) < 5 * MIB, "{} bytes", used(folder.path()));
            assert_eq!(engine.spaces.all().next().unwrap().tree.version_free_list_len(), 0);
            drop(engine);
            let engine = FjallEngine::open(folder.path(), Kind::State).unwrap();
            let has = |key: u32| engine.get(Space::State, &key.to_be_bytes()).unwrap().is_some();
            assert_eq!(Vec::from_iter((0..values).filter(|key| has(*key))), [values - 1]);
        }
    }

    /// Goal: the journal goes, and the logs hear of the smaller state, whoever has dropped the data.
    #[test]
    fn a_database_that_fjall_has_compacted_counts_as_shrunk() {
        let (folder, engine) = filled(3_000, 4 << 10, u32::MAX);
        assert_eq!(tidy(&engine), None);
        delete(&engine, 0..2_999);
        engine.flush(u64::MAX).unwrap();
        engine.release().unwrap();
        engine.spaces.all().for_each(|keyspace| keyspace.major_compact().unwrap());
        assert!(engine.stored_bytes() < MIB && used(folder.path()) > 11 * MIB);
        assert!(tidy(&engine).is_some_and(|bytes| bytes < MIB));
        assert!(used(folder.path()) < 5 * MIB, "{} bytes", used(folder.path()));
    }

    #[test]
    fn a_cursor_reads_its_moment_and_keeps_no_later_version() {
        for value_bytes in [100, 64 << 10] {
            let (_folder, engine) = filled(25, value_bytes, 10);
            let cursor = roadstead_base::engine::cursor(engine.snapshot(), Space::State, &[]..&[1]);
            for key in 0..5 {
                delete(&engine, key * 5..key * 5 + 5);
                engine.flush(u64::MAX).unwrap();
            }
            engine.reclaim(u64::MAX).unwrap();
            tidy(&engine);
            assert!(engine.spaces.all().all(|it| it.tree.version_free_list_len() < 5));
            let expected = (0..25_u32)
                .map(|key| (key.to_be_bytes().to_vec().into(), vec![7; value_bytes].into()));
            assert!(cursor.map(Result::unwrap).eq(expected));
        }
    }

    #[test]
    fn a_view_keeps_what_it_reads_until_it_is_dropped() {
        let (folder, engine) = filled(40, 256 << 10, 10);
        let view = engine.snapshot();
        delete(&engine, 0..40);
        engine.reclaim(u64::MAX).unwrap();
        assert!(
            (0..40_u32).all(|key| view.get(Space::State, &key.to_be_bytes()).unwrap().is_some())
        );
        drop(view);
        tidy(&engine);
        tidy(&engine);
        assert!(used(&folder.path().join("keyspaces")) < MIB);
    }

    #[test]
    fn a_busy_database_is_left_to_fjall() {
        let (_folder, engine) = filled(40, 256 << 10, 10);
        delete(&engine, 0..40);
        lock(&engine.written).bytes = u64::MAX / 2;
        assert_eq!(engine.tidy(u64::MAX).unwrap(), None);
        assert!(engine.stored_bytes() >= 10 * MIB);
    }

    /// Goal: a full disk gets back what deleted data took, and never at the price of more room than
    /// there is.
    #[test]
    fn deleted_data_is_reclaimed_as_far_as_there_is_room() {
        let folder = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(folder.path(), Kind::State).unwrap();
        let state = engine.spaces.all().next().unwrap();
        let in_memory = || state.tree.active_memtable().size();
        (0..1_000_u32).for_each(|key| state.insert(key.to_be_bytes(), [7; 64]).unwrap());
        engine.reclaim(u64::MAX).unwrap();
        assert_eq!(state.tree.table_count(), 0, "a first table would free nothing");
        state.rotate_memtable_and_wait().unwrap();
        let full = state.disk_space();
        assert!(engine.disk_bytes().unwrap() >= full);
        (100..1_000_u32).for_each(|key| state.remove(key.to_be_bytes()).unwrap());
        let deletions = in_memory();
        engine.reclaim(deletions - 1).unwrap();
        assert_eq!(in_memory(), deletions);
        engine.flush(deletions).unwrap();
        assert_eq!((in_memory(), state.tree.sealed_memtable_count()), (0, 0));
        let living = 100 * (4 + 64 + ITEM_OVERHEAD as u64);
        engine.reclaim(living).unwrap();
        assert!(state.disk_space() < full / 2, "{} of {full} bytes", state.disk_space());
        assert!(!engine.fits(state, living - 1).unwrap());
        assert!(!engine.fits(state, living).unwrap(), "it is not measured again so soon");
    }

    #[test]
    fn writes_are_counted_until_the_next_measurement() {
        let (mut batch, mut written) = (Batch::default(), Written::default());
        batch.put(Space::State, "key", "value");
        (0..2).for_each(|_| batch.delete(Space::State, "gone"));
        written.add(&batch);
        let mut upkeep =
            Upkeep { looked: Instant::now() - Duration::from_secs(4), ..Upkeep::default() };
        let since = upkeep.looked;
        let rate = upkeep.count(written);
        assert!((112.0 / since.elapsed().as_secs_f64()..=28.0).contains(&rate));
        assert_eq!((upkeep.unmeasured.bytes, upkeep.unmeasured.deletions), (112, 3));
    }

    #[test]
    fn only_many_deletions_cut_the_pause_short() {
        for (bytes, deletions, pause, is_due) in [
            (100, 0, 0, false),
            (101, 0, 0, true),
            (0, 1, 0, true),
            (101, 10, 3600, false),
            (0, 11, 3600, true),
        ] {
            let pause_until = Instant::now() + Duration::from_secs(pause);
            let upkeep = Upkeep {
                unmeasured: Written { bytes, deletions },
                pause_until,
                ..Upkeep::default()
            };
            assert_eq!(upkeep.is_measure_due(40, 400), is_due, "{upkeep:?}");
        }
    }

    #[test]
    fn a_large_database_has_shrunk_at_half_its_size() {
        let mut upkeep = Upkeep { largest: 4 * MIB, ..Upkeep::default() };
        assert_eq!([2 * MIB + 1, 2 * MIB, 0].map(|it| upkeep.has_shrunk(it)), [false, true, false]);
    }

    #[test]
    fn a_keyspace_is_worth_a_rewrite_when_it_is_large_and_half_dead() {
        for (value_bytes, deleted, is_worth_it) in
            [(512 << 10, 4, false), (512 << 10, 6, true), (1 << 10, 10, false)]
        {
            let (_folder, engine) = filled(10, value_bytes, u32::MAX);
            delete(&engine, 0..deleted);
            let state = engine.spaces.all().next().unwrap();
            assert_eq!((is_half_dead(state).unwrap(), has_dead_blobs(state)), (is_worth_it, false));
            engine.flush_early();
            assert_eq!(in_memory(state) == 0, value_bytes > 1 << 10);
        }
    }
}
