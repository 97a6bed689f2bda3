//! An operator saves and restores the groups of etcd's API while clients use them. Every response,
//! watch and backup file is checked against the group's [timeline].

pub(super) mod backup;
mod clients;
mod disaster;
mod operator;
mod target;
mod timeline;

pub use disaster::Salvage;
pub(in crate::sim) use disaster::Stage;
pub(super) use operator::{abandon, restore_in_place};

use super::{
    Etcd, GROUPS, chance,
    connection::{Session, rpc},
    error::PRECONDITION,
    swarm::Swarm,
    tenants::Tenant,
    users::PASSWORD,
};
use crate::sim::{
    plan::Plan,
    tally::Check,
    workload::{awaits, check, expect, handle, retry},
};
use backup::Backup;
use futures_util::{
    FutureExt,
    future::{join, join_all, select},
};
use roadstead::GroupOptions;
use roadstead_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};
use roadstead_spec::NodeId;
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};
use timeline::{Keys, Timeline};

pub(in crate::sim) const NAME: &str = "the restore workload";

/// It outlasts the run, so no key that uses it may disappear.
pub(super) const LEASE: i64 = 7;
pub(super) const LEASE_TTL: i64 = 3600;

/// Every write is a compare-and-swap. On a slow link, the clients could win each round against a
/// write that the workload waits for, so they stop writing after this many attempts.
const CONTENDED_ATTEMPTS: u32 = 8;

/// A `kv` group or a tenant, and what its clients know of it.
pub(super) struct Group<'a> {
    etcd: &'a Etcd,
    pub(super) options: GroupOptions,
    pub(super) tenant: Option<Rc<Tenant>>,
    prefix: &'static str,
    timeline: RefCell<Timeline>,
    /// The revision that the watcher's cache has reached.
    cached: Cell<i64>,
    /// Clients are busier meanwhile.
    is_restoring: Cell<bool>,
    /// Clients only read meanwhile; see [`CONTENDED_ATTEMPTS`].
    is_reserved: Cell<bool>,
    /// Backups that have not been restored in place.
    backups: RefCell<Vec<Backup>>,
}

pub(in crate::sim) async fn run(plan: Plan) {
    use Check::*;
    expect(&[BackupContent, CompleteState, RevisionOrder, WatchCache, SameReplicas]);
    expect(&[InPlace, Undo, Resume, StoppedBackup, OfflineRestore, UnfinishedDirectory]);
    let etcd = Etcd::new(Swarm::of(&plan));
    tracing::info!("{:?}", etcd.swarm);
    let groups = [0, 1].map(|number| {
        let ((id, prefix), hosts) = (GROUPS[number], etcd.swarm.hosts[number].clone());
        Group::new(&etcd, plan.workload_group(id, "kv", hosts), prefix, Timeline::default())
    });
    match &plan.salvage {
        Some(salvage) => salvage.inherit(&groups),
        None => set_up(&etcd, &groups).await,
    }
    let operate = async {
        if plan.salvage.is_some() {
            disaster::serve_with_quorum(&plan, &groups).await;
        }
        operator::run(&plan, &groups).await;
        join_all(groups.iter().map(Group::await_cache)).await;
    };
    let clients = groups.iter().map(|it| join(it.run_clients(), it.run_backups()));
    alongside(join_all(clients), operate).await;
    join_all(groups.iter().map(Group::finish)).await;
    disaster::salvage(&groups).await;
}

/// Creates what all backups must contain.
pub(super) async fn set_up(etcd: &Etcd, groups: &[Group<'_>]) {
    awaits(NAME, "the first writes");
    for group in groups {
        group.session().await_lease(LEASE_TTL).await;
        if etcd.swarm.authentication && group.is_default() {
            etcd.enable_authentication().await;
        } else if etcd.swarm.authentication {
            group.session().protect(PASSWORD).await;
        }
    }
    join_all(groups.iter().map(Group::await_write)).await;
}

impl Session<'_> {
    pub(super) async fn await_lease(&mut self, ttl: i64) {
        let grant = pb::LeaseGrantRequest { id: LEASE, ttl };
        retry(async || {
            // It exists if an earlier attempt has granted it.
            let granted = rpc!(self, LeaseClient::lease_grant(grant), PRECONDITION).await;
            matches!(granted, Ok(_) | Err(PRECONDITION)).then_some(())
        })
        .await;
    }
}

