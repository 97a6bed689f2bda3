//! The outcome of a client's request: committed, answered, rejected or unknown.

use crate::settings::Limits;
use bytes::Bytes;
use roadstead_spec::{
    Index, NodeId, Term,
    wire::{self, ENTRY_BYTES_MAX, body},
};
use std::collections::BTreeMap;

/// The outcome of a request. [`Response::answer`] converts it into a `Result`, for use with `?`:
/// `group.write(command).await.answer()?`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the request may have failed; match on the response, or call `answer()?`"]
pub enum Response {
    /// The write is durable on a quorum and has been applied on this node.
    Committed {
        /// The index of the write's log entry.
        index: Index,
        /// The term of the write's log entry.
        term: Term,
        /// The state machine's response.
        answer: Bytes,
    },
    /// The query succeeded.
    Answered {
        /// The applied index of the state that was read.
        applied: Index,
        /// The term of that entry. For a linearizable query, this is the leader's term, because a
        /// leader confirms reads only after committing an entry of its own.
        term: Term,
        /// The state machine's response.
        answer: Bytes,
    },
    /// The request had no effect and never will, so it is safe to retry.
    Rejected(Rejection),
    /// The write may have been applied, or may still be applied.
    Unknown {
        /// Why the outcome is unknown.
        why: String,
    },
}

impl Response {
    /// Returns the state machine's response to a write or query, as a `Result`.
    ///
    /// # Errors
    /// [`NoAnswer`] distinguishes a rejection, which is safe to retry, from an unknown outcome.
    pub fn answer(self) -> Result<Bytes, NoAnswer> {
        match self {
            Self::Committed { answer, .. } | Self::Answered { answer, .. } => Ok(answer),
            Self::Rejected(rejection) => Err(rejection.into()),
            Self::Unknown { why } => Err(NoAnswer::Unknown(why)),
        }
    }
}

/// The error of a request that was rejected, or whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// The request had no effect, so it is safe to retry.
    #[error("request rejected: {0}")]
    Rejected(#[from] Rejection),
    /// The write may have been applied, or may still be applied.
    #[error(
        "no result: {0}; do not assume that a write failed: read the data to check before you retry"
    )]
    Unknown(String),
}

/// Why a request was rejected. A rejected request has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// This node is not the group's leader.
    #[error(
        "this node is not the group's leader; {}",
        leader.map_or("no leader is known, try again".into(), |id| format!("send the request to node {id}"))
    )]
    NotLeader {
        /// The leader, if this node knows it.
        leader: Option<NodeId>,
    },
    /// The group is not on this node.
    #[error(
        "the group is not on this node; list the node's groups with `roadstead group list` or \
         `Launcher::groups`; if the node is joining the group, wait until the members have added \
         it (`Group::joined`)"
    )]
    NoSuchGroup,
    /// A queue is full.
    #[error("busy: {0}; try again")]
    Busy(&'static str),
    /// The command is larger than allowed.
    #[error("the command is larger than limits.max_entry_bytes ({limit})")]
    TooLarge {
        /// The limit in bytes.
        limit: u32,
    },
    /// The group has stopped on this node.
    #[error("the group has stopped on this node: {0}")]
    GroupFailed(String),
    /// The node is shutting down.
    #[error("the node is shutting down; use another node")]
    ShuttingDown,
    /// The request is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The request timed out before it was executed.
    #[error(
        "the request timed out and was not applied; the group may have no leader, or its quorum \
         may be unreachable"
    )]
    DeadlineExceeded,
    /// A disk has too little free space to accept writes. Reads still work.
    #[error(
        "no space: the disk of node {node} is almost full; free up space there, then try again \
         (reads still work)"
    )]
    NoSpace {
        /// The node that is low on space.
        node: NodeId,
    },
    /// The query's response exceeds the response size limit.
    #[error(
        "the response of {size} bytes exceeds the size limit of {ENTRY_BYTES_MAX} bytes; \
         narrow the range of the query"
    )]
    AnswerTooLarge {
        /// The size of the response in bytes.
        size: u64,
    },
    /// No quorum is reachable, because peers use the legacy (NuRaft) header, which supports only
    /// group 0.
    #[error("{0}")]
    PeerIsLegacy(String),
    /// A member speaks only NuRaft's header, which cannot carry exactly-once writes.
    #[error(
        "a member speaks only the legacy header, which has no exactly-once writes; set `header = \
         \"auto\"` on all members, or use a plain write"
    )]
    Unnumbered,
}

impl Response {
    /// What can travel: an answer that no frame carries costs its request, and not the connection
    /// with all that others wait for.
    pub fn that_travels(self) -> Self {
        let (Self::Committed { answer, .. } | Self::Answered { answer, .. }) = &self else {
            return self;
        };
        let size = answer.len();
        match (&self, wire::Limits::default().check_entry(size)) {
            (_, Ok(())) => self,
            (Self::Committed { .. }, Err(_)) => Self::Unknown {
                why: format!(
                    "the write is committed, but its response of {size} bytes exceeds the size \
                     limit of {ENTRY_BYTES_MAX} bytes"
                ),
            },
            (_, Err(_)) => Self::Rejected(Rejection::AnswerTooLarge { size: size as u64 }),
        }
    }

