//! Frees the disk space and the memory of deleted data.
//!
//! fjall's own compactions do so only when much new data comes. Here, a scan of the keys measures
//! what is live. If enough is not, all tables are merged. The first merge finds the dead blobs, and
//! the second drops the files that have no others. The remaining blobs are then moved to new files:
//! all of them if they fit, or else a few files in each further merge.

use super::{
    files::BLOB_BYTES,
    mover::{move_blobs, move_some},
    writer::Writer,
};
use roadstead_env::{
    Instant,
    engine::{Batch, Change},
    random,
};
use std::time::Duration;

/// The time between two measurements of live data that did not fit on the disk.
const MEASURE_EVERY: Duration = Duration::from_secs(300);
/// What an item takes in a table besides its key and value, including index and filter.
const ITEM_OVERHEAD: usize = 16;
/// What a blob takes in its file besides its key and value.
const BLOB_OVERHEAD: usize = 40;
/// A smaller database is not worth a rewrite.
const WORTHWHILE_BYTES: u64 = 4 << 20;
/// Bytes per second above which the database is busy.
const QUIET_RATE: f64 = (1 << 20) as f64;
/// A busy database is rewritten only to free this much, or as much as the disk can spare.
const BUSY_FREED_BYTES: u64 = 128 << 20;
/// The pause after a measurement and its rewrite, in multiples of their duration.
const PAUSE_TIMES: u32 = 50;
/// How many looks in a row a busy database may skip.
const POSTPONED_MAX: u32 = 30;
/// Each sync may create a blob file. They are merged when there are so many more than one per MiB.
const SMALL_FILES_MAX: u64 = 1_000;
/// How many merges in a row may move a few blob files each.
const MERGES_MAX: usize = 32;
/// A file is stale once one of so many of its blobs has moved.
const STALE_ONE_OF: u64 = 16;
/// The second time is for the newest files, which the first leaves.
const STALINGS_MAX: u32 = 2;
/// The blobs that one merge moves. No other compaction runs meanwhile, so commits would stall behind
/// a long one.
const MOVED_BYTES: u64 = if cfg!(test) { 128 << 10 } else { 256 << 20 };

// The blobs are moved if the dead ones are this percentage of the live ones. Unasked, that at most
// doubles the writes.
const DEAD_UNASKED: u64 = 100;
const DEAD_ON_REQUEST: u64 = 5;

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
    /// Bytes that were written since replaced files were last released here.
    unreleased: u64,
    pause_until: Instant,
    postponed: u32,
    /// The most bytes that were seen since the database last shrank.
    largest: u64,
    /// When the live data last did not fit on the disk.
    did_not_fit: Option<Instant>,
    /// How often all blob files may still be made stale, until there are new deletions.
    stalings_left: u32,
}

impl Default for Upkeep {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            looked: now,
            // Something may have been deleted before the start.
            unmeasured: Written { deletions: 1, ..Written::default() },
            unreleased: 0,
            pause_until: now,
            postponed: 0,
            largest: 0,
            did_not_fit: None,
            stalings_left: STALINGS_MAX,
        }
    }
}

impl Upkeep {
    /// See [`Engine::tidy`](roadstead_env::engine::Engine::tidy).
    pub(super) fn tidy(&mut self, writer: &Writer, spare: u64) -> fjall::Result<Option<u64>> {
        let (written, before) = (self.count(writer), writer.bytes());
        let elapsed = std::mem::replace(&mut self.looked, Instant::now()).elapsed();
        let is_busy = written.bytes as f64 > QUIET_RATE * elapsed.as_secs_f64();
        // Values that were moved during a mass deletion would be deleted a moment later. And
        // without chance, all members would start at once.
        let is_bad_time = || written.deletions > written.puts || random::seed().is_multiple_of(2);
        let postpones = is_busy && spare > before && is_bad_time();
        self.postponed = if postpones { (self.postponed + 1) % POSTPONED_MAX } else { 0 };
        if before >= WORTHWHILE_BYTES.max(freed_min(is_busy, spare))
            && self.postponed == 0
            && self.is_measure_due(writer.files.state.approximate_len() as u64, before)
        {
            self.collect(writer, spare, is_busy)?;
        }
        // Further writes would do the same.
        if written.bytes == 0
            && self.unreleased >= WORTHWHILE_BYTES
            && writer.files.database.active_compactions() == 0
        {
            writer.sync().and_then(|()| writer.release())?;
            self.unreleased = 0;
        }
        self.largest = self.largest.max(writer.take_peak_bytes());
        let after = writer.bytes();
        Ok((!is_busy && self.has_shrunk(after)).then_some(after))
    }

    fn collect(&mut self, writer: &Writer, spare: u64, is_busy: bool) -> fjall::Result<()> {
        let (begun, stored) = (Instant::now(), writer.bytes());
        let live = Live::measure(writer)?;
        let dead = stored.saturating_sub(live.inline + live.blobs);
        let is_worthwhile = dead
            >= (live.inline * DEAD_UNASKED / 100).max(stored / 5).max(freed_min(is_busy, spare));
        if (is_worthwhile || live.is_scattered(writer)) && live.inline <= spare {
            live.rewrite(writer, DEAD_UNASKED, spare, &mut 0)?;
        }
        // What a busy database tolerates is measured again when it has become quiet.
        self.unmeasured = Written { deletions: is_busy.into(), ..Written::default() };
        self.pause_until = Instant::now() + begun.elapsed() * PAUSE_TIMES;
        Ok(())
    }

