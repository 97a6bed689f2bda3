//! The inputs and outputs of a shard's turn (one iteration of the event loop).

use crate::{
    signing::check::{Check, Checked},
    timers::Millis,
    trace::Dump,
};
use bytes::Bytes;
use roadstead_applier::{self as applier, GroupKey};
use roadstead_base::{close::CloseReason, frame::ConnId, outcome::Reason, response::Response};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId,
    raft::HardState,
    trace::Linked,
    wire::{
        Lane,
        body::{Address, Consistency, EpochInvitation, Invitation, Numbered, Purpose},
    },
};
use roadstead_store::{self as store, EntryKind, entry::Entry, submission::Submission};
use std::collections::BTreeMap;

/// Where an answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReplyTo {
    /// A native client of this node's port.
    Client {
        /// Its connection.
        conn: ConnId,
        /// The request's number on that connection.
        request: u64,
    },
    /// A member that forwarded a request of one of its clients.
    Peer {
        /// The member.
        node: NodeId,
        /// Its boot nonce when it asked.
        boot: u64,
        /// The incarnation of the group that it asked.
        incarnation: Incarnation,
        /// Its number for the request.
        request: u64,
    },
    /// A caller in this process.
    Local(u64),
    /// Nobody waits for an answer.
    Nobody,
    /// Somebody with the legacy header: a client, or a member that forwarded a write.
    Legacy {
        /// The connection that the request came on, and the answer goes back on.
        conn: ConnId,
        /// Names the request within this node.
        number: u64,
    },
}

/// A client request, encoded for the group's state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Replicate a command and apply it.
    Write(Bytes),
    /// An exactly-once write of a [`Numbered`] command. The response is its receipt.
    Numbered(Bytes),
    /// A read-only query.
    Query {
        /// The encoded query.
        bytes: Bytes,
        /// The consistency level of the read.
        consistency: Consistency,
    },
}

impl Operation {
    /// The encoded command or query.
    pub const fn payload(&self) -> &Bytes {
        let (Self::Write(bytes) | Self::Numbered(bytes) | Self::Query { bytes, .. }) = self;
        bytes
    }

    /// What of that the state machine gets.
    pub(crate) fn for_machine(&self) -> &[u8] {
        match self {
            Self::Numbered(bytes) => Numbered::from_bytes(bytes).map_or(bytes, |it| it.command),
            Self::Write(bytes) | Self::Query { bytes, .. } => bytes,
        }
    }

    /// Kind and payload of a write's entry.
    pub(crate) fn into_entry(self) -> Option<(EntryKind, Bytes)> {
        match self {
            Self::Write(payload) => Some((EntryKind::Command, payload)),
            Self::Numbered(payload) => Some((EntryKind::Numbered, payload)),
            Self::Query { .. } => None,
        }
    }

    /// A write, with or without a number.
    pub(crate) const fn write(numbered: bool, payload: Bytes) -> Self {
        if numbered { Self::Numbered(payload) } else { Self::Write(payload) }
    }
}

/// A request of a client, whichever way it came.
#[derive(Clone, Debug)]
pub struct Request {
    /// What to do.
    pub operation: Operation,
    /// When the client stops waiting.
    pub deadline: Millis,
    /// Where the answer goes.
    pub reply: ReplyTo,
}

impl Request {
    /// Size of what is written or asked.
    pub(crate) fn bytes(&self) -> usize {
        self.operation.payload().len()
    }
}

/// Entries that were asked of the log reader.
#[derive(Debug)]
pub struct LogRead {
    /// Whose log.
    pub key: GroupKey,
    /// What for.
    pub purpose: ReadFor,
    /// First index.
    pub from: Index,
    /// Most entries.
    pub entries_max: usize,
    /// Most payload bytes (at least one entry comes, however large).
    pub bytes_max: usize,
}

/// What log entries are read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFor {
    /// To apply them.
    Apply,
    /// To send them to this member.
    Send(NodeId),
}

