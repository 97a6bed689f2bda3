//! Converts large messages to and from JSON on a dedicated thread, one at a time. A connection may
//! share its thread with consensus, whose heartbeats must not wait that long.

use crate::{connection::Connection, limits::Limiter, offload};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::Status;

/// Smaller messages are converted on the caller's thread.
const INLINE_BYTES_MAX: usize = 4 << 20;
/// JSON takes about this many times as long as protobuf.
const SLOWDOWN: usize = 4;

/// Messages that wait are charged to their connections, which bounds the queue.
#[derive(Clone, Debug)]
pub(super) enum Converter {
    Node(Arc<Semaphore>),
    Tenant(Arc<Limiter>),
}

impl Converter {
    pub(super) fn new() -> Self {
        Self::Node(Arc::new(Semaphore::new(1)))
    }

    /// The converter for a connection. Each tenant has its own queue.
    pub(super) fn of(&self, connection: &Connection) -> Self {
        connection.charged().cloned().map_or_else(|| self.clone(), Self::Tenant)
    }

    /// Runs the conversion of a message of `bytes`.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        convert: impl FnOnce() -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        match self {
            Self::Node(_) if bytes <= INLINE_BYTES_MAX => convert(),
            Self::Node(queue) => offload::run("json", std::slice::from_ref(queue), convert).await?,
            Self::Tenant(limiter) => limiter.convert(SLOWDOWN * bytes, convert).await?,
        }
    }
}
