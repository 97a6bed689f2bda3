//! Gets the state of a group that has a database of its own, which the state database does not hold.

use super::{
    event_loop::EventLoop,
    handle::{Command, Handle},
    options::GroupError,
};
use roadstead_applier::{Export, Failure, Job, Work};
use roadstead_spec::GroupId;
use tokio::sync::oneshot;

pub(crate) type Exported = oneshot::Sender<Result<Option<Export>, GroupError>>;

impl Handle {
    /// Syncs that database, and takes a snapshot of it. `None` for any other group.
    pub(super) async fn export(&self, group: GroupId) -> Result<Option<Export>, GroupError> {
        self.ask(|reply| Command::Export { group, reply }).await.unwrap_or(Err(GroupError::Busy))
    }
}

impl EventLoop {
    pub(super) fn export(&mut self, group: GroupId, reply: Exported) {
        let Some(key) = self.shard.with_database(group) else {
            return drop(reply.send(Ok(None)));
        };
        let failed = move |why: Failure| GroupError::Failed { group, reason: why.to_string() };
        let send = move |export: Result<_, _>| drop(reply.send(export.map_err(failed)));
        self.jobs.push(Job::Group(key, Work::Export(Box::new(send))));
    }
}
