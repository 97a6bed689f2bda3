//! The JSON of membership changes in the admin API.

use super::GroupStatus;
use roadstead_spec::{
    Index, NodeId,
    raft::{Config, Goal, NodeSet},
};
use serde::{Deserialize, Serialize};

/// The newest configuration of a group that a member holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Index of its entry; 0: the founders. It is committed when the group's `commit` has reached
    /// it.
    pub index: u64,
    /// The voters once a change that is under way is over, ascending.
    pub voters: Vec<u32>,
    /// The same for the learners.
    pub learners: Vec<u32>,
    /// Whether a change is under way.
    pub changing: bool,
    /// Who is what just now, for people.
    pub text: String,
}

/// Body and answer of `POST /v1/groups/ID/members`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MembersChange {
    /// The [`Configuration::index`] that the asker has seen. With another one nothing changes.
    pub on: u64,
    /// All voters that are wanted.
    pub voters: Vec<u32>,
    /// All learners that are wanted.
    #[serde(default)]
    pub learners: Vec<u32>,
}

/// Body and answer of `POST /v1/nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeAddress {
    /// The node.
    pub node: u32,
    /// `HOST:PORT`; null: it is no peer any more.
    pub addr: Option<String>,
}

/// Body and answer of `POST /v1/priority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NodePriority {
    /// The priority of the node that is asked.
    pub priority: u8,
    /// In this group; absent: in all that have none of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<i32>,
}

impl NodePriority {
    /// A request with these fields.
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

    /// Where the group is, or goes.
    pub fn goal(&self) -> Goal {
        self.unchanged().goal()
    }

    /// A request for the same, to be edited.
    pub fn unchanged(&self) -> MembersChange {
        MembersChange {
            on: self.index,
            voters: self.voters.clone(),
            learners: self.learners.clone(),
        }
    }
}

impl MembersChange {
    /// The members that are wanted.
    pub fn goal(&self) -> Goal {
        let set = |ids: &[u32]| ids.iter().copied().map(NodeId).collect::<NodeSet>();
        Goal { voters: set(&self.voters), learners: set(&self.learners) }
    }

    /// The node is to be no member.
    #[must_use]
    pub fn without(mut self, node: u32) -> Self {
        self.voters.retain(|id| *id != node);
        self.learners.retain(|id| *id != node);
        self
    }

    /// The node is to be a voter.
    #[must_use]
    pub fn with_voter(self, node: u32) -> Self {
        let mut change = self.without(node);
        change.voters.push(node);
        change
    }

    /// The node is to be a learner.
    #[must_use]
    pub fn with_learner(self, node: u32) -> Self {
        let mut change = self.without(node);
        change.learners.push(node);
        change
    }
}

impl GroupStatus {
    /// Voters, learners, and those that come or go, ascending.
    pub fn everybody(&self) -> Vec<u32> {
        let wanted = self.configuration.iter().flat_map(|it| it.voters.iter().chain(&it.learners));
        let all: std::collections::BTreeSet<_> = self.members.iter().chain(wanted).collect();
        all.into_iter().copied().collect()
    }

    /// Whether the node is a learner, or is to become one.
    pub fn is_learner(&self, node: u32) -> bool {
        self.configuration.as_ref().is_some_and(|it| it.learners.contains(&node))
    }

    /// Whether no change of the members is under way, and the last one is committed.
    pub fn is_settled(&self) -> bool {
        self.configuration.as_ref().is_some_and(|it| !it.changing && it.index <= self.commit)
    }
}

/// Why `group recover` is refused, by the command or by the node.
#[doc(hidden)]
pub const HAS_QUORUM: &str =
    "a quorum of its voters runs; remove the others with `roadstead group members`";
