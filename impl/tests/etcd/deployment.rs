//! Our side of a comparison: how the nodes are set up, and which of them a client asks.

use crate::{
    support::Alone,
    tenant_cluster::{Neighbour, TenantCluster},
};
use roadstead::{
    NodeId,
    config::{EtcdConfig, Protocol, Timers},
    node::NodeOptions,
    tls::{ClientTls, TlsOptions},
};
use roadstead_harness::{
    embedded::{DEADLINE, Nodes},
    protocols,
};
use roadstead_net::{
    port::Stream,
    tls::authority::{Authority, Signed, files},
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

/// The server name `NAME.db.test` selects a tenant. No test resolves it.
pub(crate) const DOMAIN: &str = "db.test";

/// Where a client meets a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// As few nodes as the protocol allows.
    Alone,
    /// Three members, or four with PBFT; the client asks one that does not lead.
    Follower,
    /// Each request goes to any of them.
    Changing,
    /// The same with TLS. Connections show root's certificate, which counts once users are on,
    /// and where a request has no token.
    Guarded,
    /// A tenant, through a node without its replica, while a neighbour writes the same keys.
    Tenant,
}

enum Running {
    Alone(Alone),
    Cluster(Nodes),
    Tenants(Box<TenantCluster>, Neighbour),
}

pub(crate) struct Deployment {
    running: Running,
    /// Those that the client asks, in plain text; first a follower, if there is any.
    pub(crate) addresses: Vec<SocketAddr>,
    _tunnels: Tunnels,
    _certificates: Option<Certificates>,
}

impl Deployment {
    pub(crate) async fn start(protocol: Protocol, layout: Layout) -> Self {
        let mut tunnels = Tunnels::default();
        if layout == Layout::Tenant {
            let mut cluster = TenantCluster::start(protocol, EtcdConfig::default()).await;
            let addresses = vec![cluster.create("acme").await.far];
            let neighbour = Neighbour::start(&mut cluster).await;
            let running = Running::Tenants(Box::new(cluster), neighbour);
            return Self { running, addresses, _tunnels: tunnels, _certificates: None };
        }
        if layout == Layout::Alone {
            let alone = Alone::start(protocol).await;
            let (addresses, running) = (vec![alone.address], Running::Alone(alone));
            return Self { running, addresses, _tunnels: tunnels, _certificates: None };
        }
        let certificates = (layout == Layout::Guarded).then(Certificates::new);
        let mut ids = protocols::nodes(protocol);
        let mut nodes = Nodes::new(ids.len());
        for id in &ids {
            let options = NodeOptions {
                timers: Timers { request_timeout: DEADLINE, ..Timers::default() },
                groups: vec![protocols::group(protocol, 1, "kv", &ids)],
                tls: certificates.as_ref().map(|it| it.of_node(*id)),
                ..nodes.options(*id)
            };
            nodes.launch(options).await;
        }
        let leader = nodes.leader(1).await;
        ids.sort_by_key(|id| *id == leader);
        if layout == Layout::Follower {
            ids.truncate(1);
        }
        let mut addresses: Vec<_> = ids.iter().map(|id| nodes.address(*id)).collect();
        if let Some(tls) = certificates.as_ref().map(Certificates::of_root) {
            for address in &mut addresses {
                *address = tunnels.open(*address, None, &tls).await;
            }
        }
        let running = Running::Cluster(nodes);
        Self { running, addresses, _tunnels: tunnels, _certificates: certificates }
    }

    pub(crate) async fn shutdown(self) {
        match self.running {
            Running::Alone(alone) => alone.shutdown().await,
            Running::Cluster(nodes) => nodes.shutdown().await,
            Running::Tenants(cluster, neighbour) => {
                neighbour.stop().await;
                cluster.nodes.shutdown().await;
            }
        }
    }
}

/// Carries each connection to a node inside TLS, so that the same clients serve every layout.
#[derive(Default)]
pub(crate) struct Tunnels(JoinSet<()>);

impl Tunnels {
    /// Returns the address to connect to. The default server name is the node's address.
    pub(crate) async fn open(
        &mut self,
        node: SocketAddr,
        server_name: Option<String>,
        tls: &ClientTls,
    ) -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let server_name = server_name.unwrap_or_else(|| node.to_string());
        self.0.spawn(tunnel(listener, node, server_name, tls.clone()));
        address
    }
}

async fn tunnel(listener: TcpListener, node: SocketAddr, server_name: String, tls: ClientTls) {
    let mut connections = JoinSet::new();
    loop {
        let (mut plain, _) = listener.accept().await.unwrap();
        let tcp = TcpStream::connect(node).await.unwrap();
        plain.set_nodelay(true).and(tcp.set_nodelay(true)).unwrap();
        let cipher = tls.connect(&server_name, Some(&b"h2"[..]), &tcp).await.unwrap();
        let mut encrypted = Stream::from(tcp).encrypted(cipher);
        connections.spawn(async move { copy_bidirectional(&mut plain, &mut encrypted).await });
    }
}

pub(crate) struct Certificates {
    folder: TempDir,
    authority: Authority,
}

impl Certificates {
    pub(crate) fn new() -> Self {
        Self { folder: TempDir::new().unwrap(), authority: Authority::new().unwrap() }
    }

    /// The files of the certificate and of its key.
    pub(crate) fn write(&self, name: &str, signed: &Signed) -> (PathBuf, PathBuf) {
        let (cert, key) = files(self.folder.path(), name);
        fs::write(&cert, &signed.cert).and(fs::write(&key, &signed.key)).unwrap();
        (cert, key)
    }

    pub(crate) fn ca(&self) -> PathBuf {
        let file = files(self.folder.path(), "ca").0;
        if !file.exists() {
            self.write("ca", &self.authority.own());
        }
        file
    }

    pub(crate) fn of_node(&self, id: NodeId) -> TlsOptions {
        let hosts = [Ipv4Addr::LOCALHOST.to_string(), format!("*.{DOMAIN}")];
        let signed = self.authority.node(id, &hosts, 1).unwrap();
        let (cert, key) = self.write(&format!("node-{id}"), &signed);
        TlsOptions::new(cert, key, self.ca())
    }

    fn of_root(&self) -> ClientTls {
        let (cert, key) = self.write("root", &self.authority.client("root", 1).unwrap());
        ClientTls::load(&self.ca(), Some((&cert, &key))).unwrap()
    }
}
