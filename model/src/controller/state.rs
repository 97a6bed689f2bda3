//! The catalog, its controllers and the nodes' agents, with the safety checks of their steps.

use super::{
    Budget, Decisions, Reach,
    cluster::{Cluster, GROUPS, NODES, Raft, position, remove, zone},
};
use crate::{Seen, model::plain_fingerprint, violation::holds};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Action, Group, GroupState, Intent, Observed, Operation, Record, Request, decide},
    invariants::Broken,
    raft::NodeSet,
};
use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

/// The catalog at some moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Version {
    /// Counts restores.
    pub(super) lineage: u8,
    pub(super) intent: Arc<Intent>,
    /// Of `intent`, which most states share.
    fingerprint: u64,
}

impl Hash for Version {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.lineage, self.fingerprint).hash(hasher);
    }
}

impl Version {
    pub(super) fn extend(&mut self, records: Vec<Record>) {
        Arc::make_mut(&mut self.intent).extend(records);
        self.fingerprint = plain_fingerprint(&self.intent);
    }

    pub(super) fn group(&self, id: GroupId) -> Option<&Group> {
        self.intent.groups().get(&id)
    }
}

/// An action on its way to a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Message {
    pub(super) action: Action,
    from: Version,
    /// For invariants: the nodes that its sender saw running.
    up: NodeSet,
}

impl Message {
    pub(super) fn new(action: Action, from: &Version, observed: &Observed) -> Self {
        Self { action, from: from.clone(), up: observed.nodes().keys().copied().collect() }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    #[default]
    Faults,
    Liveness,
    Done,
}

/// A node's copy of the catalog is not stored. It is as old as the protocol allows, which is the
/// version that a message was planned on, unless the node was wiped and has had to fetch a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) phase: Phase,
    pub(super) budget: Budget,
    /// How many of the operator's requests have been made.
    pub(super) requests: usize,
    pub(super) cluster: Cluster,
    pub(super) catalog: Version,
    pub(super) backup: Option<Version>,
    /// What the deposed controller believes.
    pub(super) deposed: Option<Version>,
    /// It can arrive at any time, and any number of times.
    pub(super) delayed: Option<Message>,
    /// The nodes whose reports are stale, and the cluster that those describe.
    pub(super) stale: Option<(NodeSet, Arc<Cluster>)>,
    pub(super) is_wiped: [bool; 4],
    /// For invariants: the replica counts that the operator has asked for. A restored catalog
    /// takes its predecessor's changes for an operator's, so its own counts apply.
    pub(super) counts: [Option<usize>; 2],
}

impl State {
    pub(super) fn observe(&self) -> Observed {
        let mut observed = Observed::default();
        for node in NODES {
            let stale = self.stale.as_ref().filter(|it| it.0.contains(node));
            stale.map_or(&self.cluster, |it| &it.1).report(node, &mut observed);
        }
        observed
    }

    /// A refused request changes nothing.
    pub(super) fn request(&mut self, request: &Request) -> Result<(), Broken> {
        let records = decide(&self.catalog.intent, &self.observe(), request).unwrap_or_default();
        for record in &records {
            let Record::Group(id, group) = record else { continue };
            let count = &mut self.counts[usize::from(*id == GROUPS[1])];
            match request {
                Request::AddGroups(_) if self.cluster.find(group.incarnation).is_none() => {
                    *count = Some(group.replicas);
                    self.cluster.groups.push(Raft::new(*id, group));
                }
                Request::SetGroups { replicas, .. } if self.catalog.lineage == 0 => {
                    *count = *replicas
                }
                Request::RemoveGroups { .. } => {
                    self.cluster.groups.iter_mut().for_each(|it| it.is_removed |= it.id == *id);
                }
                _ => {}
            }
        }
        self.commit(records)
    }

    pub(super) fn commit(&mut self, records: Vec<Record>) -> Result<(), Broken> {
        for record in &records {
            let Record::Group(id, group) = record else { continue };
            let at = self.cluster.find(group.incarnation).expect("an operator has added it");
            let raft = &mut self.cluster.groups[at];
            raft.has_served |= raft.has_elected && group.state == GroupState::Serving;
            let returns = raft.is_removed && group.is_listed() && self.catalog.lineage == 0;
            holds("I-P5", !returns, || format!("group {id} is listed again"))?;
        }
        self.catalog.extend(records);
        Ok(())
    }

    pub(super) fn restore(&mut self) {
        let backup = self.backup.take().expect("a restore follows a backup");
        self.catalog = Version { lineage: self.catalog.lineage + 1, ..backup };
        self.catalog.extend(self.catalog.intent.restored());
        // Its controller polls all nodes before its first step.
        (self.stale, self.counts) = (None, [None; 2]);
    }

