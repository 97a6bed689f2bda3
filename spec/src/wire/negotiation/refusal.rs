//! Why a connection carries nothing.

use crate::NodeId;
use crate::version::Release;
use crate::wire::error::WireError;
use crate::wire::hello::{ClusterId, HelloError, StoreId};
use crate::wire::message_type::MessageType;
use core::fmt;
use thiserror::Error;

/// A reason as it travels in a refusal: one byte, never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum RefusalCode {
    /// The dialer's cluster id is another.
    WrongCluster = 1,
    /// The dialer looks for another node at this address.
    WrongNode = 2,
    /// The dialer's data folder is not the one that its node id had before.
    WrongStore = 3,
    /// No header version in common, or the dialer's release is too old.
    NoCommonVersion = 4,
    /// The hello could not be read.
    MalformedHello = 5,
    /// The dialer has the acceptor's own node id.
    SameNode = 6,
    /// The dialer is not among the acceptor's peers.
    UnknownNode = 7,
    /// The dialer's data folder is an older copy of the one that it had.
    OlderCopy = 8,
    /// Something else that a later release explains.
    Unknown = 255,
}

impl RefusalCode {
    /// The code of this number; what this release does not know is [`Self::Unknown`].
    pub const fn from_u8(number: u8) -> Self {
        match number {
            1 => Self::WrongCluster,
            2 => Self::WrongNode,
            3 => Self::WrongStore,
            4 => Self::NoCommonVersion,
            5 => Self::MalformedHello,
            6 => Self::SameNode,
            7 => Self::UnknownNode,
            8 => Self::OlderCopy,
            _ => Self::Unknown,
        }
    }
}

impl fmt::Display for RefusalCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::WrongCluster => {
                "our cluster id differs from the peer's: check the peer's address; if a node was \
                 started with the wrong id, set the same `cluster` on both nodes, and give that \
                 node a new, empty data directory; after an offline restore, restore both from the \
                 same backup"
            }
            Self::WrongNode => {
                "a different node is listening at that address: correct the address in \
                 `[[peer]]`, or with `roadstead node address`"
            }
            Self::WrongStore => {
                "the peer knows our node id with a different data directory: restore that \
                 directory, or if it is lost, declare a replaced disk as the peer's log describes"
            }
            Self::NoCommonVersion => {
                "no version in common: upgrade the older node, which the peer's log names"
            }
            Self::MalformedHello => {
                "the peer could not decode our handshake: the message was damaged in transit"
            }
            Self::SameNode => {
                "the peer has the same node id as this node: give each node a unique id"
            }
            Self::UnknownNode => {
                "this node is not in the peer's list of nodes: if it was removed, stop it; \
                 otherwise, add it with `roadstead node address`, with the peer in --endpoints"
            }
            Self::OlderCopy => {
                "our data directory is an older copy of the one that the peer last saw"
            }
            Self::Unknown => "unknown reason from a newer release: see the peer's log",
        })
    }
}

