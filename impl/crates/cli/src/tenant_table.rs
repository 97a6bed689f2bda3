//! The table of tenants' usage against their limits.

use super::output::{lines, table};
use indicatif::HumanBytes;
use roadstead_api::overview::{Health, TenantRow};
use roadstead_spec::tenant::{TenantName, TenantState};

/// The first `count` tenants, below a heading. Empty without tenants.
pub(crate) fn section(tenants: &[TenantRow], count: usize) -> String {
    let heading = match tenants.len() {
        0 => return String::new(),
        all if all > count => format!("{count} of {all} tenants, those with problems first"),
        _ => "tenants".to_owned(),
    };
    let rows = text(&tenants[..count.min(tenants.len())]);
    format!("\n{heading} (rate, connections and watches on the busiest node)\n{rows}")
}

pub(crate) fn text(tenants: &[TenantRow]) -> String {
    let headings = [
        "TENANT",
        "STATE",
        ">SIZE",
        ">LEASES",
        ">RATE",
        ">CONNECTIONS",
        ">WATCHES",
        "RESTORABLE UNTIL",
    ];
    let columns =
        headings.len() - usize::from(tenants.iter().all(|it| it.usage.restorable_at.is_none()));
    let mut table = table(&headings[..columns]);
    table.add_rows(tenants.iter().map(|it| {
        let (data, peak, limits) = (it.usage.data, it.usage.peak, it.limits);
        [
            it.name.to_string(),
            state(it),
            usage(data.map(|it| HumanBytes(it.bytes)), limits.quota_bytes.map(HumanBytes)),
            usage(data.map(|it| it.leases), limits.leases),
            usage(Some(peak.requests_per_second), limits.rate),
            usage(Some(peak.connections), limits.connections),
            usage(Some(peak.watches), limits.watches),
            it.usage.restorable_at.map_or_else(|| "-".to_owned(), crate::time::local),
        ]
        .into_iter()
        .take(columns)
    }));
    lines(&table)
}

/// A group's id, with its tenant if it has one.
pub(crate) fn group_label(id: i32, tenant: Option<&TenantName>) -> String {
    tenant.map_or_else(|| id.to_string(), |name| format!("{name} ({id})"))
}

fn usage<T: std::fmt::Display>(used: Option<T>, limit: Option<T>) -> String {
    let used = used.map_or("?".to_owned(), |it| it.to_string());
    used + &limit.map(|it| format!(" / {it}")).unwrap_or_default()
}

fn state(tenant: &TenantRow) -> String {
    let notes = [
        (tenant.state == TenantState::Suspended, "suspended"),
        (tenant.state == TenantState::Deleted, "deleted"),
        (tenant.health != Health::Ok, tenant.health.name()),
        (tenant.usage.data.is_some_and(|it| it.no_space), "NOSPACE"),
        (tenant.usage.total.throttled, "throttled"),
    ];
    let notes = Vec::from_iter(notes.into_iter().filter_map(|(holds, note)| holds.then_some(note)));
    if notes.is_empty() { "serving".to_owned() } else { notes.join(", ") }
}
