//! Delays calls that require a leader while the node starts.
//!
//! etcd serves clients only once it has found a leader. A Roadstead node serves at once, because its
//! groups are independent. But etcd's client never retries "no leader", so a watch that reconnects
//! just after a restart would end for good.

use super::{asked::Asked, shared::Shared};
use roadstead_rt::time::{Instant, sleep};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Shared {
    /// Whether the node started less than one request timeout before `now`.
    pub(super) fn is_starting(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.started) < self.policy.timeout
    }

    /// Waits until the local replica of the call's group has a leader, the node is
    /// no longer [starting](Self::is_starting), or the client's deadline has passed.
    pub(super) async fn wait_for_first_leaders(&self, asked: &Asked) {
        let Some(group) = self.group_of(asked).ok().filter(|_| asked.require_leader) else {
            return;
        };
        while self.is_starting(Instant::now())
            && !asked.left().is_zero()
            && self.handle.internal().awaits_first_leader(group)
        {
            sleep(POLL_INTERVAL.min(asked.left())).await;
        }
    }
}
