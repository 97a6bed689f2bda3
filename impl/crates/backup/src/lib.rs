//! Backups of groups of any service (`docs/design/backup.md`).
//!
//! An [`Export`] is one group's data at one moment. [`mod@file`] encodes exports, with a
//! [`Manifest`] of what is missing, into a [`Destination`]. A [`Source`] decodes files of any format.
//! A [`Plan`] cuts it into the pieces of a [restore](roadstead_base::restore), and loads them.
//! Scheduled backups go into an [`archive`], which is a source too.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

pub mod archive;
mod destination;
#[cfg(feature = "etcd")]
mod etcd;
mod export;
pub mod file;
mod load;
mod location;
mod manifest;
mod old_formats;
mod plan;
mod procedure;
mod s3;
mod source;
mod spool;
mod trailer;
mod undo;

pub use destination::Destination;
#[cfg(feature = "etcd")]
pub use etcd::{
    EtcdBootstrap, EtcdInput, EtcdMember, EtcdMembership, SnapshotOwner, write_etcd_snapshot,
};
pub use export::{Export, Scanned, Visit};
pub use load::{Fault, Target, persist};
pub use location::{Entry, Location};
pub use manifest::{CatalogCopy, Manifest};
pub use plan::Plan;
pub use procedure::{Prepared, Restorable, RestoreOptions};
pub use source::{Format, Part, Source, has_keys};
pub use trailer::WithTrailer;
pub use undo::{Undo, undo};

/// Why a file cannot be read or restored. Whoever reports it adds the file's name.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// It is not there, or the disk fails.
    #[error(transparent)]
    Io(std::io::Error),
    /// It begins with something else.
    #[error(
        "unrecognized backup format: expected a file written by `roadstead backup save`, \
         `roadstead kv save` or `etcdctl snapshot save`; if the file is compressed, decompress it \
         first"
    )]
    Foreign,
    /// A later release has written it.
    #[error("the backup has format {0}, but this program reads format {FORMAT}; use the release \
             that wrote it, or a later one", FORMAT = file::FORMAT)]
    Later(u32),
    /// It ends too early.
    #[error("the file is truncated; copy it again, or use another backup")]
    Cut,
    /// It contradicts itself, in this way.
    #[error("the file is damaged: {0}; copy it again, or use another backup")]
    Damaged(String),
    /// It is intact, and cannot be restored so: why, and what to do.
    #[error("{0}")]
    Unfit(String),
    /// One of these errors, in the file or directory of an archive with this name.
    #[error("{0}: {1}")]
    At(String, Box<Self>),
}

impl Error {
    fn at(self, location: &Location) -> Self {
        Self::At(location.to_string(), Box::new(self))
    }

    /// Whether trying again cannot help, because the stored bytes are wrong.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::At(_, error) => error.is_damage(),
            error => matches!(error, Self::Cut | Self::Damaged(_) | Self::Foreign),
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::UnexpectedEof => Self::Cut,
            std::io::ErrorKind::InvalidData => damaged(error.to_string()),
            _ => Self::Io(error),
        }
    }
}

fn damaged(how: impl Into<String>) -> Error {
    Error::Damaged(how.into())
}
