//! The request types of the key-value service.
//!
//! The requests, their defaults and their edge cases are those of etcd v3 (`etcdserverpb` in
//! `rpc.proto`), with the same integer types, so that a gRPC front end translates field by field.
//! Consistency (`serializable`) is not a field: the caller chooses it when it submits a request to
//! the group.
//!
//! Every type is generic over its byte strings: writers build `Request<Bytes>`, and the state
//! machine decodes `Request<&[u8]>`, whose keys and values lie in the command's payload without a
//! copy.

use super::{
    alarm::AlarmRequest,
    copy::{ExportRequest, ImportRequest},
    lease::LeaseRequest,
};
use crate::{codec, users::AuthRequest};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A key-value request. As a command it goes through the log; a [read-only](Request::is_read_only)
/// one may also be a query.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request<B = Bytes> {
    /// Reads one key or a range of keys.
    Range(RangeRequest<B>),
    /// Sets one key.
    Put(PutRequest<B>),
    /// Deletes one key or a range of keys.
    DeleteRange(DeleteRangeRequest<B>),
    /// Several operations, atomically, depending on comparisons.
    Txn(#[serde(deserialize_with = "codec::nested")] TxnRequest<B>),
    /// Makes all revisions before the given revision unreadable, and their superseded data
    /// removable.
    Compact(CompactRequest),
    /// Removes superseded data of the last compaction, up to a bound
    /// ([`crate::SWEEP_COMMAND_MAX`]). The group's leader proposes it by itself; a caller that
    /// must wait until the data is gone (etcd's `physical`) proposes sweeps until
    /// [`crate::SweepResponse::pending`] is false.
    Sweep,
    /// A hash over all revisions that are visible at a revision; equal on all members.
    HashKv(HashKvRequest),
    /// Reads changes in revision order.
    Changes(ChangesRequest<B>),
    /// Manages leases.
    Lease(LeaseRequest),
    /// Manages users and roles.
    Auth(AuthRequest),
    /// No longer served. It keeps the numbers of the later variants.
    Export(ExportRequest<B>),
    /// Writes raw stored records into an empty group, as `kv restore` of earlier releases did.
    Import(ImportRequest<B>),
    /// Manages alarms.
    Alarm(AlarmRequest),
}

impl<B> Request<B> {
    /// Whether the request changes nothing, so that it may be a query.
    pub fn is_read_only(&self) -> bool {
        match self {
            Self::Range(_) | Self::HashKv(_) | Self::Changes(_) | Self::Export(_) => true,
            Self::Lease(request) => request.is_read_only(),
            Self::Auth(request) => request.is_read_only(),
            Self::Alarm(request) => *request == AlarmRequest::List,
            Self::Txn(txn) => txn.is_read_only(),
            Self::Put(_)
            | Self::DeleteRange(_)
            | Self::Compact(_)
            | Self::Sweep
            | Self::Import(_) => false,
        }
    }

    /// Returns whether the request can free space, such as a deletion without puts or a compaction.
    /// The space of deleted keys is reclaimed by the next compaction.
    pub fn makes_room(&self) -> bool {
        match self {
            Self::DeleteRange(_) | Self::Compact(_) | Self::Sweep => true,
            Self::Txn(txn) => !txn.is_read_only() && !txn.puts(),
            Self::Lease(request) => request.makes_room(),
            Self::Alarm(request) => matches!(request, AlarmRequest::Deactivate(_)),
            Self::Range(_)
            | Self::Put(_)
            | Self::HashKv(_)
            | Self::Changes(_)
            | Self::Auth(_)
            | Self::Export(_)
            | Self::Import(_) => false,
        }
    }
}

/// Reads the keys of a range at a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRequest<B = Bytes> {
    /// First key. Never empty.
    pub key: B,
    /// The exclusive end of the range. If empty, only `key` matches. A single zero byte matches all
    /// keys from `key` onward. Use [`prefix_end`] to match a prefix.
    pub range_end: B,
    /// The maximum number of keys to return; 0 or less means no limit.
    pub limit: i64,
    /// Read as of this revision; 0 or less means the current revision.
    pub revision: i64,
    /// The sort order of a range's results.
    pub sort_order: SortOrder,
    /// The field to sort a range's results by.
    pub sort_target: SortTarget,
    /// Leave values out.
    pub keys_only: bool,
    /// Return the number of keys in the range only.
    pub count_only: bool,
    /// Leave out keys modified before this revision; 0: no filter.
    pub min_mod_revision: i64,
    /// Leave out keys modified after this revision; 0: no filter.
    pub max_mod_revision: i64,
    /// Leave out keys created before this revision; 0: no filter.
    pub min_create_revision: i64,
    /// Leave out keys created after this revision; 0: no filter.
    pub max_create_revision: i64,
}

