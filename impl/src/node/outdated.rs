//! Whom a node believes that its data folder is an older copy of itself.
//!
//! The word of one peer is enough for Raft. A member of a PBFT group that believes it never signs
//! again, so one liar could stop all others: a node with such groups waits for f + 1 peers. Its
//! Raft groups must not vote meanwhile, so those that trust the peer stop.

use roadstead_spec::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Why they stop.
pub(super) const DOUBTED: &str = "a member says that this data folder is an older copy, and too \
                                  few have said so for this node's pbft groups; start the node \
                                  again when its log says that the folder is one, or else with the \
                                  right folder or an empty one";
/// No folder starts more often. A liar must not use up the numbers.
const BOOTS_MAX: u64 = 1 << 31;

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
    /// It is not believed yet. The status shows that the peer refuses this node.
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
        self.said.insert(peer, if liars > 0 { met.min(BOOTS_MAX) } else { met });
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
