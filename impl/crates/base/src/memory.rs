//! The fixed limits on a node's memory, the [`bound`] that follows from them and [`Limits`], and
//! how they [`fit`] into less or more.

use crate::{
    flow::AtomicQuota,
    settings::{FRAME_OVERHEAD, Limits},
};

/// Entries that wait for the storage thread. One turn of the event loop may exceed it: a persist
/// cannot be refused after a step, so the shard asks before it steps.
pub const DISK_QUEUE_BYTES_MAX: usize = 64 << 20;
/// Answers to queries that the shard has not taken from the applier yet, and one answer more.
/// Beyond it queries wait, and applies go on.
pub const APPLIER_ANSWERS_BYTES_MAX: usize = 8 << 20;

/// An allowance for the log store's buffers and index.
const LOG_STORE_BYTES: u64 = 8 << 20;
/// The memtable of all state machines.
pub const STATE_MEMTABLE_BYTES: u64 = 32 << 20;
/// Full memtables that wait for their flush, beside the active one. Beyond it, commits wait.
pub const SEALED_MEMTABLES_MAX: usize = 3;
/// Block cache of the state database.
pub const STATE_BLOCK_CACHE_BYTES: u64 = 32 << 20;

/// Unread answers of one native client, by default.
pub const CLIENT_QUEUE_BYTES: usize = 16 << 20;
/// Unread answers of all native clients.
pub const CLIENT_ANSWERS_BYTES_MAX: usize = 512 << 20;
/// Incomplete messages and unsent large answers of all clients of etcd's API. It is twice the
/// largest answer and 64 MiB, since a connection may take only as much as it leaves to others.
pub const ETCD_CALLS_BYTES_MAX: usize = 1_088 << 20;
/// All watches: some 250,000 of them.
pub const WATCHES_BYTES_MAX: usize = 256 << 20;
/// Recent changes of all watched groups. A watch that is further behind reads the store.
pub const WATCH_CACHE_BYTES_MAX: usize = 16 << 20;
/// Older changes that one watch has read from the store, and that others of the same keys may need.
pub const WATCH_SCANS_BYTES_MAX: usize = 16 << 20;
/// All requests, answers and subscriptions of JSON-RPC and GraphQL.
pub const HTTP_SERVICES_BYTES_MAX: usize = 256 << 20;
/// Request bodies and large unsent responses of the admin API.
pub const ADMIN_BYTES_MAX: usize = 256 << 20;
/// Large answers to applied writes, and one answer more. One group may take half.
pub const WRITE_ANSWERS_BYTES_MAX: usize = 512 << 20;
/// Filters and waiting transactions of all contract groups.
pub const ETH_KEPT_BYTES_MAX: usize = 64 << 20;

/// What clients may make a node hold, by kind.
#[derive(Clone, Debug)]
pub struct ClientQuotas {
    /// See [`CLIENT_ANSWERS_BYTES_MAX`].
    pub native_answers: AtomicQuota,
    /// See [`ADMIN_BYTES_MAX`].
    pub admin: AtomicQuota,
    /// See [`ETCD_CALLS_BYTES_MAX`].
    pub etcd_calls: AtomicQuota,
    /// See [`WATCHES_BYTES_MAX`].
    pub watches: AtomicQuota,
    /// See [`WRITE_ANSWERS_BYTES_MAX`].
    pub write_answers: AtomicQuota,
    /// See [`HTTP_SERVICES_BYTES_MAX`].
    pub http_services: AtomicQuota,
    /// See [`ETH_KEPT_BYTES_MAX`].
    pub eth_kept: AtomicQuota,
}

