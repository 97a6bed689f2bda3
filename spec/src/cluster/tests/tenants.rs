//! What the model of tenants leaves out: time, ids, PBFT and lost nodes.

use super::{
    fake::{new_groups, pause},
    id, set,
};
use crate::{
    GroupId, NodeId,
    cluster::{
        Certificate, FIRST_TENANT_GROUP, Group, Intent, Node, NodeReport, NodeState, Observed,
        Production, Record, Refusal, Replica, Request, TenantChange, TenantInputs, TenantRefusal,
        TenantRequest, TenantSettings, Wait, confirm_policy, decide, decide_tenant, expire_tenants,
        reconcile,
    },
    tenant::{Policy, TENANT, TenantId, TenantState},
};
use alloc::string::String;

/// Four nodes, and tenants that are all named `acme`.
#[derive(Default)]
struct Cluster {
    intent: Intent,
    observed: Observed,
    now: u64,
    next_id: u64,
}

impl TenantInputs for Cluster {
    fn now(&self) -> u64 {
        self.now
    }

    fn new_id(&self) -> TenantId {
        TenantId::new(self.next_id)
    }

    fn genesis(&self, _: &Policy) -> (String, u128) {
        (String::new(), self.next_id.into())
    }
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self::default();
        cluster.set_up(4);
        cluster.request(&Request::Adopt).unwrap();
        cluster
    }

    /// The nodes above `last` are down.
    fn set_up(&mut self, last: u32) {
        let report =
            NodeReport { connected: set(1..=last), signers: set(1..=4), ..NodeReport::default() };
        (1..=4).for_each(|it| {
            self.observed.set_node(NodeId(it), (it <= last).then(|| report.clone()))
        });
    }

    fn request(&mut self, request: &Request) -> Result<(), Refusal> {
        decide(&self.intent, &self.observed, request).map(|it| self.intent.extend(it))
    }

    fn change(&mut self, change: TenantChange) -> Result<GroupId, Refusal> {
        let request = TenantRequest::new("acme".parse().unwrap(), change);
        let (id, group) =
            decide_tenant::<Production>(&self.intent, &self.observed, &request, self)?;
        self.intent.extend([Record::Group(id, group)]);
        self.next_id += 1;
        Ok(id)
    }

    /// A change that the group confirms.
    fn apply(&mut self, change: TenantChange) -> GroupId {
        let id = self.change(change).unwrap();
        self.confirm(id, &self.policy(id));
        id
    }

    fn confirm(&mut self, id: GroupId, policy: &Policy) {
        self.intent.extend(confirm_policy::<Production>(&self.intent, id, policy));
    }

    fn policy(&self, id: GroupId) -> Policy {
        self.intent.groups()[&id].tenant.as_ref().unwrap().policy.clone()
    }

    fn expire(&mut self, now: u64) {
        self.now = now;
        for _ in 0..2 {
            self.intent.extend(expire_tenants(&self.intent, &self.observed, now));
        }
        assert_eq!(self.intent, self.intent.records().collect(), "the index is outdated");
    }
}

fn create() -> TenantChange {
    TenantChange::Create(TenantSettings::default())
}

const fn delete(seconds: u64) -> TenantChange {
    TenantChange::Delete { grace_seconds: Some(seconds) }
}

#[test]
fn a_history_setting_needs_the_cluster_version_and_leaves_the_group_alone() {
    let mut it = Cluster::new();
    let keep = |history_ms| TenantSettings { history_ms, ..TenantSettings::default() };
    let hour = Some(3_600_000);
    assert_eq!(it.change(TenantChange::Create(keep(Some(hour)))), Err(Refusal::ClusterVersion));
    let mut settings = it.intent.settings().clone();
    settings.version = Some(crate::version::Release::CURRENT);
    it.intent.extend([Record::Settings(settings)]);

    let id = it.apply(TenantChange::Create(keep(Some(hour))));
    assert!(it.change(TenantChange::Create(keep(Some(None)))).is_err());
    assert!(it.change(TenantChange::Set(keep(Some(Some(999))))).is_err());
    for (change, kept) in [(None, hour), (Some(Some(0)), Some(0)), (Some(None), None)] {
        it.change(TenantChange::Set(keep(change))).unwrap();
        let tenant = it.intent.groups()[&id].tenant.as_ref().unwrap();
        assert_eq!((tenant.history_ms, tenant.is_effective()), (kept, true));
    }
}

#[test]
fn a_majority_of_the_replicas_can_found_a_tenant() {
    let mut it = Cluster::new();
    it.set_up(1);
    assert_eq!(it.change(create()), Err(Refusal::TooFewNodes { replicas: 3, nodes: 1 }));
    it.set_up(2);
    let id = it.apply(create());
    let group = &it.intent.groups()[&id];
    assert!(set(1..=2).iter().all(|it| group.members.voters.contains(it)));
    assert_eq!((group.members.voters.len(), group.replicas), (3, 3), "two would tolerate no fault");
}

#[test]
fn data_is_kept_until_the_grace_period_ends_in_a_current_catalog() {
    let mut it = Cluster::new();
    let group = it.apply(create());
    it.apply(delete(10));
    it.expire(9);
    it.apply(delete(20));
    it.apply(TenantChange::Delete { grace_seconds: None });
    it.expire(19);
    it.intent.extend(it.intent.restored());
    it.confirm(group, &it.policy(group));
    it.expire(20);
    assert!(it.intent.groups()[&group].is_listed());
    it.request(&pause(false)).unwrap();
    it.expire(20);
    assert!(!it.intent.has_tenants());
}

