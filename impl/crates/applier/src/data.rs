//! One group's keys in the state database: its data and the record of the last applied entry, both
//! under a state epoch.

use crate::{arena::Arena, failure::Failure, ids::StateEpoch};
use bytes::Bytes;
use roadstead_base::state_machine::KEY_BYTES_MAX;
use roadstead_env::engine::{Batch, EngineError, Read, Space};
use roadstead_spec::{EntryId, Index, Term};
use roadstead_store::{
    prefix::{self, Local, Prefix},
    record,
};
use serde::Serialize;
use std::{mem::take, ops::ControlFlow};

/// Term u64, index u64, CRC-32 of both u32; big-endian.
const APPLIED_BYTES: usize = 20;

/// Encodes the records that accompany a group's data, without an allocation for each.
#[derive(Default)]
pub(super) struct Encoder {
    arena: Arena,
    buffer: Vec<u8>,
}

impl Encoder {
    /// Writes the record of the applied entry.
    pub(super) fn put_applied(
        &mut self,
        batch: &mut Batch,
        local: Local,
        epoch: StateEpoch,
        applied: EntryId,
    ) {
        let id = [applied.term.0, applied.index.0].map(u64::to_be_bytes);
        let crc = crc32fast::hash(id.as_flattened()).to_be_bytes();
        let key = self.key(prefix::state_applied(local, epoch.0), &[]);
        batch.put(Space::State, key, self.arena.concat(id.as_flattened(), &crc));
    }

    pub(super) fn key(&mut self, prefix: Prefix, name: &[u8]) -> Bytes {
        self.arena.concat(prefix.as_slice(), name)
    }

    // Here and below: numbers and bytes always encode.
    pub(super) fn encoded_key(&mut self, prefix: Prefix, name: &impl Serialize) -> Bytes {
        self.buffer.clear();
        self.buffer = postcard::to_extend(name, take(&mut self.buffer)).unwrap_or_default();
        self.arena.concat(prefix.as_slice(), &self.buffer)
    }

    pub(super) fn value(&mut self, key: &[u8], record: &impl Serialize) -> Bytes {
        self.buffer = record::encode_in(take(&mut self.buffer), key, record).unwrap_or_default();
        self.arena.concat(&self.buffer, &[])
    }
}

/// The applied entry that the data of this epoch includes; the default (0) if none was ever
/// applied.
pub fn applied(read: &dyn Read, local: Local, epoch: StateEpoch) -> Result<EntryId, Failure> {
    let key = prefix::state_applied(local, epoch.0);
    let record = read.get(Space::State, key.as_slice()).map_err(Failure::unreadable)?;
    record.map_or(Ok(EntryId::default()), |record| {
        decode_applied(&record).map_err(|it| Failure::AppliedRecord { epoch, what: it.to_string() })
    })
}

/// What is wrong with the record of the applied entry.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Damage {
    #[error("expected {APPLIED_BYTES} bytes, found {0}")]
    Length(usize),
    #[error("checksum mismatch")]
    Checksum,
}

fn decode_applied(record: &Bytes) -> Result<EntryId, Damage> {
    let (id @ &[term, index], &[a, b, c, d]) = record.as_chunks() else {
        return Err(Damage::Length(record.len()));
    };
    if crc32fast::hash(id.as_flattened()) != u32::from_be_bytes([a, b, c, d]) {
        return Err(Damage::Checksum);
    }
    Ok(EntryId { term: Term(u64::from_be_bytes(term)), index: Index(u64::from_be_bytes(index)) })
}

/// Behind the key of the applied entry, so it goes with its epoch, and with no snapshot.
const CORRUPT: &[u8] = b"corrupt";

/// Says that the data of this epoch was outvoted after an entry.
pub(super) fn corruption_mark(local: Local, epoch: StateEpoch, at: Index) -> Batch {
    let (key, mut batch) = (prefix::state_applied(local, epoch.0).key(CORRUPT), Batch::default());
    batch.put(Space::State, key, at.0.to_be_bytes().to_vec());
    batch
}

/// The entry of that mark, if there is one.
pub(super) fn marked_corrupt(
    read: &dyn Read,
    local: Local,
    epoch: StateEpoch,
) -> Result<Option<Index>, EngineError> {
    let mark = read.get(Space::State, &prefix::state_applied(local, epoch.0).key(CORRUPT))?;
    Ok(mark.map(|at| Index(at.first_chunk().copied().map_or(0, u64::from_be_bytes))))
}

/// A half-open range of keys.
pub(super) type KeyRange = (Bytes, Bytes);

/// All keys of a group under these epochs (`first..=last`): data, then applied records.
pub(super) fn epochs(local: Local, first: u64, last: u64) -> [KeyRange; 2] {
    let range = |of: fn(Local, u64) -> Prefix| (of(local, first).key(&[]), of(local, last).end());
    [range(prefix::state_data), range(prefix::state_applied)]
}

/// The lowest and the highest epoch under which the group has any key.
pub(super) fn epochs_in_use(
    read: &dyn Read,
    local: Local,
) -> Result<Option<(u64, u64)>, EngineError> {
    let mut found: Option<(u64, u64)> = None;
    for (start, end) in epochs(local, 0, u64::MAX) {
        let mut note = |key: &[u8], _| {
            if let Some(epoch) = Prefix::of_key(key).and_then(|prefix| prefix.epoch()) {
                let (lowest, highest) = found.unwrap_or((epoch, epoch));
                found = Some((lowest.min(epoch), highest.max(epoch)));
            }
            ControlFlow::Break(())
        };
        read.scan(Space::State, &start..&end, &mut note)?;
        read.scan_back(Space::State, &start..&end, &mut note)?;
    }
    Ok(found)
}

/// The key of a part of a [kept page](crate::kept).
pub(super) fn page_key(page: u64, part: u32) -> Vec<u8> {
    [&vec![u8::MAX; KEY_BYTES_MAX][..], &[1], &page.to_be_bytes(), &part.to_be_bytes()].concat()
}

/// Whether a key, without its group's prefix, belongs to a page.
pub(super) fn is_page(key: &[u8]) -> bool {
    matches!(key.split_at_checked(KEY_BYTES_MAX), Some((head, [1, numbers @ ..]))
        if numbers.len() == 12 && head.iter().all(|it| *it == u8::MAX))
}

/// The end of the state machine's own keys under a prefix of state data.
pub fn data_end(prefix: Prefix) -> Bytes {
    prefix.key(&page_key(0, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_bit_or_a_cut_in_the_applied_record_is_an_error() {
        let applied = EntryId { term: Term(3), index: Index(700) };
        let mut batch = Batch::default();
        Encoder::default().put_applied(&mut batch, Local(5), StateEpoch(1), applied);
        let [roadstead_env::engine::Change::Put(_, _, record)] = &batch.changes[..] else {
            panic!("one put, not {batch:?}")
        };
        assert_eq!(decode_applied(record), Ok(applied));
        for at in 0..record.len() {
            let mut damaged = record.to_vec();
            damaged[at] ^= 1;
            assert!(decode_applied(&damaged.into()).is_err(), "byte {at}");
            assert!(decode_applied(&record.slice(..at)).is_err(), "cut at {at}");
        }
    }
}
