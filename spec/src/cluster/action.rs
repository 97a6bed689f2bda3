//! What the controller decides.

use super::Record;
use crate::{GroupId, Incarnation, Index, NodeId, raft::Goal};
use alloc::{collections::BTreeMap, vec::Vec};
use serde::{Deserialize, Serialize};

/// The next steps towards the intent. They are independent, and any of them may be lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// To be committed, unless the intent has changed since.
    pub records: Vec<Record>,
    /// To be sent to nodes.
    pub actions: Vec<Action>,
    /// The first node of each pair is to drop the second from its peers.
    pub forget: Vec<(NodeId, NodeId)>,
    /// The groups that differ from the intent.
    pub waits: BTreeMap<GroupId, Wait>,
}

/// An operation that the controller tells one node to perform on one incarnation of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Action {
    /// The node that performs the operation.
    pub node: NodeId,
    /// The group.
    pub group: GroupId,
    /// The group incarnation that the action was planned for.
    pub incarnation: Incarnation,
    /// The operation to perform.
    pub operation: Operation,
}

/// The operation of an [`Action`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Operation {
    /// Creates the replica of an initial member, as described by the group's catalog record.
    Create,
    /// Deletes the replica and its data.
    Delete,
    /// Starts a membership change. The group adds members before it removes any.
    Change {
        /// The log index of the membership that the change was planned against.
        on: Index,
        /// The target membership.
        goal: Goal,
    },
    /// Transfers leadership to the given node.
    Lead(NodeId),
    /// Starts the first election of a new Raft group immediately. This is an optimization that
    /// avoids waiting for an election timeout.
    Campaign,
}

/// What a group is waiting for before it matches its desired state in the catalog.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    thiserror::Error,
)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Wait {
    #[error("its next step is being recorded")]
    Recording,
    #[error("its replicas are being created")]
    Creating,
    #[error("its replicas are being deleted")]
    Deleting,
    #[error("its members are changing")]
    Moving,
    #[error("its leadership is being transferred")]
    Transferring,
    #[error("it has no leader; `roadstead status` says why")]
    NoLeader,
    #[error("too few of its voters are running to keep a quorum during a move; start them")]
    NoQuorum,
    #[error(
        "no node can take another replica of it, or none has the disk space; add a node, free disk \
         space, or lower its replica count with `roadstead group set ID --replicas N`; a node that \
         still has a replica from before a `group recover` is used only after `roadstead group \
         members ID add NODE`"
    )]
    NoNode,
    #[error("moves are paused; run `roadstead cluster resume`")]
    Paused,
    #[error(
        "more than a third of the nodes are down, so it is not repaired; start them, or run \
         `roadstead node remove` for those that are lost"
    )]
    TooManyDown,
    #[error(
        "a PBFT group changes only with its members' approval; repeat the command that asked for \
         the change, or run `roadstead node remove` for a dead member"
    )]
    Approval,
    #[error(
        "the catalog does not list this group, which may have been deleted; to keep the group, run \
         `roadstead cluster adopt --yes`"
    )]
    Unlisted,
    #[error("its tenant's settings are being applied")]
    Policy,
}

impl Wait {
    /// Returns whether the controller is making progress on the group, rather than being blocked.
    pub const fn is_progress(self) -> bool {
        use Wait::{Creating, Deleting, Moving, Policy, Recording, Transferring};
        matches!(self, Recording | Creating | Deleting | Moving | Transferring | Policy)
    }
}
