//! Reads the messages of a call whole, and inflates those that its client compresses with gzip.
//! Responses are never compressed. Source: gRPC's `doc/compression.md`.
//!
//! Memory is taken and charged as bytes arrive, whatever length a message declares. A compressed
//! message may grow a thousandfold, so it is inflated in steps, and between two steps the thread
//! does its other work.

use crate::{error, memory::allocated, protobuf::HEAD_BYTES};
use axum::http::{HeaderMap, HeaderName};
use bytes::{Buf, Bytes};
use flate2::bufread::MultiGzDecoder;
use futures_util::{TryStreamExt, future, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use roadstead_base::flow::{Account, Permit};
use std::io::Read;
use tonic::{Status, body::Body, metadata::MetadataValue};

static ENCODING_KEY: HeaderName = HeaderName::from_static("grpc-encoding");
const ACCEPTED_KEY: &str = "grpc-accept-encoding";

/// Bytes that are inflated without a pause.
const STEP_BYTES: usize = 64 << 10;
/// Memory of a decoder: its window and its tables.
const DECODER_BYTES: usize = 64 << 10;
/// A slice of a DATA frame keeps h2's whole read buffer. That has 8 KiB at first, and doubles only
/// while it cannot hold two frames of 16 KiB.
const READ_BUFFER_BYTES_MAX: usize = 65 << 10;
/// A shorter message is cheaper to copy than it is for h2 to replace that buffer.
const BORROWED_BYTES_MIN: usize = 1 << 10;

/// The body of a request.
pub(super) struct Messages {
    body: Body,
    /// The rest of the last frame.
    unread: Bytes,
    /// For the message that is being read or inflated.
    held: Permit,
    bytes_max: usize,
    is_gzip: bool,
    may_borrow: bool,
    /// Bytes inflated since the thread did something else.
    since_pause: usize,
}

impl Messages {
    /// Takes the encoding out of `headers`. No message may exceed `bytes_max`, compressed or not.
    pub(super) fn new(
        headers: &mut HeaderMap,
        body: Body,
        account: &Account,
        bytes_max: usize,
    ) -> Result<Self, Status> {
        let is_gzip = match headers.remove(&ENCODING_KEY) {
            None => false,
            Some(encoding) if encoding == "identity" => false,
            Some(encoding) if encoding == "gzip" => true,
            Some(encoding) => {
                let why =
                    format!("roadstead: {ENCODING_KEY} {encoding:?} is not supported; use gzip");
                let mut status = Status::unimplemented(why);
                status.metadata_mut().insert(ACCEPTED_KEY, MetadataValue::from_static("gzip"));
                return Err(status);
            }
        };
        let (unread, held) = (Bytes::new(), account.permit());
        Ok(Self { body, unread, held, bytes_max, is_gzip, may_borrow: false, since_pause: 0 })
    }

    /// Sets whether a message that lies within one HTTP/2 frame may stay there. It is then charged
    /// for the connection's read buffer.
    pub(super) fn borrowing(self, may_borrow: bool) -> Self {
        Self { may_borrow: may_borrow && !self.is_gzip, ..self }
    }

    /// The body for a generated service, without compression and without trailers. tonic would
    /// merge those into the metadata, where they could replace headers that were already checked.
    pub(super) fn into_body(self) -> Body {
        if !self.is_gzip {
            let data = BodyStream::new(self.body).try_filter(|it| future::ready(it.is_data()));
            return Body::new(StreamBody::new(data));
        }
        Body::new(StreamBody::new(stream::try_unfold(self, |mut messages| async move {
            let next = messages.next().await?;
            messages.held.release(usize::MAX);
            Ok::<_, Status>(next.map(|message| (Frame::data(message), messages)))
        })))
    }

    /// The one message of a unary call, without its head, and the permit for its memory.
    pub(super) async fn only(mut self) -> Result<(Bytes, Permit), Status> {
        let invalid = |why| Err(Status::internal(format!("roadstead: {why}")));
        let Some(mut message) = self.next().await? else {
            return invalid("the request body contains no gRPC message");
        };
        if message[0] != 0 {
            return invalid("the message's compressed-flag does not match grpc-encoding");
        }
        if self.receive().await? {
            return invalid(
                "the method accepts one gRPC message, but the request contains several",
            );
        }
        message.advance(HEAD_BYTES);
        Ok((message, self.held))
    }

    /// The next one with its head; `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut message = Vec::new();
        while self.receive().await? {
            let head = if message.is_empty() { &self.unread[..] } else { &message[..] };
            let size = self.size(head)?;
            if self.may_borrow
                && message.is_empty()
                && (BORROWED_BYTES_MIN..=self.unread.len()).contains(&size)
                && self.held.add_fairly(READ_BUFFER_BYTES_MAX).is_ok()
            {
                return Ok(Some(self.unread.split_to(size)));
            }
            let count = self.unread.len().min(size - message.len());
            self.held.add_fairly(allocated(count)).map_err(error::exceeded)?;
            if message.capacity() - message.len() < count {
                message.reserve_exact(message.len().clamp(count, size - message.len()));
            }
            message.extend_from_slice(&self.unread[..count]);
            self.unread = self.unread.slice(count..);
            if message.len() == self.size(&message)? {
                if self.is_gzip && message[0] == 1 {
                    message = Box::pin(self.inflate(&message[HEAD_BYTES..])).await?;
                }
                return Ok(Some(message.into()));
            }
        }
        if message.is_empty() {
            return Ok(None);
        }
        Err(Status::internal("roadstead: the request body ends in the middle of a gRPC message"))
    }

    /// The size of a message with its head, as far as its first bytes tell.
    fn size(&self, start: &[u8]) -> Result<usize, Status> {
        let Some(&[_, a, b, c, d]) = start.first_chunk() else { return Ok(HEAD_BYTES) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > self.bytes_max {
            return Err(error::message_too_large(length, self.bytes_max));
        }
        Ok(HEAD_BYTES + length)
    }

    /// Waits until there are unread bytes; false at the end.
    async fn receive(&mut self) -> Result<bool, Status> {
        while self.unread.is_empty() {
            let Some(frame) = self.body.frame().await else { return Ok(false) };
            if let Some(data) = frame?.into_data().ok().filter(|it| !it.is_empty()) {
                self.unread = data;
            }
        }
        Ok(true)
    }

    /// The result takes the place of `compressed` in the permit.
    async fn inflate(&mut self, compressed: &[u8]) -> Result<Vec<u8>, Status> {
        // The first step is charged with the decoder, and each further one after the one before.
        self.held.add_fairly(DECODER_BYTES + STEP_BYTES).map_err(error::exceeded)?;
        let temporary = self.held.bytes();
        let (mut decoder, mut message) = (MultiGzDecoder::new(compressed), vec![0; HEAD_BYTES]);
        loop {
            let step = decoder.by_ref().take(STEP_BYTES as u64).read_to_end(&mut message);
            let step = step.map_err(|why| {
                Status::internal(format!("grpc: failed to decompress the received message: {why}"))
            })?;
            if message.len() - HEAD_BYTES > self.bytes_max {
                return Err(Status::resource_exhausted(format!(
                    "grpc: received message after decompression larger than max {}",
                    self.bytes_max
                )));
            }
            self.held.add_fairly(allocated(step)).map_err(error::exceeded)?;
            self.since_pause += step;
            if self.since_pause >= STEP_BYTES {
                self.since_pause = 0;
                roadstead_env::rt::task::yield_now().await;
            }
            if step < STEP_BYTES {
                break;
            }
        }
        let length = message.len() - HEAD_BYTES;
        message[1..HEAD_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
        message.shrink_to_fit();
        self.held.release(temporary);
        Ok(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use roadstead_base::flow::AtomicQuota;
    use tonic::Code;

    /// The message and its charge, from frames of `frame_bytes`.
    fn only(body: &'static [u8], frame_bytes: usize, quota: usize) -> Result<(Bytes, usize), Code> {
        let frames = body.chunks(frame_bytes).map(|it| Ok::<_, Status>(Frame::data(it.into())));
        let body = Body::new(StreamBody::new(stream::iter(frames)));
        let account = AtomicQuota::new(quota).account();
        let messages = Messages::new(&mut HeaderMap::new(), body, &account, 3).unwrap();
        let (message, _held) = messages.only().now_or_never().unwrap().map_err(|it| it.code())?;
        Ok((message, account.held()))
    }

    #[test]
    fn a_message_stays_in_its_frame_only_if_the_read_buffer_is_charged() {
        let sent = Bytes::from([&b"\0\0\0\x10\0"[..], &[7; 4096][..]].concat());
        for (may_borrow, cut, quota, is_borrowed) in [
            (true, sent.len(), 1 << 20, true),
            (false, sent.len(), 1 << 20, false),
            (true, sent.len() - 1, 1 << 20, false),
            (true, sent.len(), READ_BUFFER_BYTES_MAX, false),
        ] {
            let frames = [sent.slice(..cut), sent.slice(cut..)];
            let frames = frames.map(|it| Ok::<_, Status>(Frame::data(it)));
            let body = Body::new(StreamBody::new(stream::iter(frames)));
            let account = AtomicQuota::new(quota).account();
            let messages = Messages::new(&mut HeaderMap::new(), body, &account, 4096).unwrap();
            let only = messages.borrowing(may_borrow).only();
            let (message, held) = only.now_or_never().unwrap().unwrap();
            assert_eq!(message, sent.slice(HEAD_BYTES..));
            assert_eq!(sent.as_ptr_range().contains(&message.as_ptr()), is_borrowed);
            assert_eq!(held.bytes() >= READ_BUFFER_BYTES_MAX, is_borrowed);
        }
    }

    #[test]
    fn a_unary_request_is_read_alike_wherever_its_frames_end() {
        for size in 1..=10 {
            assert_eq!(only(b"\0\0\0\0\x03abc", size, 16), Ok(("abc".into(), 8)));
            assert_eq!(only(b"\0\0\0\0\0", size, 16), Ok(("".into(), 5)));
            assert_eq!(only(b"\0\0\0\0\x03abc", size, 15), Err(Code::ResourceExhausted));
            assert_eq!(only(b"\0\0\0\0\x04", size, 100), Err(Code::ResourceExhausted));
            for bad in [&b""[..], b"\0\0", b"\0\0\0\0\x03ab", b"\x01\0\0\0\0", &[0; 10]] {
                assert_eq!(only(bad, size, 100), Err(Code::Internal), "{bad:?}");
            }
        }
    }
}
