//! This node's part in the purge of a tenant: deletes a PBFT replica once the node's owner has
//! approved that, and erases what deleted replicas have left in the files.

use super::{
    event_loop::EventLoop,
    handle::{Command, Internal},
    waiting::Change,
};
use roadstead_base::{catalog::Catalog, env::clock::unix_time};
use roadstead_kv::tenant::parse_genesis;
use roadstead_spec::{
    GroupId,
    cluster::Group,
    tenant::{TENANT, TenantId, TenantName},
};
use roadstead_store::{GroupRecord, Local, Protocol, Reclaimer, Registry};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// The replicas that the reclaim thread is erasing, and whether it was told to hurry.
pub(crate) type Erasing = BTreeMap<Local, bool>;

/// Resumes the erasures that a stop has interrupted. The start has already deleted their keys.
pub(crate) fn resume(registry: &Registry, reclaimer: Option<&Reclaimer>) -> Erasing {
    let Some(reclaimer) = reclaimer else { return Erasing::new() };
    registry.unerased().keys().for_each(|local| reclaimer.erase(*local, false));
    registry.unerased().keys().map(|local| (*local, false)).collect()
}

impl Internal<'_> {
    /// Approves, as this node's owner, the purge of a PBFT tenant from a Unix time in seconds.
    /// Returns `true` once that is durable, `false` if the node has no such replica, and `None` if
    /// the node has stopped.
    pub async fn approve_purge(
        self,
        name: TenantName,
        id: TenantId,
        not_before: u64,
    ) -> Option<bool> {
        self.0.ask(|reply| Command::ApprovePurge { name, id, not_before, reply }).await
    }
}

impl EventLoop {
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

    /// Acts on the purges in this node's copy of the catalog. Called with each poll of the
    /// controller, and so at least once a second.
    pub(super) fn follow_purges(&mut self) {
        let handle = self.router.handle().clone();
        let is_purged = |id: GroupId| {
            let read = |it: &Catalog| it.intent.groups().get(&id).is_some_and(Group::is_purged);
            handle.internal().with_catalog(read) == Some(true)
        };
        let now = unix_time().as_secs();
        let is_due = |(id, not_before): &(&GroupId, &u64)| {
            let purges = |it: &Catalog| {
                let both = it.intent.groups().get(*id).zip(self.registry.group(**id));
                both.is_some_and(|(it, own)| it.purges_approved(own.incarnation, **not_before, now))
            };
            handle.internal().with_catalog(purges) == Some(true)
        };
        let due = self.registry.approved_purges().iter().filter(is_due);
        for group in Vec::from_iter(due.map(|it| *it.0)) {
            // If the group is still being opened, the next call removes it.
            self.group_handler().remove(group, oneshot::channel().0);
        }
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
