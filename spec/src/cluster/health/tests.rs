use super::*;
use crate::{
    Incarnation, Index, Term,
    cluster::{
        BackupSettings, CATALOG, Certificate, Group, GroupState, Node, Record, Settings, Task,
        Tenant,
    },
    raft::{Goal, NodeSet},
    tenant::{Policy, TenantId, TenantState},
};
use alloc::{string::String, vec};

const ID: GroupId = GroupId::new(7).unwrap();
const OTHER: GroupId = GroupId::new(8).unwrap();
const STORE: GroupId = GroupId::new(99).unwrap();
const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);
const N4: NodeId = NodeId(4);

/// Four nodes. Node 1 leads a group on nodes 1 to 3.
#[derive(Default)]
struct Cluster {
    intent: Option<Intent>,
    survey: Survey,
}

type Change = fn(&mut Cluster);

impl Cluster {
    fn new(has_catalog: bool) -> Self {
        let mut it = Self { intent: has_catalog.then(Intent::default), ..Self::default() };
        for node in [N1, N2, N3, N4] {
            it.survey.nodes.insert(node, NodeFacts::new(Presence::Up, String::new()));
            it.record(Record::Node(node, Node::default()));
        }
        it.place(ID, &[N1, N2, N3]);
        if has_catalog {
            it.place(STORE, &[N1, N2, N3]);
            (it.survey.catalog, it.survey.controller_ms) = (Some(STORE), Some(1_000_000));
        }
        it
    }

    fn record(&mut self, record: Record) {
        self.intent.iter_mut().for_each(|it| it.extend([record.clone()]));
    }

    fn edit(&mut self, change: impl FnOnce(&mut Group)) -> &mut Self {
        let mut group = self.intent.as_ref().unwrap().groups()[&ID].clone();
        change(&mut group);
        self.record(Record::Group(ID, group));
        self
    }

    fn place(&mut self, id: GroupId, nodes: &[NodeId]) -> &mut Self {
        let (voters, leader) = (NodeSet::from(nodes.to_vec()), Some(nodes[0]));
        let replica = ReplicaFacts { voters: voters.clone(), leader, ..ReplicaFacts::default() };
        let on = |&node: &NodeId| ReplicaFacts { node, commit: Index(9), ..replica.clone() };
        self.survey.replicas.insert(id, nodes.iter().map(on).collect());
        let (members, replicas) = (Goal { voters, ..Goal::default() }, nodes.len());
        let service = if id == STORE { CATALOG } else { "kv" }.into();
        self.record(Record::Group(id, Group { members, replicas, service, ..Group::default() }));
        self
    }

    fn node(&mut self, node: NodeId) -> &mut NodeFacts {
        self.survey.nodes.get_mut(&node).unwrap()
    }

    fn all(&mut self) -> &mut Vec<ReplicaFacts> {
        self.survey.replicas.get_mut(&ID).unwrap()
    }

    fn on(&mut self, node: NodeId) -> &mut ReplicaFacts {
        self.all().iter_mut().find(|it| it.node == node).unwrap()
    }

    fn lose(&mut self, node: NodeId, presence: Presence) -> &mut Self {
        *self.node(node) = NodeFacts::new(presence, String::new());
        self.survey.replicas.values_mut().for_each(|all| all.retain(|it| it.node != node));
        self
    }

    fn stop(&mut self, node: NodeId) -> &mut Self {
        self.lose(node, Presence::Down)
    }

    fn declare_dead(&mut self, node: NodeId) {
        self.stop(node).record(Record::Node(node, Node { is_dead: true, ..Node::default() }));
    }

    fn zones(&mut self, zones: &str) -> &mut Self {
        for (node, zone) in [N1, N2, N3, N4].into_iter().zip(zones.chars()) {
            self.node(node).zone = Some(zone.into());
            self.record(Record::Node(node, Node { zone: Some(zone.into()), ..Node::default() }));
        }
        self
    }

    fn wait(&mut self, wait: Wait, age_ms: u64, error: Option<&str>) {
        let task = serde_json::json!({
            "wait": wait, "since_ms": 0, "started_ms": 1_000_000 - age_ms, "actions": [],
            "error": error,
        });
        self.survey.tasks.insert(ID, serde_json::from_value::<Task>(task).unwrap());
        self.survey.waiting.insert(wait, 1);
    }

