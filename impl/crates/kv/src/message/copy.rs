//! The requests with which earlier releases copied a group's data, in its stored form.
//!
//! Nothing sends them any more. Stored logs hold imports, which must apply as they did, and the files
//! of `kv save` up to release 0.3 hold the pages of an export.

use crate::users::Users;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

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
