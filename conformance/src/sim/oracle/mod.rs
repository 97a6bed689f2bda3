//! Judges responses by the simulated disks and links, and excuses single operations.
//!
//! A node that loses data without knowing it can break Raft, and no implementation can prevent that
//! while it reaches no [witness](witnesses). Such a moment *exposes* the groups in which it has lost
//! something. Even then only operations that are missing from the final log, or reads that missed a
//! write, are taken out of the history, and only if the restored disk lacks their entry. PBFT must
//! tolerate such a node, so its groups have no excuse.

mod disks;
mod logs;
pub(super) mod witnesses;

use super::{
    clients::Served,
    cluster::Cluster,
    plan::Plan,
    tally::{Check, Excuse, Tally},
};
use disks::{Disks, Replica};
use logs::Log;
use roadstead_spec::{EntryId, GroupId, NodeId};
use roadstead_store::{OpenedGroup, Submission, Write, registry::Change};
use std::collections::BTreeMap;

/// A node could take part on a rolled-back disk.
#[derive(Clone, Copy, Debug)]
struct Exposure {
    /// What it still had, and so protected with its vote.
    kept: Log,
    /// How many responses the group had given by then.
    responses: usize,
    /// The log on which all disks agreed afterwards. Later entries are safe from it.
    healed: Option<Log>,
}

/// What is known of one Raft group.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) disks: Disks,
    exposures: Vec<Exposure>,
    responses: Vec<(Served, Log)>,
}

/// A response that the final log contradicts.
pub(super) type Casualty = (Served, Option<Excuse>);

impl Group {
    pub(super) fn has_rollback(&self, node: NodeId) -> bool {
        self.disks.rollback(node).is_some()
    }

    pub(super) fn is_exposed(&self) -> bool {
        self.exposures.iter().any(|it| it.healed.is_none())
    }

    pub(super) fn is_forked(&self) -> bool {
        self.is_exposed() && self.disks.hold_two_histories()
    }

    fn expose(&mut self, node: NodeId) {
        if let Some(kept) = self.disks.rollback(node)
            && self.exposures.iter().all(|it| it.kept != kept || it.healed.is_some())
        {
            self.exposures.push(Exposure { kept, responses: self.responses.len(), healed: None });
        }
    }

    /// Ends the exposures if the disks of all nodes follow one leader. Returns whether it did.
    fn heal(&mut self, nodes: u32) -> bool {
        let logs = (1..=nodes).map(|id| self.disks.of(NodeId(id)).log);
        let Some(log) = self.disks.logs.converged(logs) else { return false };
        self.exposures.iter_mut().for_each(|it| it.healed = it.healed.or(Some(log)));
        true
    }

    /// Whether one log holds the entries that two nodes mean.
    pub(super) fn are_in_one_log(&self, named: [(NodeId, EntryId); 2]) -> bool {
        let [Some(one), Some(other)] = named.map(|(node, id)| self.resolve(node, id)) else {
            return false;
        };
        self.disks.logs.contains(one, other) || self.disks.logs.contains(other, one)
    }

    /// The entry that a node means by this id.
    fn resolve(&self, node: NodeId, id: EntryId) -> Option<Log> {
        let Disks { logs, replicas, .. } = &self.disks;
        logs.find(id).max_by_key(|entry| {
            let has = |it: &Replica| logs.contains(it.log, *entry);
            (has(&self.disks.of(node)), replicas.values().filter(|it| has(it)).count())
        })
    }

    /// Why an entry may have vanished by the time of response number `at`.
    fn excuse(&self, entry: Log, at: usize) -> Option<Excuse> {
        let logs = &self.disks.logs;
        let lacks = |it: &Exposure| {
            let is_later = it.healed.is_some_and(|log| log != entry && logs.contains(entry, log));
            it.responses <= at && !logs.contains(it.kept, entry) && !is_later
        };
        (self.disks.lost_only_copy(entry).then_some(Excuse::OnlyCopy))
            .or_else(|| self.exposures.iter().any(lacks).then_some(Excuse::Unwitnessed))
    }

    /// Why an entry that a node has named may have vanished by now.
    pub(super) fn may_vanish(&self, node: NodeId, id: EntryId) -> Option<Excuse> {
        self.excuse(self.resolve(node, id)?, usize::MAX)
    }

    /// Why a node that has lost nothing may have to give up its log.
    pub(super) fn may_yield(&self, node: NodeId) -> Option<Excuse> {
        self.excuse(self.disks.of(node).log, usize::MAX)
    }

    /// Notes a response, and checks I-R6.
    fn respond(&mut self, served: Served, tally: &mut Tally) -> Result<(), String> {
        tally.decide(Check::Durability, 1);
        let (at, logs) = (served.placed.at, &self.disks.logs);
        let entry = self.resolve(served.node, at);
        self.responses.extend(entry.map(|entry| (served, entry)));
        if entry.is_some_and(|it| logs.reached_quorum(it)) {
            return Ok(());
        }
        let holders = Vec::from_iter(entry.into_iter().flat_map(|it| logs.holders(it)));
        Err(format!("I-R6 is violated: a response names {at}, which only {holders:?} have synced"))
    }

