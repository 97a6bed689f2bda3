//! Everything that reads data formats 1 to 4. A start calls [`migrate`], which brings the directory
//! to [`FORMAT`]. Tools that must leave it as it is call [`examine`], [`preview`] and [`read_state`].
//!
//! The [`state`] database is copied to fjall, and the log database of formats 1 to 3 to [`segments`].
//! Each copy is made in the directory of its original, which may be a link to another disk:
//!
//! 1. Verify both databases as a start would, and check that the copies fit.
//! 2. Write the copies, open them again, and compare their contents with the originals.
//! 3. Replace the identity file.
//! 4. Delete the originals.
//!
//! Step 3 is the commit point. Until then the earlier release can still use the directory, so an
//! interrupted copy may be out of date, and is discarded. Afterwards that release refuses the
//! directory, and every start completes step 4.

mod copy;
mod fjall_journal;
mod fjall_log;
mod records;
mod sparse;
mod state;
mod trees;
mod wal;

pub(crate) use records::preview;

use self::copy::{Contents, check_free_space, remove};
use super::{
    format::{self, FORMAT, FormatError, Identity},
    meta::{self, MetaError},
    open::{self, Examined, Folder, OpenError},
    segments::{self, SegmentEngine},
    state_engine,
    witness::{Mark, Witness},
};
use roadstead_env::{self as env, engine::Engine, fs};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// The first format with [`segments`]. Later ones have not changed the log database.
const SEGMENTS: u32 = 4;
/// An empty file in the state's directory, from the moment when its original may be deleted.
const MIGRATED: &str = "migrated";

/// Carries out the steps that are still needed. The caller holds the directory's lock.
pub(crate) fn migrate(
    dir: &Path,
    found: Identity,
    witness: &Witness,
) -> Result<Identity, OpenError> {
    let identity = if found.format == FORMAT { found } else { convert(dir, found, witness)? };
    remove_originals(dir, identity, witness)?;
    Ok(identity)
}

/// The state database of a directory of any format, for reading.
pub(crate) fn read_state(dir: &Path, identity: Identity) -> Result<Arc<dyn Engine>, OpenError> {
    let state = Folder(dir).state();
    if !has_current_state(dir, identity)? {
        return Ok(Arc::new(state::open(&state)?));
    }
    Ok(match env::simulator() {
        Some(simulator) => simulator.open_database(&state),
        None => Arc::new(state_engine::open_idle(&state)?),
    })
}

/// Reads all of that database, which verifies its checksums.
pub(crate) fn verify_state(dir: &Path, identity: Identity) -> Result<(), OpenError> {
    let state = read_state(dir, identity)?;
    Ok(copy::for_each_item(&*state, copy::STATE, |space, key, _| {
        // Only a lookup reads the filters, and one of an absent key reads those of every level.
        state.get(space, &[key, &[0]].concat()).map(drop)
    })?)
}

/// The identity file may be one from before a migration, which an operator has put back. An earlier
/// release then creates an empty database beside the migrated one, so the files cannot tell.
fn has_current_state(dir: &Path, identity: Identity) -> Result<bool, OpenError> {
    let marker = Folder(dir).state().join(MIGRATED);
    Ok(identity.format == FORMAT
        || fs::exists(&marker).map_err(FormatError::io("read", &marker))?)
}

/// [`Examined::read`] for a directory of any format.
pub(crate) fn examine<'a>(
    dir: &'a Path,
    identity: Identity,
    witness: &Witness,
) -> Result<Examined<'a>, OpenError> {
    let (log, witnessed) = (Folder(dir).log(), witness.newest());
    if identity.format >= SEGMENTS || !fjall_log::exists(&log)? {
        return Examined::read(dir, identity, witness);
    }
    let journal = fjall_journal::scan(&log, witnessed)?;
    Ok(Examined::unopened(dir, identity, witnessed, journal, open_fjall_log))
}

