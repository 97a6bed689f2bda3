//! Steers gRPC clients away from a node that is no longer part of its cluster, but still runs.
//!
//! gRPC balances calls over all endpoints that have sent their HTTP/2 SETTINGS, and etcd's clients
//! do not retry a write that gets *Unavailable*. A removed etcd member exits. A node must not, since
//! it can be added again. So it closes its HTTP/2 connections, and new ones too, unless they begin
//! with a request. Only gRPC clients wait for SETTINGS first, so the admin API and the probes still
//! work.

use super::preface::Opening;
use roadstead_env::rt::time::timeout;
use std::{future::pending, io, time::Duration};
use tokio::{io::AsyncRead, sync::watch};

/// How long a request may follow the preface. It needs no round trip, and some gRPC clients queue
/// their calls on the connection meanwhile.
const REQUEST_WAIT: Duration = Duration::from_millis(100);

/// Whether the node is excluded from its cluster, as one connection last saw it.
#[derive(Clone)]
pub(super) struct Exclusion(pub(super) watch::Receiver<bool>);

impl Exclusion {
    /// Reads the start of a connection. Fails if the node must not respond to it.
    pub(super) async fn admit(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Opening> {
        let mut opening = Opening::read(stream).await?;
        if *self.0.borrow_and_update() {
            let refused = |_| io::Error::other("this node is not a member of the cluster");
            timeout(REQUEST_WAIT, opening.read_until_request(stream)).await.map_err(refused)??;
        }
        Ok(opening)
    }

    /// Waits for an exclusion that begins after the connection was admitted.
    pub(super) async fn next(&mut self) {
        while self.0.changed().await.is_ok() {
            if *self.0.borrow() {
                return;
            }
        }
        pending().await
    }
}
