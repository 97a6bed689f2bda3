//! Runs whose members change among the nodes, beside the other faults. Removed members keep their
//! data here; the nemesis has them delete it.

use super::{
    cluster::Cluster,
    plan::{Fault, FaultKind, Plan, SECOND},
};
use crate::nemesis::draw_goal;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::{MembersChange, Role};
use roadstead_spec::{GroupId, Index, NodeId};
use std::collections::BTreeSet;

/// Requests in a run. Many are refused.
const CHANGES: usize = 20;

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
        // A group whose only voter loses its data waits for an operator, which shows little.
        let has_losses = self.plan.members().into_iter().any(|node| self.plan.forgets(node));
        let voters_min = if has_losses && !self.plan.seed.is_multiple_of(4) { 2 } else { 0 };
        self.change(node, |change| {
            let drawn = draw_goal(&mut rng, change.clone(), nodes);
            if drawn.goal().voters.len() >= voters_min { drawn } else { change }
        });
    }

    /// Asks for all nodes as voters of all Raft groups. Those of which they are not yet.
    pub(super) fn restore_members(&mut self) -> Vec<GroupId> {
        if self.plan.has_epochs {
            return self.seat_all();
        }
        let changes = self.plan.faults.iter().any(|fault| fault.kind == FaultKind::Members);
        if !changes && self.plan.founder.is_none() {
            return Vec::new();
        }
        let late: BTreeSet<_> =
            self.plan.members().into_iter().flat_map(|it| self.grow(it)).collect();
        late.into_iter().filter(|group| !self.waiting.contains(group)).collect()
    }

    /// What an operator does beside PBFT groups, where a member that was away does not hear a leader
    /// that was added meanwhile: `group lead`, to the next node that can take over.
    pub(super) fn move_leader(&mut self, group: GroupId) {
        let (now, nodes) = (self.now, self.plan.nodes);
        for node in self.plan.members() {
            let Some(life) = &mut self.node(node).life else { continue };
            if life.shard.status(group).is_some_and(|it| it.role == Role::Leader) {
                let (now, number) = (life.clock(now), life.number);
                let mut others = (node.0..node.0 + nodes - 1).map(|it| NodeId(it % nodes + 1));
                if others.any(|to| life.shard.pass_on(now, group, to).is_ok()) {
                    return self.wake(node, number);
                }
            }
        }
    }

    /// Asks a node for all nodes as voters.
    pub(super) fn grow(&mut self, node: NodeId) -> Vec<GroupId> {
        let nodes = self.plan.nodes;
        self.change(node, |change| (1..=nodes).fold(change, MembersChange::with_voter))
    }

    /// The Raft groups that do not run on the node with these members yet.
    fn change(
        &mut self,
        node: NodeId,
        mut edit: impl FnMut(MembersChange) -> MembersChange,
    ) -> Vec<GroupId> {
        let (now, mut groups) = (self.now, self.plan.groups.clone());
        groups.retain(|group| !self.plan.pbft_groups.contains(group));
        let Some(life) = &mut self.node(node).life else { return groups };
        for group in &groups.clone() {
            let Some(status) = life.shard.status(*group) else { continue };
            let Some(seen) = &status.configuration else { continue };
            let goal = edit(seen.unchanged()).goal();
            if goal == seen.goal() {
                groups.retain(|other| other != group || !status.is_settled());
            } else {
                let _ = life.shard.change(life.clock(now), *group, Index(seen.index), goal);
            }
        }
        let number = life.number;
        self.wake(node, number);
        groups
    }
}