    /// Gives the group to a tenant with a quota of 100 bytes, and 10 watches per node.
    fn tenant(&mut self, change: fn(&mut Tenant)) -> &mut Self {
        let mut tenant = Tenant::new(Policy::new("acme".parse().unwrap(), TenantId::new(1)));
        (tenant.policy.limits.quota_bytes, tenant.policy.limits.watches) = (Some(100), Some(10));
        tenant.effective = tenant.policy.version;
        change(&mut tenant);
        self.edit(|it| it.tenant = Some(tenant.into()))
    }

    fn uses(&mut self, node: NodeId, bytes: u64, watches: u64) -> &mut Self {
        let data = Some(TenantData { bytes, no_space: bytes >= 100, ..TenantData::default() });
        let load = Some(TenantLoad { watches, throttled: watches >= 10, ..TenantLoad::default() });
        self.survey
            .tenants
            .entry(ID)
            .or_default()
            .insert(node, TenantFacts { data, load, restorable_at: None });
        self
    }

    /// A tenant that stores so many bytes, of which `history` are old revisions.
    fn stores(&mut self, bytes: u64, history: u64) {
        self.tenant(|_| {}).uses(N1, bytes, 0);
        let facts = self.survey.tenants.get_mut(&ID).unwrap().get_mut(&N1).unwrap();
        facts.data.as_mut().unwrap().history_bytes = Some(history);
    }

    /// A tenant whose archive trails it by so many seconds.
    fn trails(&mut self, to: &str, seconds: u64) {
        let mut settings = Settings::default();
        settings.shared.backup =
            Some(BackupSettings { to: to.into(), ..Default::default() }.into());
        self.tenant(|_| {}).uses(N1, 0, 0).record(Record::Settings(settings));
        self.survey.unix_seconds = 1_000 + seconds;
        self.survey.tenants.get_mut(&ID).unwrap().get_mut(&N1).unwrap().restorable_at = Some(1_000);
    }

    fn verdict(&self) -> Verdict {
        health(self.intent.as_ref(), &self.survey)
    }

    fn group(&self) -> GroupVerdict {
        self.verdict().groups[&ID].clone()
    }
}

#[track_caller]
fn check(has_catalog: bool, health: Health, cases: &[(Change, &[Cause])]) {
    for (position, (change, causes)) in cases.iter().enumerate() {
        let mut cluster = Cluster::new(has_catalog);
        change(&mut cluster);
        let verdict = cluster.verdict();
        let found = (verdict.health, Vec::from_iter(verdict.causes.into_keys()));
        assert_eq!(found, (health, causes.to_vec()), "case {position}");
    }
}

#[test]
fn outages() {
    use Cause::*;
    let cases: &[(Change, &[Cause])] = &[
        (|it| _ = it.stop(N1), &[NodeDown(N1), NoLeader]),
        (|it| _ = it.stop(N2).stop(N3), &[NodeDown(N2), NodeDown(N3), NoQuorum]),
        (|it| (it.on(N2).term, it.on(N2).leader) = (Term(5), None), &[NoLeader]),
        (|it| it.on(N1).fault = Some(Fault::NoSpace), &[Closed(Fault::NoSpace)]),
        (|it| it.stop(N4).survey.default_groups = [OTHER].into(), &[NodeDown(N4), Missing]),
        (
            |it| it.stop(N2).stop(N3).stop(N4).survey.is_from_one_node = true,
            &[Isolated, NodeDown(N2), NodeDown(N3), NodeDown(N4), NoQuorum],
        ),
    ];
    check(false, Health::Unavailable, cases);
    let cases: &[(Change, &[Cause])] = &[
        (|it| _ = it.place(ID, &[N4]).stop(N4), &[NodeDown(N4), Missing]),
        (|it| it.all().clear(), &[Missing]),
        (|it| it.edit(|it| it.state = GroupState::Creating).all().clear(), &[NoLeader]),
    ];
    check(true, Health::Unavailable, cases);
    let unheard: Change = |it| _ = it.place(ID, &[N4]).lose(N4, Presence::Silent);
    check(true, Health::Unknown, &[(unheard, &[NodeSilent(N4), Unheard])]);
}

