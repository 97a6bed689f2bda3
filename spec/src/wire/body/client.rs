//! What a native client says, and what it hears. A client's frame has `src` 0 and its request id in
//! the header's index; the answer repeats it, so that answers may come in any order.

use super::{agree, as_bytes, expect_type, get, in_frame, put};
use crate::wire::error::WireError;
use crate::wire::header::ExtendedHeader;
use crate::wire::message_type::MessageType;
use crate::{GroupId, Index, NodeId, Term};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A write or a query, for the group in the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRequest<'a> {
    /// How long the client waits, in milliseconds from when the node reads the request.
    pub timeout_ms: u32,
    /// What it wants.
    #[serde(borrow)]
    pub operation: Operation<'a>,
}

/// What a client wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation<'a> {
    /// Replicate a command and apply it.
    Write(#[serde(borrow, serialize_with = "as_bytes")] &'a [u8]),
    /// Ask the state machine; changes nothing.
    Query {
        /// The state machine's own request.
        #[serde(borrow, serialize_with = "as_bytes")]
        bytes: &'a [u8],
        /// How fresh the answer is.
        consistency: Consistency,
    },
    /// Replicate a [`super::Numbered`] command. The answer's bytes are a [`super::Receipt`].
    Numbered(#[serde(borrow, serialize_with = "as_bytes")] &'a [u8]),
    /// Name a committed index, as the answer to a query does: a floor for numbered commands.
    Floor,
    /// Name a PBFT group's members. The answer's bytes are a [`super::EpochsAnswer`].
    Epochs,
}

impl<'a> Operation<'a> {
    /// What it carries.
    pub const fn bytes(&self) -> &'a [u8] {
        match *self {
            Self::Write(bytes) | Self::Numbered(bytes) | Self::Query { bytes, .. } => bytes,
            Self::Floor | Self::Epochs => &[],
        }
    }

    /// Whether it goes into the log.
    pub const fn is_write(&self) -> bool {
        matches!(self, Self::Write(_) | Self::Numbered(_))
    }
}

