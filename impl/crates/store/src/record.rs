//! The encoding of the small records of the Meta keyspace: checksum, version, postcard.
//!
//! The checksum covers the key as well: a value that turns up under another key is damage, not
//! data.

use super::advice::REPLACE;
use bytes::Bytes;
use roadstead_spec::wire::body;
use serde::{Deserializer, Serialize, de::DeserializeOwned};

/// The checksum and the version.
const HEAD_BYTES: usize = 5;
/// Version byte of every record; a change of any record's shape raises it.
const VERSION: u8 = 1;
/// That of a record with configurations. A program that would overlook them refuses it.
pub(crate) const WITH_MEMBERS: u8 = 2;

/// Why a stored record is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record is truncated, or its checksum does not match.
    #[error("checksum mismatch: the data directory is damaged; {REPLACE}")]
    Checksum,
    /// The record has an unsupported format version.
    #[error(
        "the record has version {0}, but this release reads version {VERSION}; use the Roadstead \
         release that wrote the data directory"
    )]
    Version(u8),
    /// The checksum matches, but the contents are malformed.
    #[error("failed to decode the record: it was written by a different program or release")]
    Content,
}

/// The value that stores `record` under `key`.
pub fn encode(key: &[u8], record: &impl Serialize) -> Result<Bytes, RecordError> {
    encode_as(VERSION, key, record)
}

/// The same with a version byte.
pub(crate) fn encode_as(
    version: u8,
    key: &[u8],
    record: &impl Serialize,
) -> Result<Bytes, RecordError> {
    // Counting first costs less than a buffer that grows, and a memtable keeps no spare room.
    let bytes = postcard::serialize_with_flavor(record, postcard::ser_flavors::Size::default());
    let buffer = Vec::with_capacity(HEAD_BYTES + bytes.map_err(|_| RecordError::Content)?);
    fill(buffer, version, key, record).map(Bytes::from)
}

/// Like [`encode`], but reuses a buffer.
pub fn encode_in(
    buffer: Vec<u8>,
    key: &[u8],
    record: &impl Serialize,
) -> Result<Vec<u8>, RecordError> {
    fill(buffer, VERSION, key, record)
}

fn fill(
    mut value: Vec<u8>,
    version: u8,
    key: &[u8],
    record: &impl Serialize,
) -> Result<Vec<u8>, RecordError> {
    value.clear();
    value.extend([0, 0, 0, 0, version]);
    body::put(record, &mut value).map_err(|_| RecordError::Content)?;
    let crc = checksum(key, value.get(4..).unwrap_or_default());
    value.iter_mut().zip(crc.to_le_bytes()).for_each(|(to, from)| *to = from);
    Ok(value)
}

/// The record that was stored under `key`.
pub fn decode<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, RecordError> {
    let (crc, rest) = value.split_first_chunk::<4>().ok_or(RecordError::Checksum)?;
    if u32::from_le_bytes(*crc) != checksum(key, rest) {
        return Err(RecordError::Checksum);
    }
    let (version, body) = rest.split_first().ok_or(RecordError::Checksum)?;
    if ![VERSION, WITH_MEMBERS].contains(version) {
        return Err(RecordError::Version(*version));
    }
    postcard::from_bytes(body).map_err(|_| RecordError::Content)
}

/// For the last field of a record, which older records lack.
#[expect(clippy::unnecessary_wraps, reason = "serde asks for a result")]
pub(crate) fn or_default<'a, D: Deserializer<'a>, T: DeserializeOwned + Default>(
    rest: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(rest).unwrap_or_default())
}

/// CRC-32 (IEEE) over key and content.
pub(crate) fn checksum(key: &[u8], content: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(key);
    crc.update(content);
    crc.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_bit_or_another_key_is_refused() {
        let value = encode(b"key", &(7u64, "name")).unwrap();
        assert_eq!(decode::<(u64, String)>(b"key", &value), Ok((7, "name".to_owned())));
        assert_eq!(decode::<(u64, String)>(b"kez", &value), Err(RecordError::Checksum));
        for bit in 0..value.len() * 8 {
            let mut damaged = value.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                decode::<(u64, String)>(b"key", &damaged),
                Err(RecordError::Checksum),
                "bit {bit}"
            );
        }
        for end in 0..value.len() {
            assert_eq!(
                decode::<(u64, String)>(b"key", &value[..end]),
                Err(RecordError::Checksum),
                "cut at {end}"
            );
        }
    }

    #[test]
    fn a_record_has_a_known_version_and_no_spare_capacity() {
        let value = encode_as(3, b"key", &"name").unwrap().try_into_mut().unwrap();
        assert_eq!((value.len(), value.capacity()), (10, 10));
        assert_eq!(decode::<String>(b"key", &value), Err(RecordError::Version(3)));
    }
}
