//! `Handle`: calls a node from any thread. Commands go over a bounded channel, answers come back.

mod changes;
mod exclusion;

use super::{
    allowance::Allowance,
    backup::{Backups, View},
    batches::Outcomes,
    calls::Calls,
    conditions::Published,
    options::{GroupError, GroupOptions},
    reply::{self, Reply},
    router::{Directory, Retry},
};
use roadstead_applier::Export;
use roadstead_backup::Fault;
use roadstead_base::{
    api_types::{Approval, Approvals, GroupStatus, LogPage, NodeStatus, StateDigest},
    flow::Account,
    memory::ClientQuotas,
    outcome::Outcome,
    response::{Rejection, Response},
    state_machine::StateMachine,
};
use roadstead_net::port::PortStatus;
use roadstead_shard::{Counters, Latencies, NotApproved, NotChanged, NotPassedOn, Operation};
use roadstead_spec::{GroupId, Incarnation, Index, NodeId, raft::Goal};
use roadstead_store::stats::StorageStats;
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// Commands that wait for the event loop; whoever brings one more waits.
pub(crate) const COMMANDS_MAX: usize = 4096;

/// How long a transfer waits for its leader to be ready for it.
const TOO_EARLY_MAX: Duration = Duration::from_secs(1);

/// Asks the event loop for something.
pub(crate) enum Command {
    Request {
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        answer_bytes_max: Option<usize>,
        reply: Reply,
    },
    Batch(Vec<Self>, Outcomes),
    Add {
        options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
        reply: oneshot::Sender<Result<Incarnation, GroupError>>,
    },
    Open {
        attempt: Box<super::open_group::Attempt>,
        reply: oneshot::Sender<Result<super::open_group::Step, GroupError>>,
    },
    Remove {
        group: GroupId,
        reply: oneshot::Sender<Result<Incarnation, GroupError>>,
    },
    ApprovePurge {
        name: roadstead_spec::tenant::TenantName,
        id: roadstead_spec::tenant::TenantId,
        not_before: u64,
        reply: oneshot::Sender<bool>,
    },
    Group {
        group: GroupId,
        reply: oneshot::Sender<Option<GroupStatus>>,
    },
    Closure {
        group: GroupId,
        reply: oneshot::Sender<Option<roadstead_shard::Trouble>>,
    },
    Groups {
        reply: oneshot::Sender<Vec<GroupStatus>>,
    },
    LedGroups {
        service: &'static str,
        reply: oneshot::Sender<Vec<(GroupId, [u64; 2])>>,
    },
    Status {
        reply: oneshot::Sender<NodeStatus>,
    },
    ClearAlarms {
        reply: oneshot::Sender<std::io::Result<Vec<GroupId>>>,
    },
    Log {
        group: GroupId,
        from: Index,
        to: Index,
        reply: oneshot::Sender<Result<LogPage, GroupError>>,
    },
    Export {
        group: GroupId,
        reply: super::export::Exported,
    },
    Watch {
        group: GroupId,
        reply: oneshot::Sender<Result<super::Watch, GroupError>>,
    },
    Events {
        reply: oneshot::Sender<super::Events>,
    },
    Digest {
        group: GroupId,
        /// Of a group with a database of its own.
        export: Option<Box<Export>>,
        reply: oneshot::Sender<Result<StateDigest, GroupError>>,
    },
    View {
        group: GroupId,
        export: Option<Box<Export>>,
        span: Option<roadstead_backup::archive::Span>,
        reply: oneshot::Sender<Result<View, Fault>>,
    },
    Fits {
        group: GroupId,
        service: String,
        origin: Option<roadstead_base::restore::Origin>,
        reply: oneshot::Sender<Result<roadstead_base::restore::Origin, Fault>>,
    },
    StoredUsers {
        group: GroupId,
        query: bytes::Bytes,
        reply: oneshot::Sender<Result<bytes::Bytes, Rejection>>,
    },
    DataBytes {
        reply: oneshot::Sender<u64>,
    },
    Reclaim {
        reply: oneshot::Sender<Result<(), String>>,
    },
    Snapshot {
        group: GroupId,
        reply: oneshot::Sender<Result<Index, GroupError>>,
    },
    Lead {
        group: GroupId,
        to: NodeId,
        /// How long the new leader may take.
        reply: oneshot::Sender<Result<Duration, GroupError>>,
    },
    Change {
        group: GroupId,
        on: Index,
        goal: Goal,
        reply: oneshot::Sender<Result<(), NotChanged>>,
    },
    Approvals {
        group: GroupId,
        asked: Option<Approval>,
        reply: oneshot::Sender<Result<Approvals, NotApproved>>,
    },
    Recover {
        group: GroupId,
        reply: oneshot::Sender<Result<Incarnation, GroupError>>,
    },
    Address {
        node: NodeId,
        address: Option<String>,
        reply: oneshot::Sender<bool>,
    },
    SetPriority {
        group: Option<GroupId>,
        priority: u8,
        reply: oneshot::Sender<Result<(), GroupError>>,
    },
    Priorities {
        reply: oneshot::Sender<roadstead_spec::priority::Priorities>,
    },
    Remembered {
        reply: oneshot::Sender<super::lifecycle::members::Remembered>,
    },
    Follow {
        group: GroupId,
        reply: oneshot::Sender<watch::Receiver<Index>>,
    },
    Relay(super::relay::RelayCommand),
    NuRaft(super::nuraft::LinkCommand),
    Cluster(super::cluster::ClusterCommand),
    Census(super::fence::census::CensusCommand),
    Founding(super::founding::Round),
    Survey {
        question: super::survey::Question,
        reply: oneshot::Sender<Option<bytes::Bytes>>,
    },
    Observe {
        /// `None`: all.
        groups: Option<Vec<GroupId>>,
        reply: oneshot::Sender<Observation>,
    },
    Shutdown {
        deadline: Duration,
        reply: oneshot::Sender<()>,
    },
}