/// The consistency level of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Consistency {
    /// The query sees every write that was acknowledged before it was sent. Raft groups use
    /// ReadIndex (Raft dissertation §6.4).
    #[default]
    Linearizable,
    /// The query reads the state that the responding replica has applied, which may be out of date.
    /// This corresponds to a serializable read in etcd.
    Stale,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientResponse<'a> {
    /// A write is committed and applied.
    Committed {
        /// Its entry's index.
        index: Index,
        /// Its entry's term.
        term: Term,
        /// The state machine's answer.
        #[serde(borrow, serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// A query's answer.
    QueryResult {
        /// The state that answered had applied this far.
        applied: Index,
        /// The state machine's answer.
        #[serde(borrow, serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// Nothing has happened and nothing will: the request may be sent again.
    Rejected(#[serde(borrow)] Rejection<'a>),
    /// A write may have happened, or may still happen: only the client can tell whether repeating
    /// it does harm.
    Unknown {
        /// Why it is not known.
        #[serde(borrow)]
        why: &'a str,
    },
}

/// Why nothing has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rejection<'a> {
    /// Another node leads the group.
    NotLeader {
        /// Which, if this node knows.
        #[serde(borrow)]
        leader: Option<LeaderHint<'a>>,
    },
    /// The group is not on this node.
    NoSuchGroup,
    /// A queue is full: try again later.
    Busy,
    /// The request is larger than allowed.
    TooLarge {
        /// The most bytes that are allowed.
        limit: u32,
    },
    /// The group has stopped on this node.
    GroupFailed(#[serde(borrow)] &'a str),
    /// The node is about to end.
    ShuttingDown,
    /// The request is malformed.
    Malformed(#[serde(borrow)] &'a str),
    /// The time was over before the request was proposed.
    DeadlineExceeded,
    /// There is no leader at the moment.
    NoLeader,
    /// Too little of a disk is free: try again when there is room.
    NoSpace {
        /// The node whose disk it is.
        node: NodeId,
    },
    /// A quorum is out of reach because peers of the node speak version 0, which carries group 0
    /// only; in words, with what to do.
    PeerIsLegacy(#[serde(borrow)] &'a str),
    /// The answer to a query is larger than a frame carries: ask for less.
    AnswerTooLarge {
        /// Its bytes.
        size: u64,
    },
    /// A member does not know numbered commands: send the command without its number.
    Unnumbered,
}

/// Where the leader lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderHint<'a> {
    /// The leading node.
    pub node: NodeId,
    /// Its address, `host:port`, as its peers dial it; empty if unknown.
    #[serde(borrow)]
    pub address: &'a str,
}

impl<'a> ClientRequest<'a> {
    /// Appends a whole frame from a client. `to` is the node dialled, `None` if the client knows
    /// only an address.
    pub fn encode(
        &self,
        to: Option<NodeId>,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        self.encode_as(MessageType::ClientRequest, to, group, request_id, out)
    }

    /// The same as a [`MessageType::Login`], whose operation is a query of a name and a password.
    pub fn encode_login(
        &self,
        to: Option<NodeId>,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        self.encode_as(MessageType::Login, to, group, request_id, out)
    }

    /// The same as a [`MessageType::Discover`], whose operation is an empty query.
    pub fn encode_discover(
        &self,
        to: Option<NodeId>,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        self.encode_as(MessageType::Discover, to, group, request_id, out)
    }

    fn encode_as(
        &self,
        message_type: MessageType,
        to: Option<NodeId>,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        let header = ExtendedHeader {
            message_type,
            src: None,
            dst: to,
            term: 0,
            index: request_id,
            accepted: false,
            group,
        };
        header.encode(out, |body| {
            put(self, body).map_err(|why| WireError::Body { of: message_type, why })
        })
    }

    /// Reads the body of a client's request; the request id is the header's index.
    pub fn decode(header: &ExtendedHeader, body: &'a [u8]) -> Result<Self, WireError> {
        Self::decode_as(MessageType::ClientRequest, header, body)
    }

    /// The same of a [`MessageType::Login`].
    pub fn decode_login(header: &ExtendedHeader, body: &'a [u8]) -> Result<Self, WireError> {
        Self::decode_as(MessageType::Login, header, body)
    }

    fn decode_as(
        message_type: MessageType,
        header: &ExtendedHeader,
        body: &'a [u8],
    ) -> Result<Self, WireError> {
        in_frame(header, || {
            expect_type(header, message_type)?;
            agree("src", header.src.map_or(0, |node| node.0.into()), 0)?;
            get(body)
        })
    }
}

impl<'a> ClientResponse<'a> {
    /// Whether the request was carried out.
    pub const fn is_done(&self) -> bool {
        matches!(self, Self::Committed { .. } | Self::QueryResult { .. })
    }

    /// Appends a whole frame to the client that asked with `request_id`.
    pub fn encode(
        &self,
        from: NodeId,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        self.encode_from(None, from, group, request_id, out)
    }

    /// The same, and names the `leader` that the request was forwarded to. Earlier clients ignore
    /// that.
    pub fn encode_from(
        &self,
        leader: Option<NodeId>,
        from: NodeId,
        group: GroupId,
        request_id: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        let message_type = MessageType::ClientResponse;
        let header = ExtendedHeader {
            message_type,
            src: Some(from),
            dst: None,
            term: leader.map_or(0, |leader| leader.0.into()),
            index: request_id,
            accepted: self.is_done(),
            group,
        };
        header.encode(out, |body| {
            put(self, body).map_err(|why| WireError::Body { of: message_type, why })
        })
    }

    /// The leader that the request was forwarded to, if the response names one.
    pub fn forwarded_to(header: &ExtendedHeader) -> Option<NodeId> {
        u32::try_from(header.term).ok().filter(|id| *id != 0).map(NodeId)
    }

    /// Reads the body of an answer; the request id is the header's index.
    pub fn decode(header: &ExtendedHeader, body: &'a [u8]) -> Result<Self, WireError> {
        in_frame(header, || {
            expect_type(header, MessageType::ClientResponse)?;
            let response: Self = get(body)?;
            agree("accepted byte", header.accepted.into(), response.is_done().into())?;
            Ok(response)
        })
    }
}
