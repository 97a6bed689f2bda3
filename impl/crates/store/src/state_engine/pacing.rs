//! Spreads the disk writes of flushes and compactions over their duration.
//!
//! lsm-tree syncs a file only when it is complete. The log's next fsync would then queue behind tens
//! of megabytes, so the growing files are synced in small steps.

use super::{FLUSHED_KEY, background::NEW_RUNS_MAX, lock, view::Layers, wal::numbered_files};
use bytes::Bytes;
use lsm_tree::{
    compaction::{CompactionFilter, Factory, ItemAccessor, Verdict, filter::Context},
    file::{BLOBS_FOLDER, TABLES_FOLDER, fsync_directory},
};
use std::{
    collections::VecDeque,
    fs::File,
    io,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// A few milliseconds of a disk's time.
const STEP_BYTES: usize = 1 << 20;
/// A rough size of a compressed key and its overhead.
const KEY_BYTES: usize = 24;
/// The directories are listed again after this many steps.
const STEPS_PER_LISTING: usize = 4;
/// Per directory: one of a flush, and one of a compaction.
const GROWING_FILES: usize = 2;

/// State for the code that runs inside the tree's flushes and compactions.
pub(super) struct Hooks {
    tree: PathBuf,
    /// Pacing costs throughput, so it stops before commits would have to wait.
    is_behind: AtomicBool,
    /// Sorted keys whose values the next compaction moves to new blob files.
    pub(super) moved: Mutex<VecDeque<Bytes>>,
}

impl Hooks {
    pub(super) fn new(tree: PathBuf) -> Self {
        Self { tree, is_behind: AtomicBool::new(false), moved: Mutex::default() }
    }

    pub(super) fn set_backlog(&self, layers: &Layers) {
        let is_behind = layers.sealed.len() > 1 || layers.tables.new_runs > NEW_RUNS_MAX / 2;
        self.is_behind.store(is_behind, Relaxed);
    }

    /// lsm-tree does not do this before it refers to a new blob file.
    pub(super) fn sync_blob_directory(&self) -> io::Result<()> {
        fsync_directory(&self.tree.join(BLOBS_FOLDER))
    }
}

pub(super) struct Pacer {
    hooks: Arc<Hooks>,
    bytes: usize,
    steps: usize,
    /// The newest files, each with its size when it was last synced or first seen.
    files: Vec<(PathBuf, u64)>,
}

impl Pacer {
    pub(super) const fn new(hooks: Arc<Hooks>) -> Self {
        Self { hooks, bytes: 0, steps: 0, files: Vec::new() }
    }

    /// Counts an item that is about to be written.
    pub(super) fn step(&mut self, value_bytes: usize) -> io::Result<()> {
        if self.bytes >= STEP_BYTES && !self.hooks.is_behind.load(Relaxed) {
            if self.steps.is_multiple_of(STEPS_PER_LISTING) {
                self.list();
            }
            (self.bytes, self.steps) = (0, self.steps + 1);
            self.sync()?;
        }
        self.bytes += KEY_BYTES + value_bytes;
        Ok(())
    }

    /// The tree does not tell which files it is writing, but numbers them in order.
    fn list(&mut self) {
        let known = std::mem::take(&mut self.files);
        for dir in [TABLES_FOLDER, BLOBS_FOLDER] {
            let all = numbered_files(&self.hooks.tree.join(dir), "").unwrap_or_default();
            for (_, path) in all.into_iter().rev().take(GROWING_FILES) {
                let size = known.iter().find(|it| it.0 == path).map(|it| it.1);
                let size = size.unwrap_or_else(|| path.metadata().map_or(0, |it| it.len()));
                self.files.push((path, size));
            }
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        for (path, synced) in &mut self.files {
            // A file may have been deleted since.
            if let Ok(size) = path.metadata().map(|it| it.len())
                && size >= *synced + STEP_BYTES as u64 / 2
                && let Ok(file) = File::open(path)
            {
                file.sync_data()?;
                *synced = size;
            }
        }
        Ok(())
    }
}

/// Gives each compaction a [`Filter`].
pub(super) struct Filters(pub(super) Arc<Hooks>);

impl Factory for Filters {
    fn name(&self) -> &str {
        "pacing"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let moved = std::mem::take(&mut *lock(&self.0.moved));
        Box::new(Filter { pacer: Pacer::new(Arc::clone(&self.0)), moved, has_moved: false })
    }
}

/// Paces a compaction, and moves blobs. It changes no value.
struct Filter {
    pacer: Pacer,
    moved: VecDeque<Bytes>,
    has_moved: bool,
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        let key = item.key().as_slice();
        while self.moved.pop_front_if(|it| it[..] < *key).is_some() {}
        if self.moved.front().is_some_and(|it| it == key) {
            let value = item.value()?;
            self.pacer.step(value.len())?;
            self.has_moved = true;
            return Ok(Verdict::ReplaceValue(value));
        }
        // This is the last key, and `finish` could not report an error.
        if self.has_moved && key == FLUSHED_KEY {
            self.pacer.hooks.sync_blob_directory()?;
        }
        self.pacer.step(if item.is_indirection() { 0 } else { item.value()?.len() })?;
        Ok(Verdict::Keep)
    }
}

#[cfg(test)]
mod tests;
