//! etcd's gRPC service `Watch`: streams changes in order, without gaps or duplicates.
//!
//! Changes are stored by revision, and a watch is a cursor into that order. So nothing is queued
//! for a slow client: its cursor stays put, and the store has what it missed. All watches of a
//! group share its [`feed`](feed::Feed), which reads each change once and wakes the watches that
//! match; a [`stream`](stream::Stream) sends the events. Locks and elections wait for changes in
//! the same way ([`changed()`]). Watches that are behind the feed share a [`scan`](scan::Scan).

mod changed;
mod changes;
mod cursors;
mod feed;
mod feeds;
mod local;
mod message;
mod outgoing;
mod remote;
mod scan;
mod stream;

use super::{Etcd, asked::Asked};
use axum::http::{Request, Response, header::CONTENT_TYPE};
use tonic::{
    Streaming,
    body::Body,
    codegen::{Body as HttpBody, StdError},
    metadata::GRPC_CONTENT_TYPE,
};

pub(super) use self::{changed::changed, cursors::Wanted, feeds::Feeds};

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
    let (out, frames) = outgoing::channel(share.calls.clone());
    roadstead_rt::spawn(
        stream::Stream::new(etcd, asked, out, share.watches.permit()).run(requests),
    );
    let mut response = Response::new(Body::new(frames));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}
