//! Charges the memory of calls to the node's quota. A connection may have thousands of calls, each
//! with a message of megabytes that arrives slowly, or an answer that is read slowly. A call that
//! finds no room is refused with "too many requests".

use axum::http::Request;
use futures_util::StreamExt;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Body as HttpBody, Frame};
use parking_lot::Mutex;
use std::sync::Arc;
use tonic::{Status, body::Body, codegen::StdError};

use super::{error, passwords::Requester, protobuf::HEAD_BYTES};
use bytes::Bytes;
use roadstead_base::flow::{Account, Exceeded, Permit};

/// What a call takes beside its headers and messages: tonic's two buffers, its tasks, its stream.
const CALL_BYTES: usize = 32 << 10;
/// What a header takes beside its name and value. Source: RFC 9113 §6.5.2.
const HEADER_BYTES: usize = 32;
/// Answers up to this size are not counted: a call takes about as much in any case.
pub(super) const SMALL_ANSWER_BYTES: usize = 4 << 10;

/// A connection's accounts with the node's quotas.
#[derive(Clone, Debug)]
pub(super) struct Accounts {
    pub(super) calls: Account,
    /// For calls that wait for others. However many they are, they leave room for those.
    pub(super) waiting: Account,
    pub(super) watches: Account,
    pub(super) passwords: Requester,
}

/// The memory of a call without its messages.
pub(super) fn call_bytes<B>(request: &Request<B>) -> usize {
    let headers = request.headers().iter();
    let head = headers.map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
    let query = request.uri().path_and_query().map_or(0, |it| it.as_str().len());
    CALL_BYTES + query + head.sum::<usize>()
}

/// The allocator rounds the buffer of a large message up by as much as a quarter.
pub(super) const fn allocated(bytes: usize) -> usize {
    bytes + bytes / 1024 * 256
}

/// The memory of an open call. It counts until the last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Call(Arc<Mutex<Permit>>);

impl Call {
    pub(super) fn open<B>(account: &Account, request: &Request<B>) -> Result<Self, Status> {
        let permit = account.acquire(call_bytes(request)).map_err(error::exceeded)?;
        Ok(Self(Arc::new(Mutex::new(permit))))
    }

    /// For the bytes of a request alone.
    pub(super) fn empty(account: &Account) -> Self {
        Self(Arc::new(Mutex::new(account.permit())))
    }

    pub(super) fn add(&self, bytes: usize) -> Result<(), Status> {
        let mut permit = self.0.lock();
        permit.add_fairly(bytes).map_err(error::exceeded)
    }
}

/// The permit for a large answer. It travels with the response, and then with its bytes.
pub(super) fn admit_answer(
    account: &Account,
    bytes: usize,
) -> Result<Option<Arc<Permit>>, Exceeded> {
    (bytes > SMALL_ANSWER_BYTES).then(|| account.acquire(bytes).map(Arc::new)).transpose()
}

/// A request's body that charges its bytes to its call as they arrive, and fails without room.
pub(super) fn counted(
    body: impl HttpBody<Data = Bytes, Error: Into<StdError>>,
    call: Call,
    bytes_max: usize,
) -> impl HttpBody<Data = Bytes, Error = StdError> {
    let (mut head, mut filled) = ([0; HEAD_BYTES], 0);
    StreamBody::new(BodyStream::new(body).map(move |frame| {
        let frame = frame.map_err(Into::into)?;
        if let Some(data) = frame.data_ref() {
            // The decoder has the same limit, but not etcd's error for it.
            let taken = data.len().min(HEAD_BYTES - filled);
            head[filled..filled + taken].copy_from_slice(&data[..taken]);
            filled += taken;
            let [_, length @ ..] = head;
            let length = u32::from_be_bytes(length) as usize;
            if filled == HEAD_BYTES && length > bytes_max {
                return Err(error::message_too_large(length, bytes_max).into());
            }
            call.add(allocated(data.len()))?;
        }
        Ok(frame)
    }))
}

/// A response's body that keeps `kept` until it has ended and its bytes have left. HTTP/2 takes a
/// body long before it may send it, so a clone goes with the bytes themselves.
pub fn keeping(body: Body, kept: impl Clone + Send + 'static) -> Body {
    keeping_and_showing(body, kept, |_| {})
}

/// The same, and `look` sees each frame.
pub(super) fn keeping_and_showing(
    body: Body,
    kept: impl Clone + Send + 'static,
    mut look: impl FnMut(&Frame<Bytes>) + Send + 'static,
) -> Body {
    Body::new(body.map_frame(move |frame| {
        look(&frame);
        frame.map_data(|bytes| Bytes::from_owner(Keeps { bytes, _kept: kept.clone() }))
    }))
}

struct Keeps<T> {
    bytes: Bytes,
    _kept: T,
}

impl<T> AsRef<[u8]> for Keeps<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A stream of answers, each of which counts until it has left. Its bytes exist, so they count even
/// without room; it is the next call or page that is refused.
pub(super) fn streamed(body: Body, account: Account) -> Body {
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|bytes| {
            let mut permit = account.permit();
            let _ = permit.add(bytes.len());
            Arc::new(permit).attach(bytes)
        })
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::{flow::AtomicQuota, memory::ETCD_CALLS_BYTES_MAX};
    use roadstead_kv::ANSWER_BYTES_MAX;
    use std::{
        pin::Pin,
        task::{Context, Poll},
    };
    use tonic::Code;

    /// Goal: an answer counts until its bytes have left, however early the transport takes the
    /// body. Method: the body is read to its end and dropped; the bytes stay.
    #[test]
    fn an_answer_counts_until_its_bytes_are_gone() {
        let client = AtomicQuota::new(ETCD_CALLS_BYTES_MAX).account();
        let held = admit_answer(&client, ANSWER_BYTES_MAX).unwrap().unwrap();
        let mut body = keeping(Body::new(axum::body::Body::from("answer")), held);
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

    #[tokio::test]
    async fn a_request_counts_while_it_arrives_and_is_refused_without_room() {
        const EMPTY: &str = "\0\0\0\0\0";
        const ONE_BYTE: &str = "\0\0\0\0\x01a";
        let quota = AtomicQuota::new(12);
        let call = || Call::empty(&quota.account());
        let request =
            |text| counted(axum::body::Body::from(text), call(), error::MESSAGE_BYTES_MAX);
        let mut first = Box::pin(request(EMPTY));
        assert_eq!(first.frame().await.unwrap().unwrap().into_data().unwrap(), EMPTY);
        let refused = request(ONE_BYTE).collect().await.unwrap_err();
        assert_eq!(Status::from_error(refused).code(), Code::ResourceExhausted);
        drop(first);
        assert_eq!(request(ONE_BYTE).collect().await.unwrap().to_bytes(), ONE_BYTE);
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
