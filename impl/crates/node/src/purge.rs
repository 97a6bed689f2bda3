//! This node's part in the purge of a tenant: erases what its replicas have left in the files.

use super::event_loop::EventLoop;
use roadstead_base::catalog::Catalog;
use roadstead_spec::{GroupId, cluster::Group};
use roadstead_store::{Local, Reclaimer, Registry};
use std::collections::BTreeMap;

/// The replicas that the reclaim thread is erasing, and whether it was told to hurry.
pub(crate) type Erasing = BTreeMap<Local, bool>;

/// Resumes the erasures that a stop has interrupted. The start has already deleted their keys.
pub(crate) fn resume(registry: &Registry, reclaimer: Option<&Reclaimer>) -> Erasing {
    let Some(reclaimer) = reclaimer else { return Erasing::new() };
    registry.unerased().keys().for_each(|local| reclaimer.erase(*local, false));
    registry.unerased().keys().map(|local| (*local, false)).collect()
}

impl EventLoop {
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
