//! Merges what nodes say of themselves into one view of the cluster.

use super::problems::{self, Cause};
use roadstead_base::overview::{
    EventRow, GroupDetail, GroupRow, Health, NodeRow, NodeState, Overview, ReplicaRow,
};
use roadstead_config::Protocol;
use roadstead_node::{MemberReport, NodeReport};
use roadstead_rt::time::Instant;
use roadstead_shard::{Summary, Trouble};
use std::collections::{BTreeMap, BTreeSet};

/// Events of all nodes that are shown.
const EVENTS_MAX: usize = 100;
/// Groups for which a console waits a second between two surveys. That keeps its cost below 2 % of
/// a core on the node that it asks.
const GROUPS_PER_SECOND: f64 = 2_000.0;
const INTERVAL_SECONDS_MIN: f64 = 2.0;

/// One node in a survey.
pub(super) struct Heard {
    pub(super) id: u32,
    pub(super) addr: String,
    pub(super) state: NodeState,
    pub(super) reason: Option<String>,
    /// From an earlier survey unless the node is up.
    pub(super) said: Option<Said>,
}

pub(super) struct Said {
    pub(super) at: Instant,
    pub(super) node: NodeReport,
    pub(super) groups: Vec<Summary>,
}

impl Heard {
    pub(super) fn fresh(&self) -> Option<&Said> {
        self.said.as_ref().filter(|_| self.state == NodeState::Up)
    }
}

/// A node is not down just because the one that asks does not reach it.
pub(super) fn believe_other_links(nodes: &mut [Heard]) {
    let reached = nodes.iter().filter_map(Heard::fresh).flat_map(|it| &it.node.connected);
    let reached: BTreeSet<u32> = reached.copied().collect();
    for node in nodes.iter_mut().filter(|it| it.state == NodeState::Down) {
        if reached.contains(&node.id) {
            (node.state, node.reason) = (NodeState::Unknown, Some(problems::CUT_OFF.to_owned()));
        }
    }
}

pub(super) fn keep_earlier_answers(nodes: &mut [Heard], before: Vec<Heard>) {
    for Heard { id, said, .. } in before {
        if let Some(node) = nodes.iter_mut().find(|it| it.id == id && it.said.is_none()) {
            node.said = said;
        }
    }
}

/// What a node says, or has said, of its member of a group.
type Replica<'a> = (&'a Heard, &'a Summary);

fn replicas(nodes: &[Heard]) -> Vec<Replica<'_>> {
    let mut all = Vec::new();
    for node in nodes {
        all.extend(node.said.iter().flat_map(|said| &said.groups).map(|it| (node, it)));
    }
    // Stable, since that merges sorted runs in linear time.
    all.sort_by_key(|(_, it)| it.id);
    all
}

const fn protocol(member: &Summary) -> Protocol {
    if member.is_pbft { Protocol::Pbft } else { Protocol::Raft }
}

/// The copies of one id.
struct Group<'a> {
    nodes: &'a [Heard],
    copies: &'a [Replica<'a>],
    /// The one that knows most.
    newest: Replica<'a>,
}

impl<'a> Group<'a> {
    /// `None` if only a node that does not answer had it, and its other voters have it no more.
    fn of(nodes: &'a [Heard], copies: &'a [Replica<'a>]) -> Option<Self> {
        let newest = *copies.iter().max_by_key(|(node, it)| {
            let is_sound = it.trouble.is_none_or(Trouble::is_lag);
            let leads = it.leader == Some(node.id);
            (node.state == NodeState::Up, it.generation, is_sound, it.epoch, leads, it.commit)
        })?;
        let group = Self { nodes, copies, newest };
        let is_up = |voter: &u32| group.state_of(*voter) == NodeState::Up;
        (!group.is_stale() || !newest.1.voters.iter().any(is_up)).then_some(group)
    }

    fn is_stale(&self) -> bool {
        self.newest.0.state != NodeState::Up
    }

    fn state_of(&self, node: u32) -> NodeState {
        let found = self.nodes.binary_search_by_key(&node, |it| it.id);
        found.ok().and_then(|at| self.nodes.get(at)).map_or(NodeState::Down, |it| it.state)
    }

    /// The members that have answered.
    fn members(&self) -> impl Iterator<Item = Replica<'a>> {
        let newest = self.newest.1;
        self.copies.iter().copied().filter(move |(node, it)| {
            let is_named = newest.voters.contains(&node.id) || newest.learners.contains(&node.id);
            node.state == NodeState::Up && it.incarnation == newest.incarnation && is_named
        })
    }

