//! Export and import of a group's data, for backups: it is read page by page in its stored form,
//! and written into an empty group.
//!
//! A copy is what a compaction would leave of the data at one revision: the keys of that moment,
//! without their history. Writes and compactions may go on while it is read, as long as that
//! revision stays readable.

use std::ops::ControlFlow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    auth::Users,
    command::COMMAND_BYTES_MAX,
    item::{ITEMS_END, ITEMS_START, Item, Revision},
    response::KvError,
    restore,
    view::{Failure, View},
};
use roadstead_base::state_machine::{StateMachineError, StateRead};

/// Items that one page looks at.
const ITEMS_MAX: usize = 10_000;
/// Bytes of a page, unless a single item has more.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// An import may be as large as a page with the largest item that any write can have left, which
/// needs some more bytes around it than the write did.
pub(super) const IMPORT_BYTES_MAX: usize = COMMAND_BYTES_MAX + 1024;

/// Reads a page of raw stored records.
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

impl View<'_> {
    /// The items of a page; `through` is empty if there is nothing behind them.
    pub(super) fn export(&self, request: &ExportRequest<&[u8]>) -> Result<ExportResponse, Failure> {
        self.check_revision(request.revision)?;
        let at = if request.revision == 0 { self.current } else { request.revision };
        let mut page = ExportResponse { revision: at, ..ExportResponse::default() };
        let (mut looked_at, mut bytes, mut last) = (0, 0, Bytes::new());
        self.state.scan(behind(request.after).as_slice()..ITEMS_END, &mut |key, stored| {
            let revision = Revision::of_key(key)?;
            if revision.main > at {
                return Ok(ControlFlow::Break(()));
            }
            let size = key.len() + stored.len();
            if looked_at == ITEMS_MAX || (looked_at > 0 && bytes + size > PAGE_BYTES_MAX) {
                page.through = std::mem::take(&mut last);
                return Ok(ControlFlow::Break(()));
            }
            (looked_at, last) = (looked_at + 1, Bytes::copy_from_slice(key));
            let item = Item::decode(&stored)?;
            if self.index.is_visible(item.key, revision, at) {
                bytes += size;
                page.items.push((last.clone(), stored));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(page)
    }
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
