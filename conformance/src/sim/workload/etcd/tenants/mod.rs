//! Tenants and the default group use the same keys, leases and user names, while an operator takes
//! each tenant name through several generations.
//!
//! Each of them is a [`Group`] of the restore workload, with its clients and its timeline. What only
//! tenants promise is checked by [`Tenant`]. If the etcd or the restore workload runs too, the
//! default group is theirs.

mod admin;
mod archive;
mod defects;
mod leases;
mod operator;
mod strangers;
mod tenant;

pub(in crate::sim) use defects::SharedCache;
pub(super) use tenant::Tenant;

use super::{
    Etcd, GROUPS,
    restore::{self, Group, alongside},
    swarm::Swarm,
};
use crate::sim::{
    bug::Bug,
    plan::{FaultKind, Plan, SECOND},
    tally::Check,
    workload::{admin::controller, check, expect, group_id, now, retry, think, with_cluster},
};
use futures_util::future::{join, join_all, join3};
use roadstead::{GroupOptions, NodeOptions, api::types::Role};
use roadstead_env::rt::time::timeout;
use roadstead_spec::{GroupId, NodeId, cluster::FIRST_TENANT_GROUP};
use std::{cell::RefCell, rc::Rc, time::Duration};

const DOMAIN: &str = "db.test";
const NAMES: [&str; 3] = ["alpha", "bravo", "delta"];
const PREFIX: &str = GROUPS[0].1;

/// How long one step may take once the faults are over. It may include a replica's move.
const STEP_SECONDS: u64 = 45;

struct Workload {
    plan: Plan,
    etcd: Etcd,
    /// All that were ever created.
    tenants: RefCell<Vec<Rc<Tenant>>>,
    /// Their replicas must disappear.
    purged: RefCell<Vec<GroupId>>,
}

impl Plan {
    pub(in crate::sim) fn add_tenants(&mut self) {
        self.make_room_for_workloads();
        (self.has_controller, self.has_tenants) = (true, true);
    }

    /// Removes the usual groups, which the default group's users would close to their clients.
    /// Most seeds also let the first tenants start before the faults do.
    pub(in crate::sim) fn adapt_to_tenants(&mut self) {
        (self.groups, self.clients) = (Vec::new(), 0);
        self.faults.retain(|it| !matches!(it.kind, FaultKind::Burst { .. }));
        let delay = if self.seed % 4 == 1 { 0 } else { 2 * SECOND };
        self.faults_until += delay;
        for fault in &mut self.faults {
            fault.at += delay;
            if let FaultKind::Compact(group) = &mut fault.kind {
                *group = group_id(FIRST_TENANT_GROUP.get() + group.get());
            }
        }
    }

    pub(in crate::sim) fn has_pbft_tenants(&self) -> bool {
        self.has_tenants && (self.seed % 5 == 2 || self.has_pbft())
    }

    /// `None` if another workload has it.
    fn default_group(&self) -> Option<GroupOptions> {
        (!self.has_etcd_clients).then(|| self.workload_group(GROUPS[0].0, "kv", 2..=4))
    }
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    if let Some(default) = plan.default_group() {
        options.etcd.default_group = Some(default.group);
        options.groups.push(default);
    }
    options.tenant_domain =
        DOMAIN.parse().ok().filter(|_| plan.bug != Some(Bug::ServerNameIgnored));
}

pub(in crate::sim) async fn run(plan: Plan) {
    use Check::*;
    expect(&[Isolation, Stranger, Discretion, SingleWriter, Suspension, Quota, LeaseLimit, Purge]);
    expect(&[CompleteState, RevisionOrder, WatchCache, SameReplicas, InPlace, Undo, Service]);
    bounded(Service, "the creation of the catalog".into(), controller::adopt(&plan)).await;
    if plan.has_archive {
        archive::turn_on(&plan).await;
    }
    let names = &NAMES[..if plan.seed % 7 == 3 { 3 } else { 2 }];
    let (etcd, (tenants, purged)) = (Etcd::new(Swarm::of(&plan)), Default::default());
    let workload = Workload { plan, etcd, tenants, purged };
    let operators = join_all(names.iter().map(|name| workload.operate(name)));
    join3(operators, workload.use_default_group(), workload.run_strangers()).await;
    for group in workload.purged.take() {
        let lacks = |node| with_cluster(|it| it.status(node, group).is_none());
        let gone = retry(async || healthy().into_iter().all(lacks).then_some(()));
        bounded(Purge, format!("the purge of group {group}"), gone).await;
    }
}

impl Workload {
    fn has_time(&self) -> bool {
        now() < self.plan.faults_until
    }

    async fn use_default_group(&self) {
        let Some(options) = self.plan.default_group() else { return };
        let group = Group::new(&self.etcd, options, PREFIX, Default::default());
        group.step("set-up", restore::set_up(&self.etcd, std::slice::from_ref(&group))).await;
        let work = async {
            while self.has_time() {
                think(500).await;
            }
            group.step("watch", group.await_cache()).await;
        };
        alongside(join(group.run_clients(), group.use_leases()), work).await;
        group.serve_everywhere().await;
    }
}

impl Group<'_> {
    async fn step<T>(&self, what: &str, work: impl Future<Output = T>) -> T {
        bounded(Check::Service, format!("the {what} of group {}", self.id()), work).await
    }

    /// Once its clients have stopped.
    async fn serve_everywhere(&self) {
        // A node with a replica relays nothing, since a member must not believe a single other one.
        let has_replica = |node| with_cluster(|it| it.status(node, self.options.group).is_some());
        for node in healthy().into_iter().filter(|it| !(self.lacks_key(*it) && has_replica(*it))) {
            let mut session = self.session_at(node);
            let write = retry(async || self.write(&mut session).await);
            self.step(&format!("last write through node {node}"), write).await;
        }
        self.step("comparison", self.compare_replicas(|| self.healthy_members())).await;
        self.judge();
    }

    /// Empty while it has no leader.
    fn healthy_members(&self) -> Vec<NodeId> {
        let leader = with_cluster(|it| {
            let all = it.plan.members().into_iter();
            let all = all.filter_map(|node| it.status(node, self.options.group));
            all.filter(|it| it.role == Role::Leader).max_by_key(|it| it.epoch)
        });
        let members = leader.map(|it| it.members).unwrap_or_default();
        healthy().into_iter().filter(|it| members.contains(&it.0) && !self.lacks_key(*it)).collect()
    }

    /// A PBFT member that has lost its disk is faulty until operators approve its new key.
    fn lacks_key(&self, node: NodeId) -> bool {
        self.tenant.as_ref().is_some_and(|it| it.is_pbft)
            && with_cluster(|it| it.plan.forgets(node))
    }
}

/// The nodes without a permanent fault.
fn healthy() -> Vec<NodeId> {
    with_cluster(|it| it.plan.members().into_iter().filter(|node| !it.is_faulty(*node)).collect())
}

/// Fails the run unless `work` ends soon after the faults.
async fn bounded<T>(kind: Check, what: String, work: impl Future<Output = T>) -> T {
    let faults = with_cluster(|it| it.plan.faults_until.saturating_sub(it.now));
    let limit = Duration::from_micros(faults + STEP_SECONDS * SECOND);
    let result = timeout(limit, Box::pin(work)).await;
    check(kind, result.is_ok(), || format!("{what} does not end"));
    match result {
        Ok(result) => result,
        Err(_) => std::future::pending().await,
    }
}
