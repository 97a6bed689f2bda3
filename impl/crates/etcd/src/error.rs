//! Maps errors to etcd's gRPC codes and messages (`api/v3rpc/rpctypes/error.go`), since clients
//! match on both. Messages for errors that etcd lacks begin with `roadstead:`.
//!
//! Two of them matter for writes. *Unavailable* `etcdserver: no leader`: nothing has happened.
//! *Unavailable* `etcdserver: request timed out`: a write may have happened or may still happen.
//! etcd's own clients retry a write after neither; a caller that retries must know that the write
//! is idempotent.
//!
//! Whatever means "ask another member" is *Unavailable*. Clients take any other code as final.

mod tenant;

pub(super) use self::tenant::{
    cannot_know, denial, denied, is_denial, no_catalog, not_for_tenants, of_tenant, of_verdict,
    redact, reserved,
};

use roadstead_base::{
    outcome::{self, Reason},
    response::{Rejection, Response},
};
use roadstead_kv::{AuthError, KvError, tenant::Refusal};
use roadstead_node::GroupError;
use roadstead_shard::{NotChanged, NotPassedOn, Trouble};
use roadstead_spec::GroupId;
use std::{error::Error, sync::Arc};
use tonic::{Code, Status};

/// What etcd adds to `--max-request-bytes` for the protocol. A request that only fits with it is
/// refused in etcd's own words.
pub(super) const GRPC_OVERHEAD_BYTES: usize = 512 << 10;
/// The default limit on a request's message, and the size at which watch responses are split.
pub(super) const MESSAGE_BYTES_MAX: usize = roadstead_kv::COMMAND_BYTES_MAX + GRPC_OVERHEAD_BYTES;

pub(super) const NO_LEADER: &str = "etcdserver: no leader";
const TIMEOUT: &str = "etcdserver: request timed out";
pub(super) const REQUEST_TOO_LARGE: &str = "etcdserver: request is too large";
const TOO_MANY_REQUESTS: &str = "etcdserver: too many requests";
const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const STOPPED: &str = "etcdserver: server stopped";
const NOT_LEADER: &str = "etcdserver: not leader";
const BAD_TRANSFEREE: &str = "etcdserver: bad leader transferee";
const TRANSFER_TIMEOUT: &str = "etcdserver: request timed out, leader transfer took too long";
/// Ends each message about a group that is not on this node.
const ABSENT: &str = "`roadstead group list` shows what is where";
const KEY_NOT_FOUND: &str = "etcdserver: key not found";

/// Why a call failed, where the gRPC code is ambiguous. It is the source of the [`Status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{self:?}")]
pub(super) enum Cause {
    Absent,
    Stopped,
    NoLeader,
    TimedOut,
    Overloaded,
    Restoring,
    AnotherHistory,
    Malformed,
    Service(KvError),
    Tenant(Refusal),
}

impl Cause {
    pub(super) fn of(status: &Status) -> Option<Self> {
        status.source()?.downcast_ref().copied()
    }

    fn status(self, code: Code, message: impl Into<String>) -> Status {
        let mut status = Status::new(code, message);
        status.set_source(Arc::new(self));
        status
    }
}

/// What the service refused.
pub(super) fn of_service(error: KvError) -> Status {
    let code = match error {
        KvError::Compacted | KvError::FutureRevision => Code::OutOfRange,
        KvError::LeaseNotFound => Code::NotFound,
        KvError::LeaseExists => Code::FailedPrecondition,
        KvError::LeaseTtlTooLarge => Code::OutOfRange,
        KvError::EmptyKey
        | KvError::KeyNotFound
        | KvError::ValueProvided
        | KvError::LeaseProvided
        | KvError::TooManyOps
        | KvError::DuplicateKey
        | KvError::TooLarge
        | KvError::Malformed => Code::InvalidArgument,
        KvError::AnswerTooLarge
        | KvError::TooManyKeys
        | KvError::NoSpace
        | KvError::TooManyAlarms => Code::ResourceExhausted,
        KvError::Corrupt => Code::DataLoss,
        KvError::QueryWrites => Code::Internal,
        KvError::NotEmpty => Code::FailedPrecondition,
        KvError::Auth(error) => return of_users(error),
    };
    Cause::Service(error).status(code, error.to_string())
}

