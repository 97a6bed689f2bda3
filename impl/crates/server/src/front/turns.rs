//! Bounds the requests other than gRPC's that one HTTP/2 connection has served at once.
//!
//! A connection has streams for thousands of calls, whose memory is counted. The bodies and answers
//! of other requests are bounded only one by one, so these take turns.

use axum::http::Request;
use roadstead_etcd::Share;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The turns of one connection.
pub(super) struct Turns(Arc<Semaphore>);

impl Turns {
    pub(super) fn new(count: u32) -> Self {
        Self(Arc::new(Semaphore::new(count as usize)))
    }

    /// Waits for a request's turn; `None` if the connection has no memory for one more that waits.
    pub(super) fn next<B>(
        &self,
        share: &Share,
        request: &Request<B>,
    ) -> impl Future<Output = Option<Arc<OwnedSemaphorePermit>>> + use<B> {
        let turns = Arc::clone(&self.0);
        let at_once = Arc::clone(&turns).try_acquire_owned().map_err(|_| share.wait(request));
        async move {
            let turn = match at_once {
                Ok(turn) => turn,
                Err(place) => {
                    let _place = place.ok()?;
                    turns.acquire_owned().await.ok()?
                }
            };
            Some(Arc::new(turn))
        }
    }
}
