//! Queries each node, and passes the responses to [`health`].

use super::admin::{Admin, AdminError};
use futures_util::future::{join, join_all};
pub(super) use roadstead_api::health::{Complaint, GroupView};
use roadstead_api::{
    catalog::Listing,
    health::{Diagnostics, Statuses, add_catalog, add_status},
    types::{GroupList, GroupStatus, NodeStatus},
};
use roadstead_base::settings::HostPort;
use roadstead_spec::{
    NodeId,
    cluster::{
        Intent,
        health::{Survey, Verdict, health},
    },
};
use std::{collections::BTreeMap, time::Duration};

const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(1);

/// What one endpoint said.
#[derive(Debug)]
pub(super) struct NodeAnswer {
    /// Whom we asked.
    pub(super) endpoint: HostPort,
    /// Its status and groups, or why there is none.
    pub(super) answer: Result<(NodeStatus, Vec<GroupStatus>), AdminError>,
}

/// Asks the endpoints, and then the further nodes that they name.
pub(super) async fn ask_cluster(admin: &Admin, endpoints: &[HostPort]) -> Vec<NodeAnswer> {
    let mut answers = ask_all(admin, endpoints).await;
    let known = answers.iter().filter_map(|it| Some((&it.endpoint, &it.answer.as_ref().ok()?.0)));
    let known = Vec::from_iter(known);
    // It may be a server of NuRaft, which knows no HTTP.
    let peers = || known.iter().flat_map(|it| &it.1.peers);
    let is_legacy = |node| peers().any(|it| it.id == node && it.header_version == Some(0));
    let further = super::nodes::others(admin, &known).await.into_iter();
    let further = further.filter(|(node, at)| !endpoints.contains(at) && !is_legacy(*node));
    let further = Vec::from_iter(further.map(|(_, address)| address));
    answers.extend(ask_all(admin, &further).await);
    answers
}

/// Asks all endpoints at once; the answers are in the order of the endpoints.
pub(super) async fn ask_all(admin: &Admin, endpoints: &[HostPort]) -> Vec<NodeAnswer> {
    let ask = async |endpoint: &HostPort| {
        let status = admin.get(endpoint, "/v1/status").await?;
        Ok((status, admin.get::<GroupList>(endpoint, "/v1/groups").await?.groups))
    };
    let answers = join_all(endpoints.iter().map(ask)).await;
    let pairs = endpoints.iter().cloned().zip(answers);
    pairs.map(|(endpoint, answer)| NodeAnswer { endpoint, answer }).collect()
}

/// The input of the verdict.
#[derive(Default)]
pub(super) struct Cluster<'a> {
    pub(super) survey: Survey,
    intent: Option<Intent>,
    endpoints: BTreeMap<NodeId, &'a HostPort>,
    replicas: Statuses<'a>,
}

/// Every group that any node runs, ascending by id.
pub(super) fn groups(answers: &[NodeAnswer]) -> Vec<GroupView> {
    Cluster::new(answers).judge().1
}

impl<'a> Cluster<'a> {
    /// A node counts once, however many endpoints lead to it.
    pub(super) fn new(answers: &'a [NodeAnswer]) -> Self {
        let mut cluster = Self::default();
        for NodeAnswer { endpoint, answer } in answers {
            if let Ok((status, groups)) = answer
                && cluster.endpoints.insert(NodeId(status.node), endpoint).is_none()
            {
                add_status(&mut cluster.survey, status, groups);
                for it in groups {
                    cluster.replicas.entry(it.id).or_default().insert(NodeId(status.node), it);
                }
            }
        }
        cluster
    }

