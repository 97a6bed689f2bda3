//! Commits and syncs, and the decisions when to use the journal and when to seal a memtable.
//!
//! The replicated logs can restore every unsynced batch, so a journal is optional. Under light load
//! it is worth having: a sync is one fdatasync instead of a tiny table, and a killed process loses
//! nothing. Under heavy load it would double the writes, and flushes are frequent anyway.

use super::{Shared, garbage::Written, lock, memtable::Memtable, wal::Wal};
use lsm_tree::file::fsync_directory;
use roadstead_base::{
    engine::Batch,
    env::{Instant, random},
    memory::SEALED_MEMTABLES_MAX,
};
use std::{
    collections::VecDeque,
    io,
    sync::{Arc, MutexGuard, PoisonError, atomic::Ordering::Relaxed},
    time::Duration,
};

/// Commits go to the journal up to this many bytes per second, and in bursts of this size.
const JOURNAL_RATE: f64 = (2 << 20) as f64;
pub(super) const JOURNAL_BURST: u64 = 8 << 20;
/// The load counts as light again once it has left this much of that rate unused.
const JOURNAL_RESUME: u64 = 1 << 20;
/// A sync delays its flush by a random part of this, because all members sync at the same entry.
const SYNC_JITTER: Duration = Duration::from_millis(200);
/// A smaller memtable is not worth a table of its own.
const EARLY_FLUSH_BYTES: u64 = 4 << 20;

/// A memtable, with the batches `after + 1 ..= last`.
#[derive(Clone)]
pub(super) struct Buffer {
    pub(super) memtable: Arc<Memtable>,
    pub(super) after: u64,
    pub(super) last: u64,
    pub(super) wal: Option<Arc<Wal>>,
    /// The last batch in the journal. Once a batch has skipped it, all later ones do.
    pub(super) journaled: u64,
}

impl Buffer {
    pub(super) fn new(after: u64) -> Self {
        Self { memtable: Arc::default(), after, last: after, wal: None, journaled: after }
    }

    /// Whether one of its batches up to `batch` exists only in memory.
    fn needs_flush(&self, batch: u64) -> bool {
        self.journaled < self.last.min(batch)
    }
}

pub(super) struct Writer {
    active: Buffer,
    /// Waiting for their flush, oldest first.
    pub(super) sealed: VecDeque<Buffer>,
    memtable_bytes_max: u64,
    /// The size at which the active memtable is sealed.
    seal_bytes: u64,
    /// When it is sealed for a sync that is waiting.
    seal_time: Option<Instant>,
    /// The last batch that a sync has covered.
    synced: u64,
    /// The journal's token bucket: its bytes at some time.
    pub(super) credit: (u64, Instant),
    /// Since the last look for garbage.
    pub(super) written: Written,
    /// The database's largest size before a flush since then. A flush drops deleted values, so
    /// periodic checks alone would miss them.
    pub(super) peak_bytes: u64,
    pub(super) flushing_since: Option<Instant>,
    /// Set by a flush, and cleared when there is nothing left to compact.
    pub(super) is_compaction_due: bool,
    pub(super) phase: Phase,
    failure: Option<io::Error>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Nothing is flushed yet, so an earlier release can still open its database.
    Reading,
    Writing,
    Stopping,
}

/// Between 0 and 1.
fn random_fraction() -> f64 {
    random::seed() as f64 / u64::MAX as f64
}

/// Members apply the same entries, so with a fixed size they would all flush at once.
fn seal_bytes(max: u64) -> u64 {
    max - (random_fraction() * (max / 2) as f64) as u64
}

impl Writer {
    /// The buffers must be durable.
    pub(super) fn new(sealed: VecDeque<Buffer>, active: Buffer, memtable_bytes_max: u64) -> Self {
        Self {
            synced: active.last,
            active,
            sealed,
            memtable_bytes_max,
            seal_bytes: seal_bytes(memtable_bytes_max),
            seal_time: None,
            credit: (JOURNAL_BURST, Instant::now()),
            written: Written::default(),
            peak_bytes: 0,
            flushing_since: None,
            is_compaction_due: false,
            phase: Phase::Reading,
            failure: None,
        }
    }

