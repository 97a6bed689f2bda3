//! [`Group`]: the handle through which a program writes to one group and queries it.

mod leadership;
mod members;
mod once;

pub use leadership::Leadership;
pub use members::Members;
pub use once::Ticket;

use super::{GroupError, Handle, router::Target};
use bytes::Bytes;
use roadstead_api::types::GroupStatus;
use roadstead_base::{response::Response, sessions::Sessions};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use std::{sync::Arc, time::Duration};

/// A handle to a group on the embedded node. It is cheap to clone, and works from any thread.
#[derive(Clone, Debug)]
pub struct Group {
    id: GroupId,
    handle: Handle,
    timeout: Duration,
    sessions: Arc<Sessions>,
}

impl Group {
    /// A group of this node, whether it is here or not.
    pub fn of(handle: Handle, id: GroupId, timeout: Duration) -> Self {
        Self { id, handle, timeout, sessions: Arc::default() }
    }

    /// Returns the group id.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Sets the request timeout.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Replicates a command, waiting for a leader if necessary. [`Response::Committed`] means that
    /// it is durable on a quorum and visible to all later queries on this node. To propagate
    /// failures, use `group.write(command).await.answer()?`.
    pub async fn write(&self, command: impl Into<Bytes>) -> Response {
        self.request(Operation::Write(command.into())).await
    }

    /// Runs a linearizable query, which sees every previously acknowledged write.
    pub async fn query(&self, query: impl Into<Bytes>) -> Response {
        self.ask(query.into(), Consistency::Linearizable).await
    }

    /// Queries the local replica, even without a leader. The query sees every write acknowledged
    /// through this node since it started. A lagging Raft member forwards it to the leader.
    pub async fn query_stale(&self, query: impl Into<Bytes>) -> Response {
        self.ask(query.into(), Consistency::Stale).await
    }

    async fn ask(&self, bytes: Bytes, consistency: Consistency) -> Response {
        self.request(Operation::Query { bytes, consistency }).await
    }

    /// Repeats what was refused because nobody leads, which has had no effect, until the time is
    /// over.
    pub async fn request(&self, operation: Operation) -> Response {
        self.handle.internal().send(Target::new(self.id, self.timeout), operation).await.into()
    }

    /// Returns the replica's status, or `None` if this node has no replica.
    pub async fn status(&self) -> Option<GroupStatus> {
        self.handle.group(self.id).await
    }

    /// Takes a snapshot and compacts the log. Returns the last index that the snapshot covers.
    ///
    /// # Errors
    /// Fails if the group is not on this node any more or has stopped.
    pub async fn snapshot(&self) -> Result<Index, GroupError> {
        self.handle.snapshot(self.id).await
    }
}
