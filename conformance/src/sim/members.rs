//! Runs whose members change among the nodes, beside the other faults. Removed members keep their
//! data here; the nemesis has them delete it.

use super::{
    cluster::Cluster,
    plan::{Fault, FaultKind, Plan, SECOND},
};
use crate::nemesis::draw_goal;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::MembersChange;
use roadstead_env::rt::time::timeout;
use roadstead_spec::{GroupId, Index, NodeId};
use std::time::Duration;

/// Requests in a run. Many are refused.
const CHANGES: usize = 20;
/// How long the library may repeat one.
const PATIENCE: Duration = Duration::from_millis(200);

impl Plan {
    /// Changes of the members. Every node comes back, and speaks version 1.
    pub(super) fn add_changes(&mut self) {
        let mut rng = StdRng::seed_from_u64(!self.seed);
        self.keep_all_nodes();
        for _ in 0..CHANGES {
            let at = rng.random_range(SECOND..self.faults_until);
            let node = NodeId(rng.random_range(1..=self.nodes));
            self.faults.push(Fault { at, lasts: 0, node, kind: FaultKind::Members });
        }
    }

    /// A group whose only voter loses its data waits for an operator, which shows little.
    fn voters_min(&self) -> usize {
        if self.has_losses() && !self.seed.is_multiple_of(4) { 2 } else { 0 }
    }

    /// Whether a node may be the only voter of a group at some time.
    pub(super) fn may_vote_alone(&self, node: NodeId) -> bool {
        let changes = self.faults.iter().any(|fault| fault.kind == FaultKind::Members);
        self.founder == Some(node) || (changes && self.voters_min() < 2)
    }

    /// Node 1 is the only voter of the Raft groups at first, and has writes before they grow.
    pub(super) fn begin_with_founder(&mut self) {
        let node = NodeId(1);
        self.keep_all_nodes();
        self.founder = Some(node);
        let grow = |at| Fault { at, lasts: 0, node, kind: FaultKind::Grow };
        self.faults.extend([3 * SECOND / 2, 2 * SECOND, 4 * SECOND].map(grow));
    }
}

impl Cluster {
    /// Asks a node for other members of each group.
    pub(super) fn shuffle(&mut self, node: NodeId) {
        let (mut rng, nodes) = (StdRng::seed_from_u64(self.rng.random()), self.plan.nodes);
        let voters_min = self.plan.voters_min();
        self.change(node, |change| {
            let drawn = draw_goal(&mut rng, change.clone(), nodes);
            if drawn.goal().voters.len() >= voters_min { drawn } else { change }
        });
    }

    /// Asks for the nodes that are not faulty as the voters. The groups that have others yet.
    pub(super) fn restore_members(&self) -> Vec<GroupId> {
        if self.plan.has_epochs {
            return self.seat_all();
        }
        let changes = self.plan.faults.iter().any(|fault| fault.kind == FaultKind::Members);
        if !changes && self.plan.founder.is_none() {
            return Vec::new();
        }
        let (faulty, sound): (Vec<_>, Vec<_>) =
            (1..=self.plan.nodes).partition(|id| self.is_faulty(NodeId(*id)));
        let edit = |change| {
            let change = faulty.iter().copied().fold(change, MembersChange::without);
            sound.iter().copied().fold(change, MembersChange::with_voter)
        };
        // A faulty node may still lead.
        faulty.iter().for_each(|id| drop(self.change(NodeId(*id), edit)));
        sound.iter().flat_map(|id| self.change(NodeId(*id), edit)).collect()
    }

    /// Asks a node for all nodes as voters.
    pub(super) fn grow(&self, node: NodeId) -> Vec<GroupId> {
        let nodes = self.plan.nodes;
        self.change(node, |change| (1..=nodes).fold(change, MembersChange::with_voter))
    }

    /// The Raft groups that do not run on the node with these members yet.
    fn change(
        &self,
        node: NodeId,
        mut edit: impl FnMut(MembersChange) -> MembersChange,
    ) -> Vec<GroupId> {
        let mut groups = self.plan.groups.clone();
        groups.retain(|group| !self.plan.pbft_groups.contains(group));
        for group in &groups.clone() {
            let Some(status) = self.status(node, *group) else { continue };
            let Some(seen) = &status.configuration else { continue };
            let wanted = edit(seen.unchanged());
            let goal = wanted.goal();
            if goal == seen.goal() {
                groups.retain(|other| other != group || !status.is_settled());
            } else {
                let all = wanted.voters.into_iter().chain(wanted.learners);
                self.introduce(node, all.filter(|it| !status.members.contains(it)));
                let (group, on) = (*group, Index(seen.index));
                self.call_library(node, async move |node| {
                    timeout(PATIENCE, node.change_members(group, on, &goal)).await
                });
            }
        }
        groups
    }
}