/// What users may not do, or what cannot be done with them.
pub(super) fn of_users(error: AuthError) -> Status {
    let code = match error {
        AuthError::NoUserName
        | AuthError::NoRoleName
        | AuthError::Failed
        | AuthError::InvalidManagement => Code::InvalidArgument,
        AuthError::Denied | AuthError::NodesOnly => Code::PermissionDenied,
        AuthError::InvalidToken => Code::Unauthenticated,
        AuthError::TooMany => Code::ResourceExhausted,
        AuthError::NoPassword => Code::Unknown,
        AuthError::NoRootUser
        | AuthError::NoRootRole
        | AuthError::UserExists
        | AuthError::UserNotFound
        | AuthError::RoleExists
        | AuthError::RoleNotFound
        | AuthError::RoleNotGranted
        | AuthError::PermissionNotGranted
        | AuthError::NotEnabled => Code::FailedPrecondition,
    };
    Status::new(code, error.to_string())
}

/// What the group did not do, or may have done.
pub(super) fn of_group(group: GroupId, response: &Response) -> Status {
    match response {
        Response::Rejected(rejection) => rejected(group, rejection),
        Response::Unknown { .. } => unknown(),
        // Neither comes without an answer; whoever asked has taken it.
        Response::Committed { .. } | Response::Answered { .. } => foreign_answer(group),
    }
}

/// Why a replica does not serve.
pub(super) fn of_reason(group: GroupId, reason: Reason) -> Status {
    let why = outcome::message(reason);
    match reason {
        Reason::FollowsNuRaft => rejected(group, &outcome::public_rejection(reason)),
        Reason::Restoring => {
            Cause::Restoring.status(Code::Unavailable, format!("roadstead: group {group}: {why}"))
        }
        _ => Status::unavailable(format!("roadstead: group {group}: {why}; try another member")),
    }
}

fn rejected(group: GroupId, rejection: &Rejection) -> Status {
    match rejection {
        Rejection::NotLeader { .. } => no_leader(),
        Rejection::DeadlineExceeded => unknown(),
        Rejection::ShuttingDown => stopped(),
        Rejection::Busy(_) => too_many_requests(),
        Rejection::NoSpace { .. } => {
            Cause::Service(KvError::NoSpace).status(Code::ResourceExhausted, NO_SPACE)
        }
        Rejection::TooLarge { .. } => of_service(KvError::TooLarge),
        Rejection::NoSuchGroup => Cause::Absent.status(
            Code::Unavailable,
            format!(
                "roadstead: group {group} is not on this node; send the request to one of its \
                 members; {ABSENT}"
            ),
        ),
        Rejection::GroupFailed(reason) => Status::unavailable(format!(
            "roadstead: group {group} has stopped on this node ({reason}); try another member"
        )),
        Rejection::PeerIsLegacy(why) => {
            Status::unavailable(format!("roadstead: group {group}: {why}"))
        }
        // Answers within the process travel in no frame.
        Rejection::AnswerTooLarge { .. } => Cause::Service(KvError::AnswerTooLarge)
            .status(Code::ResourceExhausted, format!("roadstead: {rejection}")),
        // This node has encoded the request, so a member runs another release.
        Rejection::Malformed(_) | Rejection::Unnumbered => Cause::Malformed
            .status(Code::FailedPrecondition, format!("roadstead: group {group}: {rejection}")),
    }
}

/// A group that was looked for on the peers, too.
pub(super) fn nowhere(group: GroupId) -> Status {
    Cause::Absent.status(
        Code::Unavailable,
        format!(
            "roadstead: group {group} is neither on this node nor on a reachable peer; {ABSENT}"
        ),
    )
}

pub(super) fn rejected_by_peers() -> Status {
    Status::unavailable(
        "roadstead: this node was removed from the cluster, or has not been added yet; use another \
         endpoint",
    )
}

/// Whether a request has failed because its group is not there.
pub(super) fn is_absent(status: &Status) -> bool {
    Cause::of(status) == Some(Cause::Absent)
}

/// Whether a request has failed because the node ends.
pub(super) fn has_stopped(status: &Status) -> bool {
    Cause::of(status) == Some(Cause::Stopped)
}

/// Whether the same request may succeed here in a moment.
pub(super) fn is_transient(status: &Status) -> bool {
    matches!(Cause::of(status), Some(Cause::NoLeader | Cause::TimedOut | Cause::Overloaded))
}

/// Nothing has happened.
pub(super) fn no_leader() -> Status {
    Cause::NoLeader.status(Code::Unavailable, NO_LEADER)
}

