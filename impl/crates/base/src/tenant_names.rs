//! The tenant of each group in this process, so that the log's formatter can name it without every
//! statement having to. No decision depends on it.

use parking_lot::{Mutex, MutexGuard};
use roadstead_spec::{
    GroupId,
    tenant::{Policy, TENANT, TenantName},
};
use std::{collections::BTreeMap, sync::OnceLock};

/// Names outlast their replicas, for the lines about a removal. Beyond this, the lowest id goes.
const NAMES_MAX: usize = 100_000;

static NAMES: OnceLock<Mutex<BTreeMap<GroupId, TenantName>>> = OnceLock::new();

fn names() -> Option<MutexGuard<'static, BTreeMap<GroupId, TenantName>>> {
    NAMES.get().map(Mutex::lock)
}

/// Starts to record names. All nodes of the process must belong to one cluster.
pub fn enable() {
    NAMES.get_or_init(Mutex::default);
}

/// Records that a replica is being opened.
pub fn record(group: GroupId, service: &str, genesis: &str) {
    let Some(mut names) = names() else { return };
    names.remove(&group);
    if service == TENANT
        && let Ok(policy) = serde_json::from_str::<Policy>(genesis)
    {
        if names.len() >= NAMES_MAX {
            names.pop_first();
        }
        names.insert(group, policy.name);
    }
}

/// The tenant of a group that has had a replica in this process.
pub fn of(group: GroupId) -> Option<TenantName> {
    names()?.get(&group).cloned()
}
