//! Leadership of the clients' groups and of the catalog is transferred, again and again, to each node in turn.

use super::admin;
use std::{net::SocketAddr, time::Duration};
use tokio::{task::JoinSet, time::sleep};

/// Time for some requests between two transfers of a group.
const PAUSE: Duration = Duration::from_millis(100);

/// Passes them on.
#[derive(Debug, Default)]
pub(super) struct Leads(JoinSet<()>);

impl Leads {
    /// From now on.
    pub(super) fn begin(&mut self, addresses: Vec<SocketAddr>, groups: Vec<i32>) {
        self.0.spawn(pass_on(addresses, groups));
    }

    /// Until now.
    pub(super) fn end(&mut self) {
        self.0.abort_all();
    }
}

async fn pass_on(addresses: Vec<SocketAddr>, groups: Vec<i32>) {
    loop {
        for next in (1..).take(addresses.len()) {
            for group in &groups {
                // Only the leader can do it; the others refuse.
                for address in &addresses {
                    let _ = admin::lead(*address, *group, next).await;
                }
            }
            sleep(PAUSE).await;
        }
    }
}