fn open_fjall_log(log: &Path, witnessed: Mark) -> Result<Arc<dyn Engine>, OpenError> {
    let old = fjall_log::open(log)?;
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
    let (log, state) = (Folder(dir).log(), Folder(dir).state());
    let source = examine(dir, old, witness)?.open()?;
    // Not by the identity file, which an operator may have put back from before a migration.
    let has_old_log = meta::get_identity(&*source)?.format < SEGMENTS;
    let source = preview(source)?;
    open::read_groups(&*source)?;
    let old_log = has_old_log.then_some(source);
    let old_state = (!has_current_state(dir, old)?).then(|| state::open(&state)).transpose()?;
    let measure = |it: &dyn Engine, spaces| Contents::of(it, spaces).map(Some);
    let log_contents = old_log.as_ref().map_or(Ok(None), |it| measure(&**it, copy::LOG))?;
    let state_contents = old_state.as_ref().map_or(Ok(None), |it| measure(it, copy::STATE))?;
    let discard_copies = || {
        if old_log.is_some() {
            remove(&log, &segments::files(&log).map_err(FormatError::io("read", &log))?)?;
        }
        let copy = state_engine::directory(&state);
        let is_partial = old_state.is_some() && fs::kind(&copy).is_ok();
        if is_partial { remove(&state, &[copy]) } else { Ok(()) }
    };
    discard_copies()?;
    // A large value's key is stored twice.
    let state_bytes = state_contents.map_or(0, |it| it.bytes + it.bytes / 8);
    let bytes = log_contents.map_or(0, |it| it.bytes) + state_bytes;
    // Each for both, because the two directories are usually on one disk.
    [&log, &state].into_iter().try_for_each(|it| check_free_space(it, bytes))?;
    tracing::warn!(
        folder = %dir.display(), from = old.format, to = FORMAT, bytes,
        "migrating the data directory to a newer format; the release that wrote it cannot open it \
         afterwards"
    );
    let copy_both = || {
        if let Some((source, contents)) = old_log.as_ref().zip(log_contents) {
            copy::log(&**source, contents, &log)?;
        }
        if let Some((source, contents)) = old_state.as_ref().zip(state_contents) {
            copy::state(source, contents, &state)?;
        }
        Ok::<_, OpenError>(())
    };
    // Returns the space. If this fails too, the next attempt repeats it.
    copy_both().inspect_err(|_| drop(discard_copies()))?;
    let identity = Identity { format: FORMAT, ..old };
    format::write_identity(dir, &identity)?;
    tracing::info!(format = FORMAT, "migrated the data directory");
    Ok(identity)
}

/// Step 4.
fn remove_originals(dir: &Path, identity: Identity, witness: &Witness) -> Result<(), OpenError> {
    let (log, state) = (Folder(dir).log(), Folder(dir).state());
    // Opening the segments reports a missing directory, with advice.
    let old_log = if fs::kind(&log).is_ok() { originals(&log)? } else { Vec::new() };
    let old_state = originals(&state)?;
    if old_log.is_empty() && old_state.is_empty() {
        return Ok(());
    }
    // The identity file may be that of another copy, and these files the only data.
    Examined::read(dir, identity, witness)?.open()?;
    drop(state_engine::open_idle(&state)?);
    // An earlier process may have died between renaming the identity file and syncing its name.
    format::sync_folder(dir)?;
    fs::replace(&state, MIGRATED, &[]).map_err(FormatError::io("write to", &state))?;
    remove(&log, &old_log)?;
    Ok(remove(&state, &old_state)?)
}

/// The entries of a database's directory that belong to an earlier format.
fn originals(database: &Path) -> Result<Vec<PathBuf>, FormatError> {
    let mut files = fs::list(database).map_err(FormatError::io("read", database))?;
    files.retain(|path| {
        path.extension().is_some_and(|it| it == "jnl" || it == "wal")
            || ["version", "lock", "keyspaces", "wal.cut"].iter().any(|name| path.ends_with(name))
    });
    Ok(files)
}
