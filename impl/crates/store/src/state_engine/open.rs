//! Opens the tree, and replays the journals.
//!
//! ```text
//! lock
//! keyspaces/1/   the tree, where fjall puts its first keyspace
//! N.wal          journals
//! wal.cut        what was last cut from a journal; never read
//! N.jnl          fjall's journals, in a database that was last written in formats 1 to 3
//! ```

use super::{
    CACHED_FILES, FLUSHED_KEY, Shared, from_tree,
    pacing::{Filters, Hooks},
    tables::{Files, Tables},
    view::Layers,
    wal::{self, Wal, numbered_files},
    writer::{Buffer, Writer},
};
use crate::migrate;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Config, DescriptorTable, KvSeparationOptions, SeqNo,
    SequenceNumberCounter,
    config::{PartitioningPolicy, RestartIntervalPolicy},
    file::{BLOBS_FOLDER, CURRENT_VERSION_FILE, TABLES_FOLDER, fsync_directory},
};
use roadstead_base::{env::worker, memory::Databases};
use std::{
    collections::VecDeque,
    fs::{self, File, TryLockError},
    io,
    path::Path,
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

pub(super) const TREE: &str = "keyspaces/1";
/// Values of this size or more go to blob files, which compactions do not copy.
const BLOB_BYTES: u32 = 1 << 10;
/// Every version of the tree starts with an empty one.
const ROW_CACHE_BYTES_MAX: u64 = 8 << 20;

pub(super) fn open(dir: &Path, sizes: Databases) -> io::Result<Shared> {
    fs::create_dir_all(dir)?;
    let hooks = Arc::new(Hooks::new(dir.join(TREE)));
    let (mut tree, mut files) = open_tree(dir, sizes, &hooks)?;
    let (flushed, mut sealed) = (last_flushed(&tree)?, VecDeque::new());
    if flushed.is_some() {
        migrate::state::remove_journals(dir)?;
    } else if migrate::state::has_journals(dir)? {
        drop((tree, files));
        let batch_0 = Buffer::new(0);
        batch_0.memtable.apply(migrate::state::unflushed(dir, TREE, CACHED_FILES)?);
        sealed.push_back(batch_0);
        (tree, files) = open_tree(dir, sizes, &hooks)?;
    }
    sealed.extend(replay(dir, flushed.unwrap_or(0))?);
    let active = sealed.pop_back_if(|it| it.wal.is_some());
    let active = active.unwrap_or_else(|| Buffer::new(flushed.unwrap_or(0)));
    let layers = Layers {
        active: Arc::clone(&active.memtable),
        sealed: sealed.iter().map(|it| Arc::clone(&it.memtable)).collect(),
        tables: Arc::new(Tables::of(&tree, Arc::clone(&files))),
    };
    Ok(Shared {
        compacting: Mutex::default(),
        retired: Mutex::default(),
        writer: Mutex::new(Writer::new(sealed, active, sizes.state_memtable)),
        changed: Condvar::new(),
        layers: Mutex::new(Arc::new(layers)),
        tree,
        hooks,
        files,
    })
}

pub(super) fn open_tree(
    dir: &Path,
    sizes: Databases,
    hooks: &Arc<Hooks>,
) -> io::Result<(AnyTree, Arc<Files>)> {
    let row_cache_bytes = (sizes.state_cache / 4).min(ROW_CACHE_BYTES_MAX);
    let files = Files {
        dir: dir.to_owned(),
        cache: Arc::new(Cache::with_capacity_bytes(sizes.state_cache - row_cache_bytes)),
        row_cache_bytes,
        descriptors: Arc::new(DescriptorTable::new(CACHED_FILES)),
        _lock: take_lock(dir)?,
    };
    let path = dir.join(TREE);
    check_manifest(&path)?;
    if !path.join(CURRENT_VERSION_FILE).try_exists()? {
        fs::create_dir_all(path.join(BLOBS_FOLDER))?;
    }
    // A tree that release 0.1 created cannot have blob files.
    let has_blobs = path.join(BLOBS_FOLDER).try_exists()?;
    // Opening deletes the files that the manifest has replaced, and a killed process may not have
    // synced that manifest.
    path.ancestors().take(3).try_for_each(fsync_directory)?;
    // `garbage` decides which blobs to move. The tree would open any number of files for it.
    let blobs = KvSeparationOptions::default().separation_threshold(BLOB_BYTES).age_cutoff(0.0);
    let counter = SequenceNumberCounter::default;
    let config = Config::new(path, counter(), counter())
        .use_cache(Arc::clone(&files.cache))
        .use_descriptor_table(Some(Arc::clone(&files.descriptors)))
        .data_block_restart_interval_policy(RestartIntervalPolicy::all(8))
        // Only the filters of new tables stay in memory. Others must be cheap to load again.
        .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
        .with_kv_separation(has_blobs.then_some(blobs))
        .with_compaction_filter_factory(Some(Arc::new(Filters(Arc::clone(hooks)))));
    Ok((config.open().map_err(from_tree)?, Arc::new(files)))
}

/// Waits a little, because a thread of a node that has just stopped may still hold a view.
fn take_lock(dir: &Path) -> io::Result<File> {
    let file = File::options().append(true).create(true).open(dir.join("lock"))?;
    for _ in 0..30 {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => worker::sleep(Duration::from_millis(10)),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::Error::new(io::ErrorKind::WouldBlock, "the database is locked by another process"))
}

/// lsm-tree does not verify its manifest, and deletes all files that are not listed there.
fn check_manifest(tree: &Path) -> io::Result<()> {
    let has_files = |dir| fs::read_dir(tree.join(dir)).is_ok_and(|mut it| it.next().is_some());
    let is_intact = match fs::read(tree.join(CURRENT_VERSION_FILE)) {
        // The manifest's number, and its checksum.
        Ok(current) => match current.split_first_chunk() {
            Some((number, checksum)) => {
                let manifest = fs::read(tree.join(format!("v{}", u64::from_le_bytes(*number))))?;
                checksum.starts_with(&xxhash_rust::xxh3::xxh3_128(&manifest).to_le_bytes())
            }
            None => false,
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            !has_files(TABLES_FOLDER) && !has_files(BLOBS_FOLDER)
        }
        Err(error) => return Err(error),
    };
    if is_intact {
        return Ok(());
    }
    let text = format!(
        "the state database's list of tables is missing or damaged; {}",
        crate::advice::REPLACE
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

fn last_flushed(tree: &AnyTree) -> io::Result<Option<u64>> {
    let value = tree.get(FLUSHED_KEY, SeqNo::MAX).map_err(from_tree)?;
    let number = value.map(|it| it.as_slice().try_into().map(u64::from_le_bytes));
    number.transpose().map_err(io::Error::other)
}

/// Replays the journals that follow batch `last` without a gap, and deletes the others.
fn replay(dir: &Path, mut last: u64) -> io::Result<Vec<Buffer>> {
    let mut buffers = Vec::new();
    for (first, path) in numbered_files(dir, wal::EXTENSION)? {
        let buffer = Buffer::new(last);
        if first == last + 1
            && let (wal, count @ 1..) = Wal::replay(path.clone(), first, &buffer.memtable)?
        {
            last += count;
            buffers.push(Buffer { last, journaled: last, wal: Some(Arc::new(wal)), ..buffer });
        } else {
            fs::remove_file(path)?;
        }
    }
    fsync_directory(dir)?;
    Ok(buffers)
}
