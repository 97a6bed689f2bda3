//! The catalog, and the driver of the [controller](roadstead_spec::cluster).
//!
//! ```text
//!   any node                       the catalog's leader                    each node
//!   client ──Request──▶ controller ──records──▶ store ◀──pages── copy
//!                           │ ▲                                   ▲
//!                           │ └── poller ◀──Inventory── agent ────┘
//!                           └─────────────Act──────────▶  └──▶ local (in the event loop)
//! ```

mod adopt;
mod agent;
mod automatic;
mod client;
mod controller;
mod copy;
mod current;
mod etcd;
mod journal;
mod load;
mod local;
mod message;
mod policies;
mod poller;
mod refresh;
pub(crate) mod restored;
mod settings;
mod store;
mod tenants;
#[cfg(test)]
mod tests;

pub(crate) use agent::serve;
pub(crate) use copy::keep_saved;
pub(crate) use local::{ClusterCommand, Controllers};
pub(crate) use store::Machine;

use crate::{GroupOptions, NodeOptions};
use roadstead_config::CatalogOptions;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, FIRST_TENANT_GROUP, SharedSettings},
};
use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tokio::sync::mpsc;

/// A catalog takes the highest free id from this one down.
const FIRST_ID: GroupId = GroupId::new(i32::MAX - 1).unwrap();

/// What all handles of a node share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) node: NodeId,
    cluster: u128,
    options: CatalogOptions,
    /// As configured.
    settings: SharedSettings,
    entry_bytes_max: usize,
    copy: copy::LocalCopy,
    pub(crate) journal: journal::Journal,
    /// See [`roadstead_spec::cluster::NodeReport::configured`].
    configured: Mutex<BTreeSet<GroupId>>,
    /// See [`roadstead_spec::cluster::NodeReport::reserved`].
    reserved: Mutex<BTreeSet<GroupId>>,
    refresh: Mutex<refresh::Refresh>,
    /// The node whose controller was heard last.
    leader: Mutex<Option<NodeId>>,
    /// The controller that runs here.
    controller: Mutex<Option<mpsc::Sender<controller::Event>>>,
}

impl Shared {
    pub(crate) fn open(node: &NodeOptions) -> Self {
        let options = node.catalog.clone();
        let configured = node.groups.iter().filter(|_| !options.founders.is_empty());
        let reserved = node.groups.iter().map(|it| it.group).filter(|it| *it >= FIRST_TENANT_GROUP);
        Self {
            node: node.node,
            cluster: node.cluster,
            settings: node.shared_settings(),
            entry_bytes_max: node.limits.max_entry_bytes,
            copy: copy::LocalCopy::open(&node.data),
            configured: Mutex::new(configured.map(|it| it.group).collect()),
            reserved: Mutex::new(reserved.collect()),
            options,
            ..Self::default()
        }
    }

    /// Whether the cluster's nodes are just the members of one group, as in etcd.
    pub(crate) const fn follows_group(&self) -> bool {
        self.options.follows.is_some()
    }

    /// The group of the catalog that this node is configured to found.
    pub(crate) fn founded_group(&self) -> Option<GroupOptions> {
        let founders = &self.options.founders;
        founders.contains(&self.node).then(|| GroupOptions::raft(FIRST_ID, CATALOG, founders))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
