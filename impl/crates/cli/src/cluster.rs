//! Queries the status of each node and merges the responses into one view of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use tokio::task::JoinSet;

use roadstead_base::{
    api_types::{
        Equivocation, GroupList, GroupState, GroupStatus, NodeStatus, PeerState, PeerStatus,
        Queues, Role, StatusAnswer,
    },
    settings::HostPort,
};
use roadstead_config::Protocol;

use super::{
    admin::{Admin, AdminError},
    copies::current,
};

/// What one endpoint said.
#[derive(Debug)]
pub(super) struct NodeAnswer {
    /// Whom we asked.
    pub(super) endpoint: HostPort,
    /// Its status and groups, or why there is none.
    pub(super) answer: Result<(StatusAnswer, Vec<GroupStatus>), AdminError>,
}

/// Asks the endpoints, and then the further nodes that they name.
pub(super) async fn ask_cluster(admin: &Admin, endpoints: &[HostPort]) -> Vec<NodeAnswer> {
    let mut answers = ask_all(admin, endpoints).await;
    let known =
        answers.iter().filter_map(|it| Some((&it.endpoint, &it.answer.as_ref().ok()?.0.status)));
    let known = Vec::from_iter(known);
    // It may be a server of NuRaft, which knows no HTTP.
    let is_legacy = |node: u32| {
        known.iter().any(|(_, it)| peer(it, node).is_some_and(|it| it.header_version == Some(0)))
    };
    let further = super::nodes::others(admin, &known).await.into_iter();
    let further = further.filter(|(node, at)| !endpoints.contains(at) && !is_legacy(*node));
    let further = Vec::from_iter(further.map(|(_, address)| address));
    answers.extend(ask_all(admin, &further).await);
    answers
}

/// Asks all endpoints at once; the answers are in the order of the endpoints.
pub(super) async fn ask_all(admin: &Admin, endpoints: &[HostPort]) -> Vec<NodeAnswer> {
    let mut questions = JoinSet::new();
    for (place, endpoint) in endpoints.iter().cloned().enumerate() {
        let admin = admin.clone();
        questions.spawn(async move {
            let answer = ask(&admin, &endpoint).await;
            (place, NodeAnswer { endpoint, answer })
        });
    }
    let mut answers: BTreeMap<usize, NodeAnswer> = BTreeMap::new();
    while let Some(answered) = questions.join_next().await {
        answers.extend(answered.ok());
    }
    answers.into_values().collect()
}

async fn ask(
    admin: &Admin,
    endpoint: &HostPort,
) -> Result<(StatusAnswer, Vec<GroupStatus>), AdminError> {
    let status = admin.get(endpoint, "/v1/status").await?;
    let list: GroupList = admin.get(endpoint, "/v1/groups").await?;
    Ok((status, list.groups))
}

/// A group as all answering nodes together show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct GroupView {
    /// The group.
    pub(super) id: i32,
    /// Whether it takes writes: it has a leader that says so or that others follow, and a quorum is
    /// alive.
    pub(super) healthy: bool,
    /// Who leads in the newest epoch that any node has seen.
    pub(super) leader: Option<u32>,
    /// That epoch.
    pub(super) epoch: u64,
    /// Highest commit index that any node knows.
    pub(super) commit: u64,
    /// Members that take part, of all.
    pub(super) alive: usize,
    /// How many must.
    pub(super) quorum: usize,
    /// Each member's part.
    pub(super) members: Vec<MemberView>,
    /// What waits, on all members together.
    pub(super) queues: Queues,
    /// What is wrong with the group on nodes that answer, and what to do.
    pub(super) problems: Vec<String>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct MemberView {
    /// The member.
    pub(super) node: u32,
    /// Whether it takes part.
    pub(super) state: MemberState,
    /// Why it does not, if somebody knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    /// Its part; `None` if its node was not asked or does not answer, or does not run the group.
    pub(super) role: Option<Role>,
    /// Entries that it lacks; `None` if nobody knows.
    pub(super) behind: Option<u64>,
}

/// What is known of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberState {
    /// It says that it takes part.
    Running,
    /// It was not asked, or did not answer us; other members are connected with it.
    Connected,
    /// Other members refuse its node, or it refuses them.
    Refused,
    /// No other member that answers reaches its node.
    Unreachable,
    /// It opens its data, or installs a snapshot.
    Recovering,
    /// It stopped permanently.
    Failed,
    /// Its node does not have the group, or deletes it.
    Absent,
}

impl MemberState {
    /// Whether the member counts for a quorum.
    pub(super) const fn is_alive(self) -> bool {
        matches!(self, Self::Running | Self::Connected)
    }

