//! The permission rules of release 0.2, which a group applies to commands until it has a
//! [`Provenance`], and the commands that end them.
//!
//! Logs hold such commands, so what they do never changes. A new group gets its provenance
//! [before its first user](prelude), and a stored or restored one
//! [as soon as it has a leader](Auth::upgrade).

use super::Auth;
use crate::{
    encoding,
    message::{LeaseRequest, NodeRequest, Request},
    users::{Provenance, Users, UsersVersion},
};
use bytes::Bytes;

/// By which rules a request is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    /// Every user may compact, and renew and list all leases.
    Lenient,
    Strict,
}

impl Rules {
    /// Whether every user may send this request, whatever their roles.
    pub(super) fn exempts(self, request: &Request<&[u8]>) -> bool {
        self == Self::Lenient
            && matches!(
                request,
                Request::Compact(_)
                    | Request::Sweep
                    | Request::Lease(LeaseRequest::Renew { .. } | LeaseRequest::List)
            )
    }
}

impl Auth {
    /// The rules on which all members agree at this place of the log.
    pub(crate) const fn rules_of_commands(&self) -> Rules {
        if self.version().provenance.is_some() { Rules::Strict } else { Rules::Lenient }
    }

    /// Whether there are users, and their commands would be checked leniently or they are a copy.
    pub(crate) fn needs_upgrade(&self) -> bool {
        let version = self.version();
        version.is_copy() || (version.provenance.is_none() && version.revision > 0)
    }

    /// The command that ends this, and leaves the users as they are. Their key then counts as known to
    /// others, as that of a copy is.
    pub(crate) fn upgrade(&self) -> Option<Bytes> {
        let users = self.needs_upgrade().then(|| self.users().unwrap_or_default())?;
        Some(make_strict(self.version(), users))
    }
}

/// What precedes a command that may give a group its first users. It changes no other group.
pub(crate) fn prelude(command: &[u8], _is_first: bool) -> Option<Bytes> {
    // Most commands are not worth decoding.
    if !encoding::may_change_users(command) {
        return None;
    }
    match encoding::decode_request(command).ok()?.1 {
        Request::Import(import) if import.users.is_none() => None,
        _ => Some(make_strict(UsersVersion::default(), Box::default())),
    }
}

fn make_strict(seen: UsersVersion, users: Box<Users>) -> Bytes {
    NodeRequest::ReplaceUsers { seen, provenance: Provenance::own(false), users }.encode()
}
