//! Batches: one frame that carries the small messages of many groups to one peer.
//!
//! The messages share the frame's source, destination and checksum. The body is a sequence of:
//!
//! ```text
//! offset size field
//!  0     1    message type
//!  1     1    accepted
//!  2     4    group id, i32, not negative
//!  6     8    term
//! 14     8    index
//! 22     4    body size, u32
//! 26          body
//! ```

use super::{
    BUFFER_BYTES_MIN, BodyError, ExtendedHeader, MessageType, RPC_REQ_HEADER_EXT_SIZE,
    SMALL_BYTES_MAX, WireError,
    bytes::{Reader, Short, patch},
    header::{accepted, seal},
};
use crate::GroupId;
use alloc::vec::Vec;
use core::ops::Range;

/// The largest body of a batch. A receiver can use no message before it has the whole frame, so a
/// sender starts another batch after [`SMALL_BYTES_MAX`], and sends larger messages on their own.
pub const BATCH_BYTES_MAX: usize = 2 * SMALL_BYTES_MAX + PREFIX_BYTES;

const SIZE_OFFSET: usize = 22;
const PREFIX_BYTES: usize = SIZE_OFFSET + 4;

/// A buffer that version 1 messages are encoded into. A `Vec<u8>` gives each its own frame.
pub trait Sink {
    /// See [`ExtendedHeader::encode`].
    fn put_message<E: From<WireError>>(
        &mut self,
        header: &ExtendedHeader,
        body: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E>;
}

/// The frames for one connection, while they are being written. Messages keep their order.
#[derive(Debug)]
pub struct Frames {
    bytes: Vec<u8>,
    is_batching: bool,
    /// The offset and header of the batch at the end of `bytes`, until it has its checksum.
    open: Option<(usize, ExtendedHeader)>,
}

impl Frames {
    /// Puts small messages into batches.
    pub const fn batching() -> Self {
        Self { bytes: Vec::new(), is_batching: true, open: None }
    }

    /// Gives every message its own frame.
    pub const fn plain() -> Self {
        Self { bytes: Vec::new(), is_batching: false, open: None }
    }

    /// Bytes written so far.
    pub const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether no message has been written.
    pub const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Allocates for this many more bytes.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Returns whole frames.
    pub fn finish(mut self) -> Vec<u8> {
        self.close();
        self.bytes
    }

    fn close(&mut self) {
        if let Some((start, _)) = self.open.take() {
            let size = self.bytes.len() - start - RPC_REQ_HEADER_EXT_SIZE;
            seal(&mut self.bytes[start..], size as u32);
        }
    }
}

impl Sink for Frames {
    fn put_message<E: From<WireError>>(
        &mut self,
        header: &ExtendedHeader,
        body: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        if !self.is_batching || !is_batchable(header.message_type) {
            self.close();
            return self.bytes.put_message(header, body);
        }
        let (batch, before) = (batch_header(header), self.bytes.len());
        if self.open.is_none_or(|(start, open)| open != batch || before - start >= SMALL_BYTES_MAX)
        {
            self.close();
            self.bytes.reserve(BUFFER_BYTES_MIN);
            self.bytes.extend_from_slice(&batch.head());
        }
        let at = self.bytes.len();
        self.bytes.extend_from_slice(&prefix(header));
        body(&mut self.bytes).inspect_err(|_| self.bytes.truncate(before))?;
        let size = self.bytes.len() - at - PREFIX_BYTES;
        if size > SMALL_BYTES_MAX {
            let large = self.bytes.split_off(at + PREFIX_BYTES);
            self.bytes.truncate(before);
            self.close();
            return Ok(put_frame(header, &large, &mut self.bytes)?);
        }
        patch(&mut self.bytes, at + SIZE_OFFSET, &(size as u32).to_le_bytes());
        self.open.get_or_insert((before, batch));
        Ok(())
    }
}

/// The messages in the `body` of a batch: the header that each would have as a frame, and the range
/// of its body. There is at least one item, and none after an error. Allocates nothing.
pub fn batched<'a>(
    header: &ExtendedHeader,
    body: &'a [u8],
) -> impl Iterator<Item = Result<(ExtendedHeader, Range<usize>), WireError>> + use<'a> {
    let (batch, mut next) = (*header, Some(check(header, body).map(|()| 0)));
    core::iter::from_fn(move || {
        let message = next.take()?.and_then(|at| read(&batch, body, at));
        let end = message.as_ref().ok().map(|(_, range)| range.end);
        next = end.filter(|end| *end < body.len()).map(Ok);
        Some(message)
    })
}

