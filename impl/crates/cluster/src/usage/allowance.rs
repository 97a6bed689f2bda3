//! The buckets, accounts and queues that all connections of a tenant share on one node.

use super::{Resource, Throttle, Usage, counters::Counters};
use parking_lot::Mutex;
use roadstead_api::catalog::Catalog;
use roadstead_base::flow::{Account, AtomicQuota};
use roadstead_env::Instant;
use roadstead_net::port::SpareConnections;
use roadstead_spec::tenant::{Fingerprint, Policy, TenantId, TenantName, TenantState};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use tokio::sync::{Semaphore, watch};

/// Concurrent scans of a tenant with a rate limit. Their cost is known only afterwards, so this
/// bounds how far the tenant can overshoot.
const SCANS_MAX: usize = 4;
/// Passwords in one [`LoginQueue`].
const LOGINS_MAX: usize = 64;
/// Connections that a tenant gets even from the port's reserve.
const CONNECTIONS_MIN: u64 = 4;

/// One tenant's usage of this node, and its limits.
#[derive(Debug)]
pub struct Allowance {
    name: TenantName,
    id: TenantId,
    catalog: watch::Receiver<Option<Catalog>>,
    /// Its accounts with the node's quotas.
    pub memory: Memory,
    /// Paces watch events. They have their own bucket, so that they cannot starve requests.
    pub events: Throttle,
    /// Held by each request for a range of keys.
    pub scans: Semaphore,
    /// Held while a large message is converted, so that tenants get the threads round robin.
    pub conversions: Arc<Semaphore>,
    /// For connections that have shown credentials.
    pub logins: LoginQueue,
    /// For the others.
    pub guest_logins: LoginQueue,
    requests: Throttle,
    last_scan_cost: AtomicU64,
    open: Mutex<Open>,
    spare: Arc<OnceLock<SpareConnections>>,
    counters: Mutex<Counters>,
}

/// A tenant's accounts. Each connection has its own accounts within them.
#[derive(Debug)]
#[non_exhaustive]
pub struct Memory {
    /// Requests and responses.
    pub calls: Account,
    /// Lease renewals, which must pass while `calls` is full.
    pub renewals: Account,
    /// Watches.
    pub watches: Account,
}

impl Memory {
    /// Opens accounts with the node's quotas.
    pub fn new(calls: &AtomicQuota, watches: &AtomicQuota) -> Self {
        Self { calls: calls.account(), renewals: calls.account(), watches: watches.account() }
    }
}

/// Passwords that wait to be hashed.
#[derive(Debug)]
#[non_exhaustive]
pub struct LoginQueue {
    /// Bounds their number.
    pub waiting: AtomicQuota,
    /// Held by the one that may enter the node's queue.
    pub head: Arc<Semaphore>,
}

impl Default for LoginQueue {
    fn default() -> Self {
        Self { waiting: AtomicQuota::new(LOGINS_MAX), head: Arc::new(Semaphore::new(1)) }
    }
}

/// A connection or a watch. It counts until it is dropped.
#[derive(Debug)]
pub struct Slot(Arc<Allowance>, Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Connection(Option<Fingerprint>),
    Watch,
}

/// The number of slots of each kind. None is zero.
#[derive(Debug, Default)]
struct Open(BTreeMap<Kind, u64>);

impl Open {
    /// The holder of a revoked certificate must not keep the tenant's clients out.
    fn connections(&self, policy: &Policy) -> u64 {
        let counts = |kind: &Kind| match kind {
            Kind::Connection(it) => it.is_none_or(|it| policy.certificates.contains(&it)),
            Kind::Watch => false,
        };
        self.0.iter().filter(|(kind, _)| counts(kind)).map(|(_, count)| count).sum()
    }

    fn watches(&self) -> u64 {
        self.0.get(&Kind::Watch).copied().unwrap_or(0)
    }
}

impl Slot {
    /// Whether the limit was lowered below the number of such slots.
    pub fn is_surplus(&self) -> bool {
        self.0.exceeds(&self.0.open.lock(), self.1, 0)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.open.lock().0.retain(|kind, count| {
            *count -= u64::from(*kind == self.1);
            *count > 0
        });
    }
}

impl Allowance {
    pub(super) fn new(
        policy: &Policy,
        catalog: watch::Receiver<Option<Catalog>>,
        memory: Memory,
        spare: Arc<OnceLock<SpareConnections>>,
    ) -> Self {
        Self {
            name: policy.name.clone(),
            id: policy.id,
            catalog,
            memory,
            events: Throttle::default(),
            scans: Semaphore::new(SCANS_MAX),
            conversions: Arc::new(Semaphore::new(1)),
            logins: LoginQueue::default(),
            guest_logins: LoginQueue::default(),
            requests: Throttle::default(),
            last_scan_cost: AtomicU64::new(0),
            open: Mutex::default(),
            spare,
            counters: Mutex::new(Counters::new(Instant::now())),
        }
    }

