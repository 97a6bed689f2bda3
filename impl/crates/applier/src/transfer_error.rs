//! The errors that end one snapshot transfer. Its group goes on.

use crate::ids::TransferId;
use roadstead_spec::EntryId;
use std::time::Duration;

/// Why a view is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Gone {
    /// As asked.
    #[error("the snapshot transfer is closed")]
    Closed,
    /// Never opened here, or the node has restarted since.
    #[error("unknown snapshot transfer; start a new transfer")]
    Unknown,
    /// There are [`super::VIEWS_MAX`] views, and this receiver has one.
    #[error("too many concurrent snapshot transfers; retry when one has finished")]
    TooMany,
    /// Not read for [`super::VIEW_IDLE_MAX`].
    #[error(
        "the snapshot transfer expired because the receiver stopped reading (the transfer began \
         {0:?} ago); start a new transfer"
    )]
    TooOld(Duration),
    /// The disk gave an error, which the log tells. The group goes on with what it can read.
    #[error("the state database cannot be read; check the disk of the sender")]
    Unreadable,
    /// The sequence lies before the ones that can be repeated, or was never reached.
    #[error(
        "snapshot chunk {wanted} is not available (the next chunk is {next}); start a new \
         transfer"
    )]
    OutOfReach {
        /// What was asked for.
        wanted: u64,
        /// The newest that can be.
        next: u64,
    },
}

/// Why a reception is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// As asked.
    #[error("the incoming snapshot was discarded")]
    Aborted,
    /// Never begun here, or the node has restarted since.
    #[error("unknown incoming snapshot; start a new transfer")]
    Unknown,
    /// A complete snapshot waits for its installation.
    #[error(
        "the snapshot of transfer {0} is waiting to be installed; install or abort that snapshot \
         first"
    )]
    Installing(TransferId),
    /// The snapshot is not newer than what is applied.
    #[error(
        "the snapshot ends at index {at}, but index {applied} is already applied; send log \
         entries instead"
    )]
    Stale {
        /// Where the snapshot ends.
        at: EntryId,
        /// Where the group is.
        applied: EntryId,
    },
    /// Earlier data of the group waits to be deleted.
    #[error("the group's previous data is still being deleted; retry the snapshot transfer later")]
    Cleaning,
    /// A chunk with a right checksum that cannot be decoded: the sender has another format.
    #[error(
        "failed to decode snapshot chunk {0}: the sender and the receiver use different snapshot \
         formats"
    )]
    Malformed(u64),
}

/// Why a chunk could not be read.
pub(super) enum ReadError {
    Gone(Gone),
    Engine(String),
    Database(String),
}
