//! Moves live blobs to new files, with a compaction filter that replaces each with itself.

use super::files::BLOB_BYTES;
use fjall::{
    UserKey,
    compaction::filter::{
        CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
    },
};
use std::cell::RefCell;

/// The keys whose blobs one merge moves.
#[derive(Default)]
struct Slice {
    /// The last key that an earlier merge has moved.
    after: Option<UserKey>,
    /// The last key that this one has moved.
    last: Option<UserKey>,
    bytes_left: u64,
    /// How many blobs stay between two that move, and how many have stayed since the last.
    stride: u64,
    stayed: u64,
}

thread_local! {
    /// Per thread, so that the compactions of fjall's workers are not affected.
    static SLICE: RefCell<Option<Slice>> = const { RefCell::new(None) };
}

/// Moves all blobs in the order of their keys, about `slice_bytes` in each call of `merge`, which
/// compacts all tables on this thread. `bytes` is their total size.
pub(super) fn move_blobs(
    bytes: u64,
    slice_bytes: u64,
    mut merge: impl FnMut() -> fjall::Result<()>,
) -> fjall::Result<()> {
    let mut after = None;
    // The last merge takes the rest, so that new writes cannot prolong this forever.
    for bytes_left in (0..bytes / slice_bytes).map(|_| slice_bytes).chain([u64::MAX]) {
        SLICE.set(Some(Slice { after, bytes_left, ..Slice::default() }));
        let (merged, slice) = (merge(), SLICE.take().unwrap_or_default());
        merged?;
        after = slice.last.or(slice.after);
    }
    Ok(())
}

/// Moves one of so many blobs in a call of `merge`.
pub(super) fn move_some<T>(one_of: u64, merge: impl FnOnce() -> T) -> T {
    SLICE.set(Some(Slice { bytes_left: u64::MAX, stride: one_of - 1, ..Slice::default() }));
    (merge(), SLICE.take()).0
}

pub(super) struct Mover;

impl Factory for Mover {
    fn name(&self) -> &str {
        "mover"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Self)
    }
}

impl CompactionFilter for Mover {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        SLICE.with_borrow_mut(|slice| {
            let key = Some(item.key());
            // All versions of a key belong to one slice.
            let is_due = |it: &&mut Slice| {
                key > it.after.as_ref() && (it.bytes_left > 0 || key == it.last.as_ref())
            };
            let Some(slice) = slice.as_mut().filter(is_due) else { return Ok(Verdict::Keep) };
            let value = item.value()?;
            if value.len() < BLOB_BYTES as usize {
                return Ok(Verdict::Keep);
            }
            slice.stayed = if slice.stayed < slice.stride { slice.stayed + 1 } else { 0 };
            if slice.stayed > 0 {
                return Ok(Verdict::Keep);
            }
            slice.bytes_left = slice.bytes_left.saturating_sub(value.len() as u64);
            slice.last = key.cloned();
            Ok(Verdict::ReplaceValue(value))
        })
    }
}
