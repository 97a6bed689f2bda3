//! What this node knows of the catalog without asking anybody: its copy, its configuration, and the
//! changes that it has yet to report. [`crate::ClusterHandle`] keeps the copy current.

mod copy;
mod journal;

pub use copy::{LocalCopy, keep_saved, read_copy, write_copy};
pub use journal::{Cursor, Inventory, Journal};

use parking_lot::Mutex;
use roadstead_api::catalog::{Catalog, Head};
use roadstead_config::CatalogOptions;
use roadstead_spec::{GroupId, NodeId, cluster::SharedSettings, version::Release};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// A catalog takes the highest free id from this one down.
pub const FIRST_ID: GroupId = GroupId::new(i32::MAX - 1).unwrap();

/// The event loop and all handles of a node share it.
#[derive(Debug, Default)]
pub struct LocalCatalog {
    /// This node.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: u128,
    /// The node's `[catalog]` table.
    pub options: CatalogOptions,
    /// As configured.
    pub settings: SharedSettings,
    /// The size limit of a log entry.
    pub entry_bytes_max: usize,
    /// The copy.
    pub copy: LocalCopy,
    /// The changes to report.
    pub journal: Journal,
    /// See [`roadstead_spec::cluster::NodeReport::configured`].
    pub configured: Mutex<BTreeSet<GroupId>>,
    /// See [`roadstead_spec::cluster::NodeReport::reserved`].
    pub reserved: Mutex<BTreeSet<GroupId>>,
}

impl LocalCatalog {
    /// Whether the cluster's nodes are just the members of one group, as in etcd.
    pub const fn follows_group(&self) -> bool {
        self.options.follows.is_some()
    }

    /// The founders of the configured catalog, if this node is one of them.
    pub fn founders(&self) -> Option<&[NodeId]> {
        Some(&self.options.founders[..]).filter(|it| it.contains(&self.node))
    }

    /// Reads this node's copy of the catalog, which may be stale. `read` holds up its updates.
    pub fn read<T>(&self, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        self.copy.current.borrow().as_ref().map(read)
    }

    /// Follows that copy.
    pub fn watch(&self) -> watch::Receiver<Option<Catalog>> {
        self.copy.current.subscribe()
    }

    /// Whether the cluster has a catalog, even if this node has no copy of it yet.
    pub fn exists(&self) -> bool {
        self.options.exists || !self.options.founders.is_empty() || self.read(|_| ()).is_some()
    }

    /// Whether the cluster has a catalog, or will create one when it can.
    pub fn is_expected(&self) -> bool {
        self.options.adopts || self.exists()
    }

    /// Whether this node's copy of the catalog says that the node is being removed, or was.
    pub fn is_leaving(&self) -> bool {
        self.read(|it| it.intent.is_leaving(self.node)) == Some(true)
    }

    /// The cluster version in this node's copy of the catalog, and else the oldest that it supports.
    pub fn version(&self) -> Release {
        self.read(|it| it.intent.version()).unwrap_or(Release::PREVIOUS)
    }

    /// The settings on which all nodes must agree: those of the copy, completed from the
    /// node's configuration.
    pub fn shared_settings(&self) -> SharedSettings {
        let configured = &self.settings;
        let shared = self.read(|it| it.intent.settings().shared.or(configured));
        shared.unwrap_or_else(|| configured.clone())
    }

    /// Whether the cluster has tenants, or may have some that this node has not heard of because it
    /// has no copy of the catalog.
    pub fn has_tenants(&self) -> bool {
        let known = self.read(|it| it.intent.has_tenants() || it.head == Head::default());
        known.unwrap_or(self.options.exists)
    }
}