impl RangeRequest {
    /// Reads one key at the newest revision.
    pub fn key(key: impl Into<Bytes>) -> Self {
        Self { key: key.into(), ..Self::default() }
    }

    /// Reads all keys with a prefix at the newest revision; an empty prefix means all keys.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let (key, range_end) = prefix_range(prefix.into());
        Self { key, range_end, ..Self::default() }
    }
}

impl<B> RangeRequest<B> {
    /// Most items that are fetched for the answer. The limit cuts in key order, and one behind it,
    /// before sorting: only if nothing reorders or filters.
    pub(crate) fn fetched_max(&self) -> usize {
        let cuts_early = self.sort_order == SortOrder::None && !self.has_filters();
        if cuts_early { self.limit_or_all().saturating_add(1) } else { usize::MAX }
    }

    pub(crate) fn has_filters(&self) -> bool {
        let filters = [
            self.min_mod_revision,
            self.max_mod_revision,
            self.min_create_revision,
            self.max_create_revision,
        ];
        filters != [0; 4]
    }

    /// Most items of the answer.
    pub(crate) fn limit_or_all(&self) -> usize {
        usize::try_from(self.limit).ok().filter(|&limit| limit > 0).unwrap_or(usize::MAX)
    }
}

/// The sort order of a range's results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortOrder {
    /// Key order, if the sort target is the key. For other targets, as in etcd, sorts the first
    /// `limit + 1` keys and returns the lowest `limit`.
    #[default]
    None,
    /// Lowest first.
    Ascend,
    /// Highest first.
    Descend,
}

/// The field to sort a range's results by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortTarget {
    /// The key, bytewise.
    #[default]
    Key,
    /// Number of puts since the key was created.
    Version,
    /// Revision at which the key was created.
    Create,
    /// Revision of the last put.
    Mod,
    /// The value, bytewise.
    Value,
}

/// Sets a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutRequest<B = Bytes> {
    /// The key. Never empty.
    pub key: B,
    /// The new value; empty with `ignore_value`.
    pub value: B,
    /// The lease to attach, or 0 for none.
    pub lease: i64,
    /// Return the previous key-value pair.
    pub prev_kv: bool,
    /// Keep the current value; the key must exist.
    pub ignore_value: bool,
    /// Keep the current lease; the key must exist.
    pub ignore_lease: bool,
}

impl PutRequest {
    /// Sets a key to a value.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: value.into(), ..Self::default() }
    }
}

impl<B> PutRequest<B> {
    /// Whether it cannot be done for a key that does not exist.
    pub(crate) fn needs_key(&self) -> bool {
        self.ignore_value || self.ignore_lease
    }

    /// Whether what was there before must be read.
    pub(crate) fn reads_previous(&self) -> bool {
        self.prev_kv || self.needs_key()
    }
}

/// Deletes a range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRangeRequest<B = Bytes> {
    /// First key. Never empty.
    pub key: B,
    /// As in [`RangeRequest::range_end`].
    pub range_end: B,
    /// Return the deleted key-value pairs.
    pub prev_kv: bool,
}

impl DeleteRangeRequest {
    /// Deletes one key.
    pub fn key(key: impl Into<Bytes>) -> Self {
        Self { key: key.into(), ..Self::default() }
    }

    /// Deletes all keys with a prefix; an empty prefix means all keys.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let (key, range_end) = prefix_range(prefix.into());
        Self { key, range_end, prev_kv: false }
    }
}

/// A transaction. Executes `success` if all comparisons succeed and `failure` otherwise, in one
/// revision.
///
/// All comparisons, including those of nested transactions, are evaluated against the data as it
/// was before the transaction. Each operation sees the writes of earlier operations. A transaction
/// may not put a key twice, or both put and delete it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(deserialize = "B: Deserialize<'de>"))]
pub struct TxnRequest<B = Bytes> {
    /// The comparisons, which must all succeed. An empty list succeeds.
    #[serde(deserialize_with = "codec::operations")]
    pub compare: Vec<Compare<B>>,
    /// The operations to execute if all comparisons succeed.
    #[serde(deserialize_with = "codec::operations")]
    pub success: Vec<RequestOp<B>>,
    /// The operations to execute otherwise.
    #[serde(deserialize_with = "codec::operations")]
    pub failure: Vec<RequestOp<B>>,
}

