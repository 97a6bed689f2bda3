//! Brings this node's copy of the catalog up to date on demand. Unauthenticated clients can cause
//! that, so all callers share one read at a time.

use super::{ClusterHandle, agent, store};
use roadstead_api::{catalog::Head, types::ErrorBody};
use roadstead_env::rt::time::{sleep, timeout};
use roadstead_spec::NodeId;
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

impl ClusterHandle {
    /// Returns whether this node has a copy of the catalog, or gets one soon. After it has lost its
    /// disk, a node does not even know that there is a catalog until the controller calls.
    pub async fn await_catalog(&self) -> bool {
        timeout(FIRST_COPY_TIMEOUT, first_copy(self)).await.is_ok()
    }

    /// Fetches the changes that the catalog had committed before this call. Returns false if that
    /// has not succeeded within a second.
    pub async fn refresh_catalog(&self) -> bool {
        if !self.catalog().exists() {
            return false;
        }
        let (mut outcome, is_running) = {
            let mut refresh = self.shared.refresh.lock();
            let outcome = refresh.next.get_or_insert_default().subscribe();
            (outcome, std::mem::replace(&mut refresh.is_running, true))
        };
        if !is_running {
            roadstead_env::rt::spawn(run(self.clone()));
        }
        timeout(TIMEOUT, async { outcome.wait_for(|it| *it).await.is_ok() }).await.unwrap_or(false)
    }

    /// Catches up with at least `wanted`. Returns the nodes that have become active.
    pub(super) async fn sync_copy(&self, wanted: Head) -> Result<Vec<NodeId>, ErrorBody> {
        let (copy, _syncing) = (&self.catalog().copy, self.shared.syncing.lock().await);
        let known = copy.head();
        if known >= wanted {
            return Ok(Vec::new());
        }
        let (head, records) = store::read(self, wanted.lineage.group, known).await?;
        Ok(if head <= known { Vec::new() } else { copy.advance(known, head, records) })
    }
}

async fn run(handle: ClusterHandle) {
    let next = || {
        let mut refresh = handle.shared.refresh.lock();
        refresh.is_running = refresh.next.is_some();
        refresh.next.take()
    };
    while let Some(outcome) = next() {
        outcome.send_replace(timeout(TIMEOUT, read(&handle)).await.unwrap_or(false));
        sleep(INTERVAL).await;
    }
}

/// Only a controller can tell a node without a copy where the catalog is.
pub(super) async fn first_copy(handle: &ClusterHandle) {
    let mut copy = handle.catalog().watch();
    let _ = copy.wait_for(|it| it.as_ref().is_some_and(|it| it.head != Head::default())).await;
}

async fn read(handle: &ClusterHandle) -> bool {
    first_copy(handle).await;
    let mut latest = handle.catalog().copy.head();
    latest.revision = u64::MAX;
    agent::catch_up(handle, latest).await.is_ok()
}
