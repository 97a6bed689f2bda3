//! Who the members of a group are, and the way from one set of them to another. Dissertation §4.2.1
//! and §4.3.
//!
//! A configuration also holds the goal of a change that is under way, so any leader can finish it.
//! To replace node 3 by node 4:
//!
//! ```text
//!   3 Voter ──towards──▶ 3 Sinking, 4 Rising ──next──▶ 3 Outgoing, 4 Incoming ──next──▶ 4 Voter
//!                        4 gets the log                joint: two majorities
//! ```

use super::params::{NodeSet, VOTERS_MAX};
use crate::NodeId;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Most members of a configuration, learners included: all voters can be replaced at once.
pub const MEMBERS_MAX: usize = 2 * VOTERS_MAX;

/// What a member is for. The order is stored and sent: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Part {
    /// Its vote and its copy count.
    Voter,
    /// It gets the log, and counts for nothing.
    Learner,
    /// A learner that is promoted when it has caught up.
    Rising,
    /// A voter that loses its vote when all rising learners have caught up.
    Sinking(After),
    /// In a joint configuration: it counts for the new majority only.
    Incoming,
    /// In a joint configuration: it counts for the old majority only.
    Outgoing(After),
}

/// What a voter is after it has lost its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum After {
    /// No member.
    Gone,
    /// A learner.
    Learner,
}

/// One of the two sets of voters. They differ only in a joint configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// `C_old` of the paper, §6.
    Old,
    /// `C_new`.
    New,
}

impl Part {
    const fn is_on(self, side: Side) -> bool {
        matches!(
            (self, side),
            (Self::Voter | Self::Sinking(_), _)
                | (Self::Outgoing(_), Side::Old)
                | (Self::Incoming, Side::New)
        )
    }

    /// Whether it counts for a majority.
    pub const fn votes(self) -> bool {
        !matches!(self, Self::Learner | Self::Rising)
    }

    /// What it is when the change is over.
    const fn in_the_end(self) -> Option<Self> {
        match self {
            Self::Voter | Self::Rising | Self::Incoming => Some(Self::Voter),
            Self::Sinking(After::Gone) | Self::Outgoing(After::Gone) => None,
            Self::Learner | Self::Sinking(_) | Self::Outgoing(_) => Some(Self::Learner),
        }
    }
}

/// The complete desired membership of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Goal {
    /// The voters: at least 1, and at most [`VOTERS_MAX`].
    pub voters: NodeSet,
    /// The learners. A node cannot be both a voter and a learner.
    pub learners: NodeSet,
}

/// The members of a group from one entry of its log on, ascending by id.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<(NodeId, Part)>")]
pub struct Config(Vec<(NodeId, Part)>);

/// Why a membership is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadConfig {
    /// No voters, or too many.
    #[error("a group has 1 to {VOTERS_MAX} voters, not {0}")]
    Voters(usize),
    /// Too many members.
    #[error(
        "a group has at most {MEMBERS_MAX} members, including those being added or removed, not \
         {0}"
    )]
    Members(usize),
    /// A node id is invalid.
    #[error("{0} is not a valid node id")]
    InvalidId(NodeId),
    /// A node is listed twice.
    #[error("node {0} is named twice")]
    TwiceNamed(NodeId),
}

impl TryFrom<Vec<(NodeId, Part)>> for Config {
    type Error = BadConfig;

    fn try_from(mut members: Vec<(NodeId, Part)>) -> Result<Self, BadConfig> {
        if members.len() > MEMBERS_MAX {
            return Err(BadConfig::Members(members.len()));
        }
        members.sort_unstable_by_key(|(id, _)| *id);
        let (config, mut named) = (Self(members), NodeSet::new());
        for id in config.members() {
            if !id.is_valid() {
                return Err(BadConfig::InvalidId(id));
            }
            if !named.insert(id) {
                return Err(BadConfig::TwiceNamed(id));
            }
        }
        let [old, new] = [Side::Old, Side::New].map(|side| config.side(side).count());
        let counts = [config.goal().voters.len(), old, new];
        let wrong = counts.into_iter().find(|count| !(1..=VOTERS_MAX).contains(count));
        wrong.map_or(Ok(config), |count| Err(BadConfig::Voters(count)))
    }
}

impl Config {
    /// The caller has checked the voters.
    pub(super) fn founding(voters: &NodeSet) -> Self {
        Self(voters.iter().map(|id| (id, Part::Voter)).collect())
    }

