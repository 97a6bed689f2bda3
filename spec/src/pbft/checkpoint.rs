//! Votes for states. Paper §4.3.
//!
//! A state that a [weak quorum](super::Rules::weak_quorum) has signed is right, and may be
//! installed. One that a [quorum](super::Rules::quorum) has signed is *stable*: the log before it
//! may go (I-B7).

use crate::{Index, NodeId};
use alloc::collections::BTreeMap;

/// The newest vote of each member: after which entry, for which state `S`, with which signature
/// `P`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StateVotes<S, P>(BTreeMap<NodeId, (Index, S, P)>);

impl<S, P> Default for StateVotes<S, P> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<S: Copy + PartialEq, P: Copy> StateVotes<S, P> {
    /// Whether a vote is worth a check of its signature.
    pub fn is_new(&self, by: NodeId, after: Index) -> bool {
        self.0.get(&by).is_none_or(|(known, ..)| *known < after)
    }

    /// Takes a vote, and returns all that say the same.
    pub fn count(&mut self, by: NodeId, vote: (Index, S, P)) -> impl Iterator<Item = (NodeId, P)> {
        self.0.insert(by, vote);
        let same = self.0.iter().filter(move |(_, it)| (it.0, it.1) == (vote.0, vote.1));
        same.map(|(by, it)| (*by, it.2))
    }

    /// The state that a member has last voted for.
    pub fn of(&self, member: NodeId) -> Option<S> {
        self.0.get(&member).map(|vote| vote.1)
    }
}
