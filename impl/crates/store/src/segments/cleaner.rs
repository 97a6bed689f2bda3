//! Frees disk space: copies the live values of the oldest segment to the newest, and then deletes
//! or recycles its file.
//!
//! Segments are retired strictly in order. A deletion thus outlives every value that it hides, and
//! never has to be copied.

use super::{
    Shared, directory,
    index::{Index, Key, Location, Usage},
    layout::Operation,
};
use roadstead_env::{
    fs::{self, Mode},
    worker,
};
use std::{io, ops::ControlFlow, sync::atomic::Ordering::Relaxed, time::Duration};

/// Enough for what a busy group frees with one compaction.
const SPARES_MAX: usize = 8;
/// Files are recycled only while the disk has room for this many segments.
const PLENTY_SEGMENTS: u64 = 128;
/// The most keys that are examined while commits wait for the index.
const WALK_KEYS_MAX: usize = if cfg!(test) { 16 } else { 32_768 };
/// Lets a waiting commit take the index, whose mutex is not fair.
const WALK_PAUSE: Duration = Duration::from_micros(50);
/// Covers a new segment, frames and padding. A copy of this size needs no allowance.
const MARGIN_BYTES: u64 = 64 << 10;

/// How much copying the freed space is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// The node is busy, and most live entries will soon be compacted anyway.
    KeepUp,
    /// The node is nearly idle.
    Shrink,
    /// The disk is nearly full, or an operator has asked.
    Reclaim,
    /// No deleted value may stay in a file.
    Erase,
}

pub(super) struct Cleaner {
    /// The first segment that has been neither deleted nor offered for recycling.
    kept: u32,
    /// `Shared::committed_bytes` and the size of all segments after the previous `tidy`.
    tidied: (u64, u64),
}

impl Goal {
    /// Whether to clean the oldest segment. It may be full of live data, but in the way of garbage.
    fn is_due(self, index: &Index, segment_bytes: u64) -> bool {
        let (total, mut prefix) = (index.total(), Usage::default());
        if total.garbage() > total.live + 4 * segment_bytes {
            return true;
        }
        index.segments().iter().zip(1..).any(|(segment, count)| {
            prefix.written += segment.written;
            prefix.live += segment.live;
            let is_cheap = count < index.segments().len() && prefix.garbage() >= 7 * prefix.live;
            // The minimum exceeds the garbage that cleaning itself leaves.
            let frees = |bytes: u64| prefix.garbage() > bytes + 256;
            match self {
                Self::KeepUp => is_cheap,
                Self::Shrink => is_cheap || frees(prefix.live + segment_bytes / 8),
                Self::Reclaim => is_cheap || frees(prefix.live / 8 + segment_bytes / 256),
                Self::Erase => true,
            }
        })
    }
}

impl Cleaner {
    pub(super) const fn new(oldest: u32) -> Self {
        Self { kept: oldest, tidied: (0, 0) }
    }

    /// See `Engine::tidy`.
    pub(super) fn tidy(&mut self, shared: &Shared, allowance: u64) -> io::Result<Option<u64>> {
        let (committed, size_before) = (shared.committed_bytes.load(Relaxed), self.tidied.1);
        let is_busy = committed - self.tidied.0 > shared.segment_bytes() / 16;
        self.clean(shared, if is_busy { Goal::KeepUp } else { Goal::Shrink }, allowance)?;
        let size = shared.index().total().written;
        self.tidied = (committed, size);
        Ok((size <= size_before / 2).then_some(size))
    }

    /// See `Engine::erase`. Every file is replaced, since even a segment without garbage may be a
    /// recycled file that has old records after its end.
    pub(super) fn erase(&mut self, shared: &Shared, allowance: u64) -> io::Result<bool> {
        // First, so that all segments after `last` are new files.
        remove_spares(shared)?;
        let last = shared.index().newest();
        self.clean(shared, Goal::Erase, allowance)?;
        Ok(directory::numbers(shared.directory.path())?.iter().all(|it| *it > last))
    }

