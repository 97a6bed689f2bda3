//! A node's durable storage: groups, terms, votes and logs in one database, the data of state
//! machines in another. All groups share one batch and one sync per *round* (group commit).
//!
//! The write path: the event loop submits ([`submission`]), the storage thread ([`thread`]) gathers
//! all groups' submissions into one batch ([`rounds`](storage::Storage::turn)) with one log item
//! per group ([`item`]), commits and syncs it through [`engine::Engine`], and reports completions;
//! a round with a term or a vote only after the [`witness`] file has recorded it.
//!
//! What a start checks, in this order ([`open`]): the lock and the identity of the folder, the
//! records of the log database (`segments.rs`), the witness against that database, the digest of
//! all terms and votes, and every log item of every group. A folder of an earlier format is
//! migrated on the way (`migrate.rs`).

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod advice;
pub mod check;
pub mod entry;
pub mod format;
mod held;
pub mod item;
pub mod journal;
mod log;
pub mod log_error;
mod log_size;
pub mod memory;
mod meta;
mod migrate;
pub mod offline;
pub mod open;
pub mod overlay;
pub mod pool;
pub mod prefix;
mod progress;
pub mod provision;
mod queue;
pub mod reader;
mod reclaim;
pub mod record;
pub mod recover;
pub mod registry;
pub mod repair;
mod rounds;
pub mod segments;
mod share;
pub mod space;
pub mod state_engine;
pub mod stats;
pub mod storage;
pub mod submission;
pub mod sweep;
#[cfg(test)]
mod test_env;
pub mod thread;
pub mod witness;
pub mod witness_file;

pub use advice::RESET;
pub use entry::{Entry, EntryKind};
pub use format::{Expected, Identity};
pub use log_error::LogError;
pub use log_size::LogSize;
pub use meta::MetaError;
pub use open::{OpenError, Seams, Store};
pub use prefix::Local;
pub use reader::LogReader;
pub use reclaim::{Reclaimed, Reclaimer};
pub use recover::{GroupDamage, Kept, OpenedGroup, Recovered};
pub use registry::{Boots, Change, GroupRecord, Met, NewGroup, Protocol, Registry, RegistryError};
pub use roadstead_env::engine;
pub use storage::{Storage, StorageError};
pub use submission::{Append, Completion, Submission, Write};
pub use thread::{Backlog, Stopped, StorageHandle, StorageThread};
