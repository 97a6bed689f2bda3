//! Partial partitions: which nodes reach each other, and which voter should therefore lead.
//!
//! A Raft member that is cut off from only its leader cannot win a pre-vote, so it would stay behind
//! for as long as the fault lasts. Nodes therefore [report](Report) their links to each other, and a
//! leader transfers to a voter that reaches more members than it does.
//!
//! Such a transfer raises the leader's coverage, and no other optional transfer may lower it. So
//! leadership stops moving once the links stop changing. A dead node is reached by nobody, and moves
//! nothing. The core allows a transfer at any time, so nothing here affects safety.

use crate::{
    NodeId,
    raft::{Config, NodeSet},
};
use alloc::collections::{BTreeMap, BTreeSet};
use serde::{Deserialize, Serialize};

/// Election timeouts for which a link must have been up, or down, before it moves a leader. Nodes
/// notice a restart or a short outage at different times, and that must not cause elections.
pub const STEADY_TIMEOUTS: u64 = 10;
/// Links that are kept of one report.
const LINKS_MAX: usize = 4096;

/// What a node tells a peer about its links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Whether frames of the receiver arrive at the sender.
    pub hears_you: bool,
    /// The nodes with which the sender exchanges frames in both directions.
    pub reaches: NodeSet,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    hears_us: bool,
    /// The nodes that it reaches, and since when.
    reaches: BTreeMap<NodeId, u64>,
}

/// What one node knows of the links in its cluster.
#[derive(Clone, Debug)]
pub struct Reach {
    id: NodeId,
    /// The number of calls of [`Self::age`]. Time in which the process was paused does not count.
    now: u64,
    heard: BTreeSet<NodeId>,
    /// When this node last reached each peer.
    reached: BTreeMap<NodeId, u64>,
    peers: BTreeMap<NodeId, Peer>,
    /// Pairs of a peer and a node that the peer steadily reaches, while this node steadily does not.
    bridges: BTreeSet<(NodeId, NodeId)>,
    has_news: bool,
}

impl Reach {
    /// Of a node that has just started.
    pub fn new(id: NodeId) -> Self {
        let (heard, reached, peers, bridges) = Default::default();
        Self { id, now: 0, heard, reached, peers, bridges, has_news: false }
    }

    /// This node is connected to these peers, and hears them. Returns whether that has changed.
    pub fn observe(&mut self, heard: BTreeSet<NodeId>) -> bool {
        let has_changed = self.heard != heard;
        self.peers.retain(|peer, _| heard.contains(peer) || !self.heard.contains(peer));
        self.heard = heard;
        for peer in &self.heard {
            if self.reaches(*peer) {
                self.reached.insert(*peer, self.now);
            }
        }
        has_changed
    }

    /// The report for peer `to`.
    pub fn report(&self, to: NodeId) -> Report {
        let reaches = self.heard.iter().copied().filter(|peer| self.reaches(*peer)).collect();
        Report { hears_you: self.heard.contains(&to), reaches }
    }

    /// A peer's report has arrived.
    pub fn receive(&mut self, from: NodeId, report: &Report) {
        let peer = self.peers.entry(from).or_default();
        let since = |node| (node, peer.reaches.get(&node).copied().unwrap_or(self.now));
        let reaches = report.reaches.iter().take(LINKS_MAX).map(since).collect();
        self.has_news |= peer.reaches != reaches;
        *peer = Peer { hears_us: report.hears_you, reaches };
    }

    /// An election timeout has passed. Returns whether a leader may now have a reason to transfer.
    pub fn age(&mut self) -> bool {
        self.now += 1;
        let links = self.peers.iter().flat_map(|(via, it)| it.reaches.keys().map(|to| (*via, *to)));
        let bridges = links.filter(|(via, to)| self.is_lost(*to) && self.is_steady(*via, *to));
        let bridges = BTreeSet::from_iter(bridges);
        self.has_news |= self.bridges != bridges;
        self.bridges = bridges;
        core::mem::take(&mut self.has_news)
    }

    /// Whether [`Self::reaches_more`] can hold in any group.
    pub fn is_partitioned(&self) -> bool {
        !self.bridges.is_empty()
    }

    /// Whether `peer` has steadily reached more of a group than this node.
    pub fn reaches_more(&self, config: &Config, peer: NodeId) -> bool {
        coverage(config, |member| member == peer || self.is_steady(peer, member))
            > coverage(config, |member| !self.is_lost(member))
    }

    /// Whether `peer` reaches less of a group than this node does now. Links that it has not
    /// reported are known from their other ends, or else assumed to be like this node's.
    pub fn reaches_less(&self, config: &Config, peer: NodeId) -> bool {
        let link = |from, to| Some(self.peers.get(&from)?.reaches.contains_key(&to));
        let is_reached = |it| link(peer, it).or(link(it, peer)).unwrap_or(self.reaches(it));
        coverage(config, |member| member == peer || is_reached(member))
            < coverage(config, |member| self.reaches(member))
    }

    fn reaches(&self, node: NodeId) -> bool {
        node == self.id
            || (self.heard.contains(&node) && self.peers.get(&node).is_none_or(|it| it.hears_us))
    }

    fn is_lost(&self, node: NodeId) -> bool {
        let is_long_ago = |at: &u64| self.now - at > STEADY_TIMEOUTS;
        !self.reaches(node) && self.reached.get(&node).is_none_or(is_long_ago)
    }

    fn is_steady(&self, via: NodeId, to: NodeId) -> bool {
        let since = self.peers.get(&via).and_then(|it| it.reaches.get(&to));
        self.reaches(via) && since.is_some_and(|since| self.now - since > STEADY_TIMEOUTS)
    }
}

/// Voters count first, since they decide how many further faults a group survives.
fn coverage(config: &Config, is_reached: impl Fn(NodeId) -> bool) -> (usize, usize) {
    let voters = config.voters().filter(|it| is_reached(*it)).count();
    (voters, config.members().filter(|it| is_reached(*it)).count())
}

#[cfg(test)]
mod tests;
