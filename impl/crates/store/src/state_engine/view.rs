//! Consistent reads.

use super::{RESERVED_KEY, check_space, error, files::Files};
use bytes::Bytes;
use fjall::{AbstractTree, Keyspace, Readable, Snapshot};
use lsm_tree::Guard;
use roadstead_env::engine::{Cursor, EngineError, Read, Space, Visit};
use std::{ops::Range, path::PathBuf, sync::Arc};

/// The database at one moment. While it exists, fjall keeps every later memtable and table.
pub(super) struct View {
    snapshot: Snapshot,
    reader: Arc<Reader>,
}

/// What views and cursors share. Whoever replaces it can tell when the earlier ones have ended.
pub(super) struct Reader {
    /// It holds the database's lock, which must outlast the readers of its files.
    state: Keyspace,
    dir: PathBuf,
}

impl Reader {
    pub(super) fn new(files: &Files) -> Arc<Self> {
        Arc::new(Self { state: files.state.clone(), dir: files.dir.clone() })
    }
}

impl View {
    /// No commit may be running: a flush or compaction that ends during one makes fjall show the
    /// part of its batch that is written so far.
    pub(super) fn new(files: &Files, reader: &Arc<Reader>) -> Arc<Self> {
        Arc::new(Self { snapshot: files.database.snapshot(), reader: Arc::clone(reader) })
    }

    /// The items of a range. Unlike an iterator of the snapshot, this keeps only the memtables and
    /// tables that exist now, so a slow reader does not hold all later writes in memory.
    fn items(&self, range: Range<&[u8]>) -> impl DoubleEndedIterator<Item: Guard> + Send + use<> {
        let range = range.start..range.end.max(range.start);
        self.reader.state.tree.range(range, self.snapshot.seqno(), None)
    }

    /// Keeps the files of this moment from being deleted, and reads none of them.
    pub(super) fn into_files(self: Arc<Self>) -> impl Sized {
        self.items(RESERVED_KEY..RESERVED_KEY)
    }

    /// The length of every key and of its value. It reads no blob.
    pub(super) fn into_sizes(self: Arc<Self>) -> impl Iterator<Item = fjall::Result<(usize, u32)>> {
        let all = || self.items(&[0]..RESERVED_KEY);
        // An item yields either its key or its size.
        all().zip(all()).map(|(key, value)| Ok((key.key()?.len(), value.size()?)))
    }

    fn visit(
        &self,
        space: Space,
        items: impl Iterator<Item = fjall::Guard>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        let visited = check_space(space).and_then(|()| {
            for item in items {
                let (key, value) = item.into_inner()?;
                if visit(&key, value.into()).is_break() {
                    break;
                }
            }
            Ok(())
        });
        visited.map_err(|source| error("scan", &self.reader.dir, source))
    }

    fn range(&self, range: Range<&[u8]>) -> fjall::Iter {
        self.snapshot.range(&self.reader.state, range.start..range.end.max(range.start))
    }
}

impl Read for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let Self { snapshot, reader } = self;
        let value = check_space(space).and_then(|()| snapshot.get(&reader.state, key));
        Ok(value.map_err(|source| error("read", &reader.dir, source))?.map(Bytes::from))
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.visit(space, self.range(range), visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.visit(space, self.range(range).rev(), visit)
    }

    fn detach(&self, space: Space, range: Range<&[u8]>) -> Option<Cursor> {
        check_space(space).ok()?;
        let reader = Arc::clone(&self.reader);
        Some(Box::new(self.items(range).map(move |item| {
            let (key, value) =
                item.into_inner().map_err(|it| error("scan", &reader.dir, it.into()))?;
            Ok((key.into(), value.into()))
        })))
    }
}