#[test]
fn weaknesses_that_need_no_catalog() {
    use Cause::*;
    let cases: &[(Change, &[Cause])] = &[
        (|it| _ = it.stop(N3), &[NodeDown(N3), MemberDown]),
        (|it| _ = it.lose(N3, Presence::Up), &[Absent(N3)]),
        (|it| it.on(N3).leader = None, &[CutOff(N3)]),
        (|it| it.on(N3).fault = Some(Fault::Lagging), &[Member(N3, Fault::Lagging)]),
        (|it| it.on(N3).has_equivocation = true, &[Equivocation]),
        (|it| it.survey.diverged = [ID].into(), &[Diverged]),
        (|it| it.survey.default_groups = [OTHER].into(), &[NoDefaultGroup]),
        (
            |it| it.survey.default_groups = [ID, OTHER].into(),
            &[DefaultGroupsDiffer, NoDefaultGroup],
        ),
        (
            |it| it.lose(N4, Presence::Silent).survey.default_groups = [OTHER].into(),
            &[NodeSilent(N4)],
        ),
        (|it| it.place(ID, &[N1]).survey.recovered = [(ID, 3)].into(), &[UnderReplicated]),
        (|it| _ = it.zones("aabc"), &[QuorumInOneZone]),
        (|it| _ = it.zones("aabb").stop(N4), &[NodeDown(N4)]),
        (|it| it.survey.changes = [(ID, (5_000, NodeSet::of(N4)))].into(), &[Stuck]),
        (|it| it.survey.changes = [(ID, (600_000, NodeSet::new()))].into(), &[Stuck]),
        (|it| it.survey.alarms = [Default::default()].into(), &[Alarm(0)]),
        (|it| it.node(N2).resources.sync_ms = 501, &[DiskSlow(N2)]),
        (
            |it| (it.node(N2).resources.free_bytes, it.node(N2).resources.reserve_bytes) = (9, 5),
            &[DiskLow(N2)],
        ),
        (
            |it| it.node(N2).resources.expiry_seconds = [Some(RENEWAL_SECONDS), Some(-1)],
            &[Certificate { node: N2, is_authority: true, seconds_left: -1 }],
        ),
    ];
    check(false, Health::Degraded, cases);
}

#[test]
fn weaknesses_that_the_catalog_reveals() {
    use Cause::*;
    let cases: &[(Change, &[Cause])] = &[
        (|it| _ = it.edit(|it| it.replicas = 4), &[UnderReplicated]),
        (
            |it| _ = it.zones("aabc").lose(N2, Presence::Silent),
            &[NodeSilent(N2), CatalogDegraded, QuorumInOneZone],
        ),
        (|it| _ = it.place(STORE, &[N1, N4]).stop(N4), &[NodeDown(N4), CatalogUnavailable]),
        (|it| it.survey.controller_ms = None, &[NoController]),
        (|it| it.survey.is_open = true, &[Open]),
        (
            |it| it.record(Record::Settings(Settings { is_restored: true, ..Settings::default() })),
            &[Restored],
        ),
        (|it| it.wait(Wait::Unlisted, 0, None), &[Blocked(Wait::Unlisted)]),
        (|it| it.wait(Wait::NoNode, 0, None), &[Blocked(Wait::NoNode)]),
        (|it| it.wait(Wait::Moving, 5_000, Some("refused")), &[Stuck]),
        (|it| it.declare_dead(N3), &[NodeDown(N3), MemberDown, Evacuating(N3)]),
        (
            |it| it.edit(|it| it.is_pinned = true).declare_dead(N3),
            &[NodeDown(N3), MemberDown, Pinned(N3)],
        ),
    ];
    check(true, Health::Degraded, cases);
}

