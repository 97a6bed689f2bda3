//! `[catalog]`: who founds the cluster's catalog, and when a dead node's replicas are rebuilt.

use roadstead_spec::NodeId;
use std::time::Duration;

/// A node's settings for the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CatalogOptions {
    /// The nodes that create it at their first start; the same on all nodes. Empty if the cluster
    /// gets its catalog later, or has none.
    pub founders: Vec<NodeId>,
    /// How long a node must be down before its replicas are rebuilt elsewhere.
    pub replace_after: Duration,
}

impl Default for CatalogOptions {
    fn default() -> Self {
        Self { founders: Vec::new(), replace_after: Duration::from_secs(600) }
    }
}
