//! Reads a database of an earlier format, which has an LSM tree for each keyspace.

use crate::state_engine::error;
use bytes::Bytes;
use lsm_tree::{AbstractTree, AnyTree, Guard, SeqNo};
use roadstead_env::engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit};
use std::{
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
};

/// The data is read in order, so a larger cache would only take memory.
pub(super) const CACHE_BYTES: u64 = 1 << 20;
pub(super) const OPEN_TABLES: usize = 32;

/// It is only read.
#[derive(Clone)]
pub(super) struct Trees {
    trees: Vec<(Space, AnyTree)>,
    path: PathBuf,
    _database: Option<fjall::Database>,
}

impl Trees {
    pub(super) fn of_tree(path: &Path, space: Space, tree: AnyTree) -> Self {
        Self { trees: vec![(space, tree)], path: path.to_owned(), _database: None }
    }

    /// Verify the [journal](super::fjall_journal) first: fjall truncates it at the first bad batch.
    pub(super) fn of_fjall(path: &Path, keyspaces: &[(Space, &str)]) -> fjall::Result<Self> {
        // Without workers, no flush or compaction competes with the migration for free space.
        let database = fjall::Database::builder(path)
            .cache_size(CACHE_BYTES)
            .max_cached_files(Some(OPEN_TABLES))
            .worker_threads_unchecked(0)
            .open()?;
        let mut trees = Vec::new();
        for &(space, name) in keyspaces {
            // An empty one in its place would pass for logs without entries.
            if !database.keyspace_exists(name) {
                return Err(io::Error::other(format!("the keyspace `{name}` is missing")).into());
            }
            trees.push((space, database.keyspace(name, Default::default)?.tree.clone()));
        }
        Ok(Self { trees, path: path.to_owned(), _database: Some(database) })
    }

    pub(super) fn tree(&self, space: Space) -> fjall::Result<&AnyTree> {
        let found = self.trees.iter().find(|it| it.0 == space).map(|it| &it.1);
        Ok(found.ok_or_else(|| io::Error::other(format!("it has no keyspace {space:?}")))?)
    }

    fn visit(
        &self,
        space: Space,
        range: Range<&[u8]>,
        is_reverse: bool,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        let visited = self.tree(space).and_then(|tree| {
            let mut items = tree.range(range.start..range.end.max(range.start), SeqNo::MAX, None);
            while let Some(item) = if is_reverse { items.next_back() } else { items.next() } {
                let (key, value) = item.into_inner()?;
                if visit(&key, value.into()).is_break() {
                    break;
                }
            }
            Ok(())
        });
        visited.map_err(|source| error("scan", &self.path, source))
    }
}

impl Read for Trees {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let value = self.tree(space).and_then(|tree| Ok(tree.get(key, SeqNo::MAX)?));
        Ok(value.map_err(|source| error("read", &self.path, source))?.map(Bytes::from))
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.visit(space, range, false, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.visit(space, range, true, visit)
    }
}

impl Engine for Trees {
    fn commit(&self, _: Batch, _: Durability) -> Result<(), EngineError> {
        Err(error("commit", &self.path, io::Error::other("the database is read-only").into()))
    }

    fn sync(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.clone())
    }
}

impl fmt::Debug for Trees {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trees").field("path", &self.path).finish_non_exhaustive()
    }
}
