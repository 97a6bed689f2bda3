//! The storage engine's interface: an ordered key-value store with atomic batches. Log, hard state,
//! prefixes and services sit above it; fjall is a thin adapter below it, and memory another one for
//! tests and simulation.

use bytes::Bytes;
use std::{
    fmt::Debug,
    ops::{ControlFlow, Range},
    sync::Arc,
    time::Duration,
};

/// A keyspace, shared by all groups: keys begin with a prefix that `roadstead_store::prefix` allocates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Space {
    /// Log database: store id, format version, group registry, hard states, snapshot metadata,
    /// tombstones, peers' store ids.
    Meta,
    /// Log database: packed log items.
    Log,
    /// State database: data of state machines and their applied indices.
    State,
}

/// A single write in a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Insert or overwrite.
    Put(Space, Bytes, Bytes),
    /// Remove; a missing key is not an error.
    Delete(Space, Bytes),
}

/// A set of changes that become visible and durable atomically. If a key is changed more than once,
/// the last change wins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The changes, in the order in which they are applied.
    pub changes: Vec<Change>,
}

impl Batch {
    /// Adds an insert.
    pub fn put(&mut self, space: Space, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.changes.push(Change::Put(space, key.into(), value.into()));
    }

    /// Adds a removal.
    pub fn delete(&mut self, space: Space, key: impl Into<Bytes>) {
        self.changes.push(Change::Delete(space, key.into()));
    }
}

/// The durability that a commit must reach before it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// A crash may lose the batch, along with all later ones.
    Buffered,
    /// On disk when the call returns (fdatasync).
    Synced,
}

/// A fatal storage engine error. After a failed commit or fsync, the process must restart and
/// recover.
#[derive(Debug, thiserror::Error)]
#[error("{what} in {place}: {source}")]
pub struct EngineError {
    /// The operation that failed.
    pub what: &'static str,
    /// The database's directory.
    pub place: String,
    /// The cause.
    #[source]
    pub source: Box<dyn std::error::Error + Send + Sync>,
}

/// Called per item in key order; `Break` ends the scan.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], Bytes) -> ControlFlow<()>;

/// Read access to a point-in-time view.
pub trait Read {
    /// The value of a key.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError>;
    /// Visits the items of a half-open key range in ascending order.
    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError>;
    /// Visits the items of a half-open key range in descending order.
    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError>;
    /// A cursor that outlives this view, if that costs less than keeping the view. Use [`cursor`].
    fn detach(&self, _: Space, _: Range<&[u8]>) -> Option<Cursor> {
        None
    }
}

/// The keys and values of a range at one moment, in ascending order.
pub type Cursor = Box<dyn Iterator<Item = Result<(Bytes, Bytes), EngineError>> + Send>;

/// Trades a view for a cursor over one range. Whoever reads at the pace of a network must do so:
/// while a view exists, an engine may keep all later writes in memory.
pub fn cursor(
    view: impl Into<Arc<dyn Read + Send + Sync>>,
    space: Space,
    range: Range<&[u8]>,
) -> Cursor {
    let view = view.into();
    if let Some(cursor) = view.detach(space, range.clone()) {
        return cursor;
    }
    let (mut next, end) = (Some(range.start.to_vec()), range.end.to_vec());
    Box::new(std::iter::from_fn(move || {
        let (start, mut item) = (next.take()?, None);
        let scanned = view.scan(space, &start..&end, &mut |key, value| {
            (next, item) = (Some([key, &[0]].concat()), Some((Bytes::copy_from_slice(key), value)));
            ControlFlow::Break(())
        });
        scanned.map(|()| item).transpose()
    }))
}

/// An ordered store. Reads through the engine itself see the newest committed state.
pub trait Engine: Read + Debug + Send + Sync + 'static {
    /// Applies a batch atomically.
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError>;
    /// Makes everything committed so far durable.
    fn sync(&self) -> Result<(), EngineError>;
    /// Reclaims the disk space of deleted data. It may temporarily use up to `spare` bytes, may
    /// take long, and runs concurrently with commits. Wrappers must forward this call.
    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        let _ = spare;
        Ok(())
    }
    /// Reclaims space if the engine considers it worthwhile; called every few seconds. Returns the
    /// size of the data in bytes if it has at least halved since the last call.
    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        let _ = spare;
        Ok(None)
    }
    /// Rewrites the files that may hold deleted data, so that none of it can be read from them. It may
    /// temporarily use up to `spare` bytes, and returns whether it is done. Wrappers must forward this call.
    fn erase(&self, spare: u64) -> Result<bool, EngineError> {
        let _ = spare;
        Ok(true)
    }
    /// A hint: what is being written will not be read soon, and need not stay in memory.
    fn flush_early(&self) {}
    /// How long a memtable has been waiting to be flushed, counted from the first call that saw it
    /// waiting. Commits block when too many wait. Wrappers must forward this call.
    fn flush_wait(&self) -> Duration {
        Duration::ZERO
    }
    /// The bytes committed since the start, and how many bytes are not on the disk yet. It must not
    /// block. Wrappers must forward this call.
    fn written(&self) -> (u64, u64) {
        (0, 0)
    }
    /// A consistent view that later commits do not change.
    fn snapshot(&self) -> Box<dyn Read + Send + Sync>;
}