#[test]
fn what_is_no_ill_health() {
    let cases: &[(Change, &[Cause])] = &[
        (|_| {}, &[]),
        (|it| _ = it.zones("abca"), &[]),
        (|it| _ = it.zones("aabb"), &[]),
        (|it| _ = it.zones("abcd").place(ID, &[N1, N2]), &[]),
        (|it| it.place(ID, &[N1]).survey.recovered = [(ID, 3)].into(), &[]),
        (|it| it.edit(|it| it.state = GroupState::Deleted).all().clear(), &[]),
        (|it| it.wait(Wait::Moving, 599_999, None), &[]),
        (|it| it.survey.changes = [(ID, (4_999, NodeSet::of(N4)))].into(), &[]),
        (|it| it.declare_dead(N4), &[Cause::NodeReplaced(N4)]),
        (
            |it| it.record(Record::Settings(Settings { is_paused: true, ..Settings::default() })),
            &[Cause::Paused],
        ),
    ];
    check(true, Health::Ok, cases);
}

#[test]
fn a_leader_that_does_not_answer_is_believed_while_its_followers_reach_it() {
    use Presence::{Down, Silent};
    for (presence, named, leader) in [
        (Silent, Some(N1), Some(N1)),
        (Down, Some(N1), None),
        // Node 2 itself reports that it does not lead.
        (Silent, Some(N2), None),
        (Silent, None, None),
    ] {
        let mut cluster = Cluster::new(false);
        cluster.lose(N1, presence).on(N3).leader = named;
        cluster.on(N2).leader = named.filter(|it| *it != N2);
        assert_eq!(cluster.group().leader, leader, "{presence:?}, {named:?}");
    }
}

#[test]
fn a_member_that_the_others_refuse_is_not_alive_although_it_answers() {
    let mut cluster = Cluster::new(false);
    cluster.node(N1).broken_links.insert(N3, (MemberState::Refused, Some("old data".into())));
    let group = cluster.group();
    assert_eq!((group.alive(), group.serves()), (2, true));
    let Member { state, reason, .. } = &group.members[2];
    assert_eq!((*state, reason.as_deref()), (MemberState::Refused, Some("node 1: old data")));
}

#[test]
fn another_group_with_the_same_id_is_named_and_not_mixed_in() {
    for leader in [None, Some(N3)] {
        let mut cluster = Cluster::new(false);
        let (incarnation, term) = (Incarnation(5), Term(9));
        let old = ReplicaFacts { leader, incarnation, term, ..cluster.on(N3).clone() };
        cluster.place(ID, &[N1]).on(N1).generation = 2;
        cluster.all().push(old);
        let group = cluster.group();
        assert_eq!((group.leader, group.alive(), group.serves()), (Some(N1), 1, leader.is_none()));
        assert_eq!(group.causes, [Cause::OtherGroup(N3)]);
    }
}

#[test]
fn a_node_may_stop_only_if_a_caught_up_quorum_remains() {
    let cases: [(Change, &[GroupId]); 9] = [
        (|_| {}, &[]),
        (|it| _ = it.stop(N3), &[ID, STORE]),
        (|it| _ = it.lose(N3, Presence::Silent), &[ID, STORE]),
        (|it| it.on(N3).commit = Index(8), &[ID]),
        (|it| it.on(N3).fault = Some(Fault::Lagging), &[ID]),
        (|it| it.on(N2).fault = Some(Fault::Lagging), &[]),
        (|it| it.stop(N3).on(N2).fault = Some(Fault::Failed), &[STORE]),
        (|it| _ = it.place(ID, &[N1, N2]), &[]),
        (|it| _ = it.place(ID, &[N1, N3, N4]).stop(N4), &[]),
    ];
    for (position, (change, needy)) in cases.into_iter().enumerate() {
        let (mut cluster, committed) = (Cluster::new(true), [(ID, Index(9))].into());
        change(&mut cluster);
        let found = groups_that_need(N2, &cluster.survey, &cluster.verdict(), &committed);
        assert_eq!(found, needy, "case {position}");
    }
}

#[test]
fn a_restarted_node_catches_up_with_a_fixed_target() {
    let (mut cluster, mut catch_up) = (Cluster::new(false), CatchUp::default());
    for (leader, own, behind) in [(50, 9, vec![ID]), (500, 49, vec![ID]), (5_000, 50, vec![])] {
        (cluster.on(N1).commit, cluster.on(N3).commit) = (Index(leader), Index(own));
        assert_eq!(catch_up.behind(N3, 60_000, &cluster.survey), behind);
        assert_eq!(catch_up.is_done(), behind.is_empty());
    }
}

