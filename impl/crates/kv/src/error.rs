//! The errors that refuse a request, and those that stop the group.

use crate::users::AuthError;
use roadstead_base::state_machine::StateMachineError;
use serde::{Deserialize, Serialize};

/// The error of a rejected request, which had no effect. The messages that begin with `etcdserver:`
/// are etcd's own: clients match on them.
///
/// The order of the variants is part of the wire format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum KvError {
    /// A read, hash or compaction at a revision that has been compacted.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// A read, hash or compaction at a revision that does not exist yet.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// An empty key.
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    /// `ignore_value` or `ignore_lease` for a key that does not exist.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// A value together with `ignore_value`.
    #[error("etcdserver: value is provided")]
    ValueProvided,
    /// A lease together with `ignore_lease`.
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    /// The lease does not exist.
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    /// A transaction has too many comparisons, or too many operations in a branch. The default
    /// limit is [`super::TXN_OPS_MAX`].
    #[error("etcdserver: too many operations in txn request")]
    TooManyOps,
    /// A transaction that puts a key twice, or puts and deletes it.
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    /// The request cannot be decoded.
    #[error(
        "roadstead: malformed key-value request (expected format 1, with transactions nested at \
         most 16 deep); use the same version on client and server"
    )]
    Malformed,
    /// The command exceeds the size limit, which defaults to [`super::COMMAND_BYTES_MAX`].
    #[error("etcdserver: request is too large")]
    TooLarge,
    /// A request that writes was sent as a query.
    #[error("roadstead: a read-only query cannot modify keys; send the request as a write")]
    QueryWrites,
    /// The response exceeds [`super::ANSWER_BYTES_MAX`] for a query, or
    /// [`super::COMMAND_ANSWER_BYTES_MAX`] for a command.
    #[error(
        "roadstead: the response is too large; narrow the range, or paginate by setting a limit \
         and continuing after the last key"
    )]
    AnswerTooLarge,
    /// A command that touches more than [`super::COMMAND_KEYS_MAX`] keys, or a query that touches
    /// more than 100 times as many. A read-only transaction may touch 10 times as many.
    #[error("roadstead: the request touches too many keys at once; split it into several ranges")]
    TooManyKeys,
    /// The lease id is 0 or already in use.
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    /// A lease of more than [`super::LEASE_TTL_MAX`] seconds.
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,
    /// An authentication or authorization error.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// An import does not continue from the group's existing data.
    #[error("roadstead: the group already contains other data; restore into a new, empty group")]
    NotEmpty,
    /// [`super::Alarm::NoSpace`] is raised.
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    /// [`super::Alarm::Corrupt`] is raised.
    #[error("etcdserver: corrupt cluster")]
    Corrupt,
    /// The group has reached its limit of active alarms.
    #[error("roadstead: too many alarms are raised; clear them with `etcdctl alarm disarm`")]
    TooManyAlarms,
}

/// Why a request ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// It cannot be carried out; the client is told so.
    #[error(transparent)]
    Refused(#[from] KvError),
    /// The store failed; the group stops.
    #[error(transparent)]
    Broken(#[from] StateMachineError),
}

/// The store's content contradicts itself.
pub(super) fn corrupt(what: std::fmt::Arguments<'_>) -> StateMachineError {
    StateMachineError::Corrupt(format!(
        "the group's key-value data is damaged: {what}; stop the node, remove this group's data \
         with `roadstead repair DATA --group N --yes`, and restart the node to rebuild the \
         replica from the other members"
    ))
}
