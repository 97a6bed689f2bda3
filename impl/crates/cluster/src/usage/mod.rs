//! What each tenant uses on this node, across all of its connections.
//!
//! A tenant has an [`Allowance`] only while it has clients here, and for a while afterwards, so that
//! reconnecting neither refills its buckets nor resets its counters. Nothing runs in the background:
//! limits are read from the catalog when they are checked, and lookups remove unused entries.

mod allowance;
mod counters;
mod throttle;

pub use allowance::{Allowance, LoginQueue, Memory, Slot};
pub use counters::{Resource, Usage};
pub use throttle::Throttle;

use crate::catalog::LocalCatalog;
use parking_lot::Mutex;
use roadstead_env::Instant;
use roadstead_net::port::SpareConnections;
use roadstead_spec::tenant::{Policy, TenantId};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::Semaphore;

/// How long an allowance without connections outlasts its last request.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// New connections remove unused allowances at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// Large messages that are converted at once, each on its own thread.
const CONVERSIONS_MAX: usize = 4;

/// The registry of a node.
#[derive(Debug)]
pub struct Tenants {
    entries: Mutex<Entries>,
    /// The threads that convert large messages for all tenants.
    pub conversions: Arc<Semaphore>,
    /// Set once the port is open.
    spare: Arc<OnceLock<SpareConnections>>,
}

#[derive(Debug, Default)]
struct Entries {
    by_id: BTreeMap<TenantId, Arc<Allowance>>,
    swept: Option<Instant>,
}

impl Default for Tenants {
    fn default() -> Self {
        Self {
            entries: Mutex::default(),
            conversions: Arc::new(Semaphore::new(CONVERSIONS_MAX)),
            spare: Arc::default(),
        }
    }
}

impl Tenants {
    /// From now on, a tenant may hold only as many connections as it leaves to others.
    pub fn divide(&self, spare: SpareConnections) {
        let _ = self.spare.set(spare);
    }

    /// The usage of the tenants that had clients recently. All others use nothing.
    pub fn usage(&self) -> Vec<Usage> {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        entries.sweep(now);
        entries.by_id.values().map(|it| it.usage(now)).collect()
    }

    /// The same for one tenant.
    pub fn usage_of(&self, id: TenantId) -> Option<Usage> {
        self.entries.lock().by_id.get(&id).map(|it| it.usage(Instant::now()))
    }

    /// A tenant's allowance. If it has none, `memory` opens its accounts.
    pub fn allowance_of(
        &self,
        policy: &Policy,
        catalog: &LocalCatalog,
        memory: impl FnOnce() -> Memory,
    ) -> Arc<Allowance> {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        if entries.swept.is_none_or(|at| now - at >= SWEEP_INTERVAL) {
            entries.sweep(now);
        }
        let open = || {
            let spare = Arc::clone(&self.spare);
            Arc::new(Allowance::new(policy, catalog.watch(), memory(), spare))
        };
        Arc::clone(entries.by_id.entry(policy.id).or_insert_with(open))
    }
}

impl Entries {
    fn sweep(&mut self, now: Instant) {
        self.swept = Some(now);
        self.by_id.retain(|_, it| {
            Arc::strong_count(it) > 1 || (it.exists() && now - it.last_used() < IDLE_MAX)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::flow::AtomicQuota;

    #[test]
    fn a_purged_tenant_is_forgotten_with_its_last_connection() {
        let (tenants, catalog, quota) =
            (Tenants::default(), LocalCatalog::default(), AtomicQuota::new(0));
        let policy = Policy::new("acme".parse().unwrap(), TenantId::new(1));
        let [first, second] = [(); 2]
            .map(|()| tenants.allowance_of(&policy, &catalog, || Memory::new(&quota, &quota)));
        assert!(Arc::ptr_eq(&first, &second));
        drop(first);
        assert_eq!(tenants.usage().len(), 1);
        drop(second);
        assert!(tenants.usage().is_empty());
    }
}
