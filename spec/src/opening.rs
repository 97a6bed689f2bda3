//! Decides what a node does when a program opens a group: create it, wait to be added, or refuse.
//!
//! Programs create groups without a coordinator, and two nodes may be given different options for
//! one group id. The invariant *one group per id* says that they never both create a replica. A node
//! first claims the id, then asks every peer, and holds the claim until its replica is durable. Of
//! two conflicting nodes, the one that claims later therefore sees the other's claim or replica. A
//! claim need not survive a crash, because the responses that depend on it do not either.
//!
//! A group in a node's configuration has a replica from the start. That replica is *held*: it counts
//! as a claim, and takes part in nothing, until [`Facts::with_held_replica`] releases it.
//!
//! This module's tests check the invariant in every interleaving of three nodes that may crash.

#[cfg(test)]
mod tests;

use crate::{Incarnation, Index, NodeId, wire::StoreId};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// What all replicas of a group must agree on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    first_incarnation: Incarnation,
    service: String,
    is_pbft: bool,
}

impl Identity {
    /// The first incarnation covers the initial members, the generation and the genesis.
    pub const fn new(first_incarnation: Incarnation, service: String, is_pbft: bool) -> Self {
        Self { first_incarnation, service, is_pbft }
    }

    fn difference(&self, theirs: &Self) -> Option<Difference> {
        if self.service != theirs.service {
            Some(Difference::Service(theirs.service.clone()))
        } else if self.is_pbft != theirs.is_pbft {
            Some(Difference::Protocol)
        } else {
            (self != theirs).then_some(Difference::Incarnation)
        }
    }
}

/// How a peer's group differs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Difference {
    /// It runs this service.
    #[error("the service {0:?}")]
    Service(String),
    /// It runs the other protocol.
    #[error("a different protocol")]
    Protocol,
    /// It was created with other options.
    #[error("different initial members, generation or genesis")]
    Incarnation,
}

/// A running replica's view of the membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    incarnation: Incarnation,
    commit: Index,
    members: Vec<NodeId>,
}

impl View {
    /// `members` includes the learners.
    pub const fn new(incarnation: Incarnation, commit: Index, members: Vec<NodeId>) -> Self {
        Self { incarnation, commit, members }
    }
}

/// What a node has under a group id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Holding {
    /// Neither a claim nor a replica.
    Nothing,
    /// It is opening this group, which may not exist yet.
    Claim(Identity),
    /// A durable replica, with its view if it is running.
    Replica(Identity, Option<View>),
}

impl Holding {
    /// What a node reports about its replica. A node that has lost data creates a fenced replica
    /// without hearing from all peers, so that proves nothing until it has a committed entry.
    pub fn of_replica(
        identity: Identity,
        view: Option<View>,
        is_durable: bool,
        has_lost_data: bool,
    ) -> Self {
        let has_committed = view.as_ref().is_some_and(|it| it.commit > Index(0));
        if is_durable && (has_committed || !has_lost_data) {
            Self::Replica(identity, view)
        } else {
            Self::Claim(identity)
        }
    }
}

/// What a node knows about one peer.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Peer {
    /// Its response to a query that was sent under the current claim. A peer responds only if it
    /// accepts this node's data directory.
    pub holding: Option<Holding>,
    /// Whether it has accepted this data directory before. For a held replica: in an earlier run.
    pub was_met: bool,
    /// Set if it knows this node by another data directory, with that one's id once it has sent it.
    pub other_store: Option<Option<StoreId>>,
}

/// What a node knows after it has asked each peer once.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Facts {
    /// All of its peers.
    pub peers: BTreeMap<NodeId, Peer>,
    /// Whether it may have held a group of this protocol before it lost data.
    pub has_lost_data: bool,
    /// Whether it has completed a [census](crate::census) since then.
    pub has_census: bool,
    /// Whether its data directory holds no group.
    pub is_empty: bool,
    /// Whether it started so recently that healthy peers may not be connected yet.
    pub is_connecting: bool,
}

/// What the node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// Ask again, because these peers have not responded.
    Wait(Vec<NodeId>),
    /// Fail, because this peer has or is opening another group with the same id.
    Conflict(NodeId, Difference),
    /// Give up the claim until the next start, so that this peer's can succeed.
    Yield(NodeId, Difference),
    /// Fail, because this peer knows the node by this other data directory.
    WrongStore(NodeId, StoreId),
    /// Create the replica.
    Create {
        /// Whether it may skip recovery although the node has lost data.
        is_new: bool,
    },
    /// Report that the node is a member.
    Member,
    /// Report that the node waits to be added.
    Joining,
    /// Report that the node was removed.
    Removed,
}

/// The founders that must have recorded a node's data directory before the node takes part in a Raft
/// group: as many as the group tolerates failures, with the lowest ids.
///
/// Only a peer can tell a wiped directory from a new one. Any majority is not enough, because it may
/// consist of wiped founders and of those that have never run. A node's witnesses are always the same,
/// so if it is wiped along with no more than a minority, one of them remembers it. The majority with
/// the lowest ids includes its own witnesses, and can start without the others.
pub fn witnesses(node: NodeId, founders: &[NodeId]) -> Vec<NodeId> {
    let mut others = Vec::from_iter(founders.iter().copied().filter(|it| *it != node));
    others.sort_unstable();
    others.truncate(others.len() / 2);
    others
}

