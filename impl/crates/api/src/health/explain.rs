//! Says what is wrong and what to do: once per cause, however many groups it affects.

use crate::{
    overview::Problem,
    types::{Equivocation, GroupState, GroupStatus, Role},
};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Presence, Wait,
        health::{Cause, Fault, Health, Survey, Verdict},
    },
    tenant::TenantName,
};
use std::fmt;

/// Groups that one problem names.
const NAMED_MAX: usize = 8;
const DAY_SECONDS: i64 = 24 * 3_600;
const CATCH_UP: &str = "the other members serve clients; wait for the node to catch up, and if \
                        this persists, check its disk and network";

/// Puts causes into words, with details from the survey.
#[derive(Clone, Copy, Debug)]
pub struct Explainer<'a> {
    survey: &'a Survey,
    verdict: &'a Verdict,
}

macro_rules! say {
    ($text:literal, $advice:literal $(,)?) => {
        (format!($text), format!($advice))
    };
}

impl<'a> Explainer<'a> {
    /// For the verdict on this survey.
    pub const fn new(survey: &'a Survey, verdict: &'a Verdict) -> Self {
        Self { survey, verdict }
    }

    /// The problems, with the critical ones first, and the notices.
    pub fn all(self) -> (Vec<Problem>, Vec<Problem>) {
        let (mut problems, mut notices) = (Vec::new(), Vec::new());
        for (cause, groups) in &self.verdict.causes {
            let list = if cause.health() == Health::Ok { &mut notices } else { &mut problems };
            list.push(self.one(*cause, groups));
        }
        problems.sort_by_key(|it| !it.critical);
        (problems, notices)
    }

    /// One cause, which affects these groups.
    pub fn one(self, cause: Cause, groups: &[GroupId]) -> Problem {
        // The controller names only some of the groups that wait.
        let waiting =
            if let Cause::Blocked(it) = cause { self.survey.waiting.get(&it) } else { None };
        let count = waiting.copied().unwrap_or(groups.len()).max(1);
        let named = match groups {
            [] => "the catalog".to_owned(),
            [id] => {
                self.tenant(*id).map_or_else(|| format!("group {id}"), |it| format!("tenant {it}"))
            }
            _ if groups.iter().all(|id| self.tenant(*id).is_some()) => format!("{count} tenants"),
            _ => format!("{count} groups"),
        };
        let first = groups.first().copied().unwrap_or_default();
        let (text, advice) = (self.of_node(cause))
            .or_else(|| self.of_catalog(cause))
            .or_else(|| self.of_replicas(cause, groups, &named))
            .or_else(|| self.of_placement(cause, first, &named))
            .or_else(|| self.of_tenants(cause, first, &named))
            .unwrap_or_else(|| (cause.name().to_owned(), String::new()));
        let advice = match cause {
            Cause::NodeDown(id) | Cause::Pinned(id) => {
                self.without_spare(id).unwrap_or(advice) + self.precondition_of_moves()
            }
            _ => advice,
        };
        let shown = groups.iter().take(NAMED_MAX);
        let tenants = shown.clone().filter_map(|id| Some((id.get(), self.tenant(*id)?.clone())));
        let (tenants, groups) = (tenants.collect(), shown.map(|it| it.get()).collect());
        let (critical, cause) = (cause.is_critical(), cause.name().to_owned());
        Problem { critical, text, advice, groups, tenants, cause, count }
    }

