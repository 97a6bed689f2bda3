//! The verdict on one tenant. Its causes are only notices: a tenant can bring most of them about,
//! and must not be able to make the cluster unhealthy.

use super::{Cause, GroupVerdict, RENEWAL_SECONDS, Survey, TenantData, TenantUsage};
use crate::{
    GroupId,
    cluster::{Settings, Tenant},
    tenant::{Limits, TenantName, TenantState},
};
use alloc::vec::Vec;

const NEAR_LIMIT_PERCENT: u64 = 80;
/// Compacting less than this part of a quota would not help.
const HISTORY_PART_MIN: u64 = 10;
/// What a new base or another node may add to the lag of an archive.
const BACKUP_DELAY_SECONDS: u64 = 120;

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
    settings: &Settings,
    survey: &Survey,
) -> TenantVerdict {
    let (policy, reports) = (&tenant.policy, survey.tenants.get(&id).into_iter().flatten());
    let replicas =
        reports.clone().filter(|(node, it)| group.hosts.contains(**node) && it.data.is_some());
    let newest = replicas.max_by_key(|(node, _)| group.source == Some(**node));
    let restorable_at = reports.clone().filter_map(|it| it.1.restorable_at).max();
    let usage =
        TenantUsage::new(newest.and_then(|it| it.1.data), reports.filter_map(|it| it.1.load));
    let usage = TenantUsage { restorable_at, ..usage };
    let backup = settings.shared.backup.as_ref().filter(|it| !it.to.is_empty());
    let lag = survey.unix_seconds.saturating_sub(restorable_at.or(tenant.created_at).unwrap_or(0));

    let is_full = usage.data.is_some_and(|it| it.no_space);
    let is_near = usage.percent_of(&policy.limits) >= NEAR_LIMIT_PERCENT;
    let has_long_history = usage.data.is_some_and(|it| fills_quota(it, &policy.limits));
    let renew_before = survey.unix_seconds.saturating_add_signed(RENEWAL_SECONDS);
    let mut expiries = tenant.certificates.iter().filter_map(|it| it.expires_at);
    let serves = policy.state == TenantState::Serving;
    let causes = [
        (Cause::TenantChangePending, !tenant.is_effective()),
        (Cause::TenantNoSpace, serves && is_full),
        (Cause::TenantThrottled, serves && usage.total.throttled),
        (Cause::TenantNearLimit, serves && is_near && !is_full && !usage.total.throttled),
        (Cause::TenantHistory, serves && has_long_history && !is_full),
        (Cause::TenantBackup, backup.is_some_and(|it| lag > it.lag_seconds + BACKUP_DELAY_SECONDS)),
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

/// Whether old revisions take more of the quota than is still free. That is early, because a new
/// policy first compacts after its whole period.
fn fills_quota(data: TenantData, limits: &Limits) -> bool {
    data.history_bytes.zip(limits.quota_bytes).is_some_and(|(history, quota)| {
        history > quota.saturating_sub(data.bytes).max(quota / HISTORY_PART_MIN)
    })
}
