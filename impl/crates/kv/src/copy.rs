//! The requests with which earlier releases copied a group's data, in its stored form.
//!
//! Nothing sends them any more. Stored logs hold imports, which must apply as they did, and the files
//! of `kv save` up to release 0.3 hold the pages of an export.

use std::ops::ControlFlow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    auth::Users,
    command::COMMAND_BYTES_MAX,
    item::{ITEMS_END, ITEMS_START, Item, Revision},
    response::KvError,
    restore,
};
use roadstead_base::state_machine::{StateMachineError, StateRead};

/// An import may be as large as a page with the largest item that any write can have left, which
/// needs some more bytes around it than the write did.
pub(super) const IMPORT_BYTES_MAX: usize = COMMAND_BYTES_MAX + 1024;

/// Requested a page of raw stored records in earlier releases. It is now refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportRequest<B = Bytes> {
    /// The cursor: [`ExportResponse::through`] of the previous page, or empty for the first page.
    pub after: B,
    /// The revision to export: 0 for the first page, then that page's [`ExportResponse::revision`].
    pub revision: i64,
}

/// A page of stored items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportResponse<B = Bytes> {
    /// The exported revision.
    pub revision: i64,
    /// The cursor for the next page, or empty on the last page.
    pub through: B,
    /// Stored keys and values, in order.
    pub items: Vec<(B, B)>,
    /// On the first page: the leases, each with its time to live in seconds.
    pub leases: Vec<(i64, i64)>,
    /// On the first page: users and roles, if any were ever created.
    pub users: Option<Box<Users>>,
}

/// Writes stored items into a group that was empty before the first import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportRequest<B = Bytes> {
    /// The stored key of the last record imported so far, or empty for the first page. If it does
    /// not match, nothing is written.
    pub after: B,
    /// The leases to grant, each with its TTL. A lease must precede the records attached to it.
    pub leases: Vec<(i64, i64)>,
    /// Stored keys and values, in order.
    pub items: Vec<(B, B)>,
    /// Users and roles.
    pub users: Option<Box<Users>>,
}

/// The response to an [`ImportRequest`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportResponse {
    /// The store's current revision.
    pub revision: i64,
}

/// The first key behind one.
fn behind(after: &[u8]) -> Vec<u8> {
    if after.is_empty() { ITEMS_START.to_vec() } else { [after, &[0]].concat() }
}

impl ImportRequest<&[u8]> {
    /// The items, if they are such as a group may have and follow what is there.
    pub(super) fn items(
        &self,
        state: &dyn StateRead,
    ) -> Result<Result<Vec<(Revision, Item<'_>)>, KvError>, StateMachineError> {
        let mut is_last = true;
        state.scan(behind(self.after).as_slice()..ITEMS_END, &mut |_, _| {
            is_last = false;
            Ok(ControlFlow::Break(()))
        })?;
        if !is_last || (!self.after.is_empty() && state.get(self.after)?.is_none()) {
            return Ok(Err(KvError::NotEmpty));
        }
        let mut before = self.after;
        let items = self.items.iter().map(|(key, value)| {
            restore::sound(key, value).filter(|_| *key > std::mem::replace(&mut before, key))
        });
        Ok(items.collect::<Option<Vec<_>>>().ok_or(KvError::Malformed))
    }
}
