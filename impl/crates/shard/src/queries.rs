//! Queries that the applier has. They count for their group until it has answered, also when their
//! client has gone: or each client that gives up and asks again would leave one more behind.

use super::{
    context::Context,
    io::ReplyTo,
    pending::{PendingQuery, PendingReads},
    timers::Millis,
};
use roadstead_applier::{GroupKey, QueryId, Work};
use roadstead_base::response::Rejection;
use roadstead_spec::Index;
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
    /// How many they are, and their bytes, of groups that have any.
    loads: BTreeMap<Local, (usize, usize)>,
}

impl Queries {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Takes out a query that is answered.
    pub(crate) fn remove(&mut self, id: QueryId) -> Option<Asked> {
        let query = self.by_id.remove(&id)?;
        let load = self.loads.get_mut(&query.local)?;
        *load = (load.0 - 1, load.1 - query.bytes);
        if load.0 == 0 {
            self.loads.remove(&query.local);
        }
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
        let running = self.queries.loads.get(&local).copied().unwrap_or_default();
        let (count, taken) = (running.0 + pending.len(), running.1 + pending.bytes());
        (count >= limits.group_reads || (count > 0 && taken + bytes > limits.group_write_bytes))
            .then_some(Rejection::Busy("too many reads wait"))
    }

    /// Gives a query to the applier, which runs it behind the applies that came before it.
    pub(crate) fn run_query(&mut self, key: GroupKey, query: PendingQuery) {
        let PendingQuery { bytes, reply, since, .. } = query;
        let (id, local) = (QueryId(self.number()), key.local);
        let load = self.queries.loads.entry(local).or_default();
        *load = (load.0 + 1, load.1 + bytes.len());
        self.queries.by_id.insert(id, Asked { local, bytes: bytes.len(), reply, since });
        self.out.job(key, Work::Query { id, min_applied: Index(0), query: bytes });
    }
}
