//! Our side of a comparison: how the nodes are set up, and which of them a client asks.

use crate::support::{Alone, ROUTED, routes};
use roadstead::{
    NodeId,
    config::{EtcdConfig, Protocol, Timers},
    node::NodeOptions,
    port::Stream,
    tls::{
        ClientTls, TlsOptions,
        authority::{Authority, Signed, files},
    },
};
use roadstead_harness::{
    embedded::{DEADLINE, Nodes},
    protocols,
};
use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
};
use tempfile::TempDir;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// The group of the keys under [`ROUTED`].
pub(crate) const ROUTED_GROUP: i32 = 3;

/// Where a client meets a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// As few nodes as the protocol allows.
    Alone,
    /// Three members, or four with PBFT; the client asks one that does not lead.
    Follower,
    /// Each request goes to any of them.
    Changing,
    /// The same with TLS and a route. Connections show root's certificate, which counts once users
    /// are on, and where a request has no token.
    Guarded,
}

enum Running {
    Alone(Alone),
    Cluster(Nodes),
}

pub(crate) struct Deployment {
    running: Running,
    /// Those that the client asks, in plain text; first a follower, if there is any.
    pub(crate) addresses: Vec<SocketAddr>,
    _tunnels: JoinSet<()>,
    _certificates: Option<Certificates>,
}

impl Deployment {
    pub(crate) async fn start(protocol: Protocol, layout: Layout) -> Self {
        let mut tunnels = JoinSet::new();
        if layout == Layout::Alone {
            let alone = Alone::start(protocol).await;
            let (addresses, running) = (vec![alone.address], Running::Alone(alone));
            return Self { running, addresses, _tunnels: tunnels, _certificates: None };
        }
        let certificates = (layout == Layout::Guarded).then(Certificates::new);
        let (groups, etcd) = match layout {
            Layout::Guarded => (vec![1, ROUTED_GROUP], routes(1, &[(ROUTED, ROUTED_GROUP)])),
            _ => (vec![1], EtcdConfig::default()),
        };
        let mut ids = protocols::nodes(protocol);
        let mut nodes = Nodes::new(ids.len());
        for id in &ids {
            let group = |group: &i32| protocols::group(protocol, *group, "kv", &ids);
            let options = NodeOptions {
                timers: Timers { request_timeout: DEADLINE, ..Timers::default() },
                groups: groups.iter().map(group).collect(),
                etcd: etcd.clone(),
                tls: certificates.as_ref().map(|it| it.of_node(*id)),
                ..nodes.options(*id)
            };
            nodes.launch(options).await;
        }
        let mut leaders = Vec::new();
        for group in groups {
            leaders.push(nodes.leader(group).await);
        }
        ids.sort_by_key(|id| leaders.contains(id));
        if layout == Layout::Follower {
            ids.truncate(1);
        }
        let mut addresses: Vec<_> = ids.iter().map(|id| nodes.address(*id)).collect();
        if let Some(tls) = certificates.as_ref().map(Certificates::of_root) {
            for address in &mut addresses {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
                let node = std::mem::replace(address, listener.local_addr().unwrap());
                tunnels.spawn(tunnel(listener, node, tls.clone()));
            }
        }
        let running = Running::Cluster(nodes);
        Self { running, addresses, _tunnels: tunnels, _certificates: certificates }
    }

    pub(crate) async fn shutdown(self) {
        match self.running {
            Running::Alone(alone) => alone.shutdown().await,
            Running::Cluster(nodes) => nodes.shutdown().await,
        }
    }
}

/// Carries each connection to a node inside TLS, so that the same clients serve every layout.
async fn tunnel(listener: TcpListener, node: SocketAddr, tls: ClientTls) {
    let mut connections = JoinSet::new();
    loop {
        let (mut plain, _) = listener.accept().await.unwrap();
        let tcp = TcpStream::connect(node).await.unwrap();
        plain.set_nodelay(true).and(tcp.set_nodelay(true)).unwrap();
        let cipher = tls.connect(&node.to_string(), Some(&b"h2"[..]), &tcp).await.unwrap();
        let mut encrypted = Stream::from(tcp).encrypted(cipher);
        connections.spawn(async move { copy_bidirectional(&mut plain, &mut encrypted).await });
    }
}

struct Certificates {
    folder: TempDir,
    authority: Authority,
}

impl Certificates {
    fn new() -> Self {
        Self { folder: TempDir::new().unwrap(), authority: Authority::new().unwrap() }
    }

    /// The files of the certificate and of its key.
    fn write(&self, name: &str, signed: &Signed) -> (PathBuf, PathBuf) {
        let (cert, key) = files(self.folder.path(), name);
        fs::write(&cert, &signed.cert).and(fs::write(&key, &signed.key)).unwrap();
        (cert, key)
    }

    fn ca(&self) -> PathBuf {
        let file = files(self.folder.path(), "ca").0;
        if !file.exists() {
            self.write("ca", &self.authority.own());
        }
        file
    }

    fn of_node(&self, id: NodeId) -> TlsOptions {
        let signed = self.authority.node(id, &[Ipv4Addr::LOCALHOST.to_string()], 1).unwrap();
        let (cert, key) = self.write(&format!("node-{id}"), &signed);
        TlsOptions::new(cert, key, self.ca())
    }

    fn of_root(&self) -> ClientTls {
        let (cert, key) = self.write("root", &self.authority.client("root", 1).unwrap());
        ClientTls::load(&self.ca(), Some((&cert, &key))).unwrap()
    }
}
