//! Applies the rate limit to the bodies of a tenant's calls.

use super::{INLINE_BYTES_MAX, Limiter, cost};
use crate::{error, protobuf::HEAD_BYTES};
use axum::http::{HeaderValue, Request};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use hyper::body::Frame;
use roadstead_env::rt::{task::yield_now, time::Instant};
use std::{sync::Arc, time::Duration};
use tonic::{Status, body::Body};

/// Bytes of a response that are encrypted and written before the thread does its other work.
const PIECE_BYTES: usize = 64 << 10;

impl Limiter {
    /// Reads a request of one message, and waits until the rate admits it. Unread, it would fill the
    /// connection's flow-control window, and hold up lease renewals.
    pub(crate) async fn admit(
        &self,
        method: &str,
        request: Request<Body>,
        bytes_max: usize,
        timeout: Option<Duration>,
    ) -> Result<Request<Body>, Status> {
        let begun = Instant::now();
        let (mut head, body) = request.into_parts();
        let read = read(body, bytes_max).await;
        let bytes = read.as_ref().map_or(0, Vec::len);
        let message = self.admit_read(method, read, bytes, timeout).await?;
        // The handler counts the client's timeout from its own start.
        let waited = begun.elapsed();
        if let Some(timeout) = timeout.filter(|_| waited.as_millis() > 0)
            && let left @ ..100_000_000 = timeout.saturating_sub(waited).as_millis()
            && let Ok(left) = HeaderValue::try_from(format!("{left}m"))
        {
            head.headers.insert("grpc-timeout", left);
        }
        Ok(Request::from_parts(head, Body::new(Full::new(Bytes::from(message)))))
    }

    /// Waits until the rate admits a request of `bytes`. One that could not be read is only paced.
    pub(crate) async fn admit_read<T>(
        &self,
        method: &str,
        read: Result<T, Status>,
        bytes: usize,
        timeout: Option<Duration>,
    ) -> Result<T, Status> {
        if read.is_ok() {
            let cost = cost::of_request(method, bytes, self.allowance.rate());
            self.wait(timeout, self.allowance.admit(cost)).await?;
        } else {
            self.pace().await;
        }
        read
    }

    /// Charges a response as it is sent. A stream pauses while the tenant is above its rate.
    pub(crate) fn metered(self: Arc<Self>, body: Body) -> Body {
        let mut sent = 0;
        Body::new(StreamBody::new(BodyStream::new(body).then(move |frame| {
            let (limiter, before) = (Arc::clone(&self), sent);
            sent += frame.as_ref().ok().and_then(Frame::data_ref).map_or(0, Bytes::len);
            let cost = cost::of_response(sent) - cost::of_response(before);
            async move {
                if before > 0 && cost > 0 {
                    limiter.allowance.admit(cost).await;
                } else {
                    limiter.allowance.charge(cost);
                }
                frame
            }
        })))
    }

    /// Encodes a large response of about `bytes` on another thread. With `in_pieces`, it also
    /// reaches the connection little by little.
    pub(crate) async fn encoded(
        &self,
        mut body: Body,
        bytes: usize,
        in_pieces: bool,
    ) -> Result<Body, Status> {
        if bytes <= INLINE_BYTES_MAX {
            return Ok(body);
        }
        // tonic encodes a message when the body is polled.
        let encode = move || (body.frame().now_or_never().flatten(), body);
        let (first, rest) = self.convert(bytes, encode).await?;
        let frames = match first.transpose()?.map(Frame::into_data) {
            Some(Ok(data)) if in_pieces => {
                data.chunks(PIECE_BYTES).map(|it| Frame::data(data.slice_ref(it))).collect()
            }
            Some(Ok(data)) => vec![Frame::data(data)],
            Some(Err(trailers)) => vec![trailers],
            None => Vec::new(),
        };
        let frames = stream::iter(frames).then(|frame| yield_now().map(|()| Ok(frame)));
        Ok(Body::new(StreamBody::new(frames.chain(BodyStream::new(rest)))))
    }
}

/// Copies each frame, because a small one would keep the connection's read buffer.
async fn read(mut body: Body, bytes_max: usize) -> Result<Vec<u8>, Status> {
    let mut message = Vec::new();
    while let Some(frame) = body.frame().await {
        message.extend_from_slice(&frame?.into_data().unwrap_or_default());
        if message.len() > HEAD_BYTES + bytes_max {
            return Err(error::message_too_large(message.len() - HEAD_BYTES, bytes_max));
        }
    }
    message.shrink_to_fit();
    Ok(message)
}