    /// Adds the diagnostics and the newest copy of the catalog.
    pub(super) async fn complete(&mut self, admin: &Admin) -> Result<(), AdminError> {
        let asked = self.endpoints.values().map(|at| admin.get(at, "/v1/diagnostics"));
        let all = self.endpoints.iter().zip(join_all(asked).await);
        let all: Vec<(_, Diagnostics)> = all.filter_map(|it| Some((it.0, it.1.ok()?))).collect();
        let copies = all.iter().filter_map(|((_, at), it)| Some((it.head?, it, **at)));
        if let Some((.., at)) = copies.max_by_key(|it| (it.0, it.1.knows_controller())) {
            let progress = async {
                all.iter().find(|it| it.1.knows_controller())?;
                let asked = admin.get(at, "/v1/catalog/progress");
                tokio::time::timeout(CONTROLLER_TIMEOUT, asked).await.ok()?.ok()
            };
            let (listing, progress) = join(admin.get(at, "/v1/catalog"), progress).await;
            let Listing { head, records, .. } = listing?;
            add_catalog(&mut self.survey, head, progress);
            self.intent = Some(Intent::from_iter(records));
        }
        all.iter().for_each(|((node, _), it)| it.add_to(&mut self.survey, **node));
        Ok(())
    }

    pub(super) fn judge(&self) -> (Verdict, Vec<GroupView>) {
        let verdict = health(self.intent.as_ref(), &self.survey);
        let view =
            |(id, it): (&_, _)| GroupView::new(*id, it, &self.survey, &verdict, &self.replicas);
        let groups = verdict.groups.iter().map(view).collect();
        (verdict, groups)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use roadstead_api::{health::complaints, overview::Health, types::*};
    use serde_json::{from_value, json};

    pub(crate) fn group(
        id: i32,
        role: Role,
        leader: Option<u32>,
        epoch: u64,
        last: u64,
    ) -> GroupStatus {
        let status = json!({
            "id": id, "generation": 1, "incarnation": "00000000000000ff", "service": "kv",
            "consensus_protocol": "raft", "members": [1, 2, 3], "state": "running", "role": role,
            "leader": leader, "epoch": epoch, "first": 1, "last": last, "commit": last,
            "last_epoch": epoch, "applied": last, "snapshot": 0, "idle_seconds": 0.5,
            "queues": Queues { writes: 1, ..Queues::default() },
        });
        from_value(status).unwrap()
    }

    /// A node that is connected with these of three.
    pub(crate) fn node(id: u32, connected: &[u32], list: Vec<GroupStatus>) -> NodeAnswer {
        let address = |id: u32| format!("127.0.0.1:{}", 7399 + id);
        let peers = Vec::from_iter((1..=3).filter(|peer| *peer != id).map(|peer| {
            let reason = (!connected.contains(&peer)).then_some("Connection refused");
            let state = reason.map_or("connected", |_| "connecting");
            json!({ "id": peer, "addr": address(peer), "state": state, "reason": reason })
        }));
        let status = json!({
            "node": id, "cluster": "0x0", "version": "0.1.0", "pid": 100 + id, "peers": peers,
            "uptime_seconds": 3.0, "listen": address(id), "data_format": (id == 1).then_some(2),
            "storage": StorageStatus::default(), "groups": GroupCounts::default(), "alarms": [],
        });
        let answer = Ok((from_value(status).unwrap(), list));
        NodeAnswer { endpoint: address(id).parse().unwrap(), answer }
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
        assert!(view.healthy && view.health == Health::Degraded, "two of three take writes");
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
                (view.leader, view.alive, view.healthy, view.health),
                (Some(2), 3, true, Health::Ok),
                "{view:?}"
            );
        }
    }

    #[test]
    fn a_member_that_equivocates_is_named_in_status() {
        let (signed, signatures) = Default::default();
        let equivocations = vec![Equivocation { member: 3, view: 7, signed, signatures }];
        let group = GroupStatus { equivocations, ..group(1, Role::Follower, Some(2), 4, 9) };
        let line = format!("group 1, node 1: member 3, view 7: {}", Equivocation::ADVICE);
        assert_eq!(Vec::from_iter(complaints(1, &group).map(|it| it.to_string())), [line]);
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
        assert_eq!(json!(view.problems), json!(["group 3, node 1: failed: entry 7 is damaged"]));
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