    /// The name in texts.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Connected => "connected",
            Self::Refused => "refused",
            Self::Unreachable => "unreachable",
            Self::Recovering => "recovering",
            Self::Failed => "failed",
            Self::Absent => "absent",
        }
    }
}

/// What one node says of itself and of a group; `None` if it does not have the group.
type Told<'a> = (&'a NodeStatus, Option<&'a GroupStatus>);

/// Every group that any node runs, ascending by id.
pub(super) fn groups(answers: &[NodeAnswer]) -> Vec<GroupView> {
    let mut nodes: BTreeMap<u32, (&NodeStatus, BTreeMap<i32, &GroupStatus>)> = BTreeMap::new();
    for (answer, list) in answers.iter().filter_map(|node| node.answer.as_ref().ok()) {
        let status = &answer.status;
        nodes
            .entry(status.node)
            .or_insert_with(|| (status, list.iter().map(|group| (group.id, group)).collect()));
    }
    let ids: BTreeSet<i32> =
        nodes.values().flat_map(|(_, groups)| groups.keys().copied()).collect();
    let told = |id| {
        nodes
            .values()
            .map(|(status, groups)| (*status, groups.get(&id).copied()))
            .collect::<Vec<Told<'_>>>()
    };
    ids.into_iter().filter_map(|id| view_of_id(told(id))).collect()
}

/// The view of the current group. Other groups with its id are problems, and if one has a leader,
/// clients write to two.
fn view_of_id(mut nodes: Vec<Told<'_>>) -> Option<GroupView> {
    let current = current(nodes.iter().filter_map(|(_, group)| *group))?;
    let others = Vec::from_iter(nodes.iter_mut().filter_map(|(status, group)| {
        Some((status.node, group.take_if(|it| it.incarnation != current)?))
    }));
    let (mut view, holder) = (view(&nodes)?, nodes.iter().find(|it| it.1.is_some())?.0.node);
    for (node, other @ GroupStatus { id, .. }) in others {
        view.healthy &= other.leader.is_none();
        match other.state {
            GroupState::Running => view.problems.push(format!(
                "group {id}: nodes {holder} and {node} have different groups with this id; delete \
                 the copies of one with `roadstead group remove {id} --only-on NODE --even-healthy`"
            )),
            _ => view.problems.extend(problems(node, other)),
        }
    }
    Some(view)
}

