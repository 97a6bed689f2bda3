//! The log database of formats 1 to 3: a fjall database with the keyspaces `meta` and `log`.

use crate::format::FormatError;
use bytes::Bytes;
use fjall::{Database, Guard, Keyspace, KeyspaceCreateOptions, Readable};
use roadstead_base::{
    engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit},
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
pub(super) fn exists(log: &Path) -> Result<bool, FormatError> {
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

/// It is only read.
#[derive(Clone)]
pub(super) struct FjallLog {
    meta: Keyspace,
    log: Keyspace,
    path: PathBuf,
    database: Database,
}

impl FjallLog {
    /// Verify the [journal](super::fjall_journal) first: fjall truncates it at the first bad batch.
    pub(super) fn open(path: &Path) -> Result<Self, EngineError> {
        // Without workers, no flush or compaction competes with the migration for free space.
        let database = Database::builder(path)
            .cache_size(CACHE_BYTES)
            .max_cached_files(Some(OPEN_TABLES))
            .worker_threads_unchecked(0)
            .open()
            .map_err(|source| error("open", path, source))?;
        let keyspace = |name| {
            // An empty one in its place would pass for logs without entries.
            if !database.keyspace_exists(name) {
                return Err(error("open", path, format!("the keyspace `{name}` is missing")));
            }
            database
                .keyspace(name, KeyspaceCreateOptions::default)
                .map_err(|source| error("open", path, source))
        };
        let (meta, log) = (keyspace("meta")?, keyspace("log")?);
        Ok(Self { meta, log, path: path.to_owned(), database })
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
        Ok(self
            .database
            .snapshot()
            .range(self.keyspace(space)?, range.start..range.end.max(range.start)))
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
            .database
            .snapshot()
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
    fn commit(&self, _: Batch, _: Durability) -> Result<(), EngineError> {
        Err(error("commit", &self.path, "the database is read-only"))
    }

    fn sync(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.clone())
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
