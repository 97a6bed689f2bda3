//! The log database of formats 1 to 3: a fjall database with the keyspaces `meta` and `log`.

use crate::format::FormatError;
use bytes::Bytes;
use fjall::{Database, Guard, Keyspace, KeyspaceCreateOptions, PersistMode, Readable, Snapshot};
use roadstead_base::{
    engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit},
    env::fs,
};
use std::{
    error::Error,
    fmt,
    ops::Range,
    path::{Path, PathBuf},
};

/// Without this file, fjall would create a database instead of opening one.
const VERSION: &str = "version";
/// The data is read in order, so a larger cache would only take memory.
const CACHE_BYTES: u64 = 1 << 20;
const OPEN_TABLES: usize = 32;

/// Whether the directory holds such a database.
pub(crate) fn exists(log: &Path) -> Result<bool, FormatError> {
    fs::exists(log.join(VERSION)).map_err(FormatError::io("read", log))
}

/// The entries of the directory that belong to fjall.
pub(super) fn files(log: &Path) -> Result<Vec<PathBuf>, FormatError> {
    let mut files = fs::list(log).map_err(FormatError::io("read", log))?;
    files.retain(|path| {
        path.extension().is_some_and(|it| it == "jnl")
            || [VERSION, "lock", "keyspaces"].iter().any(|name| path.ends_with(name))
    });
    Ok(files)
}

/// A node only reads it. [`FjallEngine`](crate::fjall_engine::FjallEngine) also writes.
#[derive(Clone)]
pub(crate) struct FjallLog {
    meta: Keyspace,
    log: Keyspace,
    path: PathBuf,
    is_writable: bool,
    /// Set in a view.
    pinned: Option<Snapshot>,
    database: Database,
}

impl FjallLog {
    /// Verify the [journal](crate::journal) first: fjall truncates it at the first bad batch.
    pub(crate) fn open(path: &Path) -> Result<Self, EngineError> {
        Self::open_as(path, false)
    }

    /// Creates the database if there is none.
    pub(crate) fn open_writable(path: &Path) -> Result<Self, EngineError> {
        Self::open_as(path, true)
    }

    pub(crate) fn disk_bytes(&self) -> Result<u64, EngineError> {
        self.database.disk_space().map_err(|it| error("measure", &self.path, it))
    }

    fn open_as(path: &Path, is_writable: bool) -> Result<Self, EngineError> {
        // Without workers, no flush or compaction competes with the migration for free space.
        let database = Database::builder(path)
            .cache_size(CACHE_BYTES)
            .max_cached_files(Some(OPEN_TABLES))
            .worker_threads_unchecked(is_writable.into())
            .open()
            .map_err(|source| error("open", path, source))?;
        let keyspace = |name| {
            // An empty one in its place would pass for logs without entries.
            if !is_writable && !database.keyspace_exists(name) {
                return Err(error("open", path, format!("the keyspace `{name}` is missing")));
            }
            database
                .keyspace(name, KeyspaceCreateOptions::default)
                .map_err(|source| error("open", path, source))
        };
        let (meta, log) = (keyspace("meta")?, keyspace("log")?);
        Ok(Self { meta, log, path: path.to_owned(), is_writable, pinned: None, database })
    }

    fn view(&self) -> Snapshot {
        self.pinned.clone().unwrap_or_else(|| self.database.snapshot())
    }

    fn keyspace(&self, space: Space) -> Result<&Keyspace, EngineError> {
        match space {
            Space::Meta => Ok(&self.meta),
            Space::Log => Ok(&self.log),
            Space::State => Err(error(
                "read",
                &self.path,
                "state machine data was requested from the log database; this is a bug in \
                 Roadstead, please report it",
            )),
        }
    }

    fn range(&self, space: Space, range: Range<&[u8]>) -> Result<fjall::Iter, EngineError> {
        Ok(self.view().range(self.keyspace(space)?, range.start..range.end.max(range.start)))
    }

    fn visit(
        &self,
        items: impl Iterator<Item = Guard>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        for item in items {
            let (key, value) = item.into_inner().map_err(|it| error("scan", &self.path, it))?;
            if visit(&key, value.into()).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl Read for FjallLog {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let value = self
            .view()
            .get(self.keyspace(space)?, key)
            .map_err(|it| error("read", &self.path, it))?;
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
}

impl Engine for FjallLog {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        if !self.is_writable {
            return Err(error("commit", &self.path, "the database is read-only"));
        }
        let mut write = self.database.batch().durability(Some(match durability {
            Durability::Buffered => PersistMode::Buffer,
            Durability::Synced => PersistMode::SyncData,
        }));
        for change in batch.changes {
            match change {
                Change::Put(space, key, value) => write.insert(self.keyspace(space)?, key, value),
                Change::Delete(space, key) => write.remove(self.keyspace(space)?, key),
            }
        }
        write.commit().map_err(|it| error("commit", &self.path, it))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.database.persist(PersistMode::SyncData).map_err(|it| error("sync", &self.path, it))
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(Self { pinned: Some(self.view()), ..self.clone() })
    }
}

impl fmt::Debug for FjallLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FjallLog").field("path", &self.path).finish_non_exhaustive()
    }
}

fn error(
    what: &'static str,
    path: &Path,
    source: impl Into<Box<dyn Error + Send + Sync>>,
) -> EngineError {
    EngineError { what, place: path.display().to_string(), source: source.into() }
}