/// The raw data behind a node's metrics.
pub struct Observation {
    /// The node's status.
    pub status: NodeStatus,
    /// The status of its groups.
    pub groups: Vec<GroupStatus>,
    /// Its consensus and request counters.
    pub counters: Counters,
    /// How long its requests took.
    pub latencies: Arc<Latencies>,
    /// Its network statistics.
    pub port: PortStatus,
    /// Its storage statistics.
    pub storage: Arc<StorageStats>,
}

/// A handle to a running node. It is cheap to clone, and works from any thread or runtime.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) conditions: Published,
    /// Whether the peers reject this node. The port writes it.
    pub(super) rejection: watch::Sender<bool>,
    pub(super) calls: Calls,
    pub(super) backups: Arc<Backups>,
    pub(super) access: Arc<crate::access::Shared>,
    pub(super) reservations: Arc<crate::backup::Reservations>,
    pub(super) directory: Arc<Directory>,
    pub(super) allowance: Allowance,
    pub(super) cluster: Arc<crate::cluster::Shared>,
    pub(super) duplicates: Arc<crate::duplicates::Settings>,
    pub(super) tenants: Arc<crate::tenants::Tenants>,
    pub(super) quotas: Arc<ClientQuotas>,
}

/// The calls of a [`Handle`] that the server's own crates need. The library does not export them.
#[derive(Clone, Copy, Debug)]
pub struct Internal<'a>(pub(crate) &'a Handle);

impl<'a> Internal<'a> {
    /// What clients may make the node hold.
    pub fn quotas(self) -> &'a ClientQuotas {
        &self.0.quotas
    }
}

