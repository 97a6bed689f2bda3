//! The nodes and their Raft groups. A group has one log, of which only the configurations are kept.

use crate::violation::holds;
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    cluster::{DiskSpace, Group, NodeReport, Observed, Replica},
    invariants::Broken,
    raft::{Config, Goal, NodeSet, Part},
};
use serde::{Deserialize, Serialize};

pub(super) const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
pub(super) const GROUPS: [GroupId; 2] = [GroupId::new(1).unwrap(), GroupId::new(2).unwrap()];

/// The bytes of each replica, and each node's reserve, in searches that have disks.
const SIZE: u8 = 4;
const RESERVE: u8 = 4;

pub(super) const fn position(node: NodeId) -> usize {
    node.0 as usize - 1
}

pub(super) const fn zone(node: NodeId) -> &'static str {
    ["a", "b", "b", "c"][position(node)]
}

pub(super) fn remove(set: &mut NodeSet, node: NodeId) {
    *set = set.iter().filter(|it| *it != node).collect();
}

/// One incarnation of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Raft {
    pub(super) id: GroupId,
    pub(super) generation: u64,
    pub(super) incarnation: Incarnation,
    pub(super) config: Config,
    pub(super) index: Index,
    is_committed: bool,
    pub(super) leader: Option<NodeId>,
    pub(super) has_elected: bool,
    /// The nodes that have a replica.
    pub(super) hosts: NodeSet,
    /// The nodes that have left it. Only an invitation brings them back.
    pub(super) left: NodeSet,
    /// The nodes that have deleted it permanently.
    pub(super) deleted: NodeSet,
    /// For invariants: the catalog has recorded that it had a leader.
    pub(super) has_served: bool,
    /// For invariants: an operator has removed it.
    pub(super) is_removed: bool,
}

/// What a group does without a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Progress {
    Elect(NodeId),
    /// A member accepts an invitation, and catches up.
    Join(NodeId),
    /// Commits the configuration, and appends the next one if it can.
    Advance,
    /// A node learns that its removal is committed, and deletes its replica.
    Leave(NodeId),
}

impl Raft {
    pub(super) fn new(id: GroupId, record: &Group) -> Self {
        let founders = Vec::from_iter(record.members.voters.iter().map(|it| (it, Part::Voter)));
        Self {
            id,
            generation: record.generation,
            incarnation: record.incarnation,
            config: founders.try_into().expect("a group has founders"),
            index: Index(0),
            is_committed: true,
            leader: None,
            has_elected: false,
            hosts: NodeSet::new(),
            left: NodeSet::new(),
            deleted: NodeSet::new(),
            has_served: false,
            is_removed: false,
        }
    }

    pub(super) fn replica(&self, node: NodeId) -> Replica {
        let mut it = Replica::default();
        (it.generation, it.incarnation, it.index) = (self.generation, self.incarnation, self.index);
        (it.leads, it.term) = (self.leader == Some(node), Term(self.has_elected.into()));
        (it.voters, it.goal) = (self.config.voters().collect(), self.config.goal());
        it.is_changing = self.config.is_changing() || !self.is_committed;
        it
    }

    /// Starts a change, if Raft allows one now.
    pub(super) fn change(&mut self, goal: &Goal) -> bool {
        let may_change = self.leader.is_some() && self.is_committed && !self.config.is_joint();
        let first = self.config.towards(goal).ok().filter(|_| may_change);
        first.map(|it| self.append(it)).is_some()
    }

    fn append(&mut self, config: Config) {
        (self.config, self.index, self.is_committed) = (config, self.index.plus(1), false);
    }

