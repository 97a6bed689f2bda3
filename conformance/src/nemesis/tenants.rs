//! The tenants of a run. With TLS each has a certificate. Without, they are public.

use super::{Options, admin};
use roadstead::{GroupOptions, config::Protocol, tenant::TenantSettings};
use roadstead_spec::cluster::{FIRST_TENANT_GROUP, Record};
use std::{
    io,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// `[tenants] domain`. Nothing resolves it: clients dial a node's address.
pub(super) const DOMAIN: &str = "db.test";
/// The default number of a Raft tenant's voters. Any further node proxies its requests.
pub(super) const REPLICAS: usize = 3;

const DEADLINE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(100);

/// The groups that the first tenants of a cluster get.
pub(super) fn groups(tenants: usize) -> impl Iterator<Item = i32> {
    (FIRST_TENANT_GROUP.get()..).take(tenants)
}

/// The name of the tenant that a group stores; `None` for any other group.
pub(super) fn name(group: i32) -> Option<String> {
    let first = FIRST_TENANT_GROUP.get();
    (first..admin::CATALOG).contains(&group).then(|| format!("tenant-{}", group - first + 1))
}

/// The groups and names of so many.
pub(super) fn all(tenants: usize) -> impl Iterator<Item = (i32, String)> {
    groups(tenants).filter_map(|group| Some((group, name(group)?)))
}

/// Creates them one after the other, as soon as the catalog allows it.
pub(super) async fn create(options: &Options) -> Result<(), String> {
    let (begun, node) = (Instant::now(), options.target(options.nodes));
    let mut settings = TenantSettings::default();
    settings.is_public = Some(options.certificates.is_none());
    if options.protocol == Protocol::Pbft {
        // Fewer members would not tolerate a loss of data beside the liar.
        settings.replicas = Some(options.nodes as usize);
        settings.protocol = Some(options.protocol.name().to_owned());
    }
    for (group, name) in all(options.tenants) {
        settings.certificates =
            Vec::from_iter(options.certificates.and_then(|it| it.pinned(group)));
        let tenant = loop {
            match admin::create_tenant(node, &name, &settings).await {
                Ok(tenant) => break tenant,
                Err(error) if begun.elapsed() > DEADLINE => {
                    return Err(format!("failed to create {name}: {error}"));
                }
                Err(_) => sleep(LOOK).await,
            }
        };
        if tenant.group.get() != group {
            return Err(format!("{name} has group {}, not {group}", tenant.group));
        }
    }
    Ok(())
}

/// The groups of PBFT tenants that have not changed since [`create`]. Signatures cover all of this.
pub(super) async fn as_founded(options: &Options, cluster: u128) -> io::Result<Vec<GroupOptions>> {
    let mut founded = Vec::new();
    for record in admin::catalog(options.target(options.nodes)).await?.records {
        let Record::Group(id, group) = record else { continue };
        let Some(tenant) = &group.tenant else { continue };
        let members = Vec::from_iter(group.members.voters.iter());
        let first = GroupOptions {
            protocol: Protocol::Pbft,
            genesis: serde_json::to_string(&tenant.policy).map_err(io::Error::other)?,
            ..GroupOptions::raft(id, &group.service, &members)
        };
        // Otherwise all lies would fail verification, and the run would test little.
        if first.incarnation(cluster) != group.incarnation {
            return Err(io::Error::other(format!("group {id} was founded with other options")));
        }
        founded.push(first);
    }
    if founded.len() < options.tenants {
        return Err(io::Error::other("a node's copy lacks a tenant that the node has created"));
    }
    Ok(founded)
}
