//! What members of a PBFT group send and store to [change its members](crate::pbft::epoch).

use super::{Signature, Vote, get, put};
use crate::{
    GroupId, Incarnation, NodeId,
    pbft::{
        Position,
        epoch::{Roster, Stage},
    },
};
use alloc::{string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// What a change begins with. No configuration of Raft does.
const CHANGE_TAG: &[u8] = b"pbft";

/// What a member signs about a change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// What it says.
    pub stage: Stage,
    /// About which members.
    pub next: Roster,
}

/// A ballot with the signatures of several members. At [`Stage::Release`] it is a change, and at
/// [`Stage::End`] an epoch certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolution {
    /// What they signed.
    pub ballot: Ballot,
    /// Who did.
    pub votes: Vec<Vote>,
}

impl Resolution {
    /// The payload of a change, an entry of kind [`super::EntryKind::Config`].
    pub fn to_payload(&self) -> Vec<u8> {
        let mut payload = CHANGE_TAG.to_vec();
        let _ = put(self, &mut payload); // numbers into a vector: it cannot fail
        payload
    }

    /// Reads that.
    pub fn from_payload(payload: &[u8]) -> Option<Self> {
        get(payload.strip_prefix(CHANGE_TAG)?).ok()
    }

    /// Where the epoch ends, if this is its certificate.
    pub const fn end(&self) -> Option<Position> {
        if let Stage::End(at) = self.ballot.stage { Some(at) } else { None }
    }
}

/// A group as it was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {
    /// Its cluster.
    pub cluster: u128,
    /// Its id.
    pub group: GroupId,
    /// Its generation.
    pub generation: u64,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// What it replicates.
    pub service: String,
    /// SHA-256 of what its state machine begins with.
    pub genesis: [u8; 32],
    /// The members of epoch 0.
    pub founders: Roster,
}

/// All epochs of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epochs {
    /// The first.
    pub founding: Founding,
    /// The certificate of each that has ended.
    pub certificates: Vec<Resolution>,
}

/// All that a node needs to join a PBFT group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochInvitation {
    /// The group's epochs.
    pub epochs: Epochs,
    /// What its state machine begins with.
    pub genesis: String,
    /// A quorum's approvals or releases of a change, if there is one.
    pub wanted: Option<Resolution>,
}

/// The answer to [`super::Operation::Epochs`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochsAnswer {
    /// Who answers.
    pub node: NodeId,
    /// `None` if it does not have the group.
    pub epochs: Option<Epochs>,
    /// Where it dials the other nodes. Nobody has signed that.
    pub addresses: Vec<(NodeId, String)>,
}

/// A message about a change of the members. The order is sent: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EpochBody {
    /// All that the sender says just now, perhaps nothing. It replaces what it said before.
    Ballots {
        /// The sender's epoch.
        epoch: u64,
        /// The digest that names it.
        name: [u8; 32],
        /// Each with the sender's signature.
        ballots: Vec<(Ballot, Signature)>,
    },
    /// A valid change of this epoch, which the primary must order.
    Change(u64, Resolution),
    /// The certificates of this epoch and of the following ones.
    Certificates(u64, Vec<Resolution>),
    /// A node that is no member asks whether its copy is needed.
    Leaving(u64),
}