impl Facts {
    fn holdings(&self) -> impl Iterator<Item = (NodeId, &Holding)> {
        self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.holding.as_ref()?)))
    }

    fn silent(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        self.peers.iter().filter(|(_, peer)| peer.holding.is_none()).map(|(id, peer)| (*id, peer))
    }

    fn wait_for(&self, is_required: impl Fn(&Peer) -> bool) -> Option<Decision> {
        let required = Vec::from_iter(self.silent().filter(|it| is_required(it.1)).map(|it| it.0));
        (!required.is_empty()).then_some(Decision::Wait(required))
    }

    /// Whether `node` creates its replica itself. After a loss of data, it may no longer know a
    /// founder that has left the cluster, and then waits for an invitation like a later member.
    pub fn creates(&self, node: NodeId, founders: &[NodeId]) -> bool {
        let knows_all = founders.iter().all(|it| *it == node || self.peers.contains_key(it));
        founders.contains(&node) && (knows_all || !self.has_lost_data)
    }

    /// Decides for a node that has neither a replica nor a tombstone of the group.
    pub fn without_replica(
        &self,
        node: NodeId,
        founders: &[NodeId],
        wanted: &Identity,
    ) -> Decision {
        let exists =
            self.holdings().any(|(_, it)| matches!(it, Holding::Replica(it, _) if it == wanted));
        let conflict = self.holdings().find_map(|(peer, holding)| match holding {
            Holding::Nothing => None,
            // That peer will see the existing replica, and fail.
            Holding::Claim(_) if exists => None,
            Holding::Claim(theirs) | Holding::Replica(theirs, _) => {
                Some(Decision::Conflict(peer, wanted.difference(theirs)?))
            }
        });
        let wrong_store =
            self.silent().find_map(|(id, peer)| Some(Decision::WrongStore(id, peer.other_store??)));
        let creates = self.creates(node, founders);
        // A quorum of founders is not enough: a silent peer may run a group with this id alone.
        // A replica that starts fenced founds nothing.
        let may_found = !exists && (!self.has_lost_data || self.has_census);
        // Only its peers can tell a new directory from a wiped one.
        let may_be_wiped = |peer: &Peer| !self.has_lost_data && (self.is_empty || !peer.was_met);
        let wait = self.wait_for(|peer| {
            (creates && (may_found || may_be_wiped(peer)))
                || peer.other_store.is_some()
                || (!exists && self.is_connecting)
        });
        // A census cannot vouch for a group that only this node held.
        let is_new = self.has_census && founders.len() > 1;
        let done = if creates { Decision::Create { is_new } } else { Decision::Joining };
        conflict.or(wrong_store).or(wait).unwrap_or(done)
    }

    /// Decides for a node whose replica is held. [`Decision::Member`] releases it.
    ///
    /// It may do without a peer if a majority of all nodes wants the same group, since that peer can
    /// then neither find a majority, nor ask all nodes without seeing this claim. That does not hold
    /// for a peer that may have asked in an earlier run, before the claim.
    pub fn with_held_replica(
        &self,
        node: NodeId,
        founders: &[NodeId],
        witnesses: &[NodeId],
        wanted: &Identity,
    ) -> Decision {
        if self.has_lost_data {
            return Decision::Member; // it is fenced, and founds nothing
        }
        let is_majority = |nodes: usize| 2 * nodes > self.peers.len() + 1;
        let (mut agreeing, mut exists, mut rivals) = (1, false, Vec::new());
        for (peer, holding) in self.holdings() {
            let (Holding::Claim(theirs) | Holding::Replica(theirs, _)) = holding else { continue };
            let is_replica = matches!(holding, Holding::Replica(..));
            match wanted.difference(theirs) {
                None => (agreeing, exists) = (agreeing + 1, exists || is_replica),
                Some(difference) => rivals.push((peer, difference, is_replica)),
            }
        }
        let matters = |peer: &Peer| !exists && (peer.was_met || !is_majority(agreeing));
        let mut rivals = rivals.into_iter();
        match rivals.find(|(peer, _, is_replica)| {
            (*is_replica && !exists) || self.peers.get(peer).is_some_and(matters)
        }) {
            Some((peer, difference, false)) if peer < node && !is_majority(founders.len()) => {
                Decision::Yield(peer, difference)
            }
            Some((peer, difference, _)) => Decision::Conflict(peer, difference),
            None => {
                let needed = self.silent().filter(|it| matters(it.1) || witnesses.contains(&it.0));
                let needed = Vec::from_iter(needed.map(|it| it.0));
                if needed.is_empty() { Decision::Member } else { Decision::Wait(needed) }
            }
        }
    }

    /// Decides for a node whose replica's configuration, at `index`, does not name it. A new member
    /// that is catching up passes through such configurations, so the most advanced peer decides.
    pub fn with_unlisted_replica(
        &self,
        node: NodeId,
        founders: &[NodeId],
        (incarnation, index): (Incarnation, Index),
        is_pbft: bool,
    ) -> Decision {
        let views = self.holdings().filter_map(|(_, holding)| match holding {
            Holding::Replica(_, view) => view.as_ref(),
            _ => None,
        });
        let newest = views
            .filter(|it| it.incarnation == incarnation && it.commit >= index)
            .map(|it| (it.commit, it.members.contains(&node)))
            .max();
        let guess = if founders.contains(&node) { Decision::Removed } else { Decision::Joining };
        match newest {
            Some((_, true)) => Decision::Member,
            // In PBFT, a new member has a replica before any configuration names it.
            Some((_, false)) if is_pbft => guess,
            Some((_, false)) => Decision::Removed,
            None => self.wait_for(|_| self.is_connecting).unwrap_or(guess),
        }
    }
}
