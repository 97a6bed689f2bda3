//! Sends a group's requests to its leader once a follower has reported forwarding one there.
//!
//! Forwarding works, so this must never make a request wait: a group moves only to an open
//! connection, and only addresses that the application has configured are dialled for it.

use super::{Shared, target::Target};
use parking_lot::Mutex;
use roadstead_env::rt::time::Instant;
use roadstead_spec::NodeId;
use std::{sync::Arc, time::Duration};

/// Forwarded writes that are worth further connections. A client with a few requests opens none.
const FORWARDS_MIN: u32 = 32;
/// The least time between two attempts, in addition to the connect timeout.
const RETRY: Duration = Duration::from_secs(1);

/// Writes that went to a leader to which the client has no connection.
#[derive(Debug, Default)]
pub(super) struct Detours(Mutex<(u32, Option<Instant>)>);

impl Detours {
    /// Counts one, and returns whether it is time to connect.
    fn count(&self, interval: Duration) -> bool {
        let (count, dialled) = &mut *self.0.lock();
        *count = count.saturating_add(1);
        let is_due = *count >= FORWARDS_MIN && dialled.is_none_or(|at| at.elapsed() >= interval);
        if is_due {
            (*count, *dialled) = (0, Some(Instant::now()));
        }
        is_due
    }
}

impl Shared {
    pub(super) fn prefer(self: &Arc<Self>, target: &Target, leader: NodeId) {
        if let Some(position) = self.nodes.connected_to(leader) {
            return target.follow(position);
        }
        if self.detours.count(self.nodes.options.connect_timeout.saturating_add(RETRY)) {
            for endpoint in self.nodes.configured_for(leader) {
                let shared = Arc::clone(self);
                roadstead_env::rt::spawn(async move { drop(shared.nodes.link(&endpoint).await) });
            }
        }
    }
}