impl ClientQuotas {
    /// Quotas that together hold at most `bytes`. An eighth is kept for the interfaces that
    /// operators use.
    pub fn within(bytes: usize) -> Self {
        let all = AtomicQuota::new(bytes);
        let services = all.part(bytes - bytes / 8);
        Self {
            native_answers: all.part(CLIENT_ANSWERS_BYTES_MAX),
            admin: all.part(ADMIN_BYTES_MAX),
            etcd_calls: services.part(ETCD_CALLS_BYTES_MAX),
            watches: services.part(WATCHES_BYTES_MAX),
            write_answers: services.part(WRITE_ANSWERS_BYTES_MAX.min(bytes / 4)),
            http_services: services.part(HTTP_SERVICES_BYTES_MAX),
            eth_kept: services.part(ETH_KEPT_BYTES_MAX),
        }
    }
}

impl Default for ClientQuotas {
    fn default() -> Self {
        Self::within(usize::MAX)
    }
}

/// What the databases keep in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Databases {
    /// At most [`STATE_MEMTABLE_BYTES`].
    pub state_memtable: u64,
    /// Block cache of the state database.
    pub state_cache: u64,
}

impl Default for Databases {
    fn default() -> Self {
        Self::of_parts(PARTS)
    }
}

impl Databases {
    const fn of_parts(parts: u64) -> Self {
        Self {
            state_memtable: STATE_MEMTABLE_BYTES / PARTS * parts,
            state_cache: STATE_BLOCK_CACHE_BYTES / PARTS * parts,
        }
    }

    /// The log's buffers, the block cache, and all memtables of a disk that is behind with its flushes.
    const fn bytes(&self) -> u64 {
        LOG_STORE_BYTES + (1 + SEALED_MEMTABLES_MAX as u64) * self.state_memtable + self.state_cache
    }
}

/// [`fit`] lowers sizes in steps of one of so many parts.
const PARTS: u64 = 64;
/// With fewer parts the databases would do little but flush.
const PARTS_LEAST: u64 = 4;

/// Sizes of queues, memtables and caches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fitted {
    /// None is higher than it was.
    pub limits: Limits,
    /// Their sizes.
    pub databases: Databases,
    /// What replication and databases hold at most with them.
    pub bytes: u64,
}

/// Lowers all sizes by one factor until they fit into `bytes`, or as far as they go. What is left
/// goes to the cache of the state database, the only one that gains from any size.
pub fn fit(limits: &Limits, peers: u64, bytes: u64) -> Fitted {
    let of_parts = |parts: u64| {
        let lower = |size: usize, least: usize| {
            ((size as u64 * parts / PARTS) as usize).max(least.max(1 << 20)).min(size)
        };
        let frame = limits.max_entry_bytes.max(limits.max_frame_bytes) + FRAME_OVERHEAD;
        let limits = Limits {
            peer_queue_bytes: lower(
                limits.peer_queue_bytes,
                frame.max(2 * limits.snapshot_window_bytes),
            ),
            apply_queue_bytes: lower(limits.apply_queue_bytes, limits.max_entry_bytes),
            log_cache_bytes: lower(limits.log_cache_bytes, 0),
            ..*limits
        };
        let databases = Databases::of_parts(parts);
        Fitted { bytes: bound(&limits, peers).replication + databases.bytes(), limits, databases }
    };
    let fitting = (PARTS_LEAST..=PARTS).rev().map(of_parts).find(|it| it.bytes <= bytes);
    let Some(mut fitted) = fitting else { return of_parts(PARTS_LEAST) };
    fitted.databases.state_cache += bytes - fitted.bytes;
    Fitted { bytes, ..fitted }
}

/// Bytes that a node may hold under the heaviest load, without its state machines' own memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bound {
    /// Queues to peers, disk and state machines, and the log cache.
    pub replication: u64,
    /// The log's buffers, the block cache, and all memtables of a disk that is behind with its flushes.
    pub databases: u64,
    /// Requests, answers and watches, over all clients.
    pub clients: u64,
    /// More for each group: its waiting writes and queries.
    pub per_group: u64,
    /// More for each client that does not read, until it is closed.
    pub per_connection: u64,
}

