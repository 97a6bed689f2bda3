//! A query, and how a group answers it.

use super::Group;
use crate::{
    ids::{GroupKey, QueryId},
    job::{Done, JobName, Outcome},
};
use bytes::Bytes;
use roadstead_base::restore;
use roadstead_env::engine::Read;
use roadstead_spec::Index;
use std::time::Duration;

/// A query that has waited so long for a thread is refused: its client has probably gone.
pub(crate) const QUERY_AGE_MAX: Duration = Duration::from_secs(10);

/// A query that has no answer yet.
pub(crate) struct Query {
    pub(crate) group: GroupKey,
    pub(crate) id: QueryId,
    pub(crate) min_applied: Index,
    /// The last entry that was queued before it: it is asked behind that.
    pub(crate) behind: Index,
    pub(crate) query: Bytes,
    pub(crate) bytes_max: Option<u64>,
    /// When the applier got it.
    pub(crate) since: Duration,
}

impl Group {
    /// Whether a query would neither wait for entries nor touch the disk.
    pub(crate) fn answers_instantly(&self, query: &[u8]) -> bool {
        let machine = self.serving().filter(|_| !self.is_busy() && !restore::is_message(query));
        machine.is_some_and(|it| it.is_instant(query))
    }

    /// Asks a group that runs; its data must be committed.
    pub(crate) fn answer(&mut self, query: &Query, read: &dyn Read) -> Done {
        let (key, id) = (query.group, query.id);
        if self.applied.index < query.min_applied {
            return Done::Group(key, Outcome::Behind { id, applied: self.applied });
        }
        match self.query(&query.query, query.bytes_max, read) {
            Ok(answer) => Done::Group(key, Outcome::Answered { id, answer, applied: self.applied }),
            Err(reason) => {
                self.fail(reason.clone());
                Done::Group(key, Outcome::Failed { reason, of: JobName::Query(id) })
            }
        }
    }
}

/// Whether a query that the applier got at `since` has waited for too long.
pub(crate) fn is_expired(since: Duration, now: Duration) -> bool {
    now >= since + QUERY_AGE_MAX
}
