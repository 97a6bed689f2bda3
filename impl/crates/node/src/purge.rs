//! This node's part in the purge of a tenant: deletes a PBFT replica once the node's owner has
//! approved that, and erases what deleted replicas have left in the files.

use crate::{
    data_dir::{DataDir, Erasing},
    readers::Readers,
    waiting::{Change, Waiting},
    workers::Workers,
};
use roadstead_api::catalog::Catalog;
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_env::clock::unix_time;
use roadstead_kv::tenant::parse_genesis;
use roadstead_spec::{
    GroupId,
    cluster::Group,
    tenant::{TENANT, TenantId, TenantName},
};
use roadstead_store::{GroupRecord, Local, Protocol, Reclaimer, Registry};
use tokio::sync::oneshot;

/// Resumes the erasures that a stop has interrupted. The start has already deleted their keys.
pub(crate) fn resume(registry: &Registry, reclaimer: Option<&Reclaimer>) -> Erasing {
    let Some(reclaimer) = reclaimer else { return Erasing::new() };
    registry.unerased().keys().for_each(|local| reclaimer.erase(*local, false));
    registry.unerased().keys().map(|local| (*local, false)).collect()
}

/// Follows a purge from its approval until the data is erased.
pub(crate) struct PurgeHandler<'a> {
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) readers: &'a Readers,
    pub(crate) catalog: &'a LocalCatalog,
    pub(crate) data_dir: &'a mut DataDir,
    pub(crate) waiting: &'a mut Waiting,
}

impl PurgeHandler<'_> {
    /// The replica's genesis identifies it, since a forged catalog could name another's group.
    pub(super) fn approve_purge(
        &mut self,
        name: &TenantName,
        id: TenantId,
        not_before: u64,
        reply: oneshot::Sender<bool>,
    ) {
        let is_meant = |it: &&GroupRecord| {
            it.protocol == Protocol::Pbft
                && it.service == TENANT
                && parse_genesis(&it.genesis).is_ok_and(|it| it.id == id && it.name == *name)
        };
        let Some(group) = self.registry.groups().find(is_meant).map(|it| it.group) else {
            let _ = reply.send(false);
            return;
        };
        let change = self.registry.plan_approve_purge(group, not_before);
        self.waiting.changes.insert(self.workers.submit_change(change), Change::Approval(reply));
    }

    /// The last key of a replica has been deleted.
    pub(super) fn destroyed(&mut self, local: Local) {
        if !self.registry.unerased().contains_key(&local) {
            return;
        }
        // A node in memory has no files.
        let Some(reclaimer) = &self.data_dir.reclaimer else { return self.erased(vec![local]) };
        reclaimer.erase(local, false);
        self.data_dir.erasing.insert(local, false);
    }

    pub(super) fn erased(&mut self, replicas: Vec<Local>) {
        for local in &replicas {
            self.data_dir.erasing.remove(local);
            if let Some(group) = self.registry.unerased().get(local).copied() {
                roadstead_base::group_info!(%group, "erased the data of a deleted replica");
            }
        }
        self.workers.submit_change(self.registry.plan_erased(replicas));
    }

    /// The replicas whose approved purge is due, by this node's copy of the catalog.
    pub(crate) fn due(&self) -> Vec<GroupId> {
        let now = unix_time().as_secs();
        let is_due = |(id, not_before): &(&GroupId, &u64)| {
            let purges = |it: &Catalog| {
                let both = it.intent.groups().get(*id).zip(self.registry.group(**id));
                both.is_some_and(|(it, own)| it.purges_approved(own.incarnation, **not_before, now))
            };
            self.catalog.read(purges) == Some(true)
        };
        let due = self.registry.approved_purges().iter().filter(is_due);
        due.map(|it| *it.0).collect()
    }

    /// Hurries the erasure of purged groups, and deletes their files in `set-aside/`.
    pub(crate) fn erase_purged(&mut self) {
        let is_purged = |id: GroupId| {
            let read = |it: &Catalog| it.intent.groups().get(&id).is_some_and(Group::is_purged);
            self.catalog.read(read) == Some(true)
        };
        for (local, is_urgent) in &mut self.data_dir.erasing {
            if !*is_urgent && self.registry.unerased().get(local).is_some_and(|it| is_purged(*it)) {
                *is_urgent = true;
                self.data_dir.reclaimer.iter().for_each(|it| it.erase(*local, true));
            }
        }
        // A PBFT member that keeps its replica keeps its copies, too.
        for group in self.data_dir.copies.groups() {
            if self.registry.group(group).is_none() && is_purged(group) {
                self.data_dir.copies.delete(group, &self.readers.digests);
            }
        }
    }
}
