//! What nodes say to each other about who belongs where. None of it reaches the core.

use super::{Route, Sink, decode_group, encode_group, get, put};
use crate::{
    EntryId, Incarnation, Index, NodeId,
    priority::Offer,
    raft::{Config, Goal, HardState},
    reach::Report,
    wire::{error::WireError, header::ExtendedHeader, hello::StoreId, message_type::MessageType},
};
use alloc::{boxed::Box, string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// The body of a [`MessageType::Members`]. The order is sent: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Members {
    /// A member that does not have the group is to create it.
    Invite(Invitation),
    /// A member that hears no leader, and may not campaign, asks whether it was removed.
    Ask,
    /// The receiver is no member as of this committed entry.
    Removed(EntryId),
    /// A member passes a request for [`crate::raft::Event::Change`] on to its leader.
    Change {
        /// Index of the configuration that is to be changed.
        on: Index,
        /// The members that are wanted.
        goal: Goal,
    },
    /// This life of the group had lost its quorum, and another one was begun from a survivor.
    Superseded,
    /// Addresses of nodes that were set at run time. The frame's group means nothing.
    Addresses(Vec<(NodeId, Address)>),
    /// The data folders whose acknowledgements the sender has counted as a leader. The frame's group
    /// means nothing.
    Stores(Vec<(NodeId, StoreId)>),
    /// The sender follows this node, which the receiver may not know as a member yet.
    Leader(NodeId),
    /// A member tells its leader its priority.
    Priority(Offer),
    /// A PBFT group has or wants the receiver as a member.
    InviteToEpoch(Box<super::EpochInvitation>),
    /// A member cannot reach another one, and asks for its address.
    Locate(Locate),
    /// The response, from a member that knows a newer address.
    Located(Box<Located>),
    /// The sender's links. The frame's group means nothing.
    Reach(Report),
}

/// A request for the address of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locate {
    /// Who asks. Members of a PBFT group forward the request for it.
    pub caller: NodeId,
    /// Whose address it needs.
    pub node: NodeId,
    /// The version of the address that it has, if it has one.
    pub known: Option<u64>,
}

/// Where one member dials another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Located {
    /// Who has asked.
    pub caller: NodeId,
    /// Whose address it is.
    pub node: NodeId,
    /// Its [version](Address::version); 0 if it comes from a configuration file.
    pub version: u64,
    /// `HOST:PORT`.
    pub host_port: String,
    /// In a PBFT group: who says so, signed for the current epoch.
    pub vote: Option<super::Vote>,
}

/// All that a node needs to create a group that runs elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The group's generation.
    pub generation: u64,
    /// Its first members.
    pub founders: Vec<NodeId>,
    /// What it replicates.
    pub service: String,
    /// What its state machine begins with.
    pub genesis: String,
    /// A recent entry: see [`crate::raft::HardState::invited`].
    pub floor: EntryId,
    /// The data folders of its members, as far as the sender knows them. A member that is down
    /// now must not come back to the joiner with an empty one.
    pub stores: Vec<(NodeId, StoreId)>,
}

impl Invitation {
    /// Whether the group's members have never changed. A founder gets its groups from its operator,
    /// and accepts this only if it has lost data.
    pub fn is_for_founder(&self) -> bool {
        self.floor == HardState::UNKNOWN
    }
}

/// Where a node is dialled. Of two the greater one counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Address {
    /// How often it was set.
    pub version: u64,
    /// `HOST:PORT`; `None`: the node is no peer any more.
    pub host_port: Option<String>,
}

impl Members {
    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        encode_group(route.header(MessageType::Members, 0, 0, false), route.incarnation, self, out)
    }

    /// Reads a body.
    pub fn decode(header: &ExtendedHeader, body: &[u8]) -> Result<(Incarnation, Self), WireError> {
        decode_group(header, MessageType::Members, body)
    }
}

impl Config {
    /// The payload of its entry.
    pub fn to_payload(&self) -> Vec<u8> {
        let mut payload = Vec::new();
        let _ = put(self, &mut payload); // numbers into a vector: it cannot fail
        payload
    }

    /// Reads that; `None` if it is no valid configuration.
    pub fn from_payload(payload: &[u8]) -> Option<Self> {
        get(payload).ok()
    }
}