    fn buffers(&self) -> impl Iterator<Item = &Buffer> {
        self.sealed.iter().chain([&self.active])
    }

    pub(super) fn journal_bytes(&self) -> io::Result<u64> {
        self.buffers().flat_map(|it| &it.wal).map(|wal| Ok(wal.file.metadata()?.len())).sum()
    }

    fn credit(&self, now: Instant) -> u64 {
        let (bytes, at) = self.credit;
        let earned = now.saturating_duration_since(at).as_secs_f64() * JOURNAL_RATE;
        JOURNAL_BURST.min(bytes + earned as u64)
    }

    /// Whether a batch goes to the journal. It uses up credit either way.
    fn admit(&mut self, bytes: u64) -> bool {
        let now = Instant::now();
        let credit = self.credit(now);
        self.credit = (credit.saturating_sub(bytes), now);
        let needed = if self.active.wal.is_some() { bytes } else { bytes.max(JOURNAL_RESUME) };
        credit >= needed && !self.active.needs_flush(u64::MAX)
    }

    /// How long until the active memtable is sealed, for a sync or to resume the journal.
    pub(super) fn time_to_seal(&self) -> Option<Duration> {
        self.active.needs_flush(u64::MAX).then(|| {
            let now = Instant::now();
            let missing = JOURNAL_RESUME.saturating_sub(self.credit(now));
            let resume = Duration::from_secs_f64(missing as f64 / JOURNAL_RATE);
            self.seal_time.map_or(resume, |it| resume.min(it.saturating_duration_since(now)))
        })
    }

    pub(super) fn check(&self) -> io::Result<()> {
        let Some(cause) = &self.failure else { return Ok(()) };
        let text = format!(
            "an earlier background write failed: {cause}; check that the disk works and has free \
             space (nothing acknowledged is lost)"
        );
        Err(io::Error::new(cause.kind(), text))
    }
}

type Locked<'a> = MutexGuard<'a, Writer>;

