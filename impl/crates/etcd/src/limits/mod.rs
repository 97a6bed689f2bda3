//! Enforces a tenant's limits on its connections (`docs/operate/tenant-limits.md`).
//!
//! A request above the rate waits before it is rejected. That absorbs bursts, and it slows down a
//! client that retries at once, whose rejections would otherwise cost as much as its requests.
//!
//! Anyone can send a tenant's server name. A connection is therefore a *guest*, and uses nothing of
//! the tenant's allowance, until it has shown the credentials that the tenant requires.

mod bodies;
pub(super) mod cost;
mod watches;

pub(super) use self::watches::WatchLimits;

use crate::{error, memory::Accounts, offload, passwords::Requester};
use parking_lot::Mutex;
use roadstead_cluster::usage::{Allowance, Resource, Slot, Throttle};
use roadstead_env::rt::time::timeout;
use roadstead_spec::tenant::Fingerprint;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::Semaphore;
use tonic::Status;

/// The method that no limit applies to: a lease that expires takes keys and locks with it.
pub(super) const RENEWAL: &str = "LeaseKeepAlive";

/// How long a request waits for the rate limit before it is rejected.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Calls per second of a connection that are not charged to its tenant.
const GUEST_RATE: u64 = 50;
/// Converting a larger response would hold up the other connections of the thread.
const INLINE_BYTES_MAX: usize = 128 << 10;

/// One connection's part of its tenant's allowance.
#[derive(Debug)]
pub(super) struct Limiter {
    pub(super) allowance: Arc<Allowance>,
    certificate: Option<Fingerprint>,
    is_guest: AtomicBool,
    is_surplus: AtomicBool,
    slot: Mutex<Option<Slot>>,
    /// Paces the calls of a guest, those that are denied, and probes.
    uncharged: Throttle,
    accounts: Arc<Accounts>,
    /// The accounts of [`RENEWAL`].
    renewals: Arc<Accounts>,
    /// The node's threads for large messages.
    conversions: Arc<Semaphore>,
}

impl Limiter {
    pub(super) fn new(
        allowance: Arc<Allowance>,
        certificate: Option<Fingerprint>,
        passwords: Requester,
        conversions: Arc<Semaphore>,
    ) -> Self {
        let accounts = Accounts {
            calls: allowance.memory.calls.subaccount(),
            waiting: allowance.memory.calls.subaccount(),
            watches: allowance.memory.watches.subaccount(),
            passwords,
        };
        let renewals = allowance.memory.renewals.subaccount();
        let renewals = Accounts { calls: renewals.clone(), waiting: renewals, ..accounts.clone() };
        Self {
            certificate,
            is_guest: AtomicBool::new(certificate.is_none()),
            is_surplus: AtomicBool::new(false),
            slot: Mutex::default(),
            uncharged: Throttle::default(),
            accounts: Arc::new(accounts),
            renewals: Arc::new(renewals),
            conversions,
            allowance,
        }
    }

    /// The accounts of a call that is charged to the tenant.
    pub(super) fn accounts_of(&self, method: &str) -> &Arc<Accounts> {
        if method == RENEWAL { &self.renewals } else { &self.accounts }
    }

    /// Whether the connection is above its tenant's limit.
    pub(super) fn is_surplus(&self) -> bool {
        self.is_surplus.load(Relaxed)
    }

    /// Notes that the connection has shown valid credentials of its tenant.
    pub(super) fn prove(&self) {
        self.is_guest.store(false, Relaxed);
    }

    /// Charges a guest's login once it has succeeded. Otherwise a client could evade the rate by
    /// logging in on new connections.
    pub(super) async fn prove_login(&self, time_left: Duration) -> Result<(), Status> {
        if !self.is_guest() {
            return Ok(());
        }
        self.prove();
        self.wait(Some(time_left), self.allowance.admit(cost::PASSWORD)).await
    }

    /// Admits a call to the connection, before its request is read. `check` decides whether the
    /// tenant accepts the caller.
    pub(super) async fn enter<T>(
        &self,
        method: &str,
        check: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        if self.is_guest() && method != RENEWAL {
            let rate = || self.is_guest().then_some(GUEST_RATE);
            let admitted = timeout(WAIT_MAX, self.uncharged.acquire(rate, 1)).await;
            admitted.map_err(|_| error::too_many_requests())?;
        }
        let checked = check.await.and_then(|it| self.count_connection(method).map(|()| it));
        if checked.is_err() {
            // Otherwise, suspending a busy tenant would make its clients faster.
            self.pace().await;
        }
        checked
    }

    /// Counts a call that has failed for lack of memory, or of a place in a queue.
    pub(super) fn note_failure(&self, method: &str, status: &Status) {
        if error::Cause::of(status) == Some(error::Cause::Overloaded) && !self.is_guest() {
            let limit =
                if cost::hashes_password(method) { Resource::Logins } else { Resource::Memory };
            self.allowance.reject(limit);
        }
    }

    /// Converts a message of `bytes`, on another thread if it is large.
    pub(super) async fn convert<T: Send + 'static>(
        &self,
        bytes: usize,
        convert: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        if bytes <= INLINE_BYTES_MAX {
            return Ok(convert());
        }
        let queues = [&self.allowance.conversions, &self.conversions].map(Arc::clone);
        let work = move || {
            roadstead_node::lower_priority();
            convert()
        };
        offload::run("messages", &queues, work).await
    }

    pub(super) async fn pace(&self) {
        let _ = timeout(WAIT_MAX, self.uncharged.acquire(|| Some(GUEST_RATE), 1)).await;
    }

    pub(super) fn is_guest(&self) -> bool {
        self.is_guest.load(Relaxed)
    }

    fn count_connection(&self, method: &str) -> Result<(), Status> {
        if self.is_guest() {
            return Ok(());
        }
        let mut slot = self.slot.lock();
        let kept = slot.take().filter(|it| method == RENEWAL || !it.is_surplus());
        *slot = kept.or_else(|| self.allowance.open_connection(self.certificate));
        if slot.is_some() || method == RENEWAL {
            return Ok(());
        }
        self.is_surplus.store(true, Relaxed);
        self.allowance.reject(Resource::Connections);
        Err(Status::resource_exhausted(
            "roadstead: the tenant has too many connections to this node; close some, or ask your \
             operator to raise the limit",
        ))
    }

    /// Waits for the rate limit. The rejection precedes the client's deadline, because a timeout
    /// would leave the outcome of a write unknown.
    pub(super) async fn wait<T>(
        &self,
        time_left: Option<Duration>,
        admission: impl Future<Output = T>,
    ) -> Result<T, Status> {
        let time = time_left.map_or(WAIT_MAX, |left| WAIT_MAX.min(left / 2));
        timeout(time, admission).await.map_err(|_| {
            self.allowance.reject(Resource::Rate);
            // It has no cause, so it is neither retried nor counted again.
            Status::resource_exhausted(error::too_many_requests().message())
        })
    }
}
