//! The shared port: frames, links between two nodes, and everything that the listener accepts or
//! refuses.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests use the real system"
)]

mod frames;
mod links;
mod listener;
mod roll_call;
mod sessions;
mod support;
