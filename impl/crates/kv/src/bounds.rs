//! The limits on a request, which every layer enforces alike.

/// The maximum number of compares, success operations or failure operations in one transaction; a
/// nested transaction gets the remainder of its parent's limit. Source: etcd `--max-txn-ops`,
/// default 128.
pub const TXN_OPS_MAX: usize = 128;

/// The maximum nesting depth of transactions, where the outermost has depth 1. Deeper requests fail
/// to decode, which prevents stack overflows. etcd has no such limit.
pub const TXN_DEPTH_MAX: u8 = 16;

/// The maximum size of a command in bytes, unless its node has raised the limit. Source: etcd
/// `--max-request-bytes`, default 1.5 MiB.
pub const COMMAND_BYTES_MAX: usize = 1536 * 1024;

/// The maximum number of keys that one command may read, put or delete, including nested
/// transactions. A key costs 1/16 if it is only counted or compared by a numeric field. Each KiB of
/// a value costs one additional key.
pub const COMMAND_KEYS_MAX: u64 = 100_000;

/// The maximum size of a command's response in bytes, including previous values and reads in a
/// transaction. It fits in one frame between nodes.
pub const COMMAND_ANSWER_BYTES_MAX: u64 = 32 << 20;

/// The maximum size of a query's response in bytes. Paginate larger ranges. etcd's limit is 2 GiB,
/// the maximum gRPC message size.
pub const ANSWER_BYTES_MAX: usize = 512 << 20;

/// An import may be as large as a page with the largest item that any write can have left, which
/// needs some more bytes around it than the write did.
pub(super) const IMPORT_BYTES_MAX: usize = COMMAND_BYTES_MAX + 1024;

/// The highest limit that a node may set in place of [`TXN_OPS_MAX`].
pub(super) const TXN_OPS_RAISED_MAX: usize = COMMAND_KEYS_MAX as usize;

/// The minimum lease TTL in seconds. Shorter TTLs are rounded up. Source: etcd's minimum with
/// default timers.
pub const LEASE_TTL_MIN: i64 = 2;
/// The maximum lease TTL in seconds. Source: etcd's `MaxLeaseTTL`.
pub const LEASE_TTL_MAX: i64 = 9_000_000_000;
