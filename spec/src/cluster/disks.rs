//! Which replicas fit on which node's disk.
//!
//! ```text
//!   0 ─────── reserve ─────── 1.25 ─────── 1.5 ─────── free space, in reserves
//!    rejects       replicas        repairs     any move
//!    writes        move away       may use     may use
//! ```
//!
//! Replicas leave a nearly full node until it has 1.5 reserves free. Balancing does not use that
//! space, and no move makes a node nearly full. So only growth can make a replica move again.

use super::{CATALOG, Group, Intent, Observed, Rules};
use crate::{GroupId, NodeId, raft::NodeSet};
use alloc::{collections::BTreeMap, vec::Vec};
use core::cell::OnceCell;
use serde::{Deserialize, Serialize};

/// The smallest difference in a replica's size that is reported.
const SIZE_STEP_MIN: u64 = 16 << 10;

/// Rounds the size of a replica up by at most a quarter, or to 16 KiB, so that few writes change it.
pub fn round_size(bytes: u64) -> u64 {
    let step = (1u64 << (bytes / 4).max(1).ilog2()).max(SIZE_STEP_MIN);
    bytes.div_ceil(step).saturating_mul(step)
}

/// The space on a node's disk, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskSpace {
    free_bytes: u64,
    reserve_bytes: u64,
}

/// What must stay free beyond the reserve, in quarters of it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Margin {
    /// For a move that is recorded already.
    Recorded = 0,
    /// For a replica that a group needs. With less, the node is nearly full.
    Repair = 1,
    /// For a move that can wait.
    Balance = 2,
}

impl DiskSpace {
    /// Rounds the free space down, so that few writes change it.
    pub fn new(free_bytes: u64, reserve_bytes: u64) -> Self {
        let step = (reserve_bytes / 32).max(1);
        Self { free_bytes: free_bytes - free_bytes % step, reserve_bytes }
    }

    pub(super) fn is_nearly_full(self) -> bool {
        self.lacks(0, Margin::Repair) > 0
    }

    /// How much more must be free for the disk to take `bytes`.
    fn lacks(self, bytes: u64, margin: Margin) -> u64 {
        let kept = self.reserve_bytes.saturating_add(self.reserve_bytes / 4 * margin as u64);
        kept.saturating_add(bytes).saturating_sub(self.free_bytes)
    }
}

/// The nodes' free space, less what is on its way to them. A replica that leaves a node frees
/// nothing until the node reports that space.
pub(super) struct Disks<'a> {
    intent: &'a Intent,
    observed: &'a Observed,
    size: fn(&Observed, GroupId, &Group) -> u64,
    receivers: fn(&Observed, GroupId, &Group) -> NodeSet,
    /// Bytes of the copies in flight. Finding them looks at all groups, and most steps place nothing.
    in_flight: OnceCell<BTreeMap<NodeId, u64>>,
    /// Bytes of the replicas that this plan adds.
    planned: BTreeMap<NodeId, u64>,
}

impl<'a> Disks<'a> {
    pub(super) fn new<R: Rules>(intent: &'a Intent, observed: &'a Observed) -> Self {
        let (in_flight, planned) = (OnceCell::new(), BTreeMap::new());
        Self { intent, observed, size: R::size, receivers: R::receivers, in_flight, planned }
    }

    /// What a new replica of a group needs. The catalog is exempt, since it is small, and every
    /// other repair depends on it.
    pub(super) fn size(&self, id: GroupId, record: &Group) -> Option<u64> {
        (record.service != CATALOG).then(|| (self.size)(self.observed, id, record))
    }

    /// What a node has of a group.
    pub(super) fn stored(&self, id: GroupId, node: NodeId) -> u64 {
        self.observed.replica(id, node).map_or(0, |it| it.bytes)
    }

    /// Whether a node can take `bytes` more. One that reports no space can.
    pub(super) fn fits(&self, node: NodeId, bytes: u64, margin: Margin) -> bool {
        self.observed.space(node).is_none_or(|space| {
            let promised = [self.in_flight.get_or_init(|| self.find_copies()), &self.planned];
            let promised = promised.into_iter().filter_map(|it| it.get(&node).copied());
            space.lacks(promised.fold(bytes, u64::saturating_add), margin) == 0
        })
    }

    /// Counts `bytes` against a node for the rest of this plan.
    pub(super) fn promise(&mut self, node: NodeId, bytes: u64) {
        add(&mut self.planned, node, bytes);
    }

    /// The nearly full nodes, each with the bytes that should leave it besides those that do already.
    pub(super) fn excess(&self) -> Vec<(NodeId, u64)> {
        let excess = self.observed.nodes_to_relieve().map(|(node, space)| {
            let leaves = |id: &GroupId| {
                self.intent.groups().get(id).is_some_and(|it| {
                    !it.planned().voters.contains(node) && it.members.voters.contains(node)
                })
            };
            let leaving = self.observed.groups_on(node).filter(leaves);
            let bytes = leaving.map(|id| self.stored(id, node));
            (node, bytes.fold(space.lacks(0, Margin::Balance), u64::saturating_sub))
        });
        excess.collect()
    }

    fn find_copies(&self) -> BTreeMap<NodeId, u64> {
        let mut copies = BTreeMap::new();
        for (&id, record) in self.intent.groups().iter().filter(|it| it.1.is_listed()) {
            for node in (self.receivers)(self.observed, id, record).iter() {
                let size = (self.size)(self.observed, id, record);
                add(&mut copies, node, size.saturating_sub(self.stored(id, node)));
            }
        }
        copies
    }
}

/// A peer may report any size.
fn add(sums: &mut BTreeMap<NodeId, u64>, node: NodeId, bytes: u64) {
    let sum = sums.entry(node).or_default();
    *sum = sum.saturating_add(bytes);
}
