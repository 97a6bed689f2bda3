//! Whom a node believes that its data folder is an older copy of itself.
//!
//! The word of one peer is enough for Raft. A member of a PBFT group that believes it never signs
//! again, so one liar could stop all others: a node with such groups waits for f + 1 peers.

use roadstead_spec::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Who has said so.
#[derive(Debug, Default)]
pub(super) struct Outdated {
    /// Not believed yet: the boot that each of them has met.
    said: BTreeMap<NodeId, u64>,
    believed: BTreeSet<NodeId>,
}

/// What follows from a peer's word.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Heard {
    /// Nothing yet. The status shows that the peer refuses this node.
    TooFew,
    /// The folder is older than this boot.
    OlderThan(u64),
    /// It was believed before, and has met somebody else with this folder since.
    Again,
}

impl Outdated {
    /// `liars`: how many peers may lie.
    pub(super) fn hear(&mut self, peer: NodeId, met: u64, liars: usize) -> Heard {
        if self.believed.contains(&peer) {
            return Heard::Again;
        }
        self.said.insert(peer, met);
        if self.said.len() <= liars {
            return Heard::TooFew;
        }
        self.believed.extend(self.said.keys());
        Heard::OlderThan(std::mem::take(&mut self.said).into_values().fold(0, u64::max))
    }
}

#[cfg(test)]
mod tests {
    use super::{Heard::*, *};

    #[test]
    fn more_peers_must_say_it_than_may_lie() {
        let heard = |liars| {
            let mut outdated = Outdated::default();
            [(2, 9), (2, 9), (3, 7)].map(|(peer, met)| outdated.hear(NodeId(peer), met, liars))
        };
        assert_eq!(heard(0), [OlderThan(9), Again, OlderThan(7)]);
        assert_eq!(heard(1), [TooFew, TooFew, OlderThan(9)]);
    }
}