/// This member does not keep up with its group.
pub(super) fn of_trouble(group: GroupId, trouble: Trouble) -> Status {
    let message = format!("roadstead: {}", roadstead_node::explain_trouble(group, trouble));
    match trouble {
        Trouble::Restoring => Cause::Restoring.status(Code::Unavailable, message),
        _ => Status::unavailable(message),
    }
}

/// Clients give up a watch that ends so, and do not resume it.
pub(super) fn another_history(group: GroupId) -> Status {
    let message = format!(
        "roadstead: the revision history of group {group} may have been replaced on this node; \
         read the keys again, and start a new watch from the returned revision"
    );
    Cause::AnotherHistory.status(Code::Aborted, message)
}

/// Why another member does not lead. Source: etcd's `MoveLeader` in `v3rpc/maintenance.go` and
/// `server.go`.
pub(super) fn of_transfer(group: GroupId, error: &GroupError) -> Status {
    match error {
        GroupError::NotPassedOn { why, .. } => match why {
            NotPassedOn::NotLeader { .. } => Status::failed_precondition(NOT_LEADER),
            NotPassedOn::NoMember(_) => Status::failed_precondition(BAD_TRANSFEREE),
            NotPassedOn::GivenUp(_) => Status::unknown(TRANSFER_TIMEOUT),
            NotPassedOn::TakeTurns => Status::unimplemented(format!("roadstead: {error}")),
            // etcd would try until the client gives up.
            NotPassedOn::Away(_)
            | NotPassedOn::TooOld(_)
            | NotPassedOn::Stops(_)
            | NotPassedOn::TooEarly => Status::unavailable(format!("roadstead: {error}")),
        },
        GroupError::NoSuchGroup(_) => rejected(group, &Rejection::NoSuchGroup),
        _ => stopped(),
    }
}

/// Why the members stay as they are.
pub(super) fn of_change(error: &GroupError) -> Status {
    match error {
        GroupError::NotChanged { why: NotChanged::Unknown, .. } => unknown(),
        GroupError::NotChanged { why: NotChanged::NoLeader, .. } => no_leader(),
        GroupError::NotChanged { why: NotChanged::NotHere, .. }
        | GroupError::NoSuchGroup(_)
        | GroupError::ShuttingDown => Status::unavailable(format!("roadstead: {error}")),
        _ => Status::failed_precondition(format!("roadstead: {error}")),
    }
}

/// Something is full; nothing has happened.
pub(super) fn too_many_requests() -> Status {
    Cause::Overloaded.status(Code::ResourceExhausted, TOO_MANY_REQUESTS)
}

/// The answer to a call for which there is no memory.
pub(super) fn exceeded(_: roadstead_base::flow::Exceeded) -> Status {
    too_many_requests()
}

/// A write may have happened.
pub(super) fn unknown() -> Status {
    Cause::TimedOut.status(Code::Unavailable, TIMEOUT)
}

/// The node ends.
pub(super) fn stopped() -> Status {
    Cause::Stopped.status(Code::Unavailable, STOPPED)
}

/// The group's state machine is not the key-value service.
pub(super) fn foreign_answer(group: GroupId) -> Status {
    Status::failed_precondition(format!(
        "roadstead: group {group} is not a key-value store: its service is not \"kv\""
    ))
}

/// The request names no group, and none is the default.
pub(super) fn no_default_group() -> Status {
    Status::failed_precondition(
        "roadstead: this node has no default group; set default_group under [etcd] in its \
         configuration, or select a group with the gRPC metadata key roadstead-group",
    )
}

/// An operation of a transaction that is none. Source: etcd's `checkRequestOp`.
pub(super) fn empty_operation() -> Status {
    Status::invalid_argument(KEY_NOT_FOUND)
}

/// The system has no random bytes.
pub(super) fn no_randomness(why: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("roadstead: failed to generate random bytes: {why}"))
}

/// A permission that is to be granted is missing.
pub(super) fn no_permission() -> Status {
    Status::invalid_argument("etcdserver: permission not given")
}

/// An enumeration has no such value.
pub(super) fn unknown_value(what: &str, value: i32) -> Status {
    Status::invalid_argument(format!("roadstead: invalid {what}: {value}"))
}

