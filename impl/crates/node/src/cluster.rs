//! Lends this node to [`roadstead_cluster`].

use crate::{
    command::{ClusterCommand, Command},
    options::{Data, GroupError, GroupOptions, NodeOptions},
    router::{Router, Scope, Target},
    rpc::{self, Method},
};
use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use roadstead_api::types::{GroupStatus, NodeStatus};
use roadstead_base::response::Response;
use roadstead_cluster::{
    Node, NodeError,
    catalog::{Cursor, FIRST_ID, Inventory, Journal, LocalCatalog, LocalCopy},
};
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    cluster::{Action, CATALOG, FIRST_TENANT_GROUP},
    wire::body::Consistency,
};
use roadstead_store::RegistryError;
use std::{collections::BTreeSet, time::Duration};

pub(crate) fn open_catalog(node: &NodeOptions) -> LocalCatalog {
    let options = node.catalog.clone();
    let configured = node.groups.iter().filter(|_| !options.founders.is_empty());
    let reserved = node.groups.iter().map(|it| it.group).filter(|it| *it >= FIRST_TENANT_GROUP);
    LocalCatalog {
        node: node.node,
        cluster: node.cluster,
        settings: node.shared_settings(),
        entry_bytes_max: node.limits.max_entry_bytes,
        copy: match &node.data {
            Data::Folder(directory) => LocalCopy::open(directory),
            Data::Memory => LocalCopy::default(),
        },
        configured: Mutex::new(configured.map(|it| it.group).collect()),
        reserved: Mutex::new(reserved.collect()),
        options,
        journal: Journal::default(),
    }
}

/// The group that `[catalog] founders` creates.
pub(crate) fn configured_catalog(founders: &[NodeId]) -> GroupOptions {
    GroupOptions::raft(FIRST_ID, CATALOG, founders)
}

const fn own(group: GroupId, timeout: Duration) -> Target {
    Target { scope: Scope::Relay, as_node: true, ..Target::new(group, timeout) }
}

#[async_trait]
impl Node for Router {
    fn catalog(&self) -> &LocalCatalog {
        &self.node.catalog
    }

    async fn status(&self) -> Option<NodeStatus> {
        self.node.status().await
    }

    async fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.node.group(group).await
    }

    async fn inventory(&self, since: Cursor) -> Option<Box<Inventory>> {
        self.node.ask(|it| Command::Cluster(ClusterCommand::Inventory(since, it))).await
    }

    async fn write(&self, group: GroupId, command: Bytes, timeout: Duration) -> Response {
        self.send(own(group, timeout), Operation::Write(command)).await.into()
    }

    async fn read(&self, group: GroupId, bytes: Bytes, timeout: Duration) -> Response {
        let query = Operation::Query { bytes, consistency: Consistency::Linearizable };
        self.send(own(group, timeout), query).await.into()
    }

    fn is_connected_to(&self, peer: NodeId) -> bool {
        self.is_connected_to(peer)
    }

    fn relays_to(&self, peer: NodeId) -> Vec<NodeId> {
        self.relays_to(peer)
    }

    async fn call_peer(&self, peer: NodeId, message: &[u8], timeout: Duration) -> Response {
        let method = rpc::encode(&Method::Cluster).unwrap_or_default();
        self.node.call_peer(peer, [&method[..], message].concat().into(), timeout).await
    }

    async fn add_peers(&self, returned: Vec<NodeId>) {
        _ = self.node.commands.send(Command::Cluster(ClusterCommand::AddPeers { returned })).await;
    }

    async fn forget_peer(&self, peer: NodeId) {
        _ = self.node.commands.send(Command::Cluster(ClusterCommand::Forget(peer))).await;
    }

    async fn remove_address(&self, node: NodeId) {
        self.node.ask(|reply| Command::Address { node, address: None, reply }).await;
    }

    async fn check_group(&self, group: GroupId, service: &str, genesis: &str) -> Option<NodeError> {
        let options =
            GroupOptions { genesis: genesis.to_owned(), ..GroupOptions::raft(group, service, &[]) };
        let checked = self.node.ask(|it| Command::Cluster(ClusterCommand::Check(options, it)));
        checked.await?.err().map(NodeError::from)
    }

    async fn act(&self, action: &Action) -> Option<NodeError> {
        let Action { node, group, .. } = action;
        let done = self.node.ask(|it| Command::Cluster(ClusterCommand::Act(action.clone(), it)));
        Some(match done.await?.err()? {
            // Only a node that reports no replica is asked to create one.
            GroupError::Registry { reason: RegistryError::Exists(_), .. } => format!(
                "node {node} has left group {group} but still stores its old replica; `roadstead \
                 group remove {group} --only-on {node} --yes` deletes the replica"
            )
            .into(),
            error => error.into(),
        })
    }

    async fn remove_group(&self, group: GroupId) {
        _ = self.node.remove_group(group).await;
    }

    fn catalog_incarnation(&self, group: GroupId, founders: &[NodeId]) -> Incarnation {
        GroupOptions::raft(group, CATALOG, founders).incarnation(self.node.catalog.cluster)
    }

    async fn found_catalog(
        &self,
        group: GroupId,
        founders: &[NodeId],
        heard: Option<BTreeSet<NodeId>>,
    ) -> Option<Result<Incarnation, NodeError>> {
        let options = GroupOptions::raft(group, CATALOG, founders);
        let found = |it| Command::Cluster(ClusterCommand::Found(options, heard, it));
        Some(self.node.ask(found).await?.map_err(NodeError::from))
    }
}
