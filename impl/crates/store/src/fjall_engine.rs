//! fjall 3 as an [`Engine`]: a thin adapter. It decides when commits wait.
//!
//! A node has two databases, each with a journal of its own: the log database (Meta, Log), synced
//! once per round, and the state database (State), synced only before a log is compacted. What
//! fjall does, from its source: one journal per database, written under a mutex and synced there;
//! memtables are filled after the sync succeeded; a failed write or sync poisons the database, and
//! every later commit fails. All changes of one batch carry one sequence number, and among changes
//! of one key the later one replaces the earlier in the memtable.
//!
//! Its workers have one queue of 1,000 messages. Each commit into a full memtable adds "rotate",
//! and the worker that rotates waits for room to add "flush". So a worker that was busy for 1,000
//! such commits may wait for itself permanently. Here no commit goes into a full memtable
//! (`FjallEngine::make_room`), and the queue gets a few messages per memtable.

mod garbage;
mod padding;

use self::garbage::{Upkeep, Written};
use super::space::Disk;
use bytes::Bytes;
use fjall::{
    AbstractTree, Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, OwnedWriteBatch,
    PersistMode, Readable, Snapshot,
};
use roadstead_base::{
    engine::{Batch, Change, Cursor, Durability, Engine, EngineError, Read, Space, Visit},
    env::{Instant, worker},
    memory::{
        Databases, LOG_MEMTABLE_BYTES, META_MEMTABLE_BYTES, SEALED_MEMTABLES_MAX,
        STATE_MEMTABLE_BYTES,
    },
};
use std::{
    error::Error,
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Which of a node's two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Meta and Log.
    Log,
    /// State.
    State,
}

/// Values from this size on lie in files of their own, so that compactions do not copy them again
/// and again: with values of 1 MB they took most of a node's processor time.
const LARGE_VALUE_BYTES: u32 = 32 << 10;
/// Journals that wait for a memtable to be flushed. They are replayed at start, about 100 MB per
/// second, so this bounds the start too.
const JOURNALS_BYTES: u64 = 128 << 20;
/// Tables that stay open, of the log database and of the state database; others are opened for each
/// read that the cache does not answer.
const LOG_FILES: usize = 32;
const STATE_FILES: usize = 128;
/// What a database opens besides: journals, locks, folders, and each table that a compaction reads,
/// of which a stall of writes allows some thirty.
const PASSING_FILES: usize = 48;
/// Files that both databases of a node have open at most.
pub const FILES_MAX: usize = LOG_FILES + STATE_FILES + 2 * PASSING_FILES;
/// Threads that flush and compact. One: with more, fjall 3.1 keeps the first free for flushes by
/// sending it each compaction again and again until another takes it, which burns a core for as
/// long as a compaction runs.
const WORKERS: usize = 1;
/// Time between two looks at a flush: fjall's own thread does it, and tells nobody.
const FLUSH_LOOK: Duration = Duration::from_millis(10);
/// A smaller memtable is not worth a table of its own.
const EARLY_FLUSH_BYTES: u64 = 4 << 20;

/// One database.
pub struct FjallEngine {
    database: Database,
    spaces: Spaces,
    path: PathBuf,
    sizes: Databases,
    /// Held during a commit.
    committing: Mutex<()>,
    /// Since [`Engine::tidy`] has looked.
    written: Mutex<Written>,
    upkeep: Mutex<Upkeep>,
    /// When a keyspace's live data was measured last, and did not fit.
    did_not_fit: Mutex<Option<Instant>>,
    /// Per keyspace, the id of the oldest memtable that waits for its flush, and when it was seen
    /// first.
    unflushed: Mutex<[Option<(u64, Instant)>; 2]>,
}

#[derive(Clone)]
enum Spaces {
    Log { meta: Keyspace, log: Keyspace },
    State(Keyspace),
}

impl FjallEngine {
    /// Opens the database in `path`, creating it if there is none.
    pub fn open(path: &Path, kind: Kind) -> Result<Self, EngineError> {
        Self::open_with(path, kind, Databases::default())
    }

