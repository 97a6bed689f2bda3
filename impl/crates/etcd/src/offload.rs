//! Runs long computations on other threads. A connection may share its thread with consensus, and
//! with the connections of other tenants.

use crate::error;
use roadstead_env::rt::worker;
use std::{fmt::Display, sync::Arc};
use tokio::sync::Semaphore;
use tonic::Status;

/// Takes a permit of each queue in order, and then runs `work` on a thread of this name. Users whose
/// own queues have one permit are served round robin by the queue that they share.
pub(super) async fn run<T: Send + 'static>(
    name: &'static str,
    queues: &[Arc<Semaphore>],
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let mut permits = Vec::new();
    for queue in queues {
        permits.push(Arc::clone(queue).acquire_owned().await.map_err(|_| error::stopped())?);
    }
    let work = move || {
        let _permits = permits; // held even if the caller is gone
        work()
    };
    let failed = |why: &dyn Display| Status::unavailable(format!("roadstead: {why}"));
    let (_, result) = worker::run(name, work).map_err(|error| failed(&error))?;
    result.await.map_err(|error| failed(&error))
}
