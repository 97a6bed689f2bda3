//! Types that the crates of a node share: what a state machine implements, what a request is
//! answered with, settings, keys, flow control.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

pub mod answer;
pub mod call;
pub mod close;
pub mod epochs;
pub mod flow;
pub mod frame;
pub mod genesis;
pub mod group_log;
pub mod histogram;
pub mod input;
pub mod keys;
pub mod memory;
mod merkle;
pub mod nuraft;
pub mod outcome;
pub mod response;
pub mod restore;
pub mod sessions;
pub mod settings;
pub mod sha256;
pub mod signing;
pub mod state_machine;
pub mod sync;
pub mod tenant_names;
pub mod watermarks;
