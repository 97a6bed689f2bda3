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
mod store;
mod tenants;
#[cfg(test)]
mod tests;

pub use controller::Controllers;
pub use store::first_write;

use crate::{catalog::LocalCatalog, node::Node};
use parking_lot::Mutex;
use roadstead_spec::NodeId;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Changes and reads the catalog, from any node.
#[derive(Clone, Debug)]
pub struct ClusterHandle {
    node: Arc<dyn Node>,
    shared: Arc<Shared>,
}

/// What the handles of one node share.
#[derive(Debug, Default)]
pub struct Shared {
    refresh: Mutex<refresh::Refresh>,
    /// Held while the copy catches up.
    syncing: tokio::sync::Mutex<()>,
    /// The node whose controller was heard last.
    leader: Mutex<Option<NodeId>>,
    /// The controller that runs here.
    controller: Mutex<Option<mpsc::Sender<controller::Event>>>,
}

impl ClusterHandle {
    /// A handle that works through this node.
    pub fn new(node: Arc<dyn Node>, shared: Arc<Shared>) -> Self {
        Self { node, shared }
    }

    fn catalog(&self) -> &LocalCatalog {
        self.node.catalog()
    }
}
