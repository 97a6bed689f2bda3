//! Takes one name through its generations, while clients use it.

use super::{
    PREFIX, Tenant, Workload,
    admin::{DELETE, set},
    bounded,
};
use crate::sim::{
    plan::{FaultKind, MILLI, Micros},
    tally::{Check, Situation},
    workload::{
        any_node, draw,
        etcd::{
            chance, pick,
            restore::{Group, abandon, alongside, restore_in_place},
        },
        library::disruptions::inflict,
        now, reach, retry, think,
    },
};
use futures_util::future::{join, join_all, join3};
use roadstead::GroupOptions;
use roadstead_spec::{
    cluster::{Limit, TenantChange},
    tenant::TENANT,
};
use std::rc::Rc;

/// The operator of one generation.
struct Operator<'a> {
    workload: &'a Workload,
    tenant: Rc<Tenant>,
    group: Group<'a>,
}

impl Workload {
    pub(super) async fn operate(&self, name: &'static str) {
        let mut next = Some(self.create(name, None).await);
        while let Some(tenant) = next {
            // The controller chooses the members, so a restore tries all nodes.
            let options = GroupOptions::raft(tenant.group, TENANT, &self.plan.members());
            let mut group = Group::new(&self.etcd, options, PREFIX, Default::default());
            group.tenant = Some(Rc::clone(&tenant));
            next = Box::pin(Operator { workload: self, tenant, group }.run()).await;
        }
    }
}

impl Operator<'_> {
    /// Returns the successor, if it has replaced the tenant.
    async fn run(&self) -> Option<Rc<Tenant>> {
        let (group, mut successor) = (&self.group, None);
        group.step("set-up", self.set_up()).await;
        let work = async {
            while self.workload.has_time() {
                think(400).await;
                match draw(0..16) {
                    0..3 => self.suspend().await,
                    3..5 => self.restore().await,
                    5 => drop(join(self.restore(), self.suspend()).await),
                    6..9 => self.fill_quota().await,
                    9 => self.throttle().await,
                    10..12 => self.resize().await,
                    _ => return successor = Some(self.replace().await),
                }
            }
            group.step("watch", group.await_cache()).await;
        };
        let plan = &self.workload.plan;
        let watch = Box::pin(group.watch_archive(plan));
        alongside(join3(group.run_clients(), group.use_leases(), watch), work).await;
        if plan.has_archive && successor.is_none() {
            Box::pin(group.await_archive()).await;
        }
        match successor {
            Some(_) => self.dispose().await,
            None => group.serve_everywhere().await,
        }
        successor
    }

    async fn set_up(&self) {
        let Self { tenant, group, .. } = self;
        let mut session = group.session();
        session.await_lease(group.lease_ttl()).await;
        if tenant.has_users {
            session.protect(&tenant.password()).await;
            tenant.is_protected.set(true);
        }
        retry(async || group.write(&mut session).await).await;
        reach(Situation::Tenant);
    }

    /// Runs a call that closes the tenant. Then uses connections that were open before it, often
    /// to a node that cannot have heard of the call.
    async fn close<T>(&self, kind: Check, call: impl Future<Output = T>) -> T {
        let Self { tenant, group, .. } = self;
        let stale = any_node();
        let mut sessions = [stale, stale, any_node()].map(|node| group.session_at(node));
        join_all(sessions.iter_mut().map(|it| group.list(it, true))).await;
        if chance(2) {
            let fault = pick(&[FaultKind::Isolated, FaultKind::Deaf, FaultKind::Pause]);
            inflict(0, draw(500..2_500) * MILLI, stale, fault);
        }
        tenant.may_deny.set(true);
        let result = call.await;
        tenant.closed.set(Some((now(), kind)));
        let [reader, writers @ ..] = &mut sessions;
        join(group.list(reader, false), join_all(writers.iter_mut().map(|it| group.write(it))))
            .await;
        result
    }

    async fn suspend(&self) {
        self.close(Check::Suspension, self.tenant.change(TenantChange::Suspend)).await;
        think(600).await;
        self.tenant.closed.take();
        self.tenant.change(TenantChange::Resume).await;
    }

    async fn restore(&self) {
        let (group, groups) = (&self.group, std::slice::from_ref(&self.group));
        // Equal backups would count as one restore.
        group.step("write before a restore", group.await_write()).await;
        let work = async {
            if chance(4) { abandon(groups).await } else { restore_in_place(groups).await }
        };
        group.step("restore", alongside(group.run_backups(), work)).await;
    }

    /// Clients write large values meanwhile, and compare each success with the quota.
    async fn fill_quota(&self) {
        let (Self { tenant, group, .. }, bytes) = (self, draw(8_000..20_000));
        tenant.may_be_full_until.set(Micros::MAX);
        group.compact().await;
        tenant.set_limit(Limit::QuotaBytes, Some(bytes)).await;
        tenant.quota.set(Some((now(), bytes)));
        let mut session = group.session();
        for _ in 0..8 {
            group.write(&mut session).await;
        }
        tenant.quota.take();
        tenant.set_limit(Limit::QuotaBytes, pick(&[None, Some(1 << 30)])).await;
        tenant.may_be_full_until.set(now());
    }

    /// The timeline shows that a request which a limit rejects has no effect.
    async fn throttle(&self) {
        let limit = pick(&[Limit::Rate, Limit::Connections, Limit::Watches]);
        self.tenant.set_limit(limit, Some(1)).await;
        think(2_000).await;
        self.tenant.set_limit(limit, None).await;
    }

    /// Replicas then move during the next steps.
    async fn resize(&self) {
        if !self.tenant.is_pbft {
            self.tenant.try_change(set(|it| it.replicas = Some(draw(3..=4)))).await;
        }
    }

    async fn replace(&self) -> Rc<Tenant> {
        let Self { workload, tenant, .. } = self;
        let create = Box::pin(workload.create(tenant.name, Some(tenant)));
        if chance(2) {
            return self.close(Check::SingleWriter, create).await;
        }
        self.close(Check::SingleWriter, tenant.change(DELETE)).await;
        create.await
    }

    /// A deleted tenant keeps its data until it is purged.
    async fn dispose(&self) {
        let Self { workload, tenant, group } = self;
        let save = retry(async || group.save().await);
        bounded(Check::Purge, format!("a backup of the deleted {tenant}"), save).await;
        group.judge();
        if chance(2) {
            tenant.change(TenantChange::Purge).await;
            // The catalog may not delete the replicas of a PBFT group.
            workload.purged.borrow_mut().extend((!tenant.is_pbft).then_some(tenant.group));
        }
    }
}
