//! `Handle`: calls a node from any thread. Commands go over a bounded channel, answers come back.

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
use roadstead_applier::database::Export;
use roadstead_backup::Fault;
use roadstead_base::{
    api_types::{Approval, Approvals, GroupStatus, LogPage, NamedAlarm, NodeStatus, StateDigest},
    flow::Account,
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
    Remove {
        group: GroupId,
        reply: oneshot::Sender<Result<Incarnation, GroupError>>,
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
    NamedAlarms {
        reply: oneshot::Sender<Vec<NamedAlarm>>,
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
        reply: oneshot::Sender<super::members::Remembered>,
    },
    Follow {
        group: GroupId,
        reply: oneshot::Sender<watch::Receiver<Index>>,
    },
    Relay(super::relay::RelayCommand),
    NuRaft(super::nuraft::LinkCommand),
    Cluster(super::cluster::ClusterCommand),
    Census(super::census::CensusCommand),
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

/// Everything that metrics are made of.
pub struct Observation {
    /// The node.
    pub status: NodeStatus,
    /// Its groups.
    pub groups: Vec<GroupStatus>,
    /// Its shard.
    pub counters: Counters,
    /// How long its requests took.
    pub latencies: Arc<Latencies>,
    /// Its port.
    pub port: PortStatus,
    /// Its storage thread.
    pub storage: Arc<StorageStats>,
}

/// A way to a running node. Cheap to clone; works from any thread and any runtime.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) conditions: Published,
    pub(super) calls: Calls,
    pub(super) backups: Arc<Backups>,
    pub(super) routes: Arc<super::RouteBoard>,
    pub(super) gates: Arc<crate::gates::Gates>,
    pub(super) directory: Arc<Directory>,
    pub(super) allowance: Allowance,
    pub(super) cluster: Arc<crate::cluster::Shared>,
    pub(super) duplicates: Arc<crate::duplicates::Settings>,
    pub(super) tenants: Arc<crate::tenants::Tenants>,
}

impl Handle {
    pub(crate) fn new(commands: mpsc::Sender<Command>) -> Self {
        Self {
            commands,
            conditions: Published::default(),
            calls: Calls::default(),
            backups: Arc::default(),
            routes: Arc::default(),
            gates: Arc::default(),
            directory: Arc::default(),
            allowance: Allowance::default(),
            cluster: Arc::default(),
            duplicates: Arc::default(),
            tenants: Arc::default(),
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

    /// Hands a request to a group of this node. A write on a node that does not lead the group is
    /// passed on to the leader, and so is a read on a Raft member that lags.
    pub async fn request(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.submit(group, operation, timeout).await.into()
    }

    /// The same with the reason of a rejection.
    #[doc(hidden)]
    pub async fn submit(&self, group: GroupId, operation: Operation, timeout: Duration) -> Outcome {
        let Allowance { bytes_max, account } = &self.allowance;
        self.submit_charged(group, operation, timeout, account.as_ref(), *bytes_max).await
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

    /// See [`roadstead_shard::Shard::led_groups`].
    #[doc(hidden)]
    pub async fn led_groups(&self, service: &'static str) -> Vec<(GroupId, [u64; 2])> {
        self.ask(|reply| Command::LedGroups { service, reply }).await.unwrap_or_default()
    }

    /// Adds a group, durably, and opens it. Without a `machine` its service makes one.
    ///
    /// # Errors
    /// See [`GroupError`]; nothing has changed then.
    pub async fn add_group(
        &self,
        options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
    ) -> Result<Incarnation, GroupError> {
        self.ask(|reply| Command::Add { options, machine, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Removes a group forever: its tombstone is durable when this returns, and no message reaches
    /// it any more.
    ///
    /// # Errors
    /// When it is not here.
    pub async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        self.ask(|reply| Command::Remove { group, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// One group, or `None` if it is not here.
    pub async fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.ask(|reply| Command::Group { group, reply }).await.flatten()
    }

    /// Every group, ascending.
    pub async fn groups(&self) -> Vec<GroupStatus> {
        self.ask(|reply| Command::Groups { reply }).await.unwrap_or_default()
    }

    /// The node; `None` once it has ended.
    pub async fn status(&self) -> Option<NodeStatus> {
        self.ask(|reply| Command::Status { reply }).await
    }

    /// Entries `from..=to` of a group's log, as far as they are there.
    ///
    /// # Errors
    /// When the group is not here, or its log cannot be read.
    pub async fn log(&self, group: GroupId, from: Index, to: Index) -> Result<LogPage, GroupError> {
        self.ask(|reply| Command::Log { group, from, to, reply })
            .await
            .unwrap_or(Err(GroupError::Busy))
    }

    /// The digest of a group's state on this member. It reads all of that state.
    ///
    /// # Errors
    /// When the group is not here, or its state cannot be read.
    pub async fn digest(&self, group: GroupId) -> Result<StateDigest, GroupError> {
        let export = self.export(group).await?.map(Box::new);
        self.ask(|reply| Command::Digest { group, export, reply })
            .await
            .unwrap_or(Err(GroupError::Busy))
    }

    /// Bytes of the data folder's files; 0 for a node in memory, `None` if too much else waits for
    /// its disk.
    pub async fn data_bytes(&self) -> Option<u64> {
        self.ask(|reply| Command::DataBytes { reply }).await
    }

    /// Gives back disk space that deleted data still takes. The node does so itself while its disk
    /// runs full; this is for those who do not want to wait for that. Takes long.
    ///
    /// # Errors
    /// The text of the disk's error, or that the node ends.
    pub async fn reclaim(&self) -> Result<(), String> {
        let ended = || Err("the node has too much to do, or ends".to_owned());
        self.ask(|reply| Command::Reclaim { reply }).await.unwrap_or_else(ended)
    }

    /// Makes the group's state durable now and compacts its log behind it. Returns the last index
    /// that the snapshot covers.
    ///
    /// # Errors
    /// When the group is not here or has stopped.
    pub async fn snapshot(&self, group: GroupId) -> Result<Index, GroupError> {
        // A group's own database is synced by that. Other errors are those of the snapshot, too.
        let _ = self.export(group).await;
        self.ask(|reply| Command::Snapshot { group, reply })
            .await
            .unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Has another member lead a group that this node leads, and returns when it does. Clients wait
    /// for some milliseconds meanwhile.
    ///
    /// # Errors
    /// When this node does not lead the group, or the other one does not take over.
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

    /// The last entry that this member of a group has applied, from now on. It ends when the group
    /// stops or is removed; `None` once the node has ended.
    pub async fn follow(&self, group: GroupId) -> Option<watch::Receiver<Index>> {
        self.ask(|reply| Command::Follow { group, reply }).await
    }

    /// Everything that metrics are made of; `None` once the node has ended.
    pub async fn observe(&self) -> Option<Observation> {
        self.ask(|reply| Command::Observe { groups: None, reply }).await
    }

    /// The same with only these groups.
    #[doc(hidden)]
    pub async fn observe_some(&self, groups: Vec<GroupId>) -> Option<Observation> {
        self.ask(|reply| Command::Observe { groups: Some(groups), reply }).await
    }

    /// Tells the node to end, without waiting for it.
    #[doc(hidden)]
    pub fn shutdown_soon(&self, deadline: Duration) {
        let (reply, _) = oneshot::channel();
        let _ = self.commands.try_send(Command::Shutdown { deadline, reply });
    }

    /// Ends the node: takes nothing in any more, lets what has begun finish until `deadline`, and
    /// makes everything durable.
    pub async fn shutdown(&self, deadline: Duration) {
        let _ = self.ask(|reply| Command::Shutdown { deadline, reply }).await;
    }
}
