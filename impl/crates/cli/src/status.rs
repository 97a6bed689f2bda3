//! `roadstead status`: shows leaders, quorum health, replication lag and pending work.

use std::{collections::BTreeSet, fmt::Write};

use serde::Serialize;

use roadstead_api::{
    health::Explainer,
    overview::{Health, Problem, TenantRow},
    types::{ErrorCode, NodeStatus, PeerState, PeerStatus, TransferStatus},
};
use roadstead_spec::{cluster::health::Cause, priority::DEFAULT, version::Release};

use super::{
    admin::Admin,
    block_on,
    cluster::{self, Cluster, Complaint, GroupView, NodeAnswer},
    endpoints::Writer,
    failure::Failure,
    output::{Output, lines, seconds, table},
    tenant_table::{self, group_label},
    text::node_or_none,
};

const AFTER_HELP: &str = "\
Examples:
  roadstead status
  roadstead status --endpoints 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
  roadstead status --all --json | jq '.groups[] | select(.leader == null)'

One endpoint is enough: its peers are queried too. A group is healthy if it accepts writes and \
its replicas do not serve different data.

Exits with 1 if a group is missing or unhealthy, or if a node is unreachable and no reachable \
node has a group. Exit code 0 does not mean that all nodes are up; for that, check `health` in \
the --json output.";

/// Groups up to which the table shows all, and members that are missing in more.
const GROUPS_SHOWN: usize = 32;
/// Tenants that each table and the list of problems show without `--all`.
const TENANTS_SHOWN: usize = 16;
/// Groups whose priorities are shown for one node.
const PRIORITIES_SHOWN: usize = 5;

/// Show cluster health: leaders, quorums, replication lag and queued requests
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(flatten)]
    access: Writer,
    /// Show all groups and tenants, without shortening long lists
    #[arg(long)]
    all: bool,
}

/// What `--json` prints.
#[derive(Serialize)]
struct Report<'a> {
    health: Health,
    problems: Vec<Problem>,
    notices: Vec<Problem>,
    nodes: Vec<NodeReport<'a>>,
    groups: Vec<GroupView>,
    tenants: Vec<TenantRow>,
    /// Reports of single replicas that `problems` already quotes or supersedes.
    #[serde(skip)]
    covered: BTreeSet<Complaint>,
}

#[derive(Serialize)]
struct NodeReport<'a> {
    endpoint: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'a NodeStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (admin, endpoints) = (Admin::writer(&args.access)?, &args.access.endpoints);
    block_on(async {
        let answers = cluster::ask_cluster(&admin, &endpoints.nodes()).await;
        let mut cluster = Cluster::new(&answers);
        cluster.complete(&admin).await?;
        let report = Report::of(&answers, &cluster);
        let errors = Option::<Vec<_>>::from_iter(report.errors());
        if let Some(errors) = errors {
            let mut failed = answers.into_iter().filter_map(|it| it.answer.err());
            let forbidden = failed.find(|it| it.code() == Some(ErrorCode::Forbidden));
            return Err(forbidden.map_or_else(|| endpoints.nobody(&errors), Failure::from));
        }
        output.value(&report, |report| text(report, args.all))?;
        // A group is not down just because only the other nodes can reach its members.
        let all_serve = report.groups.iter().all(|it| it.healthy || it.health == Health::Unknown);
        if !report.is_inconclusive() && all_serve { Ok(()) } else { Err(Failure::Told) }
    })
}

impl<'a> Report<'a> {
    fn of(answers: &'a [NodeAnswer], cluster: &Cluster<'_>) -> Self {
        let (verdict, groups) = cluster.judge();
        let (problems, notices) = Explainer::new(&cluster.survey, &verdict).all();
        let mut covered = BTreeSet::new();
        for (cause, ids) in &verdict.causes {
            if let Cause::Member(node, _) = cause
                && let Some(replicas) = ids.first().and_then(|id| cluster.survey.replicas.get(id))
                && let Some(replica) = replicas.iter().find(|it| it.node == *node)
                && let Some(reason) = &replica.reason
            {
                covered.extend(ids.iter().map(|id| Complaint::Replica {
                    group: id.get(),
                    node: node.0,
                    why: reason.clone(),
                }));
            }
        }
        let nodes = answers.iter().map(|NodeAnswer { endpoint, answer }| NodeReport {
            endpoint: endpoint.to_string(),
            status: answer.as_ref().ok().map(|it| &it.0),
            error: answer.as_ref().err().map(ToString::to_string),
        });
        let tenants = TenantRow::all(&verdict);
        let nodes = nodes.collect();
        Self { health: verdict.health, problems, notices, nodes, groups, tenants, covered }
    }

