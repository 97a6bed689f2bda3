//! Everything that reads data formats 1 to 3. A start calls [`migrate`], which brings the directory
//! to [`FORMAT`]. Tools that must leave it as it is call [`examine`] and [`preview`] instead.
//!
//! Formats 1 to 3 keep the log database in fjall. Its records are copied to [`segments`] in the
//! same directory, which may be a link to another disk:
//!
//! 1. Verify both databases as a start would, and check that the copy fits.
//! 2. Write the segments, open them again, and compare their contents with the original.
//! 3. Replace the identity file.
//! 4. Delete fjall's files.
//!
//! Step 3 is the commit point. Until then the earlier release can still use the directory, so an
//! interrupted copy may be out of date, and is discarded. Afterwards that release refuses the
//! directory, and every start completes step 4.
//!
//! The state database needs no step. Its tables are the same in all formats, and its engine takes
//! over fjall's journals from [`state`]. They stay valid for the earlier release until the first
//! commit.

mod fjall_journal;
mod fjall_log;
mod records;
mod sparse;
pub(crate) mod state;

pub(crate) use {fjall_journal::cut_state, records::preview};

use self::fjall_log::FjallLog;
use super::{
    format::{self, FORMAT, FormatError, Identity},
    meta::{self, MetaError},
    open::{self, Engines, Examined, Folder, OpenError},
    segments::{self, SegmentEngine},
    space::{Disk, Reserve, SpaceError},
    witness::{Mark, Witness},
};
use bytes::Bytes;
use roadstead_base::{
    engine::{Batch, Durability, Engine, EngineError, Read, Space},
    env::{self, fs},
};
use std::{
    io, mem,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The copy holds one batch of this size in memory, plus one item.
const BATCH_BYTES: usize = 2 << 20;
/// An upper bound on what a segment stores per item, besides its key and value.
const ITEM_OVERHEAD_BYTES: usize = 16;
/// At least this much must remain free beside the copy.
const HEADROOM_BYTES: u64 = 16 << 20;

/// Carries out the steps that are still needed. The caller holds the directory's lock.
pub(crate) fn migrate(
    dir: &Path,
    found: Identity,
    witness: &Witness,
) -> Result<Identity, OpenError> {
    let identity = if found.format == FORMAT { found } else { convert(dir, found, witness)? };
    remove_fjall_log(dir, identity, witness)?;
    cut_state(&Folder(dir).state())?;
    Ok(identity)
}

/// [`Examined::read`] for a directory of any format.
pub(crate) fn examine<'a>(
    dir: &'a Path,
    identity: Identity,
    witness: &Witness,
) -> Result<Examined<'a>, OpenError> {
    let (log, witnessed) = (Folder(dir).log(), witness.newest());
    if identity.format == FORMAT || !fjall_log::exists(&log)? {
        return Examined::read(dir, identity, witness);
    }
    let journal = fjall_journal::scan(&log, witnessed)?;
    Ok(Examined::unopened(dir, identity, witnessed, journal, open_fjall_log))
}

fn open_fjall_log(log: &Path, witnessed: Mark) -> Result<Arc<dyn Engine>, OpenError> {
    let old = FjallLog::open(log)?;
    // If an operator puts the old identity file back after a migration, an earlier release creates
    // an empty database beside the segments before it refuses to start.
    if matches!(meta::get_identity(&old), Err(MetaError::Missing { .. }))
        && let Ok(segments) = SegmentEngine::open(log)
        && meta::get_mark(&segments).is_ok_and(|mark| mark.boot >= witnessed.boot)
    {
        return Ok(Arc::new(segments));
    }
    Ok(Arc::new(old))
}

/// Steps 1 to 3.
fn convert(dir: &Path, old: Identity, witness: &Witness) -> Result<Identity, OpenError> {
    let source = examine(dir, old, witness)?.open()?;
    // Otherwise an operator has put back an identity file from before the migration.
    if meta::get_identity(&*source)?.format < FORMAT {
        let source = preview(source)?;
        open::read_groups(&*source)?;
        let state = Folder(dir).state();
        cut_state(&state)?;
        drop(Engines::default().open_state(&state)?);
        let (log, contents) = (Folder(dir).log(), Contents::of(&*source)?);
        discard_copy(&log)?;
        check_free_space(&log, contents.bytes)?;
        tracing::warn!(
            folder = %dir.display(), from = old.format, to = FORMAT, bytes = contents.bytes,
            "migrating the data directory to a newer format; the release that wrote it cannot \
             open it afterwards"
        );
        let copied = copy(&*source, &log).and_then(|()| verify_copy(&log, contents));
        // Returns the space. If this fails too, the next attempt repeats it.
        copied.inspect_err(|_| drop(discard_copy(&log)))?;
    }
    let identity = Identity { format: FORMAT, ..old };
    format::write_identity(dir, &identity)?;
    tracing::info!(format = FORMAT, "migrated the data directory");
    Ok(identity)
}