impl Handle {
    #[doc(hidden)]
    pub const fn internal(&self) -> Internal<'_> {
        Internal(self)
    }

    pub(crate) fn new(commands: mpsc::Sender<Command>) -> Self {
        Self {
            commands,
            conditions: Published::default(),
            rejection: watch::Sender::default(),
            calls: Calls::default(),
            backups: Arc::default(),
            access: Arc::default(),
            reservations: Arc::default(),
            directory: Arc::default(),
            allowance: Allowance::default(),
            cluster: Arc::default(),
            duplicates: Arc::default(),
            tenants: Arc::default(),
            quotas: Arc::default(),
        }
    }

    pub(super) async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.ok()?;
        answer.await.ok()
    }

    /// Submits a request to a group on this node. Followers forward writes to the leader, and
    /// lagging Raft members also forward reads.
    pub async fn request(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.internal().submit(group, operation, timeout).await.into()
    }

    pub(crate) async fn submit_charged(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        account: Option<&Account>,
        answer_bytes_max: Option<usize>,
    ) -> Outcome {
        let batching = self.batching();
        // Reserving first keeps the command, which is large, out of this future.
        let Ok(place) = batching.as_ref().unwrap_or(&self.commands).reserve().await else {
            return Rejection::ShuttingDown.into();
        };
        let answer_bytes_max =
            answer_bytes_max.filter(|_| matches!(operation, Operation::Query { .. }));
        let (reply, in_flight) = reply::channel(&operation, account);
        place.send(Command::Request { group, operation, timeout, answer_bytes_max, reply });
        in_flight.outcome().await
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
        self.ask(|reply| Command::Add { options, machine, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Permanently deletes a group from this node. When this returns, the deletion is durable and
    /// the replica receives no more messages.
    ///
    /// # Errors
    /// Fails if the group does not exist on this node.
    pub async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        self.ask(|reply| Command::Remove { group, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Returns a group's status, or `None` if it is not open on this node.
    pub async fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.ask(|reply| Command::Group { group, reply }).await.flatten()
    }

    /// Returns the status of every group on this node, ordered by id.
    pub async fn groups(&self) -> Vec<GroupStatus> {
        self.ask(|reply| Command::Groups { reply }).await.unwrap_or_default()
    }

    /// Returns the node's status, or `None` if it has stopped.
    pub async fn status(&self) -> Option<NodeStatus> {
        self.ask(|reply| Command::Status { reply }).await
    }

    /// Returns the available entries of a group's log in `from..=to`.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or its log cannot be read.
    pub async fn log(&self, group: GroupId, from: Index, to: Index) -> Result<LogPage, GroupError> {
        self.ask(|reply| Command::Log { group, from, to, reply })
            .await
            .unwrap_or(Err(GroupError::Busy))
    }

    /// The digest of a group's state on this member. It reads all of that state.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or its state cannot be read.
    pub async fn digest(&self, group: GroupId) -> Result<StateDigest, GroupError> {
        let export = self.export(group).await?.map(Box::new);
        self.ask(|reply| Command::Digest { group, export, reply })
            .await
            .unwrap_or(Err(GroupError::Busy))
    }

    /// Returns the size of the data directory in bytes: 0 for an in-memory node, or `None` if too
    /// many disk operations are queued.
    pub async fn data_bytes(&self) -> Option<u64> {
        self.ask(|reply| Command::DataBytes { reply }).await
    }

    /// Reclaims the disk space of deleted data, which can take a long time. The node also does this
    /// automatically when space is low.
    ///
    /// # Errors
    /// Fails on a disk error, or if the node is overloaded or shutting down.
    pub async fn reclaim(&self) -> Result<(), String> {
        let ended = || Err("the node is overloaded or shutting down".to_owned());
        self.ask(|reply| Command::Reclaim { reply }).await.unwrap_or_else(ended)
    }

    /// Takes a snapshot and compacts the log. Returns the last index that the snapshot covers.
    ///
    /// # Errors
    /// Fails if the group is not on this node or has stopped.
    pub async fn snapshot(&self, group: GroupId) -> Result<Index, GroupError> {
        // A group's own database is synced by that. Other errors are those of the snapshot, too.
        let _ = self.export(group).await;
        self.ask(|reply| Command::Snapshot { group, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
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
            let answer = self.ask(|reply| Command::Lead { group, to, reply }).await;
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
        self.ask(|reply| Command::Follow { group, reply }).await
    }

    /// Returns the raw data behind the metrics, or `None` if the node has stopped.
    pub async fn observe(&self) -> Option<Observation> {
        self.ask(|reply| Command::Observe { groups: None, reply }).await
    }

    /// Shuts down gracefully: rejects new requests, gives pending ones up to `deadline` to finish,
    /// and syncs all data.
    pub async fn shutdown(&self, deadline: Duration) {
        let _ = self.ask(|reply| Command::Shutdown { deadline, reply }).await;
    }
}

impl Internal<'_> {
    /// The same with the reason of a rejection.
    pub async fn submit(self, group: GroupId, operation: Operation, timeout: Duration) -> Outcome {
        let Allowance { bytes_max, account } = &self.0.allowance;
        self.0.submit_charged(group, operation, timeout, account.as_ref(), *bytes_max).await
    }

    /// See [`roadstead_shard::Shard::led_groups`].
    pub async fn led_groups(self, service: &'static str) -> Vec<(GroupId, [u64; 2])> {
        self.0.ask(|reply| Command::LedGroups { service, reply }).await.unwrap_or_default()
    }

    /// The same with only these groups.
    pub async fn observe_some(self, groups: Vec<GroupId>) -> Option<Observation> {
        self.0.ask(|reply| Command::Observe { groups: Some(groups), reply }).await
    }

    /// Tells the node to end, without waiting for it.
    pub fn shutdown_soon(self, deadline: Duration) {
        let (reply, _) = oneshot::channel();
        let _ = self.0.commands.try_send(Command::Shutdown { deadline, reply });
    }
}