#[test]
fn ids_are_never_shared_or_reused() {
    let (mut it, first) = (Cluster::new(), FIRST_TENANT_GROUP.get());
    it.request(&Request::AddGroups(new_groups(first, first))).unwrap();
    it.observed.set_replica(id(first + 1), NodeId(1), Some(Replica::default()));
    let report = NodeReport { reserved: [id(first + 2)].into(), ..NodeReport::default() };
    it.observed.set_node(NodeId(2), Some(report));
    assert_eq!(it.apply(create()), id(first + 3));
    it.apply(delete(0));
    it.expire(0);
    it.set_up(4);

    let reuse = Request::AddGroups(new_groups(first + 3, first + 3));
    assert_eq!(it.request(&reuse), Err(Refusal::TenantGroup(id(first + 3))));
    it.next_id = 0;
    assert_eq!(it.change(create()), Err(TenantRefusal::IdUsed.into()));
    it.next_id = 1;
    assert_eq!(it.apply(create()), id(first + 4));
}

#[test]
fn a_tenant_without_a_quorum_keeps_its_name_until_its_nodes_are_given_up() {
    let mut it = Cluster::new();
    let group = it.apply(create());
    it.set_up(3);
    it.change(TenantChange::Suspend).unwrap();
    assert_eq!(it.change(TenantChange::Resume), Err(TenantRefusal::Pending(group).into()));
    it.change(delete(0)).unwrap();
    it.expire(1);
    assert!(it.intent.groups()[&group].is_listed());
    it.change(TenantChange::Purge).unwrap();
    it.expire(1);
    assert_eq!(it.change(create()), Err(TenantRefusal::NotSealed(group).into()));
    it.intent
        .extend([Record::Node(NodeId(4), Node { state: NodeState::Removed, ..Node::default() })]);
    it.expire(1);
    assert!(it.apply(create()) > group);
}

#[test]
fn a_purge_ends_when_every_node_has_reported_that_it_has_erased_the_data() {
    let mut it = Cluster::new();
    let group = it.apply(create());
    it.apply(delete(0));
    it.set_up(3);
    it.expire(0);
    assert!(it.intent.groups()[&group].is_purged() && it.intent.has_tenants());
    let report = NodeReport { leftovers: [group].into(), ..NodeReport::default() };
    it.observed.set_node(NodeId(4), Some(report));
    it.expire(0);
    assert!(it.intent.has_tenants());
    it.set_up(4);
    it.expire(0);
    assert!(!it.intent.has_tenants());
}

#[test]
fn the_older_of_two_tenants_with_one_name_is_suspended() {
    let mut it = Cluster::new();
    let older = it.apply(create());
    let newer = id(older.get() + 1);
    it.intent.extend([Record::Group(newer, Group { service: TENANT.into(), ..Group::default() })]);
    it.confirm(newer, &Policy::new("acme".parse().unwrap(), TenantId::new(9)));
    assert_eq!(it.intent.resolve_tenant("acme").unwrap().0, newer);
    assert_eq!(
        [older, newer].map(|id| it.policy(id).state),
        [TenantState::Suspended, TenantState::Serving]
    );
}

#[test]
fn a_pbft_tenant_is_listed_until_its_members_approve_the_purge() {
    let mut it = Cluster::new();
    let settings = TenantSettings { protocol: Some("pbft".into()), ..TenantSettings::default() };
    let group = it.apply(TenantChange::Create(settings));
    let incarnation = it.intent.groups()[&group].incarnation;
    it.observed.set_replica(
        group,
        NodeId(4),
        Some(Replica { incarnation, is_pbft: true, ..Replica::default() }),
    );
    it.apply(delete(0));
    assert!(!it.intent.groups()[&group].purges_approved(incarnation, 5, 5));
    it.expire(0);
    let purges = |replica, now| it.intent.groups()[&group].purges_approved(replica, 5, now);
    let other = crate::Incarnation(!incarnation.0);
    assert!(purges(incarnation, 5) && !purges(incarnation, 4) && !purges(other, 5));
    assert_eq!(
        reconcile::<Production>(&it.intent, &it.observed, [group]).waits[&group],
        Wait::Approval
    );
    it.set_up(3);
    it.expire(0);
    assert!(it.intent.has_tenants());
    it.set_up(4);
    it.expire(0);
    assert!(!it.intent.has_tenants());
}

#[test]
fn a_silent_node_does_not_prevent_creation() {
    let mut it = Cluster::new();
    it.observed.set_node(NodeId(4), None);
    assert_eq!(it.change(create()), Ok(FIRST_TENANT_GROUP));
}

#[test]
fn a_tenant_with_the_most_certificates_can_still_rotate_one() {
    let mut it = Cluster::new();
    let adding = |bytes: core::ops::Range<u8>| TenantSettings {
        certificates: bytes.map(|it| Certificate::new([it; 32].into())).collect(),
        ..TenantSettings::default()
    };
    it.apply(TenantChange::Create(adding(0..32)));
    let mut next = adding(32..33);
    assert_eq!(
        it.change(TenantChange::Set(next.clone())),
        Err(TenantRefusal::TooManyCertificates.into())
    );
    next.revoke.push([0; 32].into());
    it.apply(TenantChange::Set(next));
    let repeated = it.change(TenantChange::Create(adding(0..32)));
    assert_eq!(repeated, Err(TenantRefusal::Exists("other certificates").into()));
}