    /// The same with other sizes. They are not stored, so the next start may have larger ones.
    #[doc(hidden)]
    pub fn open_with(path: &Path, kind: Kind, sizes: Databases) -> Result<Self, EngineError> {
        let opened = (|| {
            let (cache, files) = match kind {
                Kind::Log => (sizes.log_cache, LOG_FILES),
                Kind::State => (sizes.state_cache, STATE_FILES),
            };
            let builder = Database::builder(path).cache_size(cache).max_cached_files(Some(files));
            let database =
                builder.max_journaling_size(JOURNALS_BYTES).worker_threads(WORKERS).open()?;
            let spaces = match kind {
                Kind::Log => Spaces::Log {
                    meta: database.keyspace("meta", || {
                        options(META_MEMTABLE_BYTES).expect_point_read_hits(true)
                    })?,
                    log: database.keyspace("log", || {
                        options(LOG_MEMTABLE_BYTES).expect_point_read_hits(true)
                    })?,
                },
                Kind::State => {
                    Spaces::State(database.keyspace("state", || options(STATE_MEMTABLE_BYTES))?)
                }
            };
            Ok((database, spaces))
        })();
        let (database, spaces) = opened.map_err(|source| error("open", path, source))?;
        let (committing, written, upkeep, did_not_fit, unflushed) = Default::default();
        let path = path.to_owned();
        Ok(Self {
            database,
            spaces,
            path,
            sizes,
            committing,
            written,
            upkeep,
            did_not_fit,
            unflushed,
        })
    }

    /// Bytes on disk, journals included.
    pub fn disk_bytes(&self) -> Result<u64, EngineError> {
        self.database.disk_space().map_err(|source| error("measure", &self.path, source))
    }

    /// Rotates full memtables, if fjall's worker has not got to it, and waits while too many are
    /// not flushed. That bounds memory, whatever the worker does.
    fn make_room(&self) -> Result<(), fjall::Error> {
        for (keyspace, bytes_max) in self.spaces.with_sizes(self.sizes) {
            while keyspace.tree.active_memtable().size() > bytes_max {
                if keyspace.sealed_memtable_count() < SEALED_MEMTABLES_MAX {
                    keyspace.rotate_memtable()?;
                } else {
                    self.database.persist(PersistMode::Buffer)?; // fails if the worker has
                    worker::sleep(FLUSH_LOOK);
                }
            }
        }
        Ok(())
    }

    fn view(&self) -> View {
        View {
            snapshot: self.database.snapshot(),
            spaces: self.spaces.clone(),
            path: self.path.clone(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn options(memtable_bytes: u64) -> KeyspaceCreateOptions {
    let apart = KvSeparationOptions::default().separation_threshold(LARGE_VALUE_BYTES);
    KeyspaceCreateOptions::default()
        .max_memtable_size(memtable_bytes)
        .with_kv_separation(Some(apart))
}

fn error(what: &'static str, path: &Path, source: fjall::Error) -> EngineError {
    let free = || Disk::of(path).map_or(u64::MAX, |disk| disk.free);
    let source: Box<dyn Error + Send + Sync> = match Cause::of(&source, free) {
        Some(cause) => Box::new(cause),
        None => Box::new(source),
    };
    EngineError { what, place: path.display().to_string(), source }
}

/// Causes for which an operator needs other words than fjall's.
#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error(
        "no space left on the disk; free room before the next start (nothing acknowledged is lost)"
    )]
    Full,
    #[error(
        "an earlier write in the background failed; see that the disk works and has free room \
         (nothing acknowledged is lost)"
    )]
    Poisoned,
}

impl Cause {
    /// fjall does not tell why it failed in the background. Where a memtable of each kind does not
    /// fit, it was for that.
    fn of(error: &fjall::Error, free: impl FnOnce() -> u64) -> Option<Self> {
        if matches!(error, fjall::Error::Poisoned) {
            let needed = LOG_MEMTABLE_BYTES + META_MEMTABLE_BYTES + STATE_MEMTABLE_BYTES;
            return Some(if free() < needed { Self::Full } else { Self::Poisoned });
        }
        let causes = std::iter::successors(Some::<&dyn Error>(error), |error| (*error).source());
        let mut kinds =
            causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
        kinds
            .any(|kind| matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
            .then_some(Self::Full)
    }
}

impl Spaces {
    fn all(&self) -> impl Iterator<Item = &Keyspace> {
        self.with_sizes(Databases::default()).map(|(keyspace, _)| keyspace)
    }

    /// Each with the size of its memtable.
    fn with_sizes(&self, sizes: Databases) -> impl Iterator<Item = (&Keyspace, u64)> {
        match self {
            Self::Log { meta, log } => {
                [Some((meta, sizes.meta_memtable)), Some((log, sizes.log_memtable))]
            }
            Self::State(state) => [Some((state, sizes.state_memtable)), None],
        }
        .into_iter()
        .flatten()
    }