    fn runs(&self, node: NodeId, down: &NodeSet) -> bool {
        self.hosts.contains(node) && !down.contains(node)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Cluster {
    pub(super) groups: Vec<Raft>,
    pub(super) down: NodeSet,
    /// They run, and do not answer the controllers.
    pub(super) silent: NodeSet,
    /// The capacity of each node. Without it, nodes report no sizes.
    pub(super) disks: Option<[u8; 4]>,
}

impl Cluster {
    pub(super) fn reports(&self, node: NodeId) -> bool {
        !self.down.contains(node) && !self.silent.contains(node)
    }

    pub(super) fn hosted(&self, id: GroupId, node: NodeId) -> Option<usize> {
        self.groups.iter().position(|it| it.id == id && it.hosts.contains(node))
    }

    pub(super) fn find(&self, incarnation: Incarnation) -> Option<usize> {
        self.groups.iter().position(|it| it.incarnation == incarnation)
    }

    fn free(&self, node: NodeId) -> Option<u8> {
        let replicas = self.groups.iter().filter(|it| it.hosts.contains(node)).count() as u8;
        Some(self.disks?[position(node)].saturating_sub(SIZE * replicas))
    }

    /// Whether another replica would leave a node the margin that balancing needs.
    pub(super) fn has_space(&self, node: NodeId) -> bool {
        self.free(node).is_none_or(|it| it >= SIZE + RESERVE + RESERVE / 2)
    }

    /// Only the controller adds replicas, and none grows.
    pub(super) fn check_disks(&self) -> Result<(), Broken> {
        NODES.into_iter().try_for_each(|node| {
            let keeps_reserve = self.free(node).is_none_or(|it| it >= RESERVE);
            holds("I-P12", keeps_reserve, || format!("N{node} has less than its reserve free"))
        })
    }

    /// Adds a node's report. There is no clock, so a node that is down may be declared dead at once.
    pub(super) fn report(&self, node: NodeId, observed: &mut Observed) {
        if !self.reports(node) {
            return observed.overdue.extend([node]);
        }
        let mut report = NodeReport::default();
        report.zone = Some(zone(node).to_owned());
        report.connected =
            NODES.into_iter().filter(|it| *it != node && !self.down.contains(*it)).collect();
        report.space = self.free(node).map(|it| DiskSpace::new(it.into(), RESERVE.into()));
        observed.set_node(node, Some(report));
        for group in self.groups.iter().filter(|it| it.hosts.contains(node)) {
            let mut replica = group.replica(node);
            replica.bytes = self.disks.map_or(0, |_| SIZE.into());
            observed.set_replica(group.id, node, Some(replica));
        }
    }

    /// What a group can do next. Its lowest running voter wins each election.
    pub(super) fn possible(&self, at: usize) -> Vec<Progress> {
        let group = &self.groups[at];
        let runs = |node| group.runs(node, &self.down);
        if group.leader.is_none() {
            let first = group.config.voters().find(|it| runs(*it));
            return Vec::from_iter(
                first.filter(|_| group.config.is_quorum(runs)).map(Progress::Elect),
            );
        }
        let mut all = Vec::new();
        for node in NODES.into_iter().filter(|it| !self.down.contains(*it)) {
            if group.config.part(node).is_none() {
                all.extend((group.is_committed && runs(node)).then_some(Progress::Leave(node)));
            } else if self.hosted(group.id, node).is_none() && !group.deleted.contains(node) {
                all.push(Progress::Join(node));
            }
        }
        if !group.is_committed || group.config.next(runs).is_some() {
            all.push(Progress::Advance);
        }
        all
    }

    pub(super) fn progress(&mut self, at: usize, progress: Progress) {
        let group = &mut self.groups[at];
        match progress {
            Progress::Elect(node) => (group.leader, group.has_elected) = (Some(node), true),
            Progress::Join(node) => _ = group.hosts.insert(node),
            Progress::Advance => match group.config.next(|it| group.runs(it, &self.down)) {
                Some(next) => group.append(next),
                None => group.is_committed = true,
            },
            Progress::Leave(node) => {
                remove(&mut group.hosts, node);
                group.left.insert(node);
            }
        }
        self.check_leaders();
    }

    /// A leader steps down without a quorum, or when its removal is committed.
    pub(super) fn check_leaders(&mut self) {
        for group in &mut self.groups {
            let runs = |node| group.runs(node, &self.down);
            let votes = |node| group.config.is_voter(node) || !group.is_committed;
            group.leader =
                group.leader.filter(|&it| runs(it) && votes(it) && group.config.is_quorum(runs));
        }
    }
}
