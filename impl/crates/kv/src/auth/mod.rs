//! Authentication and role-based access control as in etcd: users, roles and key range permissions.
//!
//! A request names its caller ([`crate::Asker`]). Permission is checked when the request is
//! applied, against the users of that moment, so there is no gap between check and use. While
//! authentication is off, everything is allowed.
//!
//! A user sends a password once and a token from then on. The state machine signs and verifies
//! tokens with a replicated secret, so no member has to store them. A token is valid until its
//! user's password changes, the user is deleted, or the secret is replaced, as each *enable* does.
//! Nodes let it expire before that ([`Tokens`]).

mod expiry;
mod lenient;
mod permits;
mod ranges;
mod restored;

pub use self::expiry::Tokens;
pub(super) use self::lenient::{Rules, prelude};
pub(super) use self::permits::{Auth, PROVENANCE, RECORD};
