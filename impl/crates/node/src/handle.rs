//! [`Handle`]: the library's interface to a running node. It puts the node's layers together.

mod changes;
mod cluster;
mod diagnostics;
mod internal;
mod readiness;

pub use internal::Internal;

use crate::{
    calls::Calls,
    command::{Command, Observation},
    local_node::LocalNode,
    options::{GroupError, GroupOptions},
    router::Router,
    watch::Events,
};
use roadstead_api::types::{Alarm, GroupStatus, LogPage, NodeStatus, StateDigest};
use roadstead_base::{memory::ClientQuotas, response::Response, state_machine::StateMachine};
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_env::rt::retry::Retry;
use roadstead_shard::{NotPassedOn, Operation};
use roadstead_spec::{GroupId, Incarnation, Index, NodeId};
use std::{io, sync::Arc, time::Duration};
use tokio::sync::watch;

/// How long a transfer waits for its leader to be ready for it.
const TOO_EARLY_MAX: Duration = Duration::from_secs(1);

/// A handle to a running node. It is cheap to clone, and works from any thread or runtime.
#[derive(Clone, Debug)]
pub struct Handle {
    // It holds the `LocalNode`.
    pub(super) router: Router,
    pub(super) cluster: Arc<roadstead_cluster::Shared>,
    /// Whether the peers reject this node. The port writes it.
    pub(super) rejection: watch::Sender<bool>,
    pub(super) calls: Calls,
    pub(super) backups: Arc<crate::backup::Shared>,
    pub(super) access: Arc<crate::access::Shared>,
    pub(super) duplicates: Arc<crate::duplicates::Settings>,
    pub(super) tenants: Arc<roadstead_cluster::usage::Tenants>,
    pub(super) quotas: Arc<ClientQuotas>,
}

