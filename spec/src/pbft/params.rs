//! What a group is given from outside and never changes by itself: its members and its limits.

use crate::{
    NodeId,
    raft::{NodeSet, VOTERS_MAX},
};
use core::fmt;
use serde::{Deserialize, Serialize};

/// Fewest members of a group: 3f + 1 for one that lies. Paper §3.
pub const MEMBERS_MIN: usize = 4;

/// Bounds of what a group keeps in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Limits {
    /// Most batches that are proposed and not committed. At least 1. At the bound the primary
    /// gathers requests, and nobody takes more from it.
    pub open_batches_max: u16,
}

impl Default for Limits {
    fn default() -> Self {
        Self { open_batches_max: 8 }
    }
}

/// What [`super::step()`] is given besides the event. Validated once, by [`Params::new`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Params {
    members: NodeSet,
    limits: Limits,
}

impl Params {
    /// A group of these members, in any order.
    ///
    /// # Errors
    /// When there are fewer than [`MEMBERS_MIN`] or more than [`VOTERS_MAX`], when an id is invalid
    /// or named twice, or when a limit is zero.
    pub fn new(members: &[NodeId], limits: Limits) -> Result<Self, BadParams> {
        if !(MEMBERS_MIN..=VOTERS_MAX).contains(&members.len()) {
            return Err(BadParams::Members { count: members.len() });
        }
        let mut set = NodeSet::new();
        for &id in members {
            if !id.is_valid() {
                return Err(BadParams::InvalidId { id });
            }
            if !set.insert(id) {
                return Err(BadParams::TwiceNamed { id });
            }
        }
        if limits.open_batches_max == 0 {
            return Err(BadParams::NoBatches);
        }
        Ok(Self { members: set, limits })
    }

    /// The nodes whose signatures count.
    pub fn members(&self) -> &NodeSet {
        &self.members
    }

    /// The bounds.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }
}

/// Why [`Params::new`] rejected the parameters of a PBFT group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadParams {
    /// There are too few members to tolerate one Byzantine fault, or too many members.
    Members {
        /// The number of members that were listed.
        count: usize,
    },
    /// A node id is invalid.
    InvalidId {
        /// The id.
        id: NodeId,
    },
    /// A node is listed twice.
    TwiceNamed {
        /// The id.
        id: NodeId,
    },
    /// The limit on uncommitted batches is 0, so no batch could ever be proposed.
    NoBatches,
}

impl fmt::Display for BadParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Members { count } => write!(
                f,
                "a pbft group has {MEMBERS_MIN} to {VOTERS_MAX} members, not {count}; change its \
                 members, or use raft, which tolerates crashes but not malicious members"
            ),
            Self::InvalidId { id } => {
                write!(f, "node id {id} is outside of 1 to {}; change the member's id", i32::MAX)
            }
            Self::TwiceNamed { id } => {
                write!(f, "node {id} is named twice among the members; name it once")
            }
            Self::NoBatches => f.write_str(
                "limit open_batches_max is 0, which would prevent all proposals; set it to 1 or \
                 more",
            ),
        }
    }
}

impl core::error::Error for BadParams {}