impl<B> TxnRequest<B> {
    /// Whether neither branch writes.
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            RequestOp::Range(_) => true,
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => false,
            RequestOp::Txn(txn) => txn.is_read_only(),
        })
    }

    /// Whether a branch sets a key.
    pub(crate) fn puts(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            RequestOp::Put(_) => true,
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => false,
            RequestOp::Txn(txn) => txn.puts(),
        })
    }
}

/// One operation of a transaction. The order of the variants is part of the stored format: append
/// only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestOp<B = Bytes> {
    /// As [`Request::Range`].
    Range(RangeRequest<B>),
    /// As [`Request::Put`].
    Put(PutRequest<B>),
    /// As [`Request::DeleteRange`].
    DeleteRange(DeleteRangeRequest<B>),
    /// As [`Request::Txn`], at most [`TXN_DEPTH_MAX`](crate::TXN_DEPTH_MAX) deep.
    Txn(#[serde(deserialize_with = "codec::nested")] TxnRequest<B>),
}

/// A comparison of a key, or of every key of a range (an empty range compares as one key that does
/// not exist).
///
/// A key that does not exist has version, create revision, mod revision and lease 0; a comparison
/// of its value never holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare<B = Bytes> {
    /// First key. Never empty.
    pub key: B,
    /// As in [`RangeRequest::range_end`].
    pub range_end: B,
    /// The operator that compares the stored value with the given value.
    pub result: CompareResult,
    /// The field to compare, and the value to compare it with.
    pub target: CompareTarget<B>,
}

/// The operator that compares the stored value with the given value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareResult {
    /// Stored = given.
    Equal,
    /// Stored > given.
    Greater,
    /// Stored < given.
    Less,
    /// Stored ≠ given.
    NotEqual,
}

/// The field to compare, and the value to compare it with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareTarget<B = Bytes> {
    /// Number of puts since the key was created.
    Version(i64),
    /// Revision at which the key was created.
    Create(i64),
    /// Revision of the last put.
    Mod(i64),
    /// The value, bytewise.
    Value(B),
    /// The attached lease.
    Lease(i64),
}

/// Makes all revisions below `revision` unreadable. Each key keeps the version that is current at
/// `revision`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactRequest {
    /// Oldest revision that stays readable.
    pub revision: i64,
}

/// The parameters of [`Request::HashKv`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashKvRequest {
    /// Hash what is visible at this revision; 0 or less means the current revision.
    pub revision: i64,
}

/// Reads the changes to a key range, starting at a revision. A response contains up to a few
/// hundred changes; continue after [`crate::ChangesResponse::through`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesRequest<B = Bytes> {
    /// First key. Never empty.
    pub key: B,
    /// As in [`RangeRequest::range_end`].
    pub range_end: B,
    /// The first revision whose changes are wanted.
    pub from: i64,
    /// Return the previous key-value pair of each change, unless it is compacted.
    pub prev_kv: bool,
}

/// Returns the `range_end` that matches exactly the keys with `prefix`. It increments the last byte
/// that is not 0xff and drops the rest. If there is no such byte, it returns a single zero byte,
/// which means no upper bound.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end.into();
        }
    }
    Bytes::from_static(&[0])
}

fn prefix_range(prefix: Bytes) -> (Bytes, Bytes) {
    if prefix.is_empty() {
        (Bytes::from_static(&[0]), Bytes::from_static(&[0]))
    } else {
        (prefix.clone(), prefix_end(&prefix))
    }
}

impl ChangesRequest {
    /// All changes, for the reader that follows a group on behalf of its watches. The empty key,
    /// which no watch has, asks for the tail too.
    pub const fn following(from: i64, prev_kv: bool) -> Self {
        Self { key: Bytes::new(), range_end: Bytes::from_static(&[0]), from, prev_kv }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_prefix_ends_behind_its_last_byte_that_can_be_raised() {
        assert_eq!([&b"ab"[..], b"a\xff", b"\xff\xff"].map(crate::prefix_end), ["ac", "b", "\0"]);
    }
}