impl Handle {
    #[doc(hidden)]
    pub const fn internal(&self) -> Internal<'_> {
        Internal(self)
    }

    pub(crate) fn new(node: LocalNode) -> Self {
        Self {
            router: Router::new(node),
            cluster: Arc::default(),
            rejection: watch::Sender::default(),
            calls: Calls::default(),
            backups: Arc::default(),
            access: Arc::default(),
            duplicates: Arc::default(),
            tenants: Arc::default(),
            quotas: Arc::default(),
        }
    }

    pub(crate) const fn node(&self) -> &LocalNode {
        &self.router.node
    }

    pub(crate) fn catalog(&self) -> &LocalCatalog {
        &self.router.node.catalog
    }

    /// Submits a request to a group on this node. Followers forward writes to the leader, and
    /// lagging Raft members also forward reads.
    pub async fn request(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.node().submit(group, operation, timeout).await.into()
    }

    /// Durably adds a group and opens it. If `machine` is `None`, the group's service creates one.
    ///
    /// # Errors
    /// See [`GroupError`].
    pub async fn add_group(
        &self,
        options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
    ) -> Result<Incarnation, GroupError> {
        self.node().add_group(options, machine).await
    }

    /// Permanently deletes a group from this node. When this returns, the deletion is durable and
    /// the replica receives no more messages.
    ///
    /// # Errors
    /// Fails if the group does not exist on this node.
    pub async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        self.node().remove_group(group).await
    }

    /// Returns a group's status, or `None` if it is not open on this node.
    pub async fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.node().group(group).await
    }

    /// Returns the status of every group on this node, ordered by id.
    pub async fn groups(&self) -> Vec<GroupStatus> {
        self.node().ask(|reply| Command::Groups { reply }).await.unwrap_or_default()
    }

    /// Returns the node's status, or `None` if it has stopped.
    pub async fn status(&self) -> Option<NodeStatus> {
        self.node().status().await
    }

    /// Returns the available entries of a group's log in `from..=to`.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or its log cannot be read.
    pub async fn log(&self, group: GroupId, from: Index, to: Index) -> Result<LogPage, GroupError> {
        let answer = self.node().ask(|reply| Command::Log { group, from, to, reply }).await;
        answer.unwrap_or(Err(GroupError::Busy))
    }

    /// The digest of a group's state on this member. It reads all of that state.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or its state cannot be read.
    pub async fn digest(&self, group: GroupId) -> Result<StateDigest, GroupError> {
        let export = self.node().export(group).await?.map(Box::new);
        let answer = self.node().ask(|reply| Command::Digest { group, export, reply }).await;
        answer.unwrap_or(Err(GroupError::Busy))
    }

    /// Returns the size of the data directory in bytes: 0 for an in-memory node, or `None` if too
    /// many disk operations are queued.
    pub async fn data_bytes(&self) -> Option<u64> {
        self.node().ask(|reply| Command::DataBytes { reply }).await
    }

    /// Reclaims the disk space of deleted data, which can take a long time. The node also does this
    /// automatically when space is low.
    ///
    /// # Errors
    /// Fails on a disk error, or if the node is overloaded or shutting down.
    pub async fn reclaim(&self) -> Result<(), String> {
        let ended = || Err("the node is overloaded or shutting down".to_owned());
        self.node().ask(|reply| Command::Reclaim { reply }).await.unwrap_or_else(ended)
    }

    /// Takes a snapshot and compacts the log. Returns the last index that the snapshot covers.
    ///
    /// # Errors
    /// Fails if the group is not on this node or has stopped.
    pub async fn snapshot(&self, group: GroupId) -> Result<Index, GroupError> {
        // A group's own database is synced by that. Other errors are those of the snapshot, too.
        let _ = self.node().export(group).await;
        let answer = self.node().ask(|reply| Command::Snapshot { group, reply }).await;
        answer.unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Transfers leadership from this node to `to`, and waits for the transfer to complete. Client
    /// requests pause for a few milliseconds.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or the target does not take over.
    pub async fn lead(&self, group: GroupId, to: NodeId) -> Result<(), GroupError> {
        let time_limit = self.begin_transfer(group, to).await?;
        let mut retry = Retry::within(time_limit);
        loop {
            let status = self.group(group).await.ok_or(GroupError::NoSuchGroup(group))?;
            if status.leader == Some(to.0) {
                return Ok(());
            }
            if !retry.pause().await {
                return Err(GroupError::NotPassedOn { group, why: NotPassedOn::GivenUp(to) });
            }
        }
    }

    /// A new leader first commits an entry. `node drain` right after `group balance` meets that.
    async fn begin_transfer(&self, group: GroupId, to: NodeId) -> Result<Duration, GroupError> {
        let mut retry = Retry::within(TOO_EARLY_MAX);
        loop {
            let answer = self.node().ask(|reply| Command::Lead { group, to, reply }).await;
            match answer.unwrap_or(Err(GroupError::ShuttingDown)) {
                Err(GroupError::NotPassedOn { why: NotPassedOn::TooEarly, .. })
                    if retry.pause().await => {}
                answer => return answer,
            }
        }
    }

    /// Subscribes to the replica's applied index. The channel closes when the group stops or is
    /// removed. Returns `None` if the node has stopped.
    pub async fn follow(&self, group: GroupId) -> Option<watch::Receiver<Index>> {
        self.node().follow(group).await
    }

    /// Returns the raw data behind the metrics, or `None` if the node has stopped.
    pub async fn observe(&self) -> Option<Observation> {
        self.node().ask(|reply| Command::Observe { groups: None, reply }).await
    }

    /// Shuts down gracefully: rejects new requests, gives pending ones up to `deadline` to finish,
    /// and syncs all data.
    pub async fn shutdown(&self, deadline: Duration) {
        let _ = self.node().ask(|reply| Command::Shutdown { deadline, reply }).await;
    }

    /// A handle whose queries are rejected before they run, if the state machine can tell that the
    /// answer would be larger.
    #[must_use]
    pub fn with_answer_limit(mut self, bytes_max: Option<usize>) -> Self {
        self.router.node.allowance.bytes_max = bytes_max;
        self
    }

    /// Batches the requests of this thread, until the node ends. As a task it runs behind those
    /// that are ready, so a batch holds what has arrived together, and nothing waits for more.
    pub async fn batch_requests(self) {
        self.router.node.batch_requests().await
    }

    /// Returns the active alarms. The list is empty if there are none, or if the node has stopped.
    pub async fn alarms(&self) -> Vec<Alarm> {
        self.status().await.map(|it| [it.alarms, it.named_alarms].concat()).unwrap_or_default()
    }

    /// Clears this node's [`Alarm::SET_ASIDE`] alarms, and returns the affected groups. The
    /// files with the diverged replicas' data are moved to `set-aside/cleared/` in the data
    /// directory.
    ///
    /// # Errors
    /// Fails if a file cannot be moved, or the node is busy or shutting down.
    pub async fn clear_alarms(&self) -> io::Result<Vec<GroupId>> {
        let cleared = self.node().ask(|reply| Command::ClearAlarms { reply }).await;
        cleared.unwrap_or_else(|| Err(io::Error::other("the node is busy or stopping")))
    }

    /// Watches all replicas on this node. Returns `None` if the node has stopped.
    pub async fn events(&self) -> Option<Events> {
        self.node().ask(|reply| Command::Events { reply }).await
    }
}
