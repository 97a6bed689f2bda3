//! Bounds the memory of calls. A connection may have a thousand of them, each with a message of
//! megabytes that arrives slowly, or an answer that is read slowly; so their bytes are counted,
//! over all connections, and whoever would exceed the bound is told to come again. No connection
//! gets more than it leaves to others.

use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tonic::{Status, codegen::StdError};

use super::error;
use bytes::Bytes;
use roadstead_base::budget::{Budget, Counted as Sent, Exceeded, Taken, Taker};
use roadstead_kv::ANSWER_BYTES_MAX;

/// Bytes of messages that are not whole yet, and of large answers that are not sent yet, over all
/// connections of the node. One answer of the largest size leaves as much to others, while these
/// have 64 MiB at most.
const CALLS_BYTES_MAX: usize = 2 * ANSWER_BYTES_MAX + (64 << 20);

/// Answers up to this size are not counted: a call takes about as much in any case.
const SMALL_ANSWER_BYTES: usize = 4 << 10;

/// The budget of all calls of a node.
pub(super) fn calls() -> Budget {
    Budget::new(CALLS_BYTES_MAX)
}

/// Bytes of all watches of the node: some 250,000 of them.
const WATCHES_BYTES_MAX: usize = 256 << 20;

/// The budget of all watches of a node.
pub(super) fn watches() -> Budget {
    Budget::new(WATCHES_BYTES_MAX)
}

/// What one connection takes of what all share. Each of its requests carries it.
#[derive(Clone, Debug)]
pub struct Share {
    pub(super) calls: Taker,
    pub(super) watches: Taker,
    pub(super) passwords: Taker,
    /// Whether this request may do what the admin API's may.
    pub is_admin: bool,
}

/// Takes an answer's bytes, until the guard and all that it was given to are dropped.
pub(super) fn take_answer(taker: &Taker, bytes: usize) -> Result<Option<Held>, Exceeded> {
    if bytes <= SMALL_ANSWER_BYTES {
        return Ok(None);
    }
    let mut taken = taker.taken();
    taken.add_fairly(bytes)?;
    Ok(Some(Held(Arc::new(taken))))
}

/// The place of a large answer. It travels with the response, and then with the bytes of its body.
#[derive(Clone, Debug)]
pub(super) struct Held(Arc<Taken>);

impl Held {
    /// Keeps the place for as long as these bytes live.
    pub(super) fn keep(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Sent::new(bytes, self.0))
    }
}

/// A request's body while its message arrives.
pub(super) struct Counted<B> {
    body: B,
    taken: Taken,
}

impl<B> Counted<B> {
    pub(super) fn new(body: B, taker: &Taker) -> Self {
        Self { body, taken: taker.taken() }
    }
}

impl<B: HttpBody + Unpin> HttpBody for Counted<B>
where
    B::Data: AsRef<[u8]>,
    B::Error: Into<StdError>,
{
    type Data = B::Data;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, StdError>>> {
        let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)) else {
            return Poll::Ready(None);
        };
        let frame = frame.map_err(Into::into)?;
        if let Some(data) = frame.data_ref() {
            self.taken.add_fairly(data.as_ref().len()).map_err(error::exceeded)?;
        }
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response's body whose bytes count until they have left. HTTP/2 takes a body long before it may
/// send it, so the guard goes with the bytes themselves.
pub(super) struct Holding {
    pub(super) body: tonic::body::Body,
    pub(super) held: Held,
}

impl HttpBody for Holding {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let count = |bytes| Bytes::from_owner(Sent::new(bytes, self.held.0.clone()));
        Poll::Ready(frame.map(|frame| Ok(frame?.map_data(count))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    /// Goal: an answer counts until its bytes have left, however early the transport takes the
    /// body. Method: the body is read to its end and dropped; the bytes stay.
    #[test]
    fn an_answer_counts_until_its_bytes_are_gone() {
        let client = calls().taker();
        let held = take_answer(&client, ANSWER_BYTES_MAX).unwrap().unwrap();
        let mut body =
            Holding { body: tonic::body::Body::new(axum::body::Body::from("answer")), held };
        let mut context = Context::from_waker(std::task::Waker::noop());
        let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut context) else {
            panic!("no frame")
        };
        let bytes = frame.into_data().unwrap();
        assert!(matches!(Pin::new(&mut body).poll_frame(&mut context), Poll::Ready(None)));
        drop(body);
        assert!(take_answer(&client, ANSWER_BYTES_MAX).is_err(), "it waits in the transport");
        assert_eq!(bytes, "answer");
        drop(bytes);
        assert!(take_answer(&client, ANSWER_BYTES_MAX).is_ok());
    }

    #[test]
    fn what_is_taken_comes_back() {
        let client = calls().taker();
        assert!(take_answer(&client, SMALL_ANSWER_BYTES).unwrap().is_none());
        let first = take_answer(&client, ANSWER_BYTES_MAX).unwrap();
        let mut message = client.taken();
        let refused = error::exceeded(message.add_fairly(64 << 20).unwrap_err());
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::ResourceExhausted, "etcdserver: too many requests")
        );
        drop((first, message));
        assert!(take_answer(&client, ANSWER_BYTES_MAX).is_ok());
        assert!(take_answer(&client, ANSWER_BYTES_MAX).is_ok(), "the answer before was dropped");
    }
}