/// The bound of a node with these limits and this many peers.
pub fn bound(limits: &Limits, peers: u64) -> Bound {
    let sum = |parts: &[usize]| parts.iter().map(|&bytes| bytes as u64).sum::<u64>();
    // Each of the two lanes has a queue, an entry beyond it, and an entry that is being read.
    let lane = sum(&[limits.peer_queue_bytes, 2 * limits.max_entry_bytes]);
    let queues = sum(&[limits.apply_queue_bytes, DISK_QUEUE_BYTES_MAX, APPLIER_ANSWERS_BYTES_MAX]);
    let etcd = sum(&[
        ETCD_CALLS_BYTES_MAX,
        WATCHES_BYTES_MAX,
        WATCH_CACHE_BYTES_MAX,
        WATCH_SCANS_BYTES_MAX,
    ]);
    let peer = 2 * lane + limits.snapshot_window_bytes as u64;
    Bound {
        replication: peers * peer + queues + limits.log_cache_bytes as u64,
        databases: Databases::default().bytes(),
        clients: etcd
            + sum(&[ADMIN_BYTES_MAX, WRITE_ANSWERS_BYTES_MAX])
            + sum(&[CLIENT_ANSWERS_BYTES_MAX, HTTP_SERVICES_BYTES_MAX, ETH_KEPT_BYTES_MAX]),
        per_group: 2 * limits.group_write_bytes as u64,
        per_connection: CLIENT_QUEUE_BYTES as u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Operators size their machines by these figures: a change of a limit must show here.
    #[test]
    fn the_bound_of_a_node_with_two_peers_and_the_defaults() {
        let expected = Bound {
            replication: 458 << 20,
            databases: 168 << 20,
            clients: 2_976 << 20,
            per_group: 128 << 20,
            per_connection: 16 << 20,
        };
        assert_eq!(bound(&Limits::default(), 2), expected);
    }

    #[test]
    fn sizes_fit_any_memory_from_the_least_on_and_stay_valid() {
        let limits = Limits::default();
        let least = fit(&limits, 2, 0).bytes;
        assert_eq!(least.div_ceil(1 << 20), 201);
        for bytes in (least..2 << 30).step_by(7 << 20) {
            let Fitted { limits, databases, .. } = fit(&limits, 2, bytes);
            assert_eq!(bound(&limits, 2).replication + databases.bytes(), bytes);
            assert_eq!(limits.check(), Ok(()));
            assert!(databases.state_memtable <= STATE_MEMTABLE_BYTES);
        }
        let usual = fit(&limits, 2, 626 << 20);
        assert_eq!((usual.limits, usual.databases), (limits, Databases::default()));
    }

    #[test]
    fn clients_of_all_kinds_share_one_total_and_leave_room_for_operators() {
        let quotas = ClientQuotas::within(800);
        let tenant = quotas.etcd_calls.account();
        assert_eq!([tenant.capacity(), tenant.subaccount().capacity()], [350, 175]);
        let held = tenant.acquire(300).unwrap();
        assert_eq!(quotas.watches.available(), 400);
        assert!(quotas.http_services.charge(401).is_err());
        assert_eq!([&quotas.watches, &quotas.admin].map(AtomicQuota::available), [0, 99]);
        quotas.http_services.release(401);
        drop(held);
        assert_eq!([&quotas.watches, &quotas.admin].map(AtomicQuota::available), [700, 800]);
    }

    #[test]
    fn the_bound_follows_limits_and_peers() {
        let limits = Limits {
            peer_queue_bytes: 1,
            max_entry_bytes: 10,
            snapshot_window_bytes: 100,
            apply_queue_bytes: 1_000,
            log_cache_bytes: 10_000,
            group_write_bytes: 7,
            ..Limits::default()
        };
        let (alone, of_five) = (bound(&limits, 0), bound(&limits, 4));
        assert_eq!((alone.replication, alone.per_group), ((72 << 20) + 11_000, 14));
        assert_eq!(of_five, Bound { replication: alone.replication + 4 * 142, ..alone });
    }
}
