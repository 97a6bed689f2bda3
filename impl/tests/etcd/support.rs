//! Three nodes in this process, and clients as etcd's are.

use crate::protocols;
use roadstead::{
    GroupId, NodeId,
    config::{EtcdConfig, Protocol, Route, Timers},
    launcher::Launcher,
    node::{GroupOptions, NodeOptions},
};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use roadstead_tools::free_address;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tonic::{Request, Status, transport::Channel};

/// What has not happened by then counts as failed.
const DEADLINE: Duration = Duration::from_secs(30);

/// How long a node lets a request wait in tests that wait for that.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a client may stall: short, for the same reason, and far longer than a busy machine
/// makes a client stall.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of the cluster.
const CLUSTER: u128 = 7;

/// Those of a Raft cluster.
pub(crate) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Keys under this prefix belong to group 3, all others to group 1.
pub(crate) const ROUTED: &str = "/orders/";

pub(crate) fn group(id: i32) -> GroupId {
    GroupId::new(id).unwrap()
}

/// A default group, and prefixes with their groups.
pub(crate) fn routes(default: i32, routes: &[(&str, i32)]) -> EtcdConfig {
    let route =
        |(prefix, id): &(&str, i32)| Route { prefix: (*prefix).to_owned(), group: group(*id) };
    let routes = routes.iter().map(route).collect();
    EtcdConfig { default_group: Some(group(default)), routes, ..EtcdConfig::default() }
}

pub(crate) struct Cluster {
    protocol: Protocol,
    timers: Timers,
    folder: TempDir,
    addresses: BTreeMap<NodeId, SocketAddr>,
    running: BTreeMap<NodeId, Launcher>,
    /// The groups, each with its members, and the routes of the nodes that start from now on.
    pub(crate) groups: Vec<(i32, Vec<NodeId>)>,
    pub(crate) etcd: EtcdConfig,
}

impl Cluster {
    /// Three nodes with groups 1 and 3 of Raft, whose leaders are known everywhere.
    pub(crate) async fn start() -> Self {
        Self::of(Protocol::Raft).await
    }

    /// As many nodes as the protocol needs, with groups 1 and 3, whose leaders are known
    /// everywhere.
    pub(crate) async fn of(protocol: Protocol) -> Self {
        Self::with(protocol, DEADLINE).await
    }

    /// The same with nodes that let a request wait for so long.
    pub(crate) async fn with(protocol: Protocol, request_timeout: Duration) -> Self {
        let groups = [1, 3].map(|id| (id, protocols::nodes(protocol))).into();
        let cluster =
            Self::laid_out(protocol, request_timeout, groups, routes(1, &[(ROUTED, 3)])).await;
        for id in [1, 3] {
            cluster.leader(id).await;
        }
        cluster
    }

    /// Nodes with any groups and routes. Nothing is waited for.
    pub(crate) async fn laid_out(
        protocol: Protocol,
        request_timeout: Duration,
        groups: Vec<(i32, Vec<NodeId>)>,
        etcd: EtcdConfig,
    ) -> Self {
        // Longer elections than the fast ones: a debug build on a busy machine stalls.
        let timers = Timers {
            request_timeout,
            read_timeout: READ_TIMEOUT,
            election_timeout: Timers::default().election_timeout,
            ..Timers::fast()
        };
        let nodes = protocols::nodes(protocol);
        let addresses = nodes.iter().map(|id| (*id, free_address())).collect();
        let (folder, running) = (TempDir::new().unwrap(), BTreeMap::new());
        let mut cluster = Self { protocol, timers, folder, addresses, running, groups, etcd };
        for id in nodes {
            cluster.start_node(id).await;
        }
        cluster
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.addresses.keys().copied().collect()
    }

    /// A group of all nodes.
    pub(crate) fn group_of_all(&self, id: i32) -> GroupOptions {
        protocols::group(self.protocol, id, "kv", &self.nodes())
    }

    pub(crate) async fn start_node(&mut self, id: NodeId) {
        let peers = self
            .addresses
            .iter()
            .filter(|(other, _)| **other != id)
            .map(|(other, at)| (*other, at.to_string()))
            .collect();
        let groups = self.groups.iter().filter(|(_, members)| members.contains(&id));
        let options = NodeOptions {
            peers,
            cluster: CLUSTER,
            timers: self.timers,
            groups: groups
                .map(|(group, members)| protocols::group(self.protocol, *group, "kv", members))
                .collect(),
            keys: Some(protocols::keys(CLUSTER, &self.nodes(), id)),
            etcd: self.etcd.clone(),
            ..NodeOptions::new(id, self.addresses[&id], self.folder.path().join(format!("n{id}")))
        };
        self.running.insert(id, Launcher::bind(self.addresses[&id], options).await.unwrap());
    }

