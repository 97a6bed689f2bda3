//! The JSON of the admin API, shared by the server and the command line.
//!
//! Names are protocol-neutral: a group has a `leader` and an `epoch` (Raft's term, PBFT's view).
//! Fields are only ever added; numbers that may pass 2^53 (ids, hashes) are strings. Times are
//! seconds.
//!
//! Released clients ignore unknown fields but reject unknown enum values, and released nodes reject
//! unknown request fields. New information therefore goes into a new field, which a request omits
//! while it has its default value.

mod alarms;
mod approvals;
mod members;
mod nuraft;
mod transfers;

pub use alarms::{Alarm, AlarmsCleared};
pub use approvals::{Approval, Approvals, PendingChange};
pub use members::{Configuration, HAS_QUORUM, MembersChange, NodeAddress, NodePriority};
pub use nuraft::{NuRaftStatus, TakeOver};
pub use transfers::TransferStatus;

use roadstead_spec::version::Release;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A summary of a node, its peers, its disk and its groups: the response to `GET /v1/status`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node id.
    pub node: u32,
    /// The cluster id: `0x` followed by 32 hexadecimal digits.
    pub cluster: String,
    /// The Roadstead version.
    pub version: String,
    /// The process id.
    pub pid: u32,
    /// Seconds since the process started.
    pub uptime_seconds: f64,
    /// The address that the port is bound to.
    pub listen: String,
    /// The other nodes, ascending by id.
    pub peers: Vec<PeerStatus>,
    /// Disk and storage statistics.
    pub storage: StorageStatus,
    /// The number of groups in each state.
    pub groups: GroupCounts,
    /// The alarm [`Alarm::NO_SPACE`], if it is active.
    pub alarms: Vec<Alarm>,
    /// The format version of the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_format: Option<u32>,
    /// The cluster version, as this node knows it. A node of release 0.4 reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<Release>,
    /// The highest cluster version that this node allows. A node of release 0.4 reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_cluster_version: Option<Release>,
    /// The active alarms of all other kinds.
    #[serde(default)]
    pub named_alarms: Vec<Alarm>,
    /// The `zone` of the node's configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The node's priority in its Raft groups, unless that is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Per-group priorities, which override `priority`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub group_priorities: BTreeMap<i32, u8>,
    /// This node's transfers to replicas that are catching up: at most 1,000, running ones first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transfers: Vec<TransferStatus>,
}

impl NodeStatus {
    /// Returns the active alarms of every kind; none if the node is healthy.
    pub fn all_alarms(&self) -> impl Iterator<Item = &Alarm> {
        self.alarms.iter().chain(&self.named_alarms)
    }
}

/// A peer as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// The peer's node id.
    pub id: u32,
    /// The peer's address.
    pub addr: String,
    /// The state of the connection.
    pub state: PeerState,
    /// The negotiated header version: 0 for legacy, 1 for extended. Absent while disconnected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header_version: Option<u8>,
    /// Why the peer is disconnected, and how to fix it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The state of the connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerState {
    /// The handshake is complete.
    Connected,
    /// Dialling, or waiting before the next attempt.
    Connecting,
    /// One end rejects the other; retrying will not help.
    Refused,
}

/// Storage statistics since the process started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StorageStatus {
    /// Median duration of recent fsyncs.
    pub sync_seconds_p50: f64,
    /// 99th percentile duration of recent fsyncs.
    pub sync_seconds_p99: f64,
    /// The number of storage rounds; each writes and fsyncs one batch.
    pub rounds: u64,
    /// Size of the disk that holds the data directory.
    pub disk_bytes: u64,
    /// Free space on that disk.
    pub disk_free_bytes: u64,
    /// Writes are rejected when free space falls below this value.
    pub reserve_bytes: u64,
}

/// The number of groups on this node in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupCounts {
    /// All groups on this node.
    pub total: u64,
    /// Groups that this node leads.
    pub leading: u64,
    /// Groups with no known leader.
    pub leaderless: u64,
    /// Groups that have failed on this node.
    pub failed: u64,
}

/// Response to `GET /v1/groups`: ascending by id.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GroupList {
    /// The responding node.
    pub node: u32,
    /// Its groups.
    pub groups: Vec<GroupStatus>,
}

