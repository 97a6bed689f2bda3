//! Keeps the records that accompany a group's data out of the memtable: its applied entry and its
//! sessions. Each batch overwrites them, and with many groups they outnumber the data.
//!
//! They must be written before a memtable is sealed, or a crash would leave data without them.

use crate::{overlay::Changes, prefix::Purpose};
use bytes::Bytes;
use roadstead_env::engine::Space;
use std::ops::Range;

/// More are written early. This bounds their memory, and the copy that a snapshot may cause.
pub(super) const BYTES_MAX: i64 = if cfg!(test) { 8 << 10 } else { 1 << 20 };
/// What a record takes besides its key and value.
const OVERHEAD: usize = 128;
pub(super) const RECORD: u8 = Purpose::StateApplied as u8;

pub(super) fn contains(key: &[u8]) -> bool {
    key.first() == Some(&RECORD)
}

pub(super) fn overlaps(range: &Range<&[u8]>) -> bool {
    range.start < &[RECORD + 1][..] && range.end > &[RECORD][..]
}

/// Adds a record, and returns by how much the size of all has changed. It copies the record,
/// because a slice would keep its whole buffer in memory.
pub(super) fn add(all: &mut Changes, key: &[u8], value: Option<&[u8]>) -> i64 {
    let size = |value: Option<&[u8]>| (key.len() + value.map_or(0, <[u8]>::len) + OVERHEAD) as i64;
    let old = all.insert((Space::State, key.to_vec().into()), value.map(Bytes::copy_from_slice));
    size(value) - old.map_or(0, |it| size(it.as_deref()))
}
