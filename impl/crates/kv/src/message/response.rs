//! The response types of the key-value service.

use super::{
    alarm::AlarmResponse,
    copy::{ExportResponse, ImportResponse},
    lease::LeaseResponse,
};
use crate::{codec, error::KvError, users::AuthResponse};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The response to every command and query.
pub type Answer<B = Bytes> = Result<Response<B>, KvError>;

/// The result of a successful request. As in etcd's response header, each `revision` is the store's
/// revision at the time of the response.
///
/// The order of the variants is part of the wire format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response<B = Bytes> {
    /// The result of [`crate::Request::Range`].
    Range(RangeResponse<B>),
    /// The result of [`crate::Request::Put`].
    Put(PutResponse<B>),
    /// The result of [`crate::Request::DeleteRange`].
    DeleteRange(DeleteRangeResponse<B>),
    /// The result of [`crate::Request::Txn`].
    Txn(#[serde(deserialize_with = "codec::nested")] TxnResponse<B>),
    /// The result of [`crate::Request::Compact`].
    Compact(CompactResponse),
    /// The result of [`crate::Request::Sweep`].
    Sweep(SweepResponse),
    /// The result of [`crate::Request::HashKv`].
    HashKv(HashKvResponse),
    /// The result of [`crate::Request::Changes`].
    Changes(ChangesResponse<B>),
    /// The result of [`crate::Request::Lease`].
    Lease(LeaseResponse),
    /// The result of [`crate::Request::Auth`].
    Auth(AuthResponse),
    /// The result of [`crate::Request::Export`].
    Export(ExportResponse<B>),
    /// The result of [`crate::Request::Import`].
    Import(ImportResponse),
    /// The result of [`crate::Request::Alarm`].
    Alarm(AlarmResponse),
}

/// A key with its value and revision metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyValue<B = Bytes> {
    /// The key.
    pub key: B,
    /// Revision of the put that created it (after the last deletion).
    pub create_revision: i64,
    /// Revision of its last put.
    pub mod_revision: i64,
    /// Number of puts since it was created; the first is 1.
    pub version: i64,
    /// The value; empty if the request set `keys_only`.
    pub value: B,
    /// The attached lease, or 0 for none.
    pub lease: i64,
}

/// The response to a range request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeResponse<B = Bytes> {
    /// The store's current revision, which may differ from the revision that was read.
    pub revision: i64,
    /// The matching key-value pairs; empty if the request set `count_only`.
    pub kvs: Vec<KeyValue<B>>,
    /// Whether more keys match than the limit allowed.
    pub more: bool,
    /// Number of keys in the range, ignoring the limit and filters.
    pub count: i64,
}

/// The response to a put.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutResponse<B = Bytes> {
    /// The put's revision.
    pub revision: i64,
    /// The previous key-value pair, if it was requested and existed.
    pub prev_kv: Option<KeyValue<B>>,
}

/// The response to a delete request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRangeResponse<B = Bytes> {
    /// The revision of the deletion, or the current revision if nothing was deleted.
    pub revision: i64,
    /// Number of keys deleted.
    pub deleted: i64,
    /// The deleted key-value pairs, if requested.
    pub prev_kvs: Vec<KeyValue<B>>,
}

/// The response to a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnResponse<B = Bytes> {
    /// The store's revision after the transaction; 0 in a nested transaction (etcd leaves that
    /// header empty).
    pub revision: i64,
    /// Whether all comparisons succeeded.
    pub succeeded: bool,
    /// One response per operation of the executed branch.
    pub responses: Vec<ResponseOp<B>>,
}

/// The response to one operation of a transaction. The order of the variants is part of the wire
/// format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResponseOp<B = Bytes> {
    /// The result of [`crate::RequestOp::Range`].
    Range(RangeResponse<B>),
    /// The result of [`crate::RequestOp::Put`].
    Put(PutResponse<B>),
    /// The result of [`crate::RequestOp::DeleteRange`].
    DeleteRange(DeleteRangeResponse<B>),
    /// The result of [`crate::RequestOp::Txn`].
    Txn(#[serde(deserialize_with = "codec::nested")] TxnResponse<B>),
}

/// The response to a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactResponse {
    /// The store's current revision.
    pub revision: i64,
}

/// The response to a sweep, which removes compacted data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepResponse {
    /// The store's current revision.
    pub revision: i64,
    /// Whether there is more to remove.
    pub pending: bool,
}

/// The hash of all visible revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashKvResponse {
    /// The store's current revision.
    pub revision: i64,
    /// CRC-32 (IEEE) over the visible items in revision order: 12 bytes of revision, then the
    /// stored item.
    pub hash: u32,
    /// The revision at which the hash was computed.
    pub hash_revision: i64,
    /// The compaction revision at which the hash starts, or -1 if the store was never compacted.
    pub compact_revision: i64,
}

/// Changes of a range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesResponse<B = Bytes> {
    /// The store's current revision.
    pub revision: i64,
    /// The last revision that this response covers. Start the next request after it.
    pub through: i64,
    /// If nonzero, the requested revision has been compacted, `changes` is empty, and this is the
    /// oldest revision from which all changes are available.
    pub compact_revision: i64,
    /// The changes in revision order. A revision is never split across responses.
    pub changes: Vec<KeyChange<B>>,
}

/// A key was set or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange<B = Bytes> {
    /// The new key-value pair. For a deletion, only the key and its revision are set.
    pub kv: KeyValue<B>,
    /// Whether the key was deleted.
    pub deleted: bool,
    /// The previous key-value pair, if it was requested and existed.
    pub prev_kv: Option<KeyValue<B>>,
}
