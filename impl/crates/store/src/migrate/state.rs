//! The state database of formats 1 to 4.
//!
//! ```text
//! keyspaces/1/   an LSM tree
//! N.jnl          fjall's journals, until format 4 has flushed for the first time
//! N.wal          the journals of format 4, which follow them
//! ```

use super::{
    fjall_journal::cut_state,
    trees::{CACHE_BYTES, OPEN_TABLES, Trees},
    wal,
};
use crate::{
    open::OpenError,
    state_engine::{check_manifest, error, numbered_files},
};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Config, DescriptorTable, KvSeparationOptions, SeqNo,
    SequenceNumberCounter,
};
use roadstead_env::{
    engine::{Change, Space},
    fs,
};
use std::{io, path::Path, sync::Arc};

const TREE: &str = "keyspaces/1";
/// In format 4, it holds the number of the last batch in the tables.
const FLUSHED_KEY: &[u8] = &[0xff, 0xff];

/// The earlier release can still open it afterwards.
pub(super) fn open(dir: &Path) -> Result<Trees, OpenError> {
    let failed = |source| error("open", dir, source);
    let tree = open_tree(&dir.join(TREE)).map_err(failed)?;
    let flushed = last_flushed(&tree).map_err(failed)?;
    let journals = numbered_files(dir, "jnl").map_err(|it| failed(it.into()))?;
    let trees = if flushed.is_none() && !journals.is_empty() {
        drop(tree);
        cut_state(dir)?;
        Trees::of_fjall(dir, &[(Space::State, "state")]).map_err(failed)?
    } else {
        Trees::of_tree(dir, Space::State, tree)
    };
    let replayed = trees.tree(Space::State).and_then(|it| replay(dir, flushed.unwrap_or(0), it));
    replayed.map_err(failed)?;
    Ok(trees)
}

fn open_tree(path: &Path) -> fjall::Result<AnyTree> {
    check_manifest(path)?;
    // A tree that release 0.1 created cannot have blob files.
    let has_blobs = fs::exists(path.join("blobs"))?;
    let counter = SequenceNumberCounter::default;
    let config = Config::new(path, counter(), counter())
        .use_cache(Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)))
        .use_descriptor_table(Some(Arc::new(DescriptorTable::new(OPEN_TABLES))))
        .with_kv_separation(has_blobs.then(KvSeparationOptions::default));
    Ok(config.open()?)
}

fn last_flushed(tree: &AnyTree) -> fjall::Result<Option<u64>> {
    let value = tree.get(FLUSHED_KEY, SeqNo::MAX)?;
    let number = value.map(|it| it.as_slice().try_into().map(u64::from_le_bytes));
    Ok(number.transpose().map_err(io::Error::other)?)
}

/// Puts the batches that follow batch `last` without a gap into the tree's memtable.
fn replay(dir: &Path, mut last: u64, tree: &AnyTree) -> fjall::Result<()> {
    let mut seqno = tree.get_highest_seqno().unwrap_or(0);
    for (first, path) in numbered_files(dir, "wal")? {
        if first != last + 1 {
            continue;
        }
        let content = fs::read(path)?;
        let mut rest = &content[..];
        while let Some((changes, after)) = wal::decode(rest, last + 1) {
            for change in changes {
                seqno += 1;
                match change {
                    Change::Put(_, key, value) => tree.insert(key, value, seqno),
                    Change::Delete(_, key) => tree.remove(key, seqno),
                };
            }
            (rest, last) = (after, last + 1);
        }
    }
    Ok(())
}
