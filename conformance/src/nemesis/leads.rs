//! Leadership of the clients' groups and of the catalog is transferred, again and again, to each node in turn.

use super::{admin, target::Target};
use std::time::Duration;
use tokio::{task::JoinSet, time::sleep};

/// Time for some requests between two transfers of a group.
const PAUSE: Duration = Duration::from_millis(100);

/// Passes them on.
#[derive(Debug, Default)]
pub(super) struct Leads(JoinSet<()>);

impl Leads {
    /// From now on.
    pub(super) fn begin(&mut self, targets: Vec<Target>, groups: Vec<i32>) {
        self.0.spawn(pass_on(targets, groups));
    }

    /// Until now.
    pub(super) fn end(&mut self) {
        self.0.abort_all();
    }
}

async fn pass_on(targets: Vec<Target>, groups: Vec<i32>) {
    loop {
        for next in (1..).take(targets.len()) {
            for group in &groups {
                // Only the leader can do it; the others refuse.
                for target in &targets {
                    let _ = admin::lead(*target, *group, next).await;
                }
            }
            sleep(PAUSE).await;
        }
    }
}
