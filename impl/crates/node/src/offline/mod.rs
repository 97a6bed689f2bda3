//! Disaster recovery on the data directory of a node that is not running
//! (`docs/operate/disaster-recovery.md`). Everything here blocks.
//!
//! `restore` writes a backup into a new directory, [`Stopped`] reads the groups of an old one, and
//! [`force_new_cluster`] makes its node their only member.

mod check;
mod force;
mod layout;
mod replay;
mod restore;
mod restored;
mod stopped;

pub use check::check;
pub use force::force_new_cluster;

pub use restore::{RestoreOptions, Restored, restore};
pub use stopped::Stopped;

use crate::{Data, GroupError, NodeOptions};
use roadstead_base::settings::ClusterId;
use roadstead_spec::Incarnation;
use roadstead_store::{
    Change, GroupRecord, OpenError, StorageError, Submission, Write, format::read_identity,
};
use std::sync::Arc;

/// Why an offline operation failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The backup, the options and the node's configuration do not fit together.
    #[error("{0}")]
    Refused(String),
    /// A group is invalid, or its state machine failed.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] roadstead_backup::Error),
    /// The data directory cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Writing to it failed.
    #[error("{0}; free some space or check the disk, and run the same command again")]
    Disk(String),
}

impl Error {
    fn disk(error: impl ToString) -> Self {
        Self::Disk(error.to_string())
    }

    fn of_write(error: OpenError) -> Self {
        if let OpenError::Engine(error) = error { Self::disk(error) } else { Self::disk(error) }
    }
}

impl From<StorageError> for Error {
    fn from(error: StorageError) -> Self {
        // Its own advice is for a running node.
        if let StorageError::Engine(error) = error { Self::disk(error) } else { Self::disk(error) }
    }
}

/// Replaces the configured cluster id with the one that a restore has given the data directory.
pub fn use_restored_cluster_id(options: &mut NodeOptions) {
    // Opening the store reports an unreadable identity, and another cluster's.
    if let Data::Folder(dir) = &options.data
        && let Ok(Some(identity)) = read_identity(dir)
        && ClusterId(identity.cluster).is_restored()
        && ClusterId(identity.cluster).matches(ClusterId(options.cluster))
    {
        options.cluster = identity.cluster;
        options.keys.iter_mut().for_each(|keys| Arc::make_mut(keys).cluster = identity.cluster);
    }
}

fn registry_write(change: Change) -> Submission {
    let (local, incarnation) = (change.local(), Incarnation::default());
    Submission { local, incarnation, ticket: 0, write: Write::Registry(change) }
}

fn group_write(record: &GroupRecord, write: Write) -> Submission {
    Submission { local: record.local, incarnation: record.incarnation, ticket: 0, write }
}

#[cfg(test)]
mod tests;
