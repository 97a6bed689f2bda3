//! Restores what the saved catalog recorded: operators, settings, tenants, and each group's placement
//! and access. These are ordinary requests to the live catalog, so they are safe to repeat.

use super::{
    inventory::Inventory,
    load::{How, Loader},
};
use crate::{copies::ask_each, failure::Failure, output::Output};
use roadstead_api::{catalog::Applied, types::ErrorCode};
use roadstead_backup::{CatalogCopy, Part, Prepared, Source};
use roadstead_spec::{
    GroupId,
    cluster::{Group, GroupState, Intent, Record, Request},
    tenant::TENANT,
    version::Release,
};
use std::{collections::BTreeSet, fmt::Display, time::Duration};
use tokio::time::{Instant, sleep};

const RETRY: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum When {
    /// Restore the catalog, except with --in-place; keep the current operators and settings if the
    /// cluster has removed a group, or has a group that is not in the backup
    Auto,
    /// Restore the catalog even with --in-place, and even if that overrides newer settings
    Always,
    /// Restore only the data
    Never,
}

pub(super) async fn restore(
    loader: &Loader<'_>,
    source: &Source,
    how: &How,
    prepared: &Prepared,
    output: Output,
) -> Result<(), Failure> {
    let Some(saved) = source.catalog.as_ref().filter(|_| how.catalog != When::Never) else {
        return Ok(());
    };
    if how.catalog == When::Auto && prepared.is_complete() {
        return Ok(());
    }
    let live = loader.inventory.catalog.as_ref().map(|it| &it.intent);
    if how.catalog == When::Auto && how.in_place {
        if source.parts.iter().any(|it| !loader.inventory.groups.contains_key(&it.group)) {
            output.warn(
                "--in-place does not restore the catalog (cluster metadata); add --catalog \
                 always if the cluster is new",
            );
        }
        return Ok(());
    }
    let (nodes, timeout) = (&loader.inventory.nodes, loader.writer.endpoints.timeout);
    let (admin, mut up) = (loader.admin.patient(), nodes.clone());
    up.retain(|node, _| !loader.inventory.silent.contains(node));
    // The interrupted command did this step before it loaded the users that may now forbid it.
    let is_resumed = how.catalog == When::Auto && prepared.has_loaded_any();
    let failed = |why: &dyn Display| {
        Failure::unavailable(
            format!("failed to restore the catalog: {why}"),
            "run the command again, or add --catalog never to restore only the data",
        )
    };
    // The inventory's copy of the catalog has no operators.
    let copies = ask_each::<Option<CatalogCopy>>(&admin, &up, "/v1/catalog/backup").await.said;
    if copies.is_empty() && live.is_some() {
        return if is_resumed { Ok(()) } else { Err(failed(&"no node has listed the operators")) };
    }
    let records = copies.into_values().flatten().flat_map(|it| it.records);
    let operators = BTreeSet::from_iter(records.filter_map(|record| match record {
        Record::Operator(name, Some(_)) => Some(name),
        _ => None,
    }));
    let mut endpoints = up.values().cycle();
    for request in requests(&saved.intent, (live, &operators), source, how, nodes.len()) {
        // The controller may not have seen a new group yet, so refusals are retried too.
        let deadline = Instant::now() + timeout;
        while let Some(endpoint) = endpoints.next()
            && let Err(error) = admin.post::<Applied>(endpoint, "/v1/catalog", &request).await
        {
            let is_forbidden = error.code() == Some(ErrorCode::Forbidden);
            if is_forbidden && is_resumed {
                return Ok(());
            }
            if is_forbidden || Instant::now() >= deadline {
                return Err(failed(&error));
            }
            sleep(RETRY).await;
        }
    }
    Ok(())
}

/// Whether the saved cluster let only its administrators use one of the groups to restore.
pub(crate) fn has_closed_groups(source: &Source) -> bool {
    let Some(saved) = source.catalog.as_ref().map(|it| &it.intent) else { return false };
    let is_private = |part: &Part| {
        let record = GroupId::new(part.group).and_then(|id| saved.groups().get(&id));
        part.tenant.is_none() && !record.is_some_and(|it| it.is_public)
    };
    saved.settings().is_closed && source.parts.iter().any(is_private)
}

