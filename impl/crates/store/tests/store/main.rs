//! The store: what is durable after a crash, what is refused after damage, and the thread that
//! writes.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests use the real system"
)]

mod crash;
mod damage;
mod engine;
mod failing_disk;
mod fixture;
mod log;
mod migration;
mod offline;
mod old_journal;
mod open;
mod records;
mod registry;
mod support;
mod thread;
