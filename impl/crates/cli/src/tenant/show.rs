//! `roadstead tenant list` and `tenant show`.

use super::{
    Namesake, Target,
    api::{Tenants, tenant_of},
    pem, report,
};
use crate::{
    endpoints::Writer,
    failure::Failure,
    output::{self, Output, lines, table},
    tenant_table,
    time::rfc3339,
    values::UNLIMITED,
};
use indicatif::HumanBytes;
use roadstead_api::{
    overview::TenantRow,
    tenants::{TenantInfo, TenantList, TenantResponse},
};
use roadstead_spec::{
    cluster::{Certificate, health::Health},
    tenant::TenantState,
};
use std::time::Duration;

/// List the tenants, with their usage and limits
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  roadstead tenant list")]
pub(crate) struct List {
    /// List the deleted tenants whose data is still kept
    #[arg(long)]
    deleted: bool,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

pub(super) async fn list(args: &List, output: Output) -> Result<(), Failure> {
    let mut list: TenantList = Tenants::new(&args.writer)?.read("").await?;
    if list.is_stale {
        output.warn("the catalog is unavailable, so this list may be out of date");
    }
    list.tenants.retain(|it| (it.state == TenantState::Deleted) == args.deleted);
    output.value(&list, |list| match (&list.tenants[..], args.deleted) {
        ([], false) => "no tenants; `roadstead tenant create NAME --out DIR` adds one".to_owned(),
        ([], true) => "no deleted tenants".to_owned(),
        (tenants, false) => usage_table(tenants),
        (tenants, true) => deleted_table(tenants),
    })
}

pub(super) async fn show(args: &Namesake, output: Output) -> Result<(), Failure> {
    let Target { name, writer } = &args.target;
    let query = args.id.map(|id| format!("?id={id}")).unwrap_or_default();
    let response: TenantResponse = Tenants::new(writer)?.read(&format!("/{name}{query}")).await?;
    report(&response, details(tenant_of(&response)?, response.domain.as_deref()), output)
}

fn usage_table(tenants: &[TenantInfo]) -> String {
    let mut text = tenant_table::text(&Vec::from_iter(tenants.iter().map(TenantRow::from)));
    for tenant in tenants.iter().filter(|it| !it.is_effective) {
        text += &format!(
            "! {}: its last change is not in effect yet; see `roadstead status`\n",
            tenant.name
        );
    }
    text
}

fn deleted_table(tenants: &[TenantInfo]) -> String {
    let mut table = table(&["TENANT", "ID", "STATE", ">SIZE", "DELETED", "KEPT UNTIL"]);
    for it in tenants {
        let [size, ..] = figures(it);
        let [since, until] = [it.deleted_at, it.purge_at].map(|at| or_dash(at.map(rfc3339)));
        table.add_row([it.name.to_string(), it.id.to_string(), state(it), size.used, since, until]);
    }
    lines(&table)
}

fn details(tenant: &TenantInfo, domain: Option<&str>) -> String {
    let access = if tenant.is_public {
        "anyone, until the tenant enables authentication"
    } else {
        "with a certificate"
    };
    let facts = [
        ("id", Some(tenant.id.to_string())),
        ("group", Some(format!("{}: {}", tenant.group, placement(tenant)))),
        ("host name", domain.map(|domain| format!("{}.{domain}", tenant.name))),
        ("access", Some(access.to_owned())),
        ("storage", storage(tenant)),
        ("history", Some(history(tenant))),
        (
            "restorable",
            tenant
                .usage
                .and_then(|it| Some(format!("until {}", crate::time::local(it.restorable_at?)))),
        ),
        ("created", tenant.created_at.map(rfc3339)),
        ("deleted", tenant.deleted_at.map(rfc3339)),
        ("kept until", tenant.purge_at.map(rfc3339)),
        ("purge", tenant.is_purging.then(|| "waiting for all nodes to erase the data".to_owned())),
    ];
    let mut text = format!("tenant {}: {}\n", tenant.name, state(tenant));
    text.extend(facts.into_iter().filter_map(|(label, it)| Some(format!("  {label:12}{}\n", it?))));
    text.extend(tenant.causes.iter().map(|cause| format!("! {cause}; see `roadstead status`\n")));

    let mut usage = table(&["RESOURCE", ">USED", ">LIMIT"]);
    for Figure { resource, used, limit } in figures(tenant) {
        usage.add_row([resource, &used, limit.as_deref().unwrap_or(UNLIMITED)]);
    }
    let mut certificates = table(&["CERTIFICATE", "USER", "EXPIRES"]);
    for it in &tenant.certificates {
        certificates.add_row([it.fingerprint.to_string(), user(it), expiry(it)]);
    }
    let certificates =
        if certificates.is_empty() { "no certificates".to_owned() } else { lines(&certificates) };
    [text, lines(&usage), certificates].join("\n")
}

fn storage(tenant: &TenantInfo) -> Option<String> {
    let data = tenant.usage?.data?;
    let history = data.history_bytes?;
    let live = data.bytes.saturating_sub(history);
    Some(format!("{} of live data, {} of history", HumanBytes(live), HumanBytes(history)))
}

fn history(tenant: &TenantInfo) -> String {
    match tenant.history_ms.map(Duration::from_millis) {
        None => "kept until the tenant compacts, or for the cluster's `--history`".to_owned(),
        Some(kept) if kept.is_zero() => "kept until the tenant compacts".to_owned(),
        Some(kept) => format!("kept for {}", humantime::format_duration(kept)),
    }
}

struct Figure {
    resource: &'static str,
    used: String,
    limit: Option<String>,
}

/// Limits that apply on each node are compared with the busiest node.
fn figures(TenantInfo { usage, limits, .. }: &TenantInfo) -> [Figure; 5] {
    let (data, peak) = (usage.and_then(|it| it.data), usage.map(|it| it.peak));
    let figure = |resource, used: Option<u64>, limit: Option<u64>, text: fn(u64) -> String| {
        Figure { resource, used: or_dash(used.map(text)), limit: limit.map(text) }
    };
    let (size, count) = (|it| HumanBytes(it).to_string(), |it: u64| it.to_string());
    [
        figure("storage", data.map(|it| it.bytes), limits.quota_bytes, size),
        figure("leases", data.map(|it| it.leases), limits.leases, count),
        figure("requests/s per node", peak.map(|it| it.requests_per_second), limits.rate, count),
        figure("connections per node", peak.map(|it| it.connections), limits.connections, count),
        figure("watches per node", peak.map(|it| it.watches), limits.watches, count),
    ]
}

fn state(tenant: &TenantInfo) -> String {
    let state = match (tenant.state, tenant.health) {
        (TenantState::Serving, Some(health @ Health::Unavailable)) => health.name().to_owned(),
        (state, _) => format!("{state:?}").to_lowercase(),
    };
    match (tenant.is_purging, tenant.is_effective) {
        (true, _) => "purging".to_owned(),
        (false, true) => state,
        (false, false) => state + " (change pending)",
    }
}

pub(super) fn placement(tenant: &TenantInfo) -> String {
    let members = Vec::from_iter(tenant.members.iter().map(|it| it.0));
    let placement = format!("{}, members {}", tenant.protocol, output::list(&members));
    if members.len() < tenant.replicas {
        format!("{placement} (only {} of {} replicas)", members.len(), tenant.replicas)
    } else {
        placement
    }
}

pub(super) fn validity(certificate: &Certificate) -> String {
    format!("user {}, valid until {}", user(certificate), expiry(certificate))
}

/// The name comes from a certificate, and must not pose as another row.
fn user(certificate: &Certificate) -> String {
    or_dash(certificate.user.as_ref().map(|it| it.replace(char::is_control, "\u{fffd}")))
}

fn expiry(certificate: &Certificate) -> String {
    let note = if pem::has_expired(certificate) { " (expired)" } else { "" };
    or_dash(certificate.expires_at.map(rfc3339)) + note
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}
