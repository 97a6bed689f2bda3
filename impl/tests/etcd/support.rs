//! Three nodes in this process, and clients as etcd's are.

use roadstead::{
    GroupId, NodeId,
    config::{EtcdConfig, Protocol, Timers},
    node::{GroupOptions, NodeOptions},
};
use roadstead_harness::{
    embedded::{DEADLINE, Nodes},
    protocols,
};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use std::{
    net::SocketAddr,
    ops::{Deref, DerefMut},
    time::Duration,
};
use tonic::{Request, Status, transport::Channel};

pub(crate) use roadstead_harness::embedded::until;

/// How long a node lets a request wait in tests that wait for that.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a client may stall: short, for the same reason, and far longer than a busy machine
/// makes a client stall.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Those of a Raft cluster.
pub(crate) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

pub(crate) fn group(id: i32) -> GroupId {
    GroupId::new(id).unwrap()
}

pub(crate) fn default_group(id: i32) -> EtcdConfig {
    EtcdConfig { default_group: Some(group(id)), ..EtcdConfig::default() }
}

pub(crate) struct Cluster {
    protocol: Protocol,
    timers: Timers,
    nodes: Nodes,
    /// The groups, each with its members, and the settings of the nodes that start from now on.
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
        let cluster = Self::laid_out(protocol, request_timeout, groups, default_group(1)).await;
        for id in [1, 3] {
            cluster.leader(id).await;
        }
        cluster
    }

    /// Three nodes with group 1 only, so that a node that leaves it has left the cluster.
    pub(crate) async fn with_one_group() -> Self {
        let groups = vec![(1, NODES.into())];
        let cluster = Self::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
        cluster.leader(1).await;
        cluster
    }

    /// Nodes with any groups. Nothing is waited for.
    pub(crate) async fn laid_out(
        protocol: Protocol,
        request_timeout: Duration,
        groups: Vec<(i32, Vec<NodeId>)>,
        etcd: EtcdConfig,
    ) -> Self {
        let mut cluster = Self::stopped(protocol, request_timeout, groups, etcd);
        for id in cluster.ids() {
            cluster.start_node(id).await;
        }
        cluster
    }

    /// The same before any node has started.
    pub(crate) fn stopped(
        protocol: Protocol,
        request_timeout: Duration,
        groups: Vec<(i32, Vec<NodeId>)>,
        etcd: EtcdConfig,
    ) -> Self {
        // Longer elections than the fast ones: a debug build on a busy machine stalls.
        let timers = Timers {
            request_timeout,
            read_timeout: READ_TIMEOUT,
            keepalive_interval: READ_TIMEOUT,
            keepalive_timeout: READ_TIMEOUT,
            election_timeout: Timers::default().election_timeout,
            ..Timers::fast()
        };
        let nodes = Nodes::new(protocols::nodes(protocol).len());
        Self { protocol, timers, nodes, groups, etcd }
    }

    /// A group of all nodes.
    pub(crate) fn group_of_all(&self, id: i32) -> GroupOptions {
        protocols::group(self.protocol, id, "kv", &self.ids())
    }

    pub(crate) async fn start_node(&mut self, id: NodeId) {
        let groups = self.groups.iter().filter(|(_, members)| members.contains(&id));
        let options = NodeOptions {
            timers: self.timers,
            groups: groups
                .map(|(group, members)| protocols::group(self.protocol, *group, "kv", members))
                .collect(),
            etcd: self.etcd.clone(),
            ..self.options(id)
        };
        self.launch(options).await;
    }

    pub(crate) fn url(&self, id: NodeId) -> String {
        format!("http://{}", self.address(id))
    }

    /// A connection of its own.
    pub(crate) async fn channel(&self, id: NodeId) -> Channel {
        connect(self.address(id)).await
    }

    pub(crate) async fn kv(&self, id: NodeId) -> KvClient<Channel> {
        KvClient::new(self.channel(id).await)
    }

    pub(crate) async fn shutdown(self) {
        self.nodes.shutdown().await;
    }
}

impl Deref for Cluster {
    type Target = Nodes;

    fn deref(&self) -> &Nodes {
        &self.nodes
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Nodes {
        &mut self.nodes
    }
}

/// Group 1 alone, on as few nodes as its protocol allows, of which clients know one.
pub(crate) struct Alone {
    nodes: Nodes,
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
        let mut nodes = Nodes::new(ids.len());
        // The first one starts last, and finds all others.
        for id in ids.iter().rev() {
            let groups = vec![protocols::group(protocol, 1, "kv", &ids)];
            let options = NodeOptions { timers, groups, etcd: etcd.clone(), ..nodes.options(*id) };
            nodes.launch(options).await;
        }
        Self { address: nodes.address(ids[0]), nodes }
    }

    pub(crate) async fn shutdown(self) {
        self.nodes.shutdown().await;
    }
}

/// A client's connection to any server of etcd's interface.
pub(crate) async fn connect(address: SocketAddr) -> Channel {
    Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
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
