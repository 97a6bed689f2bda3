//! Decides the next step for each node and group.

use super::{
    Action, CATALOG, Group, GroupState, Intent, Node, NodeState, Observed, Operation, Plan,
    Presence, Record, Replica, Rules, Settings, Wait,
    placement::{Planner, catalog_replicas},
};
use crate::{
    GroupId, Incarnation, Index, NodeId,
    raft::{Goal, NodeSet},
    tenant::TENANT,
    version,
};
use alloc::vec::Vec;
use core::marker::PhantomData;

/// The next steps for all nodes, and for these groups.
pub fn reconcile<R: Rules>(
    intent: &Intent,
    observed: &Observed,
    groups: impl IntoIterator<Item = GroupId>,
) -> Plan {
    let mut plan = Plan { records: node_records(intent, observed), ..Plan::default() };
    for (node, report) in observed.nodes().iter().filter(|_| !intent.settings().is_restored) {
        let is_removed =
            |it| intent.nodes().get(it).is_some_and(|it| it.state == NodeState::Removed);
        plan.forget.extend(report.peers.keys().filter(|it| is_removed(*it)).map(|it| (*node, *it)));
    }
    let planner = Planner::new::<R>(intent, observed);
    let may_repair = !has_too_many_down(intent, observed);
    let mut pass = Pass::<R> { intent, observed, planner, may_repair, plan, rules: PhantomData };
    for id in groups {
        let wait = pass.group(id);
        let deletion = pass.delete(id, wait.is_some_and(Wait::is_progress));
        pass.plan.waits.extend(deletion.or(wait).map(|it| (id, it)));
    }
    pass.plan
}

/// Whether more than a third of the nodes are down. That is more likely a partition than a loss,
/// and repairs would overload the rest. Nodes whose replicas have been rebuilt do not count.
pub fn has_too_many_down(intent: &Intent, observed: &Observed) -> bool {
    let active = intent.nodes().keys().filter(|it| !intent.is_leaving(**it));
    let (mut down, alive): (Vec<NodeId>, Vec<NodeId>) =
        active.partition(|it| observed.presence(**it) == Presence::Down);
    down.retain(|it| intent.load.of(*it) > 0);
    2 * down.len() > alive.len()
}

/// The record that raises the [cluster version](version), once every node allows a higher one. A
/// node that is down may still run the previous release, and would be locked out.
pub fn raise_version(intent: &Intent, observed: &Observed) -> Option<Record> {
    let mut nodes = observed.known_nodes();
    nodes.extend(intent.nodes().keys());
    nodes.retain(|it| intent.nodes().get(it).is_none_or(|it| it.state != NodeState::Removed));
    let allowed = version::lowest(nodes.iter().map(|it| observed.nodes().get(it)?.max_version));
    let raised = Settings { version: Some(allowed), ..intent.settings().clone() };
    (!nodes.is_empty() && allowed > intent.version()).then_some(Record::Settings(raised))
}

/// The records of nodes that are new, or have changed.
pub(super) fn node_records(intent: &Intent, observed: &Observed) -> Vec<Record> {
    let mut ids = observed.known_nodes();
    ids.extend(intent.nodes().keys());
    let changed = ids.into_iter().filter_map(|id| {
        let before = intent.nodes().get(&id);
        let mut node: Node = before.cloned().unwrap_or_default();
        if let Some(report) = observed.nodes().get(&id) {
            node.zone.clone_from(&report.zone);
        }
        if let Some(address) = observed.address(id)
            && (node.address.is_empty() || observed.links_to(id) > 0)
        {
            node.address.clone_from(address);
        }
        node.is_dead = observed.presence(id) == Presence::Down
            && (node.is_dead || observed.overdue.contains(&id));
        // Once it is no peer, nobody can tell it about its removal from a group.
        let is_recorded = |group| {
            let record = intent.groups().get(&group).filter(|it| it.state != GroupState::Deleted);
            record.is_none_or(|it| observed.runs(group, it.incarnation, id))
        };
        if node.state == NodeState::Draining
            && !intent.settings().is_paused
            && !intent.groups().values().any(|it| it.involves(id))
            && !observed.groups_on(id).any(is_recorded)
        {
            node.state = NodeState::Removed;
        }
        (before != Some(&node)).then_some(Record::Node(id, node))
    });
    changed.collect()
}