/// Runs `background` until `work` is done.
pub(super) async fn alongside(background: impl Future, work: impl Future<Output = ()>) {
    let background = background.then(|_| std::future::pending::<()>());
    select(work.boxed_local(), background.boxed_local()).await;
}

impl<'a> Group<'a> {
    pub(super) fn new(
        etcd: &'a Etcd,
        options: GroupOptions,
        prefix: &'static str,
        from: Timeline,
    ) -> Self {
        Self {
            etcd,
            options,
            tenant: None,
            prefix,
            timeline: from.into(),
            cached: Cell::new(0),
            is_restoring: Cell::new(false),
            is_reserved: Cell::new(false),
            backups: RefCell::default(),
        }
    }

    pub(super) fn id(&self) -> i32 {
        self.options.group.get()
    }

    fn is_default(&self) -> bool {
        self.id() == GROUPS[0].0
    }

    /// Whether the operator has created it.
    fn is_copy(&self) -> bool {
        self.tenant.is_none() && GROUPS.iter().all(|it| it.0 != self.id())
    }

    /// The lowest revision that a request may see if it begins now.
    fn floor(&self, is_stale: bool) -> i64 {
        let timeline = self.timeline.borrow();
        if is_stale { timeline.first } else { timeline.highest() }
    }

    pub(super) fn check(&self, kind: Check, holds: bool, why: impl FnOnce() -> String) {
        check(kind, holds, || format!("group {}: {}", self.id(), why()));
    }

    fn require(&self, kind: Check, verdict: Result<(), String>) {
        self.check(kind, verdict.is_ok(), || verdict.err().unwrap_or_default());
    }

    /// What ends each of its values. Only a tenant's have a mark.
    fn mark(&self) -> String {
        self.tenant.as_ref().map(|_| format!("@{}", self.id() % 1000)).unwrap_or_default()
    }

    pub(super) fn observe(&self, kind: Check, revision: i64, keys: &Keys) {
        if let Some(head) = timeline::head(keys) {
            let mark = head.value.iter().skip_while(|it| **it != b'@');
            self.check(Check::Isolation, mark.eq(self.mark().as_bytes()), || {
                format!("it shows {:?}, a value of another group", head.value)
            });
        }
        self.require(kind, self.timeline.borrow_mut().observe(revision, keys));
    }

    pub(super) async fn await_write(&self) -> i64 {
        let mut attempts = 0;
        let write = retry(async || {
            attempts += 1;
            if attempts > CONTENDED_ATTEMPTS && !self.is_reserved.replace(true) {
                tracing::info!(group = self.id(), "the clients yield to an awaited write");
            }
            self.write(&mut self.session()).await
        });
        let revision = write.await;
        self.is_reserved.set(false);
        revision
    }

    async fn await_read(&self) {
        retry(async || self.list(&mut self.session(), false).await).await;
    }

    pub(super) async fn await_cache(&self) {
        awaits(NAME, format!("a write to group {} to reach its watcher", self.id()));
        let revision = self.await_write().await;
        retry(async || (self.cached.get() >= revision).then_some(())).await;
    }

    /// Once the clients have stopped.
    async fn finish(&self) {
        awaits(NAME, format!("all replicas of group {} to catch up", self.id()));
        // All pending writes now fail their comparison.
        let last = self.await_write().await;
        let members = &self.options.members;
        let read = async |node| {
            let mut session = self.session_at(node);
            self.list(&mut session, !chance(4)).await.filter(|it| it.0 >= last)
        };
        join_all(members.iter().map(async |it| retry(async || read(*it).await).await)).await;
        self.compare_replicas(|| members.clone()).await;
        self.judge();
    }

    pub(super) async fn compare_replicas(&self, members: impl Fn() -> Vec<NodeId>) {
        let digest = async |node| handle(node)?.digest(self.options.group).await.ok();
        let digests = retry(async || {
            let all = join_all(members().into_iter().map(&digest)).await.into_iter();
            all.collect::<Option<Vec<_>>>()
                .filter(|all| !all.is_empty() && all.iter().all(|it| it.applied == all[0].applied))
        })
        .await;
        let are_equal = digests.iter().all(|it| it.sha256 == digests[0].sha256);
        self.check(Check::SameReplicas, are_equal, || format!("{digests:?}"));
    }

    pub(super) fn judge(&self) {
        for (kind, verdict) in self.timeline.borrow().judge() {
            self.require(kind, verdict);
        }
    }
}
