//! Reads the catalog for a new controller.

use super::{ClusterHandle, adopt, message::unavailable, store};
use crate::catalog::FIRST_ID;
use roadstead_api::{catalog::Head, types::ErrorBody};
use roadstead_spec::{
    GroupId,
    cluster::{Group, GroupState, Intent, Record, Replica, SharedSettings},
};

/// Reads the catalog, and gives it a lineage if it is new, restored or recovered.
pub(super) async fn load(
    handle: &ClusterHandle,
    group: GroupId,
) -> Result<(Head, Intent), ErrorBody> {
    let (catalog, known) = (handle.catalog(), handle.catalog().copy.head());
    let status = handle
        .node
        .group(group)
        .await
        .ok_or_else(|| unavailable("the catalog group is no longer on this node"))?;
    let mut lineage = adopt::next_lineage(known, group, Replica::from(&status).incarnation);
    let (head, records) = store::read(handle, group, Head::default()).await?;
    let mut intent = Intent::from_iter(records);
    let records = if head.lineage == Head::default().lineage {
        let founded = catalog.founders().map(|it| handle.node.catalog_incarnation(FIRST_ID, it));
        if founded != Some(lineage.incarnation) || known != Head::default() {
            return Err(unavailable(
                "the catalog is empty; run `roadstead cluster adopt --yes` \
                 (library: `Handle::adopt_cluster`)",
            ));
        }
        // An empty catalog must never replace another.
        lineage.epoch = 1;
        let mut settings = intent.settings().clone();
        settings.shared = SharedSettings::of_new_cluster();
        vec![Record::Settings(settings)]
    } else if (head.lineage.group, head.lineage.incarnation) != (group, lineage.incarnation) {
        if !catalog.follows_group() {
            tracing::warn!(
                "the catalog was restored, so replica moves are paused; check `roadstead status`, \
                 then run `roadstead cluster resume` (library: `Handle::change_cluster`)"
            );
        }
        lineage.epoch = lineage.epoch.max(head.lineage.epoch + 1);
        let later = later_records(handle, &intent);
        intent.extend(later.clone());
        [later, adopt::restored(handle, &intent)].concat()
    } else {
        return check_current(head, known).map(|()| (head, intent));
    };
    let head = store::write(handle, head, lineage, &records).await?;
    intent.extend(records);
    Ok((head, intent))
}

/// The deletions and tenants' changes since the backup, as far as this node's copy knows of them.
fn later_records(handle: &ClusterHandle, restored: &Intent) -> Vec<Record> {
    let version = |it: &Group| it.tenant.as_ref().map(|it| it.policy.version);
    let is_later = |(id, it): &(&GroupId, &Group)| {
        let old = restored.groups().get(id);
        let has_later_policy = it.tenant.is_some()
            && old.is_none_or(|old| old.is_listed() && version(old) <= version(it));
        (it.state == GroupState::Deleted || has_later_policy)
            && old.is_none_or(|old| old.generation <= it.generation)
    };
    let records = handle.catalog().read(|copy| {
        let later = copy.intent.groups().iter().filter(is_later);
        later.map(|(id, it)| Record::Group(*id, it.clone())).collect()
    });
    records.unwrap_or_default()
}

pub(super) fn check_current(own: Head, copy: Head) -> Result<(), ErrorBody> {
    if copy.lineage > own.lineage {
        let group = own.lineage.group;
        Err(unavailable(format!(
            "a newer catalog has replaced this one; delete the old catalog with `roadstead group \
             remove {group} --yes` (library: `Launcher::remove_group` on each member)"
        )))
    } else if copy > own {
        Err(unavailable(
            "a node's cached copy of the catalog is newer than the catalog group's data; if this \
             persists, run `roadstead cluster adopt --rebuild` (library: `Handle::adopt_cluster`)",
        ))
    } else {
        Ok(())
    }
}