struct Pass<'a, R> {
    intent: &'a Intent,
    observed: &'a Observed,
    planner: Planner<'a>,
    may_repair: bool,
    plan: Plan,
    rules: PhantomData<R>,
}

impl<R: Rules> Pass<'_, R> {
    fn act(&mut self, node: NodeId, (group, incarnation): (GroupId, Incarnation), it: Operation) {
        self.plan.actions.push(Action { node, group, incarnation, operation: it });
    }

    fn record(&mut self, id: GroupId, group: Group) -> Option<Wait> {
        self.plan.records.push(Record::Group(id, group));
        Some(Wait::Recording)
    }

    /// Waiting for an approval must not hold up a later incarnation that `is_busy`.
    fn delete(&mut self, id: GroupId, is_busy: bool) -> Option<Wait> {
        let (record, mut wait) = (self.intent.groups().get(&id), None);
        for (node, replica) in self
            .observed
            .replicas(id)
            .filter(|it| R::deletes(record, it.1) && !(is_busy && it.1.is_pbft))
        {
            self.act(node, (id, replica.incarnation), Operation::Delete);
            wait = Some(if replica.is_pbft { Wait::Approval } else { Wait::Deleting });
        }
        wait
    }

    fn group(&mut self, id: GroupId) -> Option<Wait> {
        let (before, observed) = (self.intent.groups().get(&id), self.observed);
        let newest = observed.newest(id, before);
        let leader = newest.filter(|it| it.1.leads);
        let is_same = |record: &&Group| {
            record.state != GroupState::Deleted
                && leader.is_none_or(|it| it.1.generation == record.generation)
        };
        let Some(record) = before.filter(is_same) else { return self.adopt(id, leader?, before) };

        let has_rolled_back = || {
            record.members.voters.iter().all(|it| observed.presence(it) == Presence::Up)
                && observed.replicas(id).all(|it| it.1.index < record.index)
        };
        // A deposed leader may not know the members that are already recorded.
        let leader = leader.filter(|(_, it)| {
            it.incarnation != record.incarnation || it.index >= record.index || has_rolled_back()
        });
        if let Some((node, leader)) = leader {
            let followed = self.follow(id, record, node, leader);
            if followed != *record {
                return self.record(id, followed);
            }
        }
        let founders = &record.members.voters;
        let lacks = |it: &NodeId| {
            observed.presence(*it) == Presence::Up && observed.replica(id, *it).is_none()
        };
        // Without a leader, a quorum of empty replicas could elect one of their own.
        let witness = newest.map(|it| it.1).filter(|it| {
            it.leads || founders.iter().filter(lacks).count() < it.quorum(founders.len())
        });
        let mut creation = None;
        if R::creates(record, witness) {
            for node in founders.iter().filter(lacks) {
                self.act(node, (id, record.incarnation), Operation::Create);
                creation = Some(Wait::Creating);
            }
        }
        let wait = match leader {
            Some((node, leader)) => self.converge(id, record, node, leader),
            None => Some(Wait::NoLeader),
        };
        creation.or(wait).or_else(|| record.awaits_policy().then_some(Wait::Policy))
    }

    /// Records a group that was added directly on its nodes.
    fn adopt(
        &mut self,
        id: GroupId,
        (node, leader): (NodeId, &Replica),
        before: Option<&Group>,
    ) -> Option<Wait> {
        // The lost members of a group that was recovered and then deleted have no tombstone.
        let is_stray = before.is_some_and(|it| leader.generation <= it.generation);
        // A tenant's own log says whether it was deleted, and its clients need the record.
        let may_be_deleted = self.intent.settings().is_restored && leader.service != TENANT;
        if (may_be_deleted || is_stray) && leader.service != CATALOG {
            return Some(Wait::Unlisted);
        }
        let mut group = Group::adopted(leader, before);
        let report = self.observed.nodes().get(&node);
        group.is_pinned &= !report.is_some_and(|it| it.configured.contains(&id));
        self.record(id, group)
    }

    /// The record, brought up to date with what the group has done.
    fn follow(&self, id: GroupId, record: &Group, node: NodeId, leader: &Replica) -> Group {
        let mut next = Group { state: GroupState::Serving, ..record.clone() };
        let (had, has) = (record.members.voters.len(), leader.goal.voters.len());
        if leader.incarnation != record.incarnation {
            // After a forced recovery it should have as many replicas as before.
            next = Group { replicas: record.replicas, ..Group::adopted(leader, Some(record)) };
        } else if !leader.is_changing
            && (leader.index != record.index || leader.goal != next.members)
        {
            // An operator who adds or removes a voter by hand means to change the count.
            if record.target.is_none() && (had == record.replicas || has > had.max(next.replicas)) {
                next.replicas = has;
            }
            (next.members, next.index, next.target) = (leader.goal.clone(), leader.index, None);
        }
        let has_replica = |it| {
            self.observed.replica(id, it).is_some_and(|it| it.incarnation == leader.incarnation)
        };
        if next.index > Index(0) || next.members.voters.iter().all(has_replica) {
            next.genesis = None;
        }
        // A cancelled change may still arrive. So a Raft group's target ends only with a new
        // configuration, even an equal one, which makes that change outdated.
        if record.is_pbft && !leader.is_changing {
            next.target.take_if(|it| *it == leader.goal);
        }
        if next.target.is_none() {
            let is_up = |it| self.observed.presence(it) == Presence::Up;
            next.next_leader
                .take_if(|&mut it| it == node || !leader.voters.contains(it) || !is_up(it));
        }
        if next.service == CATALOG {
            next.replicas =
                self.followed_voters().map_or_else(|| catalog_replicas(self.intent), NodeSet::len);
        } else if next.is_pinned && self.observed.followed() == Some(id) {
            // As in etcd, it has no size besides that of its member list, also after a recovery.
            next.replicas = next.members.voters.len();
        }
        next
    }

    /// The voters of the group that the catalog follows, if it follows one.
    fn followed_voters(&self) -> Option<&NodeSet> {
        let group = self.intent.groups().get(&self.observed.followed()?)?;
        group.is_listed().then_some(&group.members.voters)
    }

    /// The same without those that cannot join the catalog now, and would hold up the others.
    fn mirror(&self, id: GroupId, leader: &Replica) -> Option<Goal> {
        let can_join = |node| {
            self.observed.nodes().get(&node).is_some_and(|it| !it.has_bad_disk && !it.is_full)
                && !self.observed.refused.contains(&(id, node))
        };
        let voters = self.followed_voters()?.iter();
        let voters: NodeSet =
            voters.filter(|it| leader.voters.contains(*it) || can_join(*it)).collect();
        Some(if voters.is_empty() {
            leader.goal.clone()
        } else {
            Goal { voters, ..Goal::default() }
        })
    }

    /// Records a target, then moves the members there, and then the leader.
    fn converge(
        &mut self,
        id: GroupId,
        record: &Group,
        node: NodeId,
        leader: &Replica,
    ) -> Option<Wait> {
        let planned = record.target.as_ref().unwrap_or(&leader.goal);
        let (target, obstacle) = self.choose(id, record, leader, planned);
        let is_there = target == leader.goal && target == *planned;
        if self.intent.settings().is_paused && (!is_there || record.next_leader.is_some()) {
            return Some(Wait::Paused);
        }
        if target != *planned {
            return self.record(id, Group { target: Some(target), ..record.clone() });
        }
        // The target ends when this configuration commits. A change planned on it would stay valid.
        if !record.is_pbft && leader.is_changing && leader.voters == leader.goal.voters {
            return Some(Wait::Moving);
        }
        // One member's approval already shows as a PBFT group's goal.
        if !is_there || (record.target.is_some() && (record.is_pbft || !leader.is_changing)) {
            let goal = R::next_goal(leader, &target);
            if !R::keeps_quorum(self.observed, id, leader, &goal) {
                return Some(Wait::NoQuorum);
            }
            self.act(node, (id, leader.incarnation), Operation::Change { on: leader.index, goal });
            return Some(if record.is_pbft { Wait::Approval } else { Wait::Moving });
        }
        if leader.is_changing {
            return Some(Wait::Moving);
        }
        let Some(to) = record.next_leader else { return obstacle };
        if self.observed.runs(id, leader.incarnation, to) {
            self.act(node, (id, leader.incarnation), Operation::Lead(to));
        }
        Some(Wait::Transferring)
    }

    /// The members that the group should move to, and why they fall short of the intent.
    fn choose(
        &mut self,
        id: GroupId,
        record: &Group,
        leader: &Replica,
        planned: &Goal,
    ) -> (Goal, Option<Wait>) {
        if record.service == CATALOG
            && let Some(goal) = self.mirror(id, leader)
        {
            return (goal, None);
        }
        let (intent, observed) = (self.intent, self.observed);
        let has_died = |node| {
            let is_recorded = intent.nodes().get(&node).is_some_and(|it| it.is_dead);
            is_recorded && observed.presence(node) == Presence::Down
        };
        let is_dead = |node| !record.is_pinned && has_died(node);
        // A restored catalog has no target for the moves that it began.
        let is_move =
            !record.is_pbft && leader.voters.iter().any(|it| !planned.voters.contains(it));
        let cannot_join = |node| {
            let has_failed = observed.presence(node) == Presence::Down
                || observed.refused.contains(&(id, node))
                || observed.nodes().get(&node).is_some_and(|it| it.has_bad_disk);
            // Data may have grown while the move was queued.
            let no_longer_fits = || {
                record.is_listed()
                    && !leader.goal.voters.contains(node)
                    && self.planner.is_overcommitted(node)
            };
            // An operator may add a member before starting it.
            intent.is_leaving(node)
                || is_dead(node)
                || (is_move && has_died(node))
                || (record.target.is_some() && (has_failed || no_longer_fits()))
        };
        let mut goal = planned.clone();
        // The count may have been raised since the target was recorded.
        let is_too_small = record.target.is_some()
            && !record.is_pinned
            && goal.voters.len() < record.replicas.min(leader.voters.len());
        if is_too_small
            || goal.voters.iter().any(|it| !leader.voters.contains(it) && cannot_join(it))
        {
            goal.voters = leader.voters.clone();
        } else if leader.is_changing && record.target.is_none() {
            return (goal, None);
        }
        let stays = |it: &NodeId| !intent.is_leaving(*it) && !goal.voters.contains(*it);
        goal.learners = goal.learners.iter().filter(stays).collect();

        // A joint configuration lists more voters than the group should keep.
        let pinned = if goal.voters == planned.voters { &goal } else { &record.members };
        let count = if record.is_pinned { pinned.voters.len() } else { record.replicas.max(1) };
        let (mut draft, mut obstacle) = (self.planner.draft(id, record, goal), None);
        let unfitness = |it| (intent.is_leaving(it), !observed.runs(id, leader.incarnation, it));
        self.planner.shrink(&mut draft, count, unfitness);
        for node in draft.goal.voters.clone().iter() {
            obstacle = obstacle.or(match (intent.is_leaving(node), is_dead(node)) {
                (false, false) => None,
                (false, true) if record.is_pbft => Some(Wait::Approval),
                (false, true) if !self.may_repair => Some(Wait::TooManyDown),
                _ => (!self.planner.evacuate(&mut draft, node)).then_some(Wait::NoNode),
            });
        }
        if draft.goal.voters.len() < count && !self.may_repair {
            obstacle = Some(Wait::TooManyDown);
        } else if !self.planner.grow(&mut draft, count) {
            obstacle = Some(Wait::NoNode);
        }
        (draft.goal, obstacle)
    }
}
