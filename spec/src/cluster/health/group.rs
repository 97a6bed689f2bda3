//! The verdict on one group.

use super::{Cause, Fault, Health, MemberState, ReplicaFacts, Survey, Zones};
use crate::{
    GroupId, NodeId,
    cluster::{Group, GroupState, Presence},
    pbft::{self, Rules},
    raft::NodeSet,
};
use alloc::{format, string::String, vec::Vec};

/// A change that takes longer is stuck, even if nothing is known to block it.
const CHANGE_MS_MAX: u64 = 600_000;
/// The same for one whose new voter does not appear, or whose actions fail.
const OBSTACLE_MS_MAX: u64 = 5_000;
/// Without a catalog, a recovered group is whole once it tolerates a fault again.
const RECOVERED_VOTERS: usize = 3;

/// A group, as all its replicas together show it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct GroupVerdict {
    /// The worst that its causes allow.
    pub health: Health,
    /// What is wrong with it, the worst first.
    pub causes: Vec<Cause>,
    /// Clients may see different data, depending on the node that they use.
    pub is_split: bool,
    /// Its leader, if that has a quorum.
    pub leader: Option<NodeId>,
    /// The node whose replica knows most.
    pub source: Option<NodeId>,
    /// The nodes that are up and have a replica of the current incarnation.
    pub hosts: NodeSet,
    /// Its voters.
    pub members: Vec<Member>,
    /// How many of them must take part.
    pub quorum: usize,
}

/// A voter.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Member {
    /// Its node.
    pub node: NodeId,
    /// Whether it takes part.
    pub state: MemberState,
    /// Why it does not, if that is known.
    pub reason: Option<String>,
}

impl GroupVerdict {
    /// How many voters take part.
    pub fn alive(&self) -> usize {
        self.members.iter().filter(|it| it.state.is_alive()).count()
    }

    /// Whether it is known to accept writes, and all clients see the same data.
    pub fn serves(&self) -> bool {
        self.health <= Health::Degraded && !self.is_split
    }
}

pub(super) fn quorum(is_pbft: bool, voters: usize) -> usize {
    if is_pbft && voters > 0 { pbft::Paper::quorum(voters) } else { voters / 2 + 1 }
}

impl ReplicaFacts {
    fn leads(&self) -> bool {
        self.leader == Some(self.node)
    }

    pub(super) fn takes_part(&self) -> bool {
        self.fault.is_none_or(|it| it == Fault::Lagging || it.closes_group())
    }
}

/// `None` if the group neither exists, nor is known to be missing.
pub(super) fn judge(
    id: GroupId,
    record: Option<&Group>,
    survey: &Survey,
    zones: &Zones<'_>,
) -> Option<GroupVerdict> {
    let view = View::new(id, record, survey);
    if !view.should_exist() {
        return None;
    }
    let unknown = NodeSet::new();
    let reported = view.newest.filter(|_| !view.current.is_empty() || view.record.is_none());
    let (voters, is_pbft) = (reported.map(|it| (&it.voters, it.is_pbft)))
        .or(view.record.map(|it| (&it.members.voters, it.is_pbft)))
        .unwrap_or((&unknown, false));
    let mut group = GroupVerdict {
        is_split: survey.diverged.contains(&id) || view.rivals.iter().any(|it| it.leader.is_some()),
        source: view.newest.map(|it| it.node),
        hosts: view.current.iter().map(|it| it.node).collect(),
        members: voters.iter().map(|node| view.member(node)).collect(),
        quorum: quorum(is_pbft, voters.len()),
        ..GroupVerdict::default()
    };
    group.leader = view.leader().filter(|_| group.alive() >= group.quorum);
    let is_moving = survey.changes.contains_key(&id);
    let outage = view.outage(&group);
    let causes = [
        outage,
        survey.diverged.contains(&id).then_some(Cause::Diverged),
        view.rivals.first().map(|it| Cause::OtherGroup(it.node)),
        view.current.iter().any(|it| it.has_equivocation).then_some(Cause::Equivocation),
        group.members.iter().filter_map(|it| view.weakness(it)).min().filter(|_| outage.is_none()),
        (voters.len() < view.wanted_voters()).then_some(Cause::UnderReplicated),
        (!is_moving && zones.could_spread(voters, group.quorum)).then_some(Cause::QuorumInOneZone),
        view.is_stuck().then_some(Cause::Stuck),
    ];
    group.causes = causes.into_iter().flatten().collect();
    group.health = group.causes.iter().map(|it| it.health()).max().unwrap_or_default();
    Some(group)
}

/// The replicas of one id.
struct View<'a> {
    id: GroupId,
    survey: &'a Survey,
    record: Option<&'a Group>,
    /// The one that knows most. It is from an earlier survey if `current` is empty.
    newest: Option<&'a ReplicaFacts>,
    /// Those of its incarnation on nodes that are up.
    current: Vec<&'a ReplicaFacts>,
    /// Those of other incarnations that still run.
    rivals: Vec<&'a ReplicaFacts>,
}

impl<'a> View<'a> {
    fn new(id: GroupId, record: Option<&'a Group>, survey: &'a Survey) -> Self {
        let all = survey.replicas.get(&id).into_iter().flatten();
        let all = all.filter(|it| record.is_none_or(|of| !of.tombstones.contains(&it.incarnation)));
        let is_up = |it: &ReplicaFacts| survey.presence(it.node) == Presence::Up;
        let rank = |it: &ReplicaFacts| (is_up(it), it.generation, it.takes_part());
        // Terms of different incarnations say little, so a leader counts for more at first.
        let best = all.clone().max_by_key(|it| (rank(it), it.leads(), it.term, it.commit));
        let is_current =
            |it: &&ReplicaFacts| best.is_some_and(|of| of.incarnation == it.incarnation);
        let newest = (all.clone().filter(is_current))
            .max_by_key(|it| (rank(it), it.term, it.leads(), it.leader.is_some(), it.commit));
        let (current, mut rivals): (Vec<_>, Vec<_>) =
            all.filter(|it| is_up(it)).partition(is_current);
        rivals.retain(|it| it.takes_part());
        let record = record.filter(|it| it.state != GroupState::Deleted);
        Self { id, survey, record, newest, current, rivals }
    }

