//! A tenant's counters, for status, metrics and the log.

use roadstead_env::Instant;
use roadstead_spec::tenant::{TenantId, TenantName};
use std::time::Duration;

/// Rates are averages over this many whole seconds.
const WINDOW_SECONDS: usize = 5;
/// Each limit of a tenant is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// What a node limits for each tenant. It rejects a request if that is used up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resource {
    /// Its request rate.
    Rate,
    /// Its number of connections.
    Connections,
    /// Its number of watches.
    Watches,
    /// Its share of the node's memory, which includes the queues of its group.
    Memory,
    /// Its queue for password hashing.
    Logins,
}

impl Resource {
    /// All resources.
    pub const ALL: [Self; 5] =
        [Self::Rate, Self::Connections, Self::Watches, Self::Memory, Self::Logins];

    /// Its name in logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::Connections => "connections",
            Self::Watches => "watches",
            Self::Memory => "memory",
            Self::Logins => "logins",
        }
    }

    pub(super) fn advice(self, tenant: &TenantName) -> String {
        match self {
            Self::Memory => {
                "the tenant's clients send too much data at once, or read responses too slowly"
                    .to_owned()
            }
            Self::Logins => {
                "the tenant's clients should reuse their auth tokens instead of logging in \
                 repeatedly"
                    .to_owned()
            }
            Self::Connections => format!(
                "to raise the limit, run `roadstead tenant set {tenant} --connections N`; if the \
                 tenant is below it, raise the node's open file limit and `limits.max_connections`"
            ),
            _ => format!(
                "to raise the limit, run `roadstead tenant set {tenant} --{} N`",
                self.as_str()
            ),
        }
    }
}

/// What a tenant uses on one node. Totals restart when it has had no client for ten minutes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Usage {
    /// The tenant's name.
    pub name: TenantName,
    /// The tenant's id.
    pub id: TenantId,
    /// Connections that count against its limit.
    pub connections: u64,
    /// Open watches.
    pub watches: u64,
    /// The memory of its requests, responses and watches.
    pub memory_bytes: u64,
    /// Admitted requests, without lease renewals.
    pub requests: u64,
    /// Their total cost, in the unit of the rate limit.
    pub cost: u64,
    /// The cost per second over the last few seconds.
    pub rate: u64,
    /// Requests that had to wait for the rate limit.
    pub delayed: u64,
    /// The limit that rejected a request last, if that was within a minute.
    pub limited_by: Option<Resource>,
    pub(super) rejected: [u64; Resource::ALL.len()],
}

impl Usage {
    /// The requests that a limit has rejected.
    pub const fn rejected(&self, limit: Resource) -> u64 {
        self.rejected[limit as usize]
    }
}

#[derive(Debug)]
pub(super) struct Counters {
    pub(super) requests: u64,
    pub(super) delayed: u64,
    pub(super) cost: Meter,
    pub(super) rejected: [u64; Resource::ALL.len()],
    pub(super) last_used: Instant,
    last_rejection: Option<(Resource, Instant)>,
    logged: [Option<Instant>; Resource::ALL.len()],
}

impl Counters {
    pub(super) fn new(now: Instant) -> Self {
        let (requests, delayed, rejected, last_rejection, logged) = Default::default();
        let cost = Meter::new(now);
        Self { requests, delayed, cost, rejected, last_used: now, last_rejection, logged }
    }

    pub(super) fn limited_by(&self, now: Instant) -> Option<Resource> {
        self.last_rejection.filter(|(_, at)| now - *at < LOG_INTERVAL).map(|(limit, _)| limit)
    }

    /// Counts a rejection, and returns whether to log it.
    pub(super) fn reject(&mut self, limit: Resource, now: Instant) -> bool {
        self.rejected[limit as usize] += 1;
        self.last_rejection = Some((limit, now));
        self.last_used = now;
        let logged = &mut self.logged[limit as usize];
        let is_due = logged.is_none_or(|at| now - at >= LOG_INTERVAL);
        if is_due {
            *logged = Some(now);
        }
        is_due
    }
}

/// A total, and its recent growth.
#[derive(Debug)]
pub(super) struct Meter {
    pub(super) total: u64,
    /// The start of the current second.
    since: Instant,
    /// The growth in that second, and in those before it.
    seconds: [u64; WINDOW_SECONDS + 1],
}

impl Meter {
    const fn new(now: Instant) -> Self {
        Self { total: 0, since: now, seconds: [0; WINDOW_SECONDS + 1] }
    }

    pub(super) fn add(&mut self, amount: u64, now: Instant) {
        self.advance(now);
        self.total += amount;
        self.seconds[0] += amount;
    }

    pub(super) fn per_second(&mut self, now: Instant) -> u64 {
        self.advance(now);
        self.seconds[1..].iter().sum::<u64>().div_ceil(WINDOW_SECONDS as u64)
    }

    fn advance(&mut self, now: Instant) {
        let passed = (now - self.since).as_secs();
        self.since += Duration::from_secs(passed);
        let passed = passed.min(self.seconds.len() as u64) as usize;
        self.seconds.rotate_right(passed);
        self.seconds[..passed].fill(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_falls_to_zero_without_a_timer() {
        let start = Instant::now();
        let (mut meter, at) = (Meter::new(start), |second| start + Duration::from_secs(second));
        (0..10).for_each(|second| meter.add(100, at(second)));
        assert_eq!([10, 12, 15, 999].map(|second| meter.per_second(at(second))), [100, 60, 0, 0]);
        assert_eq!(meter.total, 1_000);
    }

    #[test]
    fn each_limit_is_logged_once_a_minute() {
        let start = Instant::now();
        let mut counters = Counters::new(start);
        let logged = [
            (Resource::Rate, 0),
            (Resource::Rate, 59),
            (Resource::Memory, 59),
            (Resource::Rate, 60),
        ]
        .map(|(limit, second)| counters.reject(limit, start + Duration::from_secs(second)));
        assert_eq!(logged, [true, false, true, true]);
    }
}
