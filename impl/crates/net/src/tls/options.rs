//! A node's TLS options.

use roadstead_spec::NodeId;
use std::{path::PathBuf, time::Duration};

/// The actual or required security level of a connection. Each level includes the previous ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protection {
    /// No encryption or authentication.
    #[default]
    Plain,
    /// TLS with a server certificate.
    Tls,
    /// Mutual TLS (mTLS): both ends present a certificate.
    Certificate,
}

impl Protection {
    /// Returns the level's name in configuration files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Tls => "tls",
            Self::Certificate => "certificate",
        }
    }
}

/// The minimum security level for each kind of connection. The default allows plain text for all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// Native clients and etcd API clients.
    pub clients: Protection,
    /// Other nodes: [`Protection::Plain`] or [`Protection::Certificate`]. With `Plain`, the node
    /// falls back to plain text if a peer rejects TLS, which allows enabling TLS in a rolling
    /// restart.
    pub peers: Protection,
    /// The admin API and the metrics. At [`Protection::Tls`] and above, mutating requests need an
    /// operator's certificate or credentials, even on loopback connections.
    pub admin: Protection,
}

impl Demands {
    /// Requires TLS on all connections. Peers and administrative changes must be authenticated.
    pub const STRICT: Self =
        Self { clients: Protection::Tls, peers: Protection::Certificate, admin: Protection::Tls };

    /// The minimum level for an HTTP connection, before its requests show which API it uses.
    pub(crate) fn http(self) -> Protection {
        self.clients.min(self.admin)
    }
}

/// A node's certificates and TLS requirements. The PEM files are reloaded when they change, and new
/// connections use the new contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsOptions {
    /// This node's certificate, followed by any intermediate CA certificates.
    pub cert: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The CAs that are trusted to sign peer and client certificates.
    pub ca: PathBuf,
    /// The DNS suffix of node names in certificates; see [`Self::node_name`].
    pub domain: String,
    /// The minimum security level for each kind of connection.
    pub demands: Demands,
    /// How often the files are checked for changes.
    pub look_every: Duration,
    /// The maximum number of concurrent incoming handshakes; further connections are closed. Each
    /// handshake may buffer up to 64 KiB of a certificate chain (the limit of rustls).
    pub handshakes_max: usize,
}

/// What the certificate of an address stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

/// The default DNS suffix of node names. `internal` is reserved for private use, so no public CA
/// issues certificates for it.
pub const DOMAIN: &str = "roadstead.internal";

/// Time between two looks at the files. What has changed is used after the look that finds it the
/// same again.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// As many as the port accepts unidentified connections with its default limits.
const HANDSHAKES_MAX: usize = 1024;

impl TlsOptions {
    /// Creates options with the given files and [`Demands::STRICT`].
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

    /// Returns the DNS subject alternative name that a node's certificate must have, such as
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
