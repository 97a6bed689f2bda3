//! State machines that keep their data in their own database, such as SQLite, RocksDB or files.
//!
//! Implement [`Database`], wrap it in a [`DatabaseMachine`], and pass that wherever the node
//! accepts a state machine. The node handles the log, membership, exactly-once writes and backups.
//! [`testing`] checks crash recovery. The guide is `docs/use/database.md`.

pub mod testing;
#[cfg(test)]
mod tests;

pub use crate::external::{Database, DatabaseError, DatabaseMachine, Place, Records, Snapshot};
