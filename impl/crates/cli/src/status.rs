//! `roadstead status`: shows leaders, quorum health, replication lag and pending work.

use std::{collections::BTreeSet, fmt::Write};

use clap::Args as ClapArgs;
use serde::Serialize;

use roadstead_base::api_types::{NamedAlarm, PeerState, PeerStatus, StatusAnswer, TransferStatus};
use roadstead_spec::priority::DEFAULT;

use super::{
    admin::Admin,
    block_on,
    cluster::{self, GroupView, NodeAnswer},
    endpoints::Endpoints,
    failure::Failure,
    output::{Output, lines, seconds, table},
};

const AFTER_HELP: &str = "\
Examples:
  roadstead status
  roadstead status --endpoints 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
  roadstead status --all --json | jq '.groups[] | select(.leader == null)'

One endpoint is enough: the nodes that it names are asked, too. A group is healthy if it takes writes,
and no members serve different data.
Exit code 1: a group is not healthy, or a node does not answer and no other has a group.
Exit code 0 does not say that all nodes run.";

/// Groups up to which the table shows all, and members that are missing in more.
const GROUPS_SHOWN: usize = 32;
/// Groups whose priorities are shown for one node.
const PRIORITIES_SHOWN: usize = 5;

/// Show the cluster: leaders, quorums, who is behind, what waits
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(flatten)]
    endpoints: Endpoints,
    /// Show healthy groups also when there are many
    #[arg(long)]
    all: bool,
}

/// What `--json` prints.
#[derive(Serialize)]
struct Report {
    nodes: Vec<NodeReport>,
    groups: Vec<GroupView>,
}

#[derive(Serialize)]
struct NodeReport {
    endpoint: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<StatusAnswer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let admin = Admin::reader(&args.endpoints)?;
    let answers =
        block_on(async { Ok(cluster::ask_cluster(&admin, &args.endpoints.nodes()).await) })?;
    if answers.iter().all(|node| node.answer.is_err()) {
        let reasons: Vec<String> = answers
            .iter()
            .filter_map(|node| node.answer.as_ref().err().map(ToString::to_string))
            .collect();
        return Err(args.endpoints.nobody(&reasons));
    }
    let report = Report::of(answers);
    output.value(&report, |report| text(report, args.all))?;
    let healthy = !report.is_inconclusive() && report.groups.iter().all(|group| group.healthy);
    if healthy { Ok(()) } else { Err(Failure::Told) }
}

impl Report {
    fn of(answers: Vec<NodeAnswer>) -> Self {
        let mut groups = cluster::groups(&answers);
        let nodes: Vec<_> = answers.into_iter().map(NodeReport::from).collect();
        let split =
            named_alarms(&nodes).filter(|it| it.kind == NamedAlarm::CORRUPT && !it.outvoted);
        let split: BTreeSet<i32> = split.filter_map(|alarm| alarm.group).collect();
        groups.iter_mut().for_each(|group| group.healthy &= !split.contains(&group.id));
        Self { nodes, groups }
    }

    /// Whether all groups, if there are any, are on nodes that do not answer.
    fn is_inconclusive(&self) -> bool {
        self.groups.is_empty() && self.nodes.iter().any(|node| node.status.is_none())
    }
}

impl From<NodeAnswer> for NodeReport {
    fn from(NodeAnswer { endpoint, answer }: NodeAnswer) -> Self {
        let (status, error) = match answer {
            Ok((status, _)) => (Some(status), None),
            Err(error) => (None, Some(error.to_string())),
        };
        Self { endpoint: endpoint.to_string(), status, error }
    }
}

fn text(report: &Report, all: bool) -> String {
    let mut text = groups_text(&report.groups, all);
    text.push('\n');
    text.push_str(&nodes_text(&report.nodes));
    text.extend(report.nodes.iter().filter_map(|node| priorities(node.status.as_ref()?)));
    text.push_str(&transfers_text(&report.nodes, all));
    for problem in problems(report) {
        let _ = writeln!(text, "! {problem}");
    }
    text
}

