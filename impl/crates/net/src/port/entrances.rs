//! The addresses that a port listens on. A node has one; one that is started with etcd's flags has
//! several, each with its own certificates and terms.

use crate::tls::{Demands, NodeTls, Policy, Protection, TlsError, TlsOptions};
use roadstead_spec::NodeId;
use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

/// What an address asks of those who connect to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// How each kind of connection must be protected.
    pub demands: Demands,
    /// Clients get only probes, metrics and status.
    pub is_for_status: bool,
    /// Neither gRPC nor the native client protocol is served.
    pub is_http_only: bool,
    /// Keys are not served as JSON, by etcd's gateway or by GraphQL.
    pub refuses_gateway: bool,
    /// A plain-text request other than gRPC must name one of the allowed hosts.
    pub checks_host: bool,
    /// It is a Unix socket, which no web page can reach.
    pub is_unix: bool,
    /// Its TLS requests no client certificate, so local callers have the same rights as without TLS.
    pub trusts_loopback: bool,
}

impl Terms {
    /// Whether being on the node's machine counts as a credential.
    pub fn trusts_local_callers(&self) -> bool {
        self.demands.admin == Protection::Plain || self.trusts_loopback
    }
}

/// Where a socket listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum BindAddress {
    /// An IP address and a port.
    Tcp(SocketAddr),
    /// A port on all addresses of both families.
    Everywhere(u16),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl BindAddress {
    /// The address for reports that can only hold an IP address.
    pub const fn socket_addr(&self) -> SocketAddr {
        match self {
            Self::Tcp(address) => *address,
            Self::Everywhere(port) => SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), *port),
            Self::Unix(_) => roadstead_env::rt::unix::ADDRESS,
        }
    }
}

impl fmt::Display for BindAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(_) | Self::Everywhere(_) => self.socket_addr().fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

/// An address beside the port's own.
#[derive(Clone, Debug)]
pub struct Listener {
    /// Where it listens.
    pub address: BindAddress,
    /// `None`: plain text.
    pub tls: Option<(TlsOptions, Policy)>,
    /// They count, and not the demands of `tls`.
    pub terms: Terms,
}

/// How a port differs from that of a usual node.
#[derive(Clone, Debug, Default)]
pub struct Listeners {
    /// For the node's own certificate, with which it also dials.
    pub policy: Policy,
    /// Of the port's own address; `None`: what its TLS demands.
    pub terms: Option<Terms>,
    /// Replaces the port's own address.
    pub own: Option<BindAddress>,
    /// Whether a peer's `HOST:PORT` is the name of a Unix socket in the working directory.
    pub has_unix_peers: bool,
    /// Further addresses.
    pub further: Vec<Listener>,
}

/// [`Listeners`] whose certificates are read.
#[derive(Debug, Default)]
pub struct Entrances {
    pub(super) terms: Option<Terms>,
    pub(super) own: Option<BindAddress>,
    pub(super) has_unix_peers: bool,
    pub(super) further: Vec<(BindAddress, Entrance)>,
}

/// What the connections of one address meet.
#[derive(Debug)]
pub(crate) struct Entrance {
    pub(super) tls: Option<NodeTls>,
    pub(super) terms: Terms,
}

impl Entrances {
    /// Reads the node's `own` certificates and those of further addresses.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn open(
        listeners: &Listeners,
        own: Option<&TlsOptions>,
        node: NodeId,
    ) -> Result<(Option<NodeTls>, Self), TlsError> {
        // Addresses with the same certificates share their threads.
        let mut opened = Vec::<((&TlsOptions, &Policy), NodeTls)>::new();
        let mut open = |wanted| {
            if let Some((_, tls)) = opened.iter().find(|(known, _)| *known == wanted) {
                return Ok(tls.clone());
            }
            NodeTls::open_as(wanted.0, node, wanted.1)
                .inspect(|tls| opened.push((wanted, tls.clone())))
        };
        let own = own.map(|options| open((options, &listeners.policy))).transpose()?;
        let mut further = Vec::new();
        for Listener { address, tls, terms } in &listeners.further {
            let tls = tls.as_ref().map(|(options, policy)| open((options, policy))).transpose()?;
            further.push((address.clone(), Entrance { tls, terms: *terms }));
        }
        let Listeners { terms, has_unix_peers, .. } = *listeners;
        Ok((own, Self { terms, own: listeners.own.clone(), has_unix_peers, further }))
    }

    /// The TLS of each address that has some.
    pub fn tls(&self) -> impl Iterator<Item = NodeTls> {
        self.further.iter().filter_map(|(_, entrance)| entrance.tls.clone())
    }
}
