//! The state database's journal in format 4. `N.wal` holds consecutive batches, starting with batch number N.
//!
//! ```text
//! batch    length u32, XXH3 of the changes u64 (seeded with the batch number), changes
//! change   key length u16, value length u32 (all ones for a deletion), key, value
//! ```
//!
//! Integers are little-endian.

use bytes::{Buf, Bytes};
use roadstead_env::engine::{Change, Space};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const DELETION: u32 = u32::MAX;

/// The first batch, and the bytes after it.
pub(super) fn decode(mut bytes: &[u8], number: u64) -> Option<(Vec<Change>, &[u8])> {
    let (length, checksum) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u64_le().ok()?);
    let mut body = bytes.split_off(..length as usize)?;
    if xxh3_64_with_seed(body, number) != checksum {
        return None;
    }
    let mut changes = Vec::new();
    while !body.is_empty() {
        let (key, value) = (body.try_get_u16_le().ok()?, body.try_get_u32_le().ok()?);
        let mut take = |length: usize| body.split_off(..length).map(Bytes::copy_from_slice);
        let key = take(key.into())?;
        changes.push(match value {
            DELETION => Change::Delete(Space::State, key),
            length => Change::Put(Space::State, key, take(length as usize)?),
        });
    }
    Some((changes, bytes))
}
