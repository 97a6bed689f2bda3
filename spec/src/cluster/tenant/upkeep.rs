//! What the controller records about tenants without a request.

use super::{CERTIFICATES_MAX, Tenant};
use crate::{
    GroupId, Incarnation, NodeId,
    cluster::{
        Group, GroupState, Intent, NodeState, Observed, Presence, Record, Rules, Settings,
        TenantRefusal,
    },
    tenant::{Policy, TENANT, TenantState},
};
use alloc::{boxed::Box, vec, vec::Vec};

impl Group {
    /// Whether it is the group of a tenant whose purge has begun, or has ended.
    pub fn is_purged(&self) -> bool {
        self.service == TENANT && self.state == GroupState::Deleted
    }

    /// Whether a PBFT member deletes its replica of this tenant, given that its owner has approved
    /// a purge from the time `not_before`. `now` is from its own clock. So a forged catalog cannot
    /// bring the purge forward, and an honest one can still postpone it.
    pub fn purges_approved(&self, replica: Incarnation, not_before: u64, now: u64) -> bool {
        self.is_purged() && self.tombstones.contains(&replica) && not_before <= now
    }
}

/// The records that follow from a group's response that it has the policy `effective`.
pub fn confirm_policy<R: Rules>(intent: &Intent, id: GroupId, effective: &Policy) -> Vec<Record> {
    let group = intent.groups().get(&id).filter(|it| it.awaits_policy());
    // A Byzantine node could answer with a policy that can be neither recorded nor replaced.
    let is_valid = effective.certificates.len() <= CERTIFICATES_MAX && effective.version < u64::MAX;
    let Some(group) = group.filter(|_| is_valid) else { return Vec::new() };
    let known = group.tenant.clone().filter(|it| it.policy.id == effective.id);
    let mut tenant = known.unwrap_or_else(|| Box::new(Tenant::new(effective.clone())));
    if !R::follows(&tenant.policy, effective) {
        return Vec::new();
    }
    let is_deleted = tenant.is_deleted();
    (tenant.policy, tenant.effective) = (effective.clone(), effective.version);
    tenant.describe_certificates(&[]);
    if is_deleted {
        tenant.set_state(TenantState::Deleted);
    }
    let mut groups =
        vec![(id, Group { state: GroupState::Serving, tenant: Some(tenant), ..group.clone() })];

    // Two tenants share a name if nodes that were removed as lost come back with one of them. The
    // older one is suspended, which keeps its data.
    let others = intent.tenants_named(effective.name.as_str()).filter(|it| it.0 != id);
    groups.extend(others.map(|(other, _)| (other, intent.groups()[&other].clone())));
    groups.sort_by_key(|it| it.0);
    for older in groups.iter_mut().rev().skip(1).filter_map(|it| it.1.tenant.as_mut()) {
        if older.is_effective() && older.policy.state == TenantState::Serving {
            older.set_state(TenantState::Suspended);
        }
    }
    groups.retain(|(id, group)| intent.groups()[id] != *group);
    groups.into_iter().map(|(id, group)| Record::Group(id, group)).collect()
}

/// Purges the tenants whose grace period has ended by `now`, in Unix seconds, and forgets those
/// that all nodes have erased. Also notes when a restored catalog lists all tenants again.
pub fn expire_tenants(intent: &Intent, observed: &Observed, now: u64) -> Vec<Record> {
    let (settings, mut records) = (intent.settings(), Vec::new());
    // A restored catalog may have missed the extension of a grace period.
    for &(_, id) in
        intent.tenants.expiring.iter().take_while(|it| it.0 <= now && !settings.is_restored)
    {
        let seen = observed.replicas(id).map(|it| it.1.incarnation);
        records.push(Record::Group(id, intent.groups()[&id].clone().deleted(seen)));
    }
    for &id in &intent.tenants.purging {
        let group = &intent.groups()[&id];
        let Some(tenant) = &group.tenant else { continue };
        // Any node that is down may have a replica, even one that has been replaced since.
        if observed.replicas(id).next().is_none()
            && observed.nodes().values().all(|it| !it.leftovers.contains(&id))
            && unknown_node(intent, observed).is_none()
        {
            let (tenant, purged_tenant) = (None, Some(tenant.policy.id));
            records.push(Record::Group(id, Group { tenant, purged_tenant, ..group.clone() }));
        }
    }
    if settings.may_lack_tenants && unlisted(intent, observed).is_none() {
        records.push(Record::Settings(Settings { may_lack_tenants: false, ..settings.clone() }));
    }
    records
}

/// Why there may be a tenant whose name the catalog does not know.
pub(in crate::cluster) fn unlisted(intent: &Intent, observed: &Observed) -> Option<TenantRefusal> {
    if intent.settings().may_lack_tenants
        && let Some(node) = unknown_node(intent, observed)
    {
        return Some(TenantRefusal::UnknownNode(node));
    }
    let is_unnamed = |id: &GroupId| {
        intent.groups().get(id).is_none_or(|it| it.is_listed() && it.tenant.is_none())
    };
    let mut groups = observed.groups_of(TENANT).chain(intent.unconfirmed_tenants().iter().copied());
    groups.find(is_unnamed).map(TenantRefusal::UnknownGroup)
}

fn unknown_node(intent: &Intent, observed: &Observed) -> Option<NodeId> {
    let mut nodes = intent.nodes().keys().copied().chain(observed.known_nodes());
    nodes.find(|it| !is_known(intent, observed, *it))
}

/// Whether a node has reported its replicas, or an operator has given them up.
fn is_known(intent: &Intent, observed: &Observed, node: NodeId) -> bool {
    let is_lost = observed.presence(node) == Presence::Down
        && intent.nodes().get(&node).is_some_and(|it| it.state == NodeState::Removed);
    is_lost || observed.nodes().get(&node).is_some_and(|it| !it.has_replaced_catalog)
}