/// An input of a turn.
#[derive(Debug)]
pub enum Input {
    /// Frames of a peer that arrived with one read.
    PeerFrames {
        /// The peer.
        peer: NodeId,
        /// In order.
        frames: Vec<roadstead_base::frame::Frame>,
    },
    /// The connection to a peer stands.
    PeerUp(NodeId),
    /// A connection with a peer was negotiated, whichever side dialled; before anything that it
    /// carries.
    Linked(Linked),
    /// It broke: what was in flight may be lost.
    PeerDown(NodeId),
    /// The connection broke on which a peer says something to us: its answers may be lost.
    AnswersLost(NodeId),
    /// The connection for bulk data broke: of what was in flight on it, some may be lost.
    BulkDown(NodeId),
    /// Requests of a native client that arrived with one read.
    ClientFrames {
        /// Its connection.
        conn: ConnId,
        /// In order.
        frames: Vec<roadstead_base::frame::Frame>,
    },
    /// A connection to a peer stands that speaks version 0: it carries group 0.
    LegacyUp {
        /// The peer.
        peer: NodeId,
        /// The connection, which we dialled.
        conn: ConnId,
    },
    /// It broke: what was in flight may be lost.
    LegacyDown {
        /// The peer.
        peer: NodeId,
        /// The connection.
        conn: ConnId,
    },
    /// Version 0 requests of a peer that arrived with one read.
    LegacyRequests {
        /// The peer.
        peer: NodeId,
        /// The connection, which it dialled: the answers go back on it.
        conn: ConnId,
        /// In order.
        frames: Vec<roadstead_base::frame::Frame>,
    },
    /// Version 0 answers of a peer that arrived with one read.
    LegacyAnswers {
        /// The peer.
        peer: NodeId,
        /// The connection, which we dialled.
        conn: ConnId,
        /// In order.
        frames: Vec<roadstead_base::frame::Frame>,
    },
    /// A connection that somebody else dialled is gone.
    Gone(ConnId),
    /// A request from within this process.
    Local {
        /// Whose group.
        group: GroupId,
        /// What to do.
        request: Request,
    },
    /// Writes that are durable.
    Durable(Vec<store::submission::Completion>),
    /// What the applier did.
    Done(Vec<applier::Done>),
    /// Messages whose signatures were checked.
    Checked(Vec<Checked>),
    /// Entries that were read.
    LogRead {
        /// The question.
        read: LogRead,
        /// The entries from `read.from` on, possibly fewer than asked for.
        entries: Result<Vec<Entry>, store::LogError>,
    },
}

/// What a turn wants done, in this order: `trace` before anything that it tells of, then
/// `submissions` (the disk works while frames travel), then frames, then jobs.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Records of what happened, for the trace file; empty if there is none.
    pub trace: Vec<u8>,
    /// For the storage thread.
    pub submissions: Vec<Submission>,
    /// One buffer of frames per peer and lane. Those of the control lane are batches.
    pub peers: Vec<((NodeId, Lane), Vec<u8>)>,
    /// Answers, one buffer per client connection.
    pub clients: Vec<(ConnId, ClientAnswers)>,
    /// Version 0 requests, one buffer per connection that we dialled.
    pub legacy_requests: Vec<LegacyFrames>,
    /// Version 0 answers, one buffer per connection that a peer dialled.
    pub legacy_answers: Vec<LegacyFrames>,
    /// Connections to be closed, after what is sent.
    pub closes: Vec<(ConnId, CloseReason)>,
    /// For the applier.
    pub jobs: Vec<applier::Job>,
    /// For the log reader.
    pub log_reads: Vec<LogRead>,
    /// For other threads, once [`super::Shard::lend_checks`] was called. Each must come back.
    pub checks: Vec<Check>,
    /// Answers for callers in this process.
    pub local: Vec<(u64, Response)>,
    /// The reasons behind rejections in `local`, by token.
    pub reasons: BTreeMap<u64, Reason>,
    /// Requests of peers that the node's router serves.
    pub calls: Vec<PeerCall>,
    /// What groups have applied, once [`super::Shard::tell_applied`] was called.
    pub applied: Vec<(GroupId, Index)>,
    /// Lifecycle changes for the launcher.
    pub lifecycle: Vec<Lifecycle>,
    /// The last records, when a group has failed; they cover the turn up to there.
    pub dump: Option<Dump>,
}

