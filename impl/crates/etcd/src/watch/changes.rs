//! Reads changes from a group's store.

use super::{
    super::{
        answer,
        answer::Answerer,
        asked::{Asked, left},
        error::Cause,
        groups::{Answered, Groups, query},
    },
    message::Events,
};
use roadstead_env::rt::retry::Retry;
use roadstead_kv::{ChangesResponse, NodeRequest};
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// Changes as the store has them.
pub(super) struct Changes {
    pub(super) from: Answerer,
    pub(super) revision: i64,
    pub(super) through: i64,
    pub(super) compact_revision: i64,
    /// The stamp of the users when they were read.
    pub(super) users: u64,
    pub(super) events: Arc<Events>,
}

impl Changes {
    pub(super) fn decode(answered: &Answered, prev_kv: bool) -> Result<Self, Status> {
        let (users, response): (u64, ChangesResponse<&[u8]>) = answered.decode()?;
        let ChangesResponse { revision, through, compact_revision, changes } = response;
        let events = changes.into_iter().map(|change| answer::event(change, &answered.bytes));
        Ok(Self {
            from: answered.from,
            revision,
            through,
            compact_revision,
            users,
            events: Arc::new(Events::new(events, prev_kv)),
        })
    }
}

pub(super) async fn read(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    request: NodeRequest,
    serializable: bool,
) -> Result<Answered, Status> {
    let query = query(request.encode(), serializable);
    retry(asked, || groups.ask(asked, group, query.clone())).await
}

fn is_busy(status: &Status) -> bool {
    matches!(Cause::of(status), Some(Cause::Overloaded | Cause::TimedOut | Cause::Restoring))
}

/// Repeats a read of this member's store while the member is too busy for it, or is being
/// restored. Clients give up a watch that is canceled.
pub(super) async fn retry<T, F>(asked: &Asked, read: impl Fn() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let mut retry = Retry::within(asked.deadline.map_or(Duration::MAX, left));
    loop {
        match read().await {
            Err(status) if is_busy(&status) && retry.pause().await => {}
            outcome => return outcome,
        }
    }
}