    /// As it travels. `addresses` tells clients where the leader lives.
    #[doc(hidden)]
    pub fn as_wire<'a>(
        &'a self,
        addresses: &'a BTreeMap<NodeId, String>,
    ) -> body::ClientResponse<'a> {
        match self {
            Self::Committed { index, term, answer } => {
                body::ClientResponse::Committed { index: *index, term: *term, bytes: answer }
            }
            Self::Answered { applied, answer, .. } => {
                body::ClientResponse::QueryResult { applied: *applied, bytes: answer }
            }
            Self::Rejected(rejection) => {
                body::ClientResponse::Rejected(rejection.as_wire(addresses))
            }
            Self::Unknown { why } => body::ClientResponse::Unknown { why },
        }
    }

    /// Bytes of the state machine's answer; 0 if there is none.
    pub fn answer_bytes(&self) -> usize {
        match self {
            Self::Committed { answer, .. } | Self::Answered { answer, .. } => answer.len(),
            Self::Rejected(_) | Self::Unknown { .. } => 0,
        }
    }

    /// What became of a forwarded write, from a frame; `body` is the frame's, of which the answer
    /// becomes a part without a copy.
    #[doc(hidden)]
    pub fn from_wire(response: body::ClientResponse<'_>, body: &Bytes) -> Self {
        match response {
            body::ClientResponse::Committed { index, term, bytes } => {
                Self::Committed { index, term, answer: body.slice_ref(bytes) }
            }
            body::ClientResponse::QueryResult { .. } => Self::Unknown {
                why: "protocol error: the leader sent a query response to a write".into(),
            },
            body::ClientResponse::Rejected(rejection) => {
                Self::Rejected(Rejection::from_wire(rejection))
            }
            body::ClientResponse::Unknown { why } => Self::Unknown { why: why.into() },
        }
    }
}

impl Rejection {
    /// Larger than this node takes from clients.
    pub fn too_large(limits: &Limits) -> Self {
        Self::TooLarge { limit: limits.max_entry_bytes.try_into().unwrap_or(u32::MAX) }
    }

    /// These peers speak the legacy header: refused by name, with what to do.
    pub fn peer_is_legacy(peers: &[NodeId]) -> Self {
        let names: Vec<String> = peers.iter().map(ToString::to_string).collect();
        let (nodes, speak) = if peers.len() == 1 { ("node", "speaks") } else { ("nodes", "speak") };
        Self::PeerIsLegacy(format!(
            "PeerIsLegacy: {nodes} {} {speak} the legacy header, which carries group 0 only; set \
             `header = \"auto\"` there (docs/operate/deploy.md, Switching headers)",
            names.join(", ")
        ))
    }

    fn as_wire<'a>(&'a self, addresses: &'a BTreeMap<NodeId, String>) -> body::Rejection<'a> {
        match self {
            Self::NotLeader { leader: None } => body::Rejection::NoLeader,
            Self::NotLeader { leader: Some(node) } => {
                let address = addresses.get(node).map_or("", String::as_str);
                body::Rejection::NotLeader {
                    leader: Some(body::LeaderHint { node: *node, address }),
                }
            }
            Self::Unnumbered => body::Rejection::Unnumbered,
            Self::NoSuchGroup => body::Rejection::NoSuchGroup,
            Self::Busy(_) => body::Rejection::Busy,
            Self::TooLarge { limit } => body::Rejection::TooLarge { limit: *limit },
            Self::GroupFailed(reason) => body::Rejection::GroupFailed(reason),
            Self::ShuttingDown => body::Rejection::ShuttingDown,
            Self::Malformed(why) => body::Rejection::Malformed(why),
            Self::DeadlineExceeded => body::Rejection::DeadlineExceeded,
            Self::NoSpace { node } => body::Rejection::NoSpace { node: *node },
            Self::PeerIsLegacy(why) => body::Rejection::PeerIsLegacy(why),
            Self::AnswerTooLarge { size } => body::Rejection::AnswerTooLarge { size: *size },
        }
    }

    fn from_wire(rejection: body::Rejection<'_>) -> Self {
        match rejection {
            body::Rejection::NotLeader { leader } => {
                Self::NotLeader { leader: leader.map(|hint| hint.node) }
            }
            body::Rejection::NoLeader => Self::NotLeader { leader: None },
            body::Rejection::Unnumbered => Self::Unnumbered,
            body::Rejection::NoSuchGroup => Self::NoSuchGroup,
            body::Rejection::Busy => {
                Self::Busy("the peer that handles the request is overloaded or not ready")
            }
            body::Rejection::TooLarge { limit } => Self::TooLarge { limit },
            body::Rejection::GroupFailed(reason) => Self::GroupFailed(reason.into()),
            body::Rejection::ShuttingDown => Self::ShuttingDown,
            body::Rejection::Malformed(why) => Self::Malformed(why.into()),
            body::Rejection::DeadlineExceeded => Self::DeadlineExceeded,
            body::Rejection::NoSpace { node } => Self::NoSpace { node },
            body::Rejection::PeerIsLegacy(why) => Self::PeerIsLegacy(why.into()),
            body::Rejection::AnswerTooLarge { size } => Self::AnswerTooLarge { size },
        }
    }
}
