//! Merges the verdict and the nodes' statistics into the JSON of `/v1/cluster`.

use super::collect::{Heard, Said};
use roadstead_api::{
    health::Explainer,
    overview::{
        Election, EvacuationRow, EventRow, GroupDetail, GroupRow, NodeRow, Overview, ReplicaRow,
        TenantRow, WaitRow,
    },
};
use roadstead_config::Protocol;
use roadstead_node::MemberReport;
use roadstead_shard::{Summary, Trouble};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        self, Presence,
        health::{Cause, GroupVerdict, Health, Survey, TenantVerdict, Verdict},
    },
};
use std::collections::BTreeMap;

/// Events of all nodes that are shown.
const EVENTS_MAX: usize = 100;
/// Groups for which a console waits a second between two surveys. That keeps its cost below 2 % of
/// a core on the node that it asks.
const GROUPS_PER_SECOND: f64 = 2_000.0;
const INTERVAL_SECONDS_MIN: f64 = 2.0;

struct Group<'a> {
    id: GroupId,
    verdict: &'a GroupVerdict,
    tenant: Option<&'a TenantVerdict>,
    nodes: &'a [Heard],
}

impl<'a> Group<'a> {
    fn said(&self, node: NodeId) -> Option<&'a Said> {
        self.nodes.get(self.nodes.binary_search_by_key(&node.0, |it| it.id).ok()?)?.said.as_ref()
    }

    fn summary(&self, node: NodeId) -> Option<&'a Summary> {
        let groups = &self.said(node)?.groups;
        groups.get(groups.binary_search_by_key(&self.id.get(), |it| it.id).ok()?)
    }

    fn newest(&self) -> Option<&'a Summary> {
        self.summary(self.verdict.source?)
    }

    /// Voters, then learners.
    fn everybody(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.newest().into_iter().flat_map(|it| &it.learners);
        self.verdict.members.iter().map(|it| it.node).chain(learners.copied().map(NodeId))
    }

    /// What a member has reported in this survey.
    fn member(&self, node: NodeId) -> Option<&'a Summary> {
        self.summary(node).filter(|_| self.verdict.hosts.contains(node))
    }

    /// The row, and the highest commit index.
    fn row(&self) -> (GroupRow, u64) {
        let members = Vec::from_iter(self.everybody().filter_map(|it| self.member(it)));
        let commit = members.iter().map(|it| it.commit).max().unwrap_or(0);
        let sum = |of: fn(&Summary) -> f32| members.iter().map(|it| of(it)).sum::<f32>();
        let waited = sum(|it| it.per_second() * it.mean_seconds());
        // These replicas may be empty, whatever the group holds.
        let has_data =
            |it: &&Summary| !matches!(it.trouble, Some(Trouble::Recovering | Trouble::Failed));
        let size = self.newest().filter(has_data).and_then(|it| it.size);
        let diagnostics = self.verdict.source.and_then(|it| self.said(it)?.diagnostics.as_ref());
        let mut voters = self.verdict.members.iter();
        let row = GroupRow {
            id: self.id.get(),
            tenant: self.tenant.map(|it| it.name.clone()),
            health: self.verdict.health,
            leader: self.verdict.leader.map(|it| it.0),
            members: self.verdict.members.iter().map(|it| it.node.0).collect(),
            writes_per_second: sum(|it| it.writes.per_second),
            reads_per_second: sum(|it| it.reads.per_second),
            latency_seconds: waited / sum(Summary::per_second).max(f32::MIN_POSITIVE),
            lag: members.iter().map(|it| commit.saturating_sub(it.applied)).max().unwrap_or(0),
            keys: size.map(|it| it.keys),
            bytes: size.map(|it| it.bytes),
            no_space: diagnostics.is_some_and(|it| it.no_space.binary_search(&self.id).is_ok()),
            partial: voters.any(|it| self.member(it.node).filter(has_data).is_none()),
            stale: self.verdict.hosts.is_empty(),
        };
        (row, commit)
    }
}

