//! Checks the traces of real nodes against the specification.
//!
//! A node started with `--trace DIR` records its inputs and effects ([`roadstead_spec::trace`]).
//! [`replay()`] merges the records of all nodes and executes them again. Every step must give the
//! recorded effects and state, every invariant must hold, and the runtime must have done what the
//! outbox allowed (DUTY-1 to DUTY-7).
//!
//! Protocol decisions are executed by `spec`. The duties of the runtime are described here,
//! independently of the node: [`checker`] has its own model of disks and of messages in flight.
//!
//! This crate is internal to the `roadstead` command, and may change with any release.

pub mod checker;
pub mod coverage;
pub mod dump;
pub mod files;
pub mod gaps;
pub mod print;
pub mod replay;
pub mod show;
pub mod stream;
pub mod verdict;

pub use replay::{Options, replay};
