//! Converts large messages to and from JSON on a dedicated thread, one at a time. A connection may
//! share its thread with consensus, whose heartbeats must not wait that long.

use crate::error;
use roadstead_rt::worker;
use std::{fmt::Display, sync::Arc};
use tokio::sync::Semaphore;
use tonic::Status;

/// Smaller messages are converted on the caller's thread.
const INLINE_BYTES_MAX: usize = 4 << 20;

/// Messages that wait are charged to their connections, which bounds the queue.
#[derive(Clone, Debug)]
pub(super) struct Converter(Arc<Semaphore>);

impl Converter {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    /// Runs the conversion of a message of `bytes`.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        convert: impl FnOnce() -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        if bytes <= INLINE_BYTES_MAX {
            return convert();
        }
        let permit = Arc::clone(&self.0).acquire_owned().await.map_err(|_| error::stopped())?;
        let work = move || {
            let _permit = permit; // held even if the caller is gone
            convert()
        };
        let failed = |why: &dyn Display| Status::unavailable(format!("roadstead: {why}"));
        let (_, result) = worker::run("json", work).map_err(|error| failed(&error))?;
        result.await.map_err(|error| failed(&error))?
    }
}