    fn errors(&self) -> impl Iterator<Item = Option<String>> {
        self.nodes.iter().map(|it| it.error.clone())
    }

    /// Whether all groups, if there are any, are on nodes that do not answer.
    fn is_inconclusive(&self) -> bool {
        self.groups.iter().all(|it| it.health == Health::Unknown)
            && self.errors().any(|it| it.is_some())
    }
}

fn text(report: &Report<'_>, all: bool) -> String {
    let tenants =
        tenant_table::section(&report.tenants, if all { usize::MAX } else { TENANTS_SHOWN });
    let mut text = groups_text(&report.groups, all) + &tenants + "\n" + &nodes_text(&report.nodes);
    text.extend(cluster_version(&report.nodes));
    text.extend(report.nodes.iter().filter_map(|node| priorities(node.status?)));
    text.push_str(&transfers_text(&report.nodes, all));
    text.extend(report.notices.iter().map(|notice| format!("note: {notice}\n")));
    text.extend(problems(report, all).map(|problem| format!("! {problem}\n")));
    text
}

/// Tenants have their own table, so only their worst groups are listed unless `all` are wanted.
fn listed(groups: &[GroupView], all: bool) -> Vec<&GroupView> {
    let (mut listed, mut tenants): (Vec<_>, Vec<_>) =
        groups.iter().partition(|it| all || it.tenant.is_none());
    tenants.retain(|it| it.health != Health::Ok || !it.problems.is_empty());
    tenants.sort_by_key(|it| it.healthy);
    listed.extend(tenants.into_iter().take(TENANTS_SHOWN));
    listed
}

/// The operator's questions in their order: leader, quorum, behind, waiting. Of many groups only
/// those are shown that lack something.
fn groups_text(groups: &[GroupView], all: bool) -> String {
    let healthy = groups.iter().filter(|group| group.healthy).count();
    let lacking = groups.iter().filter(|it| it.healthy && it.alive < it.members.len()).count();
    let degraded = groups.iter().filter(|it| it.healthy && it.health != Health::Ok);
    let detail = match degraded.count() {
        0 => String::new(),
        count if count == lacking => format!(", {count} of them without all members"),
        count => format!(", {count} of them degraded"),
    };
    let mut text = format!("{healthy} of {} groups healthy{detail}\n", groups.len());
    let listed = listed(groups, all);
    let (mut shown, rest): (Vec<&GroupView>, Vec<_>) =
        listed.iter().partition(|it| all || listed.len() <= GROUPS_SHOWN || !it.healthy);
    let room = GROUPS_SHOWN.saturating_sub(shown.len());
    shown.extend(rest.into_iter().filter(|it| it.health != Health::Ok).take(room));
    shown.sort_by_key(|group| group.id);
    if shown.is_empty() {
        return text;
    }
    let mut table = table(&[">GROUP", "LEADER", "ALIVE", ">TERM", ">COMMIT", "BEHIND", "WAITING"]);
    for group in &shown {
        let quorum = if group.alive < group.quorum { ", no quorum" } else { "" };
        table.add_row([
            group_label(group.id, group.tenant.as_ref()),
            node_or_none(group.leader),
            format!("{} of {}{quorum}", group.alive, group.members.len()),
            group.epoch.to_string(),
            group.commit.to_string(),
            behind(group),
            waiting(group),
        ]);
    }
    text.push_str(&lines(&table));
    if shown.len() < groups.len() {
        let _ = writeln!(text, "… and {} more; --all shows them", groups.len() - shown.len());
    }
    text
}

