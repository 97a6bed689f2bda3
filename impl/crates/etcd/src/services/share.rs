//! What the server keeps of a connection, and passes with each of its requests.

use super::tenant::Tenant;
use crate::{connection::Connection, memory::call_bytes};
use axum::http::Request;
use roadstead_base::flow::{Exceeded, Permit};
use roadstead_http::audit::Auditor;
use std::sync::Arc;

/// A connection's share of the node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Share {
    /// All that the services see of it.
    pub(crate) connection: Connection,
    /// Whether this request may do what the admin API's may.
    pub is_admin: bool,
    pub(super) audit: Arc<Auditor>,
    /// The connection has a limiter exactly if it has a tenant.
    pub(crate) tenant: Option<Tenant>,
}

impl Share {
    /// The permit for a request that waits.
    ///
    /// # Errors
    /// When the connection has used up its share.
    pub fn wait<B>(&self, request: &Request<B>) -> Result<Permit, Exceeded> {
        self.connection.waiting.acquire(call_bytes(request))
    }

    /// Whether the connection is above its tenant's limit, and should be closed gracefully.
    pub fn is_surplus(&self) -> bool {
        self.connection.limiter.as_ref().is_some_and(|it| it.is_surplus())
    }
}
