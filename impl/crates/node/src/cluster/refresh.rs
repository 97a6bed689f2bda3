//! Brings this node's copy of the catalog up to date on demand. Unauthenticated clients can cause
//! that, so all callers share one read at a time.

use super::{agent, lock};
use crate::Handle;
use crate::Internal;
use roadstead_base::catalog::Head;
use roadstead_rt::time::{sleep, timeout};
use std::time::Duration;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(1);
/// Covers an election in the catalog's group, and the new controller's first poll.
const FIRST_COPY_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between two reads.
const INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(super) struct Refresh {
    /// Tells those who wait for the next read whether it has succeeded. The one in progress may
    /// have begun too early for them.
    next: Option<watch::Sender<bool>>,
    is_running: bool,
}

impl Internal<'_> {
    /// Returns whether this node has a copy of the catalog, or gets one soon. After it has lost its
    /// disk, a node does not even know that there is a catalog until the controller calls.
    pub async fn await_catalog(self) -> bool {
        timeout(FIRST_COPY_TIMEOUT, first_copy(self.0)).await.is_ok()
    }

    /// Fetches the changes that the catalog had committed before this call. Returns false if that
    /// has not succeeded within a second.
    pub async fn refresh_catalog(self) -> bool {
        if !self.0.has_catalog() {
            return false;
        }
        let (mut outcome, is_running) = {
            let mut refresh = lock(&self.0.cluster.refresh);
            let outcome = refresh.next.get_or_insert_default().subscribe();
            (outcome, std::mem::replace(&mut refresh.is_running, true))
        };
        if !is_running {
            roadstead_rt::spawn(run(self.0.clone()));
        }
        timeout(TIMEOUT, async { outcome.wait_for(|it| *it).await.is_ok() }).await.unwrap_or(false)
    }
}

async fn run(handle: Handle) {
    let next = || {
        let mut refresh = lock(&handle.cluster.refresh);
        refresh.is_running = refresh.next.is_some();
        refresh.next.take()
    };
    while let Some(outcome) = next() {
        outcome.send_replace(timeout(TIMEOUT, read(&handle)).await.unwrap_or(false));
        sleep(INTERVAL).await;
    }
}

/// Only a controller can tell a node without a copy where the catalog is.
pub(super) async fn first_copy(handle: &Handle) {
    let mut copy = handle.internal().watch_catalog();
    let _ = copy.wait_for(|it| it.as_ref().is_some_and(|it| it.head != Head::default())).await;
}

async fn read(handle: &Handle) -> bool {
    first_copy(handle).await;
    let mut latest = handle.cluster.copy.head();
    latest.revision = u64::MAX;
    agent::catch_up(handle, latest).await.is_ok()
}
