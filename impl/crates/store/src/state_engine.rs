//! The state database: fjall's LSM tree (the crate `lsm-tree`) as an [`Engine`].
//!
//! The tree stores and compacts the tables. fjall's own write path is not used, because it writes
//! every value to a journal first, and blocks reads and commits during the fsyncs that end a flush
//! or a compaction. Here, a commit goes to a `memtable`, and to a `wal` only while the load is
//! light. Reads use an immutable `view` of memtables and `tables`, so only background threads take
//! the tree's locks.
//!
//! A crash loses a suffix of the unsynced batches, and never a part of a batch. Under heavy load,
//! that includes a crash of the process alone. The replicated logs restore what was lost.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the simulation replaces this engine"
)]

mod background;
mod garbage;
mod memtable;
mod open;
mod pacing;
mod rows;
mod tables;
#[cfg(test)]
mod tests;
mod view;
mod wal;
mod writer;

use self::{
    garbage::{Upkeep, Written},
    pacing::Hooks,
    view::Layers,
    view::View,
    writer::Writer,
};
use bytes::Bytes;
use lsm_tree::AnyTree;
use roadstead_base::{
    engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit},
    env::{Worker, worker::Joined},
    memory::Databases,
};
use std::{
    error::Error,
    fmt, io,
    ops::Range,
    path::Path,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// Tables and blob files that stay open. Others are opened when a read misses the cache.
const CACHED_FILES: usize = 128;
/// Journals, the lock, directories, and the files of a flush and a compaction.
const PASSING_FILES: usize = 64;
/// The most files that the state database has open.
pub const FILES_MAX: usize = CACHED_FILES + PASSING_FILES;

/// Holds the number of the last batch in the tables. All other keys sort before it.
const FLUSHED_KEY: &[u8] = &[0xff, 0xff];

/// The state database. Dropping it flushes what is in no journal.
pub struct StateEngine {
    shared: Arc<Shared>,
    upkeep: Mutex<Upkeep>,
    workers: Vec<Joined>,
    /// Bytes of all batches since the start.
    committed: AtomicU64,
}

/// What the engine shares with its threads. Locks are taken in the order of the fields.
struct Shared {
    /// Held during a compaction.
    compacting: Mutex<()>,
    /// Replaced memtables and tables. Freeing them is slow, so it is not left to their last reader.
    retired: Mutex<Vec<Arc<dyn Send + Sync>>>,
    writer: Mutex<Writer>,
    /// Signals a change of `writer` that somebody may be waiting for.
    changed: Condvar,
    layers: Mutex<Arc<Layers>>,
    tree: AnyTree,
    hooks: Arc<Hooks>,
    files: Arc<tables::Files>,
}

impl Shared {
    fn layers(&self) -> Arc<Layers> {
        Arc::clone(&lock(&self.layers))
    }

    fn view(&self) -> View {
        View::new(self.layers())
    }
}

impl StateEngine {
    /// Opens the database in `path`, creating it if there is none. The sizes are not stored, so the
    /// next start may have larger ones.
    pub fn open(path: &Path, sizes: Databases) -> Result<Self, EngineError> {
        let shared = open::open(path, sizes).map_err(|source| error("open", path, source))?;
        let mut engine = Self {
            shared: Arc::new(shared),
            upkeep: Mutex::default(),
            workers: Vec::new(),
            committed: AtomicU64::new(0),
        };
        engine.spawn("state-flush", Shared::run_flushes)?;
        engine.spawn("state-compact", Shared::run_compactions)?;
        Ok(engine)
    }

    fn spawn(&mut self, name: &'static str, work: background::Work) -> Result<(), EngineError> {
        let shared = Arc::clone(&self.shared);
        let worker = Worker::spawn(name, move || shared.run(work)).map_err(self.failed("open"))?;
        self.workers.push(worker.joined());
        Ok(())
    }

    /// Bytes on disk, journals included.
    pub fn disk_bytes(&self) -> Result<u64, EngineError> {
        let journals = lock(&self.shared.writer).journal_bytes().map_err(self.failed("measure"))?;
        Ok(journals + self.shared.layers().tables.bytes())
    }

    fn failed(&self, what: &'static str) -> impl Fn(io::Error) -> EngineError {
        move |source| error(what, &self.shared.files.dir, source)
    }
}

/// Deletes the files of flushes and compactions that never finished, as opening the tree does. It
/// writes no data.
pub(crate) fn discard_unfinished(dir: &Path) -> io::Result<()> {
    let tree = dir.join(open::TREE);
    if !tree.join(lsm_tree::file::CURRENT_VERSION_FILE).try_exists()? {
        return Ok(());
    }
    open::open_tree(dir, Databases::default(), &Arc::new(Hooks::new(tree))).map(drop)
}

impl Drop for StateEngine {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Engine for StateEngine {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        let checked = batch.changes.iter().try_for_each(check_change);
        let bytes = Written::default().add(&batch);
        checked.and_then(|()| self.shared.commit(batch)).map_err(self.failed("commit"))?;
        self.committed.fetch_add(bytes, Relaxed);
        match durability {
            Durability::Buffered => Ok(()),
            Durability::Synced => self.sync(),
        }
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.shared.sync().map_err(self.failed("sync"))
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        lock(&self.upkeep)
            .reclaim(&self.shared, spare)
            .map_err(self.failed("reclaim of disk space"))
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        lock(&self.upkeep).tidy(&self.shared, spare).map_err(self.failed("reclaim of disk space"))
    }

    fn flush_early(&self) {
        self.shared.flush_early();
    }

    fn flush_wait(&self) -> Duration {
        lock(&self.shared.writer).flushing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn written(&self) -> (u64, u64) {
        let committed = self.committed.load(Relaxed);
        (committed, lock(&self.shared.layers).unjournaled_bytes())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.shared.view())
    }
}

impl Read for StateEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.shared.layers().get(space, key, u64::MAX)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.shared.view().scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.shared.view().scan_back(space, range, visit)
    }
}

impl fmt::Debug for StateEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateEngine").field("place", &self.shared.files.dir).finish_non_exhaustive()
    }
}

fn check_space(space: Space) -> io::Result<()> {
    if space == Space::State {
        return Ok(());
    }
    Err(io::Error::other(format!("this database has no keyspace {space:?}")))
}

/// The tree would panic on such a key, and only at the flush.
fn check_change(change: &Change) -> io::Result<()> {
    let (Change::Put(space, key, _) | Change::Delete(space, key)) = change;
    if key.is_empty() || key.len() > usize::from(u16::MAX) || key.starts_with(FLUSHED_KEY) {
        return Err(io::Error::other("a key is empty, too long or reserved"));
    }
    check_space(*space)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Preserves the kind of an I/O error.
fn from_tree(error: lsm_tree::Error) -> io::Error {
    match error {
        lsm_tree::Error::Io(error) => error,
        error => io::Error::other(error),
    }
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// An error of a database, with advice if the disk is full.
fn error(
    what: &'static str,
    path: &Path,
    source: impl Into<Box<dyn Error + Send + Sync>>,
) -> EngineError {
    const FULL: &str = "no space left on the disk; free some space before restarting the node (nothing \
         acknowledged is lost)";
    let source = source.into();
    let is_full = std::iter::successors(Some::<&dyn Error>(&*source), |it| (*it).source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(is_disk_full);
    let source = if is_full { FULL.into() } else { source };
    EngineError { what, place: path.display().to_string(), source }
}
