//! The errors of tenants.

use super::Cause;
use roadstead_kv::tenant::Refusal;
use roadstead_spec::{
    GroupId,
    tenant::{Denial, Verdict},
};
use tonic::{Code, Status};

/// What a tenant's group has refused.
///
/// A denial has a code that clients report to their application. They would retry *Unavailable* in
/// silence, log in again after *Unauthenticated*, and take *NotFound* for an expired lease.
pub(crate) fn of_tenant(refusal: Refusal) -> Status {
    let code = match refusal {
        Refusal::Denied(Denial::Suspended | Denial::Deleted) => Code::FailedPrecondition,
        Refusal::Denied(Denial::InvalidName) => Code::InvalidArgument,
        Refusal::Denied(_) => Code::PermissionDenied,
        Refusal::TooManyLeases => Code::ResourceExhausted,
        _ => Code::Unavailable,
    };
    Cause::Tenant(refusal).status(code, format!("roadstead: {refusal}"))
}

pub(crate) fn denied(denial: Denial) -> Status {
    of_tenant(Refusal::Denied(denial))
}

pub(crate) fn of_verdict(verdict: Verdict) -> Result<(), Status> {
    match verdict {
        Verdict::Admit => Ok(()),
        Verdict::Deny(denial) => Err(denied(denial)),
        Verdict::Unavailable => Err(cannot_know()),
    }
}

pub(crate) fn cannot_know() -> Status {
    Status::unavailable(
        "roadstead: this node cannot confirm the tenant or these credentials now; try again, use \
         another endpoint, or ask your operator whether the tenant has been created",
    )
}

/// Whether the client may not use its tenant at all.
pub(crate) fn is_denial(status: &Status) -> bool {
    denial(status).is_some()
}

/// The reason for that.
pub(crate) fn denial(status: &Status) -> Option<Denial> {
    match Cause::of(status) {
        Some(Cause::Tenant(Refusal::Denied(denial))) => Some(denial),
        _ => None,
    }
}

/// A node without a copy of the catalog cannot tell whether a tenant exists.
pub(crate) fn no_catalog() -> Status {
    Status::unavailable(
        "roadstead: this node has not received the list of tenants; try again, or use another endpoint",
    )
}

pub(crate) fn not_for_tenants() -> Status {
    Status::permission_denied(
        "roadstead: this operation is not permitted for tenants; ask your operator",
    )
}

/// A client without a tenant has named a tenant's group.
pub(crate) fn reserved(group: GroupId) -> Status {
    Status::permission_denied(format!(
        "roadstead: group {group} cannot be selected with the roadstead-group header; to access a \
         tenant, connect with its client certificate or its TLS server name (SNI)"
    ))
}

/// Replaces a message that may name groups, nodes, files or operators' commands. Only causes whose
/// messages are known to be harmless keep theirs. The code and the cause stay.
pub(crate) fn redact(status: Status) -> Status {
    let (cause, code) = (Cause::of(&status), status.code());
    let message = match cause {
        Some(
            Cause::Stopped
            | Cause::NoLeader
            | Cause::TimedOut
            | Cause::Overloaded
            | Cause::Service(_)
            | Cause::Tenant(_),
        ) => return status,
        Some(Cause::Restoring) => "the data is being restored from a backup; try again shortly",
        Some(Cause::AnotherHistory) => {
            "the revision history may have changed; read the keys again, and start a new watch \
             from the returned revision"
        }
        Some(Cause::Absent) | None if code == Code::Unavailable => {
            "this node cannot serve the request now; try again, or use another endpoint"
        }
        Some(Cause::Absent | Cause::Malformed) | None => {
            "the request cannot be served; ask your operator"
        }
    };
    tracing::debug!(error = status.message(), "withholding the details of an error from a client");
    let message = format!("roadstead: {message}");
    match cause {
        Some(cause) => cause.status(code, message),
        None => Status::new(code, message),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::*, *};

    #[test]
    fn redacted_errors_name_no_group_or_command_and_keep_their_code() {
        let group = GroupId::new(77).unwrap();
        let others = [
            nowhere(group),
            another_history(group),
            foreign_answer(group),
            rejected(group, &Rejection::GroupFailed("/data/77".into())),
            rejected(group, &Rejection::Malformed("node 77 is too old".into())),
        ];
        let reasons = Reason::ALL.iter().map(|it| of_reason(group, *it));
        for status in reasons.chain(Trouble::ALL.map(|it| of_trouble(group, it))).chain(others) {
            let redacted = redact(status.clone());
            assert!(!redacted.message().contains(['7', '`']), "{redacted}");
            assert_eq!(
                (redacted.code(), Cause::of(&redacted)),
                (status.code(), Cause::of(&status))
            );
        }
        let full = rejected(group, &Rejection::NoSpace { node: roadstead_spec::NodeId(1) });
        for status in [no_leader(), unknown(), stopped(), too_many_requests(), full] {
            assert_eq!(redact(status.clone()).message(), status.message());
        }
    }
}
