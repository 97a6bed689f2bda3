//! Assembles a node: [`launcher`] starts it on a thread, `front` serves its HTTP connections, and
//! `access` checks each request before a handler sees it. `process` is what `roadstead node` runs.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

#[cfg(feature = "http")]
mod access;
#[cfg(feature = "http")]
mod front;
#[cfg(all(feature = "process", feature = "etcd"))]
mod import;
pub mod launcher;
mod memory;
#[cfg(feature = "process")]
pub mod process;