fn view(nodes: &[Told<'_>]) -> Option<GroupView> {
    let told: Vec<(&NodeStatus, &GroupStatus)> =
        nodes.iter().filter_map(|(status, group)| Some((*status, (*group)?))).collect();
    let epoch = told.iter().map(|(_, group)| group.epoch).max()?;
    let newest = || told.iter().filter(|(_, group)| group.epoch == epoch);
    let leading = newest().find(|(_, group)| group.role == Role::Leader).copied();
    let leader = leading
        .map(|(status, _)| status.node)
        .or_else(|| newest().find_map(|teller| believed(nodes, *teller)));
    let authority = leading
        .or_else(|| {
            told.iter().copied().max_by_key(|(_, it)| (it.generation, it.last_epoch, it.last))
        })?
        .1;
    let last = told.iter().map(|(_, group)| group.last).max()?;
    let members: Vec<MemberView> =
        authority.members.iter().map(|&node| member(node, nodes, leading, last)).collect();
    let alive = members.iter().filter(|member| member.state.is_alive()).count();
    let quorum = Protocol::parse(&authority.consensus_protocol)
        .unwrap_or(Protocol::Raft)
        .quorum(members.len());
    Some(GroupView {
        id: authority.id,
        healthy: leader.is_some()
            && alive >= quorum
            && leading.is_none_or(|(_, group)| group.unavailable.is_none()),
        leader,
        epoch,
        commit: told.iter().map(|(_, group)| group.commit).max()?,
        alive,
        quorum,
        members,
        queues: told.iter().fold(Queues::default(), |sum, (_, group)| add(sum, group.queues)),
        problems: told.iter().flat_map(|(status, group)| problems(status.node, group)).collect(),
    })
}

/// The leader that a follower names, if that one may still lead: it does not answer us, and the
/// follower is connected with it.
fn believed(nodes: &[Told<'_>], (teller, group): (&NodeStatus, &GroupStatus)) -> Option<u32> {
    let leader =
        group.leader.filter(|leader| nodes.iter().all(|(status, _)| status.node != *leader))?;
    peer(teller, leader).is_none_or(|peer| peer.state == PeerState::Connected).then_some(leader)
}

fn peer(status: &NodeStatus, id: u32) -> Option<&PeerStatus> {
    status.peers.iter().find(|peer| peer.id == id)
}

fn member(
    node: u32,
    nodes: &[Told<'_>],
    leading: Option<(&NodeStatus, &GroupStatus)>,
    last: u64,
) -> MemberView {
    let own = nodes.iter().find(|(status, _)| status.node == node).map(|(_, group)| *group);
    let (state, reason) = match own {
        Some(None) => (MemberState::Absent, None),
        Some(Some(group)) => match &group.state {
            GroupState::Running => linked(node, nodes, leading)
                .filter(|(state, _)| !state.is_alive())
                .unwrap_or((MemberState::Running, None)),
            GroupState::Recovering => (MemberState::Recovering, group.unavailable.clone()),
            GroupState::Failed { reason } => (MemberState::Failed, Some(reason.clone())),
            GroupState::Removing => (MemberState::Absent, Some("it is being removed".to_owned())),
        },
        None => linked(node, nodes, leading).unwrap_or((MemberState::Unreachable, None)),
    };
    let group = own.flatten();
    let progress =
        leading.and_then(|(_, group)| group.progress.iter().find(|progress| progress.node == node));
    MemberView {
        node,
        state,
        reason,
        role: group.filter(|group| group.state == GroupState::Running).map(|group| group.role),
        // A new leader counts from 0 until a member has answered it.
        behind: progress
            .filter(|progress| progress.matched > 0)
            .map(|progress| progress.behind)
            .or_else(|| group.map(|group| last.saturating_sub(group.last))),
    }
}

/// How the connection to a member stands: with the leader if that answers, else with whoever has
/// the group. `None`: nobody can tell.
fn linked(
    node: u32,
    nodes: &[Told<'_>],
    leading: Option<(&NodeStatus, &GroupStatus)>,
) -> Option<(MemberState, Option<String>)> {
    let seen = |status: &NodeStatus| peer(status, node).cloned().map(|peer| (status.node, peer));
    let from_leader = leading.and_then(|(status, _)| seen(status));
    let (teller, peer) = from_leader.or_else(|| {
        let views = nodes.iter().filter_map(|(status, group)| group.and(seen(status)));
        views.min_by_key(|(_, peer)| peer.state != PeerState::Connected)
    })?;
    let state = match peer.state {
        PeerState::Connected => return Some((MemberState::Connected, None)),
        PeerState::Refused => MemberState::Refused,
        PeerState::Connecting => MemberState::Unreachable,
    };
    Some((state, peer.reason.map(|reason| format!("node {teller}: {reason}"))))
}

fn add(a: Queues, b: Queues) -> Queues {
    Queues {
        writes: a.writes + b.writes,
        write_bytes: a.write_bytes + b.write_bytes,
        reads: a.reads + b.reads,
        mailbox: a.mailbox + b.mailbox,
        persist: a.persist + b.persist,
        apply: a.apply + b.apply,
    }
}

fn problems(node: u32, group: &GroupStatus) -> impl Iterator<Item = String> {
    let liars = group
        .equivocations
        .iter()
        .map(|it| format!("member {}, view {}: {}", it.member, it.view, Equivocation::ADVICE));
    // In PBFT a change may wait for other operators.
    let is_primary = group.role == Role::Leader && group.consensus_protocol == "pbft";
    let change = group.configuration.iter().filter(move |it| is_primary && it.changing);
    why_unavailable(group)
        .into_iter()
        .chain(change.map(|it| format!("its members change: {}", it.text)))
        .chain(liars)
        .map(move |why| format!("group {}, node {node}: {why}", group.id))
}

fn why_unavailable(group: &GroupStatus) -> Option<String> {
    Some(match &group.state {
        GroupState::Failed { reason } => format!("failed: {reason}"),
        GroupState::Recovering => {
            group.unavailable.clone().unwrap_or_else(|| "recovering".to_owned())
        }
        GroupState::Removing => "being removed".to_owned(),
        GroupState::Running => group.unavailable.clone()?,
    })
}

impl GroupView {
    /// Whether every member takes part.
    pub(super) fn is_whole(&self) -> bool {
        self.alive == self.members.len()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::{
        Admin, GroupState, GroupStatus, MemberState, NodeAnswer, NodeStatus, PeerState, PeerStatus,
        Queues, Role, StatusAnswer, ask_all, groups,
    };
    use roadstead_base::api_types::{Flow, GroupCounts, MemberProgress, StorageStatus};
    use std::time::Duration;

    pub(crate) fn group(
        id: i32,
        role: Role,
        leader: Option<u32>,
        epoch: u64,
        last: u64,
    ) -> GroupStatus {
        GroupStatus {
            id,
            generation: 1,
            incarnation: "00000000000000ff".to_owned(),
            service: "kv".to_owned(),
            consensus_protocol: "raft".to_owned(),
            members: vec![1, 2, 3],
            state: GroupState::Running,
            role,
            leader,
            epoch,
            first: 1,
            last,
            commit: last,
            applied: last,
            snapshot: 0,
            progress: Vec::new(),
            queues: Queues { writes: 1, ..Queues::default() },
            idle_seconds: 0.5,
            unavailable: None,
            equivocations: Vec::new(),
            configuration: None,
            last_epoch: 0,
        }
    }

    /// A node that is connected with these of three.
    pub(crate) fn node(id: u32, connected: &[u32], list: Vec<GroupStatus>) -> NodeAnswer {
        let peer = |peer: u32| {
            let state = if connected.contains(&peer) {
                PeerState::Connected
            } else {
                PeerState::Connecting
            };
            let reason = (state != PeerState::Connected).then(|| "Connection refused".to_owned());
            PeerStatus {
                id: peer,
                addr: format!("127.0.0.1:{}", 7399 + peer),
                state,
                header_version: None,
                reason,
            }
        };
        let status = NodeStatus {
            node: id,
            cluster: "0x0".to_owned(),
            version: "0.1.0".to_owned(),
            pid: 100 + id,
            uptime_seconds: 3.0,
            listen: format!("127.0.0.1:{}", 7399 + id),
            peers: (1..=3).filter(|other| *other != id).map(peer).collect(),
            storage: StorageStatus::default(),
            groups: GroupCounts::default(),
            alarms: Vec::new(),
        };
        let mut answer = StatusAnswer::new(status, 2, Vec::new());
        answer.data_format.take_if(|_| id != 1);
        NodeAnswer {
            endpoint: format!("127.0.0.1:{}", 7399 + id).parse().unwrap(),
            answer: Ok((answer, list)),
        }
    }

    #[test]
    fn the_newest_leader_and_its_word_on_who_is_behind_count() {
        let mut leader = group(1, Role::Leader, Some(2), 5, 100);
        leader.progress = vec![
            MemberProgress { node: 1, matched: 90, behind: 10, flow: Flow::Replicate },
            MemberProgress { node: 3, matched: 1, behind: 99, flow: Flow::Snapshot },
        ];
        let answers = [
            node(1, &[2], vec![group(1, Role::Leader, Some(1), 4, 95)]),
            node(2, &[1], vec![leader]),
            node(2, &[], vec![group(1, Role::Follower, None, 9, 9)]),
        ];
        let views = groups(&answers);
        assert_eq!(views.len(), 1);
        let view = &views[0];
        assert_eq!((view.leader, view.epoch, view.alive, view.quorum), (Some(2), 5, 2, 2));
        assert_eq!(
            view.members.iter().map(|member| member.behind).collect::<Vec<_>>(),
            [Some(10), Some(0), Some(99)]
        );
        assert_eq!(view.queues.writes, 2, "an endpoint that is named twice counts once");
        assert!(view.healthy && !view.is_whole(), "two of three take writes");
        assert_eq!(view.members[2].reason.as_deref(), Some("node 2: Connection refused"));
    }

    #[test]
    fn a_member_that_a_new_leader_has_not_heard_lacks_what_it_says_itself() {
        let mut leader = group(1, Role::Leader, Some(2), 5, 100);
        let unheard = |node| MemberProgress { node, matched: 0, behind: 100, flow: Flow::Probe };
        leader.progress = vec![unheard(1), unheard(3)];
        let follower = group(1, Role::Follower, None, 4, 99);
        let view = &groups(&[node(1, &[2], vec![follower]), node(2, &[1], vec![leader])])[0];
        let behind = Vec::from_iter(view.members.iter().map(|member| member.behind));
        assert_eq!(behind, [Some(1), Some(0), None]);
    }

    /// Goal: who was not asked is not dead. Method: a healthy cluster, seen through each one of its
    /// nodes.
    #[test]
    fn one_endpoint_is_enough() {
        for asked in 1..=3 {
            let others: Vec<u32> = (1..=3).filter(|id| *id != asked).collect();
            let role = if asked == 2 { Role::Leader } else { Role::Follower };
            let view = &groups(&[node(asked, &others, vec![group(1, role, Some(2), 4, 9)])])[0];
            assert_eq!(
                (view.leader, view.alive, view.healthy, view.is_whole()),
                (Some(2), 3, true, true),
                "{view:?}"
            );
        }
    }

    #[test]
    fn a_member_that_equivocates_is_named_in_status() {
        use super::{Equivocation, problems};
        let (signed, signatures) = Default::default();
        let equivocations = vec![Equivocation { member: 3, view: 7, signed, signatures }];
        let group = GroupStatus { equivocations, ..group(1, Role::Follower, Some(2), 4, 9) };
        let line = format!("group 1, node 1: member 3, view 7: {}", Equivocation::ADVICE);
        assert_eq!(Vec::from_iter(problems(1, &group)), [line]);
    }

    #[test]
    fn a_leader_that_does_not_answer_is_believed_while_its_followers_reach_it() {
        let followers = |believed, connected: &[u32]| {
            [1, 3].map(|id| node(id, connected, vec![group(1, Role::Follower, believed, 4, 9)]))
        };
        assert_eq!(groups(&followers(Some(2), &[1, 2, 3]))[0].leader, Some(2));
        assert_eq!(groups(&followers(Some(2), &[1, 3]))[0].leader, None, "its connections broke");
        assert_eq!(
            groups(&followers(Some(1), &[1, 2, 3]))[0].leader,
            None,
            "node 1 answers that it follows"
        );
        assert_eq!(groups(&followers(None, &[1, 2, 3]))[0].leader, None);
    }

    #[test]
    fn a_member_that_the_others_refuse_is_not_alive_although_it_answers() {
        let mut leader = node(1, &[2], vec![group(1, Role::Leader, Some(1), 4, 9)]);
        if let Ok((StatusAnswer { status, .. }, _)) = &mut leader.answer {
            status.peers[1].state = PeerState::Refused;
            status.peers[1].reason = Some("an older copy of its data".to_owned());
        }
        let answers = [
            leader,
            node(2, &[1], vec![group(1, Role::Follower, Some(1), 4, 9)]),
            node(3, &[], vec![group(1, Role::Candidate, None, 3, 2)]),
        ];
        let view = &groups(&answers)[0];
        assert_eq!(
            (view.alive, view.healthy, view.members[2].state),
            (2, true, MemberState::Refused)
        );
        assert_eq!(view.members[2].reason.as_deref(), Some("node 1: an older copy of its data"));
    }

    #[test]
    fn another_group_with_the_same_id_is_named_and_not_mixed_in() {
        for (role, leader) in [(Role::Candidate, None), (Role::Leader, Some(3))] {
            let new = GroupStatus {
                generation: 2,
                members: vec![1],
                ..group(1, Role::Leader, Some(1), 1, 1)
            };
            let old = GroupStatus { incarnation: "other".into(), ..group(1, role, leader, 9, 9) };
            let view = &groups(&[node(1, &[], vec![new]), node(3, &[], vec![old])])[0];
            assert_eq!((view.leader, view.alive, view.healthy), (Some(1), 1, leader.is_none()));
            assert!(view.problems[0].contains("nodes 1 and 3 have different groups"));
        }
    }

    #[test]
    fn what_is_wrong_is_said_with_group_and_node() {
        let mut failed = group(3, Role::None, None, 4, 9);
        failed.state = GroupState::Failed { reason: "entry 7 is damaged".to_owned() };
        let answers = [
            node(1, &[2, 3], vec![failed]),
            node(2, &[1, 3], vec![group(3, Role::Leader, Some(2), 4, 9)]),
            node(3, &[1, 2], vec![]),
        ];
        let view = &groups(&answers)[0];
        assert_eq!(view.problems, ["group 3, node 1: failed: entry 7 is damaged"]);
        assert_eq!(
            (view.alive, view.healthy, view.members[0].role),
            (1, false, None),
            "node 3 does not have the group"
        );
        assert_eq!(
            view.members.iter().map(|member| member.state.name()).collect::<Vec<_>>(),
            ["failed", "running", "absent"]
        );
    }

    #[tokio::test]
    async fn an_endpoint_that_refuses_the_connection_is_an_answer_of_its_own() {
        // A listener that is gone again: its port refuses.
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let admin = Admin::with(Duration::from_secs(5), None, None).unwrap();
        let endpoint = format!("127.0.0.1:{port}").parse().unwrap();
        let answers = ask_all(&admin, &[endpoint]).await;
        let error = answers[0].answer.as_ref().unwrap_err().to_string();
        assert!(error.starts_with(&format!("127.0.0.1:{port}: Connection refused")), "{error}");
    }
}
