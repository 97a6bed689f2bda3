//! What a tenant uses of its [`Limits`].

use crate::tenant::Limits;
use serde::{Deserialize, Serialize};

/// What a replica of a tenant stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantData {
    /// The number of keys.
    pub keys: u64,
    /// The bytes that count towards the tenant's quota.
    pub bytes: u64,
    /// The part of `bytes` that is old revisions, which a compaction would free. `None` if the
    /// replica's release does not report it.
    pub history_bytes: Option<u64>,
    /// The number of leases.
    pub leases: u64,
    /// Whether the tenant's own `NOSPACE` alarm is active.
    pub no_space: bool,
}

/// The load from a tenant's clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantLoad {
    /// Open connections.
    pub connections: u64,
    /// Open watches.
    pub watches: u64,
    /// The request rate over the last few seconds, weighted in the same way as for the rate limit.
    pub requests_per_second: u64,
    /// Whether one of the tenant's limits caused a rejection within the last minute.
    pub throttled: bool,
}

impl TenantLoad {
    fn combine(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self {
            connections: with(self.connections, other.connections),
            watches: with(self.watches, other.watches),
            requests_per_second: with(self.requests_per_second, other.requests_per_second),
            throttled: self.throttled || other.throttled,
        }
    }
}

/// What one node reports about a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantFacts {
    /// `None` if the node has no running replica.
    pub data: Option<TenantData>,
    /// `None` if the node has not served a client of the tenant lately.
    pub load: Option<TenantLoad>,
    /// See [`TenantUsage::restorable_at`]. Only the node that writes the archive knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_at: Option<u64>,
}

/// A tenant's usage on the nodes that have responded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TenantUsage {
    /// The stored data according to the most up-to-date replica, or `None` if no replica has
    /// responded.
    pub data: Option<TenantData>,
    /// The sum over all nodes.
    pub total: TenantLoad,
    /// The highest value of each figure on any node. The limits apply to these.
    pub peak: TenantLoad,
    /// The newest time that the archive can restore, as Unix time in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_at: Option<u64>,
}

impl TenantUsage {
    /// Combines one replica's data with the load on each node.
    pub fn new(data: Option<TenantData>, loads: impl IntoIterator<Item = TenantLoad>) -> Self {
        loads.into_iter().fold(Self { data, ..Self::default() }, |usage, load| Self {
            total: usage.total.combine(load, u64::saturating_add),
            peak: usage.peak.combine(load, u64::max),
            ..usage
        })
    }

    /// Returns the highest utilization of any of the given limits, in percent.
    pub fn percent_of(&self, limits: &Limits) -> u64 {
        let data = self.data.unwrap_or_default();
        percent(data.bytes, limits.quota_bytes)
            .max(percent(data.leases, limits.leases))
            .max(percent(self.peak.requests_per_second, limits.rate))
            .max(percent(self.peak.connections, limits.connections))
            .max(percent(self.peak.watches, limits.watches))
    }
}

fn percent(used: u64, limit: Option<u64>) -> u64 {
    limit.map_or(0, |limit| used.saturating_mul(100) / limit.max(1))
}
