//! Nodes in the test's own process, each with a launcher, a free port and a data folder.

use crate::protocols;
use roadstead_base::settings::Timers;
use roadstead_node::{Group, NodeOptions};
use roadstead_server::launcher::{Launcher, LauncherBuilder};
use roadstead_spec::{GroupId, NodeId};
use roadstead_tools::free_address;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::PathBuf,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// What has not happened by then counts as failed.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Number of the cluster.
const CLUSTER: u128 = 7;

/// Nodes with ids from 1, of which some run.
pub struct Nodes {
    running: BTreeMap<NodeId, Launcher>,
    addresses: BTreeMap<NodeId, SocketAddr>,
    folder: TempDir,
}

impl Nodes {
    /// None of them runs yet.
    pub fn new(count: usize) -> Self {
        let addresses = (1..).take(count).map(|id| (NodeId(id), free_address())).collect();
        Self { running: BTreeMap::new(), addresses, folder: TempDir::new().unwrap() }
    }

    /// Options for [`Nodes::launch`]: peers, keys, a data folder, fast timers, and no groups.
    pub fn options(&self, id: NodeId) -> NodeOptions {
        let peers = self.addresses.iter().filter(|(peer, _)| **peer != id);
        NodeOptions {
            cluster: CLUSTER,
            peers: peers.map(|(peer, address)| (*peer, address.to_string())).collect(),
            keys: Some(protocols::keys(CLUSTER, &self.ids(), id)),
            timers: Timers::fast(),
            ..NodeOptions::new(id, self.address(id), self.data(id))
        }
    }

    /// Starts the node that the options name. Whatever the machine, those with odd ids serve HTTP on
    /// two further threads, and the others on their own.
    pub async fn launch(&mut self, options: NodeOptions) {
        self.launch_with(options, |builder| builder).await;
    }

    /// The same with further settings.
    pub async fn launch_with(
        &mut self,
        options: NodeOptions,
        set: impl FnOnce(LauncherBuilder) -> LauncherBuilder,
    ) {
        let (id, listen) = (options.node, options.listen);
        let builder = set(Launcher::builder(options)).threads(id.0 as usize % 2 * 2);
        self.running.insert(id, builder.bind(listen).await.unwrap());
    }

    /// Hands a running node over to the caller; it no longer counts as running.
    pub fn take(&mut self, id: NodeId) -> Launcher {
        self.running.remove(&id).unwrap()
    }

    /// Shuts a node down in order.
    pub async fn stop_node(&mut self, id: NodeId) {
        self.take(id).shutdown(Duration::from_secs(1)).await.unwrap();
    }

    /// Shuts all running nodes down in order.
    pub async fn shutdown(mut self) {
        for id in self.running() {
            self.stop_node(id).await;
        }
    }

    /// All nodes.
    pub fn ids(&self) -> Vec<NodeId> {
        self.addresses.keys().copied().collect()
    }

    /// The nodes that run.
    pub fn running(&self) -> Vec<NodeId> {
        self.running.keys().copied().collect()
    }

    /// Where a node listens.
    pub fn address(&self, id: NodeId) -> SocketAddr {
        self.addresses[&id]
    }

    /// The addresses of all nodes, as clients take them.
    pub fn endpoints(&self) -> Vec<String> {
        self.addresses.values().map(ToString::to_string).collect()
    }

    /// The data folder of a node.
    pub fn data(&self, id: NodeId) -> PathBuf {
        self.folder.path().join(format!("n{id}"))
    }

    /// A running node.
    pub fn node(&self, id: NodeId) -> &Launcher {
        &self.running[&id]
    }

    /// A group of a running node.
    pub async fn group(&self, node: NodeId, group: i32) -> Group {
        self.node(node).group(GroupId::new(group).unwrap()).await.unwrap()
    }

    /// Waits for [`Nodes::leader_now`].
    pub async fn leader(&self, group: i32) -> NodeId {
        until("a leader that all running nodes know", || self.leader_now(group)).await
    }

    /// The running node that all running nodes take for the leader of a group.
    pub async fn leader_now(&self, group: i32) -> Option<NodeId> {
        let mut leaders = Vec::new();
        for launcher in self.running.values() {
            leaders.push(NodeId(launcher.handle().group(GroupId::new(group)?).await?.leader?));
        }
        leaders.dedup();
        let [leader] = leaders[..] else { return None };
        self.running.contains_key(&leader).then_some(leader)
    }

    /// A running node that does not lead the group.
    pub async fn follower(&self, group: i32) -> NodeId {
        let leader = self.leader(group).await;
        self.running().into_iter().find(|node| *node != leader).unwrap()
    }
}

/// Waits for a condition, for at most [`DEADLINE`].
pub async fn until<T, F: Future<Output = Option<T>>>(
    what: &str,
    mut condition: impl FnMut() -> F,
) -> T {
    let begun = Instant::now();
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(begun.elapsed() < DEADLINE, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
