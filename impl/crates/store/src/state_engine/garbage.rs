//! Frees the disk space and the memory of deleted data.
//!
//! Ordinary compactions do so only when much new data comes, and never rewrite a blob file. Here, a
//! scan of the keys measures what is live. If enough is not, one compaction of all tables moves the
//! live values out of the emptiest blob files, and a second one drops those files.

use super::{
    Shared, lock,
    tables::{Items, Pointer, Stored, Tables},
    view::ALL_KEYS,
};
use bytes::Bytes;
use lsm_tree::AbstractTree;
use roadstead_base::{
    engine::{Batch, Change},
    env::{Instant, random},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    time::Duration,
};

/// The time between two measurements of live data that did not fit on the disk.
const MEASURE_EVERY: Duration = Duration::from_secs(300);
/// What an item takes in a table besides its key and value, including index and filter.
const ITEM_OVERHEAD: usize = 16;
/// A smaller database is not worth a rewrite.
const WORTHWHILE_BYTES: u64 = 4 << 20;
/// Bytes per second above which the database is busy.
const QUIET_RATE: f64 = (1 << 20) as f64;
/// A busy database is rewritten only to free at least this much.
const BUSY_FREED_BYTES: u64 = 128 << 20;
/// The pause after a measurement, in multiples of its duration.
const PAUSE_TIMES: u32 = 50;
/// How many looks in a row a busy database may skip.
const POSTPONED_MAX: u32 = 30;
/// The blobs that one compaction moves: enough to pay for rewriting the tables, within these bounds.
/// Their keys are held in memory, and other compactions wait.
const MOVED_BYTES_MIN: u64 = 128 << 20;
const MOVED_BYTES_MAX: u64 = 1 << 30;

// A blob file is rewritten if at most this percentage of it is live. Under load, waiting lets more
// of it die, and bounds the extra writes at half of the original ones.
const LIVE_WHEN_BUSY: u64 = 33;
const LIVE_WHEN_QUIET: u64 = 50;
const LIVE_ON_REQUEST: u64 = 90;

/// What was committed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Written {
    pub(super) bytes: u64,
    puts: u64,
    deletions: u64,
}

impl Written {
    /// Counts a batch, and returns its bytes.
    pub(super) fn add(&mut self, batch: &Batch) -> u64 {
        let before = self.bytes;
        for change in &batch.changes {
            let (count, bytes) = match change {
                Change::Put(_, key, value) => (&mut self.puts, key.len() + value.len()),
                Change::Delete(_, key) => (&mut self.deletions, key.len()),
            };
            *count += 1;
            self.bytes += (bytes + ITEM_OVERHEAD) as u64;
        }
        self.bytes - before
    }
}

/// Decides when to measure and to rewrite.
#[derive(Debug)]
pub(super) struct Upkeep {
    looked: Instant,
    /// Since the live data was measured.
    unmeasured: Written,
    pause_until: Instant,
    postponed: u32,
    /// The most bytes that were seen since the database last shrank.
    largest: u64,
    /// When the live data last did not fit on the disk.
    did_not_fit: Option<Instant>,
}

impl Default for Upkeep {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            looked: now,
            // Something may have been deleted before the start.
            unmeasured: Written { deletions: 1, ..Written::default() },
            pause_until: now,
            postponed: 0,
            largest: 0,
            did_not_fit: None,
        }
    }
}

impl Upkeep {
    /// See [`Engine::tidy`](roadstead_base::engine::Engine::tidy).
    pub(super) fn tidy(&mut self, shared: &Shared, spare: u64) -> io::Result<Option<u64>> {
        shared.start_writing();
        shared.release();
        let written = std::mem::take(&mut lock(&shared.writer).written);
        let is_busy = self.count(written) > QUIET_RATE;
        let layers = shared.layers();
        let (before, Tables { blob_bytes, table_bytes, .. }) = (layers.bytes(), &*layers.tables);
        // Under load, ordinary compactions take care of the tables.
        let may_gain = !is_busy || *blob_bytes > BUSY_FREED_BYTES.max(*table_bytes);
        drop(layers);
        // Values that were moved during a mass deletion would be deleted a moment later. And
        // without chance, all members would start at once.
        let is_bad_time = || written.deletions > written.puts || random::seed().is_multiple_of(2);
        let postpones = is_busy && spare > before && is_bad_time();
        self.postponed = if postpones { (self.postponed + 1) % POSTPONED_MAX } else { 0 };
        if before >= WORTHWHILE_BYTES
            && may_gain
            && self.postponed == 0
            && self.is_measure_due(shared.tree.approximate_len() as u64, before)
        {
            self.collect(shared, spare, is_busy)?;
        }
        let peak = std::mem::take(&mut lock(&shared.writer).peak_bytes);
        self.largest = self.largest.max(before).max(peak);
        let after = shared.layers().bytes();
        Ok((!is_busy && self.has_shrunk(after)).then_some(after))
    }

    fn collect(&mut self, shared: &Shared, spare: u64, is_busy: bool) -> io::Result<()> {
        let (begun, view) = (Instant::now(), shared.view());
        let (stored, tables) = (view.layers.bytes(), &view.layers.tables);
        let (live_max, freed_min) =
            if is_busy { (LIVE_WHEN_BUSY, BUSY_FREED_BYTES) } else { (LIVE_WHEN_QUIET, 0) };
        let plan = Plan::new(view.items(ALL_KEYS, false), tables, live_max, spare)?;
        let freed = (stored - tables.blob_bytes).saturating_sub(plan.inline) + plan.dead_blobs;
        drop(view);
        // What a busy database tolerates is measured again when it has become quiet.
        self.unmeasured = Written { deletions: is_busy.into(), ..Written::default() };
        self.pause_until = Instant::now() + begun.elapsed() * PAUSE_TIMES;
        let is_worthwhile = freed >= plan.written().max(stored / 5).max(freed_min);
        if is_worthwhile && plan.written() <= spare && shared.flush(spare)? {
            plan.run(shared)?;
        }
        Ok(())
    }