pub(super) fn overview(node: u32, nodes: &[Heard], survey: &Survey, verdict: &Verdict) -> Overview {
    let groups = verdict.groups.iter().map(|(&id, it)| {
        Group { id, verdict: it, tenant: verdict.tenants.get(&id), nodes }.row().0
    });
    let (problems, notices) = Explainer::new(survey, verdict).all();
    let evacuations = verdict.causes.iter().filter_map(|(cause, groups)| match cause {
        Cause::Evacuating(node) => Some(EvacuationRow { node: node.0, groups: groups.len() }),
        _ => None,
    });
    let waiting = survey.waiting.iter().map(|(wait, &groups)| WaitRow {
        text: wait.to_string(),
        blocked: !wait.is_progress(),
        groups,
    });
    Overview {
        node,
        interval_seconds: (groups.len() as f64 / GROUPS_PER_SECOND).max(INTERVAL_SECONDS_MIN),
        health: verdict.health,
        problems,
        notices,
        nodes: nodes.iter().map(node_row).collect(),
        groups: groups.collect(),
        tenants: TenantRow::all(verdict),
        events: events(nodes, verdict),
        transfers: Vec::new(),
        evacuations: evacuations.collect(),
        waiting: waiting.collect(),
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
    let Some(Said { at, node, groups, .. }) = said else { return row };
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

fn events(nodes: &[Heard], verdict: &Verdict) -> Vec<EventRow> {
    let mut all = Vec::new();
    for (node, said) in nodes.iter().filter_map(|it| Some((it.id, it.said.as_ref()?))) {
        let since = said.at.elapsed().as_secs_f64();
        let aged =
            |it: &EventRow| EventRow { age_seconds: it.age_seconds + since, node, ..it.clone() };
        all.extend(said.node.events.iter().take(EVENTS_MAX).map(aged));
    }
    all.sort_by(|one, other| one.age_seconds.total_cmp(&other.age_seconds));
    all.truncate(EVENTS_MAX);
    for event in &mut all {
        if let [id] = event.groups[..]
            && let Some(tenant) = GroupId::new(id).and_then(|id| verdict.tenants.get(&id))
        {
            event.text = format!("{} (tenant {})", event.text, tenant.name);
        }
    }
    all
}

/// Each election once, from the member that learned of it first. The newest first.
pub(super) fn elections(mut seen: Vec<Election>) -> Vec<Election> {
    seen.sort_by(|a, b| b.epoch.cmp(&a.epoch).then(b.age_seconds.total_cmp(&a.age_seconds)));
    seen.dedup_by_key(|it| it.epoch);
    seen.truncate(Election::KEPT);
    seen
}

/// The survey covers one group.
pub(super) fn detail(
    nodes: &[Heard],
    reports: &BTreeMap<u32, MemberReport>,
    record: Option<cluster::Group>,
    survey: &Survey,
    verdict: &Verdict,
) -> Option<GroupDetail> {
    let (explainer, tenants) = (Explainer::new(survey, verdict), &verdict.tenants);
    let causes = &verdict.causes;
    let (&id, verdict) = verdict.groups.first_key_value()?;
    let own = causes.iter().filter(|it| it.1.contains(&id)).map(|it| *it.0);
    let (notices, mut problems): (Vec<_>, Vec<_>) = own.partition(|it| it.health() == Health::Ok);
    problems.sort_by_key(|it| !it.is_critical());
    let explain = |cause: &Cause| explainer.one(*cause, &[id]);
    let group = Group { id, verdict, tenant: tenants.get(&id), nodes };
    let (row, commit) = group.row();
    let replica = |node: NodeId| {
        let member = group.member(node);
        let unavailable = member.and(reports.get(&node.0)).and_then(|it| it.unavailable.clone());
        let of_node = || survey.nodes.get(&node)?.reason.clone();
        let (state, reason) = match (survey.presence(node), member.map(|it| it.trouble)) {
            (Presence::Up, None) => {
                ("absent", Some("the member's node has no replica of the group".into()))
            }
            (Presence::Up, Some(None)) => ("running", unavailable),
            (Presence::Up, Some(Some(trouble))) => {
                (trouble.name(), unavailable.or_else(|| Some(trouble.to_string())))
            }
            (Presence::Down, _) => ("down", of_node()),
            _ => ("unknown", of_node()),
        };
        let role = match node {
            _ if verdict.leader == Some(node) => "leader",
            _ if row.members.contains(&node.0) => "follower",
            _ => "learner",
        };
        ReplicaRow {
            node: node.0,
            role,
            state,
            reason,
            epoch: member.map(|it| it.epoch),
            commit: member.map(|it| it.commit),
            applied: member.map(|it| it.applied),
            lag: member.map(|it| commit.saturating_sub(it.applied)),
        }
    };
    let (service, is_pbft, generation) = match verdict.source.and_then(|it| reports.get(&it.0)) {
        Some(it) => (it.service.clone(), it.summary.is_pbft, it.summary.generation),
        None => record.map(|it| (it.service, it.is_pbft, it.generation))?,
    };
    Some(GroupDetail {
        problem: verdict.causes.first().map(explain),
        problems: problems.iter().map(explain).collect(),
        notices: notices.iter().map(explain).collect(),
        service,
        consensus_protocol: if is_pbft { Protocol::Pbft } else { Protocol::Raft }.name(),
        generation,
        epoch: group.newest().map_or(0, |it| it.epoch),
        commit,
        replicas: group.everybody().map(replica).collect(),
        elections: Vec::new(),
        row,
    })
}
