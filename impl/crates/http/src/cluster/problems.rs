//! Says what is wrong with a cluster and what to do: once per cause, however many groups it has.

use super::merge::Heard;
use roadstead_base::{
    api_types::Equivocation,
    env::clock::unix_time,
    overview::{Health, NodeState, Problem},
};
use roadstead_node::NodeReport;
use roadstead_shard::Trouble;
use std::collections::BTreeMap;

/// Why a node's state is unknown.
pub(super) const OLD: &str = "it runs an earlier release, which answers no surveys";
pub(super) const LATE: &str = "it is connected, and has not answered in time";
pub(super) const CUT_OFF: &str = "others reach it, and the node that you asked does not";

/// Groups that one problem names.
const NAMED_MAX: usize = 8;
/// A p99 of syncs from which on a disk is slow. Source: etcd's alert rules.
const SLOW_SYNC_SECONDS: f64 = 0.5;
const DAY_SECONDS: u64 = 24 * 3_600;
/// A certificate that ends sooner is to be renewed.
const RENEWAL_SECONDS: u64 = 14 * DAY_SECONDS;

/// The worst that is wrong with a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    NoQuorum,
    NoLeader,
    NoSpace,
    Restoring,
    FollowsNuRaft,
    Unheard,
    Liar,
    /// The voter on this node applies nothing new.
    Member(u32, Trouble),
    /// This node is a voter, and does not have the group.
    Absent(u32),
    /// This node runs another group with the same id.
    OtherGroup(u32),
    /// The voter on this node knows no leader, while others do.
    Leaderless(u32),
    NodeDown,
}

impl Cause {
    pub(super) const fn health(self) -> Health {
        match self {
            Self::NoQuorum
            | Self::NoLeader
            | Self::NoSpace
            | Self::Restoring
            | Self::FollowsNuRaft => Health::Unavailable,
            Self::Unheard => Health::Unknown,
            Self::Liar
            | Self::Member(..)
            | Self::Absent(_)
            | Self::OtherGroup(_)
            | Self::Leaderless(_)
            | Self::NodeDown => Health::Degraded,
        }
    }

    pub(super) fn problem(self, mut groups: Vec<i32>) -> Problem {
        let (text, advice) = self.explain();
        let text = match groups[..] {
            [id] => format!("{text} group {id}"),
            _ => format!("{text} {} groups", groups.len()),
        };
        groups.truncate(NAMED_MAX);
        let critical = self.health() == Health::Unavailable
            || matches!(self, Self::Liar | Self::OtherGroup(_));
        Problem { critical, text, advice, groups }
    }

    /// What is wrong, to be followed by the groups; and what to do.
    fn explain(self) -> (String, String) {
        let (text, advice) = match self {
            Self::NoQuorum => (
                "no quorum in",
                "start their members; if most are permanently lost, see `roadstead group recover \
                 --help`",
            ),
            Self::NoLeader => (
                "no leader in",
                "an election takes a few seconds; if it lasts, `roadstead status` says why",
            ),
            Self::NoSpace => ("full disks stop the writes of", "free room on their nodes' disks"),
            Self::Restoring => (
                "a restore has closed",
                "wait for it, or repeat `roadstead backup restore` if it was interrupted",
            ),
            Self::FollowsNuRaft => (
                "NuRaft still takes the writes of",
                "see `roadstead nuraft status`, and take over once NuRaft has stopped",
            ),
            Self::Unheard => ("no member has answered for", "ask one of their nodes"),
            Self::Liar => ("a member lies in", Equivocation::ADVICE),
            Self::NodeDown => (
                "a member is down in",
                "they take writes, and may not survive a further failure; bring the node back",
            ),
            Self::Member(node, trouble) => {
                return (format!("node {node} applies nothing new in"), trouble.to_string());
            }
            Self::OtherGroup(node) => {
                let advice = "clients of the two see different data; delete the copies of one with \
                              `roadstead group remove ID --only-on NODE --even-healthy`";
                return (
                    format!("node {node} has another group in the place of"),
                    advice.to_owned(),
                );
            }
            Self::Leaderless(node) => {
                let advice = "if it lasts, check that it has the leader's address and reaches it";
                return (format!("node {node} does not hear the leader of"), advice.to_owned());
            }
            Self::Absent(node) => {
                let advice =
                    "repeat the `roadstead group add` or `group remove` that was cut short";
                return (format!("node {node} lacks its copy of"), advice.to_owned());
            }
        };
        (text.to_owned(), advice.to_owned())
    }
}

