//! The JSON of a group in `roadstead status`.

use super::{Complaint, Explainer, complaints};
use crate::types::{GroupState, GroupStatus, Queues, Role};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::health::{Cause, GroupVerdict, Health, MemberState, Survey, Verdict},
    tenant::TenantName,
};
use serde::Serialize;
use std::collections::BTreeMap;

/// What the nodes report, by group and node.
pub type Statuses<'a> = BTreeMap<i32, BTreeMap<NodeId, &'a GroupStatus>>;

/// A group's verdict, and its replicas' statistics.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "docs/reference/status.md has the fields")]
pub struct GroupView {
    pub id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<TenantName>,
    pub healthy: bool,
    pub health: Health,
    pub leader: Option<u32>,
    pub epoch: u64,
    pub commit: u64,
    pub alive: usize,
    pub quorum: usize,
    pub members: Vec<MemberView>,
    pub queues: Queues,
    pub causes: Vec<&'static str>,
    /// What single replicas report.
    pub problems: Vec<Complaint>,
}

#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "docs/reference/status.md has the fields")]
pub struct MemberView {
    pub node: u32,
    pub state: MemberState,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub role: Option<Role>,
    /// Entries that it lacks, if anybody knows.
    pub behind: Option<u64>,
}

impl GroupView {
    /// Adds the replicas' statistics to a verdict.
    pub fn new(
        id: GroupId,
        group: &GroupVerdict,
        survey: &Survey,
        verdict: &Verdict,
        replicas: &Statuses<'_>,
    ) -> Self {
        let all = || replicas.get(&id.get()).into_iter().flatten();
        let current = || all().filter(|it| group.hosts.contains(*it.0));
        let max = |of: fn(&GroupStatus) -> u64| current().map(|it| of(it.1)).max().unwrap_or(0);
        let sum = |of: fn(&Queues) -> u64| current().map(|it| of(&it.1.queues)).sum();
        let on = |node| current().find(|it| *it.0 == node).map(|it| *it.1);
        let members = group.members.iter().map(|member| {
            let (node, own) = (member.node.0, on(member.node));
            let mut progress = group.source.and_then(on).into_iter().flat_map(|it| &it.progress);
            // A new leader counts from 0 until a member has answered it.
            let behind =
                (progress.find(|it| it.node == node && it.matched > 0).map(|it| it.behind))
                    .or_else(|| Some(max(|it| it.last) - own?.last));
            let role = own.filter(|it| it.state == GroupState::Running).map(|it| it.role);
            MemberView { node, state: member.state, reason: member.reason.clone(), role, behind }
        });
        let rivals = group.causes.iter().filter(|it| matches!(it, Cause::OtherGroup(_)));
        let rivals = rivals.map(|it| Explainer::new(survey, verdict).one(*it, &[id]).to_string());
        let rivals = rivals.map(Complaint::Group);
        Self {
            id: id.get(),
            tenant: verdict.tenants.get(&id).map(|it| it.name.clone()),
            healthy: group.serves(),
            health: group.health,
            leader: group.leader.map(|it| it.0),
            epoch: max(|it| it.epoch),
            commit: max(|it| it.commit),
            alive: group.alive(),
            quorum: group.quorum,
            members: members.collect(),
            queues: Queues {
                writes: sum(|it| it.writes),
                write_bytes: sum(|it| it.write_bytes),
                reads: sum(|it| it.reads),
                mailbox: sum(|it| it.mailbox),
                persist: sum(|it| it.persist),
                apply: sum(|it| it.apply),
            },
            causes: group.causes.iter().map(|it| it.name()).collect(),
            problems: all().flat_map(|(node, it)| complaints(node.0, it)).chain(rivals).collect(),
        }
    }
}
