//! The log database: append-only segment files that all groups share, with an index in memory.
//!
//! A batch is one record, written with one `write` and one `fdatasync`. Most entries are compacted
//! before their segment becomes the oldest, and are therefore never written again. The cleaner
//! copies what is left, and retires the segment. `docs/design/log.md` gives the reasons.
//!
//! Records are verified when the database is opened. Later reads and copies rely on the checksums
//! that [items](crate::item) and [records](crate::record) carry themselves.

mod cleaner;
mod directory;
mod fair_lock;
mod index;
mod layout;
mod load;
mod view;
mod writer;

pub use directory::files;
pub use load::{Flaw, LoadError, Loaded, records};

use self::{
    cleaner::{Cleaner, Goal},
    directory::Directory,
    fair_lock::FairLock,
    index::Index,
    layout::Operation,
    view::View,
    writer::Writer,
};
use crate::advice::FULL;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::{
    self as env, Worker,
    channel::Sender,
    engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit},
    fs,
    worker::Joined,
};
use std::{
    fmt, io,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

/// The most files that the database has open, including those of reads and rotations in progress.
pub const FILES_MAX: usize = directory::READERS_MAX + 16;

/// The usual size of a segment. Starting one costs three syncs.
const SEGMENT_BYTES: usize = 16 << 20;

/// Stores [`Space::Meta`] and [`Space::Log`]. Keys of the latter must have the length of an item's.
pub struct SegmentEngine {
    shared: Arc<Shared>,
    loaded: Loaded,
    /// Started when the first segment is full.
    worker: Mutex<Option<(Sender<()>, Joined)>>,
}

/// Locks are taken in the order of these fields. `index` is never held during I/O.
struct Shared {
    cleaner: FairLock<Cleaner>,
    writer: FairLock<Writer>,
    index: Mutex<Index>,
    directory: Directory,
    segment_bytes: AtomicU64,
    /// Bytes of all commits since opening, without the cleaner's copies.
    committed_bytes: AtomicU64,
    is_closing: AtomicBool,
}

impl SegmentEngine {
    /// Creates an empty database. The caller must sync the parent of `dir`.
    ///
    /// # Errors
    /// If `dir` already contains segments, or cannot be written.
    pub fn create(dir: &Path) -> Result<Self, EngineError> {
        let create = || {
            fs::create_dir_all(dir)?;
            let directory = Directory::lock(dir)?;
            if !directory::numbers(dir)?.is_empty() {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            writer::create_first(&directory)?;
            Self::load(directory).map_err(io::Error::other)
        };
        create().map_err(|source| error("create", dir, source))
    }

    /// Reads and verifies all segments. None is changed before the first write or sync, so the
    /// caller can compare the contents with the witness before a torn tail is cut off.
    ///
    /// # Errors
    /// If the database is in use or unreadable, or has lost synced data.
    pub fn open(dir: &Path) -> Result<Self, LoadError> {
        load::newest(dir)?; // leave no lock file where there is no database
        Self::load(Directory::lock(dir).map_err(LoadError::io(dir))?)
    }

    fn load(directory: Directory) -> Result<Self, LoadError> {
        let (index, writer, loaded) = load::load(directory.path())?;
        // The disk reserve must have room for a copy of one segment.
        let affordable = (directory.space().1 / 128).max(64 << 10);
        let segment_bytes = affordable.min(env::batch_size(8 << 10, SEGMENT_BYTES) as u64);
        let shared = Shared {
            cleaner: FairLock::new(Cleaner::new(index.oldest())),
            writer: FairLock::new(writer),
            index: Mutex::new(index),
            directory,
            segment_bytes: segment_bytes.into(),
            committed_bytes: 0.into(),
            is_closing: false.into(),
        };
        Ok(Self { shared: Arc::new(shared), loaded, worker: Mutex::default() })
    }

    /// Sets the size of segments, from which the cleaner's thresholds follow. It is not stored.
    #[must_use]
    pub fn with_segment_bytes(self, bytes: u32) -> Self {
        self.shared.segment_bytes.store(bytes.clamp(256, 1 << 28).into(), Relaxed);
        self
    }

    /// What was found when the database was opened.
    pub const fn loaded(&self) -> &Loaded {
        &self.loaded
    }

    /// The size of the records in all segments that are still needed.
    #[cfg(test)]
    pub(crate) fn record_bytes(&self) -> u64 {
        self.shared.index().total().written
    }

    fn wake_cleaner(&self) -> io::Result<()> {
        let mut worker = self.worker.lock();
        let (wake, _) = match &mut *worker {
            Some(running) => running,
            absent => {
                let shared = Arc::clone(&self.shared);
                let (wake, worker) = Worker::serve("log-cleaner", 1, move |()| {
                    let cleaned = shared.cleaner.lock().clean(&shared, Goal::KeepUp, u64::MAX);
                    cleaned.unwrap_or_else(|error| shared.warn(&error));
                })?;
                absent.insert((wake, worker.joined()))
            }
        };
        let _ = wake.try_send(()); // if the queue is full, another pass will follow anyway
        Ok(())
    }

    fn view(&self) -> View {
        View::new(Arc::clone(&self.shared))
    }
}

impl Engine for SegmentEngine {
    /// Always syncs, because recovery relies on only the last record being incomplete.
    fn commit(&self, batch: Batch, _: Durability) -> Result<(), EngineError> {
        let operations = batch.changes.iter().map(|change| match change {
            Change::Put(space, key, value) => Operation { space: *space, key, value: Some(value) },
            Change::Delete(space, key) => Operation { space: *space, key, value: None },
        });
        let shared = &*self.shared;
        let mut writer = shared.writer.lock();
        let segment = writer.segment();
        let bytes = writer.append(shared, operations).map_err(shared.error("commit"))?;
        shared.committed_bytes.fetch_add(bytes, Relaxed);
        if writer.segment() != segment {
            self.wake_cleaner().unwrap_or_else(|error| shared.warn(&error));
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.shared.writer.lock().sync(&self.shared).map_err(self.shared.error("sync"))
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        let cleaned = self.shared.cleaner.lock().clean(&self.shared, Goal::Reclaim, spare);
        cleaned.map_err(self.shared.error("reclaim of disk space"))
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        let tidied = self.shared.cleaner.lock().tidy(&self.shared, spare);
        tidied.map_err(self.shared.error("reclaim of disk space"))
    }

    fn erase(&self, spare: u64) -> Result<bool, EngineError> {
        let erased = self.shared.cleaner.lock().erase(&self.shared, spare);
        erased.map_err(self.shared.error("erasure of deleted data"))
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.view())
    }
}

impl Read for SegmentEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.view().get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.view().scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.view().scan_back(space, range, visit)
    }
}

impl Drop for SegmentEngine {
    fn drop(&mut self) {
        self.shared.is_closing.store(true, Relaxed);
    }
}

impl fmt::Debug for SegmentEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentEngine").field(&self.shared.directory.path()).finish()
    }
}

impl Shared {
    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock()
    }

    fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Relaxed)
    }

    fn error(&self, what: &'static str) -> impl Fn(io::Error) -> EngineError {
        move |source| error(what, self.directory.path(), source)
    }

    /// If it was a write that failed, the next commit fails as well, and stops the node.
    fn warn(&self, error: &io::Error) {
        let dir = self.directory.path().display();
        tracing::warn!(%error, %dir, "cannot free old log segments; check the disk");
    }
}

fn error(what: &'static str, dir: &Path, source: io::Error) -> EngineError {
    let source = match source.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FULL.into(),
        _ => source.into(),
    };
    EngineError { what, place: dir.display().to_string(), source }
}

#[cfg(test)]
mod tests;