    pub(crate) async fn stop_node(&mut self, id: NodeId) {
        self.running.remove(&id).unwrap().shutdown(Duration::from_secs(1)).await.unwrap();
    }

    pub(crate) fn node(&self, id: NodeId) -> &Launcher {
        &self.running[&id]
    }

    pub(crate) fn url(&self, id: NodeId) -> String {
        format!("http://{}", self.addresses[&id])
    }

    pub(crate) fn address(&self, id: NodeId) -> SocketAddr {
        self.addresses[&id]
    }

    /// A connection of its own.
    pub(crate) async fn channel(&self, id: NodeId) -> Channel {
        connect(self.addresses[&id]).await
    }

    pub(crate) async fn kv(&self, id: NodeId) -> KvClient<Channel> {
        KvClient::new(self.channel(id).await)
    }

    /// The node that leads, once all running ones agree on a running one.
    pub(crate) async fn leader(&self, id: i32) -> NodeId {
        until("a leader that all nodes know", || async {
            let mut leaders = Vec::new();
            for launcher in self.running.values() {
                leaders.push(launcher.handle().group(group(id)).await?.leader?);
            }
            leaders.dedup();
            let [leader] = leaders[..] else { return None };
            self.running.contains_key(&NodeId(leader)).then_some(NodeId(leader))
        })
        .await
    }

    pub(crate) async fn follower(&self, id: i32) -> NodeId {
        let leader = self.leader(id).await;
        self.running.keys().copied().find(|node| *node != leader).unwrap()
    }

    pub(crate) async fn shutdown(mut self) {
        for (_, launcher) in std::mem::take(&mut self.running) {
            launcher.shutdown(Duration::from_secs(1)).await.unwrap();
        }
    }
}

/// Group 1 alone, on as few nodes as its protocol allows, of which clients know one.
pub(crate) struct Alone {
    _folder: TempDir,
    nodes: Vec<Launcher>,
    pub(crate) address: SocketAddr,
}

impl Alone {
    pub(crate) async fn start(protocol: Protocol) -> Self {
        Self::with(protocol, EtcdConfig::default()).await
    }

    pub(crate) async fn with(protocol: Protocol, etcd: EtcdConfig) -> Self {
        let (ids, timers) = match protocol {
            Protocol::Raft => (vec![NODES[0]], Timers::fast()),
            Protocol::Pbft => (
                protocols::nodes(protocol),
                Timers { request_timeout: DEADLINE, ..Timers::default() },
            ),
        };
        let addresses: BTreeMap<_, _> = ids.iter().map(|id| (*id, free_address())).collect();
        let (folder, mut nodes) = (TempDir::new().unwrap(), Vec::new());
        // The first one starts last, and finds all others.
        for (id, address) in addresses.iter().rev() {
            let peers = addresses.iter().filter(|(other, _)| *other != id);
            let options = NodeOptions {
                timers,
                cluster: CLUSTER,
                peers: peers.map(|(other, at)| (*other, at.to_string())).collect(),
                groups: vec![protocols::group(protocol, 1, "kv", &ids)],
                keys: Some(protocols::keys(CLUSTER, &ids, *id)),
                etcd: etcd.clone(),
                ..NodeOptions::new(*id, *address, folder.path().join(id.to_string()))
            };
            nodes.push(Launcher::bind(*address, options).await.unwrap());
        }
        Self { _folder: folder, nodes, address: addresses[&ids[0]] }
    }

    pub(crate) async fn shutdown(self) {
        for node in self.nodes {
            node.shutdown(Duration::from_secs(1)).await.unwrap();
        }
    }
}

/// A client's connection to any server of etcd's interface.
pub(crate) async fn connect(address: SocketAddr) -> Channel {
    Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// Waits for a condition, with a deadline.
pub(crate) async fn until<T, F: Future<Output = Option<T>>>(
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

pub(crate) fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    }
}

pub(crate) fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

pub(crate) fn get_range(key: &str, range_end: &str) -> pb::RangeRequest {
    pb::RangeRequest { range_end: range_end.to_owned().into(), ..get(key) }
}

/// With a word of metadata.
pub(crate) fn with<T>(key: &'static str, value: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(key, value.parse().unwrap());
    request
}

/// The keys and values of an answer.
pub(crate) fn pairs(answer: &pb::RangeResponse) -> Vec<(String, String)> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    answer.kvs.iter().map(|kv| (text(&kv.key), text(&kv.value))).collect()
}

/// Code and text of a refusal.
pub(crate) fn refusal<T: std::fmt::Debug>(answer: Result<T, Status>) -> String {
    let status = answer.unwrap_err();
    format!("{:?} {}", status.code(), status.message())
}
