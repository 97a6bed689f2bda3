//! The members of an epoch, with their keys.

use crate::{
    NodeId,
    pbft::{BadParams, Limits, Params},
};
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// A member. The same node under another key is another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seat {
    /// Its node.
    pub node: NodeId,
    /// Its public key.
    pub key: [u8; 32],
}

/// Four to seven members with different keys, ascending by node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<Seat>")]
pub struct Roster(Vec<Seat>);

impl TryFrom<Vec<Seat>> for Roster {
    type Error = BadRoster;

    fn try_from(mut seats: Vec<Seat>) -> Result<Self, BadRoster> {
        seats.sort_unstable();
        let roster = Self(seats);
        Params::new(&roster.nodes(), Limits::default()).map_err(BadRoster::Nodes)?;
        roster.check_keys(&roster)?;
        Ok(roster)
    }
}

impl Roster {
    /// All members.
    pub fn seats(&self) -> &[Seat] {
        &self.0
    }

    /// Their nodes.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.0.iter().map(|seat| seat.node).collect()
    }

    /// The member on a node.
    pub fn seat(&self, node: NodeId) -> Option<&Seat> {
        self.0.iter().find(|seat| seat.node == node)
    }

    /// Whether this node is a member under this key.
    pub fn has(&self, seat: &Seat) -> bool {
        self.0.contains(seat)
    }

    /// Checks that no member has the key that another node has in `other`.
    ///
    /// # Errors
    /// [`BadRoster::KeyInUse`].
    pub fn check_keys(&self, other: &Self) -> Result<(), BadRoster> {
        for &Seat { node, key } in &self.0 {
            if let Some(owner) = other.0.iter().find(|it| it.key == key && it.node != node) {
                return Err(BadRoster::KeyInUse { node, owner: owner.node });
            }
        }
        Ok(())
    }
}

/// Why the membership of a PBFT group is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadRoster {
    /// The number of members or one of their ids is invalid.
    Nodes(BadParams),
    /// A key is or was used by another node, which could then sign as this one.
    KeyInUse {
        /// The node that was to be assigned the key.
        node: NodeId,
        /// The node that has or had the key.
        owner: NodeId,
    },
}

impl fmt::Display for BadRoster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(BadParams::Members { count }) => write!(
                f,
                "a pbft group has 4 to 7 members, not {count}; `replace` exchanges one for another"
            ),
            Self::Nodes(bad) => bad.fmt(f),
            Self::KeyInUse { node, owner } => write!(
                f,
                "nodes {node} and {owner} have the same key, so one could sign for the other; give \
                 the new member a key of its own (`roadstead keys new`)"
            ),
        }
    }
}

impl core::error::Error for BadRoster {}
