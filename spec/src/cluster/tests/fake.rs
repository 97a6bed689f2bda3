//! A cluster with a virtual clock. Each group commits one configuration per tick.

use super::{id, set};
use crate::{
    GroupId, NodeId, Term,
    cluster::{
        Action, Controller, DiskSpace, Intent, NewGroups, NodeReport, Operation, Production,
        Record, Refusal, Replica, Request, Rules, Wait, decide,
    },
    raft::{Config, NodeSet, Part},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    vec::Vec,
};

pub(super) const TICK_MS: u64 = 250;
pub(super) const REPLACE_AFTER_MS: u64 = 60_000;
const RESERVE_BYTES: u64 = 64;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Raft {
    /// What all its replicas report.
    pub(super) common: Replica,
    pub(super) config: Config,
    pub(super) leader: Option<NodeId>,
    pub(super) hosts: BTreeSet<NodeId>,
}

impl Raft {
    fn replica(&self, node: NodeId) -> Option<Replica> {
        self.hosts.contains(&node).then(|| Replica {
            leads: self.leader == Some(node),
            voters: self.config.voters().collect(),
            goal: self.config.goal(),
            is_changing: self.config.is_changing(),
            ..self.common.clone()
        })
    }

    fn append(&mut self, config: Config) {
        (self.config, self.common.index) = (config, self.common.index.plus(1));
    }

