//! The state database: a fjall database with one keyspace, as an [`Engine`].
//!
//! The replicated logs are its write-ahead log. A sync flushes the memtable, and a crash loses the
//! batches since the last flush: always a suffix, and never a part of a batch.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the simulation replaces this engine"
)]

mod deferred;
mod files;
mod garbage;
mod mover;
#[cfg(test)]
mod tests;
mod view;
mod writer;

pub use files::FILES_MAX;
pub(crate) use files::{check_manifest, numbered_files};

use self::{
    files::{Files, Workers},
    garbage::Upkeep,
    writer::Writer,
};
use crate::{
    advice::{FULL, REPLACE},
    space::Disk,
};
use bytes::Bytes;
use parking_lot::Mutex;
use roadstead_base::memory::{Databases, STATE_MEMTABLE_BYTES};
use roadstead_env::engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit};
use std::{
    error::Error,
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

/// No batch may change this key, or one that begins with it.
const RESERVED_KEY: &[u8] = &[0xff, 0xff];

/// The state database. Dropping it syncs it.
pub struct StateEngine {
    writer: Writer,
    upkeep: Mutex<Upkeep>,
}

impl StateEngine {
    /// Opens the database in `path`, creating it if there is none. The sizes are not stored, so the
    /// next start may have larger ones.
    pub fn open(path: &Path, sizes: Databases) -> Result<Self, EngineError> {
        let files = Files::open(path, sizes, Workers::Running);
        let files = files.map_err(|source| error("open", path, source))?;
        Ok(Self { writer: Writer::new(files, sizes.state_memtable), upkeep: Mutex::default() })
    }

    fn failed(&self, what: &'static str) -> impl Fn(fjall::Error) -> EngineError {
        move |source| error(what, &self.writer.files.dir, source)
    }
}

/// Opens a database that must exist, to read it. It writes no table.
pub(crate) fn open_idle(path: &Path) -> Result<impl Engine + use<>, EngineError> {
    // The data is read in order, so a larger cache would only take memory.
    let sizes = Databases { state_cache: 1 << 20, ..Databases::default() };
    let files = std::fs::metadata(directory(path))
        .map_err(fjall::Error::Io)
        .and_then(|_| Files::open(path, sizes, Workers::None))
        .map_err(|source| error("open", path, source))?;
    Ok(StateEngine { writer: Writer::new(files, u64::MAX), upkeep: Mutex::default() })
}

/// The directory below `path` that holds all files of the database.
pub(crate) fn directory(path: &Path) -> PathBuf {
    path.join(files::DATABASE)
}

impl Drop for StateEngine {
    fn drop(&mut self) {
        // Whoever needs to know has called `sync`.
        let _ = self.writer.sync();
    }
}

impl Engine for StateEngine {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        let checked = batch.changes.iter().try_for_each(check_change);
        checked.and_then(|()| self.writer.commit(batch)).map_err(self.failed("commit"))?;
        match durability {
            Durability::Buffered => Ok(()),
            Durability::Synced => self.sync(),
        }
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.writer.sync().map_err(self.failed("sync"))
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        self.upkeep
            .lock()
            .reclaim(&self.writer, spare)
            .map_err(self.failed("reclaim of disk space"))
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        self.upkeep.lock().tidy(&self.writer, spare).map_err(self.failed("reclaim of disk space"))
    }

    fn erase(&self, spare: u64) -> Result<bool, EngineError> {
        self.upkeep
            .lock()
            .erase(&self.writer, spare)
            .map_err(self.failed("erasure of deleted data"))
    }

    fn flush_early(&self) {
        // After a failure, the next sync fails too.
        let _ = self.writer.flush_early();
    }

    fn flush_wait(&self) -> Duration {
        self.writer.flush_wait()
    }

    fn written(&self) -> (u64, u64) {
        self.writer.written()
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(self.writer.snapshot())
    }
}

impl Read for StateEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if deferred::contains(key) {
            return self.writer.snapshot().get(space, key);
        }
        let value = check_space(space).and_then(|()| self.writer.files.state.get(key));
        Ok(value.map_err(self.failed("read"))?.map(Bytes::from))
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.writer.view_of(&range).scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.writer.view_of(&range).scan_back(space, range, visit)
    }
}

impl fmt::Debug for StateEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateEngine").field("place", &self.writer.files.dir).finish_non_exhaustive()
    }
}

fn check_space(space: Space) -> fjall::Result<()> {
    if space == Space::State {
        return Ok(());
    }
    Err(io::Error::other(format!("this database has no keyspace {space:?}")).into())
}

/// fjall would panic on an empty or overlong key.
fn check_change(change: &Change) -> fjall::Result<()> {
    let (Change::Put(space, key, _) | Change::Delete(space, key)) = change;
    if key.is_empty() || key.len() > usize::from(u16::MAX) || key.starts_with(RESERVED_KEY) {
        return Err(io::Error::other("a key is empty, too long or reserved").into());
    }
    check_space(*space)
}

/// An error of fjall, in words that tell an operator what to do.
pub(crate) fn error(what: &'static str, path: &Path, source: fjall::Error) -> EngineError {
    const FAILED: &str = "an earlier background write failed, and the log has its cause; check \
        that the disk works and has free space (nothing acknowledged is lost)";
    let causes = std::iter::successors(Some::<&dyn Error>(&source), |it| (*it).source());
    let io_error = causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).next();
    let text = match (&source, io_error.map(io::Error::kind)) {
        (_, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)) => FULL.to_owned(),
        (_, Some(io::ErrorKind::NotFound)) => format!("a file is missing; {REPLACE}"),
        // fjall does not return the cause of a failure in the background.
        (fjall::Error::Poisoned, _) => {
            let is_full = Disk::of(path).is_ok_and(|it| it.free < STATE_MEMTABLE_BYTES);
            if is_full { FULL } else { FAILED }.to_owned()
        }
        (fjall::Error::Locked, _) => "the database is locked by another process".to_owned(),
        _ => io_error.map_or_else(
            || format!("a file is damaged ({source}); {REPLACE}"),
            ToString::to_string,
        ),
    };
    EngineError { what, place: path.display().to_string(), source: text.into() }
}