    fn is_stale(&self) -> bool {
        self.current.is_empty()
    }

    fn should_exist(&self) -> bool {
        let survey = self.survey;
        let any = |presence| survey.nodes.values().any(|it| it.presence == presence);
        // If a voter that is up no longer has the group, it was deleted since the earlier survey.
        let is_unrefuted =
            |it: &ReplicaFacts| it.voters.iter().all(|it| survey.presence(it) != Presence::Up);
        !self.is_stale()
            || self.record.is_some()
            || self.newest.is_some_and(is_unrefuted)
            || (survey.default_groups.contains(&self.id)
                && any(Presence::Down)
                && !any(Presence::Silent))
    }

    fn replica(&self, node: NodeId) -> Option<&'a ReplicaFacts> {
        self.current.iter().copied().find(|it| it.node == node)
    }

    fn member(&self, node: NodeId) -> Member {
        let linked = |state| self.broken_link(node).unwrap_or((state, None));
        let (state, reason) = match (self.survey.presence(node), self.replica(node)) {
            (Presence::Down, _) => linked(MemberState::Unreachable),
            (Presence::Silent, _) => linked(MemberState::Connected),
            (Presence::Up, None) => (MemberState::Absent, None),
            (Presence::Up, Some(replica)) => match replica.fault {
                Some(Fault::Recovering) => (MemberState::Recovering, replica.reason.clone()),
                Some(Fault::Failed) => (MemberState::Failed, replica.reason.clone()),
                Some(Fault::Removed) => (MemberState::Absent, replica.reason.clone()),
                _ => linked(MemberState::Running),
            },
        };
        Member { node, state, reason }
    }

    /// The leader's connection to a member decides. Without one, that of any other voter is enough.
    fn broken_link(&self, node: NodeId) -> Option<(MemberState, Option<String>)> {
        let newest = self.newest?;
        let decides = |from: &NodeId| match newest.leads() && newest.node != node {
            true => *from == newest.node,
            false => *from != node && newest.voters.contains(*from),
        };
        let link = |from| self.survey.nodes.get(&from)?.broken_links.get(&node);
        let mut witnesses = self.current.iter().map(|it| it.node).filter(decides);
        let from = witnesses.next()?;
        let (state, reason) = link(from).filter(|_| witnesses.all(|it| link(it).is_some()))?;
        Some((*state, reason.as_ref().map(|reason| format!("node {from}: {reason}"))))
    }

    /// Members may still name a leader that is gone, or has stepped down.
    fn leader(&self) -> Option<NodeId> {
        let named = self.newest.filter(|_| !self.is_stale())?.leader?;
        let agrees = self.replica(named).is_none_or(ReplicaFacts::leads);
        (agrees && self.member(named).state.is_alive()).then_some(named)
    }

    /// Why it is not known to accept writes.
    fn outage(&self, group: &GroupVerdict) -> Option<Cause> {
        let is_new = self.record.is_some_and(|it| it.state == GroupState::Creating);
        if self.newest.is_none() && group.alive() == 0 && !is_new {
            Some(Cause::Missing)
        } else if group.alive() < group.quorum && !is_new {
            Some(Cause::NoQuorum)
        } else if self.is_stale() && group.alive() >= group.quorum {
            Some(Cause::Unheard)
        } else if let Some(leader) = group.leader {
            let fault = self.replica(leader).or(self.newest)?.fault;
            fault.filter(|it| it.closes_group()).map(Cause::Closed)
        } else {
            Some(Cause::NoLeader)
        }
    }

    /// Why a voter adds nothing to the group's fault tolerance.
    fn weakness(&self, &Member { node, state, .. }: &Member) -> Option<Cause> {
        match (self.survey.presence(node), self.replica(node)) {
            (Presence::Down, _) => Some(Cause::MemberDown),
            (Presence::Up, None) if self.rivals.iter().any(|it| it.node == node) => None,
            (Presence::Up, None) => Some(Cause::Absent(node)),
            (_, Some(&ReplicaFacts { fault: Some(it), .. })) => Some(Cause::Member(node, it)),
            (_, replica) => (!state.is_alive() || replica.is_some_and(|it| it.leader.is_none()))
                .then_some(Cause::CutOff(node)),
        }
    }

    fn wanted_voters(&self) -> usize {
        let founders = self.survey.recovered.get(&self.id).copied().unwrap_or(0);
        let guess = founders.min(RECOVERED_VOTERS).min(self.survey.nodes.len());
        self.record.map_or(guess, |it| it.replicas)
    }

    fn is_stuck(&self) -> bool {
        let is_late =
            |age, has_obstacle| age >= if has_obstacle { OBSTACLE_MS_MAX } else { CHANGE_MS_MAX };
        let cannot_join = |node| {
            let state = self.member(node).state;
            !state.is_alive() && state != MemberState::Recovering
        };
        let task = self.survey.tasks.get(&self.id).filter(|it| it.wait.is_progress());
        let age = task.and_then(|it| self.survey.controller_ms?.checked_sub(it.started_ms?));
        let change = self.survey.changes.get(&self.id);
        change.is_some_and(|(age, joining)| is_late(*age, joining.iter().any(cannot_join)))
            || task.zip(age).is_some_and(|(task, age)| is_late(age, task.error.is_some()))
    }
}