/// The method is not served, whether etcd has it or not.
pub(super) fn not_served(path: &str) -> Status {
    Status::unimplemented(format!("roadstead does not implement {}", path.trim_start_matches('/')))
}

/// A message that is larger than the service takes, in the words of gRPC's Go implementation, which
/// is etcd's.
pub(super) fn message_too_large(found: usize, bytes_max: usize) -> Status {
    Status::resource_exhausted(format!(
        "grpc: received message larger than max ({found} vs. {bytes_max})"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::NodeId;

    /// Goal: every way to fail has etcd's code and text. Source: etcd's `rpctypes/error.go`.
    #[test]
    fn failures_have_etcds_codes_and_texts() {
        use Code::{
            FailedPrecondition, InvalidArgument, NotFound, OutOfRange, ResourceExhausted,
            Unavailable,
        };
        let group = GroupId::DEFAULT;
        let rejected = |rejection| of_group(group, &Response::Rejected(rejection));
        let cases = [
            (
                of_service(KvError::Compacted),
                OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
            ),
            (
                of_service(KvError::FutureRevision),
                OutOfRange,
                "etcdserver: mvcc: required revision is a future revision",
            ),
            (of_service(KvError::EmptyKey), InvalidArgument, "etcdserver: key is not provided"),
            (of_service(KvError::KeyNotFound), InvalidArgument, "etcdserver: key not found"),
            (of_service(KvError::ValueProvided), InvalidArgument, "etcdserver: value is provided"),
            (of_service(KvError::LeaseProvided), InvalidArgument, "etcdserver: lease is provided"),
            (of_service(KvError::LeaseNotFound), NotFound, "etcdserver: requested lease not found"),
            (
                of_service(KvError::TooManyOps),
                InvalidArgument,
                "etcdserver: too many operations in txn request",
            ),
            (
                of_service(KvError::DuplicateKey),
                InvalidArgument,
                "etcdserver: duplicate key given in txn request",
            ),
            (of_service(KvError::TooLarge), InvalidArgument, "etcdserver: request is too large"),
            (
                of_service(KvError::AnswerTooLarge),
                ResourceExhausted,
                "roadstead: the response is too large; narrow the range, or paginate by setting a \
                 limit and continuing after the last key",
            ),
            (
                of_service(KvError::TooManyKeys),
                ResourceExhausted,
                "roadstead: the request touches too many keys at once; split it into several \
                 ranges",
            ),
            (
                rejected(Rejection::TooLarge { limit: 7 }),
                InvalidArgument,
                "etcdserver: request is too large",
            ),
            (rejected(Rejection::NotLeader { leader: None }), Unavailable, "etcdserver: no leader"),
            (rejected(Rejection::DeadlineExceeded), Unavailable, "etcdserver: request timed out"),
            (
                of_group(group, &Response::Unknown { why: "lost".into() }),
                Unavailable,
                "etcdserver: request timed out",
            ),
            (rejected(Rejection::ShuttingDown), Unavailable, "etcdserver: server stopped"),
            (rejected(Rejection::Busy("full")), ResourceExhausted, "etcdserver: too many requests"),
            (
                rejected(Rejection::NoSpace { node: NodeId(2) }),
                ResourceExhausted,
                "etcdserver: mvcc: database space exceeded",
            ),
            (
                rejected(Rejection::Malformed("why".into())),
                FailedPrecondition,
                "roadstead: group 0: why",
            ),
            (
                foreign_answer(group),
                FailedPrecondition,
                "roadstead: group 0 is not a key-value store: its service is not \"kv\"",
            ),
        ];
        for (status, code, text) in cases {
            assert_eq!((status.code(), status.message()), (code, text));
        }
    }

    #[test]
    fn what_another_member_may_serve_is_unavailable() {
        for &reason in Reason::ALL {
            let status = of_reason(GroupId::DEFAULT, reason);
            assert_eq!(
                (status.code(), is_absent(&status)),
                (Code::Unavailable, false),
                "{reason:?}"
            );
        }
        for rejection in [
            Rejection::NoSuchGroup,
            Rejection::ShuttingDown,
            Rejection::GroupFailed("why".into()),
            Rejection::PeerIsLegacy(ABSENT.into()),
        ] {
            let status = rejected(GroupId::DEFAULT, &rejection);
            assert_eq!(status.code(), Code::Unavailable, "{rejection}");
            assert_eq!(is_absent(&status), rejection == Rejection::NoSuchGroup);
        }
    }
}
