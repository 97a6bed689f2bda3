//! [`Group`]: the handle through which a program writes to one group and queries it.

mod leadership;
mod members;
mod once;

pub use leadership::Leadership;
pub use members::Members;
pub use once::Ticket;

use super::{GroupError, Handle, router::Target};
use bytes::Bytes;
use roadstead_base::{api_types::GroupStatus, response::Response, sessions::Sessions};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use std::{sync::Arc, time::Duration};

/// A group of this process's node. Cheap to clone; works from any thread.
#[derive(Clone, Debug)]
pub struct Group {
    id: GroupId,
    handle: Handle,
    timeout: Duration,
    sessions: Arc<Sessions>,
}

impl Group {
    /// A group of this node, whether it is here or not.
    #[doc(hidden)]
    pub fn of(handle: Handle, id: GroupId, timeout: Duration) -> Self {
        Self { id, handle, timeout, sessions: Arc::default() }
    }

    /// The group's number.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Requests wait this long for their outcome.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Replicates a command. [`Response::Committed`] means: durable on a quorum, and seen by all
    /// later queries here.
    /// While the group has no leader it waits for one.
    pub async fn write(&self, command: impl Into<Bytes>) -> Response {
        self.request(Operation::Write(command.into())).await
    }

    /// Asks the state machine; linearizable: sees every write that was acknowledged before.
    pub async fn query(&self, query: impl Into<Bytes>) -> Response {
        self.ask(query.into(), Consistency::Linearizable).await
    }

    /// Asks the state machine of this node, with or without a leader. It sees every write that was
    /// acknowledged through this node since its start. A Raft member that lags asks the leader.
    pub async fn query_stale(&self, query: impl Into<Bytes>) -> Response {
        self.ask(query.into(), Consistency::Stale).await
    }

    async fn ask(&self, bytes: Bytes, consistency: Consistency) -> Response {
        self.request(Operation::Query { bytes, consistency }).await
    }

    /// Repeats what was refused because nobody leads, which has had no effect, until the time is
    /// over.
    #[doc(hidden)]
    pub async fn request(&self, operation: Operation) -> Response {
        self.handle.send(Target::new(self.id, self.timeout), operation).await.into()
    }

    /// How the group stands on this node; `None` once it was removed.
    pub async fn status(&self) -> Option<GroupStatus> {
        self.handle.group(self.id).await
    }

    /// Makes the state durable now and compacts the log behind it; returns the last index covered.
    ///
    /// # Errors
    /// When the group is not here any more or has stopped.
    pub async fn snapshot(&self) -> Result<Index, GroupError> {
        self.handle.snapshot(self.id).await
    }
}