    /// See [`Engine::reclaim`](roadstead_base::engine::Engine::reclaim).
    pub(super) fn reclaim(&mut self, shared: &Shared, spare: u64) -> io::Result<()> {
        self.largest = self.largest.max(shared.layers().bytes());
        shared.flush(spare)?;
        shared.release();
        let (layers, tree) = (shared.layers(), &shared.tree);
        let tables = &layers.tables;
        // Measuring may read all of a large database.
        if tables.table_bytes > spare
            && self.did_not_fit.is_some_and(|at| at.elapsed() < MEASURE_EVERY)
        {
            return Ok(());
        }
        if tree.tombstone_count() == 0 && tree.stale_blob_bytes() <= tables.bytes() / 10 {
            return Ok(());
        }
        let plan = Plan::new(tables.range(ALL_KEYS, false), tables, LIVE_ON_REQUEST, spare)?;
        let fits = plan.inline.min(tables.table_bytes) <= spare;
        drop(layers);
        self.did_not_fit = (!fits).then(Instant::now);
        if fits { plan.run(shared) } else { Ok(()) }
    }

    /// Counts what was written since the last look, and returns its bytes per second.
    fn count(&mut self, written: Written) -> f64 {
        self.unmeasured.bytes += written.bytes;
        self.unmeasured.deletions += written.deletions;
        let elapsed = std::mem::replace(&mut self.looked, Instant::now()).elapsed();
        written.bytes as f64 / elapsed.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    /// Whether to measure a database of so many items and bytes. That reads all its tables: many
    /// deletions have paid for it, and a few, which may be of large values, wait for the pause.
    fn is_measure_due(&self, items: u64, bytes: u64) -> bool {
        let Written { bytes: written, deletions, .. } = self.unmeasured;
        let may_have_garbage = deletions > 0 || written > bytes / 4;
        deletions > items / 8 || (may_have_garbage && Instant::now() >= self.pause_until)
    }

    /// Whether the database has fallen to half or less. Sizes are compared across looks, since
    /// ordinary compactions drop dead data, too.
    fn has_shrunk(&mut self, bytes: u64) -> bool {
        let has_shrunk = self.largest >= WORTHWHILE_BYTES && bytes <= self.largest / 2;
        if has_shrunk {
            self.largest = bytes;
        }
        has_shrunk
    }
}

/// A rewrite of all tables and some blob files.
#[derive(Default)]
struct Plan {
    /// The estimated size of the new tables.
    inline: u64,
    /// The blob files to drop, each with its live bytes.
    files: Vec<(u64, u64)>,
    /// The dead bytes in those files.
    dead_blobs: u64,
}

impl Plan {
    /// Chooses the blob files that are at most `live_max` percent live, as far as their values fit
    /// into `spare` bytes beside the tables. It reads no blob.
    fn new(items: Items, tables: &Tables, live_max: u64, spare: u64) -> io::Result<Self> {
        let (mut plan, mut live) = (Self::default(), BTreeMap::<u64, u64>::new());
        for item in items {
            let (key, stored) = item?;
            if let Stored::Blob(pointer) = &stored {
                let pointer = Pointer::decode(&key, pointer)?;
                *live.entry(pointer.file).or_default() += pointer.bytes as u64;
            }
            if let Stored::Inline(value) | Stored::Blob(value) = stored {
                plan.inline += (key.len() + value.len() + ITEM_OVERHEAD) as u64;
            }
        }
        let mut files = Vec::new();
        for (id, file) in &tables.blobs {
            let (live, size) = (live.get(id).copied().unwrap_or(0), file.path().metadata()?.len());
            files.push(((100 * live).div_ceil(size.max(1)), *id, live, size));
        }
        files.sort_unstable();
        let mut room = spare.saturating_sub(plan.inline);
        for (percent, id, live, size) in files {
            if percent <= live_max && live <= room {
                room -= live;
                plan.dead_blobs += size - live;
                plan.files.push((id, live));
            }
        }
        Ok(plan)
    }

    fn written(&self) -> u64 {
        self.inline + self.files.iter().map(|(_, live)| live).sum::<u64>()
    }

    fn run(mut self, shared: &Shared) -> io::Result<()> {
        let bytes_max = (8 * self.inline).clamp(MOVED_BYTES_MIN, MOVED_BYTES_MAX);
        while !self.files.is_empty() {
            let (mut files, mut bytes) = (BTreeSet::new(), 0);
            while let Some((id, live)) = self.files.pop_if(|_| bytes < bytes_max) {
                files.extend((live > 0).then_some(id));
                bytes += live;
            }
            let keys = keys_in(&shared.layers().tables, &files)?;
            shared.compact_all(keys)?;
        }
        // A compaction drops only the blob files that an earlier one has found to be dead.
        shared.compact_all(VecDeque::new())
    }
}

/// The keys whose values are in these blob files.
fn keys_in(tables: &Tables, files: &BTreeSet<u64>) -> io::Result<VecDeque<Bytes>> {
    let mut keys = VecDeque::new();
    for item in tables.range(ALL_KEYS, false).take_while(|_| !files.is_empty()) {
        if let (key, Stored::Blob(pointer)) = item?
            && files.contains(&Pointer::decode(&key, &pointer)?.file)
        {
            // The original may keep a whole block alive.
            keys.push_back(Bytes::copy_from_slice(&key));
        }
    }
    Ok(keys)
}

#[cfg(test)]
mod tests;
