//! Opens either database outside a node, through the interface of releases 0.1 to 0.3.

use crate::{
    migration::fjall_log::FjallLog,
    segments::{self, SegmentEngine},
    state_engine::StateEngine,
};
use bytes::Bytes;
use roadstead_base::{
    engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit},
    memory::Databases,
};
use std::{ops::Range, path::Path, time::Duration};

pub use crate::state_engine::FILES_MAX;

/// One of a node's two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The log database, with the `Meta` and `Log` keyspaces.
    Log,
    /// The state database, with the `State` keyspace.
    State,
}

/// A database on disk.
#[derive(Debug)]
pub struct FjallEngine(Inner);

#[derive(Debug)]
enum Inner {
    State(StateEngine),
    /// The log database of a node.
    Segments(SegmentEngine),
    /// Any other log database. Unlike segments, it accepts keys of any length.
    Fjall(FjallLog),
}

impl FjallEngine {
    /// Opens the database in `path`, creating it if there is none.
    pub fn open(path: &Path, kind: Kind) -> Result<Self, EngineError> {
        Self::open_with(path, kind, Databases::default())
    }

    /// The same with other sizes. They are not stored, so the next start may have larger ones.
    #[doc(hidden)]
    pub fn open_with(path: &Path, kind: Kind, sizes: Databases) -> Result<Self, EngineError> {
        let failed =
            |source| EngineError { what: "open", place: path.display().to_string(), source };
        Ok(Self(match kind {
            Kind::State => Inner::State(StateEngine::open(path, sizes)?),
            Kind::Log if segments::files(path).map_err(|it| failed(it.into()))?.is_empty() => {
                Inner::Fjall(FjallLog::open_writable(path)?)
            }
            Kind::Log => {
                Inner::Segments(SegmentEngine::open(path).map_err(|it| failed(it.into()))?)
            }
        }))
    }

    /// Bytes on disk, journals included.
    pub fn disk_bytes(&self) -> Result<u64, EngineError> {
        match &self.0 {
            Inner::State(it) => it.disk_bytes(),
            Inner::Segments(it) => Ok(it.record_bytes()),
            Inner::Fjall(it) => it.disk_bytes(),
        }
    }

    fn engine(&self) -> &dyn Engine {
        match &self.0 {
            Inner::State(it) => it,
            Inner::Segments(it) => it,
            Inner::Fjall(it) => it,
        }
    }
}

impl Engine for FjallEngine {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.engine().commit(batch, durability)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.engine().sync()
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        self.engine().reclaim(spare)
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        self.engine().tidy(spare)
    }

    fn flush_early(&self) {
        self.engine().flush_early();
    }

    fn flush_wait(&self) -> Duration {
        self.engine().flush_wait()
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        self.engine().snapshot()
    }
}

impl Read for FjallEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine().get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.engine().scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.engine().scan_back(space, range, visit)
    }
}
