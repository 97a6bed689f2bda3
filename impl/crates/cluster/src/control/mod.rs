//! The catalog, and the driver of the [controller](roadstead_spec::cluster).
//!
//! ```text
//!   any node                       the catalog's leader                    each node
//!   client ──Request──▶ controller ──records──▶ store ◀──pages── copy
//!                           │ ▲                                   ▲
//!                           │ └── poller ◀──Inventory── agent ────┘
//!                           └─────────────Act──────────▶  └──▶ event loop
//! ```

mod adopt;
mod agent;
mod automatic;
mod client;
mod controller;
mod current;
mod etcd;
mod load;
mod message;
mod policies;
mod poller;
mod refresh;
pub(crate) mod restored;
mod store;
mod tenants;
#[cfg(test)]
mod tests;

pub(crate) use agent::serve;
pub(crate) use controller::Controllers;

use crate::{catalog::LocalCatalog, local_node::LocalNode, router::Router};
use parking_lot::Mutex;
use roadstead_spec::NodeId;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Changes and reads the catalog, from any node.
#[derive(Clone, Debug)]
pub struct ClusterHandle {
    pub(crate) router: Router,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    refresh: Mutex<refresh::Refresh>,
    /// Held while the copy catches up.
    syncing: tokio::sync::Mutex<()>,
    /// The node whose controller was heard last.
    leader: Mutex<Option<NodeId>>,
    /// The controller that runs here.
    controller: Mutex<Option<mpsc::Sender<controller::Event>>>,
}

impl ClusterHandle {
    pub(crate) fn new(router: Router) -> Self {
        Self { router, shared: Arc::default() }
    }

    pub(crate) const fn node(&self) -> &LocalNode {
        &self.router.node
    }

    pub(crate) fn catalog(&self) -> &LocalCatalog {
        &self.router.node.catalog
    }
}
