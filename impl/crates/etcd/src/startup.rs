//! Delays calls that require a leader while the node starts.
//!
//! etcd serves clients only once it has found a leader. A Roadstead node serves at once, because its
//! groups are independent. But etcd's client never retries "no leader", so a watch that reconnects
//! just after a restart would end for good.

use super::{asked::Asked, shared::Shared};
use roadstead_rt::time::{Instant, sleep};
use roadstead_spec::GroupId;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Shared {
    /// Whether the node started less than one request timeout before `now`.
    pub(super) fn is_starting(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.started) < self.policy.timeout
    }

    /// A routed group also needs the users before it serves.
    fn is_opening(&self, group: GroupId) -> bool {
        self.handle.internal().awaits_first_leader(group)
            || (self.keyspace.is_routed(group)
                && self.gates.is_closed(group)
                && self.member(group).is_some())
    }

    /// Waits until the local replicas that the call may need are ready, the node is
    /// no longer [starting](Self::is_starting), or the client's deadline has passed.
    pub(super) async fn wait_for_first_leaders(&self, asked: &Asked) {
        if !asked.require_leader {
            return;
        }
        let mut groups = self.groups_of(asked).unwrap_or_default();
        // Logins go there, whichever group the call names.
        groups.extend(self.first_group().ok());
        while self.is_starting(Instant::now())
            && !asked.left().is_zero()
            && groups.iter().any(|it| self.is_opening(*it))
        {
            sleep(POLL_INTERVAL.min(asked.left())).await;
        }
    }
}
