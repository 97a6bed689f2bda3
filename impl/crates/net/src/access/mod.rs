//! One table of what each HTTP route, gRPC method and frame does, for
//! [the access rule](roadstead_spec::access). Anything without
//! a row is refused.
//!
//! `roadstead_server`'s `access` checks requests against it, and [`crate::port::session`] frames.
//! Permissions for keys are checked by the state machine, when it executes a request.

mod page;
mod table;

pub use page::page;
pub use table::{METHODS, ROUTES, Rule, is_for_tenants};
pub(crate) use table::{Senders, senders};

use serde::{Deserialize, Serialize};
use std::fmt;

/// What a user logs in with. It is the query of a frame `login`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    /// The name.
    pub user: String,
    /// In plain text.
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}