/// Who does not take part, and who lacks entries.
fn behind(group: &GroupView) -> String {
    let behind = group.members.iter().filter_map(|member| {
        let entries = member.behind.filter(|entries| *entries > 0);
        let state = (!member.state.is_alive()).then(|| member.state.name().to_owned());
        let parts = Vec::from_iter(state.into_iter().chain(entries.map(|it| it.to_string())));
        (!parts.is_empty()).then(|| format!("node {}: {}", member.node, parts.join(", ")))
    });
    or_dash(behind.collect())
}

fn waiting(group: &GroupView) -> String {
    let queues = group.queues;
    let waiting = [
        ("disk", queues.persist),
        ("apply", queues.apply),
        ("writes", queues.writes),
        ("reads", queues.reads),
        ("mailbox", queues.mailbox),
    ];
    let waiting = waiting.iter().filter(|(_, count)| *count > 0);
    or_dash(waiting.map(|(name, count)| format!("{name} {count}")).collect())
}

fn or_dash(parts: Vec<String>) -> String {
    if parts.is_empty() { "-".to_owned() } else { parts.join(", ") }
}

fn nodes_text(nodes: &[NodeReport<'_>]) -> String {
    let mut table = table(&[
        "ENDPOINT",
        "NODE",
        "VERSION",
        ">UP",
        ">GROUPS",
        ">LEADING",
        ">SYNC P50",
        ">P99",
        "PEERS",
        ">DATA FORMAT",
    ]);
    for node in nodes {
        let Some(status) = &node.status else {
            table.add_row([node.endpoint.as_str(), "no answer"]);
            continue;
        };
        let connected =
            status.peers.iter().filter(|peer| peer.state == PeerState::Connected).count();
        table.add_row([
            node.endpoint.clone(),
            status.node.to_string(),
            status.version.clone(),
            seconds(status.uptime_seconds),
            status.groups.total.to_string(),
            status.groups.leading.to_string(),
            seconds(status.storage.sync_seconds_p50),
            seconds(status.storage.sync_seconds_p99),
            format!("{connected} of {}{}", status.peers.len(), legacy(&status.peers)),
            status.data_format.map_or("-".to_owned(), |format| format.to_string()),
        ]);
    }
    lines(&table)
}

/// A line for as long as an upgrade is incomplete or held back.
fn cluster_version(nodes: &[NodeReport<'_>]) -> Option<String> {
    let version = nodes.iter().filter_map(|it| it.status?.cluster_version).max()?;
    let current = Release::CURRENT;
    (version < current).then(|| {
        let holders: String = nodes.iter().filter_map(version_holder).collect();
        format!(
            "note: the cluster version is {version}; it rises once every node runs {current}, and \
             none sets `max_cluster_version`\n{holders}"
        )
    })
}

/// A line for a node that may keep the cluster version from rising.
fn version_holder(report: &NodeReport<'_>) -> Option<String> {
    let Some(NodeStatus { node, version, max_cluster_version, .. }) = report.status else {
        return Some(format!("  the node at {} does not answer\n", report.endpoint));
    };
    match max_cluster_version {
        None => Some(format!("  node {node} runs {version}\n")),
        Some(limit) => (*limit < Release::CURRENT)
            .then(|| format!("  node {node} sets `max_cluster_version = \"{limit}\"`\n")),
    }
}

/// A line for a node that has any priority but the default.
fn priorities(status: &NodeStatus) -> Option<String> {
    let own = status.priority.unwrap_or(DEFAULT);
    let mut others = status.group_priorities.iter().filter(|(_, priority)| **priority != own);
    let shown = others.by_ref().take(PRIORITIES_SHOWN);
    let mut parts = Vec::from_iter(shown.map(|(id, priority)| format!("{priority} in group {id}")));
    if others.next().is_some() {
        parts.push("--json shows more".to_owned());
    }
    parts.insert(0, format!("node {} has priority {own}", status.node));
    (own != DEFAULT || parts.len() > 1).then(|| parts.join("; ") + "\n")
}

/// How many peers speak the legacy header, if any do: only group 0 reaches those.
fn legacy(peers: &[PeerStatus]) -> String {
    match peers.iter().filter(|peer| peer.header_version == Some(0)).count() {
        0 => String::new(),
        count => format!(", {count} legacy"),
    }
}

/// Replicas that are catching up. Queued snapshots are only counted, unless `all` are wanted.
fn transfers_text(nodes: &[NodeReport<'_>], all: bool) -> String {
    let transfers = nodes.iter().filter_map(|it| it.status).flat_map(|it| &it.transfers);
    let count = transfers.clone().count();
    if count == 0 {
        return String::new();
    }
    let is_queued = |it: &TransferStatus| it.phase == TransferStatus::QUEUED;
    let queued = transfers.clone().filter(|it| is_queued(it)).count();
    let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
    let mut rows = table(&["GROUP", "FROM", "TO", "PHASE", "SNAPSHOT", "LOG TO SEND", "AGE"]);
    let shown = if all { count } else { GROUPS_SHOWN };
    for it in transfers.filter(|it| all || !is_queued(it)).take(shown) {
        let snapshot = match it.snapshot_bytes {
            _ if it.phase == TransferStatus::LOG => "-".to_owned(),
            Some(total) => format!("{} of about {}", megabytes(it.sent_bytes), megabytes(total)),
            None => megabytes(it.sent_bytes),
        };
        rows.add_row([
            it.group.to_string(),
            it.from.to_string(),
            it.to.to_string(),
            it.phase.escape_debug().to_string(),
            snapshot,
            megabytes(it.log_bytes),
            seconds(it.seconds),
        ]);
    }
    format!("\nreplicas catching up: {count}, of which {queued} queued\n{}", lines(&rows))
}

/// The verdict's problems, and then what single nodes and replicas report.
fn problems(report: &Report<'_>, all: bool) -> impl Iterator<Item = String> {
    let refused = report.nodes.iter().filter_map(|node| node.status).flat_map(|status| {
        status.peers.iter().filter(|peer| peer.state == PeerState::Refused).map(move |peer| {
            let reason = peer.reason.as_deref().unwrap_or("no reason given");
            format!("node {}, peer {} at {}: {reason}", status.node, peer.id, peer.addr)
        })
    });
    let inconclusive =
        "no reachable node has a group; the groups on the unreachable nodes may be down";
    let mut seen = BTreeSet::new();
    (report.problems.iter().map(ToString::to_string))
        .chain(report.errors().flatten())
        .chain(report.is_inconclusive().then(|| inconclusive.to_owned()))
        .chain(refused)
        .chain(listed(&report.groups, all).into_iter().flat_map(move |group| {
            let tenant =
                group.tenant.as_ref().map(|it| format!("tenant {it}, ")).unwrap_or_default();
            let new = group.problems.iter().filter(move |it| !report.covered.contains(*it));
            new.map(move |problem| format!("{tenant}{problem}"))
        }))
        .filter(move |it| seen.insert(it.clone()))
}

#[cfg(test)]
mod tests {
    use super::{Cluster, Complaint, NodeAnswer, Report};
    use crate::admin::AdminError;
    use crate::cluster::tests::{group, node};
    use roadstead_api::{
        health::Diagnostics,
        types::{Alarm, GroupState, Role},
    };
    use roadstead_base::restore::{CLOSED, FOLLOWS};
    use roadstead_spec::{GroupId, NodeId, cluster::health::Fault, version::Release};

    fn text(answers: &[NodeAnswer], all: bool) -> String {
        super::text(&Report::of(answers, &Cluster::new(answers)), all)
    }

    /// Goal: the whole text, as an operator sees it with one node of three down.
    #[test]
    fn one_node_down() {
        let endpoint: roadstead_base::settings::HostPort = "127.0.0.1:7402".parse().unwrap();
        let down = AdminError::Unreachable {
            endpoint: endpoint.clone(),
            why: "Connection refused".to_owned(),
        };
        let first = [group(1, Role::Leader, Some(1), 4, 120), group(2, Role::Follower, None, 7, 9)];
        let second =
            [group(1, Role::Follower, Some(1), 4, 100), group(2, Role::Candidate, None, 8, 9)];
        let third = NodeAnswer { endpoint, answer: Err(down) };
        let answers = [node(1, &[2], first.into()), node(2, &[1], second.into()), third];
        let expected = "\
1 of 2 groups healthy, 1 of them without all members
GROUP  LEADER  ALIVE   TERM  COMMIT  BEHIND                     WAITING
    1  node 1  2 of 3     4     120  node 2: 20, node 3: unreachable  writes 2
    2  none    2 of 3     8       9  node 3: unreachable        writes 2

ENDPOINT        NODE       VERSION   UP  GROUPS  LEADING  SYNC P50   P99  PEERS   DATA FORMAT
127.0.0.1:7400  1          0.1.0    3 s       0        0      0 µs  0 µs  1 of 2            2
127.0.0.1:7401  2          0.1.0    3 s       0        0      0 µs  0 µs  1 of 2            -
127.0.0.1:7402  no answer
! no leader in group 2: an election takes a few seconds; if this persists, check the members' disks \
and network
! node 3 at 127.0.0.1:7402 is down: start the node; if it is permanently lost, start a new node \
and run `roadstead node replace 3 NEW`, because no running node can take over its replica of group 1
! a member is down in group 1: writes succeed, but a further failure may stop them
! 127.0.0.1:7402: Connection refused
";
        let squeeze = |text: &str| {
            text.lines()
                .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
                .collect::<Vec<_>>()
        };
        assert_eq!(squeeze(&text(&answers, false)), squeeze(expected));
    }

    #[test]
    fn the_nodes_that_hold_the_cluster_version_back_are_named() {
        let (old, new) = (Some(Release::PREVIOUS), Some(Release::CURRENT));
        let notes = |version, limits: [Option<Release>; 3]| {
            let mut answers = [1, 2, 3].map(|id| node(id, &[1, 2, 3], Vec::new()));
            for (answer, limit) in answers.iter_mut().zip(limits) {
                let (status, _) = answer.answer.as_mut().unwrap();
                (status.cluster_version, status.max_cluster_version) = (limit.and(version), limit);
            }
            let text = text(&answers, false);
            let holders = text.lines().filter(|it| it.starts_with("  node "));
            holders.map(|it| it.trim().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(
            notes(old, [new, None, old]),
            ["node 2 runs 0.1.0", "node 3 sets `max_cluster_version = \"0.4\"`"]
        );
        // A version that the catalog has recorded stays.
        assert_eq!(notes(new, [new, new, old]), [""; 0]);
    }

    #[test]
    fn a_group_whose_members_serve_different_data_is_not_healthy() {
        for (outvoted, healthy) in [(true, 1), (false, 0)] {
            let mut answers = [(1, Role::Leader), (2, Role::Follower), (3, Role::Follower)]
                .map(|(id, role)| node(id, &[1, 2, 3], vec![group(1, role, Some(1), 2, 5)]));
            for (status, _) in answers.iter_mut().filter_map(|node| node.answer.as_mut().ok()) {
                let (mut alarm, reason) = (Alarm::new(Alarm::CORRUPT, 3), "why".to_owned());
                (alarm.group, alarm.outvoted, alarm.reason) = (Some(1), outvoted, reason);
                status.named_alarms.push(alarm);
            }
            let text = text(&answers, false);
            assert!(text.starts_with(&format!("{healthy} of 1 groups healthy")), "{text}");
            assert_eq!(text.matches("! node 3, alarm corrupt: why\n").count(), 1, "{text}");
        }
    }

    #[test]
    fn node_remove_is_advised_only_if_a_spare_node_is_running() {
        let member = |id, role| node(id, &[1, 2], vec![group(1, role, Some(1), 2, 5)]);
        let answers =
            [member(1, Role::Leader), member(2, Role::Follower), node(4, &[1, 2], Vec::new())];
        for (running, is_advised) in [(2, false), (3, true)] {
            let text = text(&answers[..running], false);
            assert_eq!(text.contains("node remove 3"), is_advised, "{text}");
        }
    }

    #[test]
    fn a_lost_quorum_comes_before_the_advice_to_move_replicas() {
        let member =
            |id, peers: &[u32]| node(id, peers, vec![group(1, Role::Follower, None, 2, 5)]);
        for (answers, is_lost) in
            [(vec![member(1, &[])], true), (vec![member(1, &[2]), member(2, &[1])], false)]
        {
            let text = text(&answers, false);
            assert!(text.contains("node replace 3"), "{text}");
            assert_eq!(text.contains("restore the quorum first"), is_lost, "{text}");
        }
    }

    #[test]
    fn advice_for_a_recovering_member_is_printed_once() {
        let replicas = |role| Vec::from_iter((1..=3).map(|id| group(id, role, Some(1), 2, 5)));
        let (mut recovering, reasons) = (replicas(Role::None), ["rekey it", "rekey it", "copying"]);
        for (it, reason) in recovering.iter_mut().zip(reasons) {
            (it.state, it.unavailable) = (GroupState::Recovering, Some(reason.to_owned()));
        }
        let answers = [(1, replicas(Role::Leader)), (2, replicas(Role::Follower)), (3, recovering)]
            .map(|(id, groups)| node(id, &[1, 2, 3], groups));
        let text = text(&answers, false);
        assert_eq!(reasons.map(|it| text.matches(it).count()), [1; 3], "{text}");
    }

    #[test]
    fn a_member_that_lags_behind_a_restore_or_takeover_gives_no_outdated_advice() {
        for (reason, fault) in [(CLOSED, Fault::Restoring), (FOLLOWS, Fault::FollowsNuRaft)] {
            let replica = |role| group(1, role, Some(1), 2, 5);
            let mut slow = replica(Role::Follower);
            slow.unavailable = Some(reason.to_owned());
            let answers = [(1, replica(Role::Leader)), (2, replica(Role::Follower)), (3, slow)]
                .map(|(id, group)| node(id, &[1, 2, 3], vec![group]));
            let (mut cluster, mut diagnostics) = (Cluster::new(&answers), Diagnostics::default());
            diagnostics.faults.insert(GroupId::new(1).unwrap(), fault);
            diagnostics.add_to(&mut cluster.survey, NodeId(3));
            let text = super::text(&Report::of(&answers, &cluster), false);
            assert!(text.contains("wait for the node") && !text.contains(reason), "{text}");
        }
    }

    #[test]
    fn an_outage_of_many_tenants_is_summarized() {
        let groups = (1..=1_000).map(|id| group(id, Role::Follower, None, 2, 5));
        let answers = [node(1, &[], groups.collect())];
        let mut report = Report::of(&answers, &Cluster::new(&answers));
        for it in &mut report.groups {
            (it.tenant, it.problems) =
                (format!("t{}", it.id).parse().ok(), vec![Complaint::Group(it.id.to_string())]);
        }
        let short = super::text(&report, false);
        assert!(short.lines().count() < 50 && short.contains("t7 (7)"), "{short}");
        assert!(super::text(&report, true).contains("t1000 (1000)"));
    }

    /// Goal: what is wrong is seen among many groups. Method: 40, of which the leader of one
    /// refuses writes; then one node stops.
    #[test]
    fn healthy_groups_are_counted_but_not_listed_when_they_are_many() {
        let many = |id: u32, role| {
            node(id, &[1, 2, 3], (1..=40).map(|n| group(n, role, Some(1), 2, 5)).collect())
        };
        let mut answers =
            vec![many(1, Role::Leader), many(2, Role::Follower), many(3, Role::Follower)];
        if let Ok((_, groups)) = &mut answers[0].answer {
            groups[6].unavailable = Some("its disk is stalled".to_owned());
        }
        let short = text(&answers, false);
        assert!(short.starts_with("39 of 40 groups healthy\n"), "{short}");
        assert_eq!(
            short.lines().filter(|line| line.contains("node 1")).count(),
            2,
            "the row and the problem of group 7:\n{short}"
        );
        assert!(short.contains("! group 7, node 1: its disk is stalled"), "{short}");
        assert_eq!(text(&answers, true).lines().filter(|line| line.contains("3 of 3")).count(), 40);

        answers.pop();
        for (answer, id) in answers.iter_mut().zip(1..) {
            *answer = node(id, &[1, 2], answer.answer.as_ref().unwrap().1.clone());
        }
        let short = text(&answers, false);
        assert!(
            short.starts_with("39 of 40 groups healthy, 39 of them without all members\n"),
            "{short}"
        );
        assert_eq!(
            short.lines().filter(|line| line.contains("node 3: unreachable")).count(),
            32,
            "{short}"
        );
        assert!(
            short.contains("\n    7  node 1") && short.contains("… and 8 more; --all shows them"),
            "{short}"
        );
    }
}
