//! The verdict on one tenant. Its causes are only notices: a tenant can bring most of them about,
//! and must not be able to make the cluster unhealthy.

use super::{Cause, GroupVerdict, RENEWAL_SECONDS, Survey, TenantUsage};
use crate::{
    GroupId,
    cluster::Tenant,
    tenant::{Limits, TenantName, TenantState},
};
use alloc::vec::Vec;

const NEAR_LIMIT_PERCENT: u64 = 80;

/// A tenant, as the catalog and all nodes together show it. Its health is that of its group.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TenantVerdict {
    /// Its name.
    pub name: TenantName,
    /// Its state in the catalog.
    pub state: TenantState,
    /// Its limits in the catalog.
    pub limits: Limits,
    /// What it uses.
    pub usage: TenantUsage,
    /// What an operator should know, beyond the causes of its group.
    pub causes: Vec<Cause>,
}

pub(super) fn judge(
    id: GroupId,
    tenant: &Tenant,
    group: &GroupVerdict,
    survey: &Survey,
) -> TenantVerdict {
    let (policy, reports) = (&tenant.policy, survey.tenants.get(&id).into_iter().flatten());
    let replicas =
        reports.clone().filter(|(node, it)| group.hosts.contains(**node) && it.data.is_some());
    let newest = replicas.max_by_key(|(node, _)| group.source == Some(**node));
    let usage =
        TenantUsage::new(newest.and_then(|it| it.1.data), reports.filter_map(|it| it.1.load));

    let is_full = usage.data.is_some_and(|it| it.no_space);
    let is_near = usage.percent_of(&policy.limits) >= NEAR_LIMIT_PERCENT;
    let renew_before = survey.unix_seconds.saturating_add_signed(RENEWAL_SECONDS);
    let mut expiries = tenant.certificates.iter().filter_map(|it| it.expires_at);
    let serves = policy.state == TenantState::Serving;
    let causes = [
        (Cause::TenantChangePending, !tenant.is_effective()),
        (Cause::TenantNoSpace, serves && is_full),
        (Cause::TenantThrottled, serves && usage.total.throttled),
        (Cause::TenantNearLimit, serves && is_near && !is_full && !usage.total.throttled),
        (Cause::TenantCertificate, serves && expiries.any(|it| it < renew_before)),
        (Cause::TenantSuspended, policy.state == TenantState::Suspended),
    ];
    TenantVerdict {
        name: policy.name.clone(),
        state: policy.state,
        limits: policy.limits,
        usage,
        causes: causes.into_iter().filter_map(|(cause, holds)| holds.then_some(cause)).collect(),
    }
}
