//! The outcomes of requests. A write is committed, rejected or unknown, and the difference matters:
//! a rejected write is safe to retry, an unknown one may have happened.

use bytes::Bytes;
use roadstead_spec::{GroupId, Index, NodeId, Term, wire::negotiation::Refusal};
use thiserror::Error;

/// The outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "this `Outcome` may be `Rejected` or `Unknown`, which should be handled"]
pub enum Outcome {
    /// The write was committed on a quorum of disks and applied.
    Committed {
        /// The index of the log entry.
        index: Index,
        /// The term of the log entry.
        term: Term,
        /// The state machine's response.
        answer: Bytes,
    },
    /// The write was not applied and never will be, so it is safe to retry.
    Rejected {
        /// The reason for the rejection.
        reason: Rejected,
    },
    /// The write may have been applied, or may still be applied, at most once. Sending the command
    /// as a new write may apply it twice, but a [`super::Ticket`] is safe to resend. For writes
    /// with a sequence number this is rare: no quorum responded before the timeout.
    Unknown {
        /// The reason why the outcome of a write is unknown.
        why: Unknown,
    },
}

/// The response to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The applied index of the replica that served the query.
    pub applied: Index,
    /// The state machine's response. It shares a buffer with other responses received at the same
    /// time, so copy small values that you keep for long.
    pub bytes: Bytes,
}

/// The reason why a request was rejected without any effect.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Rejected {
    /// The request timed out while no attempt was in flight.
    #[error("group {group}: the request timed out and was not applied; last attempt: {last}")]
    TimedOut {
        /// The target group.
        group: GroupId,
        /// A description of the last attempt's failure.
        last: String,
    },
    /// None of the contacted nodes hosts the group.
    #[error(
        "group {group} was not found on any contacted node; check the group id and the endpoints, \
         search the other nodes with `roadstead group members {group}`, or create the group with \
         `roadstead group add {group} --replicas COUNT` (`Launcher::add_group` in the library)"
    )]
    NoSuchGroup {
        /// The target group.
        group: GroupId,
    },
    /// The request is larger than allowed.
    #[error(
        "group {group}: the request exceeds the size limit of {limit} bytes; split it, or raise \
         `limits.max_entry_bytes` on all nodes (at most 64 MiB)"
    )]
    TooLarge {
        /// The target group.
        group: GroupId,
        /// The size limit in bytes.
        limit: u32,
    },
    /// The response exceeds the maximum frame size.
    #[error(
        "group {group}: the response of {size} bytes exceeds the response size limit; narrow the \
         range, or otherwise request less data"
    )]
    AnswerTooLarge {
        /// The target group.
        group: GroupId,
        /// The size of the response in bytes.
        size: u64,
    },
    /// The node rejected the request as invalid, or its caller as not admitted.
    #[error("group {group}: the node rejected the request: {why}")]
    Malformed {
        /// The target group.
        group: GroupId,
        /// The node's error message.
        why: String,
    },
    /// The request timed out on the node before it was proposed.
    #[error(
        "group {group}: the request timed out in the node's queue and was not applied; the \
         cluster is overloaded or has no quorum"
    )]
    DeadlineExceeded {
        /// The target group.
        group: GroupId,
    },
    /// A node has too little free disk space to accept writes. The client does not retry, because
    /// space is unlikely to be freed before the timeout.
    #[error(
        "group {group}: no space: node {node} is low on disk space and rejects writes (reads \
         still work); free disk space on that node, then retry"
    )]
    NoSpace {
        /// The target group.
        group: GroupId,
        /// The node that is low on disk space.
        node: NodeId,
    },
    /// The contacted nodes or their peers use the legacy header (protocol version 0), which
    /// supports only writes to group 0.
    #[error("group {group}: {why}")]
    PeerIsLegacy {
        /// The target group.
        group: GroupId,
        /// A message that names the nodes and the remedy.
        why: String,
    },
    /// No endpoints are configured.
    #[error(
        "the client has no endpoints; set `ClientOptions::endpoints` to the HOST:PORT of at least \
         one node"
    )]
    NoEndpoints,
}

/// The error of [`Outcome::answer`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WriteFailure {
    /// The write had no effect, so it is safe to retry.
    #[error(transparent)]
    Rejected(Rejected),
    /// The write may have been applied, or may still be applied.
    #[error(transparent)]
    Unknown(Unknown),
}

impl Outcome {
    /// Returns the state machine's response as a `Result`, for use with `?`.
    ///
    /// # Errors
    /// Fails if the write was rejected, or its outcome is unknown.
    pub fn answer(self) -> Result<Bytes, WriteFailure> {
        match self {
            Self::Committed { answer, .. } => Ok(answer),
            Self::Rejected { reason } => Err(WriteFailure::Rejected(reason)),
            Self::Unknown { why } => Err(WriteFailure::Unknown(why)),
        }
    }
}

impl Rejected {
    pub(super) fn unnumbered(group: GroupId) -> Self {
        Self::Malformed { group, why: "the group does not support exactly-once writes".to_owned() }
    }
}

/// The reason why the outcome of a write is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Unknown {
    /// The node reported that the outcome is unknown.
    #[error(
        "the node returned no result: {0}; do not assume that a write failed: read the data to \
         check before you retry"
    )]
    Node(String),
    /// The connection was lost while the request was in flight.
    #[error(
        "the connection was lost during a request ({0}); if that was a write, it may have been \
         applied, so read the data to check before you retry"
    )]
    ConnectionLost(String),
    /// No response arrived before the timeout.
    #[error(
        "timed out waiting for a response; the write may still be applied, so read the data to \
         check before you retry"
    )]
    TimedOut,
    /// The response was malformed.
    #[error(
        "the node's response is malformed ({0}); check whether the write was applied before you \
         retry, and that the client and the node run the same release"
    )]
    Malformed(String),
    /// The write was applied at this log index, but its response was lost.
    #[error(
        "the write was applied (log entry {0}), but its response was lost and was too large to be \
         cached for retries; do not retry the write"
    )]
    AnswerLost(Index),
    /// Too few members have signed the same response.
    #[error(
        "cannot verify the result: too few members signed the same response ({0}); a write may \
         have been applied"
    )]
    Unverified(String),
}

/// Why there is no connection to a node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum NoLink {
    #[error("cannot connect to {address}: {why}")]
    Connect { address: String, why: String },
    #[error("the handshake with {address} failed: {refusal}")]
    Refused { address: String, refusal: Refusal },
}
