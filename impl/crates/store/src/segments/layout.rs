//! The bytes of a segment. Numbers are little endian, and checksums are XXH3-64.
//!
//! ```text
//! segment   = header record* [seal] anything
//! header    = "RSSEG001", number u32, oldest u32, salt u64,
//!             the previous segment's length u32 and salt u64, checksum u64
//! record    = frame operation*
//! frame     = salt u64, length of the operations u32, oldest u32,
//!             checksum of the operations u64, checksum of the frame u64
//! seal      = a frame whose length is u32::MAX
//! operation = tag u8, key length u16, key, [value length u32, value]
//! ```
//!
//! `oldest` is the first segment that is still needed. A seal says that the next segment exists.
//!
//! The salt is random, and never leaves the disk. A frame's checksum is seeded with the salt and the
//! frame's offset. Neither a client's value nor the old contents of a recycled file can therefore
//! pass for a frame.

use bytes::{Buf, BufMut};
use roadstead_env::engine::Space;
use std::io;
use xxhash_rust::xxh3::xxh3_64_with_seed as checksum;

pub(super) const HEADER_BYTES: usize = 44;
pub(super) const FRAME_BYTES: usize = 32;
/// What a put takes besides its key and value.
pub(super) const PUT_BYTES: usize = 7;
/// A group's prefix and an index.
pub(super) const ITEM_KEY_BYTES: usize = 13;

/// Keeps all offsets within 32 bits.
const RECORD_BYTES_MAX: usize = 1 << 31;
const MAGIC: &[u8] = b"RSSEG001";
const SEAL: u32 = u32::MAX;
const TAG_LOG: u8 = 1;
const TAG_PUT: u8 = 2;

/// An offset in the segment that has this salt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) salt: u64,
    pub(super) offset: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) number: u32,
    pub(super) oldest: u32,
    pub(super) salt: u64,
    /// Where the records of the previous segment end.
    pub(super) previous: Position,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    length: u32,
    pub(super) oldest: u32,
    checksum: u64,
}

/// A put, or without a value a deletion.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operation<'a> {
    pub(super) space: Space,
    pub(super) key: &'a [u8],
    pub(super) value: Option<&'a [u8]>,
}

impl Position {
    fn seed(self) -> u64 {
        self.salt ^ u64::from(self.offset)
    }
}

impl Header {
    /// The position of the first record.
    pub(super) const fn start(self) -> Position {
        Position { salt: self.salt, offset: HEADER_BYTES as u32 }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.put_u32_le(self.number);
        bytes.put_u32_le(self.oldest);
        bytes.put_u64_le(self.salt);
        bytes.put_u32_le(self.previous.offset);
        bytes.put_u64_le(self.previous.salt);
        bytes.put_u64_le(checksum(&bytes, 0));
        bytes
    }

    pub(super) fn decode(segment: &[u8]) -> Option<Self> {
        let mut fields = verified(segment.get(..HEADER_BYTES)?, 0)?.strip_prefix(MAGIC)?;
        Some(Self {
            number: fields.get_u32_le(),
            oldest: fields.get_u32_le(),
            salt: fields.get_u64_le(),
            previous: Position { offset: fields.get_u32_le(), salt: fields.get_u64_le() },
        })
    }
}

impl Frame {
    pub(super) const SEAL: Self = Self { length: SEAL, oldest: 0, checksum: 0 };

    pub(super) fn new(body: &[u8], salt: u64, oldest: u32) -> Self {
        Self { length: body.len() as u32, oldest, checksum: checksum(body, salt) }
    }

    pub(super) const fn is_seal(self) -> bool {
        self.length == SEAL
    }

    pub(super) fn encode(self, at: Position) -> [u8; FRAME_BYTES] {
        let mut bytes = [0; FRAME_BYTES];
        let (content, mut trailer) = bytes.split_at_mut(FRAME_BYTES - 8);
        let mut fields = &mut *content;
        fields.put_u64_le(at.salt);
        fields.put_u32_le(self.length);
        fields.put_u32_le(self.oldest);
        fields.put_u64_le(self.checksum);
        trailer.put_u64_le(checksum(content, at.seed()));
        bytes
    }

    pub(super) fn decode(segment: &[u8], at: Position) -> Option<Self> {
        let bytes = segment.get(at.offset as usize..)?.get(..FRAME_BYTES)?;
        let mut fields = bytes.strip_prefix(&at.salt.to_le_bytes())?;
        verified(bytes, at.seed())?;
        Some(Self {
            length: fields.get_u32_le(),
            oldest: fields.get_u32_le(),
            checksum: fields.get_u64_le(),
        })
    }

    /// The operations that follow this frame, if they are intact.
    pub(super) fn body(self, segment: &[u8], at: Position) -> Option<&[u8]> {
        let body = segment.get(at.offset as usize + FRAME_BYTES..)?.get(..self.length as usize)?;
        (checksum(body, at.salt) == self.checksum).then_some(body)
    }
}

impl<'a> Operation<'a> {
    pub(super) fn encode(self, record: &mut Vec<u8>) -> io::Result<()> {
        let (tag, key_length) = match (self.space, u16::try_from(self.key.len())) {
            (Space::Meta, Ok(length)) => (0, length),
            (Space::Log, Ok(length)) if self.key.len() == ITEM_KEY_BYTES => (TAG_LOG, length),
            (space, _) => {
                let length = self.key.len();
                return Err(io::Error::other(format!(
                    "invalid key length for keyspace {space:?}: {length} bytes"
                )));
            }
        };
        if record.len() + self.value.map_or(0, <[u8]>::len) > RECORD_BYTES_MAX {
            return Err(io::Error::other("the batch exceeds 2 GiB"));
        }
        record.push(if self.value.is_some() { tag | TAG_PUT } else { tag });
        record.extend_from_slice(&key_length.to_le_bytes());
        record.extend_from_slice(self.key);
        if let Some(value) = self.value {
            record.extend_from_slice(&(value.len() as u32).to_le_bytes());
            record.extend_from_slice(value);
        }
        Ok(())
    }

    /// Takes the first operation off `body`.
    pub(super) fn decode(body: &mut &'a [u8]) -> Option<Self> {
        let (tag, key_length) = (body.try_get_u8().ok()?, body.try_get_u16_le().ok()?);
        let key = body.split_off(..usize::from(key_length))?;
        let space = match tag & !TAG_PUT {
            0 => Space::Meta,
            TAG_LOG if key.len() == ITEM_KEY_BYTES => Space::Log,
            _ => return None,
        };
        if tag & TAG_PUT == 0 {
            return Some(Self { space, key, value: None });
        }
        let length = body.try_get_u32_le().ok()?;
        Some(Self { space, key, value: Some(body.split_off(..length as usize)?) })
    }
}

/// Strips a trailing checksum, if it is correct.
fn verified(bytes: &[u8], seed: u64) -> Option<&[u8]> {
    let (content, stored) = bytes.split_last_chunk()?;
    (checksum(content, seed) == u64::from_le_bytes(*stored)).then_some(content)
}
