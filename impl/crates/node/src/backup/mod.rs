//! A node's part in backups (`docs/design/backup.md`): it reads a group's data at one moment, writes
//! the archive, and keeps a new group closed until it is restored.

mod census;
mod duty;
mod remote;
mod reserved;
mod save;
mod schedule;
mod stream;
#[cfg(test)]
mod tests;

pub(crate) use remote::serve;
pub use reserved::reserve_group;
pub(crate) use reserved::{Reservations, read_reserved};

pub use save::Saving;

pub(crate) use schedule::prepare_schedule;
pub use stream::Chunks;

use crate::{local_node::LocalNode, router::Router};
use parking_lot::Mutex;
use roadstead_backup::archive::Span;
use roadstead_cluster::{ClusterHandle, catalog::LocalCatalog};
use std::sync::Arc;
use tokio::sync::{Notify, Semaphore};

/// Groups that are saved at once for each kind of [`Requester`]. Each holds a view, which keeps old
/// data from being reclaimed.
const SAVINGS_MAX: [usize; 3] = [4, 4, 48];

/// Who wants an export. Slow downloads of clients must not prevent the cluster's backups.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
enum Requester {
    Operator,
    Client,
    Archiver(Span),
}

/// Saves groups, writes the archive, and creates groups for a restore.
#[derive(Clone, Debug)]
pub struct Backups {
    pub(crate) router: Router,
    pub(crate) cluster: ClusterHandle,
    pub(crate) shared: Arc<Shared>,
}

impl Backups {
    const fn node(&self) -> &LocalNode {
        &self.router.node
    }

    fn catalog(&self) -> &LocalCatalog {
        &self.router.node.catalog
    }
}

/// What the handles of one node share.
#[derive(Debug)]
pub(crate) struct Shared {
    savings: [Arc<Semaphore>; 3],
    duty: Mutex<duty::Duty>,
    /// An operator waits for the archive.
    wake: Notify,
    transfers: Mutex<remote::Transfers>,
    pub(crate) reservations: Reservations,
}

impl Default for Shared {
    fn default() -> Self {
        let (duty, wake, transfers, reservations) = Default::default();
        Self {
            savings: SAVINGS_MAX.map(|it| Semaphore::new(it).into()),
            duty,
            wake,
            transfers,
            reservations,
        }
    }
}

impl Shared {
    fn turns(&self, requester: Requester) -> Arc<Semaphore> {
        let [operators, clients, archiver] = &self.savings;
        Arc::clone(match requester {
            Requester::Operator => operators,
            Requester::Client => clients,
            Requester::Archiver(_) => archiver,
        })
    }
}
