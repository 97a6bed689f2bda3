//! The JSON of membership changes in the admin API.

use super::GroupStatus;
use roadstead_spec::{
    Index, NodeId,
    raft::{Config, Goal, NodeSet},
};
use serde::{Deserialize, Serialize};

/// A group's latest membership, as known to one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The log index of this configuration; 0 for the initial one. It is committed once the group's
    /// `commit` has reached this index.
    pub index: u64,
    /// The voters after any change in progress completes, in ascending order.
    pub voters: Vec<u32>,
    /// The learners after any change in progress completes, in ascending order.
    pub learners: Vec<u32>,
    /// Whether a membership change is in progress.
    pub changing: bool,
    /// A human-readable description of the members' current roles.
    pub text: String,
}

/// Request and response body of `POST /v1/groups/ID/members`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MembersChange {
    /// The [`Configuration::index`] that the caller last saw. The request fails if it is outdated.
    pub on: u64,
    /// The complete list of desired voters.
    pub voters: Vec<u32>,
    /// The complete list of desired learners.
    #[serde(default)]
    pub learners: Vec<u32>,
}

/// Request and response body of `POST /v1/nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeAddress {
    /// The node.
    pub node: u32,
    /// `HOST:PORT`, or null to remove the peer.
    pub addr: Option<String>,
}

/// Request and response body of `POST /v1/priority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NodePriority {
    /// The leader priority to set on the node that receives the request.
    pub priority: u8,
    /// The group to set it for. If absent, it applies to all groups without an override.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<i32>,
}

impl NodePriority {
    /// Creates a request with these fields.
    pub const fn new(group: Option<i32>, priority: u8) -> Self {
        Self { priority, group }
    }
}

impl Configuration {
    #[doc(hidden)]
    pub fn new(index: Index, config: &Config) -> Self {
        let Goal { voters, learners } = config.goal();
        let [voters, learners] = [voters, learners].map(|it| it.iter().map(|id| id.0).collect());
        Self {
            index: index.0,
            voters,
            learners,
            changing: config.is_changing(),
            text: config.to_string(),
        }
    }

    /// Whether `node` is a voter or a learner after any change in progress completes.
    pub fn names(&self, node: u32) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    /// The membership after any change in progress completes.
    pub fn goal(&self) -> Goal {
        self.unchanged().goal()
    }

    /// Returns a request that keeps this membership, as a starting point for edits.
    pub fn unchanged(&self) -> MembersChange {
        MembersChange {
            on: self.index,
            voters: self.voters.clone(),
            learners: self.learners.clone(),
        }
    }
}

impl MembersChange {
    /// The desired membership.
    pub fn goal(&self) -> Goal {
        let set = |ids: &[u32]| ids.iter().copied().map(NodeId).collect::<NodeSet>();
        Goal { voters: set(&self.voters), learners: set(&self.learners) }
    }

    /// Removes the node from the desired membership.
    #[must_use]
    pub fn without(mut self, node: u32) -> Self {
        self.voters.retain(|id| *id != node);
        self.learners.retain(|id| *id != node);
        self
    }

    /// Makes the node a voter.
    #[must_use]
    pub fn with_voter(self, node: u32) -> Self {
        let mut change = self.without(node);
        change.voters.push(node);
        change
    }

    /// Makes the node a learner.
    #[must_use]
    pub fn with_learner(self, node: u32) -> Self {
        let mut change = self.without(node);
        change.learners.push(node);
        change
    }
}

impl GroupStatus {
    /// All voters and learners, including those being added or removed, in ascending order.
    pub fn everybody(&self) -> Vec<u32> {
        let wanted = self.configuration.iter().flat_map(|it| it.voters.iter().chain(&it.learners));
        let all: std::collections::BTreeSet<_> = self.members.iter().chain(wanted).collect();
        all.into_iter().copied().collect()
    }

    /// Whether the node is a learner, or is to become one.
    pub fn is_learner(&self, node: u32) -> bool {
        self.configuration.as_ref().is_some_and(|it| it.learners.contains(&node))
    }

    /// Returns whether the last membership change is committed, and no other is in progress.
    pub fn is_settled(&self) -> bool {
        self.configuration.as_ref().is_some_and(|it| !it.changing && it.index <= self.commit)
    }
}

/// Why `group recover` is refused, by the command or by the node.
pub const HAS_QUORUM: &str = "a quorum of the group's voters is running, so recovery is not \
     needed; remove each lost voter with `roadstead group members GROUP remove NODE`";
