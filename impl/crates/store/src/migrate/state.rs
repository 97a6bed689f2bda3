//! The journals that fjall has left in a state database: `N.jnl`.

#![expect(clippy::disallowed_methods, reason = "fjall's files are never simulated")]

use lsm_tree::AbstractTree;
use roadstead_base::engine::{Change, Space};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

fn journals(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = fs::read_dir(dir)?.map(|it| Ok(it?.path())).collect::<io::Result<Vec<_>>>()?;
    files.retain(|it| it.extension().is_some_and(|extension| extension == "jnl"));
    Ok(files)
}

pub(crate) fn has_journals(dir: &Path) -> io::Result<bool> {
    Ok(!journals(dir)?.is_empty())
}

/// Call it once their contents are in the tables.
pub(crate) fn remove_journals(dir: &Path) -> io::Result<()> {
    journals(dir)?.into_iter().try_for_each(fs::remove_file)
}

/// What fjall has not flushed to the tables in `tree`, which must be closed. The database stays
/// valid for fjall.
pub(crate) fn unflushed(dir: &Path, tree: &str, open_files: usize) -> io::Result<Vec<Change>> {
    read(dir, tree, open_files).map_err(|error| match error {
        fjall::Error::Io(error) | fjall::Error::Storage(lsm_tree::Error::Io(error)) => error,
        error => io::Error::other(error),
    })
}

fn read(dir: &Path, tree: &str, open_files: usize) -> fjall::Result<Vec<Change>> {
    let builder = fjall::Database::builder(dir).max_cached_files(Some(open_files));
    let database = builder.worker_threads_unchecked(0).open()?;
    let state = database.keyspace("state", fjall::KeyspaceCreateOptions::default)?;
    if !state.path().ends_with(tree) {
        return Err(
            io::Error::other("the keyspace `state` is missing from the state database").into()
        );
    }
    // Only the active memtable can be read from outside.
    state.tree.flush(&state.tree.get_flush_lock(), 0)?;
    let memtable = state.tree.active_memtable();
    // In reverse, the newest version of a key comes last.
    let changes = memtable.iter().rev().map(|item| {
        if item.is_tombstone() {
            Change::Delete(Space::State, item.key.user_key.into())
        } else {
            Change::Put(Space::State, item.key.user_key.into(), item.value.into())
        }
    });
    Ok(changes.collect())
}
