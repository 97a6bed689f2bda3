//! `roadstead tenant delete`.

use super::{Namesake, api::Tenants, report};
use crate::{failure::Failure, nodes, output::Output, time::rfc3339};
use roadstead_api::{tenants::TenantInfo, types::ErrorCode};
use roadstead_base::input;
use roadstead_config::Protocol;
use roadstead_spec::tenant::TenantName;
use serde::de::IgnoredAny;
use std::time::Duration;

const HELP: &str = "\
The tenant's name can be reused immediately. During the grace period, `roadstead tenant undelete` \
brings it back. To stop a tenant temporarily, suspend it.

Examples:
  roadstead tenant delete acme --yes
  roadstead tenant delete acme --purge --yes";

/// Delete a tenant; its data is kept for a grace period
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// Confirm the deletion
    #[arg(long)]
    yes: bool,
    /// How long to keep the tenant's data, such as 12h or 30d [default: 7d]
    #[arg(long, value_name = "TIME", value_parser = grace)]
    grace: Option<Duration>,
    /// Remove the tenant's data immediately
    #[arg(long, conflicts_with = "grace")]
    purge: bool,
    #[command(flatten)]
    tenant: Namesake,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let Namesake { id, target } = &args.tenant;
    let name = &target.name;
    if !args.yes {
        let when = if args.purge { "now" } else { "after the grace period" };
        return Err(Failure::Usage(format!(
            "this stops tenant {name}, and removes its data {when}; add --yes to \
             confirm"
        )));
    }
    let query = [
        args.grace.map(|grace| format!("grace_seconds={}", grace.as_secs())),
        args.purge.then(|| "purge=true".to_owned()),
        id.map(|id| format!("id={id}")),
    ];
    let tenants = Tenants::new(&target.writer)?;
    let response =
        tenants.delete(name, &Vec::from_iter(query.into_iter().flatten()).join("&")).await?;
    let Some(tenant) = &response.tenant else {
        return report(&response, format!("no such tenant: {name}; nothing was deleted"), output);
    };
    let is_pbft = tenant.protocol == Protocol::Pbft.name();
    if is_pbft && tenant.is_purging {
        remove_replicas(&tenants, tenant).await?;
    }
    let data = match tenant.purge_at.filter(|_| !tenant.is_purging) {
        Some(at) if is_pbft => match approve_purge(&tenants, name, tenant, at).await? {
            errors if errors.is_empty() => format!("is kept until {}", rfc3339(at)),
            errors => {
                output.warn(&format!(
                    "some members have not approved the purge, and keep the data until their \
                     owners run this command with --id {}: {}",
                    tenant.id,
                    errors.join("; ")
                ));
                format!("is kept at least until {}", rfc3339(at))
            }
        },
        Some(at) => format!("is kept until {}", rfc3339(at)),
        None => "is being removed".to_owned(),
    };
    report(&response, format!("deleted tenant {name}; its data {data}"), output)
}

/// Lets each PBFT member delete its replica from the time `at`. Returns why some have not agreed.
/// `name` is the one that the operator gave, since a Byzantine node may have forged `tenant`.
async fn approve_purge(
    tenants: &Tenants,
    name: &TenantName,
    tenant: &TenantInfo,
    at: u64,
) -> Result<Vec<String>, Failure> {
    let nodes = nodes::addresses(&tenants.admin, &tenants.endpoints).await?;
    let path = format!("/v1/tenants/{name}/approvals?id={}&not_before={at}", tenant.id);
    let (body, mut errors) = (serde_json::Map::new(), Vec::new());
    for member in &tenant.members {
        let Some(node) = nodes.get(&member.0) else {
            errors.push(format!("the address of node {member} is unknown"));
            continue;
        };
        if let Err(error) = tenants.admin.post::<IgnoredAny>(node, &path, &body).await {
            errors.push(error.to_string());
        }
    }
    Ok(errors)
}

/// A PBFT member does not let the controller delete its replica, so the operator has to.
async fn remove_replicas(tenants: &Tenants, tenant: &TenantInfo) -> Result<(), Failure> {
    let nodes = nodes::addresses(&tenants.admin, &tenants.endpoints).await?;
    let (path, mut errors) = (format!("/v1/groups/{}", tenant.group), Vec::new());
    for node in tenant.members.iter().filter_map(|member| nodes.get(&member.0)) {
        if let Err(error) = tenants.admin.delete::<IgnoredAny>(node, &path).await
            && !matches!(error.code(), Some(ErrorCode::NoSuchGroup | ErrorCode::Removed))
        {
            errors.push(error.to_string());
        }
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(Failure::unavailable(
        format!("tenant {} is deleted, but replicas remain: {}", tenant.name, errors.join("; ")),
        format!("run the command again with --id {} when those nodes are up", tenant.id),
    ))
}

/// Requires a unit, because `--grace 30` must not purge after 30 seconds if days were meant. `M`
/// could be minutes or months.
fn grace(text: &str) -> Result<Duration, &'static str> {
    let is_ambiguous = text.trim().parse::<f64>().is_ok() || text.contains('M');
    let time = input::duration(text, Duration::ZERO).filter(|_| !is_ambiguous);
    time.ok_or("expected a duration with a unit, such as 30min, 12h or 30d")
}
