//! The messages that grant, renew, read and end leases.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A lease request. The caller chooses lease ids.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseRequest {
    /// Grants a lease that expires after `ttl` seconds, from [`crate::LEASE_TTL_MIN`] to
    /// [`crate::LEASE_TTL_MAX`].
    Grant {
        /// The lease id. Must not be 0.
        id: i64,
        /// The TTL in seconds.
        ttl: i64,
    },
    /// Revokes a lease and deletes its keys in one revision.
    Revoke {
        /// The lease id.
        id: i64,
    },
    /// Renews leases, restarting their TTLs.
    Renew {
        /// The lease ids.
        ids: Vec<i64>,
    },
    /// Expires leases, unless they have been renewed in the meantime. The state machine proposes
    /// this when a TTL elapses.
    Expire {
        /// Lease ids, each with the log index of its last renewal.
        leases: Vec<(i64, u64)>,
    },
    /// Returns a lease's remaining TTL by this member's clock. Read-only.
    Get {
        /// The lease id.
        id: i64,
        /// Return the attached keys.
        keys: bool,
    },
    /// Lists all leases. Read-only.
    List,
    /// Fails if the caller may not revoke the lease. Read-only.
    MayRevoke {
        /// The lease id.
        id: i64,
    },
}

impl LeaseRequest {
    pub(crate) fn is_read_only(&self) -> bool {
        matches!(self, Self::Get { .. } | Self::List | Self::MayRevoke { .. })
    }

    pub(crate) fn makes_room(&self) -> bool {
        matches!(self, Self::Revoke { .. } | Self::Expire { .. })
    }
}

/// The response to a [`LeaseRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseResponse {
    /// The store's current revision.
    pub revision: i64,
    /// The granted TTL in seconds, or 0 if the lease does not exist.
    pub ttl: i64,
    /// The remaining TTL in seconds.
    pub remaining: i64,
    /// The attached keys in sorted order, if requested.
    pub keys: Vec<Bytes>,
    /// The lease ids, for [`LeaseRequest::List`].
    pub ids: Vec<i64>,
    /// For [`LeaseRequest::Renew`], each lease's TTL in seconds, or 0 if it does not exist.
    pub ttls: Vec<i64>,
}