/// Why this end closes the connection, in words for the person who reads the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Error)]
pub enum Refusal {
    /// The other end said no.
    #[error("the peer refused the connection: {0}")]
    ByPeer(RefusalCode),
    /// Another cluster.
    #[error(
        "the peer belongs to cluster {theirs}, this node to {ours}; check the peer's address; if \
         a node was started with the wrong id, set the same `cluster` on both nodes, and give that \
         node a new, empty data directory; after an offline restore, restore both from the same \
         backup"
    )]
    WrongCluster {
        /// This end's cluster.
        ours: ClusterId,
        /// The other end's.
        theirs: ClusterId,
    },
    /// Address reuse: another node answers, or we are taken for another.
    #[error(
        "expected node {expected} at that address, but found node {found}; correct the address in \
         `[[peer]]`, or with `roadstead node address`"
    )]
    WrongNode {
        /// Whom the dialer wanted; 0: a client, which does not say.
        expected: i64,
        /// Who lives there.
        found: i64,
    },
    /// Two nodes under one id.
    #[error(
        "the peer says that it is node {0}, which is this node's own id; give each node a unique \
         id"
    )]
    SameNode(NodeId),
    /// A node that is not among the peers.
    #[error(
        "node {0} is not among this node's peers; if it was removed, stop it; otherwise, add it \
         with `roadstead node address`, or correct the address that it connects to"
    )]
    UnknownNode(NodeId),
    /// A data directory that this node id did not have before.
    // Scripts take the store id from the end of this message.
    #[error(
        "node {node} had data directory {remembered} and now has {found}, so it may have \
         forgotten a vote; restore that node's old directory, or if it is lost, start that node \
         with an empty data directory and either the library's `LauncherBuilder::replaces` or \
         `--replaces {remembered}`"
    )]
    WrongStore {
        /// Which node.
        node: NodeId,
        /// The data folder that we remember.
        remembered: StoreId,
        /// The one that it has now.
        found: StoreId,
    },
    /// A data folder that lacks all or part of the start in which it was met last.
    #[error(
        "the data directory of node {node} (boot {boot}) lacks data that it had in boot {met}: it \
         is an older copy, or two copies are running; the node rejoins automatically once it has \
         recovered from the other members of its groups"
    )]
    OlderCopy {
        /// Which node.
        node: NodeId,
        /// The count of starts in which it was met last.
        met: u64,
        /// The count of starts that it says.
        boot: u64,
    },
    /// The other end knows a later life of this end's data folder.
    #[error(
        "this node's data directory lacks data that the peer saw in boot {met}: it is an older \
         copy"
    )]
    Outdated {
        /// The count of starts in which the peer met this node last.
        met: u64,
    },
    /// The answer repeats another nonce than the one offered.
    #[error(
        "the handshake response has nonce {found:016x} instead of {offered:016x}; it belongs to \
         another connection"
    )]
    WrongNonce {
        /// What the dialer drew.
        offered: u64,
        /// What came back.
        found: u64,
    },
    /// The versions do not overlap.
    #[error(
        "the peer speaks header versions {lowest} to {highest}, this end needs 1; upgrade the \
         older node"
    )]
    NoCommonVersion {
        /// The peer's lowest.
        lowest: u16,
        /// The peer's highest.
        highest: u16,
    },
    /// The node runs a release before 0.4.
    #[error(
        "node {0} runs a release before 0.4, which this release does not work with; stop all nodes \
         and upgrade them together, or upgrade the cluster to 0.4 first (docs/operate/upgrade.md)"
    )]
    Unsupported(NodeId),
    /// The node's release is older than the cluster version.
    #[error(
        "node {node} runs release {release}, but the cluster version has risen to {version}; start \
         that node with release {version}"
    )]
    OldRelease {
        /// Which node.
        node: NodeId,
        /// Its release.
        release: Release,
        /// The cluster version.
        version: Release,
    },
    /// The peer speaks version 0 only and this end needs version 1.
    #[error(
        "the peer speaks the legacy header only, and this end needs the extended one; set `header \
         = \"auto\"` on both nodes, or upgrade the peer"
    )]
    PeerIsLegacy,
    /// The hello is damaged or not where it belongs.
    #[error("the peer's handshake is malformed ({0})")]
    Hello(HelloError),
    /// Flags, body and hello contradict each other: some of them are damaged, since version 0
    /// protects neither.
    #[error("inconsistent handshake: {0}")]
    Contradiction(&'static str),
    /// Bytes came before they were allowed to.
    #[error("protocol violation: the peer sent {0} bytes before the handshake completed")]
    Early(usize),
    /// A frame that cannot be read.
    #[error(transparent)]
    Frame(#[from] WireError),
    /// An answer of another type than the ping's.
    #[error("unexpected {0} in response to a ping; the peer is not a compatible Raft server")]
    NotAPong(MessageType),
}