/// The operator's questions in their order: leader, quorum, behind, waiting. Of many groups only
/// those are shown that lack something.
fn groups_text(groups: &[GroupView], all: bool) -> String {
    let healthy = groups.iter().filter(|group| group.healthy).count();
    let lacking = groups.iter().filter(|group| group.healthy && !group.is_whole()).count();
    let mut text = format!("{healthy} of {} groups healthy", groups.len());
    text.push_str(&if lacking > 0 {
        format!(", {lacking} of them without all members\n")
    } else {
        "\n".to_owned()
    });
    let mut shown: Vec<&GroupView> = groups
        .iter()
        .filter(|group| all || groups.len() <= GROUPS_SHOWN || !group.healthy)
        .collect();
    if shown.len() < GROUPS_SHOWN && shown.len() < groups.len() {
        let room = GROUPS_SHOWN - shown.len();
        shown.extend(groups.iter().filter(|group| group.healthy && !group.is_whole()).take(room));
        shown.sort_by_key(|group| group.id);
    }
    if shown.is_empty() {
        return text;
    }
    let mut table = table(&[">GROUP", "LEADER", "ALIVE", ">TERM", ">COMMIT", "BEHIND", "WAITING"]);
    for group in &shown {
        table.add_row([
            group.id.to_string(),
            group.leader.map_or("none".to_owned(), |leader| format!("node {leader}")),
            format!(
                "{} of {}{}",
                group.alive,
                group.members.len(),
                if group.alive < group.quorum { ", no quorum" } else { "" }
            ),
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
        match (member.state.is_alive(), entries) {
            (true, None) => None,
            (true, Some(entries)) => Some(format!("node {}: {entries}", member.node)),
            (false, None) => Some(format!("node {}: {}", member.node, member.state.name())),
            (false, Some(entries)) => {
                Some(format!("node {}: {}, {entries}", member.node, member.state.name()))
            }
        }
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
    or_dash(
        waiting
            .iter()
            .filter(|(_, count)| *count > 0)
            .map(|(name, count)| format!("{name} {count}"))
            .collect(),
    )
}

fn or_dash(parts: Vec<String>) -> String {
    if parts.is_empty() { "-".to_owned() } else { parts.join(", ") }
}

fn nodes_text(nodes: &[NodeReport]) -> String {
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

/// A line for a node that has any priority but the default.
fn priorities(status: &StatusAnswer) -> Option<String> {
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
fn transfers_text(nodes: &[NodeReport], all: bool) -> String {
    let transfers = nodes.iter().filter_map(|it| it.status.as_ref()).flat_map(|it| &it.transfers);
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

/// Several nodes may report the same one; it is shown once.
fn named_alarms(nodes: &[NodeReport]) -> impl Iterator<Item = &NamedAlarm> {
    let mut seen = BTreeSet::new();
    let statuses = nodes.iter().filter_map(|node| node.status.as_ref());
    let alarms = statuses.flat_map(|status| &status.named_alarms);
    alarms.filter(move |alarm| seen.insert((alarm.kind.clone(), alarm.node, alarm.group)))
}

fn problems(report: &Report) -> impl Iterator<Item = String> {
    let silent = report.nodes.iter().filter_map(|node| node.error.clone());
    let refused = report.nodes.iter().filter_map(|node| node.status.as_ref()).flat_map(|status| {
        status.peers.iter().filter(|peer| peer.state == PeerState::Refused).map(move |peer| {
            let reason = peer.reason.as_deref().unwrap_or("no reason given");
            format!("node {}, peer {} at {}: {reason}", status.node, peer.id, peer.addr)
        })
    });
    let alarms = report.nodes.iter().filter_map(|node| node.status.as_ref()).flat_map(|status| {
        status.alarms.iter().map(move |alarm| {
            format!("node {}, alarm {}: {}", status.node, alarm.kind, alarm.reason)
        })
    });
    let named = named_alarms(&report.nodes)
        .map(|alarm| format!("node {}, alarm {}: {}", alarm.node, alarm.kind, alarm.reason));
    let inconclusive = "no node that answers has a group; those of the others may be down";
    silent
        .chain(report.is_inconclusive().then(|| inconclusive.to_owned()))
        .chain(alarms)
        .chain(named)
        .chain(refused)
        .chain(report.groups.iter().flat_map(|group| group.problems.clone()))
}

#[cfg(test)]
mod tests {
    use super::{NamedAlarm, Report, cluster, text};
    use crate::{
        admin::AdminError,
        cluster::{
            NodeAnswer,
            tests::{group, node},
        },
    };
    use roadstead_base::api_types::Role;

    /// Goal: the whole text, as an operator sees it with one node of three down.
    #[test]
    fn one_node_down() {
        let endpoint: roadstead_base::settings::HostPort = "127.0.0.1:7402".parse().unwrap();
        let down = AdminError::Unreachable {
            endpoint: endpoint.clone(),
            why: "Connection refused".to_owned(),
        };
        let answers = vec![
            node(
                1,
                &[2],
                vec![group(1, Role::Leader, Some(1), 4, 120), group(2, Role::Follower, None, 7, 9)],
            ),
            node(
                2,
                &[1],
                vec![
                    group(1, Role::Follower, Some(1), 4, 100),
                    group(2, Role::Candidate, None, 8, 9),
                ],
            ),
            NodeAnswer { endpoint, answer: Err(down) },
        ];
        let report = Report::of(answers);
        let expected = "\
1 of 2 groups healthy, 1 of them without all members
GROUP  LEADER  ALIVE   TERM  COMMIT  BEHIND                     WAITING
    1  node 1  2 of 3     4     120  node 2: 20, node 3: unreachable  writes 2
    2  none    2 of 3     8       9  node 3: unreachable        writes 2

ENDPOINT        NODE       VERSION   UP  GROUPS  LEADING  SYNC P50   P99  PEERS   DATA FORMAT
127.0.0.1:7400  1          0.1.0    3 s       0        0      0 µs  0 µs  1 of 2            2
127.0.0.1:7401  2          0.1.0    3 s       0        0      0 µs  0 µs  1 of 2            -
127.0.0.1:7402  no answer
! 127.0.0.1:7402: Connection refused
";
        let squeeze = |text: &str| {
            text.lines()
                .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
                .collect::<Vec<_>>()
        };
        assert_eq!(squeeze(&text(&report, false)), squeeze(expected));
    }

    #[test]
    fn a_group_whose_members_serve_different_data_is_not_healthy() {
        for (outvoted, healthy) in [(true, 1), (false, 0)] {
            let mut answers = [(1, Role::Leader), (2, Role::Follower), (3, Role::Follower)]
                .map(|(id, role)| node(id, &[1, 2, 3], vec![group(1, role, Some(1), 2, 5)]));
            for (status, _) in answers.iter_mut().filter_map(|node| node.answer.as_mut().ok()) {
                let (mut alarm, reason) =
                    (NamedAlarm::new(NamedAlarm::CORRUPT, 3), "why".to_owned());
                (alarm.group, alarm.outvoted, alarm.reason) = (Some(1), outvoted, reason);
                status.named_alarms.push(alarm);
            }
            let text = text(&Report::of(answers.into()), false);
            assert!(text.starts_with(&format!("{healthy} of 1 groups healthy")), "{text}");
            assert_eq!(text.matches("! node 3, alarm corrupt: why\n").count(), 1, "{text}");
        }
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
        let report = Report { groups: cluster::groups(&answers), nodes: Vec::new() };
        let short = text(&report, false);
        assert!(short.starts_with("39 of 40 groups healthy\n"), "{short}");
        assert_eq!(
            short.lines().filter(|line| line.contains("node 1")).count(),
            2,
            "the row and the problem of group 7:\n{short}"
        );
        assert!(short.contains("! group 7, node 1: its disk is stalled"), "{short}");
        assert_eq!(text(&report, true).lines().filter(|line| line.contains("3 of 3")).count(), 40);

        for (answer, id) in answers.iter_mut().zip(1..) {
            *answer = node(
                id,
                &[1, 2],
                answer.answer.as_ref().map(|(_, groups)| groups.clone()).unwrap(),
            );
        }
        answers.pop();
        let short = text(&Report { groups: cluster::groups(&answers), nodes: Vec::new() }, false);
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