    /// Its rate limit. A tenant that does not serve has none, so that its queued requests and
    /// streams get their errors promptly.
    pub fn rate(&self) -> Option<u64> {
        self.with_policy(|it| it.limits.rate.filter(|_| it.state == TenantState::Serving))?
    }

    /// Waits until the rate limit admits a request.
    pub async fn admit(&self, cost: u64) {
        if !self.requests.try_acquire(self.rate(), cost) {
            self.counters.lock().delayed += 1;
            self.requests.acquire(|| self.rate(), cost).await;
        }
        self.count(1, cost);
    }

    /// Waits until the rate limit admits the scan of a request that has begun. It prepays the cost of
    /// the last scan, up to `estimate_max`, and returns that amount. Otherwise all waiting scans would
    /// start together, and occupy several cores.
    pub async fn begin_scan(&self, estimate_max: u64) -> u64 {
        let estimate = self.last_scan_cost.load(Relaxed).min(estimate_max);
        // Its own admission may have taken the last token, so it does not queue a second time.
        self.requests.prepay(|| self.rate(), estimate).await;
        estimate
    }

    /// Replaces what a scan has prepaid by its cost.
    pub fn end_scan(&self, prepaid: u64, cost: u64) {
        self.last_scan_cost.store(cost, Relaxed);
        self.charge(cost);
        self.requests.refund(self.rate(), prepaid);
    }

    /// Adds to the cost of a request that has begun.
    pub fn charge(&self, cost: u64) {
        if cost > 0 {
            self.requests.charge(self.rate(), cost);
            self.count(0, cost);
        }
    }

    /// Counts a connection, unless the tenant is at its limit, or has its share of the node's.
    pub fn open_connection(self: &Arc<Self>, certificate: Option<Fingerprint>) -> Option<Slot> {
        self.open(Kind::Connection(certificate))
    }

    /// Counts a watch, unless the tenant is at its limit.
    pub fn open_watch(self: &Arc<Self>) -> Option<Slot> {
        self.open(Kind::Watch)
    }

    /// Counts and logs a rejection.
    pub fn reject(&self, limit: Resource) {
        if self.counters.lock().reject(limit, Instant::now()) {
            let (tenant, advice) = (&self.name, limit.advice(&self.name));
            let limit = limit.as_str();
            tracing::warn!(%tenant, %limit, "rejecting requests above a tenant's limit; {advice}");
        }
    }

    pub(super) fn usage(&self, now: Instant) -> Usage {
        let Memory { calls, renewals, watches } = &self.memory;
        let (open, mut counters) = (self.open.lock(), self.counters.lock());
        Usage {
            name: self.name.clone(),
            id: self.id,
            connections: self.with_policy(|it| open.connections(it)).unwrap_or(0),
            watches: open.watches(),
            memory_bytes: (calls.held() + renewals.held() + watches.held()) as u64,
            requests: counters.requests,
            cost: counters.cost.total,
            rate: counters.cost.per_second(now),
            delayed: counters.delayed,
            limited_by: counters.limited_by(now),
            rejected: counters.rejected,
        }
    }

    pub(super) fn exists(&self) -> bool {
        self.with_policy(|it| it.state != TenantState::Deleted).unwrap_or(false)
    }

    pub(super) fn last_used(&self) -> Instant {
        self.counters.lock().last_used
    }

    fn count(&self, requests: u64, cost: u64) {
        let (mut counters, now) = (self.counters.lock(), Instant::now());
        counters.requests += requests;
        counters.cost.add(cost, now);
        counters.last_used = now;
    }

    fn open(self: &Arc<Self>, kind: Kind) -> Option<Slot> {
        let mut open = self.open.lock();
        if self.exceeds(&open, kind, 1) || (kind != Kind::Watch && self.has_its_share(&open)) {
            return None;
        }
        *open.0.entry(kind).or_default() += 1;
        Some(Slot(Arc::clone(self), kind))
    }

    /// As with memory, a tenant may hold as many connections as stay free.
    fn has_its_share(&self, open: &Open) -> bool {
        let held = self.with_policy(|it| open.connections(it)).unwrap_or(0);
        self.spare.get().is_some_and(|spare| held >= CONNECTIONS_MIN.max(spare.count() as u64))
    }

    fn exceeds(&self, open: &Open, kind: Kind, more: u64) -> bool {
        let exceeds = |policy: &Policy| {
            let (count, max) = match kind {
                Kind::Connection(_) => (open.connections(policy), policy.limits.connections),
                Kind::Watch => (open.watches(), policy.limits.watches),
            };
            max.is_some_and(|max| count + more > max)
        };
        self.with_policy(exceeds).unwrap_or(false)
    }

    /// `None` if the tenant was purged, or another one has its name.
    fn with_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> Option<T> {
        let catalog = self.catalog.borrow();
        let (_, tenant) = catalog.as_ref()?.intent.tenant(self.name.as_str())?;
        (tenant.policy.id == self.id).then(|| read(&tenant.policy))
    }
}
