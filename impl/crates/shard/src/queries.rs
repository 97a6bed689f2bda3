//! Admission of queries. A query counts toward its group's quota until the applier has answered,
//! also when its client has gone: otherwise each client that retries would leave one more behind.

use super::{
    Shard,
    context::Context,
    io::ReplyTo,
    pending::{PendingQuery, PendingReads},
    timers::Millis,
};
use roadstead_applier::{GroupKey, QueryId, Work};
use roadstead_base::{
    flow::{Quota, Usage},
    response::Rejection,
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

impl Shard {
    /// Limits the answer to the local query with this token. Call it before submitting the query.
    pub fn limit_answer(&mut self, token: u64, bytes_max: u64) {
        self.ctx.requests.queries.limits.insert(token, bytes_max);
    }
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
}

impl Context {
    /// Why a group takes no query of so many bytes. One of any size may go alone.
    pub(crate) fn too_many_reads(
        &self,
        local: Local,
        pending: &PendingReads,
        bytes: usize,
    ) -> Option<Rejection> {
        let limits = &self.options.limits;
        let max = Usage { items: limits.group_reads, bytes: limits.group_write_bytes };
        let waiting = Usage { items: pending.len(), bytes: pending.bytes() };
        let load = waiting + self.requests.queries.quota.usage(local);
        (load.items > 0 && !load.admits(bytes, max))
            .then_some(Rejection::Busy("too many pending reads"))
    }

    /// Gives a query to the applier, which runs it behind the applies that came before it.
    pub(crate) fn run_query(&mut self, key: GroupKey, query: PendingQuery) {
        let PendingQuery { bytes, reply, since, .. } = query;
        let (id, local) = (QueryId(self.number()), key.local);
        self.requests.queries.quota.charge(local, bytes.len());
        self.requests.queries.by_id.insert(id, Asked { local, bytes: bytes.len(), reply, since });
        let bytes_max = match reply {
            ReplyTo::Local(token) => self.requests.queries.limits.get(&token).copied(),
            _ => Some(u64::from(ENTRY_BYTES_MAX)),
        };
        self.out.job(key, Work::Query { id, min_applied: Index(0), query: bytes, bytes_max });
    }
}
