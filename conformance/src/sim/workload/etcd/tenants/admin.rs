//! The operator's calls. Many are abandoned early, and repeated through another node.

use super::{Tenant, Workload, bounded, healthy, leases::LEASES_MAX};
use crate::sim::{
    tally::Check,
    workload::{
        check, draw,
        etcd::{chance, pick},
        handle, retry,
    },
};
use roadstead_api::tenants::TenantResponse;
use roadstead_env::rt::time::timeout;
use roadstead_spec::{
    cluster::{Limit, TenantChange, TenantRequest, TenantSettings},
    tenant::TenantId,
};
use std::{rc::Rc, time::Duration};

/// `None` if it has failed, or if its outcome is unknown.
async fn attempt(request: &TenantRequest) -> Option<TenantResponse> {
    let node = pick(&healthy());
    let (handle, patience) = (handle(node)?, if chance(4) { draw(1..300) } else { 5_000 });
    tracing::warn!(%node, "the operator asks for {request:?}");
    let call = handle.change_tenant("the operator", request.clone());
    let result = timeout(Duration::from_millis(patience), Box::pin(call)).await;
    let outcome = result.as_ref().map(|it| it.as_ref().map(|it| it.changed));
    tracing::warn!(tenant = %request.name, "the operator gets {outcome:?}");
    result.ok()?.ok()
}

fn request(name: &str, change: TenantChange) -> TenantRequest {
    TenantRequest::new(name.parse().expect("it is a DNS label"), change)
}

pub(super) fn set(edit: impl FnOnce(&mut TenantSettings)) -> TenantChange {
    let mut settings = TenantSettings::default();
    edit(&mut settings);
    TenantChange::Set(settings)
}

pub(super) const DELETE: TenantChange = TenantChange::Delete { grace_seconds: None };

impl Tenant {
    fn request(&self, change: TenantChange) -> TenantRequest {
        let mut request = request(self.name, change);
        request.id = self.may_have_successor.get().then_some(TenantId::new(self.id));
        request
    }

    pub(super) async fn try_change(&self, change: TenantChange) {
        attempt(&self.request(change)).await;
    }

    /// Returns once the change is acknowledged.
    pub(super) async fn change(&self, change: TenantChange) {
        let request = self.request(change);
        let call = retry(async || attempt(&request).await);
        let response = bounded(Check::Service, format!("{request:?}"), call).await;
        let is_same = response.tenant.as_ref().is_none_or(|it| it.group == self.group);
        check(Check::SingleWriter, is_same, || format!("{self} has become {response:?}"));
    }

    pub(super) async fn set_limit(&self, limit: Limit, value: Option<u64>) {
        self.change(set(|it| it.limits = [(limit, value)].into())).await;
    }
}

impl Workload {
    /// Creates the next generation of a name. It does not wait for the deletion of the last one.
    pub(super) async fn create(&self, name: &'static str, last: Option<&Tenant>) -> Rc<Tenant> {
        last.inspect(|it| it.may_have_successor.set(true));
        let mut settings = TenantSettings::default();
        settings.is_public = Some(true);
        settings.limits.insert(Limit::Leases, Some(LEASES_MAX));
        let create = retry(async || {
            if let Some(last) = last.filter(|it| it.closed.get().is_none()) {
                let delete = Box::pin(last.try_change(DELETE));
                let _ = timeout(Duration::from_millis(1 << draw(6..12)), delete).await;
            }
            // Not always, because there may be too few nodes for it.
            settings.protocol = (self.plan.has_pbft_tenants() && chance(2)).then(|| "pbft".into());
            let created = attempt(&request(name, TenantChange::Create(settings.clone()))).await;
            created?.tenant.filter(|new| last.is_none_or(|it| it.group != new.group))
        });
        let created = bounded(Check::Service, format!("the creation of {name}"), create).await;
        let tenant = Rc::new(Tenant {
            name,
            id: created.id.get(),
            group: created.group,
            is_pbft: created.protocol == "pbft",
            has_users: chance(2),
            may_deny: last.is_some().into(),
            ..Tenant::default()
        });
        let is_new = self.tenants.borrow().iter().all(|it| it.group != tenant.group);
        check(Check::Isolation, is_new, || format!("{tenant} has the group of another"));
        self.tenants.borrow_mut().push(Rc::clone(&tenant));
        tenant
    }
}
