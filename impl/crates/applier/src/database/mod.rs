//! State machines that keep their data in a database of their own: SQLite, RocksDB, files.
//!
//! Implement [`Database`], and give the node a [`DatabaseMachine`] of it wherever it takes a state
//! machine. The node keeps the log, members, exactly-once writes and backups. [`testing`] crashes a
//! database at every step. The guide is `docs/use/database.md`.

mod calls;
pub(crate) mod image;
mod machine;
mod stream;
pub mod testing;
#[cfg(test)]
mod tests;
mod threads;

pub(crate) use calls::{Call, Called};
#[doc(hidden)]
pub use image::Export;
pub(crate) use image::Image;
pub use machine::DatabaseMachine;
#[doc(hidden)]
pub use machine::prepare;
pub(crate) use stream::Stream;
pub(crate) use threads::{Pulse, THREADS, Threads, Watchdog};

use bytes::Bytes;
use roadstead_base::state_machine::Command;
use roadstead_spec::GroupId;
use std::{
    collections::BTreeMap,
    error::Error,
    fmt,
    io::{BufRead, Write},
    time::Duration,
};

/// Stops the group on this node, and no other. Its status shows the text.
pub type DatabaseError = Box<dyn Error + Send + Sync>;

/// What the node stores in the database, so that it changes in one transaction with the data: the
/// last applied entry, and which writes were executed. About 1 MiB at most.
pub type Records = BTreeMap<Bytes, Bytes>;

/// Writes the data of one moment. It runs on a thread of its own while commands are applied, and
/// its writes block while the receiver is slow. It must end when one of them fails.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> Result<(), DatabaseError> + Send>;

/// Whose database it is. Its text, such as `group-7.3`, is meant as the name of a file or folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Place {
    /// The group.
    pub group: GroupId,
    /// Never used twice in one data folder. A member that is added again or repaired gets a new
    /// one, and must begin with an empty database.
    pub copy: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group-{}.{}", self.group, self.copy)
    }
}

/// A deterministic state machine with durable storage of its own.
///
/// Calls come one at a time, on threads that may block. After an error or a panic there is no
/// further call, and the value is dropped.
pub trait Database: Send + 'static {
    /// The first call: opens or creates the database of this place, and returns its records. They
    /// say how far it has applied; a new database has none.
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError>;

    /// Applies commands in order, and pushes one answer for each. They belong to a transaction that
    /// the next [`Database::commit`] ends; several calls may come before that. An invalid command
    /// gets an answer that says so.
    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError>;

    /// Commits what was applied, if anything, together with these changes of the records; `None`
    /// deletes one. It need not sync: a crash may lose the last commits, each as a whole.
    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError>;

    /// Makes all commits durable. The log is compacted only through what was synced.
    fn sync(&mut self) -> Result<(), DatabaseError>;

    /// Answers a read from what is committed; it changes nothing.
    fn query(&self, query: &[u8]) -> Result<Bytes, DatabaseError>;

    /// Captures what is committed, without the records. The group waits for this call, and not for
    /// the snapshot's writing. Several snapshots may be open at once.
    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError>;

    /// Replaces all data by a snapshot's, and all records by these. A crash leaves the old content
    /// or the new one, and the new one is durable when this returns.
    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError>;

    /// The last call if the group was removed from this node: deletes the database.
    fn destroy(&mut self) -> Result<(), DatabaseError>;

    /// Whether equal data gives equal snapshots, byte for byte, on every member. Their hash is then
    /// the digest of the state, which PBFT and `roadstead group digest` need. Default: no.
    fn has_canonical_snapshots(&self) -> bool {
        false
    }

    /// A call that takes longer hangs, and stops the group. For a restore the time begins anew with
    /// each piece that it reads. Default: a minute.
    fn timeout(&self) -> Duration {
        Duration::from_secs(60)
    }
}
