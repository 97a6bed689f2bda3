//! etcd's gRPC service `Watch`: streams changes in order, without gaps or duplicates.
//!
//! Changes are stored by revision, and a watch is a cursor into that order. So nothing is queued
//! for a slow client: its cursor stays put, and the store has what it missed. All watches of a
//! group share its [`feed`](feed::Feed), which reads each change once and wakes the watches that
//! match; a [`stream`](stream::Stream) sends the events. Locks and elections wait for changes in
//! the same way ([`changed`]). Watches that are behind the feed share a [`scan`](scan::Scan).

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

use self::feeds::Feeds;
use super::{asked::Asked, groups::Groups, memory::Accounts};
use axum::http::{Request, Response, header::CONTENT_TYPE};
use std::{sync::Arc, time::Duration};
use tonic::{
    Streaming,
    body::Body,
    codegen::{Body as HttpBody, StdError},
    metadata::GRPC_CONTENT_TYPE,
};

pub(super) use self::cursors::Wanted;

/// Serves watches.
#[derive(Clone, Debug)]
pub(super) struct Watches {
    groups: Arc<Groups>,
    /// What is watched on this node.
    feeds: Arc<Feeds>,
    /// Time between progress notifications of a watch.
    progress_interval: Duration,
}

impl Watches {
    pub(super) fn new(groups: &Arc<Groups>, progress_interval: Duration) -> Self {
        Self { groups: Arc::clone(groups), feeds: Arc::default(), progress_interval }
    }

    /// All connections of a tenant share its feed, and all feeds the node's memory.
    pub(super) fn for_tenant(&self, groups: &Arc<Groups>) -> Self {
        Self {
            groups: Arc::clone(groups),
            feeds: Arc::clone(&self.feeds),
            progress_interval: self.progress_interval,
        }
    }

    /// The service's one method.
    pub(super) fn serve<B>(
        &self,
        accounts: &Accounts,
        request: Request<B>,
        message_bytes_max: usize,
    ) -> Response<Body>
    where
        B: HttpBody + Send + 'static,
        B::Error: Into<StdError> + Send,
    {
        let request = tonic::Request::from_http(request);
        let asked = match Asked::of(&request, &self.groups.policy) {
            Ok(asked) => asked,
            Err(status) => return status.into_http(),
        };
        let body = request.into_inner();
        let requests =
            Streaming::new_request(message::Requests, body, None, Some(message_bytes_max));
        let (out, frames) = outgoing::channel(accounts.calls.clone());
        roadstead_env::rt::spawn(
            stream::Stream::new(self.clone(), asked, out, accounts.watches.permit()).run(requests),
        );
        let mut response = Response::new(Body::new(frames));
        response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
        response
    }
}
