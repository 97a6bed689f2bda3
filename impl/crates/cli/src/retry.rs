//! Retries an idempotent request while the cluster is unavailable.

use crate::failure::Failure;
use roadstead_api::types::ErrorCode;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn while_unavailable<T>(
    timeout: Duration,
    request: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let begun = Instant::now();
    loop {
        let response = request().await;
        let is_unavailable =
            matches!(&response, Err(Failure::Failed(why)) if why.code == ErrorCode::Unavailable);
        if !is_unavailable || begun.elapsed() >= timeout {
            return response;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
