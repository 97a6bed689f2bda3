//! The one TCP port of a node: connections to peers and from clients ([`port`]), their encryption
//! ([`tls`]), and the table of who may send what ([`access`]).

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

pub mod access;
pub mod joining;
pub mod port;
pub mod tls;