    /// The responses that the final log contradicts. A group that `waits` has not chosen that log
    /// yet, and an operator may still find a lost disk.
    pub(super) fn casualties(&self, waits: bool, tally: &mut Tally) -> Vec<Casualty> {
        tally.decide(Check::Survival, self.responses.len() as u64);
        let lost = self.disks.lost.iter().filter(|_| waits).map(|(_, it)| it);
        let all = self.disks.replicas.values().chain(lost).map(|it| self.contradicted_by(it.log));
        all.min_by_key(|it| (it.iter().filter(|(_, excuse)| excuse.is_none()).count(), it.len()))
            .unwrap_or_default()
    }

    fn contradicted_by(&self, log: Log) -> Vec<Casualty> {
        let (mut casualties, mut newest) = (Vec::new(), Vec::<(Served, Log)>::new());
        for (number, &(served, entry)) in self.responses.iter().enumerate() {
            let (own, unaware) = (served.placed, served.is_unaware.then_some(Excuse::Unaware));
            let before = newest.iter().rfind(|(it, _)| it.placed.answer < own.call);
            if !self.disks.logs.contains(log, entry) {
                casualties.push((served, unaware.or_else(|| self.excuse(entry, usize::MAX))));
            } else if let Some((_, missed)) = before.filter(|it| it.0.placed.at > own.at) {
                casualties.push((served, unaware.or_else(|| self.excuse(*missed, number))));
            } else if newest.last().is_none_or(|(it, _)| it.placed.at < own.at) {
                newest.push((served, entry));
            }
        }
        casualties
    }
}

/// All Raft groups.
#[derive(Debug)]
pub(super) struct Oracle(BTreeMap<GroupId, Group>);

/// What a disk will hold after a round.
pub(super) struct Written(NodeId, BTreeMap<GroupId, Replica>);

impl Oracle {
    pub(super) fn new(plan: &Plan) -> Self {
        let group = |id: &GroupId| {
            let disks = Disks::new(&plan.founders_of(*id));
            (*id, Group { disks, exposures: Vec::new(), responses: Vec::new() })
        };
        Self(plan.groups.iter().filter(|it| !plan.pbft_groups.contains(it)).map(group).collect())
    }

    pub(super) fn group(&self, id: GroupId) -> Option<&Group> {
        self.0.get(&id)
    }

    /// A disk begins a round. If the power fails, the next start shows what became of it.
    pub(super) fn write<'a>(
        &mut self,
        node: NodeId,
        round: impl Iterator<Item = (Option<GroupId>, &'a Submission)>,
    ) -> Written {
        let mut after = BTreeMap::new();
        for (group, Submission { write, .. }) in round {
            let is_fence = matches!(write, Write::Registry(Change::Forgot { .. }));
            for (&id, Group { disks, .. }) in &mut self.0 {
                if is_fence || group == Some(id) {
                    disks.write(after.entry(id).or_insert(disks.of(node)), write);
                }
            }
        }
        Written(node, after)
    }

    /// The round is durable.
    pub(super) fn sync(&mut self, Written(node, after): Written) {
        for (id, replica) in after {
            self.0.entry(id).and_modify(|it| it.disks.sync(node, replica));
        }
    }

    pub(super) fn start(&mut self, node: NodeId, found: &[OpenedGroup]) {
        for (id, group) in &mut self.0 {
            let found = found.iter().find(|it| it.record.group == *id);
            group.disks.start(node, found.and_then(|it| it.log.as_ref().ok()));
        }
    }

    pub(super) fn lose(&mut self, node: NodeId) {
        self.0.values_mut().for_each(|it| it.disks.lose(node));
    }
}

impl Cluster {
    /// Whether a node has lost something of a Raft group, and has not been told.
    pub(super) fn is_unaware_in(&self, node: NodeId, group: GroupId) -> bool {
        self.is_unaware(node) && self.oracle.group(group).is_some_and(|it| it.has_rollback(node))
    }

    /// Asks for an excuse for something that has happened, and counts it.
    pub(super) fn is_excused(
        &mut self,
        group: GroupId,
        ask: impl Fn(&Group) -> Option<Excuse>,
    ) -> bool {
        self.oracle.group(group).and_then(ask).inspect(|it| self.tally.excuse(*it)).is_some()
    }

    /// Checks what can be checked of a response at once.
    pub(super) fn judge_response(&mut self, served: Served) {
        let (Served { node, group, .. }, at) = (served, served.placed.at);
        if let Some(it) = self.oracle.0.get_mut(&group)
            && let Err(why) = it.respond(served, &mut self.tally)
        {
            self.evidence.owes(node, &format!("group {group}: {why}"));
        }
        let Some(floor) = served.floor else { return };
        self.tally.decide(Check::ReadFloor, (floor != EntryId::default()).into());
        if at.index < floor.index && !self.is_excused(group, |it| it.may_vanish(node, floor)) {
            let why = format!(
                "I-L6: node {node} has acknowledged entry {floor} of group {group}, but serves a \
                 later read as of entry {at}"
            );
            self.violated(None, why);
        }
    }
}

#[cfg(test)]
mod tests;