    pub(super) fn wipe(&mut self, node: NodeId) {
        self.is_wiped[position(node)] = true;
        for group in &mut self.cluster.groups {
            for set in [&mut group.hosts, &mut group.left, &mut group.deleted] {
                remove(set, node);
            }
        }
    }

    /// Checks the voters that the controller has chosen against the true zones.
    pub(super) fn check_zones(&self, records: &[Record], seen: &mut Seen) -> Result<(), Broken> {
        for record in records.iter().filter(|_| self.stale.is_none()) {
            let Record::Group(id, Group { target: Some(target), .. }) = record else { continue };
            let is_free = |node: &NodeId| {
                self.cluster.reports(*node)
                    && !self.catalog.intent.is_leaving(*node)
                    && self.cluster.hosted(*id, *node).is_none()
                    && self.catalog.group(*id).is_some_and(|it| !it.involves(*node))
            };
            let sharing = |node| target.voters.iter().filter(|it| zone(*it) == zone(node)).count();
            let has_free_zone = NODES.into_iter().filter(is_free).any(|it| sharing(it) == 0);
            for node in target.voters.iter().filter(is_free) {
                let has_silent = target.voters.iter().any(|it| !self.cluster.reports(it));
                seen.note_if(Reach::BesideSilent as usize, has_silent);
                holds("I-P7", sharing(node) == 1 || !has_free_zone, || {
                    format!("group {id} gets a second voter in zone {}", zone(node))
                })?;
            }
        }
        Ok(())
    }

    /// The node checks an action and executes it, in one step.
    pub(super) fn deliver(
        &mut self,
        decisions: Decisions,
        message: &Message,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        let Action { node, group: id, incarnation, .. } = message.action;
        let copy = if self.is_wiped[position(node)] { &self.catalog } else { &message.from };
        if !self.cluster.reports(node) || copy.lineage > message.from.lineage {
            return Ok(());
        }
        let hosted = self.cluster.hosted(id, node);
        let replica = hosted.map(|at| self.cluster.groups[at].replica(node));
        if !(decisions.accepts)(copy.group(id), replica.as_ref(), &message.action) {
            seen.note(Reach::Refused as usize);
            return Ok(());
        }
        let at = hosted.or(self.cluster.find(incarnation)).expect("an operator has added it");
        let group = &mut self.cluster.groups[at];
        match &message.action.operation {
            Operation::Create if !group.left.contains(node) && !group.deleted.contains(node) => {
                let is_buried =
                    copy.group(id).is_some_and(|it| it.tombstones.contains(&incarnation));
                holds("I-P5", !is_buried, || format!("N{node} creates the deleted group {id}"))?;
                let is_lost = group.has_served && group.hosts.is_empty() && !group.is_removed;
                let can_serve = group.config.is_quorum(|it| it == node);
                holds("I-P4", !(is_lost && can_serve), || {
                    format!("N{node} founds group {id} again, empty")
                })?;
                seen.note_if(Reach::LateFounder as usize, group.has_served);
                group.hosts.insert(node);
            }
            Operation::Delete => {
                holds("I-P3", group.is_removed, || {
                    format!("N{node} deletes group {id}, which nobody has removed")
                })?;
                seen.note(Reach::Deleted as usize);
                remove(&mut group.hosts, node);
                group.deleted.insert(node);
            }
            Operation::Change { on, goal } => {
                let before = group.clone();
                if group.change(goal) {
                    holds(
                        "I-P6",
                        (incarnation, *on) == (before.incarnation, before.index),
                        || format!("group {id} starts an outdated change"),
                    )?;
                    check_change(message, &before, group, seen)?;
                }
            }
            Operation::Lead(to) if group.config.is_voter(*to) => group.leader = Some(*to),
            _ => {}
        }
        self.cluster.check_leaders();
        Ok(())
    }
}

fn check_change(message: &Message, old: &Raft, new: &Raft, seen: &mut Seen) -> Result<(), Broken> {
    let (id, end, is_up) = (old.id, new.config.in_the_end(), |it| message.up.contains(it));
    seen.note_if(Reach::Repair as usize, !old.config.voters().all(is_up));
    seen.note_if(Reach::Redirected as usize, old.config.is_changing());
    holds("I-P1", new.config.is_quorum(is_up) && end.is_quorum(is_up), || {
        format!("group {id} moves to {end}, of which too few run")
    })?;
    let planned = message.from.group(id).map_or(0, |it| it.replicas);
    let (had, has) = (old.config.voters().count(), end.voters().count());
    holds("I-P2", has >= had.min(planned), || format!("group {id} goes from {had} voters to {has}"))
}