/// Clusters give their tenants the same group ids, so an id alone could put one tenant's data behind
/// another's certificates.
pub(super) fn check_tenant(inventory: &Inventory, part: &Part, how: &How) -> Result<(), Failure> {
    let (Some(saved), Some(group)) = (&part.tenant, GroupId::new(part.group)) else {
        return Ok(());
    };
    let (name, live) = (&saved.policy.name, inventory.catalog.as_ref().map(|it| &it.intent));
    let is_listed =
        live.and_then(|it| it.groups().get(&group)).is_some_and(|it| it.tenant.is_some());
    let why = if live.is_some_and(|it| it.check_restored_tenant(group, &saved.policy).is_err()) {
        format!("another tenant has the same name, or group id {group} is in use")
    } else if how.in_place && !is_listed && inventory.groups.contains_key(&part.group) {
        format!("the catalog does not list group {group} as belonging to a tenant")
    } else {
        return Ok(());
    };
    Err(Failure::refused(format!(
        "cannot restore tenant {name}: {why}; nothing was changed; select the other groups with \
         --group, and restore this tenant with `roadstead tenant restore`"
    )))
}

fn requests(
    saved: &Intent,
    (live, listed): (Option<&Intent>, &BTreeSet<String>),
    source: &Source,
    how: &How,
    nodes: usize,
) -> Vec<Request> {
    let restored = BTreeSet::from_iter(source.parts.iter().map(|it| it.group));
    // In a cluster with a past, the backup may list operators that have been removed since.
    let has_past = live.into_iter().flat_map(Intent::groups).any(|(id, it)| {
        it.state == GroupState::Deleted || (it.is_listed() && !saved.groups().contains_key(id))
    });
    let is_whole = !source.is_selection && (how.catalog == When::Always || !has_past);
    let mut requests = Vec::new();
    match live {
        None if is_whole => requests.push(Request::Adopt),
        None => return requests,
        Some(_) => {}
    }
    if is_whole {
        let it = saved.settings();
        let is_paused = it.is_paused.then_some(true);
        requests.push(Request::Set {
            is_paused,
            replace_after_ms: it.replace_after_ms,
            moves: it.moves,
        });
        requests
            .extend(it.authentication.filter(|it| it.is_enabled).map(Request::SetAuthentication));
        if let Some(live) = live.filter(|live| live.version() == Release::CURRENT) {
            // The certificates of these nodes name their own domain.
            let has_domain = live.settings().shared.tenant_domain.is_some();
            requests.push(Request::SetShared {
                tenant_domain: it.shared.tenant_domain.clone().filter(|_| !has_domain),
                history_ms: it.shared.history_ms,
                // The data of a cluster without a quota may exceed any.
                quota_bytes: it.shared.quota_bytes.or(Some(0)),
            });
        }
        // The caller may be one of those that the cluster lists.
        let operators = saved.operators().clone().into_iter().filter(|it| !listed.contains(&it.0));
        requests
            .extend(operators.map(|(name, it)| Request::SetOperator { name, operator: Some(it) }));
    }
    let is_placed_by_hand =
        how.new_groups.as_ref().is_some_and(|it| it.members.is_some() || it.protocol.is_some());
    let wishes = |it: &Group| {
        let is_pinned = it.is_pinned || is_placed_by_hand || it.replicas > nodes;
        (
            (!is_pinned).then_some(it.replicas),
            Some(is_pinned),
            (it.service != TENANT).then_some(it.is_public),
        )
    };
    let groups =
        saved.groups().iter().filter(|(id, it)| it.is_listed() && restored.contains(&id.get()));
    requests.extend(groups.clone().filter_map(|(&group, it)| {
        Some(Request::RestoreTenant { group, tenant: it.tenant.clone()? })
    }));
    requests.extend(groups.map(|(&id, group)| {
        let (replicas, is_pinned, is_public) = wishes(group);
        Request::SetGroups { first: id, last: id, replicas, is_pinned, is_public }
    }));
    requests
}
