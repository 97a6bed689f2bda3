//! What the other members last reported about themselves, and when each was last heard. The reports
//! ([`Standing`], PBFT's status message) are not signed.

use super::core::Core;
use crate::{context::Network, timers::Millis};
use roadstead_spec::{Index, NodeId, wire::body::Standing};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) standings: BTreeMap<NodeId, Standing>,
    pub(super) last_heard: BTreeMap<NodeId, Millis>,
    /// Members that have answered that they do not have this group.
    pub(super) absent: BTreeSet<NodeId>,
    /// This member was down earlier in this epoch, so the others may be far ahead.
    was_down: bool,
}

impl Peers {
    pub(super) fn at_start(core: &Core) -> Self {
        Self { was_down: core.committed() > Index(0), ..Self::default() }
    }

    /// Whether a snapshot may be about to replace this member's log. The faulty members alone can
    /// neither make this true, nor keep it so.
    pub(super) fn may_send_snapshot(&self, core: &Core) -> bool {
        let discarded = self.standings.values().filter(|it| it.first > core.committed().next());
        (self.was_down && self.standings.len() < core.weak_quorum())
            || discarded.count() >= core.weak_quorum()
    }

    /// Drops the reports of the previous epoch, and the nodes that are no longer members.
    pub(super) fn end_epoch(&mut self, core: &Core) {
        self.standings.clear();
        self.was_down = false;
        self.last_heard.retain(|node, _| core.params.members().contains(*node));
    }

    /// How far at least one correct member has committed.
    pub(super) fn committed(&self, core: &Core) -> Index {
        let mut committed: Vec<Index> = self.standings.values().map(|it| it.committed).collect();
        committed.sort_unstable_by(|one, other| other.cmp(one));
        committed.get(core.weak_quorum() - 1).copied().unwrap_or_default()
    }

    /// How many connected members have this committed entry in their logs.
    pub(super) fn holding(&self, net: &Network, index: Index) -> usize {
        let connected = self.standings.iter().filter(|(id, _)| net.links.contains(id));
        connected.filter(|(_, it)| (it.first..=it.committed).contains(&index)).count()
    }

    /// Whether all connected members have discarded the entry that this one needs next.
    pub(super) fn have_discarded(&self, net: &Network, core: &Core) -> bool {
        let lacks =
            |node| self.standings.get(&node).is_some_and(|it| it.first > core.committed().next());
        core.others().filter(|node| net.links.contains(node)).all(lacks)
    }

    /// Whether a member may need entries that the others have discarded, or discard through
    /// `checkpoint`.
    pub(super) fn may_need_state(&self, core: &Core, checkpoint: Index) -> bool {
        let discarded =
            self.standings.values().map(|it| it.first.prev()).fold(checkpoint, Index::max);
        let committed = |node| self.standings.get(&node).map_or(Index(0), |it| it.committed);
        core.others().any(|node| committed(node) < discarded)
    }

    pub(super) fn want_checkpoint(&self) -> bool {
        self.standings.values().any(|standing| standing.wants_checkpoint)
    }
}
