//! Compares the replicas with what the operator has asked for, without the product's planner.

use super::{CONVERGENCE, IDS, Operator, is_faulty};
use crate::sim::{
    liveness::FOREVER,
    plan::FaultKind,
    tally::Check,
    workload::{
        admin::{ensure, handle, within},
        group_id, with_cluster,
    },
};
use roadstead::api::types::{GroupState, GroupStatus, Role};
use roadstead_env::rt::time::sleep;
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

fn status(node: NodeId, group: GroupId) -> Option<GroupStatus> {
    with_cluster(|it| it.status(node, group))
}

/// Whether no peer hears a node any more, as opposed to one that is only sick.
fn is_lost(node: NodeId) -> bool {
    use FaultKind::{Deaf, Isolated, Kill, Mute, Pause};
    with_cluster(|it| {
        let mut lasting = it.plan.faults.iter().filter(|it| it.node == node && it.lasts == FOREVER);
        lasting.any(|it| matches!(it.kind, Kill | Pause | Isolated | Mute | Deaf))
    })
}

impl Operator {
    fn alive(&self) -> Vec<NodeId> {
        self.admin.plan.members().into_iter().filter(|it| !is_lost(*it)).collect()
    }

    /// The operator's groups that have a leader, as that sees them.
    pub(super) fn layout(&self) -> BTreeMap<GroupId, GroupStatus> {
        let leader = |id| {
            let all = self.alive().into_iter().filter_map(|node| status(node, id));
            Some((id, all.filter(|it| it.role == Role::Leader).max_by_key(|it| it.epoch)?))
        };
        IDS.map(group_id).filter_map(leader).collect()
    }

    /// The index of each group's newest configuration on any node that runs.
    pub(super) fn configurations(&self) -> BTreeMap<GroupId, u64> {
        let newest = |id| {
            let all = self.alive().into_iter().filter_map(|node| status(node, id)?.configuration);
            Some((id, all.map(|it| it.index).max()?))
        };
        IDS.map(group_id).filter_map(newest).collect()
    }

    /// The cluster must reach the intent without the nodes that are lost or `leaving`.
    pub(super) async fn converge(&self, leaving: &[NodeId]) {
        let what = "the groups to be as intended";
        within(Check::Converged, CONVERGENCE, what, async || self.compare(leaving)).await;
    }

    fn compare(&self, leaving: &[NodeId]) -> Result<(), String> {
        let (layout, plan, mut nodes) = (self.layout(), &self.admin.plan, self.alive());
        nodes.retain(|it| !leaving.contains(it));
        let healthy = Vec::from_iter(nodes.iter().copied().filter(|it| !is_faulty(*it)));
        let zones =
            |nodes: &[NodeId]| BTreeSet::from_iter(nodes.iter().map(|it| plan.zone(*it))).len();
        for id in IDS.map(group_id) {
            let wanted = self.replicas.borrow().get(&id).copied().unwrap_or(0);
            let settled = layout.get(&id).filter(|it| it.is_settled() && wanted > 0);
            let members = Vec::from_iter(settled.iter().flat_map(|it| it.everybody()).map(NodeId));
            let is_as_it_should = |node: &NodeId| {
                status(*node, id).map(|it| it.state)
                    == members.contains(node).then_some(GroupState::Running)
            };
            let is_right = members.len() == wanted
                && members.iter().all(|it| nodes.contains(it))
                && healthy.iter().all(is_as_it_should)
                && (healthy != nodes || zones(&members) == zones(&nodes).min(wanted));
            if !is_right {
                let states = with_cluster(|it| it.states(id));
                return Err(format!(
                    "group {id} should have {wanted} replicas in most zones:{states}"
                ));
            }
        }
        let load =
            |node: &NodeId| layout.values().filter(|it| it.members.contains(&node.0)).count();
        let is_even = nodes.iter().all(|one| {
            nodes
                .iter()
                .all(|other| plan.zone(*one) != plan.zone(*other) || load(one) <= load(other) + 1)
        });
        ensure(
            is_even || healthy != nodes,
            ("replicas per node", Vec::from_iter(nodes.iter().map(load))),
        )
    }

    /// Soon neither the members nor the catalog change any more, and all copies of it are equal.
    pub(super) async fn stay_still(&self) {
        let look = || {
            let healthy = self.alive().into_iter().filter(|it| !is_faulty(*it));
            let heads = healthy.map(|node| handle(node)?.internal().with_catalog(|it| it.head));
            (BTreeSet::from_iter(heads), self.configurations())
        };
        within(Check::Still, CONVERGENCE, "the controller to become idle", async || {
            let before = look();
            // Longer than it waits before it balances.
            sleep(Duration::from_millis(3_500)).await;
            ensure(before == look() && before.0.len() == 1, (before, look()))?;
            self.compare(&[])
        })
        .await;
    }
}
