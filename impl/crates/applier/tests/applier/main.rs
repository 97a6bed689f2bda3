//! The host of the state machines: what it promises, through its public interface.

mod apply;
mod bundles;
mod clock;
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