/// Replaces each batch in these whole frames with one frame per message, for tools that inspect
/// what a node sends.
pub fn unbatch(frames: &[u8]) -> Result<Vec<u8>, WireError> {
    let (mut out, mut rest) = (Vec::with_capacity(frames.len()), Reader::new(frames));
    while rest.left() > 0 {
        let (header, pending) = ExtendedHeader::peek(rest.rest())?;
        let length = RPC_REQ_HEADER_EXT_SIZE.saturating_add(pending.body_size as usize);
        let frame = rest.take(length).map_err(WireError::truncated("version 1 frame"))?;
        if header.message_type != MessageType::Batch {
            out.extend_from_slice(frame);
            continue;
        }
        let (_, body) = ExtendedHeader::decode(frame)?;
        for message in batched(&header, body) {
            let (header, range) = message?;
            put_frame(&header, &body[range], &mut out)?;
        }
    }
    Ok(out)
}

/// Batches do not nest, and keepalives belong to the connection.
const fn is_batchable(message_type: MessageType) -> bool {
    message_type.is_extended() && !matches!(message_type, MessageType::Batch | MessageType::Alive)
}

const fn batch_header(&ExtendedHeader { src, dst, .. }: &ExtendedHeader) -> ExtendedHeader {
    let (message_type, group) = (MessageType::Batch, GroupId::DEFAULT);
    ExtendedHeader { message_type, src, dst, term: 0, index: 0, accepted: false, group }
}

#[inline]
fn prefix(header: &ExtendedHeader) -> [u8; PREFIX_BYTES] {
    let mut prefix = [0; PREFIX_BYTES];
    patch(&mut prefix, 0, &[header.message_type.number(), header.accepted.into()]);
    patch(&mut prefix, 2, &header.group.get().to_le_bytes());
    patch(&mut prefix, 6, &header.term.to_le_bytes());
    patch(&mut prefix, 14, &header.index.to_le_bytes());
    prefix
}

fn put_frame(header: &ExtendedHeader, body: &[u8], out: &mut Vec<u8>) -> Result<(), WireError> {
    header.encode(out, |out| {
        out.extend_from_slice(body);
        Ok(())
    })
}

fn check(header: &ExtendedHeader, body: &[u8]) -> Result<(), WireError> {
    if *header != batch_header(header) {
        return Err(malformed(BodyError::Postcard("its header has a term, an index or a group")));
    }
    if body.len() > BATCH_BYTES_MAX {
        return Err(malformed(BodyError::Trailing(body.len() - BATCH_BYTES_MAX)));
    }
    Ok(())
}

fn read(
    batch: &ExtendedHeader,
    body: &[u8],
    at: usize,
) -> Result<(ExtendedHeader, Range<usize>), WireError> {
    let short = |short: Short| malformed(short.into());
    let mut reader = Reader::new(body.get(at..).unwrap_or_default());
    let number = reader.u8().map_err(short)?;
    let message_type = MessageType::from_u8(number).ok_or(WireError::UnknownType(number))?;
    if !is_batchable(message_type) {
        return Err(malformed(BodyError::OtherType));
    }
    let accepted = accepted(message_type.direction(), reader.u8().map_err(short)?)?;
    let group = reader.i32().map_err(short)?;
    let group = GroupId::new(group).ok_or(WireError::GroupNegative(group))?;
    let (term, index) = (reader.u64().map_err(short)?, reader.u64().map_err(short)?);
    let size = reader.u32().map_err(short)? as usize;
    reader.take(size).map_err(short)?;
    let header = ExtendedHeader { message_type, term, index, accepted, group, ..*batch };
    Ok((header, at + PREFIX_BYTES..at + PREFIX_BYTES + size))
}

const fn malformed(why: BodyError) -> WireError {
    WireError::Body { of: MessageType::Batch, why }
}