    fn tick(&mut self, down: &NodeSet, declining: &NodeSet) {
        let runs = |it| self.hosts.contains(&it) && !down.contains(it);
        let mut candidates = self.leader.into_iter().chain(self.config.voters());
        let leader = candidates.find(|it| runs(*it) && self.config.is_voter(*it));
        drop(candidates);
        self.leader = leader.filter(|_| self.config.is_quorum(runs));
        if self.leader.is_none() {
            return;
        }
        if let Some(next) = self.config.next(runs) {
            self.append(next);
        }
        self.common.term = Term(1);
        self.hosts.retain(|it| down.contains(*it) || self.config.part(*it).is_some());
        self.hosts.extend(
            self.config.members().filter(|it| !down.contains(*it) && !declining.contains(*it)),
        );
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Fake {
    pub(super) now: u64,
    pub(super) intent: Intent,
    pub(super) controller: Controller,
    pub(super) groups: BTreeMap<GroupId, Raft>,
    pub(super) nodes: NodeSet,
    pub(super) down: NodeSet,
    /// They ignore invitations.
    pub(super) declining: NodeSet,
    pub(super) forgotten: BTreeSet<(NodeId, NodeId)>,
    /// The bytes that a node would have free without replicas, if it reports its space.
    pub(super) disks: BTreeMap<NodeId, u64>,
    /// Free space does not follow the replicas, as before a compaction.
    pub(super) is_space_fixed: bool,
    /// All that the controller has sent, and how many records were committed.
    pub(super) sent: Vec<Action>,
    pub(super) records: usize,
}

pub(super) fn new_groups(first: i32, last: i32) -> NewGroups {
    NewGroups {
        first: id(first),
        last: id(last),
        generation: 1,
        replicas: 3,
        ..NewGroups::default()
    }
}

pub(super) fn resize(first: i32, last: i32, replicas: usize) -> Request {
    let (first, last, replicas) = (id(first), id(last), Some(replicas));
    Request::SetGroups { first, last, replicas, is_pinned: None, is_public: None }
}

pub(super) fn remove_node(node: u32, successor: Option<u32>) -> Request {
    Request::RemoveNode { node: NodeId(node), successor: successor.map(NodeId) }
}

pub(super) const fn pause(is_paused: bool) -> Request {
    Request::Set { is_paused: Some(is_paused), replace_after_ms: None, moves: None }
}

impl Fake {
    /// An idle cluster whose groups have three replicas each.
    pub(super) fn new(nodes: u32, groups: i32) -> Self {
        let mut fake = Self { nodes: set(1..=nodes), ..Self::default() };
        fake.restart_controller();
        fake.tick();
        fake.request(&Request::AddGroups(new_groups(1, groups)));
        fake.run(15_000);
        assert_eq!(fake.waits(), []);
        Self { sent: Vec::new(), records: 0, ..fake }
    }

    pub(super) fn restart_controller(&mut self) {
        self.controller = Controller::of_catalog(REPLACE_AFTER_MS);
    }

    pub(super) fn decide(&mut self, request: &Request) -> Result<Vec<Record>, Refusal> {
        self.poll();
        decide(&self.intent, self.controller.observed(), request)
    }

    pub(super) fn request(&mut self, request: &Request) {
        let records = self.decide(request).unwrap();
        self.commit(records);
    }

    pub(super) fn commit(&mut self, records: Vec<Record>) {
        self.records += records.len();
        self.controller.recording(&self.intent, &records);
        self.intent.extend(records);
    }

    pub(super) fn set_free(&mut self, node: u32, bytes: u64) {
        let used = self.used(NodeId(node));
        self.disks.insert(NodeId(node), bytes + used);
    }

    fn used(&self, node: NodeId) -> u64 {
        let hosted = self.groups.values().filter(|it| it.hosts.contains(&node));
        if self.is_space_fixed { 0 } else { hosted.map(|it| it.common.bytes).sum() }
    }

    /// Reports only the replicas that have changed, as nodes do.
    fn poll(&mut self) {
        for node in self.nodes.iter() {
            if self.down.contains(node) {
                self.controller.set_node(node, None);
                continue;
            }
            let peers = || {
                self.nodes.iter().filter(|it| *it != node && !self.forgotten.contains(&(node, *it)))
            };
            let free = self.disks.get(&node).map(|it| it - self.used(node));
            let report = NodeReport {
                space: free.map(|it| DiskSpace::new(it, RESERVE_BYTES)),
                peers: peers().map(|it| (it, format!("node{it}:1"))).collect(),
                connected: peers().filter(|it| !self.down.contains(*it)).collect(),
                ..NodeReport::default()
            };
            self.controller.set_node(node, Some(report));
            for (&id, group) in &self.groups {
                let replica = group.replica(node);
                if self.controller.observed().replica(id, node) != replica.as_ref() {
                    self.controller.set_replica(id, node, replica);
                }
            }
        }
    }

    /// Steps the controller until it has nothing to record, and returns its actions.
    pub(super) fn plan(&mut self) -> Vec<Action> {
        self.poll();
        let mut actions = Vec::new();
        for _ in 0..20 {
            let plan = self.controller.step(self.now, &self.intent);
            actions.extend(plan.actions);
            self.forgotten.extend(plan.forget);
            if plan.records.is_empty() {
                self.sent.extend_from_slice(&actions);
                return actions;
            }
            self.commit(plan.records);
        }
        panic!("the records do not settle: {:?}", self.controller.tasks());
    }

    /// Whether the node accepts the action, with `copy` as its copy of the catalog.
    pub(super) fn deliver(&mut self, copy: &Intent, action: &Action) -> bool {
        let record = &copy.groups()[&action.group];
        let group = self.groups.entry(action.group).or_insert_with(|| {
            let founders = Vec::from_iter(record.members.voters.iter().map(|it| (it, Part::Voter)));
            let (generation, incarnation) = (record.generation, record.incarnation);
            let common = Replica { generation, incarnation, ..Replica::default() };
            Raft {
                common,
                config: founders.try_into().unwrap(),
                leader: None,
                hosts: BTreeSet::new(),
            }
        });
        if !Production::accepts(Some(record), group.replica(action.node).as_ref(), action) {
            return false;
        }
        match &action.operation {
            Operation::Create => _ = group.hosts.insert(action.node),
            Operation::Delete => _ = group.hosts.remove(&action.node),
            Operation::Change { .. } if group.config.is_joint() => return false,
            Operation::Change { goal, .. } => group.append(group.config.towards(goal).unwrap()),
            Operation::Lead(to) => group.leader = Some(*to),
            Operation::Campaign => {}
        }
        true
    }

    pub(super) fn tick(&mut self) {
        self.tick_after(TICK_MS);
    }

    pub(super) fn tick_after(&mut self, ms: u64) {
        self.now += ms;
        self.groups.values_mut().for_each(|it| it.tick(&self.down, &self.declining));
        for action in self.plan() {
            self.deliver(&self.intent.clone(), &action);
        }
    }

    pub(super) fn run(&mut self, ms: u64) {
        (0..ms / TICK_MS).for_each(|_| self.tick());
    }

    /// The different things that groups wait for.
    pub(super) fn waits(&self) -> Vec<Wait> {
        Vec::from_iter(BTreeSet::from_iter(self.controller.tasks().values().map(|it| it.wait)))
    }

    pub(super) fn voters(&self, group: i32) -> NodeSet {
        self.groups[&id(group)].config.voters().collect()
    }

    /// In how many groups each node votes.
    pub(super) fn loads(&self) -> Vec<usize> {
        let load = |node| self.groups.values().filter(|it| it.config.is_voter(node)).count();
        self.nodes.iter().map(load).collect()
    }
}