#[test]
fn a_group_without_a_quorum_keeps_no_node_waiting() {
    let (mut cluster, mut catch_up) = (Cluster::new(false), CatchUp::default());
    cluster.stop(N1).stop(N2).on(N3).leader = None;
    assert_eq!(catch_up.behind(N3, 100, &cluster.survey), [ID], "its peers may still connect");
    assert!(catch_up.behind(N3, 60_000, &cluster.survey).is_empty() && !catch_up.is_done());
    cluster.place(OTHER, &[N4, N3]);
    assert!(catch_up.behind(N3, 60_000, &cluster.survey).is_empty() && catch_up.is_done());
}

#[test]
fn one_pbft_member_cannot_keep_another_waiting() {
    let mut cluster = Cluster::new(false);
    cluster.place(ID, &[N1, N2, N3, N4]).on(N3).is_pbft = true;
    for (node, behind) in [(N1, vec![]), (N2, vec![ID])] {
        cluster.on(node).commit = Index(1_000);
        assert_eq!(CatchUp::default().behind(N3, 60_000, &cluster.survey), behind);
    }
}

#[test]
fn a_tenant_cannot_make_the_cluster_unhealthy() {
    fn expiring(days: u64) -> Certificate {
        Certificate { expires_at: Some(days * 86_400), ..Certificate::new([0; 32].into()) }
    }
    let cases: &[(Change, &[Cause])] = &[
        (|it| _ = it.tenant(|_| {}).uses(N1, 79, 7).uses(N2, 79, 7), &[]),
        (|it| _ = it.tenant(|_| {}).uses(N1, 80, 0), &[Cause::TenantNearLimit]),
        (|it| _ = it.tenant(|_| {}).uses(N1, 100, 0), &[Cause::TenantNoSpace]),
        (|it| it.trails("/saved", 180), &[]),
        (|it| it.trails("/saved", 181), &[Cause::TenantBackup]),
        (|it| it.trails("", 181), &[]),
        (|it| it.stores(60, 40), &[]),
        (|it| it.stores(60, 41), &[Cause::TenantHistory]),
        (|it| it.stores(95, 10), &[Cause::TenantNearLimit]),
        (|it| it.stores(100, 90), &[Cause::TenantNoSpace]),
        (|it| _ = it.tenant(|_| {}).uses(N4, 0, 10), &[Cause::TenantThrottled]),
        (|it| _ = it.tenant(|it| it.policy.version += 1), &[Cause::TenantChangePending]),
        (|it| _ = it.tenant(|it| it.certificates.push(expiring(14))), &[]),
        (|it| _ = it.tenant(|it| it.certificates.push(expiring(13))), &[Cause::TenantCertificate]),
        (
            |it| _ = it.tenant(|it| it.policy.state = TenantState::Suspended),
            &[Cause::TenantSuspended],
        ),
        (|it| _ = it.tenant(|it| it.policy.state = TenantState::Deleted).uses(N1, 100, 10), &[]),
    ];
    check(true, Health::Ok, cases);
}

#[test]
fn a_policy_that_fails_to_commit_is_stuck() {
    let fail: Change =
        |it| it.tenant(|it| it.policy.version += 1).wait(Wait::Policy, 5_000, Some("timeout"));
    check(true, Health::Degraded, &[(fail, &[Cause::Stuck, Cause::TenantChangePending])]);
}

#[test]
fn data_comes_from_the_leader_and_load_from_all_nodes() {
    let mut cluster = Cluster::new(true);
    cluster.tenant(|_| {}).uses(N1, 20, 1).uses(N2, 100, 2).uses(N4, 50, 4);
    let TenantUsage { data, total, peak, .. } = cluster.verdict().tenants[&ID].usage;
    assert_eq!((data.map(|it| it.bytes), total.watches, peak.watches), (Some(20), 7, 4));
    assert_eq!(cluster.stop(N1).stop(N2).verdict().tenants[&ID].usage.data, None);
}
