//! Keeps the records that accompany a group's data out of the memtable: its applied entry and its
//! sessions. Each batch overwrites them, and with many groups they outnumber the data.
//!
//! They must be written before a memtable is sealed, or a crash would leave data without them.

use crate::{overlay::Covered, prefix::Purpose};
use bytes::Bytes;
use roadstead_env::engine::Change;
use std::{collections::btree_map::Entry, ops::Range, sync::Arc};

/// More are written early. This bounds their memory, and the copy that a snapshot may cause.
pub(super) const BYTES_MAX: u64 = if cfg!(test) { 8 << 10 } else { 1 << 20 };
/// What a record takes besides its key and value.
const OVERHEAD: usize = 128;
const PURPOSE: u8 = Purpose::StateApplied as u8;

pub(super) fn contains(key: &[u8]) -> bool {
    key.first() == Some(&PURPOSE)
}

pub(super) fn overlaps(range: &Range<&[u8]>) -> bool {
    range.start < &[PURPOSE + 1][..] && range.end > &[PURPOSE][..]
}

/// Adds the records to `view`, and their size to `bytes`. It copies them, because a slice would
/// keep its whole buffer in memory.
pub(super) fn add<R>(view: &mut Covered<R>, bytes: &mut u64, records: Vec<Change>) {
    let size = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len) as u64;
    for record in records {
        let (space, key, value) = match record {
            Change::Put(space, key, value) => (space, key, Some(Bytes::copy_from_slice(&value))),
            Change::Delete(space, key) => (space, key, None),
        };
        *bytes += size(&value);
        match Arc::make_mut(&mut view.changes).entry((space, Bytes::copy_from_slice(&key))) {
            Entry::Occupied(mut old) => *bytes -= size(&old.insert(value)),
            Entry::Vacant(new) => {
                *bytes += (key.len() + OVERHEAD) as u64;
                new.insert(value);
            }
        }
    }
}
