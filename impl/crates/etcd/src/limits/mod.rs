//! Enforces a tenant's limits on its connections (`docs/operate/tenant-limits.md`).
//!
//! A request above the rate waits before it is rejected. That absorbs bursts, and it slows down a
//! client that retries at once, whose rejections would otherwise cost as much as its requests.
//!
//! Anyone can send a tenant's server name. A connection is therefore a *guest*, and uses nothing of
//! the tenant's allowance, until it has shown the credentials that the tenant requires.

mod bodies;
mod cost;
mod watches;
mod work;

pub(super) use self::{watches::WatchLimits, work::Work};

use crate::{Share, error, memory::Accounts, offload, shared::Shared};
use roadstead_node::tenants::{Allowance, Limit, Memory, Slot, Throttle};
use roadstead_rt::time::timeout;
use roadstead_spec::tenant::{Fingerprint, Policy};
use std::{
    sync::{
        Arc, Mutex, PoisonError,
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
    allowance: Arc<Allowance>,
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

impl Shared {
    /// Puts a connection under a tenant's limits.
    pub(super) fn tenant_share(
        &self,
        share: &Share,
        policy: &Policy,
        certificate: Option<Fingerprint>,
    ) -> Share {
        let allowance =
            self.handle.internal().allowance_of(policy, || Memory::new(&self.calls, &self.watches));
        let passwords = self.passwords.of_guest(&allowance.guest_logins);
        let of_guest = Arc::new(Accounts { passwords, ..Accounts::clone(&share.accounts) });
        let accounts = Accounts {
            calls: allowance.memory.calls.subaccount(),
            waiting: allowance.memory.calls.subaccount(),
            watches: allowance.memory.watches.subaccount(),
            passwords: self.passwords.of_tenant(&allowance.logins),
        };
        let renewals = allowance.memory.renewals.subaccount();
        let renewals = Accounts { calls: renewals.clone(), waiting: renewals, ..accounts.clone() };
        let limiter = Limiter {
            certificate,
            is_guest: AtomicBool::new(certificate.is_none()),
            is_surplus: AtomicBool::new(false),
            slot: Mutex::default(),
            uncharged: Throttle::default(),
            accounts: Arc::new(accounts),
            renewals: Arc::new(renewals),
            conversions: Arc::clone(&self.handle.internal().tenants().conversions),
            allowance,
        };
        Share { limiter: Some(Arc::new(limiter)), accounts: of_guest, ..share.clone() }
    }
}

impl Share {
    /// Whether the connection is above its tenant's limit, and should be closed gracefully.
    pub fn is_surplus(&self) -> bool {
        self.limiter.as_ref().is_some_and(|it| it.is_surplus.load(Relaxed))
    }

    /// Notes that the connection has shown valid credentials of its tenant.
    pub(super) fn prove(&self) {
        if let Some(limiter) = &self.limiter {
            limiter.is_guest.store(false, Relaxed);
        }
    }

    /// Charges a guest's login once it has succeeded. Otherwise a client could evade the rate by
    /// logging in on new connections.
    pub(super) async fn prove_login(&self, time_left: Duration) -> Result<(), Status> {
        let Some(limiter) = self.limiter.as_ref().filter(|it| it.is_guest()) else { return Ok(()) };
        self.prove();
        limiter.wait(Some(time_left), limiter.allowance.admit(cost::PASSWORD)).await
    }

    /// Slows down a flood of health probes. They are not charged, since a busy tenant is healthy.
    pub(super) async fn pace_probe(&self) {
        if let Some(limiter) = &self.limiter {
            limiter.pace().await;
        }
    }

    /// The limiter, if the connection is charged to a tenant.
    pub(super) fn charged(&self) -> Option<&Arc<Limiter>> {
        self.limiter.as_ref().filter(|it| !it.is_guest())
    }

    /// Selects the accounts for one call.
    pub(super) fn select_accounts(&mut self, method: &str) {
        if let Some(it) = self.charged() {
            self.accounts = Arc::clone(if method == RENEWAL { &it.renewals } else { &it.accounts });
        }
    }
}

impl Limiter {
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
            let limit = if cost::hashes_password(method) { Limit::Logins } else { Limit::Memory };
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

    async fn pace(&self) {
        let _ = timeout(WAIT_MAX, self.uncharged.acquire(|| Some(GUEST_RATE), 1)).await;
    }

    fn is_guest(&self) -> bool {
        self.is_guest.load(Relaxed)
    }

    fn count_connection(&self, method: &str) -> Result<(), Status> {
        if self.is_guest() {
            return Ok(());
        }
        let mut slot = self.slot.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = slot.take().filter(|it| method == RENEWAL || !it.is_surplus());
        *slot = kept.or_else(|| self.allowance.open_connection(self.certificate));
        if slot.is_some() || method == RENEWAL {
            return Ok(());
        }
        self.is_surplus.store(true, Relaxed);
        self.allowance.reject(Limit::Connections);
        Err(Status::resource_exhausted(
            "roadstead: the tenant has too many connections to this node; close some, or ask your \
             operator to raise the limit",
        ))
    }

    /// Waits for the rate limit. The rejection precedes the client's deadline, because a timeout
    /// would leave the outcome of a write unknown.
    async fn wait<T>(
        &self,
        time_left: Option<Duration>,
        admission: impl Future<Output = T>,
    ) -> Result<T, Status> {
        let time = time_left.map_or(WAIT_MAX, |left| WAIT_MAX.min(left / 2));
        timeout(time, admission).await.map_err(|_| {
            self.allowance.reject(Limit::Rate);
            // It has no cause, so it is neither retried nor counted again.
            Status::resource_exhausted(error::too_many_requests().message())
        })
    }
}