/// Version 0 frames for one connection, and for no other: answers are matched by order.
#[derive(Debug)]
pub struct LegacyFrames {
    /// The peer.
    pub peer: NodeId,
    /// The connection.
    pub conn: ConnId,
    /// Whole frames.
    pub frames: Vec<u8>,
}

/// Answers for one client connection.
#[derive(Debug, Default)]
pub struct ClientAnswers {
    /// Whole frames.
    pub frames: Vec<u8>,
    /// How many.
    pub count: usize,
}

/// What became of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lifecycle {
    /// It runs.
    Opened(GroupId),
    /// It stopped permanently, with the reason.
    Failed(GroupId, String),
    /// The state through this index is durable and the log compacted behind it, as somebody asked.
    SnapshotTaken(GroupId, Index),
    /// It is removed, and all its data is gone.
    Destroyed(GroupKey),
    /// Its leader asks this node to create it.
    Invited(GroupId, Incarnation, Invitation),
    /// A quorum of a PBFT group asks the same.
    Joins(Box<Joining>),
    /// The members of a PBFT group, which are not its founders any more.
    Signers(GroupId, Vec<NodeId>),
    /// This node serves it no more: it is no member, or its history is disputed.
    Removed(GroupId),
    /// That was long ago: it is closed, and all of it but this may be deleted.
    Left(GroupId, HardState),
    /// It has stopped because its history is not the group's. Its data is to be set aside, and it
    /// is to be [closed](super::Shard::close) and opened without any.
    Diverged(GroupKey, GroupId),
    /// It lacks entries that it has acknowledged to this leader, and recovers. Other groups may
    /// have lost data with it.
    Lost(GroupId, NodeId),
    /// A peer says where nodes are.
    Addresses(Vec<(NodeId, Address)>),
    /// A leader says which data folders its members have.
    Stores(Vec<(NodeId, roadstead_spec::wire::StoreId)>),
}

impl Outputs {
    /// The buffer for one more answer to a client.
    pub(crate) fn client(&mut self, conn: ConnId) -> &mut Vec<u8> {
        let answers = buffer(&mut self.clients, conn);
        answers.count += 1;
        &mut answers.frames
    }

    /// Gives a job of `key` to the applier.
    pub(crate) fn job(&mut self, key: GroupKey, work: applier::Work) {
        self.jobs.push(applier::Job::Group(key, work));
    }
}

/// Few clients have frames in one turn: the newest buffer is usually the right one,
/// so the search runs backwards.
fn buffer<K: PartialEq, B: Default>(buffers: &mut Vec<(K, B)>, key: K) -> &mut B {
    let place = buffers.iter().rposition(|(other, _)| *other == key).unwrap_or_else(|| {
        buffers.push((key, B::default()));
        buffers.len() - 1
    });
    &mut buffers[place].1
}

/// On whose behalf a request is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client of this node or of another member.
    Client,
    /// A peer's router.
    Peer {
        /// Whether the peer cannot reach the leader itself.
        may_forward: bool,
    },
    /// This node itself. Its stale reads are about this very member.
    Node,
}

/// A peer's request that no single query answers. The node passes it to [`crate::Shard::respond`].
#[derive(Debug)]
#[non_exhaustive]
pub struct PeerCall {
    /// The caller.
    pub peer: NodeId,
    /// The group in the frame's header.
    pub group: GroupId,
    /// What it asks for.
    pub purpose: Purpose,
    /// Its arguments.
    pub bytes: Bytes,
    pub(crate) reply: ReplyTo,
}

/// A believed invitation to a group that this node does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joining {
    pub(crate) invitation: EpochInvitation,
    pub(crate) salt: u128,
}
