//! Finds tenants without a scan.

use super::Tenant;
use crate::{
    GroupId,
    cluster::{Group, GroupState, Intent, TenantRefusal},
    tenant::{Policy, TENANT, TenantId, TenantName, TenantState},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

/// Derived from the groups' records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::cluster) struct TenantIndex {
    /// In ascending order, which is that of their creation.
    names: BTreeMap<TenantName, Vec<GroupId>>,
    /// Including those of purged tenants.
    ids: BTreeSet<(TenantId, GroupId)>,
    unconfirmed: BTreeSet<GroupId>,
    /// Sealed tenants, by the end of their grace period.
    pub(super) expiring: BTreeSet<(u64, GroupId)>,
    pub(super) purging: BTreeSet<GroupId>,
}

impl TenantIndex {
    /// Adds or removes the entries of one record.
    pub(in crate::cluster) fn update(&mut self, id: GroupId, group: &Group, adds: bool) {
        fn update<T: Ord>(set: &mut BTreeSet<T>, entry: Option<T>, adds: bool) {
            match entry {
                Some(entry) if adds => _ = set.insert(entry),
                Some(entry) => _ = set.remove(&entry),
                None => {}
            }
        }
        let tenant_id = group.tenant.as_ref().map(|it| it.policy.id).or(group.purged_tenant);
        update(&mut self.ids, tenant_id.map(|it| (it, id)), adds);
        update(&mut self.unconfirmed, group.awaits_policy().then_some(id), adds);
        let Some(tenant) = &group.tenant else { return };
        let purge_at = tenant.purge_at.filter(|_| group.is_listed() && tenant.is_sealed());
        update(&mut self.expiring, purge_at.map(|it| (it, id)), adds);
        update(&mut self.purging, (!group.is_listed()).then_some(id), adds);

        let groups = self.names.entry(tenant.policy.name.clone()).or_default();
        groups.retain(|it| *it != id);
        if adds {
            groups.insert(groups.partition_point(|it| *it < id), id);
        } else if groups.is_empty() {
            self.names.remove(&tenant.policy.name);
        }
    }

    pub(in crate::cluster) fn group_of(&self, id: TenantId) -> Option<GroupId> {
        self.ids.range((id, GroupId::DEFAULT)..).next().filter(|it| it.0 == id).map(|it| it.1)
    }
}

impl Intent {
    /// Whether there is any tenant. Deleted ones count until they are purged.
    pub fn has_tenants(&self) -> bool {
        !self.tenants.names.is_empty() || !self.tenants.unconfirmed.is_empty()
    }

    /// All tenants in the order of their names, including deleted ones.
    pub fn tenants(&self) -> impl Iterator<Item = (GroupId, &Tenant)> {
        self.tenants.names.values().flatten().filter_map(|id| self.tenant_in(*id))
    }

    /// The newest tenant of this name.
    pub fn tenant(&self, name: &str) -> Option<(GroupId, &Tenant)> {
        self.find_tenant(name, None)
    }

    /// The tenant of this name that has `id`, or without one the newest.
    pub fn find_tenant(&self, name: &str, id: Option<TenantId>) -> Option<(GroupId, &Tenant)> {
        self.tenants_named(name).find(|(_, it)| id.is_none_or(|id| id == it.policy.id))
    }

    /// The tenant that a client of this name reaches. A group that is being created does not
    /// count, since a delayed action can create it even after its name has been reused.
    pub fn resolve_tenant(&self, name: &str) -> Option<(GroupId, &Tenant)> {
        self.tenant(name).filter(|(id, _)| self.groups()[id].state != GroupState::Creating)
    }

    /// Whether this catalog is in a position to reject the clients of a name. It is not while the
    /// tenant is being created, or may be on its way from a backup.
    pub fn knows_tenant(&self, name: &str) -> bool {
        if let Some((_, tenant)) = self.tenant(name) {
            return tenant.effective > 0;
        }
        // A cluster that has never created a tenant looks like one that waits for its restore. That
        // brings the times of creation after it has added all groups.
        let has_created = self.tenants().any(|(_, it)| it.created_at.is_some())
            || self.groups().values().any(|it| it.purged_tenant.is_some());
        let has_unnamed = self.tenants.unconfirmed.iter().any(|id| self.tenant_in(*id).is_none());
        has_created && !has_unnamed && !self.settings().may_lack_tenants
    }

    /// The groups for which [`confirm_policy`](super::confirm_policy) is due.
    pub fn unconfirmed_tenants(&self) -> &BTreeSet<GroupId> {
        &self.tenants.unconfirmed
    }

    /// Checks that a tenant from a backup can be restored as the group `id`.
    ///
    /// # Errors
    /// If it would displace another tenant or group, or be displaced itself.
    pub fn check_restored_tenant(&self, id: GroupId, policy: &Policy) -> Result<(), TenantRefusal> {
        let is_another = |it: &Group| {
            it.service != TENANT || it.tenant.as_ref().is_some_and(|it| it.policy.id != policy.id)
        };
        if self.groups().get(&id).is_some_and(|it| it.is_listed() && is_another(it)) {
            return Err(TenantRefusal::Conflict(id));
        }
        let conflict = self.tenants_named(policy.name.as_str()).find(|(other, it)| {
            (*other < id && !it.is_deleted())
                || (*other > id && policy.state != TenantState::Deleted)
        });
        conflict.map_or(Ok(()), |it| Err(TenantRefusal::Conflict(it.0)))
    }

    /// The newest first.
    pub(in crate::cluster) fn tenants_named<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (GroupId, &'a Tenant)> + use<'a> {
        let groups = self.tenants.names.get(name).into_iter().flatten();
        groups.rev().filter_map(|id| self.tenant_in(*id))
    }

    fn tenant_in(&self, id: GroupId) -> Option<(GroupId, &Tenant)> {
        Some((id, self.groups().get(&id)?.tenant.as_deref()?))
    }
}
