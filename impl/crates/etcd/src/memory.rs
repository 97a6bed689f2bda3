//! Charges the memory of calls to the node's quota. A connection may have a thousand calls, each
//! with a message of megabytes that arrives slowly, or an answer that is read slowly. A call that
//! finds no room is refused with "too many requests".

use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tonic::{Status, codegen::StdError};

use super::error;
use bytes::Bytes;
use roadstead_base::flow::{Account, Exceeded, Permit};

/// Answers up to this size are not counted: a call takes about as much in any case.
const SMALL_ANSWER_BYTES: usize = 4 << 10;

/// A connection's accounts with the node's quotas. Each of its requests carries them.
#[derive(Clone, Debug)]
pub struct Share {
    pub(super) calls: Account,
    pub(super) watches: Account,
    pub(super) passwords: Account,
    /// Whether this request may do what the admin API's may.
    pub is_admin: bool,
}

/// The permit for a large answer. It travels with the response, and then with the bytes of its body.
pub(super) fn admit_answer(
    account: &Account,
    bytes: usize,
) -> Result<Option<Arc<Permit>>, Exceeded> {
    (bytes > SMALL_ANSWER_BYTES).then(|| account.acquire(bytes).map(Arc::new)).transpose()
}

/// A request's body while its message arrives.
pub(super) struct Counted<B> {
    body: B,
    permit: Permit,
}

impl<B> Counted<B> {
    pub(super) fn new(body: B, account: &Account) -> Self {
        Self { body, permit: account.permit() }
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
            self.permit.add_fairly(data.as_ref().len()).map_err(error::exceeded)?;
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
/// send it, so the permit goes with the bytes themselves.
pub(super) struct Holding {
    pub(super) body: tonic::body::Body,
    pub(super) held: Arc<Permit>,
}

impl HttpBody for Holding {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let count = |bytes| self.held.clone().attach(bytes);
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
    use roadstead_base::{flow::AtomicQuota, memory::ETCD_CALLS_BYTES_MAX};
    use roadstead_kv::ANSWER_BYTES_MAX;
    use tonic::Code;

    /// Goal: an answer counts until its bytes have left, however early the transport takes the
    /// body. Method: the body is read to its end and dropped; the bytes stay.
    #[test]
    fn an_answer_counts_until_its_bytes_are_gone() {
        let client = AtomicQuota::new(ETCD_CALLS_BYTES_MAX).account();
        let held = admit_answer(&client, ANSWER_BYTES_MAX).unwrap().unwrap();
        let mut body =
            Holding { body: tonic::body::Body::new(axum::body::Body::from("answer")), held };
        let mut context = Context::from_waker(std::task::Waker::noop());
        let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut context) else {
            panic!("no frame")
        };
        let bytes = frame.into_data().unwrap();
        assert!(matches!(Pin::new(&mut body).poll_frame(&mut context), Poll::Ready(None)));
        drop(body);
        assert!(admit_answer(&client, ANSWER_BYTES_MAX).is_err(), "it waits in the transport");
        assert_eq!(bytes, "answer");
        drop(bytes);
        assert!(admit_answer(&client, ANSWER_BYTES_MAX).is_ok());
    }

    #[test]
    fn what_is_taken_comes_back() {
        let client = AtomicQuota::new(ETCD_CALLS_BYTES_MAX).account();
        assert!(admit_answer(&client, SMALL_ANSWER_BYTES).unwrap().is_none());
        let first = admit_answer(&client, ANSWER_BYTES_MAX).unwrap();
        let mut message = client.permit();
        let refused = error::exceeded(message.add_fairly(64 << 20).unwrap_err());
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::ResourceExhausted, "etcdserver: too many requests")
        );
        drop((first, message));
        assert!(admit_answer(&client, ANSWER_BYTES_MAX).is_ok());
        assert!(admit_answer(&client, ANSWER_BYTES_MAX).is_ok(), "the answer before was dropped");
    }
}