    fn get(&self, space: Space, path: &Path) -> Result<&Keyspace, EngineError> {
        match (self, space) {
            (Self::Log { meta, .. }, Space::Meta) => Ok(meta),
            (Self::Log { log, .. }, Space::Log) => Ok(log),
            (Self::State(state), Space::State) => Ok(state),
            (Self::Log { .. } | Self::State(_), _) => {
                let source = io::Error::other(format!("this database has no keyspace {space:?}"));
                Err(error("use of a keyspace", path, source.into()))
            }
        }
    }
}

impl Engine for FjallEngine {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        let mode = match durability {
            Durability::Buffered => PersistMode::Buffer,
            Durability::Synced => PersistMode::SyncData,
        };
        lock(&self.written).add(&batch);
        let mut write = OwnedWriteBatch::with_capacity(self.database.clone(), batch.changes.len())
            .durability(Some(mode));
        for change in batch.changes {
            match change {
                Change::Put(space, key, value) => {
                    write.insert(self.spaces.get(space, &self.path)?, key, value)
                }
                Change::Delete(space, key) => {
                    write.remove(self.spaces.get(space, &self.path)?, key)
                }
            }
        }
        let _committing = lock(&self.committing);
        self.make_room()
            .and_then(|()| write.commit())
            .map_err(|source| error("commit", &self.path, source))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.database
            .persist(PersistMode::SyncData)
            .map_err(|source| error("sync", &self.path, source))
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        self.rewrite_all(spare).map_err(|source| error("reclaim of disk space", &self.path, source))
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        self.look_after(spare).map_err(|source| error("reclaim of disk space", &self.path, source))
    }

    fn flush_early(&self) {
        for keyspace in self.spaces.all() {
            if keyspace.tree.active_memtable().size() > EARLY_FLUSH_BYTES
                && keyspace.sealed_memtable_count() == 0
            {
                let _ = keyspace.rotate_memtable(); // after a failure the next commit fails, too
            }
        }
    }

    fn flush_wait(&self) -> Duration {
        let mut unflushed = lock(&self.unflushed);
        for (keyspace, seen) in self.spaces.all().zip(unflushed.iter_mut()) {
            // Memtables are numbered as they are begun.
            let sealed = keyspace.sealed_memtable_count() as u64;
            let oldest = keyspace.tree.active_memtable().id().wrapping_sub(sealed);
            let since = seen.filter(|(id, _)| *id == oldest).map_or_else(Instant::now, |it| it.1);
            *seen = (sealed > 0).then_some((oldest, since));
        }
        unflushed.iter().flatten().map(|(_, since)| since.elapsed()).max().unwrap_or_default()
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.view())
    }
}

impl Read for FjallEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let value = self
            .spaces
            .get(space, &self.path)?
            .get(key)
            .map_err(|source| error("read", &self.path, source))?;
        Ok(value.map(Bytes::from))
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

impl fmt::Debug for FjallEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FjallEngine").field("place", &self.path).finish_non_exhaustive()
    }
}

/// Reads of one moment, across keyspaces.
struct View {
    snapshot: Snapshot,
    spaces: Spaces,
    path: PathBuf,
}