    /// Every member with its part.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (NodeId, Part)> + Clone + '_ {
        self.0.iter().copied()
    }

    /// A member's part; `None` if it is no member.
    pub fn part(&self, id: NodeId) -> Option<Part> {
        self.iter().find(|(member, _)| *member == id).map(|(_, part)| part)
    }

    /// Whether the node counts for a majority.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.part(id).is_some_and(Part::votes)
    }

    /// Whoever gets the log.
    pub fn members(&self) -> impl ExactSizeIterator<Item = NodeId> + Clone + '_ {
        self.iter().map(|(id, _)| id)
    }

    /// The voters of both sides.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> + Clone + '_ {
        self.iter().filter(|(_, part)| part.votes()).map(|(id, _)| id)
    }

    /// The voters of one side.
    pub fn side(&self, side: Side) -> impl Iterator<Item = NodeId> + Clone + '_ {
        self.iter().filter(move |(_, part)| part.is_on(side)).map(|(id, _)| id)
    }

    /// Whether something is true of more than half of each side. For invariants and drivers; the
    /// core asks [`super::Rules::agreed`].
    pub fn is_quorum(&self, has: impl Fn(NodeId) -> bool) -> bool {
        [Side::Old, Side::New]
            .into_iter()
            .all(|side| 2 * self.side(side).filter(|id| has(*id)).count() > self.side(side).count())
    }

    /// Whether the sides differ.
    pub fn is_joint(&self) -> bool {
        self.iter().any(|(_, part)| matches!(part, Part::Incoming | Part::Outgoing(_)))
    }

    /// Whether another configuration is to follow.
    pub fn is_changing(&self) -> bool {
        self.iter().any(|(_, part)| !matches!(part, Part::Voter | Part::Learner))
    }

    /// The members when the change is over.
    pub fn goal(&self) -> Goal {
        let ending_as = |end| {
            let members = self.iter().filter(|(_, part)| part.in_the_end() == Some(end));
            members.map(|(id, _)| id).collect()
        };
        Goal { voters: ending_as(Part::Voter), learners: ending_as(Part::Learner) }
    }

    /// The first configuration on the way to a goal, which replaces this one's. It is joint if
    /// voters go and nobody has to catch up. This one must not be joint.
    ///
    /// # Errors
    /// When the goal, or the way there, is no configuration.
    pub fn towards(&self, goal: &Goal) -> Result<Self, BadConfig> {
        let part =
            |id, of_voter, of_other| (id, if self.is_voter(id) { of_voter } else { of_other });
        let voters = goal.voters.iter().map(|id| part(id, Part::Voter, Part::Rising));
        let learners =
            goal.learners.iter().map(|id| part(id, Part::Sinking(After::Learner), Part::Learner));
        let goes = |id: &NodeId| !goal.voters.contains(*id) && !goal.learners.contains(*id);
        let gone = self.voters().filter(goes).map(|id| (id, Part::Sinking(After::Gone)));
        let first = Self::try_from(voters.chain(learners).chain(gone).collect::<Vec<_>>())?;
        Ok(first.next(|_| false).unwrap_or(first))
    }

    /// What follows once this one is committed. `None` at the goal, and until all rising learners
    /// have caught up.
    pub fn next(&self, has_caught_up: impl Fn(NodeId) -> bool) -> Option<Self> {
        if self.is_joint() {
            return Some(self.in_the_end());
        }
        let waits = self.iter().any(|(id, part)| part == Part::Rising && !has_caught_up(id));
        let joint = self.iter().map(|(id, part)| match part {
            Part::Rising => (id, Part::Incoming),
            Part::Sinking(after) => (id, Part::Outgoing(after)),
            part => (id, part),
        });
        (self.is_changing() && !waits).then(|| Self(joint.collect()))
    }

    /// The configuration at the goal.
    #[must_use]
    pub fn in_the_end(&self) -> Self {
        Self(self.iter().filter_map(|(id, part)| Some((id, part.in_the_end()?))).collect())
    }
}

/// For example `1, 2, 3 (outgoing), 4 (incoming)`.
impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.iter().enumerate().try_for_each(|(place, (id, part))| {
            let part = match part {
                Part::Voter => "",
                Part::Learner => " (learner)",
                Part::Rising => " (catching up)",
                Part::Sinking(After::Gone) => " (to be removed)",
                Part::Sinking(After::Learner) => " (to be demoted)",
                Part::Incoming => " (incoming)",
                Part::Outgoing(_) => " (outgoing)",
            };
            write!(f, "{}{id}{part}", if place == 0 { "" } else { ", " })
        })
    }
}
