//! Runs whose members change among the nodes, beside the other faults. Removed members keep their
//! data here; the nemesis has them delete it.

use super::{
    cluster::Cluster,
    plan::{Fault, FaultKind, Plan, SECOND},
};
use crate::nemesis::draw_goal;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::MembersChange;
use roadstead_spec::{Index, NodeId};

/// Requests in a run. Many are refused.
const CHANGES: usize = 20;

impl Plan {
    /// The same seed with changes of the members. Every node comes back, and speaks version 1.
    pub fn changing(seed: u64) -> Self {
        let (mut plan, mut rng) = (Self::new(seed), StdRng::seed_from_u64(!seed));
        plan.faults.retain(|it| !matches!(it.kind, FaultKind::BitFlip | FaultKind::OldRelease));
        for _ in 0..CHANGES {
            let at = rng.random_range(SECOND..plan.faults_until);
            let node = NodeId(rng.random_range(1..=plan.nodes));
            plan.faults.push(Fault { at, lasts: 0, node, kind: FaultKind::Members });
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }
}

impl Cluster {
    /// Asks a node for other members of each group.
    pub(super) fn shuffle(&mut self, node: NodeId) {
        let (mut rng, nodes) = (StdRng::seed_from_u64(self.rng.random()), self.plan.nodes);
        self.change(node, |change| draw_goal(&mut rng, change, nodes));
    }

    /// Asks for all nodes as voters of all groups. True when they are.
    pub(super) fn restore_members(&mut self) -> bool {
        if self.plan.faults.iter().all(|fault| fault.kind != FaultKind::Members) {
            return true;
        }
        let nodes = self.plan.nodes;
        let all = |change| (1..=nodes).fold(change, MembersChange::with_voter);
        self.plan.members().into_iter().filter(|node| !self.change(*node, all)).count() == 0
    }

    /// True if all groups run on the node, and have these members already.
    fn change(
        &mut self,
        node: NodeId,
        mut edit: impl FnMut(MembersChange) -> MembersChange,
    ) -> bool {
        let (now, groups) = (self.now, self.plan.groups.clone());
        let Some(life) = &mut self.node(node).life else { return false };
        let mut arrived = 0;
        for group in &groups {
            let Some(status) = life.shard.status(*group) else { continue };
            let Some(seen) = &status.configuration else { continue };
            let goal = edit(seen.unchanged()).goal();
            if goal == seen.goal() {
                arrived += usize::from(status.is_settled());
            } else {
                let _ = life.shard.change(life.clock(now), *group, Index(seen.index), goal);
            }
        }
        let number = life.number;
        self.wake(node, number);
        arrived == groups.len()
    }
}
