//! A key's history and compare-and-set on its version, both built from etcd's requests.

use super::{
    Compare, CompareResult, CompareTarget, KeyValue, PutRequest, RangeRequest, RequestOp,
    ResponseOp, TxnRequest, TxnResponse,
};
use bytes::Bytes;

/// A key has another version than a writer has expected. 0 stands for a key that does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("version conflict: the current version is {current}; read the key again")]
pub struct Conflict {
    /// The version that it has.
    pub current: i64,
}

impl Compare {
    /// Holds if the key has this version.
    pub const fn version(key: Bytes, version: i64) -> Self {
        let (result, target) = (CompareResult::Equal, CompareTarget::Version(version));
        Self { key, range_end: Bytes::new(), result, target }
    }
}

impl PutRequest {
    /// The same, if the key has this version. [`TxnResponse::conflict`] reads the answer.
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
    /// Why [`PutRequest::if_version`] has written nothing.
    pub fn conflict(&self) -> Option<Conflict> {
        let ResponseOp::Range(found) = self.responses.first()? else { return None };
        Some(Conflict { current: found.kvs.first().map_or(0, |item| item.version) })
    }
}

/// The newest versions of a key since it was created, newest first. `read` finds nothing at a
/// revision that is compacted. All reads but the first are of the past, so the result is that of
/// one moment.
///
/// # Errors
/// The first one of `read`.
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