    fn member(&self, id: u32) -> Option<&'a Summary> {
        self.members().find(|(node, _)| node.id == id).map(|(_, it)| it)
    }

    fn takes_part(&self, id: u32) -> bool {
        match self.state_of(id) {
            NodeState::Up => self
                .member(id)
                .is_some_and(|it| it.trouble.is_none_or(|it| it.is_lag() || it.is_closure())),
            NodeState::Unknown => true,
            NodeState::Down => false,
        }
    }

    fn alive(&self) -> usize {
        self.newest.1.voters.iter().filter(|id| self.takes_part(**id)).count()
    }

    fn has_quorum(&self) -> bool {
        self.alive() >= protocol(self.newest.1).quorum(self.newest.1.voters.len())
    }

    /// Members may still name a leader that is gone, has stepped down, or is about to.
    fn leader(&self) -> Option<u32> {
        let leads = |id: &u32| self.member(*id).is_none_or(|it| it.leader == Some(*id));
        let named = self.newest.1.leader.filter(|_| !self.is_stale() && self.has_quorum());
        named.filter(|id| self.takes_part(*id)).filter(leads)
    }

    fn commit(&self) -> u64 {
        self.members().map(|(_, it)| it.commit).max().unwrap_or(self.newest.1.commit)
    }

    /// A node on which a group of another incarnation runs under this id.
    fn other_group(&self) -> Option<u32> {
        let is_other = |(node, it): &&Replica<'a>| {
            let runs = node.state == NodeState::Up && it.trouble.is_none_or(Trouble::is_lag);
            runs && it.incarnation != self.newest.1.incarnation
        };
        self.copies.iter().find(is_other).map(|(node, _)| node.id)
    }

    /// The worst that is wrong with it.
    fn cause(&self) -> Option<Cause> {
        let newest = self.newest.1;
        let any = |is: fn(&Summary) -> bool| self.members().any(|(_, it)| is(it));
        let is_absent =
            |id: &u32| self.state_of(*id) == NodeState::Up && self.member(*id).is_none();
        let troubled = self.members().filter(|(node, _)| newest.voters.contains(&node.id));
        let is_leaderless = |id: &&u32| self.member(**id).is_some_and(|it| it.leader.is_none());
        if let Some(node) = self.other_group() {
            return Some(Cause::OtherGroup(node));
        }
        Some(match troubled.filter_map(|(node, it)| Some((node.id, it.trouble?))).next() {
            _ if !self.has_quorum() => Cause::NoQuorum,
            _ if self.is_stale() => Cause::Unheard,
            _ if self.leader().is_none() => Cause::NoLeader,
            _ if any(|it| it.lacks_space) => Cause::NoSpace,
            Some((_, Trouble::Restoring)) => Cause::Restoring,
            Some((_, Trouble::FollowsNuRaft)) => Cause::FollowsNuRaft,
            _ if any(|it| it.has_liar) => Cause::Liar,
            Some((node, trouble)) => Cause::Member(node, trouble),
            None => match newest.voters.iter().find(|id| is_absent(id)) {
                Some(node) => Cause::Absent(*node),
                None if self.alive() < newest.voters.len() => Cause::NodeDown,
                None => Cause::Leaderless(*newest.voters.iter().find(is_leaderless)?),
            },
        })
    }

    fn row(&self, cause: Option<Cause>) -> GroupRow {
        let (newest, commit) = (self.newest.1, self.commit());
        let sum = |of: fn(&Summary) -> f32| self.members().map(|(_, it)| of(it)).sum::<f32>();
        let waited = sum(|it| it.per_second() * it.mean_seconds());
        let lags = self.members().map(|(_, it)| commit.saturating_sub(it.applied));
        let size = newest.size.unwrap_or_default();
        GroupRow {
            id: newest.id,
            health: cause.map_or(Health::Ok, Cause::health),
            leader: self.leader(),
            members: newest.voters.clone(),
            writes_per_second: sum(|it| it.writes.per_second),
            reads_per_second: sum(|it| it.reads.per_second),
            latency_seconds: waited / sum(Summary::per_second).max(f32::MIN_POSITIVE),
            lag: lags.max().unwrap_or(0),
            keys: size.keys,
            bytes: size.bytes,
            stale: self.is_stale(),
        }
    }
}

