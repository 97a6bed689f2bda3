//! Admission of queries. A query counts toward its group's quota until the applier has answered,
//! also when its client has gone: otherwise each client that retries would leave one more behind.

use crate::{
    io::ReplyTo,
    pending::{PendingQuery, PendingReads},
    timers::Millis,
};
use roadstead_applier::{QueryId, Work};
use roadstead_base::{
    flow::{Quota, Usage},
    response::Rejection,
    settings::Limits,
};
use roadstead_spec::{Index, wire::ENTRY_BYTES_MAX};
use roadstead_store::prefix::Local;
use std::collections::BTreeMap;

/// A query that the applier has not answered.
#[derive(Debug)]
pub(crate) struct Asked {
    local: Local,
    bytes: usize,
    pub(crate) reply: ReplyTo,
    /// When it was taken in.
    pub(crate) since: Millis,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Queries {
    by_id: BTreeMap<QueryId, Asked>,
    quota: Quota<Local>,
    /// The largest answer that a local caller accepts, by its token.
    pub(crate) limits: BTreeMap<u64, u64>,
}

impl Queries {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Takes out a query that is answered.
    pub(crate) fn remove(&mut self, id: QueryId) -> Option<Asked> {
        let query = self.by_id.remove(&id)?;
        self.quota.release(query.local, query.bytes);
        Some(query)
    }

    /// Why a group takes no query of so many bytes. One of any size may go alone.
    pub(crate) fn too_many_reads(
        &self,
        limits: &Limits,
        local: Local,
        pending: &PendingReads,
        bytes: usize,
    ) -> Option<Rejection> {
        let max = Usage { items: limits.group_reads, bytes: limits.group_write_bytes };
        let waiting = Usage { items: pending.len(), bytes: pending.bytes() };
        let load = waiting + self.quota.usage(local);
        (load.items > 0 && !load.admits(bytes, max))
            .then_some(Rejection::Busy("too many pending reads"))
    }

    /// Counts a query, and returns its job for the applier.
    pub(crate) fn begin(&mut self, id: QueryId, local: Local, query: PendingQuery) -> Work {
        let PendingQuery { bytes, reply, since, .. } = query;

        self.quota.charge(local, bytes.len());
        self.by_id.insert(id, Asked { local, bytes: bytes.len(), reply, since });
        let bytes_max = match reply {
            ReplyTo::Local(token) => self.limits.get(&token).copied(),
            _ => Some(u64::from(ENTRY_BYTES_MAX)),
        };
        Work::Query { id, min_applied: Index(0), query: bytes, bytes_max }
    }
}
