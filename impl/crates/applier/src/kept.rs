//! The data that an in-place restore keeps for an undo: a queue of pages.
//!
//! Pages are stored among the group's data, so they are committed with it and travel in its
//! snapshots. Their keys are longer than any key of a state machine, and sort after all of them.

use crate::{data::page_key, failure::Failure, transaction::Transaction};
use bytes::Bytes;
use roadstead_env::batch_size;
use serde::{Deserialize, Serialize};

/// A page is stored in parts of this size, because it may exceed the largest value.
const PART_BYTES: usize = 2 << 20;

pub(super) type Items = Vec<(Bytes, Bytes)>;

/// The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pages {
    /// The number of the oldest page.
    pub(super) front: u64,
    /// The number of the next page.
    pub(super) back: u64,
}

impl Pages {
    pub(super) fn push(&mut self, items: &Items, state: &mut Transaction<'_>) {
        let mut page = postcard::to_stdvec(items).unwrap_or_default();
        page.extend(crc32fast::hash(&page).to_be_bytes());
        let page = Bytes::from(page);
        for (part, bytes) in (0..).zip(page.chunks(batch_size(32 << 10, PART_BYTES))) {
            state.set_unchecked(&page_key(self.back, part), Some(page.slice_ref(bytes)));
        }
        self.back += 1;
    }

    pub(super) fn pop(&mut self, state: &mut Transaction<'_>) -> Result<Items, Failure> {
        let (number, page) = (self.front, self.delete_front(state)?);
        // Members do not compare kept data, so only the checksum would reveal damage.
        let intact =
            page.split_last_chunk().filter(|(it, crc)| crc32fast::hash(it).to_be_bytes() == **crc);
        intact.and_then(|(it, _)| postcard::from_bytes(it).ok()).ok_or_else(|| {
            Failure::Unreadable(format!(
                "page {number} of the data saved for undoing a restore is damaged"
            ))
        })
    }

    /// Returns the deleted page.
    pub(super) fn delete_front(&mut self, state: &mut Transaction<'_>) -> Result<Vec<u8>, Failure> {
        let mut page = Vec::new();
        for key in (0..u32::MAX).map(|part| page_key(self.front, part)) {
            let part = state.get_unchecked(&key).map_err(Failure::unreadable)?;
            let Some(part) = part else { break };
            page.extend_from_slice(&part);
            state.set_unchecked(&key, None);
        }
        self.front += 1;
        Ok(page)
    }
}
