//! Tells the first start of a node from a lost disk, if its store id was assigned in advance.
//!
//! A provisioned directory holds only a marker file, so it can be copied to its machine by any
//! means. The first start turns it into a store, and removes the marker.

use super::{
    format::{self, Expected, FolderLock, FormatError},
    open::{self, Folder, OpenError},
};
use roadstead_env::fs;
use std::{io, path::Path};

const MARKER: &str = "first-start";
const MARKER_TEXT: &str = "This node has never run. Its first start removes this file.\n\
                           Never put it back: a node that has lost its disk needs an empty directory.\n";

/// What [`prepare`] found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Found {
    /// A store, which stays as it is.
    Store,
    /// The marker. The directory now holds a new store.
    Marker,
    /// Neither. The directory now holds a store that knows that it has lost its data.
    Nothing,
}

/// Creates the data directory of a node that has never run.
pub fn create(dir: &Path) -> io::Result<()> {
    fs::create_private_dir(dir)?;
    fs::write(dir.join(MARKER), MARKER_TEXT)
}

/// Creates the store with this id, unless the directory holds a store already.
pub fn prepare(dir: &Path, expected: Expected, store: u128) -> Result<Found, OpenError> {
    let _lock = FolderLock::create(dir)?;
    let marker = dir.join(MARKER);
    let has_marker = fs::exists(&marker).map_err(FormatError::io("read", &marker))?;
    let found = match format::read_identity(dir)? {
        Some(_) => Found::Store,
        None if has_marker => Found::Marker,
        None => Found::Nothing,
    };
    if found != Found::Store {
        open::create(&Folder(dir), expected, store, found == Found::Nothing)?;
    }
    // Last, so that an interrupted first start is still a first start.
    if has_marker {
        fs::remove_file(&marker).map_err(FormatError::io("remove", &marker))?;
        format::sync_folder(dir)?;
    }
    Ok(found)
}
