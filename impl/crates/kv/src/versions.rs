//! A key's history and compare-and-set on its version, both built from etcd's requests.

use crate::message::{
    Compare, CompareResult, CompareTarget, KeyValue, PutRequest, RangeRequest, RequestOp,
    ResponseOp, TxnRequest, TxnResponse,
};
use bytes::Bytes;

/// A key's version differs from the version that the writer expected. Version 0 means that the key
/// does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("version conflict: the current version is {current}; read the key again")]
pub struct Conflict {
    /// The key's current version.
    pub current: i64,
}

impl Compare {
    /// Returns a comparison that succeeds if the key has this version.
    pub const fn version(key: Bytes, version: i64) -> Self {
        let (result, target) = (CompareResult::Equal, CompareTarget::Version(version));
        Self { key, range_end: Bytes::new(), result, target }
    }
}

impl PutRequest {
    /// Converts the put into a transaction that writes only if the key has this version. Check the
    /// response with [`TxnResponse::conflict`].
    pub fn if_version(self, version: i64) -> TxnRequest {
        let current = RangeRequest { keys_only: true, ..RangeRequest::key(self.key.clone()) };
        TxnRequest {
            compare: vec![Compare::version(self.key.clone(), version)],
            success: vec![RequestOp::Put(self)],
            failure: vec![RequestOp::Range(current)],
        }
    }
}

impl TxnResponse {
    /// Returns the conflict that prevented a [`PutRequest::if_version`] write, if any.
    pub fn conflict(&self) -> Option<Conflict> {
        let ResponseOp::Range(found) = self.responses.first()? else { return None };
        Some(Conflict { current: found.kvs.first().map_or(0, |item| item.version) })
    }
}

/// Returns the latest versions of a key since its creation, newest first. `read` must return `None`
/// for a compacted revision. All reads after the first are historical, so the result is a
/// consistent snapshot.
///
/// # Errors
/// Returns the first error from `read`.
pub async fn history<E, F: Future<Output = Result<Option<KeyValue>, E>>>(
    key: Bytes,
    top: usize,
    read: impl Fn(RangeRequest) -> F,
) -> Result<Vec<KeyValue>, E> {
    let (mut found, mut next) = (Vec::new(), Some(0));
    while let Some(revision) = next.filter(|_| found.len() < top) {
        let item = read(RangeRequest { revision, ..RangeRequest::key(key.clone()) }).await?;
        next = item.as_ref().filter(|item| item.version > 1).map(|item| item.mod_revision - 1);
        found.extend(item);
    }
    Ok(found)
}
