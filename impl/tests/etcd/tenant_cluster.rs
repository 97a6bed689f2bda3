//! Nodes that host tenants and no other groups. There is one more node than a tenant has replicas.

use crate::{
    deployment::{Certificates, DOMAIN, Tunnels},
    language::sent,
    random::Requests,
    server::Server,
    support::until,
};
use roadstead::{
    GroupId, NodeId,
    config::{EtcdConfig, Protocol, Timers},
    node::NodeOptions,
    tls::{ClientTls, TenantCertificate},
};
use roadstead_harness::{
    embedded::{DEADLINE, Nodes},
    protocols,
};
use roadstead_net::tls::authority;
use roadstead_spec::cluster::{Certificate, TenantChange, TenantRequest, TenantSettings};
use std::{net::SocketAddr, time::Duration};
use tokio::{sync::oneshot, task::JoinHandle, time::sleep};

pub(crate) struct TenantCluster {
    pub(crate) nodes: Nodes,
    protocol: Protocol,
    certificates: Certificates,
    tunnels: Tunnels,
}

/// A public tenant with one certificate. The addresses take plain text.
pub(crate) struct Tenant {
    pub(crate) group: GroupId,
    /// A node with a replica.
    pub(crate) member: NodeId,
    /// Leads to that node, with the certificate.
    pub(crate) near: SocketAddr,
    /// Leads to the node without a replica, with the certificate.
    pub(crate) far: SocketAddr,
    /// The same with only the server name.
    pub(crate) named: SocketAddr,
}

impl TenantCluster {
    pub(crate) async fn start(protocol: Protocol, etcd: EtcdConfig) -> Self {
        let mut nodes = Nodes::new(protocols::nodes(protocol).len() + 1);
        let certificates = Certificates::new();
        for id in nodes.ids() {
            let options = NodeOptions {
                timers: Timers { request_timeout: DEADLINE, ..Timers::default() },
                tls: Some(certificates.of_node(id)),
                etcd: etcd.clone(),
                ..nodes.options(id)
            };
            let domain = DOMAIN.parse().unwrap();
            nodes.launch_with(options, |it| it.catalog([NodeId(1)]).tenant_domain(domain)).await;
        }
        Self { nodes, protocol, certificates, tunnels: Tunnels::default() }
    }

    pub(crate) async fn create(&mut self, name: &str) -> Tenant {
        let name = name.parse().unwrap();
        let signed = authority::tenant(&name, "root", 1).unwrap();
        let fingerprint = TenantCertificate::from_pem(signed.cert.as_bytes()).unwrap().fingerprint;
        let mut settings = TenantSettings::default();
        settings.protocol = Some(self.protocol.name().to_owned());
        settings.members = (1..).map(NodeId).take(protocols::nodes(self.protocol).len()).collect();
        settings.is_public = Some(true);
        settings.certificates.push(Certificate::new(fingerprint));
        let request = TenantRequest::new(name.clone(), TenantChange::Create(settings));
        let node = self.nodes.node(NodeId(1)).handle();
        let create = || async { node.change_tenant("test", request.clone()).await.ok()?.tenant };
        let created = until("the tenant", create).await;

        let member = created.members[0];
        let other = self.nodes.ids().into_iter().find(|it| !created.members.contains(it)).unwrap();
        assert!(self.nodes.node(other).handle().group(created.group).await.is_none());
        let (ca, (cert, key)) =
            (self.certificates.ca(), self.certificates.write("tenant", &signed));
        let certified = ClientTls::load(&ca, Some((&cert, &key))).unwrap();
        let (anonymous, host) = (ClientTls::load(&ca, None).unwrap(), format!("{name}.{DOMAIN}"));
        let [near, far] = [member, other].map(|id| self.nodes.address(id));
        Tenant {
            group: created.group,
            member,
            near: self.tunnels.open(near, None, &certified).await,
            far: self.tunnels.open(far, None, &certified).await,
            named: self.tunnels.open(far, Some(host), &anonymous).await,
        }
    }
}

/// A tenant that keeps sending random requests, with the keys and lease ids of the comparisons.
pub(crate) struct Neighbour {
    stop: oneshot::Sender<()>,
    revision: JoinHandle<i64>,
}

impl Neighbour {
    pub(crate) async fn start(cluster: &mut TenantCluster) -> Self {
        let tenant = cluster.create("neighbour").await;
        let mut server = Server::connect(&[tenant.far]).await;
        let ((stop, mut stopped), mut requests) = (oneshot::channel(), Requests::new(0));
        let revision = tokio::spawn(async move {
            while stopped.try_recv().is_err() {
                server.ask(0, sent(&requests.draw(server.newest), 0)).await;
                sleep(Duration::from_millis(20)).await;
            }
            server.newest
        });
        Self { stop, revision }
    }

    pub(crate) async fn stop(self) {
        self.stop.send(()).unwrap();
        assert!(self.revision.await.unwrap() > 1, "the neighbour has written nothing");
    }
}
