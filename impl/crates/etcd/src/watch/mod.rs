//! The service `Watch`: what changes, in order, without a gap and without repetition.
//!
//! Changes lie in the store under their revisions, and a watch is a place in that order. So nothing
//! is queued for a client that does not read: its place stays, and the store has what it missed.
//! What all watches of a group have in common is its [`feed`](feed::Feed), which reads each change
//! once and wakes those that want it; a [`stream`](stream::Stream) sends. Locks and elections wait
//! for changes in the same way ([`changed()`]).

mod changed;
mod feed;
mod message;
mod outgoing;
mod places;
mod stream;

use super::{Etcd, asked::Asked};
use axum::http::{Request, Response, header::CONTENT_TYPE};
use tonic::{
    Streaming,
    body::Body,
    codegen::{Body as HttpBody, StdError},
    metadata::GRPC_CONTENT_TYPE,
};

pub(super) use self::{changed::changed, feed::Feeds, places::Wanted};

/// The service's one method.
pub(super) fn serve<B>(etcd: Etcd, request: Request<B>, message_bytes_max: usize) -> Response<Body>
where
    B: HttpBody + Send + 'static,
    B::Error: Into<StdError> + Send,
{
    let request = tonic::Request::from_http(request);
    let asked = match Asked::of(&request, &etcd.0.policy) {
        Ok(asked) => asked,
        Err(status) => return status.into_http(),
    };
    let body = request.into_inner();
    let requests = Streaming::new_request(message::Requests, body, None, Some(message_bytes_max));
    let share = asked.share.clone().unwrap_or_else(|| etcd.0.share());
    let (out, frames) = outgoing::channel(share.calls);
    tokio::spawn(stream::Stream::new(etcd, asked, out, share.watches.permit()).run(requests));
    let mut response = Response::new(Body::new(frames));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}