    fn tenant(self, group: GroupId) -> Option<&'a TenantName> {
        self.verdict.tenants.get(&group).map(|it| &it.name)
    }

    fn of_tenants(self, cause: Cause, first: GroupId, tenants: &str) -> Option<(String, String)> {
        let name = self.tenant(first)?;
        Some(match cause {
            Cause::TenantChangePending => say!(
                "the latest configuration change is not in effect yet for {tenants}",
                "the previous state, limits and certificates may still apply; the change \
                 completes once the tenant and the catalog have a quorum",
            ),
            Cause::TenantNoSpace => say!(
                "the NOSPACE alarm is active for {tenants}, so writes are rejected",
                "run `roadstead tenant set {name} --quota SIZE`; or free space, with `--history \
                 TIME` or by having the tenant delete keys and compact, and then have the tenant \
                 run `etcdctl alarm disarm`",
            ),
            Cause::TenantThrottled => say!(
                "requests from {tenants} were recently rejected for exceeding a limit",
                "see `roadstead tenant show {name}`; `roadstead tenant set` changes limits",
            ),
            Cause::TenantNearLimit => say!(
                "usage is at or near a limit for {tenants}",
                "see `roadstead tenant show {name}`; `roadstead tenant set` changes limits",
            ),
            Cause::TenantHistory => say!(
                "old revisions are filling the storage quota of {tenants}",
                "run `roadstead tenant set {name} --history 1h`, or a shorter time, to compact them \
                 automatically; or have the tenant compact",
            ),
            Cause::TenantBackup => say!(
                "the latest changes of {tenants} are not backed up",
                "`roadstead backup status` says why",
            ),
            Cause::TenantCertificate => say!(
                "a certificate of {tenants} has expired, or expires within 14 days",
                "see `roadstead tenant show {name}`; rotate or revoke it with `roadstead tenant \
                 cert`",
            ),
            Cause::TenantSuspended => say!(
                "an operator has suspended {tenants}",
                "to serve clients again, run `roadstead tenant resume {name}`",
            ),
            _ => return None,
        })
    }

    /// The advice for a dead node if `node remove` would be refused for lack of a target node.
    fn without_spare(self, dead: NodeId) -> Option<String> {
        let (group, _) = self.verdict.groups.iter().find(|(_, group)| {
            let votes = |node: NodeId| group.members.iter().any(|it| it.node == node);
            let mut nodes = self.survey.nodes.iter();
            votes(dead) && nodes.all(|(id, it)| it.presence == Presence::Down || votes(*id))
        })?;
        Some(format!(
            "start the node; if it is permanently lost, start a new node and run `roadstead node \
             replace {dead} NEW`, because no running node can take over its replica of group \
             {group}"
        ))
    }

    fn precondition_of_moves(self) -> &'static str {
        let has = |cause| self.verdict.causes.contains_key(&cause);
        if has(Cause::NoQuorum) || has(Cause::CatalogUnavailable) {
            "; replicas cannot move without a quorum, so restore the quorum first"
        } else {
            ""
        }
    }

    fn of_node(self, cause: Cause) -> Option<(String, String)> {
        let nodes = &self.survey.nodes;
        Some(match cause {
            Cause::Isolated => say!(
                "this node cannot reach any other node",
                "this node may be partitioned or removed while the cluster is healthy; check the \
                 status on another node before you follow any further advice",
            ),
            Cause::NodeDown(id) => {
                let advice = match self.survey.catalog {
                    Some(_) => format!(
                        "start it; after `replace_after` (default 10m), its Raft replicas are \
                         rebuilt on spare nodes, except in pinned groups (whose members only an \
                         operator changes); if it is lost, `roadstead node remove {id}` moves all \
                         its replicas now"
                    ),
                    None => format!(
                        "start it; if it is lost, `roadstead node remove {id}` moves its replicas \
                         to other nodes, and `roadstead node replace {id} NEW` moves them to a \
                         new node"
                    ),
                };
                (format!("node {id} at {} is down", nodes.get(&id)?.address), advice)
            }
            Cause::NodeSilent(id) => {
                let node = nodes.get(&id)?;
                let reason = node.reason.as_deref().unwrap_or("other nodes are connected to it");
                (format!("node {id} at {} has not responded", node.address), reason.to_owned())
            }
            Cause::NodeReplaced(id) => say!(
                "node {id} is dead, and no group needs it any more",
                "start it to use it again, or run `roadstead node remove {id}`",
            ),
            Cause::Alarm(position) => {
                let ((id, kind, _), reason) = self.survey.alarms.iter().nth(position)?;
                say!("node {id}, alarm {kind}", "{reason}")
            }
            Cause::DiskLow(id) => {
                let disk = nodes.get(&id)?.resources;
                let left = disk.free_bytes.saturating_sub(disk.reserve_bytes) >> 20;
                say!(
                    "the disk of node {id} has {left} MiB left for data",
                    "free up space there, or discard old revisions with `roadstead kv compact \
                     --physical --group N`",
                )
            }
            Cause::DiskSlow(id) => {
                let seconds = nodes.get(&id)?.resources.sync_ms as f64 / 1e3;
                say!(
                    "the disk of node {id} is slow: p99 fsync latency is {seconds} s",
                    "check the disk; `roadstead node drain {id}` moves its leaders away",
                )
            }
            Cause::Certificate { node, is_authority, seconds_left } => {
                let name = if is_authority { "certificate authority" } else { "certificate" };
                let when = match seconds_left {
                    ..0 => "has expired".to_owned(),
                    left => format!("expires within {} days", left / DAY_SECONDS + 1),
                };
                say!(
                    "the {name} of node {node} {when}",
                    "renew the certificate files configured in [tls]; the node reloads them \
                     without a restart",
                )
            }
            _ => return None,
        })
    }

    fn of_catalog(self, cause: Cause) -> Option<(String, String)> {
        let id = self.survey.catalog.unwrap_or_default();
        Some(match cause {
            Cause::CatalogUnavailable => say!(
                "the catalog has no quorum, or no leader",
                "the catalog is the Raft group that stores cluster metadata; reads and writes do \
                 not need it, but repairs and administrative changes wait; an election takes a few \
                 seconds; if this persists, start its voters; only if most are permanently lost, \
                 or cannot recover from a lost or older data directory, run `roadstead cluster \
                 adopt --rebuild`",
            ),
            Cause::CatalogDegraded => say!(
                "the catalog (the cluster's metadata group) works, but with reduced fault \
                 tolerance",
                "a replica is missing or unhealthy, or the quorum depends on one zone; if this \
                 persists, check `/v1/groups/{id}` on the catalog's voters",
            ),
            Cause::NoController => say!(
                "the controller does not respond, so replicas are not repaired or moved",
                "the controller runs on the leader of the catalog (the cluster's metadata group), \
                 and starts within seconds of an election; if this persists, see that node's log",
            ),
            Cause::Restored => say!(
                "the catalog was restored and its cluster metadata may be outdated, so automatic \
                 repair of replicas is paused",
                "check `roadstead node list` and `group list`, then run `roadstead cluster resume`",
            ),
            Cause::Overridden(node, key) => say!(
                "`{key}` in the configuration of node {node} differs from the cluster's setting",
                "the cluster's setting applies; change it with `roadstead cluster set`, or correct \
                 the configuration and restart the node",
            ),
            Cause::Paused => say!(
                "replica moves are paused, so lost replicas are not rebuilt",
                "`roadstead cluster resume` starts them again",
            ),
            _ => return None,
        })
    }

    fn of_replicas(self, cause: Cause, ids: &[GroupId], groups: &str) -> Option<(String, String)> {
        let first = ids.first().copied().unwrap_or_default();
        let reason = |fault, node: Option<_>| {
            let mut all = self.survey.replicas.get(&first).into_iter().flatten();
            let it = all.find(|it| it.fault == Some(fault) && node.is_none_or(|id| it.node == id));
            let unknown =
                "the replica is behind; if this persists, check the node's disk and network";
            it.and_then(|it| it.reason.as_deref()).unwrap_or(unknown).to_owned()
        };
        let have_all_responded =
            || self.survey.nodes.values().all(|it| it.presence == Presence::Up);
        let restores = if self.tenant(first).is_some() { "tenant" } else { "backup" };
        Some(match cause {
            // A node that has not responded may have all the data.
            Cause::Missing if self.tenant(first).is_some() || !have_all_responded() => say!(
                "no running node has a replica of {groups}",
                "start the nodes that are down; if the data is lost, see \
                 docs/operate/disaster-recovery.md",
            ),
            Cause::Missing => say!(
                "no running node has a replica of {groups}",
                "if the data is lost, restore a backup, or delete the group with `roadstead group \
                 remove`",
            ),
            Cause::NoQuorum => {
                let replicas = ids.iter().filter_map(|it| self.survey.replicas.get(it)).flatten();
                let has = |is_pbft| replicas.clone().any(|it| it.is_pbft == is_pbft);
                let remedy = match (has(false), has(true)) {
                    (true, false) => "see `roadstead group recover --help`",
                    (false, true) => "restore a backup into a new group",
                    _ => {
                        "see `roadstead group recover --help` (Raft), or restore a backup into a \
                         new group (PBFT)"
                    }
                };
                say!(
                    "no quorum in {groups}",
                    "start the members; if too many are permanently lost, {remedy}; if all are \
                     lost, see docs/operate/disaster-recovery.md",
                )
            }
            Cause::Unheard => say!(
                "no member has reported the status of {groups}",
                "run `roadstead status` against a member's node"
            ),
            Cause::NoLeader => say!(
                "no leader in {groups}",
                "an election takes a few seconds; if this persists, check the members' disks and \
                 network",
            ),
            Cause::Closed(Fault::NoSpace) => {
                say!(
                    "writes are rejected in {groups} because disks are full",
                    "free up space on the members' disks"
                )
            }
            Cause::Closed(Fault::Restoring) => say!(
                "clients cannot use {groups} until a restore finishes",
                "wait for it, or retry `roadstead {restores} restore` if it was interrupted",
            ),
            Cause::Closed(Fault::FollowsNuRaft) => say!(
                "NuRaft still handles the writes of {groups}",
                "see `roadstead nuraft status`; to take over, stop the writers, get the last log \
                 index from the NuRaft leader, stop all NuRaft servers, and run `roadstead nuraft \
                 take-over --last-index INDEX` (docs/use/from-nuraft.md)",
            ),
            Cause::Closed(it) => (format!("writes are rejected in {groups}"), reason(it, None)),
            Cause::Diverged => {
                say!("replicas serve different data in {groups}", "see the `corrupt` alarm")
            }
            Cause::OtherGroup(node) => say!(
                "group id conflict in {groups}: node {node} hosts a separately created group with \
                 the same id",
                "after an offline restore, restore all nodes from the same backup; otherwise \
                 choose which group to keep, and delete each replica of the other with `roadstead \
                 group remove {first} --only-on NODE --even-healthy`",
            ),
            Cause::Equivocation => (
                format!("a member sent conflicting proposals in {groups}"),
                Equivocation::ADVICE.to_owned(),
            ),
            // The leader serves again, so the replica's own advice is outdated. Retrying a
            // completed restore would replace the data that is kept to undo it.
            Cause::Member(node, Fault::Restoring) => {
                say!("node {node} has not finished applying the restore of {groups}", "{CATCH_UP}")
            }
            Cause::Member(node, Fault::FollowsNuRaft) => {
                say!("node {node} has not applied the NuRaft takeover of {groups}", "{CATCH_UP}")
            }
            Cause::Member(node, it) => (
                format!("node {node} has stopped applying entries in {groups}"),
                reason(it, Some(node)),
            ),
            Cause::Absent(node) => {
                let advice = match self.survey.catalog {
                    Some(_) => {
                        "if the node does not recover the replica soon, replace that member with \
                         `roadstead group members GROUP replace OLD_NODE NEW_NODE`"
                    }
                    None => {
                        "retry the `roadstead group add` or `group remove` that was interrupted"
                    }
                };
                let mut replicas = self.survey.replicas.get(&first).into_iter().flatten();
                let rekey = if replicas.any(|it| it.is_pbft) {
                    format!("if its disk was lost, run `roadstead node rekey {node}`; otherwise, ")
                } else {
                    String::new()
                };
                say!("node {node} is missing its replica of {groups}", "{rekey}{advice}")
            }
            Cause::MemberDown => say!(
                "a member is down in {groups}",
                "writes succeed, but a further failure may stop them",
            ),
            Cause::CutOff(node) => say!(
                "node {node} has no contact with the leader of {groups}",
                "if this persists, check that the node has the leader's address and can reach it",
            ),
            _ => return None,
        })
    }

    fn of_placement(self, cause: Cause, first: GroupId, groups: &str) -> Option<(String, String)> {
        let unless_automatic = match self.survey.catalog {
            Some(_) => {
                "Raft groups that are not pinned to their nodes are repaired automatically; for \
                 other groups, "
            }
            None => "",
        };
        Some(match cause {
            Cause::Quota => say!(
                "the NOSPACE alarm is active in {groups}, so writes are rejected",
                "delete keys and compact the history, or raise the quota with `roadstead cluster set \
                 --quota SIZE` (under `roadstead etcd`, --quota-backend-bytes); then run `etcdctl \
                 alarm disarm`",
            ),
            Cause::DefaultGroupsDiffer => say!(
                "the nodes disagree about the default group, and serve etcd clients from {groups}",
                "set the same default_group under [etcd] on all nodes",
            ),
            Cause::NoDefaultGroup => say!(
                "no node hosts the default group, {groups}",
                "etcd clients get errors; run `roadstead group add {first} --replicas COUNT`, or \
                 correct [etcd] in the configuration",
            ),
            Cause::UnderReplicated => say!(
                "there are too few voters in {groups}",
                "{unless_automatic}run `roadstead group members {first} add NODE`",
            ),
            Cause::QuorumInOneZone => say!(
                "the loss of one zone would stop {groups}",
                "{unless_automatic}move a voter to another zone with `roadstead group balance` or \
                 `group members`",
            ),
            Cause::Stuck => {
                let error = self.survey.tasks.get(&first).and_then(|it| it.error.as_deref());
                let advice =
                    error.unwrap_or("check that the new members are running and catching up");
                say!(
                    "a membership change or controller task is stuck in {groups}",
                    "{advice}; see `roadstead group show {first}`"
                )
            }
            Cause::Blocked(wait @ Wait::Unlisted) => {
                say!("found {groups} missing from the catalog (cluster metadata)", "{wait}")
            }
            Cause::Blocked(wait) => say!("a repair or move is blocked in {groups}", "{wait}"),
            Cause::Pinned(node) => say!(
                "dead node {node} is a pinned member of {groups}",
                "only an operator changes a pinned group's members, so its replicas are not \
                 rebuilt automatically; start the node, or run `roadstead node remove {node}`",
            ),
            Cause::Evacuating(node) => say!(
                "{groups} left to move off node {node}",
                "the controller rebuilds these replicas on other nodes",
            ),
            Cause::OpenToTenants => say!(
                "a tenant that omits its certificate can bypass isolation and use {groups}",
                "run `roadstead group set ID --private` for each public group, and `roadstead cluster \
                 close` if the cluster is still open; or set `clients = \"certificate\"` in [tls] on \
                 every node",
            ),
            Cause::Open => say!(
                "the cluster is open: clients that are not listed as operators can use its \
                 groups, and may be able to administer it",
                "run `roadstead cluster close`; see docs/operate/access.md",
            ),
            _ => return None,
        })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        if self.groups.len() > 1 {
            let name = |id: &i32| self.tenants.get(id).map_or(id.to_string(), ToString::to_string);
            let ids = Vec::from_iter(self.groups.iter().map(name)).join(", ");
            write!(f, " ({ids}{})", if self.count > self.groups.len() { ", …" } else { "" })?;
        }
        write!(f, ": {}", self.advice)
    }
}

