//! The errors of etcd's API. Its protocol identifies them by code and message together.

use std::error::Error as _;
use tonic::{Code, Status};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Error {
    /// The request may have taken effect, or may still do so.
    Unknown,
    /// It has had no effect, and another attempt may succeed.
    Unserved,
    Compacted,
    FutureRevision,
    KeyNotFound,
    LeaseNotFound,
    NoSpace,
    Corrupt,
    Denied,
    Unauthenticated,
    LoginFailed,
    SessionExpired,
    NotElected,
    NobodyElected,
    NoTenant,
    /// Suspended or deleted.
    TenantClosed,
    TooManyLeases,
    Other(Code),
}

pub(super) const INVALID: Error = Error::Other(Code::InvalidArgument);
pub(super) const PRECONDITION: Error = Error::Other(Code::FailedPrecondition);

#[rustfmt::skip]
const KNOWN: [(Error, Code, &str); 16] = [
    (Error::Unknown, Code::Unavailable, "request timed out"),
    (Error::Unknown, Code::Unavailable, "server stopped"),
    (Error::Unserved, Code::ResourceExhausted, "too many requests"),
    (Error::Compacted, Code::OutOfRange, "mvcc: required revision has been compacted"),
    (Error::FutureRevision, Code::OutOfRange, "mvcc: required revision is a future revision"),
    (Error::KeyNotFound, Code::InvalidArgument, "key not found"),
    (Error::LeaseNotFound, Code::NotFound, "requested lease not found"),
    (Error::NoSpace, Code::ResourceExhausted, "mvcc: database space exceeded"),
    (Error::Corrupt, Code::DataLoss, "corrupt cluster"),
    (Error::Denied, Code::PermissionDenied, "permission denied"),
    (Error::Unauthenticated, Code::InvalidArgument, "user name is empty"),
    (Error::Unauthenticated, Code::Unauthenticated, "invalid auth token"),
    (Error::LoginFailed, Code::InvalidArgument, "authentication failed, invalid user ID or password"),
    (Error::SessionExpired, Code::Unknown, "mutex: session is expired"),
    (Error::NotElected, Code::Unknown, "election: not leader"),
    (Error::NobodyElected, Code::Unknown, "election: no leader"),
];

/// How the errors of tenants begin. Advice follows.
const OF_TENANTS: [(Error, Code, &str); 5] = [
    (Error::Unserved, Code::ResourceExhausted, "roadstead: the tenant has too many connections"),
    (Error::NoTenant, Code::PermissionDenied, "roadstead: the tenant does not exist"),
    (Error::TenantClosed, Code::FailedPrecondition, "roadstead: the tenant is suspended"),
    (Error::TenantClosed, Code::FailedPrecondition, "roadstead: the tenant has been deleted"),
    (Error::TooManyLeases, Code::ResourceExhausted, "roadstead: the tenant has reached its limit"),
];

impl Error {
    pub(super) fn of(status: &Status) -> Self {
        let (code, message) = (status.code(), status.message().trim_start_matches("etcdserver: "));
        // Locks and elections report errors without their codes.
        let known =
            KNOWN.iter().find(|it| it.2 == message && [it.1, Code::Unknown].contains(&code));
        let of_tenants = || OF_TENANTS.iter().find(|it| it.1 == code && message.starts_with(it.2));
        match (known.or_else(of_tenants), code) {
            (Some((error, ..)), _) => *error,
            // The connection has failed.
            _ if status.source().is_some() => Self::Unknown,
            (_, Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal) => {
                Self::Unknown
            }
            (_, Code::Unavailable) => Self::Unserved,
            _ => Self::Other(code),
        }
    }

    /// Why a watch was canceled. The reason ends with an error's message.
    pub(super) fn of_watch(reason: &str) -> Self {
        KNOWN.iter().find(|it| reason.ends_with(it.2)).map_or(Self::Other(Code::Aborted), |it| it.0)
    }
}
