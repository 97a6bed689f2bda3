//! Delays calls that require a leader while the node starts.
//!
//! etcd serves clients only once it has found a leader. A Roadstead node serves at once, because its
//! groups are independent. But etcd's client never retries "no leader", so a watch that reconnects
//! just after a restart would end for good.

use super::{asked::Asked, groups::Groups};
use roadstead_env::rt::time::{Instant, sleep};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The first moments of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Startup {
    /// When the node began to serve.
    started: Instant,
    request_timeout: Duration,
}

impl Startup {
    pub(super) fn begin(request_timeout: Duration) -> Self {
        Self { started: Instant::now(), request_timeout }
    }

    /// Whether the node started less than one request timeout before `now`.
    pub(super) fn is_starting(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.started) < self.request_timeout
    }

    /// Waits until the local replica of the call's group has a leader, the node is
    /// no longer [starting](Self::is_starting), or the client's deadline has passed.
    pub(super) async fn wait_for_first_leaders(&self, groups: &Groups, asked: &Asked) {
        let Some(group) = groups.group_of(asked).ok().filter(|_| asked.require_leader) else {
            return;
        };
        while self.is_starting(Instant::now())
            && !asked.left().is_zero()
            && groups.handle.internal().awaits_first_leader(group)
        {
            sleep(POLL_INTERVAL.min(asked.left())).await;
        }
    }
}