/// Response to `GET /v1/groups/ID`: one group as this node sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// The group.
    pub id: i32,
    /// Its generation.
    pub generation: u64,
    /// Its incarnation: 16 hexadecimal digits.
    pub incarnation: String,
    /// The name of the group's service (state machine).
    pub service: String,
    /// `raft` or `pbft`.
    pub consensus_protocol: String,
    /// The voters' node ids, in ascending order.
    pub members: Vec<u32>,
    /// The membership, including learners and any change in progress, if the group is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<Configuration>,
    /// The state of this node's replica.
    #[serde(flatten)]
    pub state: GroupState,
    /// This node's role.
    pub role: Role,
    /// The leader that this node knows.
    pub leader: Option<u32>,
    /// The current Raft term or PBFT view.
    pub epoch: u64,
    /// First index that is still in the log.
    pub first: u64,
    /// Last index in the log.
    pub last: u64,
    /// Raft only: the term of the last entry.
    pub last_epoch: u64,
    /// The commit index, as known to this node.
    pub commit: u64,
    /// Last index applied to the state machine.
    pub applied: u64,
    /// The last index that the latest snapshot covers, or 0 if there is no snapshot.
    pub snapshot: u64,
    /// An estimate of the bytes that the replica stores, if it is running: its Raft log, and its
    /// state if the service reports that size. Release 0.4 reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
    /// The replication progress of the other members. Only the leader reports it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub progress: Vec<MemberProgress>,
    /// Queue lengths.
    pub queues: Queues,
    /// Seconds since the group was last active on this node.
    pub idle_seconds: f64,
    /// Why the group currently rejects writes, and what to do; absent if it accepts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unavailable: Option<String>,
    /// PBFT: evidence against members that signed conflicting proposals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub equivocations: Vec<Equivocation>,
}

/// Proof that a PBFT primary proposed two different batches for one log position. Anyone with its
/// public key can verify the proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Equivocation {
    /// The primary's node id.
    pub member: u32,
    /// The view of both proposals.
    pub view: u64,
    /// The two signed messages, in hexadecimal.
    pub signed: [String; 2],
    /// The primary's Ed25519 signatures of the two messages, in hexadecimal.
    pub signatures: [String; 2],
}

impl Equivocation {
    /// A message for operators that explains the problem and how to resolve it.
    pub const ADVICE: &'static str = "the member signed conflicting proposals for one log position, so it is Byzantine or its \
         key is stolen; stop that node, and replace it (docs/protocols.md, When a member lies)";
}

/// The state of a group's replica on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum GroupState {
    /// The replica is running.
    Running,
    /// The replica is loading its data or installing a snapshot.
    Recovering,
    /// The replica has stopped permanently; other replicas keep running.
    Failed {
        /// The cause of the failure, and how to resolve it.
        reason: String,
    },
    /// The replica is being removed.
    Removing,
}

/// A node's role in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The Raft leader or PBFT primary, which orders the writes.
    Leader,
    /// A member that replicates from the leader.
    Follower,
    /// A member that is campaigning for leadership.
    Candidate,
    /// The group is not running on this node.
    None,
}

/// A member's replication progress, as known to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberProgress {
    /// The member.
    pub node: u32,
    /// Last index known to be in its log.
    pub matched: u64,
    /// The number of entries by which the member lags.
    pub behind: u64,
    /// The replication mode.
    pub flow: Flow,
}

/// How a leader replicates to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flow {
    /// One message at a time, until the logs are known to agree.
    Probe,
    /// Entries are pipelined.
    Replicate,
    /// The member needs a snapshot, because the entries that it lacks were compacted.
    Snapshot,
}

/// The queue lengths of one group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    /// Pending writes.
    pub writes: u64,
    /// Bytes of those writes.
    pub write_bytes: u64,
    /// Reads that are waiting for confirmation by a quorum, or for entries to be applied.
    pub reads: u64,
    /// Peer messages waiting to be processed.
    pub mailbox: u64,
    /// Log entries that are not yet durable on this node.
    pub persist: u64,
    /// Committed entries that are not applied here yet.
    pub apply: u64,
}

/// Body of `POST /v1/groups`. Send the same body to every member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupSpec {
    /// The group id, `0..=i32::MAX`. The type is wider so that an invalid id gets a helpful error.
    pub id: i64,
    /// The group's generation. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// The name of the group's service. Defaults to `kv`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The node ids of the initial members.
    pub members: Vec<u32>,
    /// `raft` or `pbft`. Defaults to `pbft`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consensus_protocol: Option<String>,
    /// The group's genesis (its initial settings), if the service uses one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub genesis: String,
    /// Declares that no member has the group, under any generation; see `GroupOptions::is_new`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
}

