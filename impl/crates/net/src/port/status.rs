//! The port's status, for the admin API and the metrics.

use super::{connection::Traffic, event::PeerIdentity};
use roadstead_spec::{NodeId, wire::Version};
use std::{collections::BTreeMap, net::SocketAddr};

/// A snapshot of a node's network status.
#[derive(Clone, Debug)]
pub struct PortStatus {
    /// The listen address.
    pub local_addr: SocketAddr,
    /// All peers, ascending by id.
    pub peers: Vec<PeerStatus>,
    /// Accepted connections that are open.
    pub connections: ConnectionCounts,
    /// Total traffic of client connections, including closed ones.
    pub clients: Traffic,
    /// The number of closed connections and failed connection attempts, by
    /// [`roadstead_base::close::CloseReason::label`].
    pub closed: BTreeMap<&'static str, u64>,
}

/// The number of open incoming connections, by type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Connections that have not been identified yet.
    pub strangers: usize,
    /// Native clients.
    pub clients: usize,
    /// HTTP connections.
    pub http: usize,
    /// Peers.
    pub peers: usize,
}

/// The status of a peer's connections. Unless noted, fields describe the control connection, not
/// the one for bulk data.
#[derive(Clone, Debug)]
pub struct PeerStatus {
    /// Its node id.
    pub node: NodeId,
    /// The peer's configured address.
    pub address: String,
    /// The state of the outgoing connection.
    pub state: LinkState,
    /// Whether the peer's own connection to us is up.
    pub accepted: bool,
    /// The identity from the peer's last handshake.
    pub identity: Option<PeerIdentity>,
    /// Why the last connection or connection attempt ended.
    pub last_error: Option<String>,
    /// Connections established in either direction since this node started.
    pub links: u64,
    /// Total traffic of control and bulk connections, including closed ones.
    pub traffic: Traffic,
    /// Bytes queued for sending on the control and bulk connections.
    pub queued_bytes: usize,
}

/// The state of the outgoing connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// DNS lookup, connection or handshake is in progress.
    Connecting,
    /// The handshake is complete, and frames can be sent.
    Connected {
        /// The negotiated header version.
        version: Version,
    },
    /// Backing off before the next attempt, because the peer was unreachable or the connection was
    /// lost.
    Waiting,
    /// One end rejected the other. The node retries after a backoff, since a restart may fix the
    /// cause.
    Refused,
}
