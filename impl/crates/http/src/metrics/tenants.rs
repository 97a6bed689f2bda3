//! The metrics of tenants. A node exports those that have a replica or clients on it, and of many
//! only those closest to a limit, so that the number of series is bounded.

use super::encode::{Kind, many, one};
use crate::cluster::Latest;
use prometheus_client::registry::Registry;
use roadstead_api::overview::{Health, TenantUsage};
use roadstead_cluster::usage::{Resource, Usage};
use roadstead_node::Handle;
use roadstead_spec::{
    GroupId,
    cluster::health::TenantFacts,
    tenant::{Limits, TenantId, TenantName, TenantState},
};
use std::{cmp::Reverse, collections::BTreeMap};

/// A tenant on this node.
struct Local {
    name: TenantName,
    id: TenantId,
    group: GroupId,
    limits: Limits,
    facts: TenantFacts,
}

impl Local {
    /// Each resource that the tenant holds here, with its usage and limit.
    fn resources(&self) -> impl Iterator<Item = (&'static str, u64, Option<u64>)> {
        let Limits { quota_bytes, leases, rate, connections, watches, .. } = self.limits;
        let data = self
            .facts
            .data
            .map(|it| [("bytes", it.bytes, quota_bytes), ("leases", it.leases, leases)]);
        let load = self.facts.load.map(|it| {
            [
                ("rate", it.requests_per_second, rate),
                ("connections", it.connections, connections),
                ("watches", it.watches, watches),
            ]
        });
        data.into_iter().flatten().chain(load.into_iter().flatten())
    }
}

/// A tenant, the value of the second label, and the sample.
type Sample<'a> = (&'a TenantName, &'a str, u64);

fn labelled<'a>(
    registry: &mut Registry,
    kind: Kind,
    about: (&str, &str),
    label: &'static str,
    samples: impl Iterator<Item = Sample<'a>>,
) {
    many(registry, kind, about, &Vec::from_iter(samples), |&(tenant, text, value)| {
        (vec![("tenant", tenant.to_string()), (label, text.to_owned())], value as f64)
    });
}

/// Deleted tenants are left out, because a successor would have the same labels.
fn choose(handle: &Handle, facts: &BTreeMap<GroupId, TenantFacts>, room: usize) -> Vec<Local> {
    let all = handle.internal().with_catalog(|catalog| {
        let live = catalog.intent.tenants().filter(|it| it.1.policy.state != TenantState::Deleted);
        Vec::from_iter(live.filter_map(|(group, tenant)| {
            let (policy, facts) = (&tenant.policy, *facts.get(&group)?);
            Some(Local {
                name: policy.name.clone(),
                id: policy.id,
                group,
                limits: policy.limits,
                facts,
            })
        }))
    });
    let mut all = all.unwrap_or_default();
    all.sort_by_cached_key(|it| {
        let usage = TenantUsage::new(it.facts.data, it.facts.load);
        Reverse((usage.peak.throttled, usage.percent_of(&it.limits), it.facts.load.is_some()))
    });
    all.truncate(room);
    all
}

/// What up to `room` tenants use on this node.
pub(super) fn usage(
    registry: &mut Registry,
    handle: &Handle,
    facts: &BTreeMap<GroupId, TenantFacts>,
    room: usize,
) {
    let chosen = choose(handle, facts, room);
    let help = "Number of tenants for which per-tenant metrics are exported";
    one(registry, Kind::Gauge, "tenants_exported", help, chosen.len() as f64);
    many(
        registry,
        Kind::Gauge,
        ("tenant_info", "Always 1; the labels map the tenant to its group"),
        &chosen,
        |it| (vec![("tenant", it.name.to_string()), ("group", it.group.to_string())], 1.0),
    );
    let resources = || chosen.iter().flat_map(|it| it.resources().map(|of| (&it.name, of)));
    let used = resources().map(|(tenant, (resource, used, _))| (tenant, resource, used));
    labelled(
        registry,
        Kind::Gauge,
        ("tenant_usage", "The tenant's resource usage on this node"),
        "resource",
        used,
    );
    let limits =
        resources().filter_map(|(tenant, (resource, _, limit))| Some((tenant, resource, limit?)));
    labelled(
        registry,
        Kind::Gauge,
        ("tenant_limit", "The tenant's limit for the resource"),
        "resource",
        limits,
    );
    clients(
        registry,
        &Vec::from_iter(chosen.iter().filter_map(|it| handle.internal().tenants().usage_of(it.id))),
    );
}

fn clients(registry: &mut Registry, active: &[Usage]) {
    let mut figure = |kind, about, of: fn(&Usage) -> u64| {
        many(registry, kind, about, active, |it| {
            (vec![("tenant", it.name.to_string())], of(it) as f64)
        });
    };
    figure(Kind::Counter, ("tenant_requests", "The tenant's requests that were admitted"), |it| {
        it.requests
    });
    figure(Kind::Counter, ("tenant_delayed", "Requests delayed by the rate limit"), |it| {
        it.delayed
    });
    figure(
        Kind::Gauge,
        ("tenant_memory_bytes", "Bytes of memory in use for the tenant's clients"),
        |it| it.memory_bytes,
    );
    let rejected = active.iter().flat_map(|it| {
        Resource::ALL.iter().map(move |limit| (&it.name, limit.as_str(), it.rejected(*limit)))
    });
    let about = ("tenant_rejected", "Requests rejected because they exceeded a tenant limit");
    labelled(registry, Kind::Counter, about, "resource", rejected);
}

/// The verdict on the whole cluster's tenants, with the problems of the worst `room`.
pub(super) fn verdict(registry: &mut Registry, latest: Option<&Latest>, room: usize) {
    let all = latest.iter().flat_map(|it| &it.overview.tenants);
    let live = all.filter(|it| it.state != TenantState::Deleted);
    let about = ("cluster_tenants", "Number of tenants in the cluster, excluding deleted ones");
    many(registry, Kind::Gauge, about, latest, |_| (Vec::new(), live.clone().count() as f64));
    let archived =
        live.clone().filter_map(|it| Some((&it.name, it.usage.restorable_at?))).take(room);
    let about = (
        "tenant_restorable_timestamp_seconds",
        "The newest time that the tenant's archive can restore",
    );
    many(registry, Kind::Gauge, about, &Vec::from_iter(archived), |&(tenant, time)| {
        (vec![("tenant", tenant.to_string())], time as f64)
    });
    let problems = live.take(room).flat_map(|it| {
        let outage = (it.health == Health::Unavailable).then_some(it.health.name());
        it.causes.iter().map(String::as_str).chain(outage).map(|cause| (&it.name, cause, 1))
    });
    let about = ("tenant_problem", "1 for each problem that affects the tenant, by cause");
    labelled(registry, Kind::Gauge, about, "cause", problems);
}