/// Node ids with commas between them.
pub(super) fn list(nodes: &[u32]) -> String {
    Vec::from_iter(nodes.iter().map(u32::to_string)).join(", ")
}

/// The critical ones first; among them and among the others, causes before their effects.
pub(super) fn all(nodes: &[Heard], unwell: &[(Cause, i32)]) -> Vec<Problem> {
    let mut all = Vec::from_iter(nodes.iter().filter_map(of_silence));
    if nodes.len() > 2 && nodes.iter().filter(|it| it.state != NodeState::Down).count() == 1 {
        let text = "this node reaches no other".to_owned();
        let advice = "it may be cut off or removed, and the cluster well; ask another node before \
                      you follow any further advice";
        all.push(Problem { critical: true, text, advice: advice.to_owned(), groups: Vec::new() });
    }
    let reports = || nodes.iter().filter_map(|it| Some((it.id, &it.fresh()?.node)));
    // Several nodes may report the same alarm.
    let alarms = reports().flat_map(|(_, report)| &report.alarms);
    let alarms = BTreeMap::from_iter(alarms.map(|it| ((it.node, &it.kind, it.group), &it.reason)));
    all.extend(alarms.into_iter().map(|((node, kind, group), reason)| Problem {
        critical: true,
        text: format!("node {node} has the alarm {kind}"),
        advice: reason.clone(),
        groups: group.into_iter().collect(),
    }));
    all.extend(reports().flat_map(|(node, report)| of_node(node, report)));
    all.extend(of_groups(unwell));
    all.sort_by_key(|problem| !problem.critical);
    all
}

fn of_silence(Heard { id, addr, state, reason, .. }: &Heard) -> Option<Problem> {
    let (text, advice) = match state {
        NodeState::Up => return None,
        NodeState::Down => (
            format!("node {id} at {addr} is down"),
            format!(
                "start it; if it is lost, `roadstead node remove {id}` moves its members to other \
                 nodes, and `roadstead node replace {id} NEW` to a new one"
            ),
        ),
        NodeState::Unknown => {
            (format!("node {id} at {addr} has not answered"), reason.clone().unwrap_or_default())
        }
    };
    Some(Problem { critical: false, text, advice, groups: Vec::new() })
}

fn of_node(node: u32, report: &NodeReport) -> Vec<Problem> {
    let mut found = Vec::new();
    let mut add = |critical, text: String, advice: &str| {
        found.push(Problem { critical, text, advice: advice.to_owned(), groups: Vec::new() });
    };
    let (free, reserve) = (report.disk_free_bytes, report.reserve_bytes);
    if (reserve..reserve.saturating_mul(2)).contains(&free) {
        let text =
            format!("the disk of node {node} has {} MiB left for data", (free - reserve) >> 20);
        add(false, text, "free room there, or compact the history of its groups");
    }
    if report.sync_seconds[1] > SLOW_SYNC_SECONDS {
        let text =
            format!("the disk of node {node} takes up to {} s to sync", report.sync_seconds[1]);
        add(
            false,
            text,
            &format!("check it; `roadstead node drain {node}` moves its leaders away"),
        );
    }
    let now = unix_time().as_secs();
    for (name, end) in ["certificate", "certificate authority"].iter().zip(report.certificates_end)
    {
        let Some(end) = end.filter(|end| *end < now + RENEWAL_SECONDS) else { continue };
        let when = match end.checked_sub(now) {
            Some(left) => format!("ends within {} days", left / DAY_SECONDS + 1),
            None => "has expired".to_owned(),
        };
        let advice = "replace the files of [tls]; the node reads them without a restart";
        add(end < now, format!("the {name} of node {node} {when}"), advice);
    }
    found
}

fn of_groups(unwell: &[(Cause, i32)]) -> impl Iterator<Item = Problem> {
    let mut causes: Vec<(Cause, Vec<i32>)> = Vec::new();
    for &(cause, id) in unwell {
        match causes.iter_mut().find(|(known, _)| *known == cause) {
            Some((_, groups)) => groups.push(id),
            None => causes.push((cause, vec![id])),
        }
    }
    causes.into_iter().map(|(cause, groups)| cause.problem(groups))
}