/// A problem of one group. In JSON it is a sentence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the sentence shows the fields")]
pub enum Complaint {
    Replica { group: i32, node: u32, why: String },
    Group(String),
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica { group, node, why } => write!(f, "group {group}, node {node}: {why}"),
            Self::Group(why) => f.write_str(why),
        }
    }
}

impl serde::Serialize for Complaint {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// What one replica reports in its own words.
pub fn complaints(node: u32, group: &GroupStatus) -> impl Iterator<Item = Complaint> {
    let why = match &group.state {
        GroupState::Failed { reason } => Some(format!("failed: {reason}")),
        GroupState::Recovering => group.unavailable.clone().or(Some("recovering".to_owned())),
        GroupState::Removing => Some("being removed".to_owned()),
        GroupState::Running => group.unavailable.clone(),
    };
    // In PBFT a change may wait for other operators.
    let is_primary = group.role == Role::Leader && group.consensus_protocol == "pbft";
    let change = group.configuration.iter().filter(move |it| is_primary && it.changing);
    let liars = (group.equivocations.iter())
        .map(|it| format!("member {}, view {}: {}", it.member, it.view, Equivocation::ADVICE));
    (why.into_iter().chain(change.map(|it| format!("membership change in progress: {}", it.text))))
        .chain(liars)
        .map(move |why| Complaint::Replica { group: group.id, node, why })
}