impl View {
    fn visit(
        &self,
        items: impl Iterator<Item = fjall::Guard>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        for item in items {
            let (key, value) =
                item.into_inner().map_err(|source| error("scan", &self.path, source))?;
            if visit(&key, value.into()).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn range(&self, space: Space, range: Range<&[u8]>) -> Result<fjall::Iter, EngineError> {
        // A range that ends before it begins is empty, not an error.
        let end = range.end.max(range.start);
        Ok(self.snapshot.range(self.spaces.get(space, &self.path)?, range.start..end))
    }
}

impl Read for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let keyspace = self.spaces.get(space, &self.path)?;
        let value =
            self.snapshot.get(keyspace, key).map_err(|source| error("read", &self.path, source))?;
        Ok(value.map(Bytes::from))
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.visit(self.range(space, range)?, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.visit(self.range(space, range)?.rev(), visit)
    }

    // A snapshot keeps every later version of the tree, each with its memtable. The tree's own
    // iterator counts references to the memtables and files of one version, and needs no snapshot.
    fn detach(&self, space: Space, range: Range<&[u8]>) -> Option<Cursor> {
        let (keyspace, path) = (self.spaces.get(space, &self.path).ok()?, self.path.clone());
        let range = range.start..range.end.max(range.start);
        Some(Box::new(keyspace.tree.range(range, self.snapshot.seqno(), None).map(move |item| {
            let (key, value) = lsm_tree::Guard::into_inner(item)
                .map_err(|source| error("scan", &path, source.into()))?;
            Ok((key.into(), value.into()))
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: an operator hears of a full disk, also when fjall only says that it failed before.
    #[test]
    fn what_failed_in_the_background_is_named() {
        let refused = |kind: io::ErrorKind| fjall::Error::Io(kind.into());
        for (error, free, expected) in [
            (fjall::Error::Poisoned, 0, "no space left on the disk"),
            (fjall::Error::Poisoned, u64::MAX, "an earlier write in the background failed"),
            (refused(io::ErrorKind::StorageFull), u64::MAX, "no space left on the disk"),
        ] {
            let cause = Cause::of(&error, || free).expect("it has words of its own");
            assert!(cause.to_string().starts_with(expected), "{cause}");
        }
        assert!(Cause::of(&refused(io::ErrorKind::NotFound), || 0).is_none());
    }

    #[test]
    fn a_smaller_memtable_holds_for_one_start() {
        let folder = tempfile::tempdir().unwrap();
        let largest = |state_memtable| {
            let sizes = Databases { state_memtable, ..Databases::default() };
            let engine = FjallEngine::open_with(folder.path(), Kind::State, sizes).unwrap();
            let state = engine.spaces.get(Space::State, folder.path()).unwrap();
            let sizes = (0..1_000_u32).map(|key| {
                let mut batch = Batch::default();
                batch.put(Space::State, key.to_be_bytes().to_vec(), vec![7; 4 << 10]);
                engine.commit(batch, Durability::Buffered).unwrap();
                state.tree.active_memtable().size()
            });
            sizes.max().unwrap() >> 20
        };
        assert_eq!(largest(1 << 20), 1);
        assert!(largest(STATE_MEMTABLE_BYTES) >= 3);
    }

    /// Commits more than the memory for Meta holds while its flush hangs. When the commits have
    /// come to wait, `meanwhile` is called, and the flush goes on.
    fn behind_a_slow_flush(meanwhile: impl FnOnce(&Keyspace)) -> Result<(), EngineError> {
        const VALUE_BYTES: u64 = 4 << 10;
        let folder = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(folder.path(), Kind::Log).unwrap();
        let meta = engine.spaces.get(Space::Meta, folder.path()).unwrap();
        let until = |what: &str, holds: &dyn Fn() -> bool| {
            let begun = Instant::now();
            while !holds() {
                assert!(begun.elapsed() < Duration::from_secs(60), "waited in vain for {what}");
                std::thread::sleep(FLUSH_LOOK);
            }
        };
        std::thread::scope(|threads| {
            let flush = meta.tree.get_flush_lock();
            let commits = threads.spawn(|| {
                let value = Bytes::from(vec![7; VALUE_BYTES as usize]);
                (0..META_MEMTABLE_BYTES * 9 / 2 / VALUE_BYTES).try_for_each(|key| {
                    let mut batch = Batch::default();
                    batch.put(Space::Meta, key.to_be_bytes().to_vec(), value.clone());
                    engine.commit(batch, Durability::Buffered)
                })
            });
            let active = || meta.tree.active_memtable().size();
            let is_full = || {
                meta.sealed_memtable_count() == SEALED_MEMTABLES_MAX
                    && active() > META_MEMTABLE_BYTES
            };
            until("full memtables", &|| is_full() || commits.is_finished());
            let waited = engine.flush_wait();
            until("a longer wait", &|| engine.flush_wait() > waited + FLUSH_LOOK * 10);
            assert!(!commits.is_finished() && active() < META_MEMTABLE_BYTES + 2 * VALUE_BYTES);
            meanwhile(meta);
            drop(flush);
            commits.join().unwrap()
        })?;
        until("all flushes", &|| engine.flush_wait().is_zero());
        Ok(())
    }

    /// Goal: thousands of commits during one flush fill neither the worker's queue nor the memory.
    #[test]
    fn commits_wait_for_a_slow_flush_and_flushes_go_on() {
        behind_a_slow_flush(|_| ()).unwrap();
    }

    #[test]
    fn a_commit_that_waits_for_a_flush_fails_with_it() {
        let failed = behind_a_slow_flush(|meta| {
            std::fs::remove_dir(meta.path().join("tables")).unwrap();
        });
        assert!(matches!(failed, Err(EngineError { what: "commit", .. })), "{failed:?}");
    }

    #[test]
    fn a_disk_without_room_for_all_memtables_counts_as_full() {
        let needed = LOG_MEMTABLE_BYTES + META_MEMTABLE_BYTES + STATE_MEMTABLE_BYTES;
        let causes = [needed - 1, needed].map(|free| Cause::of(&fjall::Error::Poisoned, || free));
        assert!(matches!(causes, [Some(Cause::Full), Some(Cause::Poisoned)]));
    }

    #[test]
    fn a_backward_scan_starts_before_the_end_of_its_range() {
        let (dir, mut batch, mut seen) =
            (tempfile::tempdir().unwrap(), Batch::default(), Vec::new());
        let engine = FjallEngine::open(dir.path(), Kind::State).unwrap();
        ["a", "b", "c"].into_iter().for_each(|key| batch.put(Space::State, key, key));
        engine.commit(batch, Durability::Buffered).unwrap();
        let mut visit = |_: &[u8], value: Bytes| {
            seen.push(value);
            std::ops::ControlFlow::Continue(())
        };
        engine.scan_back(Space::State, b"a"..b"c", &mut visit).unwrap();
        assert_eq!(seen, ["b", "a"]);
    }
}