    /// Passes over the segments at most once, and uses at most `allowance` more bytes meanwhile.
    pub(super) fn clean(&mut self, shared: &Shared, goal: Goal, allowance: u64) -> io::Result<()> {
        if goal != Goal::KeepUp {
            remove_spares(shared)?;
            shared.writer.lock().shrink(shared)?;
        }
        let (last, mut allowance) = (shared.index().newest(), allowance.max(MARGIN_BYTES));
        while !shared.is_closing.load(Relaxed) {
            self.dispose(shared, goal)?;
            let index = shared.index();
            let (oldest, usage) = (index.oldest(), index.segments()[0]);
            if oldest > last || !goal.is_due(&index, shared.segment_bytes()) {
                break;
            }
            drop(index);
            // Running out of space would stop the node.
            if usage.live > allowance || 2 * usage.live + MARGIN_BYTES > shared.directory.space().0
            {
                break;
            }
            retire(shared, oldest)?;
            allowance = allowance.saturating_add(usage.garbage());
        }
        Ok(())
    }

    /// Deletes or recycles the retired segments that no view can see.
    fn dispose(&mut self, shared: &Shared, goal: Goal) -> io::Result<()> {
        let (directory, visible) = (&shared.directory, shared.index().oldest_visible());
        for number in self.kept..visible {
            directory.close(number);
            if goal == Goal::KeepUp
                && directory.space().0 >= PLENTY_SEGMENTS * shared.segment_bytes()
                && shared.writer.lock().spares.len() < SPARES_MAX
                && let Ok(file) = fs::open(directory.segment(number), Mode::Read)
            {
                // Large writes leave large pages in the cache, which small writes would dirty whole.
                file.evict();
                shared.writer.lock().spares.push(number);
            } else {
                directory.remove(number)?;
            }
            self.kept = number + 1;
        }
        Ok(())
    }
}

fn remove_spares(shared: &Shared) -> io::Result<()> {
    let spares = std::mem::take(&mut shared.writer.lock().spares);
    spares.into_iter().try_for_each(|it| shared.directory.remove(it))
}

/// Empties the oldest segment in steps, between which commits proceed.
fn retire(shared: &Shared, segment: u32) -> io::Result<()> {
    let mut writer = shared.writer.lock();
    if writer.segment() == segment {
        writer.rotate(shared)?;
    }
    drop(writer);
    let (mut next, mut committed) = (Some(Key::FIRST), shared.committed_bytes.load(Relaxed));
    while shared.index().oldest() == segment && !shared.is_closing.load(Relaxed) {
        // Steps grow with the commits between them, or large commits would outrun the cleaner.
        let before = std::mem::replace(&mut committed, shared.committed_bytes.load(Relaxed));
        let most = shared.segment_bytes();
        let live =
            find(shared, segment, &mut next, (2 * (committed - before)).clamp(most / 16, most));
        // Once nothing is left, the empty record retires the segment.
        copy(shared, &live)?;
    }
    Ok(())
}

/// Collects about `bytes` of the oldest segment's live values, and advances `next` past them.
fn find(shared: &Shared, segment: u32, next: &mut Option<Key>, bytes: u64) -> Vec<(Key, Location)> {
    let (mut found, mut room) = (Vec::new(), bytes.min(shared.index().segments()[0].live));
    while let Some(from) = next.take_if(|_| room > 0) {
        let (index, mut examined) = (shared.index(), 0);
        if index.oldest_needed() > segment {
            break;
        }
        let walked = index.walk(&from, |key, at| {
            if room == 0 || examined == WALK_KEYS_MAX {
                return ControlFlow::Break(key);
            }
            examined += 1;
            if at.segment == segment {
                room = room.saturating_sub(at.put_bytes(key.bytes(&mut [0; 16]).1));
                found.push((key, at));
            }
            ControlFlow::Continue(())
        });
        drop(index);
        *next = walked.break_value();
        if examined == WALK_KEYS_MAX {
            worker::sleep(WALK_PAUSE);
        }
    }
    found
}

pub(super) fn copy(shared: &Shared, live: &[(Key, Location)]) -> io::Result<()> {
    let read = live.iter().map(|(key, at)| Ok((key, *at, shared.directory.read(*at)?, [0; 16])));
    let mut values = read.collect::<io::Result<Vec<_>>>()?;
    let mut writer = shared.writer.lock();
    // A commit may have replaced or deleted a key since it was found. None can from here on.
    let index = shared.index();
    values.retain(|(key, at, ..)| index.get(key) == Some(*at));
    drop(index);
    let puts = values.iter_mut().map(|(key, _, value, buffer)| {
        let (space, key) = key.bytes(buffer);
        Operation { space, key, value: Some(value) }
    });
    writer.append(shared, puts).map(drop)
}

#[cfg(test)]
mod tests;
