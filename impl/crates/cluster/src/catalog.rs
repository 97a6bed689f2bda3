//! What this node knows of the catalog without asking anybody: its copy, its configuration, and the
//! changes that it has yet to report. [`crate::cluster`] keeps the copy current.

mod copy;
mod journal;

pub(crate) use copy::{LocalCopy, keep_saved};
pub(crate) use journal::{Cursor, Inventory, Journal};

use crate::{GroupOptions, NodeOptions};
use parking_lot::Mutex;
use roadstead_base::catalog::{Catalog, Head};
use roadstead_config::CatalogOptions;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, FIRST_TENANT_GROUP, SharedSettings},
    version::Release,
};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// A catalog takes the highest free id from this one down.
pub(crate) const FIRST_ID: GroupId = GroupId::new(i32::MAX - 1).unwrap();

/// The event loop and all handles of a node share it.
#[derive(Debug, Default)]
pub(crate) struct LocalCatalog {
    pub(crate) node: NodeId,
    pub(crate) cluster: u128,
    pub(crate) options: CatalogOptions,
    /// As configured.
    pub(crate) settings: SharedSettings,
    pub(crate) entry_bytes_max: usize,
    pub(crate) copy: LocalCopy,
    pub(crate) journal: Journal,
    /// See [`roadstead_spec::cluster::NodeReport::configured`].
    pub(crate) configured: Mutex<BTreeSet<GroupId>>,
    /// See [`roadstead_spec::cluster::NodeReport::reserved`].
    pub(crate) reserved: Mutex<BTreeSet<GroupId>>,
}

impl LocalCatalog {
    pub(crate) fn open(node: &NodeOptions) -> Self {
        let options = node.catalog.clone();
        let configured = node.groups.iter().filter(|_| !options.founders.is_empty());
        let reserved = node.groups.iter().map(|it| it.group).filter(|it| *it >= FIRST_TENANT_GROUP);
        Self {
            node: node.node,
            cluster: node.cluster,
            settings: node.shared_settings(),
            entry_bytes_max: node.limits.max_entry_bytes,
            copy: LocalCopy::open(&node.data),
            configured: Mutex::new(configured.map(|it| it.group).collect()),
            reserved: Mutex::new(reserved.collect()),
            options,
            journal: Journal::default(),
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

    /// Reads this node's copy of the catalog, which may be stale. `read` holds up its updates.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        self.copy.current.borrow().as_ref().map(read)
    }

    /// Follows that copy.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Catalog>> {
        self.copy.current.subscribe()
    }

    /// Whether the cluster has a catalog, even if this node has no copy of it yet.
    pub(crate) fn exists(&self) -> bool {
        self.options.exists || !self.options.founders.is_empty() || self.read(|_| ()).is_some()
    }

    /// Whether the cluster has a catalog, or will create one when it can.
    pub(crate) fn is_expected(&self) -> bool {
        self.options.adopts || self.exists()
    }

    /// Whether this node's copy of the catalog says that the node is being removed, or was.
    pub(crate) fn is_leaving(&self) -> bool {
        self.read(|it| it.intent.is_leaving(self.node)) == Some(true)
    }

    /// The cluster version in this node's copy of the catalog, and else the oldest that it supports.
    pub(crate) fn version(&self) -> Release {
        self.read(|it| it.intent.version()).unwrap_or(Release::PREVIOUS)
    }

    /// The settings on which all nodes must agree: those of the copy, completed from the
    /// node's configuration.
    pub(crate) fn shared_settings(&self) -> SharedSettings {
        let configured = &self.settings;
        let shared = self.read(|it| it.intent.settings().shared.or(configured));
        shared.unwrap_or_else(|| configured.clone())
    }

    /// Whether the cluster has tenants, or may have some that this node has not heard of because it
    /// has no copy of the catalog.
    pub(crate) fn has_tenants(&self) -> bool {
        let known = self.read(|it| it.intent.has_tenants() || it.head == Head::default());
        known.unwrap_or(self.options.exists)
    }
}