impl Shared {
    /// Locks the writer once the condition is false. Returns an error if any write has failed.
    pub(super) fn wait_while(&self, waits: impl Fn(&Writer) -> bool) -> io::Result<Locked<'_>> {
        let writer =
            self.changed.wait_while(lock(&self.writer), |it| it.failure.is_none() && waits(it));
        let writer = writer.unwrap_or_else(PoisonError::into_inner);
        writer.check().map(|()| writer)
    }

    /// Rejects all further commits and syncs, since the contents of the disk are unknown.
    pub(super) fn fail(&self, writer: &mut Writer, cause: &io::Error) {
        writer.failure.get_or_insert_with(|| io::Error::new(cause.kind(), cause.to_string()));
        self.changed.notify_all();
    }

    pub(super) fn start_writing(&self) {
        let mut writer = lock(&self.writer);
        if writer.phase == Phase::Reading {
            writer.phase = Phase::Writing;
            writer.peak_bytes = self.layers().bytes();
            self.changed.notify_all();
        }
    }

    pub(super) fn commit(&self, batch: Batch) -> io::Result<()> {
        self.start_writing();
        let is_full = |it: &Writer| it.active.memtable.bytes() > it.seal_bytes;
        let mut writer =
            self.wait_while(|it| is_full(it) && it.sealed.len() >= SEALED_MEMTABLES_MAX)?;
        if batch.changes.is_empty() {
            return Ok(());
        }
        if is_full(&writer) {
            self.seal(&mut writer);
        }
        let bytes = writer.written.add(&batch);
        if writer.admit(bytes) {
            let appended = self.append(&mut writer.active, &batch, bytes);
            appended.inspect_err(|cause| self.fail(&mut writer, cause))?;
        } else if !writer.active.needs_flush(u64::MAX) {
            writer.active.memtable.is_unjournaled.store(true, Relaxed);
            self.changed.notify_all(); // `time_to_seal` starts to run
        }
        writer.active.last += 1;
        writer.active.memtable.apply(batch.changes);
        Ok(())
    }

    fn append(&self, active: &mut Buffer, batch: &Batch, bytes: u64) -> io::Result<()> {
        let number = active.last + 1;
        let wal = match &active.wal {
            Some(wal) => wal,
            None => active.wal.insert(Arc::new(Wal::create(&self.files.dir, number)?)),
        };
        wal.append(number, &batch.changes, bytes)?;
        active.journaled = number;
        Ok(())
    }

    /// Hands the active memtable to the flush thread. No batch spans two memtables.
    pub(super) fn seal(&self, writer: &mut Writer) {
        let next = Buffer::new(writer.active.last);
        let mut layers = lock(&self.layers);
        let layers = Arc::make_mut(&mut layers);
        writer.peak_bytes = writer.peak_bytes.max(layers.bytes());
        layers.sealed.push(std::mem::replace(&mut layers.active, Arc::clone(&next.memtable)));
        writer.sealed.push_back(std::mem::replace(&mut writer.active, next));
        (writer.seal_bytes, writer.seal_time) = (seal_bytes(writer.memtable_bytes_max), None);
        self.hooks.set_backlog(layers);
        self.changed.notify_all();
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        let mut writer = lock(&self.writer);
        let last = writer.active.last;
        if writer.active.needs_flush(last) && writer.seal_time.is_none() {
            writer.seal_time = Some(Instant::now() + SYNC_JITTER.mul_f64(random_fraction()));
            self.changed.notify_all();
        }
        drop(writer);
        let writer = self.wait_while(|it| it.buffers().any(|it| it.needs_flush(last)))?;
        let synced = writer.synced;
        let unsynced = writer.buffers().filter(|it| it.last > synced && it.after < last);
        let journals =
            Vec::from_iter(unsynced.filter_map(|it| Some((it.wal.clone()?, it.after >= synced))));
        drop(writer);
        let result = journals.into_iter().try_for_each(|(wal, is_new)| {
            wal.file.sync_data()?;
            if is_new { fsync_directory(&self.files.dir) } else { Ok(()) }
        });
        let mut writer = lock(&self.writer);
        result.inspect_err(|cause| self.fail(&mut writer, cause))?;
        writer.synced = writer.synced.max(last);
        writer.check()
    }

    /// Flushes the sealed memtables, and the active one if it has at most `bytes_max` bytes.
    /// Returns whether it had.
    pub(super) fn flush(&self, bytes_max: u64) -> io::Result<bool> {
        self.start_writing();
        let mut writer = self.wait_while(|it| it.sealed.len() >= SEALED_MEMTABLES_MAX)?;
        let bytes = writer.active.memtable.bytes();
        if (1..=bytes_max).contains(&bytes) {
            self.seal(&mut writer);
        }
        let last = writer.active.after;
        drop(writer);
        drop(self.wait_while(|it| it.sealed.front().is_some_and(|it| it.last <= last))?);
        Ok(bytes <= bytes_max)
    }

    pub(super) fn flush_early(&self) {
        let mut writer = lock(&self.writer);
        if writer.sealed.is_empty() && writer.active.memtable.bytes() > EARLY_FLUSH_BYTES {
            self.seal(&mut writer);
        }
    }

    /// Flushes what is in no journal, and tells the threads to end.
    pub(super) fn stop(&self) {
        if lock(&self.writer).buffers().any(|it| it.needs_flush(u64::MAX)) {
            let _ = self.flush(u64::MAX); // the flush thread logs a failure
        }
        lock(&self.writer).phase = Phase::Stopping;
        self.changed.notify_all();
    }
}

#[cfg(test)]
mod tests;
