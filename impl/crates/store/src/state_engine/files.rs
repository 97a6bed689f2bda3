//! Opens fjall with our options, and does what its API has no call for: it discards the journal,
//! and verifies the lists of tables.

use super::mover::Mover;
use crate::space::{Disk, Reserve};
use fjall::{
    Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, compaction::Leveled,
    config::PartitioningPolicy,
};
use roadstead_base::memory::Databases;
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A directory of its own, because a migration builds it beside the files of an earlier format.
pub(super) const DATABASE: &str = "fjall";
const KEYSPACE: &str = "state";

/// Tables and blob files that stay open. Others are opened when a read misses the cache.
const CACHED_FILES: usize = 128;
/// The journal, the lock, directories, and the files of a flush and of compactions.
const PASSING_FILES: usize = 96;
/// The most files that the state database has open.
pub const FILES_MAX: usize = CACHED_FILES + PASSING_FILES;

/// Values of this size or more go to blob files, which compactions do not copy.
pub(super) const BLOB_BYTES: u32 = 1 << 10;
/// Every fourth flush rewrites four tables, so larger ones would make syncs expensive.
const TABLE_BYTES: u64 = 8 << 20;

/// Whether fjall flushes and compacts.
#[derive(Clone, Copy)]
pub(super) enum Workers {
    None = 0,
    /// The first only flushes, and spins while a compaction finds all others busy.
    Running = 4,
}

pub(super) struct Files {
    pub(super) dir: PathBuf,
    pub(super) state: Keyspace,
    pub(super) database: Database,
    /// fjall rewrites one of so many stale blob files in a merge, and none of fewer.
    pub(super) stale_files_min: u64,
}

impl Files {
    pub(super) fn open(dir: &Path, sizes: Databases, workers: Workers) -> fjall::Result<Self> {
        let path = dir.join(DATABASE);
        let is_new = !path.try_exists()?;
        if !is_new {
            prepare(&path)?;
            discard_journals(dir)?;
        }
        let database = Database::builder(path)
            .cache_size(sizes.state_cache)
            // Only the writer may seal a memtable.
            .max_journaling_size(u64::MAX)
            .max_cached_files(Some(CACHED_FILES))
            .worker_threads_unchecked(workers as usize)
            .with_compaction_filter_factories(Arc::new(|_| Some(Arc::new(Mover))))
            .open()?;
        // An empty one in its place would pass for groups without data.
        if !is_new && !database.keyspace_exists(KEYSPACE) {
            return Err(damaged("keyspace").into());
        }
        let disk = Disk::of(dir)?;
        let state = database.keyspace(KEYSPACE, || options(disk))?;
        if is_new {
            discard_journals(dir)?;
            state.path().ancestors().take(4).try_for_each(|it| File::open(it)?.sync_all())?;
        }
        Ok(Self { dir: dir.into(), state, database, stale_files_min: stale_files_min(disk) })
    }
}

/// Refuses a database that fjall would misread, and restores the files and directories that may be
/// empty, which a copy can leave out.
fn prepare(path: &Path) -> io::Result<()> {
    // Without this file, fjall would create a new database over the old one.
    fs::metadata(path.join("version"))?;
    for tree in fs::read_dir(path.join("keyspaces"))? {
        let tree = tree?.path();
        check_manifest(&tree)?;
        // Without the directory, fjall would not notice that its files are missing. The first
        // tree is fjall's own and has none, and the disk may be full.
        if !tree.ends_with("0") {
            fs::create_dir_all(tree.join("blobs"))?;
        }
    }
    let create = |name| File::options().append(true).create(true).open(path.join(name));
    if numbered_files(path, "jnl")?.is_empty() {
        // Without a journal, fjall would restart its sequence numbers, which hides all data.
        create("0.jnl")?;
    }
    create("lock").map(drop)
}

fn default_reserve(disk: Disk) -> u64 {
    Reserve::choose(None, disk).map_or(0, Reserve::bytes)
}

/// Any compaction may rewrite that share of the blob files, which must fit into the reserve.
fn stale_files_min(disk: Disk) -> u64 {
    (2 * disk.total).div_ceil(default_reserve(disk).max(1)).max(1)
}

/// fjall stores them when it creates the keyspace, and ignores later ones.
fn options(disk: Disk) -> KeyspaceCreateOptions {
    let blobs = KvSeparationOptions::default()
        .separation_threshold(BLOB_BYTES)
        .file_target_size((default_reserve(disk) / 16).max(1 << 20))
        // Low enough for the data of one among many tenants.
        .staleness_threshold(0.05)
        .age_cutoff(1.0 / stale_files_min(disk) as f32);
    KeyspaceCreateOptions::default()
        // The writer seals memtables itself, at a size that each start chooses.
        .max_memtable_size(u64::MAX)
        .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES)))
        // Only the filters of new tables stay in memory. Others must be cheap to load again.
        .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
        .with_kv_separation(Some(blobs))
}

/// fjall cannot do without a journal, and reads it only when it opens. It would refuse one that a
/// power cut has torn, skip over a damaged one, and keep 64 MB of deleted values in it.
pub(super) fn discard_journals(dir: &Path) -> io::Result<()> {
    for (_, path) in numbered_files(&dir.join(DATABASE), "jnl")? {
        match File::options().write(true).open(path) {
            // fjall has just deleted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            file => file?.set_len(0)?,
        }
    }
    Ok(())
}

/// fjall does not verify a tree's list of tables, and deletes all files that are not listed there.
pub(crate) fn check_manifest(tree: &Path) -> io::Result<()> {
    let has_files = |dir| fs::read_dir(tree.join(dir)).is_ok_and(|mut it| it.next().is_some());
    let is_intact = match fs::read(tree.join("current")) {
        // The manifest's number, and its checksum.
        Ok(current) => current.split_first_chunk().is_some_and(|(number, checksum)| {
            fs::read(tree.join(format!("v{}", u64::from_le_bytes(*number)))).is_ok_and(|manifest| {
                checksum.starts_with(&xxhash_rust::xxh3::xxh3_128(&manifest).to_le_bytes())
            })
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            !has_files("tables") && !has_files("blobs")
        }
        Err(error) => return Err(error),
    };
    if is_intact { Ok(()) } else { Err(damaged("list of tables")) }
}

fn damaged(part: &str) -> io::Error {
    let advice = crate::advice::REPLACE;
    let text = format!("the state database's {part} is missing or damaged; {advice}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// The files in `dir` that are named by a number and this extension, in ascending order.
pub(crate) fn numbered_files(dir: &Path, extension: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().unwrap_or_default() == extension
            && let Some(number) = path.file_stem().and_then(|it| it.to_str()?.parse().ok())
        {
            files.push((number, path));
        }
    }
    files.sort_unstable();
    Ok(files)
}
