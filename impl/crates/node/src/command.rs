//! What the event loop can be asked to do, and what it responds.

mod opening;

pub(crate) use opening::{Attempt, Round, Step};

use crate::{
    export::View,
    nuraft_link::LinkCommand,
    options::{GroupError, GroupOptions},
    reply::{Outcomes, Reply},
    rpc::Method,
    watch::{Events, Watch},
};
use bytes::Bytes;
use roadstead_api::types::{Approval, Approvals, GroupStatus, LogPage, NodeStatus, StateDigest};
use roadstead_applier::Export;
use roadstead_backup::Fault;
use roadstead_base::{
    response::{Rejection, Response},
    state_machine::StateMachine,
};
use roadstead_cluster::catalog::{Cursor, Inventory};
use roadstead_net::port::PortStatus;
use roadstead_shard::{
    Counters, Hop, Latencies, NotApproved, NotChanged, Operation, PeerCall, ReplyTo,
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, census::Report, cluster::Action, opening::Holding,
    raft::Goal,
};
use roadstead_store::stats::StorageStats;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::sync::{oneshot, watch};

/// Commands that wait for the event loop; whoever brings one more waits.
pub(crate) const COMMANDS_MAX: usize = 4096;

pub(crate) type Added = oneshot::Sender<Result<Incarnation, GroupError>>;

pub(crate) type Exported = oneshot::Sender<Result<Option<Export>, GroupError>>;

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
        attempt: Box<Attempt>,
        reply: oneshot::Sender<Result<Step, GroupError>>,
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
        reply: Exported,
    },
    Watch {
        group: GroupId,
        reply: oneshot::Sender<Result<Watch, GroupError>>,
    },
    Events {
        reply: oneshot::Sender<Events>,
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
        query: Bytes,
        reply: oneshot::Sender<Result<Bytes, Rejection>>,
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
        reply: oneshot::Sender<Remembered>,
    },
    Follow {
        group: GroupId,
        reply: oneshot::Sender<watch::Receiver<Index>>,
    },
    Relay(RelayCommand),
    NuRaft(LinkCommand),
    Cluster(ClusterCommand),
    Census(CensusCommand),
    Founding(FoundingRound),
    /// A call that this node makes to itself.
    Rpc {
        method: Method,
        reply: oneshot::Sender<Option<Bytes>>,
    },
    /// The response to a call that a task has served for a peer.
    RpcResponse(ReplyTo, Bytes),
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

/// For the shard's relay, which sends requests via peers.
pub(crate) enum RelayCommand {
    Request {
        via: Option<Hop>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        reply: Reply,
    },
    Respond(PeerCall, Response),
    Connected(oneshot::Sender<Vec<NodeId>>),
    CanRelay(oneshot::Sender<bool>),
    SetDefault(GroupId),
}

/// What the catalog's controller, or a request to it, needs from this node.
pub(crate) enum ClusterCommand {
    Inventory(Cursor, oneshot::Sender<Box<Inventory>>),
    /// The reply is dropped if the action is outdated.
    Act(Action, Added),
    /// An adopter adds the nodes that it has heard. The reply is dropped if it may not adopt.
    Found(GroupOptions, Option<BTreeSet<NodeId>>, Added),
    /// Whether the service exists, and accepts the genesis.
    Check(GroupOptions, oneshot::Sender<Result<(), GroupError>>),
    /// Dial the catalog's active nodes. Of those that were forgotten, only the `returned` ones.
    AddPeers {
        returned: Vec<NodeId>,
    },
    Forget(NodeId),
}

pub(crate) enum CensusCommand {
    /// Returns the round and the peers, if a census is necessary.
    Begin(oneshot::Sender<Option<(u64, BTreeSet<NodeId>)>>),
    End {
        round: u64,
        reports: BTreeMap<NodeId, Report>,
    },
}

/// What each peer has under each id, as far as it has responded.
pub(crate) type Responses = BTreeMap<(GroupId, NodeId), Holding>;

/// Delivers the responses of one round, and gets the groups and the peers of the next.
pub(crate) struct FoundingRound(
    pub(crate) Responses,
    pub(crate) oneshot::Sender<(Vec<GroupId>, Vec<NodeId>)>,
);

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

/// What the data folder holds about nodes.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Remembered {
    /// The highest id of a node that was ever met, named by an invitation, or given an address.
    pub highest: Option<NodeId>,
    /// Founders, and peers whose data folder is known: under these ids an empty folder is refused.
    pub taken: BTreeSet<NodeId>,
    /// This node's address, if that was set at run time.
    pub own_address: Option<String>,
    /// The store id of each node that was ever met.
    pub stores: BTreeMap<NodeId, u128>,
}
