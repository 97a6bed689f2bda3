//! A node's TLS options.

use roadstead_spec::NodeId;
use std::{path::PathBuf, time::Duration};

/// How a connection is protected, or must be at least. Each includes the ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protection {
    /// Nothing: plain text.
    #[default]
    Plain,
    /// Encrypted, and the node has proven its identity.
    Tls,
    /// Encrypted, and both ends have proven theirs.
    Certificate,
}

impl Protection {
    /// The word in configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Tls => "tls",
            Self::Certificate => "certificate",
        }
    }
}

/// What the port asks of each kind of connection. The default asks for nothing, as a node without
/// TLS does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// Native clients, and clients of etcd's interface.
    pub clients: Protection,
    /// Other nodes: [`Protection::Plain`] or [`Protection::Certificate`]. With the first, a peer
    /// that refuses TLS is spoken to in plain text: for the time in which a cluster turns TLS on.
    pub peers: Protection,
    /// The admin API and the metrics. From [`Protection::Tls`] on, requests that change something
    /// need an operator's certificate or credentials, also from this machine.
    pub admin: Protection,
}

impl Demands {
    /// Nothing is accepted in plain text; peers and whoever changes something prove who they are.
    pub const STRICT: Self =
        Self { clients: Protection::Tls, peers: Protection::Certificate, admin: Protection::Tls };

    /// What an HTTP connection needs at least: which interface it is for is known by its requests.
    pub(crate) fn http(self) -> Protection {
        self.clients.min(self.admin)
    }
}

/// Certificates of a node, and what it asks of others. The files hold PEM. They are looked at again
/// and again: what has changed is used for new connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsOptions {
    /// This node's certificate, followed by those between it and the authority, if any.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The authorities that certificates of peers and clients must come from.
    pub ca: PathBuf,
    /// The domain below which certificates name nodes: see [`Self::node_name`].
    pub domain: String,
    /// What is asked of whom.
    pub demands: Demands,
    /// Time between two looks at the files.
    pub look_every: Duration,
    /// Handshakes of accepted connections that may be under way at once; further connections are
    /// closed. Each may hold 64 KiB of a certificate chain that is not whole yet (rustls' own
    /// bound).
    pub handshakes_max: usize,
}

/// What the certificate of an address stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub enum Role {
    /// Certificates name nodes, by [`TlsOptions::node_name`].
    #[default]
    Node,
    /// As between members of etcd: a certificate is that of each peer whose host it names.
    Peer,
    /// etcd's `--peer-auto-tls`: links are encrypted, and neither end proves who it is.
    UnverifiedPeer,
    /// It serves clients. If [`TlsOptions::ca`] is empty they are asked for no certificate.
    Server {
        /// Whether a client's Common Name is its user.
        names_users: bool,
    },
}

/// The settings that [`TlsOptions`] has no field for. Most come from etcd's flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Policy {
    /// See there.
    pub role: Role,
    /// Unless it is empty, an accepted certificate must have one of these Common Names.
    pub common_names: Vec<String>,
    /// Unless it is empty, it must be valid for one of these hosts.
    pub hosts: Vec<String>,
    /// The only cipher suites of TLS 1.2 that are used, by IANA's names.
    pub suites: Option<Vec<String>>,
    /// Accept only TLS 1.2.
    pub refuses_tls13: bool,
    /// The hosts that others dial. A reloaded certificate must keep naming them.
    pub advertised_hosts: Vec<String>,
    /// A file with certificate revocation lists.
    pub crl: Option<PathBuf>,
    /// The certificate and key for dialling, if they differ from those for accepting.
    pub client_identity: Option<(PathBuf, PathBuf)>,
}

#[cfg(feature = "tls")]
impl Policy {
    /// `options` with the certificate and key for dialling, if there are separate ones.
    pub(super) fn dialling(&self, options: &TlsOptions) -> Option<TlsOptions> {
        let (cert, key) = self.client_identity.clone()?;
        Some(TlsOptions { cert, key, ..options.clone() })
    }
}

/// The domain of node names unless another one is configured. `internal` is reserved for private
/// use: no public authority signs it.
pub const DOMAIN: &str = "roadstead.internal";

/// Time between two looks at the files. What has changed is used after the look that finds it the
/// same again.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// As many as the port accepts unidentified connections with its default limits.
const HANDSHAKES_MAX: usize = 1024;

impl TlsOptions {
    /// These files, and [`Demands::STRICT`].
    pub fn new(cert: impl Into<PathBuf>, key: impl Into<PathBuf>, ca: impl Into<PathBuf>) -> Self {
        Self {
            cert: cert.into(),
            key: key.into(),
            ca: ca.into(),
            domain: DOMAIN.to_owned(),
            demands: Demands::STRICT,
            look_every: LOOK_EVERY,
            handshakes_max: HANDSHAKES_MAX,
        }
    }

    /// The name by which a certificate is a node's, among its subject alternative names (DNS):
    /// `node-3.roadstead.internal`.
    pub fn node_name(&self, node: NodeId) -> String {
        node_name(node, &self.domain)
    }
}

pub(crate) fn node_name(node: NodeId, domain: &str) -> String {
    format!("node-{node}.{domain}")
}

/// The node that a name stands for. Wildcards stand for none.
pub fn node_of(name: &str, domain: &str) -> Option<NodeId> {
    let name = name.to_ascii_lowercase();
    let (host, rest) = name.split_once('.')?;
    let node = NodeId(host.strip_prefix("node-")?.parse().ok()?);
    // Written back: "node-03" and "node-+3" are not node 3.
    (rest.eq_ignore_ascii_case(domain) && node_name(node, rest) == name).then_some(node)
}

#[cfg(all(test, feature = "tls"))]
mod tests {
    use super::*;

    #[test]
    fn names_stand_for_the_node_that_they_were_made_for() {
        let name = TlsOptions::new("", "", "").node_name(NodeId(12));
        assert_eq!(name, "node-12.roadstead.internal");
        assert_eq!(node_of(&name, DOMAIN), Some(NodeId(12)));
        assert_eq!(node_of("Node-12.Roadstead.INTERNAL", DOMAIN), Some(NodeId(12)));
        for other in [
            "*.roadstead.internal",
            "node-12.example.com",
            "node-12.roadstead.internal.example.com",
            "node-012.roadstead.internal",
            "node-+12.roadstead.internal",
            "node-.roadstead.internal",
            "node-4294967296.roadstead.internal",
            "node-12",
        ] {
            assert_eq!(node_of(other, DOMAIN), None, "{other}");
        }
    }
}
