//! A query, and how a group answers it.

use super::Group;
use crate::{
    ids::{GroupKey, QueryId},
    job::{Done, JobName, Outcome},
};
use bytes::Bytes;
use roadstead_base::engine::Read;
use roadstead_spec::Index;
use std::time::Duration;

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

/// Asks a group that runs; its data must be committed.
pub(crate) fn answer(group: &mut Group, query: &Query, read: &dyn Read) -> Done {
    let (key, id) = (query.group, query.id);
    if group.applied.index < query.min_applied {
        return Done::Group(key, Outcome::Behind { id, applied: group.applied });
    }
    match group.query(&query.query, query.bytes_max, read) {
        Ok(answer) => Done::Group(key, Outcome::Answered { id, answer, applied: group.applied }),
        Err(reason) => {
            group.fail(reason.clone());
            Done::Group(key, Outcome::Failed { reason, of: JobName::Query(id) })
        }
    }
}
