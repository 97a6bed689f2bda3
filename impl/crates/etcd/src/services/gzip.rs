//! Inflates the messages of a call that its client compresses with gzip, before a service reads
//! them. Answers are never compressed. Source: gRPC's `doc/compression.md`.
//!
//! A message may grow a thousandfold. So it is inflated in steps, each charged to the connection,
//! and between two steps the thread does its other work.

use super::HEAD_BYTES;
use crate::error;
use axum::http::Request;
use bytes::{Buf, Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use roadstead_base::flow::{Account, Permit};
use std::io::Read;
use tonic::{Status, body::Body, metadata::MetadataValue};

const ENCODING_KEY: &str = "grpc-encoding";
const ACCEPTED_KEY: &str = "grpc-accept-encoding";

/// Bytes that are inflated without a pause.
const STEP_BYTES: usize = 64 << 10;
/// Memory of a decoder: its window and its tables.
const DECODER_BYTES: usize = 64 << 10;

/// The request without compression. No message has more than `bytes_max`, before or after. With
/// `whole`, each frame is one message even if nothing is compressed.
pub(super) fn inflated(
    mut request: Request<Body>,
    account: &Account,
    bytes_max: usize,
    whole: bool,
) -> Result<Request<Body>, Status> {
    let is_gzip = match request.headers_mut().remove(ENCODING_KEY) {
        None => false,
        Some(encoding) if encoding == "identity" => false,
        Some(encoding) if encoding == "gzip" => true,
        Some(encoding) => {
            let why = format!("roadstead: {ENCODING_KEY} {encoding:?} is not served; use gzip");
            let mut status = Status::unimplemented(why);
            status.metadata_mut().insert(ACCEPTED_KEY, MetadataValue::from_static("gzip"));
            return Err(status);
        }
    };
    if !is_gzip && !whole {
        return Ok(request);
    }
    Ok(request.map(|body| {
        let (arrived, held) = (BytesMut::new(), account.permit());
        let messages = Messages { body, arrived, held, bytes_max, is_gzip, since_pause: 0 };
        Body::new(StreamBody::new(stream::try_unfold(messages, |mut messages| async move {
            let next = messages.next().await?;
            Ok::<_, Status>(next.map(|message| (Frame::data(message), messages)))
        })))
    }))
}

struct Messages {
    body: Body,
    arrived: BytesMut,
    /// For what has arrived, and for the message that is being inflated.
    held: Permit,
    bytes_max: usize,
    is_gzip: bool,
    /// Bytes inflated since the thread did something else.
    since_pause: usize,
}

impl Messages {
    /// The next one with its head; `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if self.arrived.is_empty() && !self.receive().await? {
            return Ok(None);
        }
        self.wait_for(HEAD_BYTES).await?;
        let mut head = &self.arrived[..];
        let (is_compressed, length) = (head.get_u8() == 1, head.get_u32() as usize);
        if length > self.bytes_max {
            return Err(Status::resource_exhausted(format!(
                "grpc: received message larger than max ({length} vs. {})",
                self.bytes_max
            )));
        }
        self.wait_for(HEAD_BYTES + length).await?;
        let mut message = self.arrived.split_to(HEAD_BYTES + length).freeze();
        if self.arrived.is_empty() {
            self.arrived = BytesMut::new(); // a call that waits keeps no buffer
        }
        if is_compressed && self.is_gzip {
            message = self.inflate(&message[HEAD_BYTES..]).await?;
        }
        self.held.release(HEAD_BYTES + length);
        Ok(Some(message))
    }

    async fn wait_for(&mut self, bytes: usize) -> Result<(), Status> {
        while self.arrived.len() < bytes {
            if !self.receive().await? {
                return Err(Status::internal("roadstead: the request ends within a message"));
            }
        }
        Ok(())
    }

    /// Waits for more bytes; false at the end.
    async fn receive(&mut self) -> Result<bool, Status> {
        while let Some(frame) = self.body.frame().await {
            if let Some(data) = frame?.data_ref().filter(|data| !data.is_empty()) {
                self.held.add_fairly(data.len()).map_err(error::exceeded)?;
                self.arrived.extend_from_slice(data);
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn inflate(&mut self, compressed: &[u8]) -> Result<Bytes, Status> {
        // The first step is charged with the decoder, and each further one after the one before.
        self.held.add_fairly(DECODER_BYTES + STEP_BYTES).map_err(error::exceeded)?;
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
            self.held.add_fairly(step).map_err(error::exceeded)?;
            self.since_pause += step;
            if self.since_pause >= STEP_BYTES {
                self.since_pause = 0;
                roadstead_rt::task::yield_now().await;
            }
            if step < STEP_BYTES {
                break;
            }
        }
        let length = message.len() - HEAD_BYTES;
        self.held.release(DECODER_BYTES + STEP_BYTES + length);
        message[1..HEAD_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
        Ok(message.into())
    }
}