pub(super) fn overview(node: u32, nodes: &[Heard]) -> Overview {
    let (replicas, mut unwell, mut groups) = (replicas(nodes), Vec::new(), Vec::new());
    for copies in replicas.chunk_by(|one, next| one.1.id == next.1.id) {
        let Some(group) = Group::of(nodes, copies) else { continue };
        let cause = group.cause();
        unwell.extend(cause.map(|cause| (cause, group.newest.1.id)));
        groups.push(group.row(cause));
    }
    let problems = problems::all(nodes, &unwell);
    let least = if problems.is_empty() { Health::Ok } else { Health::Degraded };
    Overview {
        node,
        interval_seconds: (groups.len() as f64 / GROUPS_PER_SECOND).max(INTERVAL_SECONDS_MIN),
        health: groups.iter().map(|it| it.health).fold(least, Health::max),
        problems,
        nodes: nodes.iter().map(node_row).collect(),
        groups,
        events: events(nodes),
        transfers: Vec::new(),
    }
}

fn node_row(heard: &Heard) -> NodeRow {
    let Heard { id, addr, state, reason, said } = heard;
    let row = NodeRow {
        id: *id,
        addr: addr.clone(),
        state: *state,
        reason: reason.clone(),
        ..NodeRow::default()
    };
    let Some(Said { at, node, groups }) = said else { return row };
    NodeRow {
        age_seconds: Some(at.elapsed().as_secs_f64()),
        zone: node.zone.clone(),
        version: node.version.clone(),
        uptime_seconds: node.uptime_seconds,
        groups: groups.len() as u64,
        leading: groups.iter().filter(|it| it.leader == Some(*id)).count() as u64,
        writes_per_second: groups.iter().fold(0.0, |sum, it| sum + it.writes.per_second),
        reads_per_second: groups.iter().fold(0.0, |sum, it| sum + it.reads.per_second),
        disk_bytes: node.disk_bytes,
        disk_free_bytes: node.disk_free_bytes,
        sync_seconds_p50: node.sync_seconds[0],
        sync_seconds_p99: node.sync_seconds[1],
        ..row
    }
}

fn events(nodes: &[Heard]) -> Vec<EventRow> {
    let mut all = Vec::new();
    for (node, said) in nodes.iter().filter_map(|it| Some((it.id, it.said.as_ref()?))) {
        let since = said.at.elapsed().as_secs_f64();
        let aged =
            |it: &EventRow| EventRow { age_seconds: it.age_seconds + since, node, ..it.clone() };
        all.extend(said.node.events.iter().take(EVENTS_MAX).map(aged));
    }
    all.sort_by(|one, other| one.age_seconds.total_cmp(&other.age_seconds));
    all.truncate(EVENTS_MAX);
    all
}

/// `nodes` have said nothing of other groups.
pub(super) fn detail(
    nodes: &[Heard],
    reports: &BTreeMap<u32, MemberReport>,
) -> Option<GroupDetail> {
    let copies = replicas(nodes);
    let group = Group::of(nodes, &copies)?;
    let ((source, newest), commit) = (group.newest, group.commit());
    let replica = |&node: &u32| {
        let member = group.member(node);
        let unavailable = member.and(reports.get(&node)).and_then(|it| it.unavailable.clone());
        let of_node = || nodes.iter().find(|it| it.id == node)?.reason.clone();
        let (state, reason) = match (group.state_of(node), member) {
            (NodeState::Down, _) => ("down", of_node()),
            (NodeState::Unknown, _) => ("unknown", of_node()),
            (NodeState::Up, None) => ("absent", Some("its node does not have the group".into())),
            (NodeState::Up, Some(Summary { trouble: None, .. })) => ("running", unavailable),
            (NodeState::Up, Some(Summary { trouble: Some(trouble), .. })) => {
                (trouble.name(), unavailable.or_else(|| Some(trouble.to_string())))
            }
        };
        let role = match node {
            _ if group.leader() == Some(node) => "leader",
            _ if newest.voters.contains(&node) => "follower",
            _ => "learner",
        };
        ReplicaRow {
            node,
            role,
            state,
            reason,
            epoch: member.map(|it| it.epoch),
            commit: member.map(|it| it.commit),
            applied: member.map(|it| it.applied),
            lag: member.map(|it| commit.saturating_sub(it.applied)),
        }
    };
    let cause = group.cause();
    Some(GroupDetail {
        row: group.row(cause),
        problem: cause.map(|cause| cause.problem(vec![newest.id])),
        service: reports.get(&source.id)?.service.clone(),
        consensus_protocol: protocol(newest).name(),
        generation: newest.generation,
        epoch: newest.epoch,
        commit,
        replicas: newest.voters.iter().chain(&newest.learners).map(replica).collect(),
    })
}
