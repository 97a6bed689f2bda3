//! What each action does, and what the controller then records by itself.

use super::{Action, Change, Group, NAME, State, TENANTS, certificate, is_open, tenant_id};
use roadstead_spec::{
    NodeId,
    cluster::{
        Certificate, Limit, NodeReport, Observed, Operation, Record, Replica, Request, Rules,
        TenantChange, TenantInputs, TenantRequest, TenantSettings, confirm_policy, decide,
        decide_tenant, expire_tenants, reconcile,
    },
    tenant::{Policy, TENANT, TenantId},
};
use std::sync::Arc;

const fn node(tenant: usize) -> NodeId {
    NodeId(tenant as u32 + 1)
}

/// Time stands still, so only a purge ends a grace period.
impl TenantInputs for State {
    fn now(&self) -> u64 {
        0
    }

    fn new_id(&self) -> TenantId {
        tenant_id(self.groups.len())
    }

    fn genesis(&self, policy: &Policy) -> (String, u128) {
        (String::new(), policy.id.get().into())
    }
}

impl State {
    /// `None` if nothing has changed.
    pub(super) fn take<R: Rules>(&mut self, action: Action) -> Option<()> {
        match action {
            Action::Request(change) => self.request::<R>(change)?,
            Action::Offer { tenant, offer } => {
                let group = &mut self.groups[tenant];
                group.policy = Some(group.offers[offer].clone());
            }
            Action::Confirm(tenant) => {
                let group = &self.groups[tenant];
                self.commit(confirm_policy::<R>(&self.intent, group.id, group.policy.as_ref()?))?;
            }
            Action::Partition(tenant) => {
                self.budget.partitions -= u8::from(tenant.is_some());
                self.partitioned = tenant;
            }
            Action::Backup => self.backup = Some(Arc::clone(&self.intent)),
            Action::Restore => {
                self.intent = self.backup.take()?;
                self.budget.restores -= 1;
                self.commit(self.intent.restored());
                // The worst case: the operator resumes without waiting for any node.
                let resume =
                    Request::Set { is_paused: Some(false), replace_after_ms: None, moves: None };
                self.commit(decide(&self.intent, &self.observed(), &resume).unwrap_or_default());
            }
            Action::Recover(tenant) => {
                self.budget.recoveries -= 1;
                let group = &mut self.groups[tenant];
                group.incarnation.0 = group.incarnation.0.wrapping_add(1);
                (group.policy, group.is_rolled_back) = (group.offers.first().cloned(), true);
            }
        }
        Some(())
    }

    fn request<R: Rules>(&mut self, change: Change) -> Option<()> {
        let (mut settings, next) = (TenantSettings::default(), self.groups.len());
        let request = match change {
            Change::Create => {
                settings.members.insert(node(next));
                settings.certificates.push(Certificate::new(certificate(next)));
                TenantChange::Create(settings)
            }
            Change::Revoke => {
                settings.revoke.extend(TENANTS.map(certificate));
                TenantChange::Set(settings)
            }
            Change::SetRate => {
                settings.limits.insert(Limit::Rate, Some(self.budget.requests.into()));
                TenantChange::Set(settings)
            }
            Change::Delete => TenantChange::Delete { grace_seconds: None },
            Change::Purge => TenantChange::Purge,
        };
        let mut request = TenantRequest::new(NAME.parse().ok()?, request);
        if change == Change::Purge {
            request.id = Some(self.intent.tenant(NAME)?.1.policy.id);
        }
        let decision = decide_tenant::<R>(&self.intent, &self.observed(), &request, self).ok();
        let (id, record) = decision.filter(|(id, it)| self.intent.groups().get(id) != Some(it))?;
        if change == Change::Create {
            self.groups.push(Group {
                id,
                incarnation: record.incarnation,
                policy: Some(record.tenant.as_ref()?.policy.clone()),
                offers: Vec::new(),
                is_closed: false,
                is_rolled_back: false,
            });
        }
        self.budget.requests -= 1;
        self.commit(vec![Record::Group(id, record)])
    }

    /// Runs the controller until it has nothing left to record or delete.
    pub(super) fn settle<R: Rules>(&mut self) {
        loop {
            let observed = self.observed();
            let mut plan = reconcile::<R>(&self.intent, &observed, observed.groups());
            plan.actions.retain(|it| it.operation == Operation::Delete);
            for action in &plan.actions {
                self.groups[action.node.0 as usize - 1].policy = None;
            }
            if plan.records.is_empty() {
                plan.records = expire_tenants(&self.intent, &observed, self.now());
            }
            if self.commit(plan.records).is_none() && plan.actions.is_empty() {
                return;
            }
        }
    }

    /// `None` if there are no records.
    fn commit(&mut self, records: Vec<Record>) -> Option<()> {
        records.first()?;
        Arc::make_mut(&mut self.intent).extend(records);
        self.routes.extend(self.intent.resolve_tenant(NAME).map(|(id, it)| (id, it.policy.id)));
        for (id, record) in self.intent.tenants() {
            let tenant = record.policy.id.get() as usize;
            let group = &mut self.groups[tenant];
            if !group.offers.contains(&record.policy) {
                group.offers.push(record.policy.clone());
            }
            if record.is_effective() {
                group.is_closed |= !is_open(&record.policy, tenant);
                group.is_rolled_back &= self.intent.groups()[&id].incarnation != group.incarnation;
            }
        }
        Some(())
    }

    fn observed(&self) -> Observed {
        let mut observed = Observed::default();
        let reachable = || TENANTS.into_iter().filter(|it| self.partitioned != Some(*it));
        for tenant in reachable() {
            let mut report = NodeReport::default();
            report.connected = reachable().filter(|it| *it != tenant).map(node).collect();
            observed.set_node(node(tenant), Some(report));
            if let Some(group) = self.groups.get(tenant).filter(|it| it.policy.is_some()) {
                let mut replica = Replica::default();
                (replica.generation, replica.incarnation) = (1, group.incarnation);
                (replica.service, replica.leads) = (TENANT.to_owned(), true);
                replica.voters.insert(node(tenant));
                replica.goal.voters.insert(node(tenant));
                observed.set_replica(group.id, node(tenant), Some(replica));
            }
        }
        observed
    }
}