/// Response to `POST /v1/groups` and `DELETE /v1/groups/ID`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupChanged {
    /// The group.
    pub id: i32,
    /// The incarnation that was added or removed.
    pub incarnation: String,
}

/// Response to `POST /v1/groups/ID/digest`. Members at the same applied index have equal digests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The last entry that the state includes.
    pub applied: u64,
    /// The hash of all keys and values, in hexadecimal.
    pub sha256: String,
}

/// Response to `POST /v1/groups/ID/snapshot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTaken {
    /// The group.
    pub id: i32,
    /// Last index that the snapshot covers.
    pub index: u64,
}

/// Body of `POST /v1/groups/ID/lead`, sent to the group's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NextLeader {
    /// The target of the leadership transfer.
    pub to: u32,
}

/// Response to `POST /v1/groups/ID/lead`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Led {
    /// The group.
    pub id: i32,
    /// The new leader.
    pub leader: u32,
}

/// Response to `GET /v1/groups/ID/log?from=&to=`: the entries in `from..=to` that are still in the
/// log, at most [`LOG_ENTRIES_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPage {
    /// The group.
    pub id: i32,
    /// First index that is still in the log.
    pub first: u64,
    /// Last index in the log.
    pub last: u64,
    /// The commit index, as known to this node.
    pub commit: u64,
    /// The entries, in log order.
    pub entries: Vec<LogEntry>,
}

/// The maximum number of entries in a [`LogPage`]. Request the next page from the following index.
pub const LOG_ENTRIES_MAX: u64 = 1_000;

/// The maximum number of payload bytes in the preview of a [`LogEntry`].
pub const LOG_PREVIEW_BYTES: usize = 64;

/// One entry of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The entry's log index.
    pub index: u64,
    /// The term in which the entry was created.
    pub epoch: u64,
    /// The entry's type.
    pub kind: EntryKind,
    /// Bytes of its payload.
    pub size: u64,
    /// The payload's first bytes, hexadecimal, at most [`LOG_PREVIEW_BYTES`] of them.
    pub preview: String,
    /// The service's one-line description of the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

/// The type of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// The empty entry at the start of a term.
    Noop,
    /// A command for the state machine.
    Command,
    /// PBFT: the first entry of a batch.
    Batch,
    /// PBFT: a node's signature for the commands that follow.
    Bundle,
    /// PBFT: a checkpoint, at which every member computes the digest of its state.
    Checkpoint,
    /// Raft: a membership change.
    Members,
}

/// Response to `GET /v1/route`: the group that serves the requests that specify none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultGroup {
    /// The group.
    pub group: i32,
}

/// The body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    /// The error message: what failed, on which object, and why.
    pub error: String,
    /// A machine-readable error code.
    pub code: ErrorCode,
    /// A suggestion for how to resolve the error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// The error codes of the admin API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The request is invalid.
    BadRequest,
    /// The caller lacks permission; see `docs/operate/access.md`.
    Forbidden,
    /// No such path.
    NotFound,
    /// The path does not support this HTTP method.
    MethodNotAllowed,
    /// No such group on this node.
    NoSuchGroup,
    /// The group already exists.
    AlreadyRegistered,
    /// This incarnation of the group was removed. Use a higher generation to create a new group.
    Removed,
    /// A queue or limit is full; retry later.
    Busy,
    /// Temporarily unavailable: there is no leader, or the node is recovering or shutting down.
    Unavailable,
    /// A write may have been applied, or may still be applied. Read the state before retrying.
    OutcomeUnknown,
    /// Data on disk is corrupt or unreadable.
    Damaged,
    /// A disk is nearly full; retry after freeing space.
    NoSpace,
    /// An internal error in the node.
    Internal,
}

impl ErrorCode {
    /// Returns the corresponding HTTP status code.
    pub const fn http_status(self) -> u16 {
        match self {
            Self::BadRequest => 400,
            Self::Forbidden => 403,
            Self::NotFound | Self::NoSuchGroup => 404,
            Self::MethodNotAllowed => 405,
            Self::AlreadyRegistered | Self::Removed => 409,
            Self::Busy => 429,
            Self::Unavailable => 503,
            Self::Internal | Self::Damaged => 500,
            Self::OutcomeUnknown => 504,
            Self::NoSpace => 507,
        }
    }
}