/// Step 4.
fn remove_fjall_log(dir: &Path, identity: Identity, witness: &Witness) -> Result<(), OpenError> {
    let log = Folder(dir).log();
    // Opening the segments reports a missing directory, with advice.
    let files = if fs::kind(&log).is_ok() { fjall_log::files(&log)? } else { Vec::new() };
    if files.is_empty() {
        return Ok(());
    }
    // The identity file may be that of another copy, and fjall's files the only log.
    Examined::read(dir, identity, witness)?.open()?;
    // An earlier process may have died between renaming the identity file and syncing its name.
    format::sync_folder(dir)?;
    Ok(remove(&log, &files)?)
}

fn check_free_space(log: &Path, bytes: u64) -> Result<(), FormatError> {
    let disk = Disk::of(log).map_err(FormatError::io("measure", log))?;
    // After a crash, the node must be able to start with both copies on the disk.
    let to_start = Reserve::choose(None, disk).map_or(0, Reserve::to_start);
    // Rounded up, because the error prints whole MiB.
    let needed = (bytes + to_start.max(HEADROOM_BYTES)).next_multiple_of(1 << 20);
    if disk.total == 0 || disk.free >= needed {
        return Ok(());
    }
    let short = SpaceError::CannotStart { free: disk.free, needed };
    Err(FormatError::io("migrate", log)(io::Error::new(io::ErrorKind::StorageFull, short)))
}

fn copy(source: &dyn Read, log: &Path) -> Result<(), OpenError> {
    let (target, mark_key) = (SegmentEngine::create(log)?, meta::mark_key());
    let (mut batch, mut bytes) = (Batch::default(), 0);
    for_each_item(source, |space, key, value| {
        if space == Space::Meta && key == mark_key {
            return Ok(());
        }
        bytes += stored_size(key, &value);
        batch.put(space, Bytes::copy_from_slice(key), value);
        if bytes >= env::batch_size(1 << 10, BATCH_BYTES) {
            target.commit(mem::take(&mut batch), Durability::Synced)?;
            bytes = 0;
        }
        Ok(())
    })?;
    // Last, so that an incomplete copy never opens.
    meta::put_mark(&mut batch, meta::get_mark(source)?)?;
    Ok(target.commit(batch, Durability::Synced)?)
}

fn verify_copy(log: &Path, original: Contents) -> Result<(), OpenError> {
    let source = match SegmentEngine::open(log) {
        Ok(copy) if Contents::of(&copy)? == original => return Ok(()),
        Ok(_) => "the migrated log differs from the original, which is kept; check the disk, then \
             start again to retry the migration"
            .into(),
        Err(error) => error.into(),
    };
    Err(EngineError { what: "migration", place: log.display().to_string(), source }.into())
}

fn discard_copy(log: &Path) -> Result<(), FormatError> {
    remove(log, &segments::files(log).map_err(FormatError::io("read", log))?)
}

fn remove(dir: &Path, entries: &[PathBuf]) -> Result<(), FormatError> {
    for path in entries {
        let removed = match fs::kind(path) {
            Ok(fs::Kind::Directory) => fs::remove_dir_all(path),
            _ => fs::remove_file(path),
        };
        removed.map_err(FormatError::io("remove", path))?;
    }
    format::sync_folder(dir)
}

/// The size and checksum of all items in a log database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Contents {
    bytes: u64,
    checksum: u64,
}

impl Contents {
    fn of(log: &dyn Read) -> Result<Self, EngineError> {
        let mut contents = Self::default();
        for_each_item(log, |_, key, value| {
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

fn for_each_item(
    log: &dyn Read,
    mut visit: impl FnMut(Space, &[u8], Bytes) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    [Space::Meta, Space::Log].into_iter().try_for_each(|space| {
        let mut result = Ok(());
        // The first byte of every key is a `Purpose`.
        log.scan(space, &[0]..&[u8::MAX], &mut |key, value| {
            result = visit(space, key, value);
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        result
    })
}

#[cfg(test)]
mod tests;
