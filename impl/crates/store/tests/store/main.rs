//! The store: what is durable after a crash, what is refused after damage, and the thread that
//! writes.

mod crash;
mod damage;
mod engine;
mod log;
mod open;
mod records;
mod registry;
mod support;
mod thread;
