//! State machines whose data is outside the state database: the [`Database`] trait, the machine
//! that runs one, its snapshots, and the watchdog of its calls. [`crate::database`] exports them.

pub(crate) mod image;
pub(crate) mod machine;
mod stream;
mod watchdog;

pub use image::Export;
pub(crate) use image::Image;
pub use machine::DatabaseMachine;
pub(crate) use stream::Stream;
pub(crate) use watchdog::{Pulse, Watchdog};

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

/// A fatal error from a [`Database`]. It stops the affected group on this node, and appears in the
/// group's status. Other groups keep running.
pub type DatabaseError = Box<dyn Error + Send + Sync>;

/// Metadata that the node stores in your database, in the same transaction as your data: the last
/// applied entry, and which writes were executed. Its size is at most about 1 MiB.
pub type Records = BTreeMap<Bytes, Bytes>;

/// A function that writes a point-in-time snapshot. It runs on its own thread while commands are
/// applied, and its writes block if the receiver is slow. It must return when a write fails.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> Result<(), DatabaseError> + Send>;

/// Identifies the replica that a database belongs to. Its `Display` form, such as `group-7.3`, is
/// suitable as a file or directory name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Place {
    /// The id of the group.
    pub group: GroupId,
    /// The replica's number, which is never reused within a data directory. A member that is added
    /// again or repaired gets a new number, and must start with an empty database.
    pub copy: u32,
}

impl Place {
    /// Creates a `Place`, so that a test can call [`Database::open`] without a node.
    pub const fn new(group: GroupId, copy: u32) -> Self {
        Self { group, copy }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group-{}.{}", self.group, self.copy)
    }
}

/// A deterministic state machine with its own durable storage.
///
/// Methods are called one at a time, and may block. After an error or a panic, the node makes no
/// further calls and drops the value.
pub trait Database: Send + 'static {
    /// Opens or creates the database for `place`, and returns its stored [`Records`], from which
    /// the node reads the applied index. A new database has no records. This is always the first
    /// call.
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError>;

    /// Applies commands in order, and pushes one response per command to `answers`. The changes
    /// belong to a transaction that the next [`Database::commit`] ends; `apply` may be called
    /// several times before that. Report an invalid command in its response, not as an error.
    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError>;

    /// Atomically commits the applied commands, if any, and these changes to the records. A value
    /// of `None` deletes the record. No fsync is required: a crash may lose the most recent
    /// commits, but never part of a commit.
    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError>;

    /// Makes all commits durable. The node compacts the log only up to the last sync.
    fn sync(&mut self) -> Result<(), DatabaseError>;

    /// Runs a read-only query against the committed data.
    fn query(&self, query: &[u8]) -> Result<Bytes, DatabaseError>;

    /// Captures the committed data, excluding the records. The group waits for this call, but not
    /// for the returned function. Several snapshots may be open at once.
    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError>;

    /// Replaces all data with the contents of `snapshot`, and all records with `records`. The
    /// change must be atomic across a crash, and durable when this method returns.
    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError>;

    /// Deletes the database. This is the last call after the group is removed from this node.
    fn destroy(&mut self) -> Result<(), DatabaseError>;

    /// Returns whether equal data produces byte-identical snapshots on every member. If so, the
    /// snapshot's hash is the state digest, which PBFT and `roadstead group digest` require. The
    /// default is `false`.
    fn has_canonical_snapshots(&self) -> bool {
        false
    }

    /// Returns the time limit for each call. A call that exceeds it stops the group on this node.
    /// During a restore, the timer restarts with each chunk read. The default is one minute.
    fn timeout(&self) -> Duration {
        Duration::from_secs(60)
    }
}
