//! What a node does when it is told that its data folder is an older copy, or another folder.
//!
//! Anybody's word fences its Raft groups: they take part in nothing until they have recovered,
//! which costs little if the word was false. A member of a PBFT group that believes it gives up
//! its key, so one liar could stop all others: those groups wait for f + 1 of their members.
//!
//! A fenced node must be let in again to recover, and does that by introducing itself as in a later
//! start. That hides the loss from peers that have not spoken yet. So until PBFT groups have
//! believed it, the later start is shown only to those who have.

use crate::{NodeId, wire::negotiation::Loss};
use alloc::collections::{BTreeMap, BTreeSet};

/// No folder starts more often. A liar must not use up the numbers.
const BOOTS_MAX: u64 = 1 << 31;
/// When PBFT groups have believed it, the count of starts leaps by this much. A peer that has met a
/// later start than the others would else be alone with its word.
const LEAP: u64 = 1000;

/// Who has said it, in this run of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Witnesses {
    /// Those whose word only Raft groups have followed, and the start that each is shown.
    shown: BTreeMap<NodeId, u64>,
    /// Those of them that are members of a PBFT group.
    counted: BTreeSet<NodeId>,
    believed: BTreeSet<NodeId>,
    repeated: BTreeSet<NodeId>,
    has_fenced: bool,
}

/// The PBFT groups of a node, as they see a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pbft {
    /// The most members that may lie in one of them.
    pub liars: usize,
    /// Whether the peer is a member of one.
    pub has_peer: bool,
}

/// What follows from a word. The node stores it before it shows another start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// Raft groups are fenced.
    Raft {
        /// The start that this peer is shown from then on, if it is to get another one.
        show: Option<u64>,
    },
    /// All groups are, and the folder goes on behind this start, for everybody.
    All {
        /// The newest start that somebody has met.
        met: u64,
    },
    /// The peer has met another process with this folder since it was believed. Raft groups are
    /// fenced, and the peer goes on refusing this one.
    Twin,
}

impl Witnesses {
    /// A peer that was dialled has refused this node, which is in start `boot` and had shown it
    /// start `told`. `None`: that is no news.
    pub fn refused(
        &mut self,
        peer: NodeId,
        loss: Loss,
        (told, boot): (u64, u64),
        pbft: Option<Pbft>,
    ) -> Option<Fence> {
        if told != self.shown.get(&peer).copied().unwrap_or(boot) {
            return None;
        }
        if self.believed.contains(&peer) || self.shown.contains_key(&peer) {
            let is_twin = matches!(loss, Loss::OlderCopy { .. }) && self.repeated.insert(peer);
            return is_twin.then_some(Fence::Twin);
        }
        self.has_fenced = true;
        let met = match loss {
            Loss::OlderCopy { met } => met.min(BOOTS_MAX).max(boot),
            Loss::OtherFolder { .. } => boot,
        };
        let Some(Pbft { liars, has_peer }) = pbft else {
            self.believed.insert(peer);
            return Some(self.fence_all(met));
        };
        self.shown.insert(peer, met + 1);
        self.counted.extend(has_peer.then_some(peer));
        Some(if self.counted.len() > liars {
            self.fence_all(met + LEAP)
        } else {
            Fence::Raft { show: Some(met + 1) }
        })
    }

    /// The members of a PBFT group have changed. An older copy learns only now that some of those
    /// who have refused it are members.
    pub fn recount(&mut self, pbft: impl Fn(NodeId) -> Option<Pbft>) -> Option<Fence> {
        let (&peer, &met) = self.shown.iter().max_by_key(|(_, met)| **met)?;
        let is_member = |peer: &&NodeId| pbft(**peer).is_some_and(|it| it.has_peer);
        self.counted = self.shown.keys().filter(is_member).copied().collect();
        (self.counted.len() > pbft(peer)?.liars).then(|| self.fence_all(met + LEAP))
    }

    /// It is said otherwise than by a refusal: by the leader of one group, or by somebody who has
    /// dialled this node and may not be who it says. That fences Raft groups, once.
    pub fn accused(&mut self) -> Option<Fence> {
        (!core::mem::replace(&mut self.has_fenced, true)).then_some(Fence::Raft { show: None })
    }

    fn fence_all(&mut self, met: u64) -> Fence {
        self.counted.clear();
        self.believed.extend(self.shown.keys());
        Fence::All { met: core::mem::take(&mut self.shown).into_values().fold(met, u64::max) }
    }
}

#[cfg(test)]
mod tests {
    use super::{Fence::*, *};

    const OTHER: Loss = Loss::OtherFolder { remembered: None };

    const fn older(met: u64) -> Loss {
        Loss::OlderCopy { met }
    }

    #[test]
    fn peers_count_once_they_turn_out_to_be_members() {
        let (mut witnesses, pbft) =
            (Witnesses::default(), |has_peer| Some(Pbft { liars: 1, has_peer }));
        for peer in [5, 6] {
            witnesses.refused(NodeId(peer), older(9), (4, 4), pbft(false));
        }
        assert_eq!(witnesses.recount(|peer| pbft(peer == NodeId(5))), None);
        assert_eq!(witnesses.recount(|_| pbft(true)), Some(All { met: 10 + LEAP }));
        assert_eq!(witnesses.recount(|_| pbft(true)), None);
    }

    #[test]
    fn without_pbft_groups_one_peer_is_believed_once() {
        let mut witnesses = Witnesses::default();
        let mut refused = |peer, loss, boots| witnesses.refused(NodeId(peer), loss, boots, None);
        assert_eq!(refused(2, older(9), (4, 4)), Some(All { met: 9 }));
        assert_eq!(refused(3, older(9), (4, 10)), None, "it had seen the start before");
        assert_eq!(refused(2, older(12), (10, 10)), Some(Twin));
        assert_eq!(refused(2, older(12), (10, 10)), None);
        assert_eq!(refused(3, OTHER, (10, 10)), Some(All { met: 10 }));
        assert_eq!(refused(3, OTHER, (11, 11)), None);
        assert_eq!(witnesses.accused(), None);
    }

    #[test]
    fn pbft_groups_wait_for_more_of_their_members_than_may_lie() {
        let mut witnesses = Witnesses::default();
        assert_eq!([witnesses.accused(), witnesses.accused()], [Some(Raft { show: None }), None]);
        let mut refused = |peer, has_peer, met, told| {
            let pbft = Some(Pbft { liars: 1, has_peer });
            witnesses.refused(NodeId(peer), older(met), (told, 4), pbft)
        };
        assert_eq!(refused(2, true, 9, 4), Some(Raft { show: Some(10) }));
        assert_eq!(refused(2, true, 11, 10), Some(Twin), "a liar counts once");
        assert_eq!(refused(8, false, u64::MAX, 4), Some(Raft { show: Some(BOOTS_MAX + 1) }));
        assert_eq!(refused(3, true, 7, 4), Some(All { met: BOOTS_MAX + 1 }));
    }
}