    /// See [`Engine::reclaim`](roadstead_env::engine::Engine::reclaim).
    pub(super) fn reclaim(&mut self, writer: &Writer, spare: u64) -> fjall::Result<()> {
        self.count(writer);
        writer.sync().and_then(|()| writer.release())?;
        // Measuring may read all of a large database.
        if self.did_not_fit.is_some_and(|at| at.elapsed() < MEASURE_EVERY)
            && self.unmeasured.deletions == 0
            && writer.bytes() > spare
        {
            return Ok(());
        }
        let live = Live::measure(writer)?;
        self.unmeasured = Written::default();
        self.did_not_fit = (live.inline > spare).then(Instant::now);
        if live.inline <= spare && writer.bytes() > live.inline + live.blobs {
            live.rewrite(writer, DEAD_ON_REQUEST, spare, &mut self.stalings_left)?;
        }
        Ok(())
    }

    /// See [`Engine::erase`](roadstead_env::engine::Engine::erase).
    pub(super) fn erase(&mut self, writer: &Writer, spare: u64) -> fjall::Result<bool> {
        // Earlier readers keep the deleted data, and those during the rewrite keep the replaced files.
        if !writer.outlast_readers()? {
            return Ok(false);
        }
        self.count(writer);
        let live = Live::measure(writer)?;
        Ok(live.inline <= spare
            && live.rewrite(writer, 0, spare, &mut self.stalings_left)?
            && writer.outlast_readers()?)
    }

    /// Counts what was written since the last call.
    fn count(&mut self, writer: &Writer) -> Written {
        let written = writer.take_written();
        self.unmeasured.bytes += written.bytes;
        self.unmeasured.deletions += written.deletions;
        self.unreleased += written.bytes;
        if written.deletions > 0 {
            self.stalings_left = STALINGS_MAX;
        }
        self.largest = self.largest.max(writer.bytes());
        written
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

fn freed_min(is_busy: bool, spare: u64) -> u64 {
    if is_busy { BUSY_FREED_BYTES.min(spare) } else { 0 }
}

/// What the live data would take in new files.
#[derive(Default)]
struct Live {
    inline: u64,
    blobs: u64,
}

impl Live {
    fn measure(writer: &Writer) -> fjall::Result<Self> {
        let mut live = Self::default();
        for sizes in writer.view().into_sizes() {
            let (key, value) = sizes?;
            live.inline += (key + ITEM_OVERHEAD) as u64;
            if value < BLOB_BYTES {
                live.inline += u64::from(value);
            } else {
                live.blobs += u64::from(value) + (key + BLOB_OVERHEAD) as u64;
            }
        }
        Ok(live)
    }

    fn is_scattered(&self, writer: &Writer) -> bool {
        writer.files.state.blob_file_count() as u64 > SMALL_FILES_MAX + (self.blobs >> 20)
    }

    /// The tables must fit into `spare` bytes. Returns whether no dead blob is left.
    fn rewrite(
        &self,
        writer: &Writer,
        dead_percent: u64,
        spare: u64,
        stalings_left: &mut u32,
    ) -> fjall::Result<bool> {
        // Returns the bytes of dead blobs.
        let merge = || {
            // Whoever drops a replaced file last deletes it. That takes seconds for gigabytes, and
            // fjall would do it under a lock that reads and commits need.
            let _replaced = writer.view().into_files();
            writer.files.state.major_compact().and_then(|()| writer.release())?;
            fjall::Result::Ok(writer.files.state.fragmented_blob_bytes())
        };
        writer.release()?;
        let mut dead = merge()?;
        if dead > 0 {
            dead = merge()?;
        }
        if dead <= self.blobs * dead_percent / 100 && !self.is_scattered(writer) {
            return Ok(dead == 0);
        }
        if self.inline + self.blobs <= spare {
            // Each merge rewrites all tables, which is to be the smaller part of its work.
            let moved = move_blobs(self.blobs, self.inline.max(MOVED_BYTES), || merge().map(drop));
            return moved.and_then(|()| merge()).map(|_| true);
        }
        for _ in 0..MERGES_MAX {
            if std::mem::replace(&mut dead, merge()?) > dead {
                continue;
            }
            if *stalings_left == 0 || !self.gains_from_staling(writer, dead, spare) {
                break;
            }
            *stalings_left -= 1;
            dead = move_some(STALE_ONE_OF, merge)?;
        }
        Ok(dead == 0)
    }

    /// fjall leaves the newest stale files alone, even if they have all the dead blobs. If every file
    /// is stale, it rewrites those, and leaves files with few dead blobs instead.
    fn gains_from_staling(&self, writer: &Writer, dead: u64, spare: u64) -> bool {
        let (files, left) =
            (writer.files.state.blob_file_count() as u64, writer.files.stale_files_min);
        let moved = self.blobs / STALE_ONE_OF;
        files >= 2 * left && self.inline + moved <= spare && dead > 2 * (moved / files) * left
    }
}

#[cfg(test)]
mod tests;
