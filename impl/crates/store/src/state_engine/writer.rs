//! Commits and syncs, and decides when a memtable is sealed. fjall's workers flush it.

use super::{
    RESERVED_KEY, deferred,
    files::{Files, discard_journals},
    garbage::Written,
    view::{Reader, View},
};
use crate::overlay::{Overlay, split};
use bytes::Bytes;
use fjall::{OwnedWriteBatch, PersistMode};
use parking_lot::{Mutex, MutexGuard};
use roadstead_base::memory::SEALED_MEMTABLES_MAX;
use roadstead_env::{
    Instant,
    engine::{Batch, Read},
    random, worker,
};
use std::{
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

/// What a change takes in a memtable besides its key and value.
const CHANGE_OVERHEAD: usize = 112;
/// A smaller memtable is not worth a table of its own.
const EARLY_FLUSH_BYTES: u64 = 4 << 20;
/// With so many uncompacted tables, a sync waits. It leaves room for full memtables.
const NEW_TABLES_BEFORE_SYNC: usize = 16;
/// With so many, a commit waits. At 30, fjall would wait without starting a compaction.
const NEW_TABLES_BEFORE_COMMIT: usize = 24;
/// After so many rounds in which nothing was compacting, the strategy has given up.
const IDLE_ROUNDS_MAX: u32 = 1_000;
/// Views last milliseconds, and cursors as long as a download.
const READERS_WAIT: Duration = Duration::from_secs(1);
/// fjall does not signal the end of a flush.
const POLL: Duration = Duration::from_millis(1);

pub(super) struct Writer {
    /// The database after the last commit, with the [`deferred`] records. Readers take it without
    /// waiting for the next one.
    latest: Mutex<Overlay<View>>,
    pub(super) files: Files,
    /// Held during a commit.
    active: Mutex<Active>,
    memtable_bytes_max: u64,
    /// What the active memtable takes.
    active_bytes: AtomicU64,
    /// Bytes of all batches since the start.
    committed: AtomicU64,
    /// Memtables that were sealed since the start.
    seals: AtomicU64,
    /// The largest size before a flush, which drops deleted values that no periodic check has seen.
    peak_bytes: AtomicU64,
    /// The number of the oldest sealed memtable, and when it was first seen waiting.
    waiting: Mutex<Option<(u64, Instant)>>,
}

struct Active {
    /// The size at which the memtable is sealed.
    seal_bytes: u64,
    deferred_bytes: i64,
    written: Written,
    reader: Arc<Reader>,
    /// The earlier ones that may still be in use.
    former_readers: Vec<Weak<Reader>>,
}

/// Members apply the same entries, so with a fixed size they would all flush at once.
fn seal_bytes(max: u64) -> u64 {
    max - random::seed() % (max / 2 + 1)
}

impl Writer {
    pub(super) fn new(files: Files, memtable_bytes_max: u64) -> Self {
        let active = Active {
            seal_bytes: seal_bytes(memtable_bytes_max),
            deferred_bytes: 0,
            written: Written::default(),
            reader: Reader::new(&files),
            former_readers: Vec::new(),
        };
        Self {
            latest: Mutex::new(Overlay::new(View::new(&files, &active.reader))),
            files,
            active: Mutex::new(active),
            memtable_bytes_max,
            active_bytes: AtomicU64::new(0),
            committed: AtomicU64::new(0),
            seals: AtomicU64::new(0),
            peak_bytes: AtomicU64::new(0),
            waiting: Mutex::default(),
        }
    }

    /// Lacks the deferred records.
    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.latest.lock().base)
    }

    /// Has the deferred records, which the next commit copies if this still exists.
    pub(super) fn snapshot(&self) -> Overlay<View> {
        self.latest.lock().share()
    }

    pub(super) fn view_of(&self, range: &Range<&[u8]>) -> Arc<dyn Read> {
        if deferred::overlaps(range) { Arc::new(self.snapshot()) } else { self.view() }
    }

    pub(super) fn commit(&self, batch: Batch) -> fjall::Result<()> {
        let mut active = self.active.lock();
        if self.active_bytes.load(SeqCst) > active.seal_bytes {
            self.await_compactions(NEW_TABLES_BEFORE_COMMIT)?;
            self.seal(&mut active)?;
        }
        let bytes = active.written.add(&batch);
        let changes = batch.changes.into_iter().map(split).map(|((_, key), value)| (key, value));
        let (records, data): (Vec<_>, _) = changes.partition(|it| deferred::contains(&it.0));
        let mut latest = self.write(&active, data)?;
        for (key, value) in records {
            let all = Arc::make_mut(latest.changes.get_mut());
            active.deferred_bytes += deferred::add(all, &key, value.as_deref());
        }
        drop(latest);
        self.committed.fetch_add(bytes, SeqCst);
        if active.deferred_bytes > deferred::BYTES_MAX {
            self.write_deferred(&mut active)?;
        }
        Ok(())
    }

    /// Puts or deletes keys in the memtable. Readers see that when the caller drops the guard.
    fn write(
        &self,
        active: &Active,
        changes: Vec<(Bytes, Option<Bytes>)>,
    ) -> fjall::Result<MutexGuard<'_, Overlay<View>>> {
        let (Files { database, state, .. }, mut bytes) = (&self.files, 0);
        let mut write = OwnedWriteBatch::with_capacity(database.clone(), changes.len());
        for (key, value) in changes {
            bytes += key.len() + value.as_ref().map_or(0, Bytes::len) + CHANGE_OVERHEAD;
            match value {
                Some(value) => write.insert(state, key, value),
                None => write.remove(state, key),
            }
        }
        write.commit()?;
        self.active_bytes.fetch_add(bytes as u64, SeqCst);
        let (view, mut latest) = (View::new(&self.files, &active.reader), self.latest.lock());
        latest.base = view;
        Ok(latest)
    }

    fn write_deferred(&self, active: &mut Active) -> fjall::Result<()> {
        let records = self.snapshot().changes.into_inner();
        let changes = records.iter().map(|((_, key), value)| (key.clone(), value.clone()));
        self.write(active, changes.collect())?.changes = Mutex::default();
        active.deferred_bytes = 0;
        Ok(())
    }

    /// No batch spans two memtables, so the tables always hold a prefix of the batches.
    fn seal(&self, active: &mut Active) -> fjall::Result<()> {
        let state = &self.files.state;
        self.write_deferred(active)?;
        self.wait_until(|| state.sealed_memtable_count() < SEALED_MEMTABLES_MAX)?;
        self.peak_bytes.fetch_max(self.bytes(), SeqCst);
        // Before the flush, which begins by syncing the journal.
        discard_journals(&self.files.dir)?;
        if state.rotate_memtable()? {
            self.seals.fetch_add(1, SeqCst);
        }
        self.active_bytes.store(0, SeqCst);
        active.seal_bytes = seal_bytes(self.memtable_bytes_max);
        Ok(())
    }

    pub(super) fn sync(&self) -> fjall::Result<()> {
        // In this order, since the records may move to the memtable meanwhile.
        let has_deferred = !self.latest.lock().changes.get_mut().is_empty();
        if has_deferred || self.active_bytes.load(SeqCst) > 0 {
            // Without the lock, so that commits go on meanwhile.
            self.await_compactions(NEW_TABLES_BEFORE_SYNC)?;
            self.wait_until(|| self.files.state.sealed_memtable_count() < SEALED_MEMTABLES_MAX)?;
            self.seal(&mut self.active.lock())?;
        }
        let sealed = self.seals.load(SeqCst);
        self.wait_until(|| self.flushes() >= sealed)
    }

    /// Syncs, and deletes the memtables and files that were replaced before and have no reader.
    /// fjall does that when it seals a memtable, for what is older than the last commit.
    pub(super) fn release(&self) -> fjall::Result<()> {
        drop(self.write(&self.active.lock(), vec![(RESERVED_KEY.into(), None)])?);
        self.sync()
    }

    /// Waits a moment for the views and cursors that exist now to end. Returns whether they have,
    /// in which case the files that they kept are deleted.
    pub(super) fn outlast_readers(&self) -> fjall::Result<bool> {
        let mut active = self.active.lock();
        let former =
            Arc::downgrade(&std::mem::replace(&mut active.reader, Reader::new(&self.files)));
        active.former_readers.retain(|it| it.strong_count() > 0);
        active.former_readers.push(former);
        drop(self.write(&active, Vec::new())?);
        let (readers, begun) = (active.former_readers.clone(), Instant::now());
        drop(active);
        let have_ended = || readers.iter().all(|it| it.strong_count() == 0);
        self.wait_until(|| have_ended() || begun.elapsed() >= READERS_WAIT)?;
        let have_ended = have_ended();
        self.release().map(|()| have_ended)
    }

    pub(super) fn flush_early(&self) -> fjall::Result<()> {
        let (mut active, state) = (self.active.lock(), &self.files.state);
        let is_worthwhile = self.active_bytes.load(SeqCst) > EARLY_FLUSH_BYTES
            && state.sealed_memtable_count() == 0
            && state.l0_table_count() < NEW_TABLES_BEFORE_SYNC;
        if is_worthwhile { self.seal(&mut active) } else { Ok(()) }
    }

    /// Memtables that were flushed since the start. During a seal it may be too low.
    fn flushes(&self) -> u64 {
        let seals = self.seals.load(SeqCst);
        seals.saturating_sub(self.files.state.sealed_memtable_count() as u64)
    }

    pub(super) fn flush_wait(&self) -> Duration {
        let oldest = Some(self.flushes()).filter(|it| *it < self.seals.load(SeqCst));
        let mut waiting = self.waiting.lock();
        let since = waiting.filter(|it| Some(it.0) == oldest).map_or_else(Instant::now, |it| it.1);
        *waiting = oldest.map(|number| (number, since));
        waiting.map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }

    /// The bytes of all batches, and those that flushes will add to the disk. The active memtable
    /// only replaces its journal.
    pub(super) fn written(&self) -> (u64, u64) {
        let committed = self.committed.load(SeqCst);
        let in_memory = self.files.database.write_buffer_size();
        (committed, in_memory.saturating_sub(self.active_bytes.load(SeqCst)))
    }

    /// What was committed since the last call.
    pub(super) fn take_written(&self) -> Written {
        std::mem::take(&mut self.active.lock().written)
    }

    pub(super) fn take_peak_bytes(&self) -> u64 {
        self.peak_bytes.swap(0, SeqCst)
    }

    /// The size of tables, blob files and memtables.
    pub(super) fn bytes(&self) -> u64 {
        let Files { database, state, .. } = &self.files;
        // fjall still counts a flushed memtable for a moment after its table has replaced it.
        let in_memory = match state.sealed_memtable_count() {
            0 => self.active_bytes.load(SeqCst),
            _ => database.write_buffer_size(),
        };
        state.disk_space() + in_memory
    }

    /// Fails if a flush or compaction has, since the contents of the disk are then unknown.
    fn wait_until(&self, is_done: impl Fn() -> bool) -> fjall::Result<()> {
        loop {
            self.files.database.persist(PersistMode::Buffer)?;
            if is_done() {
                return Ok(());
            }
            worker::sleep(POLL);
        }
    }

    /// fjall looks for a compaction only after a flush, so whoever holds up the next one must.
    fn await_compactions(&self, new_tables_max: usize) -> fjall::Result<()> {
        let (Files { database, state, .. }, mut idle_rounds) = (&self.files, 0);
        while state.l0_table_count() >= new_tables_max {
            database.persist(PersistMode::Buffer)?;
            idle_rounds = if database.active_compactions() == 0 { idle_rounds + 1 } else { 0 };
            if idle_rounds < IDLE_ROUNDS_MAX { state.compact()? } else { state.major_compact()? }
        }
        Ok(())
    }
}
