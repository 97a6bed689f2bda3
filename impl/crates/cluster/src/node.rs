//! [`Node`]: what the catalog and the controller need from the node that they run on.

use crate::catalog::{Cursor, Inventory, LocalCatalog};
use async_trait::async_trait;
use bytes::Bytes;
use roadstead_api::types::{GroupStatus, NodeStatus};
use roadstead_base::response::Response;
use roadstead_spec::{GroupId, Incarnation, NodeId, cluster::Action};
use std::{collections::BTreeSet, error::Error, fmt::Debug, time::Duration};

/// Why a node has refused something. It is only shown to the operator.
pub type NodeError = Box<dyn Error + Send + Sync>;

/// A running node. Once it has stopped, its calls return `None`.
#[async_trait]
pub trait Node: Debug + Send + Sync {
    /// What it knows of the catalog.
    fn catalog(&self) -> &LocalCatalog;
    /// Its status.
    async fn status(&self) -> Option<NodeStatus>;
    /// The status of its replica of a group, if it has one.
    async fn group(&self, group: GroupId) -> Option<GroupStatus>;
    /// The next page of what has changed on it.
    async fn inventory(&self, since: Cursor) -> Option<Box<Inventory>>;

    /// Writes to a group as this node, wherever the group runs.
    async fn write(&self, group: GroupId, command: Bytes, timeout: Duration) -> Response;
    /// The same for a linearizable query.
    async fn read(&self, group: GroupId, query: Bytes, timeout: Duration) -> Response;

    /// Whether a message can reach the peer, and its reply come back.
    fn is_connected_to(&self, peer: NodeId) -> bool;
    /// The peers that may forward a message, if the direct link is down.
    fn relays_to(&self, peer: NodeId) -> Vec<NodeId>;
    /// Sends a message once, to the peer's [`respond`](crate::ClusterHandle::respond).
    async fn call_peer(&self, peer: NodeId, message: &[u8], timeout: Duration) -> Response;
    /// Dials the catalog's active nodes. Of those that were forgotten, only the `returned` ones.
    async fn add_peers(&self, returned: Vec<NodeId>);
    /// Forgets a peer that the catalog has removed, unless one of the node's groups lists it.
    async fn forget_peer(&self, peer: NodeId);
    /// Deletes a peer's address, as an operator would.
    async fn remove_address(&self, peer: NodeId);

    /// Whether the service exists, and accepts the genesis. Returns the reason if not.
    async fn check_group(&self, group: GroupId, service: &str, genesis: &str) -> Option<NodeError>;
    /// Carries out a step of the controller, unless it is outdated. Returns why it has failed.
    async fn act(&self, action: &Action) -> Option<NodeError>;
    /// Deletes its replica of a group, if it can.
    async fn remove_group(&self, group: GroupId);
    /// The incarnation of a catalog's group with these founders.
    fn catalog_incarnation(&self, group: GroupId, founders: &[NodeId]) -> Incarnation;
    /// Creates its replica of a new catalog. An adopter passes the nodes that it has `heard`, and
    /// gets `None` if it may no longer adopt.
    async fn found_catalog(
        &self,
        group: GroupId,
        founders: &[NodeId],
        heard: Option<BTreeSet<NodeId>>,
    ) -> Option<Result<Incarnation, NodeError>>;
}
