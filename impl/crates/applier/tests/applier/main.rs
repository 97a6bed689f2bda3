//! The host of the state machines: what it promises, through its public interface.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests use the real system"
)]

mod apply;
mod bundles;
mod crash;
mod digest;
mod fair;
mod harness;
mod limits;
mod restore;
mod sessions;
mod snapshot;
mod support;
mod thread;
mod time;
