//! Detects a node whose disk was rolled back, as by a restored snapshot of its running machine.
//!
//! Such a node knows every start that its peers have met, and still lacks votes and entries. So a
//! node reports to each peer how far its disk is, and shows that [`Watermark`] again in its hello.
//! A peer that has received a higher one refuses it (I-Y4), which [fences](crate::fence) it.
//!
//! - A node keeps one watermark *per peer*, which advances only while that peer has accepted it. A
//!   single counter would catch up as a restored node restarts and syncs, and hide the loss.
//! - A watermark is reported only once it is durable, so no crash lowers it (I-Y5).
//! - Frames for a peer wait until its watermark covers every synced batch. Otherwise a new connection
//!   could carry the acknowledgement of a write that no watermark reports.
//! - The [`Record`] is written with batches that are synced anyway. Writing it alone advances no
//!   watermark, so an idle cluster stops syncing.

use crate::NodeId;
use alloc::collections::{BTreeMap, BTreeSet};
use serde::{Deserialize, Serialize};

/// A position in the sequence of a data directory's syncs.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Watermark {
    /// The directory's count of starts.
    pub boot: u64,
    /// Its count of synced batches.
    pub batch: u64,
}

impl Watermark {
    /// Above all watermarks of earlier starts.
    pub const fn start_of(boot: u64) -> Self {
        Self { boot, batch: 0 }
    }
}

/// One end's watermarks of a pair of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pair {
    /// The highest that it may have reported to the other end.
    pub own: Watermark,
    /// The highest that it has received from there.
    pub received: Watermark,
}

impl Pair {
    /// Whether the other end has lost what it reported. It must not have reported anything between
    /// the moment of `other` and a later moment of `self`.
    pub fn shows_rollback_of(self, other: Self) -> bool {
        self.received > other.own
    }
}

/// What a node stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// All groups were fenced here, which covers whatever was lost before.
    floor: Watermark,
    peers: BTreeMap<NodeId, Pair>,
}

impl Record {
    fn pair(&self, peer: NodeId) -> Pair {
        self.peers.get(&peer).copied().unwrap_or_default()
    }
}

/// The watermarks of a running node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Watermarks {
    durable: Record,
    latest: Record,
    /// The last batch that held more than the record.
    position: Watermark,
    /// The last such batch that is synced.
    synced: Watermark,
    /// Peers that have accepted this node on a connection that is still open.
    accepted_by: BTreeSet<NodeId>,
}

impl Watermarks {
    /// For a node that starts at `position` with this record.
    pub fn new(durable: Record, position: Watermark) -> Self {
        Self { latest: durable.clone(), durable, position, synced: position, ..Self::default() }
    }

    /// What to show and report to a peer, and what to check its hello against.
    pub fn pair(&self, peer: NodeId) -> Pair {
        let own = self.durable.pair(peer).own.max(self.durable.floor);
        Pair { own, received: self.latest.pair(peer).received }
    }

    /// A peer has accepted this node's offer.
    pub fn connect(&mut self, peer: NodeId) {
        self.accepted_by.insert(peer);
        self.advance(self.position);
    }

    /// That connection has closed.
    pub fn disconnect(&mut self, peer: NodeId) {
        self.accepted_by.remove(&peer);
    }

    /// What to report to a peer, if it takes reports.
    pub fn report(&self, peer: NodeId) -> Option<Watermark> {
        self.accepted_by.contains(&peer).then(|| self.pair(peer).own)
    }

    /// Whether frames for a peer must wait for the next sync: it has connected since the last one
    /// began, so its [report](Self::report) does not cover what the frames may acknowledge.
    pub fn lags(&self, peer: NodeId) -> bool {
        self.report(peer).is_some_and(|own| own < self.synced)
    }

    /// A peer has reported its watermark.
    pub fn receive(&mut self, peer: NodeId, watermark: Watermark) {
        let pair = self.latest.peers.entry(peer).or_default();
        pair.received = pair.received.max(watermark);
    }

    /// The batch at `position` is about to be written, and holds more than the record.
    pub fn advance(&mut self, position: Watermark) {
        self.position = position;
        for peer in &self.accepted_by {
            self.latest.peers.entry(*peer).or_default().own = position;
        }
    }

    /// The next batch fences all groups, and the node continues in start `boot`.
    pub const fn fence(&mut self, boot: u64) {
        self.latest.floor = Watermark::start_of(boot);
    }

    /// The record for the next batch, if it has changed.
    pub fn unsaved(&self) -> Option<&Record> {
        (self.latest != self.durable).then_some(&self.latest)
    }

    /// A batch is synced, with the record if it held one.
    pub fn saved(&mut self, record: Option<Record>) {
        self.synced = self.position;
        if let Some(record) = record {
            self.durable = record;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_watermark_of_a_peer_is_kept() {
        let (mut watermarks, peer) = (Watermarks::default(), NodeId(2));
        watermarks.receive(peer, Watermark::start_of(5));
        watermarks.receive(peer, Watermark::start_of(4));
        assert_eq!(watermarks.pair(peer).received.boot, 5);
    }
}
