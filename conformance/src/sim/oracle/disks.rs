//! What each disk holds of one Raft group now, and what it has lost.

use super::logs::{Log, Logs};
use roadstead_spec::{
    EntryId, NodeId,
    raft::{Config, HardState, Limits, Params},
};
use roadstead_store::{Recovered, Write, entry::openings, registry::Change};
use std::collections::BTreeMap;

/// A group's part of one disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::sim) struct Replica {
    pub(super) log: Log,
    hard: HardState,
}

#[derive(Debug)]
pub(in crate::sim) struct Disks {
    pub(super) logs: Logs,
    pub(super) replicas: BTreeMap<NodeId, Replica>,
    /// What disks held when they were lost.
    pub(super) lost: Vec<(NodeId, Replica)>,
    /// What the first start after a node's last loss has found.
    restored: BTreeMap<NodeId, Replica>,
}

impl Disks {
    pub(super) fn new(founders: &[NodeId]) -> Self {
        let params = Params::new(founders, Limits::default()).expect("the plan is valid");
        let (replicas, lost, restored) = Default::default();
        Self { logs: Logs::new(params.founders().clone()), replicas, lost, restored }
    }

    pub(super) fn of(&self, node: NodeId) -> Replica {
        self.replicas.get(&node).copied().unwrap_or_default()
    }

    /// What a write makes of a replica.
    pub(super) fn write(&mut self, it: &mut Replica, write: &Write) {
        let logs = &mut self.logs;
        match write {
            Write::Persist { hard, truncate_from, append } => {
                let kept = truncate_from.map_or(it.log, |from| logs.prefix(it.log, from.prev()));
                let entries = append.iter().flat_map(|append| &append.entries);
                let openings =
                    Vec::from_iter(append.iter().flat_map(|it| openings(it.first, &it.entries)));
                it.log = entries.fold(kept, |log, entry| logs.append(log, entry, &openings));
                it.hard = hard.unwrap_or(it.hard);
            }
            Write::Install { hard, keep_suffix: true, .. } => it.hard = *hard,
            Write::Install { hard, at, history, .. } => {
                *it = Replica { log: logs.locate(*at, history), hard: *hard };
            }
            Write::Registry(Change::Join { hard, .. }) => {
                *it = Replica { log: Log::default(), hard: *hard };
            }
            Write::Registry(Change::Reset { .. }) => {
                *it = Replica { log: Log::default(), hard: HardState::default().forgotten() };
            }
            Write::Registry(Change::Forgot { .. }) => it.hard = it.hard.forgotten(),
            _ => {}
        }
    }

    pub(super) fn sync(&mut self, node: NodeId, replica: Replica) {
        self.logs.sync(node, replica.log);
        self.replicas.insert(node, replica);
    }

    /// A node starts, and finds this on its disk.
    pub(super) fn start(&mut self, node: NodeId, found: Option<&Recovered>) {
        let replica = found.map_or_else(Replica::default, |it| {
            let term = it.runs.last().map_or(it.base.term, |run| run.term);
            let log = self.logs.locate(EntryId { term, index: it.last }, &it.history);
            Replica { log, hard: it.hard }
        });
        self.sync(node, replica);
        self.restored.entry(node).or_insert(replica);
    }

    pub(super) fn lose(&mut self, node: NodeId) {
        self.lost.extend(self.replicas.remove(&node).map(|it| (node, it)));
        self.restored.remove(&node);
    }

    /// The log that a node went back to, if that cost it an entry, a term or a vote.
    pub(super) fn rollback(&self, node: NodeId) -> Option<Log> {
        let restored = self.restored.get(&node)?;
        self.lost.iter().any(|(of, it)| *of == node && it != restored).then_some(restored.log)
    }

    /// Whether the only disk that ever held an entry was lost.
    pub(super) fn lost_only_copy(&self, entry: Log) -> bool {
        self.logs.holders(entry).count() == 1
            && self.lost.iter().any(|(_, it)| self.logs.contains(it.log, entry))
    }

    /// Whether two disks hold logs of which neither is a prefix of the other.
    pub(super) fn hold_two_histories(&self) -> bool {
        let logs = || self.replicas.values().map(|it| it.log);
        let contains = |log, entry| self.logs.contains(log, entry);
        logs().any(|one| logs().any(|other| !contains(one, other) && !contains(other, one)))
    }

    /// Whether a disk is fenced, or is still empty after a loss.
    fn must_recover(&self, node: NodeId) -> bool {
        let (it, was_lost) = (self.of(node), self.lost.iter().any(|(of, _)| *of == node));
        it.hard.held == HardState::UNKNOWN || (was_lost && it == Replica::default())
    }

    fn last(&self, node: NodeId) -> EntryId {
        self.logs.id(self.of(node).log)
    }

    /// Whether only a lost disk held a node's removal. It may have been told, and then never campaigns.
    fn missed_its_removal(&self, node: NodeId) -> bool {
        self.lost.iter().any(|(_, it)| {
            self.replicas.keys().all(|id| self.last(*id) < self.logs.id(it.log))
                && self.logs.config(it.log).part(node).is_none()
        })
    }

    /// Whether the disks of the `available` nodes, out of so many, leave the group to an operator.
    pub(in crate::sim) fn need_operator(&self, available: &[NodeId], nodes: usize) -> bool {
        let has_lost = |id| self.lost.iter().any(|(of, _)| *of == id);
        let is_behind = |id| self.last(id) < self.of(id).hard.held;
        let is_damaged = |id: &NodeId| self.must_recover(*id) || (has_lost(*id) && is_behind(*id));
        (available.len() < nodes || available.iter().any(is_damaged))
            && self.electable(available, nodes).is_none()
    }

    /// The configuration of the newest log that the `available` nodes can elect (Raft paper §5.4.1).
    fn electable(&self, available: &[NodeId], nodes: usize) -> Option<&Config> {
        let responds = |id: &&NodeId| {
            self.last(**id) > EntryId::default() && self.last(**id) >= self.of(**id).hard.held
        };
        // A member recovers without a leader if all others respond, and then demands the newest log.
        let can_recover = available.iter().filter(responds).count() + 1 == nodes;
        let newest = available.iter().map(|id| self.last(*id)).max()?;
        let config = |node| self.logs.config(self.of(node).log);
        // Nobody knows what the only voter has done.
        let was_alone = |id| {
            let only = |config: &Config| config.voters().eq([id]);
            let is_in = |it: &Config| only(it) || (it.is_joint() && only(&it.in_the_end()));
            available.iter().any(|other| *other != id && is_in(config(*other)))
        };
        let demands = |id| match self.must_recover(id) {
            true if can_recover && !was_alone(id) => newest,
            true => HardState::UNKNOWN,
            // A member that has rejoined votes as if it had its former log.
            false => self.last(id).max(self.of(id).hard.held),
        };
        let wins = |&&candidate: &&NodeId| {
            let votes = |id| available.contains(&id) && demands(id) <= self.last(candidate);
            let (config, is_intact) = (config(candidate), !self.must_recover(candidate));
            is_intact
                && !self.missed_its_removal(candidate)
                && config.is_voter(candidate)
                && votes(candidate)
                && config.is_quorum(votes)
        };
        available.iter().filter(wins).max_by_key(|it| self.last(**it)).map(|it| config(*it))
    }
}
