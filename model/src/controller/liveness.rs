//! The liveness phase: one controller with fresh reports, and groups that take turns with it.

use super::{
    Decisions, Reach,
    cluster::{GROUPS, NODES, Raft, zone},
    state::{Message, State},
};
use crate::{Seen, violation::holds};
use roadstead_spec::{
    Index, NodeId,
    cluster::{GroupState, NodeState, Wait},
    invariants::Broken,
};
use std::collections::BTreeSet;

const ROUNDS_MAX: usize = 40;

impl State {
    /// Runs until the controller has nothing to record or to send.
    pub(super) fn settle(
        &mut self,
        decisions: Decisions,
        balances: bool,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        for _ in 0..ROUNDS_MAX {
            for at in 0..self.cluster.groups.len() {
                while let Some(&progress) = self.cluster.possible(at).first() {
                    self.cluster.progress(at, progress);
                }
            }
            self.cluster.check_disks()?;
            let observed = self.observe();
            let mut plan = (decisions.reconcile)(&self.catalog.intent, &observed, &GROUPS);
            if plan.records.is_empty() && plan.actions.is_empty() {
                if balances {
                    plan.records = (decisions.rebalance)(&self.catalog.intent, &observed);
                }
                if plan.records.is_empty() {
                    let is_moving = plan.waits.values().copied().any(Wait::is_progress);
                    return holds("I-P8", !is_moving, || format!("stuck at {:?}", plan.waits));
                }
            }
            for action in plan.actions {
                self.deliver(decisions, &Message::new(action, &self.catalog, &observed), seen)?;
            }
            self.commit(plan.records)?;
        }
        holds("I-P8", false, || format!("the controller is busy after {ROUNDS_MAX} rounds"))
    }

    /// Compares the cluster with the intent, without the functions under test.
    pub(super) fn check_settled(&self, seen: &mut Seen) -> Result<(), Broken> {
        let mut is_complete = true;
        for group in &self.cluster.groups {
            is_complete &= self.check_group(group, seen)?;
        }
        let drains = self.catalog.intent.nodes().values().any(|it| it.state == NodeState::Draining);
        holds("I-P8", !is_complete || !drains, || "an empty node is not removed".to_owned())
    }

    /// False if the group lacks a quorum or nodes, so that nothing is promised.
    fn check_group(&self, group: &Raft, seen: &mut Seen) -> Result<bool, Broken> {
        let (id, intent, down) = (group.id, &self.catalog.intent, &self.cluster.down);
        let require = |fact, what: &str| holds("I-P8", fact, || format!("group {id} {what}"));
        let record = self.catalog.group(id);
        if record.is_some_and(|it| it.tombstones.contains(&group.incarnation)) {
            require(group.hosts.iter().all(|it| down.contains(it)), "is not deleted")?;
            return Ok(true);
        }
        let record = record.filter(|it| it.incarnation == group.incarnation);
        if group.leader.is_none() || group.is_removed {
            let lacks_founders = group.index == Index(0)
                && group.hosts.iter().any(|it| !down.contains(it))
                && !group.config.is_quorum(|it| !down.contains(it) && !group.hosts.contains(it))
                && record.is_some_and(|it| it.genesis.is_some())
                && self.catalog.lineage == 0;
            let is_new =
                record.is_some_and(|it| it.state == GroupState::Creating || lacks_founders);
            require(!is_new || !group.config.is_quorum(|it| !down.contains(it)), "is not created")?;
            return Ok(false);
        }
        let Some(record) = record else { return require(false, "is not listed").map(|()| false) };
        let count = self.counts[usize::from(id == GROUPS[1])].unwrap_or(record.replicas);
        let active = Vec::from_iter(NODES.into_iter().filter(|it| !intent.is_leaving(*it)));
        let is_fit = |node: &NodeId| {
            let hosted = self.cluster.hosted(id, *node).map(|at| &self.cluster.groups[at]);
            !down.contains(*node) && hosted.is_none_or(|it| it == group)
        };
        let has_space =
            |node: &NodeId| group.hosts.contains(*node) || self.cluster.has_space(*node);
        let (fit, full): (Vec<NodeId>, Vec<NodeId>) =
            active.iter().copied().filter(is_fit).partition(has_space);
        seen.note_if(Reach::NoSpace as usize, fit.len() < count && !full.is_empty());
        // A restore has lost the tombstone of a replica that is in the way.
        let is_blocked = group.config.voters().any(|it| !down.contains(it) && !is_fit(&it));
        if is_blocked || fit.len() < count || 3 * down.len() > active.len() {
            return Ok(false);
        }
        let voters = Vec::from_iter(group.config.voters());
        let is_placed = |node: &NodeId| {
            (fit.contains(node) && group.hosts.contains(*node))
                || (record.is_pinned && active.contains(node) && down.contains(*node))
        };
        let is_whole = voters.len() == count && voters.iter().all(is_placed);
        require(is_whole, &format!("stays on {}, and should have {count} replicas", group.config))?;
        require(
            record.members == group.config.goal() && record.target.is_none(),
            "is misrecorded",
        )?;
        let zones = |nodes: &[NodeId]| BTreeSet::from_iter(nodes.iter().copied().map(zone)).len();
        require(record.is_pinned || zones(&voters) == zones(&fit).min(count), "misses a zone")?;
        seen.note_if(Reach::Converged as usize, !down.is_empty());
        Ok(true)
    }
}
