//! The outcome of a client's request: committed, answered, rejected or unknown.

use crate::settings::Limits;
use bytes::Bytes;
use roadstead_spec::{
    Index, NodeId, Term,
    wire::{self, ENTRY_BYTES_MAX, body},
};
use std::collections::BTreeMap;

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// A write is durable on a quorum and applied here.
    Committed {
        /// Its entry's index.
        index: Index,
        /// Its entry's term.
        term: Term,
        /// The state machine's answer.
        answer: Bytes,
    },
    /// A query's answer.
    Answered {
        /// The state that answered had applied this far.
        applied: Index,
        /// Term of the entry there. Of a linearizable query it is the leader's: it confirms reads
        /// once an entry of its own is committed.
        term: Term,
        /// The state machine's answer.
        answer: Bytes,
    },
    /// Nothing has happened and nothing will: the request may be sent again.
    Rejected(Rejection),
    /// A write may have happened, or may still happen.
    Unknown {
        /// Why it is not known.
        why: String,
    },
}

impl Response {
    /// The state machine's answer to a write or a query.
    ///
    /// # Errors
    /// See [`NoAnswer`]; the difference matters to whoever wants to send a write again.
    pub fn answer(self) -> Result<Bytes, NoAnswer> {
        match self {
            Self::Committed { answer, .. } | Self::Answered { answer, .. } => Ok(answer),
            Self::Rejected(rejection) => Err(rejection.into()),
            Self::Unknown { why } => Err(NoAnswer::Unknown(why)),
        }
    }
}

/// Why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// It may be sent again.
    #[error("nothing has happened: {0}")]
    Rejected(#[from] Rejection),
    /// A write may have happened, or may still happen.
    #[error("a write may have happened: {0}; read the state before you send it again")]
    Unknown(String),
}

/// Why nothing has happened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Another node leads the group.
    #[error(
        "this node does not lead the group; {}",
        leader.map_or("no leader is known, try again".into(), |id| format!("ask node {id}"))
    )]
    NotLeader {
        /// Which, if this node knows.
        leader: Option<NodeId>,
    },
    /// The group is not on this node.
    #[error("the group is not on this node; `roadstead group list` shows what is")]
    NoSuchGroup,
    /// A queue is full.
    #[error("busy: {0}; try again")]
    Busy(&'static str),
    /// The command is larger than allowed.
    #[error("the command is larger than limits.max_entry_bytes ({limit})")]
    TooLarge {
        /// The most bytes that are allowed.
        limit: u32,
    },
    /// The group has stopped on this node.
    #[error("the group has stopped on this node: {0}")]
    GroupFailed(String),
    /// The node is about to end.
    #[error("the node is shutting down; ask another one")]
    ShuttingDown,
    /// The request is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The time was over before anything was done.
    #[error(
        "the deadline has passed; the group may have no leader, or its quorum may be out of reach"
    )]
    DeadlineExceeded,
    /// Too little of a disk is free to take writes in. Reads go on.
    #[error(
        "no space: node {node} keeps the rest of its disk as reserve; free room there, then try \
         again (reads go on)"
    )]
    NoSpace {
        /// The node whose disk it is.
        node: NodeId,
    },
    /// The answer to a query is larger than a frame carries.
    #[error(
        "the answer has {size} bytes, and at most {ENTRY_BYTES_MAX} travel at once; ask for less"
    )]
    AnswerTooLarge {
        /// Its bytes.
        size: u64,
    },
    /// A quorum is out of reach because peers speak the legacy header, which carries group 0 only.
    #[error("{0}")]
    PeerIsLegacy(String),
    /// A member does not know numbered commands.
    #[error("a member runs a release without numbered commands; send the command without a number")]
    Unnumbered,
}

impl Response {
    /// Turns the marker of an omitted answer into the outcome that it stands for.
    #[doc(hidden)]
    pub fn unless_omitted(self) -> Self {
        use crate::answer_limit::omitted_size;
        match &self {
            Self::Answered { answer, .. } if let Some(size) = omitted_size(answer) => {
                Self::Rejected(Rejection::AnswerTooLarge { size })
            }
            Self::Committed { answer, .. } if let Some(size) = omitted_size(answer) => {
                let why = format!(
                    "the write is committed, but there was no memory for its answer of {size} bytes"
                );
                Self::Unknown { why }
            }
            _ => self,
        }
    }

    /// What can travel: an answer that no frame carries costs its request, and not the connection
    /// with all that others wait for.
    #[doc(hidden)]
    pub fn that_travels(self) -> Self {
        let (Self::Committed { answer, .. } | Self::Answered { answer, .. }) = &self else {
            return self;
        };
        let size = answer.len();
        match (&self, wire::Limits::default().check_entry(size)) {
            (_, Ok(())) => self,
            (Self::Committed { .. }, Err(_)) => Self::Unknown {
                why: format!(
                    "the write is committed, but its answer has {size} bytes, and at most \
                     {ENTRY_BYTES_MAX} travel at once"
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
    #[doc(hidden)]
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
            body::ClientResponse::QueryResult { .. } => {
                Self::Unknown { why: "the leader answered a write as if it were a query".into() }
            }
            body::ClientResponse::Rejected(rejection) => {
                Self::Rejected(Rejection::from_wire(rejection))
            }
            body::ClientResponse::Unknown { why } => Self::Unknown { why: why.into() },
        }
    }
}

impl Rejection {
    /// Larger than this node takes from clients.
    #[doc(hidden)]
    pub fn too_large(limits: &Limits) -> Self {
        Self::TooLarge { limit: limits.max_entry_bytes.try_into().unwrap_or(u32::MAX) }
    }

    /// These peers speak the legacy header: refused by name, with what to do.
    #[doc(hidden)]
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
            body::Rejection::Busy => Self::Busy("another node has no room"),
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
