//! The condition of a member: whether it serves, and if not, why. Probes, alarms and the streams of
//! clients act on it.

use crate::halt::MET_NURAFT;
use roadstead_base::restore::Closure;
use roadstead_spec::{Index, NodeId, Term, cluster::health::Fault};
use serde::{Deserialize, Serialize};

/// The condition of this node's replica of a group. Every change is reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The problem, if any, for which clients should use another member.
    pub trouble: Option<Trouble>,
    /// Whether the member forwards requests to the leader. A PBFT member trusts only its own state.
    pub forwards: bool,
    /// An id that changes when the group is recreated, which resets its terms and revisions. It is
    /// 0 if the log does not record it.
    pub lineage: u64,
    /// Raft's term, PBFT's view.
    pub term: Term,
    /// The log index of the current membership.
    pub configured_at: Index,
}

/// The lineage of a member that does not know its group's first entry yet.
pub(crate) const UNKNOWN_LINEAGE: u64 = 1;

/// Why a member is not applying committed entries. The variant order is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Trouble {
    /// The member has received entries, but its disk has not persisted them.
    #[error("the member's disk is slow or stalled; check the disk")]
    DiskStalled,
    /// The member drops entries, or cannot apply them, because its disk is full.
    #[error("the member's disk is full; free up space on that node")]
    DiskFull,
    /// The entries are durable, but the state machine has not applied them.
    #[error(
        "the member's state machine is behind on applying entries; check the node's load and disk"
    )]
    StateMachine,
    /// The member has not received the entries.
    #[error("the member lags behind the others; if this persists, check the network")]
    Lag,
    /// The member is loading its data, has just joined, has lost data, or has a conflicting
    /// history.
    #[error("the member is joining or recovering; if this persists, check `roadstead status`")]
    Recovering,
    /// All members reject clients because the group is being restored.
    #[error("{}", roadstead_base::restore::CLOSED)]
    Restoring,
    /// The member was removed from the group.
    #[error(
        "the member was removed from the group; add it again, or stop its node if that hosts no \
         other groups"
    )]
    Removed,
    /// The member has stopped permanently.
    #[error("the member has stopped; `roadstead status` shows why")]
    Failed,
    /// The member has stopped because a NuRaft server leads its group.
    #[error("{}", MET_NURAFT)]
    NuRaft,
    /// The whole group is replicating from a NuRaft cluster.
    #[error("{}", roadstead_base::restore::FOLLOWS)]
    FollowsNuRaft,
}

impl From<Closure> for Trouble {
    fn from(closure: Closure) -> Self {
        match closure {
            Closure::Restore => Self::Restoring,
            Closure::NuRaft => Self::FollowsNuRaft,
        }
    }
}

impl Trouble {
    /// All variants.
    pub const ALL: [Self; 10] = [
        Self::DiskStalled,
        Self::DiskFull,
        Self::StateMachine,
        Self::Lag,
        Self::Recovering,
        Self::Restoring,
        Self::Removed,
        Self::Failed,
        Self::NuRaft,
        Self::FollowsNuRaft,
    ];

    /// Its label in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::DiskStalled => "disk_stalled",
            Self::DiskFull => "disk_full",
            Self::StateMachine => "state_machine",
            Self::Lag => "lag",
            Self::Recovering => "recovering",
            Self::Restoring => "restoring",
            Self::Removed => "removed",
            Self::Failed => "failed",
            Self::NuRaft => "nuraft",
            Self::FollowsNuRaft => "follows_nuraft",
        }
    }

    /// Returns whether the member participates in its group, and is only lagging.
    pub const fn is_lag(self) -> bool {
        matches!(self, Self::DiskStalled | Self::DiskFull | Self::StateMachine | Self::Lag)
    }

    /// Whether the member is working, but the whole group rejects clients.
    pub const fn is_closure(self) -> bool {
        matches!(self, Self::Restoring | Self::FollowsNuRaft)
    }
}

impl From<Trouble> for Fault {
    /// What it means for the group's health.
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::DiskStalled | Trouble::DiskFull | Trouble::StateMachine | Trouble::Lag => {
                Self::Lagging
            }
            Trouble::Recovering => Self::Recovering,
            Trouble::Restoring => Self::Restoring,
            Trouble::Removed => Self::Removed,
            Trouble::Failed | Trouble::NuRaft => Self::Failed,
            Trouble::FollowsNuRaft => Self::FollowsNuRaft,
        }
    }
}

/// What to do for a member whose current key the group has not approved.
pub(crate) fn rekey_advice(node: NodeId) -> String {
    format!(
        "this node has lost data or has a new signing key, and has no vote until the other members \
         approve its key; run `roadstead node rekey {node}`, or, if the nodes have different \
         operators, have each run `roadstead group members GROUP rekey {node} --own` with their \
         own nodes in --endpoints (library: call `Handle::approve_members` on the other members, \
         with the `key` from this node's `Handle::approvals`)"
    )
}
