//! Copies a database to the current format, and compares the copy with its original.

use crate::{
    format::{self, FormatError},
    meta,
    open::OpenError,
    segments::SegmentEngine,
    space::{Disk, Reserve, SpaceError},
    state_engine::{self, StateEngine},
};
use bytes::Bytes;
use roadstead_base::memory::Databases;
use roadstead_env::{
    self as env,
    engine::{Batch, Durability, Engine, EngineError, Read, Space},
    fs,
};
use std::{
    io, mem,
    ops::ControlFlow,
    path::{Path, PathBuf},
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const LOG: &[Space] = &[Space::Meta, Space::Log];
pub(super) const STATE: &[Space] = &[Space::State];

/// The copy holds one batch of this size in memory, plus one item.
const BATCH_BYTES: usize = 2 << 20;
/// What a segment or a table stores per item at most, besides its key and value.
const ITEM_OVERHEAD_BYTES: usize = 16;
/// At least this much must remain free beside the copy.
const HEADROOM_BYTES: u64 = 16 << 20;
/// Small, because the journal and the flushes in progress must fit into the headroom.
const MEMTABLE_BYTES: u64 = 8 << 20;

pub(super) fn check_free_space(dir: &Path, bytes: u64) -> Result<(), FormatError> {
    let disk = Disk::of(dir).map_err(FormatError::io("measure", dir))?;
    // After a crash, the node must be able to start with both copies on the disk.
    let to_start = Reserve::choose(None, disk).map_or(0, Reserve::to_start);
    // Rounded up, because the error prints whole MiB.
    let needed = (bytes + to_start.max(HEADROOM_BYTES)).next_multiple_of(1 << 20);
    if disk.total == 0 || disk.free >= needed {
        return Ok(());
    }
    let short = SpaceError::CannotStart { free: disk.free, needed };
    Err(FormatError::io("migrate", dir)(io::Error::new(io::ErrorKind::StorageFull, short)))
}

pub(super) fn log(source: &dyn Read, original: Contents, dir: &Path) -> Result<(), OpenError> {
    let (target, mark_key) = (SegmentEngine::create(dir)?, meta::mark_key());
    let mut last = copy(source, LOG, &mark_key, &target, Durability::Synced)?;
    // Last, so that an incomplete copy never opens.
    meta::put_mark(&mut last, meta::get_mark(source)?)?;
    target.commit(last, Durability::Synced)?;
    drop(target);
    let copy = SegmentEngine::open(dir).map_err(|it| failed(dir, it.into()))?;
    Ok(compare(Contents::of(&copy, LOG)?, original, dir)?)
}

pub(super) fn state(source: &dyn Read, original: Contents, dir: &Path) -> Result<(), OpenError> {
    let sizes = Databases { state_memtable: MEMTABLE_BYTES, state_cache: 1 << 20 };
    let target = StateEngine::open(dir, sizes)?;
    let last = copy(source, STATE, &[], &target, Durability::Buffered)?;
    target.commit(last, Durability::Synced)?;
    drop(target);
    Ok(compare(Contents::of(&state_engine::open_idle(dir)?, STATE)?, original, dir)?)
}

/// Commits all items but one in bounded batches, and returns the last batch instead.
fn copy(
    source: &dyn Read,
    spaces: &[Space],
    skipped: &[u8],
    target: &dyn Engine,
    durability: Durability,
) -> Result<Batch, EngineError> {
    let (mut batch, mut bytes) = (Batch::default(), 0);
    for_each_item(source, spaces, |space, key, value| {
        if key == skipped {
            return Ok(());
        }
        bytes += stored_size(key, &value);
        batch.put(space, Bytes::copy_from_slice(key), value);
        if bytes >= env::batch_size(1 << 10, BATCH_BYTES) {
            target.commit(mem::take(&mut batch), durability)?;
            bytes = 0;
        }
        Ok(())
    })?;
    Ok(batch)
}

fn compare(copy: Contents, original: Contents, dir: &Path) -> Result<(), EngineError> {
    let text = "the copy differs from the original, which is kept; check the disk, then start again \
        to retry the migration";
    if copy == original { Ok(()) } else { Err(failed(dir, text.into())) }
}

fn failed(dir: &Path, source: Box<dyn std::error::Error + Send + Sync>) -> EngineError {
    EngineError { what: "migration", place: dir.display().to_string(), source }
}

pub(super) fn remove(dir: &Path, entries: &[PathBuf]) -> Result<(), FormatError> {
    for path in entries {
        let removed = match fs::kind(path) {
            Ok(fs::Kind::Directory) => fs::remove_dir_all(path),
            _ => fs::remove_file(path),
        };
        removed.map_err(FormatError::io("remove", path))?;
    }
    format::sync_folder(dir)
}

/// The size and checksum of all items in a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) bytes: u64,
    checksum: u64,
}

impl Contents {
    pub(super) fn of(source: &dyn Read, spaces: &[Space]) -> Result<Self, EngineError> {
        let mut contents = Self::default();
        for_each_item(source, spaces, |_, key, value| {
            contents.bytes += stored_size(key, &value) as u64;
            contents.checksum =
                xxh3_64_with_seed(&value, xxh3_64_with_seed(key, contents.checksum));
            Ok(())
        })?;
        Ok(contents)
    }
}

fn stored_size(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + ITEM_OVERHEAD_BYTES
}

pub(super) fn for_each_item(
    source: &dyn Read,
    spaces: &[Space],
    mut visit: impl FnMut(Space, &[u8], Bytes) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    spaces.iter().copied().try_for_each(|space| {
        let mut result = Ok(());
        // The first byte of every key is a `Purpose`.
        source.scan(space, &[0]..&[u8::MAX], &mut |key, value| {
            result = visit(space, key, value);
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        result
    })
}

#[cfg(test)]
mod tests;
