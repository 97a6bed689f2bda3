//! What the port reports to the node.

use roadstead_base::{
    close::CloseReason,
    frame::{ConnId, Frame},
};
use roadstead_spec::{
    NodeId,
    wire::{Header, Lane, Start, StoreId, Version, body::Address, negotiation::Loss},
};
use tokio::sync::mpsc;

/// Which of the two connections of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Via {
    /// The one that we dialled and send on. In version 0 the answers to our requests come back on
    /// it, in their order.
    Dialled,
    /// The one that the peer dialled and sends on. Answers to a version 0 request go back on it, in
    /// their order.
    Accepted(ConnId),
}

/// What the port reports to the node, in the order in which it happened on each connection.
#[derive(Debug)]
pub enum PortEvent {
    /// A link with a peer was negotiated. Comes before any of its frames.
    PeerUp {
        /// Which peer.
        peer: NodeId,
        /// What the link is for. A peer counts as connected while its control lane is.
        lane: Lane,
        /// Which of the two links: frames can be sent once [`Via::Dialled`] is up.
        via: Via,
        /// Its connection.
        conn: ConnId,
        /// What it introduced itself as; `None` for a legacy peer, which introduces itself only by
        /// `src`.
        identity: Option<PeerIdentity>,
        /// The header version while the link is open.
        version: Version,
    },
    /// A link that was up is gone.
    PeerDown {
        /// Which peer.
        peer: NodeId,
        /// What the link was for.
        lane: Lane,
        /// Which of the two links.
        via: Via,
        /// Its connection.
        conn: ConnId,
        /// The header version that it spoke.
        version: Version,
        /// Why.
        reason: CloseReason,
    },
    /// A node says that this node's data folder is not the one that it met before.
    Outdated {
        /// Which node.
        peer: NodeId,
        /// What it says.
        loss: Loss,
        /// The count of starts that it was told.
        boot: u64,
        /// Whether it was dialled, and refused this node. Otherwise it has dialled and said so.
        is_refusal: bool,
    },
    /// A node that remembers this one has dialled it. It need not be among the peers.
    Found {
        /// Which node.
        peer: NodeId,
        /// Where it says that it listens.
        address: Address,
        /// Whether its certificate says that it is that node.
        is_proven: bool,
    },
    /// All whole frames of one socket read.
    PeerFrames {
        /// Which peer.
        peer: NodeId,
        /// What the link is for.
        lane: Lane,
        /// Which of the two links.
        via: Via,
        /// Its connection.
        conn: ConnId,
        /// The header version that it speaks.
        version: Version,
        /// At least one, in the order of the wire.
        frames: Vec<Frame>,
    },
    /// All whole frames of one socket read: client requests of version 1; or of version 0, from
    /// somebody who is no peer, client requests, pings, pre-votes and requests to add or remove a
    /// server.
    ClientFrames {
        /// Where the answers go.
        conn: ConnId,
        /// At least one, in the order of the wire.
        frames: Vec<Frame>,
    },
    /// A client is gone, whether it had sent frames or not: its answers have nowhere to go.
    ClientGone {
        /// Which connection.
        conn: ConnId,
    },
}

/// Where the port puts its events. A node that leaves bulk data where it is, so that TCP pushes
/// back, still hears votes and heartbeats. While an inbox is full, whoever has something for it
/// reads no further.
#[derive(Clone, Debug)]
pub struct Outlets {
    /// Links that come and go, and frames of control lanes: always to be taken.
    pub control: mpsc::Sender<PortEvent>,
    /// Small requests of clients, and clients that are gone.
    pub clients: mpsc::Sender<PortEvent>,
    /// Frames of bulk lanes, and large requests of clients. One event may hold the largest frame.
    pub bulk: mpsc::Sender<PortEvent>,
}

/// One inbox for everything.
impl From<mpsc::Sender<PortEvent>> for Outlets {
    fn from(sender: mpsc::Sender<PortEvent>) -> Self {
        Self { control: sender.clone(), clients: sender.clone(), bulk: sender }
    }
}

impl Outlets {
    /// The inbox that an event belongs to.
    pub(super) fn of(&self, event: &PortEvent) -> &mpsc::Sender<PortEvent> {
        match event {
            PortEvent::PeerFrames { lane: Lane::Bulk, .. } => &self.bulk,
            PortEvent::PeerFrames { .. }
            | PortEvent::PeerUp { .. }
            | PortEvent::PeerDown { .. }
            | PortEvent::Outdated { .. }
            | PortEvent::Found { .. } => &self.control,
            // Version 0 matches answers by order, so its requests keep theirs.
            PortEvent::ClientFrames { frames, .. }
                if is_extended(frames) && Lane::of_bytes(event.body_bytes()) == Lane::Bulk =>
            {
                &self.bulk
            }
            PortEvent::ClientFrames { .. } | PortEvent::ClientGone { .. } => &self.clients,
        }
    }
}

fn is_extended(frames: &[Frame]) -> bool {
    frames.iter().all(|frame| matches!(frame.header, Header::Extended(_)))
}

impl PortEvent {
    /// Bytes of the bodies that it holds.
    pub fn body_bytes(&self) -> usize {
        match self {
            Self::PeerFrames { frames, .. } | Self::ClientFrames { frames, .. } => {
                frames.iter().map(|frame| frame.body.len()).sum()
            }
            Self::PeerUp { .. }
            | Self::PeerDown { .. }
            | Self::Outdated { .. }
            | Self::Found { .. }
            | Self::ClientGone { .. } => 0,
        }
    }
}

/// The identity that a peer presents in a version 1 handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The id of the peer's data directory. It must be persisted before the peer's votes count, and
    /// passed as [`super::PeerOptions::store`] at the next start.
    pub store: StoreId,
    /// Whether this store id was previously unknown.
    pub store_is_new: bool,
    /// Identifies the peer's current run. It must be persisted like `store`.
    pub start: Start,
    /// The feature bits of the peer's handshake, which name its release.
    pub features: u64,
}
