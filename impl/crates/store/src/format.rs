//! The data folder: its layout, its identity file, and the lock that admits only one process.
//!
//! ```text
//! DIR/LOCK       locked (flock) while a process uses the folder; holds its process id
//! DIR/identity   format version, cluster, node, store id; written last, so its presence says
//!                that the folder is complete
//! DIR/log/       log database: segment files with the registry, terms and votes, logs
//! DIR/state/     state database: data of state machines
//! DIR/witness    see [`super::witness`]
//! DIR/dumps/     the last trace records before a failure, see `roadstead_shard::trace`;
//!                nothing depends on them
//! ```

use super::{advice::REPLACE, record::checksum};
use roadstead_env::{
    Instant,
    fs::{self, File, Mode},
    worker,
};
use roadstead_spec::NodeId;
use serde::{Deserialize, Serialize};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

/// Format of the data folder that this program writes. It opens all earlier ones, see
/// `store::migrate`.
pub const FORMAT: u32 = 5;

/// Whose folder it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Format version of everything in the folder.
    pub format: u32,
    /// The cluster.
    pub cluster: u128,
    /// The node.
    pub node: NodeId,
    /// Minted with the folder; peers remember it and refuse another, so a wiped disk under an old
    /// node id never votes.
    pub store: u128,
}

/// Whom the configuration expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The cluster.
    pub cluster: u128,
    /// The node.
    pub node: NodeId,
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The file system failed.
    #[error("{what} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Another process holds the directory's lock.
    #[error(
        "data directory {} is in use by process {holder}; stop that process, or give this node \
         its own directory",
        dir.display()
    )]
    InUse {
        /// The data directory.
        dir: PathBuf,
        /// The process id in the lock file.
        holder: String,
    },
    /// The directory belongs to another node.
    #[error(
        "data directory {} belongs to node {found}, but the configuration says node {expected}; \
         set `data` to this node's own directory, or correct the node id",
        dir.display()
    )]
    OtherNode {
        /// The data directory.
        dir: PathBuf,
        /// The id stored in the directory.
        found: NodeId,
        /// The configured id.
        expected: NodeId,
    },
    /// The directory belongs to another cluster.
    #[error(
        "data directory {} belongs to cluster {found:032x}, but the configuration says cluster \
         {expected:032x}; correct `cluster`, or set `data` to a directory of this cluster (an \
         empty one, if this node has never joined it)",
        dir.display()
    )]
    OtherCluster {
        /// The data directory.
        dir: PathBuf,
        /// The id stored in the directory.
        found: u128,
        /// The configured id.
        expected: u128,
    },
    /// The directory was written by a later release, in an unsupported format.
    #[error(
        "data directory {} has format {found}, but this program reads formats up to {FORMAT}; use \
         the Roadstead release that wrote the directory, or a later one",
        dir.display()
    )]
    OtherFormat {
        /// The data directory.
        dir: PathBuf,
        /// The directory's format version.
        found: u32,
    },
    /// The identity file is corrupt.
    #[error(
        "{} is damaged or was edited; restore the original file. Otherwise, {REPLACE}. To find ID \
         without the `identity` file, start the node once with an empty directory: its peers \
         reject it, and log the store id that they expect",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
    },
    /// The directory contains data but no identity file.
    #[error(
        "data directory {} contains data but no file `identity`; restore that file. Otherwise, \
         {REPLACE}. To find ID without the `identity` file, start the node once with an empty \
         directory: its peers reject it, and log the store id that they expect",
        dir.display()
    )]
    Missing {
        /// The data directory.
        dir: PathBuf,
    },
}

impl FormatError {
    pub(crate) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { what, path: path.to_owned(), source }
    }
}

/// The lock of a folder, held until dropped; the system releases it when the process dies, however
/// it dies.
#[derive(Debug)]
pub struct FolderLock {
    _file: File,
}

impl FolderLock {
    /// Like [`Self::take`], but first creates the directory if it is missing.
    pub(crate) fn create(dir: &Path) -> Result<Self, FormatError> {
        fs::create_private_dir(dir).map_err(FormatError::io("create", dir))?;
        Self::take(dir)
    }

    /// Takes the lock, or says who has it.
    pub fn take(dir: &Path) -> Result<Self, FormatError> {
        let path = dir.join("LOCK");
        let mut file = fs::open(&path, Mode::Create).map_err(FormatError::io("open", &path))?;
        match flock_with_retries(&file) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let holder = fs::read_to_string(&path).unwrap_or_default();
                return Err(FormatError::InUse {
                    dir: dir.to_owned(),
                    holder: holder.trim().to_owned(),
                });
            }
            Err(error) => return Err(FormatError::io("lock", &path)(error)),
        }
        let id = format!("{}\n", std::process::id());
        file.set_len(0)
            .and_then(|()| file.write_all(id.as_bytes()))
            .map_err(FormatError::io("write", &path))?;
        Ok(Self { _file: file })
    }
}

/// How long a lock that seems to be taken is asked for again.
const LOCK_TIMEOUT: Duration = Duration::from_millis(500);
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// A lock lives as long as any copy of its file does: a child that was forked and has not yet
/// executed its program, or a process that is just ending, holds it for a moment longer than its
/// owner.
fn flock_with_retries(file: &File) -> io::Result<()> {
    let begun = Instant::now();
    loop {
        match file.try_lock() {
            Err(error)
                if error.kind() == io::ErrorKind::WouldBlock && begun.elapsed() < LOCK_TIMEOUT =>
            {
                worker::sleep(LOCK_PAUSE)
            }
            result => return result,
        }
    }
}

/// The identity file's shape; numbers of 128 bits as hexadecimal text.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct IdentityFile {
    format: u32,
    cluster: String,
    node: u32,
    store: String,
    check: String,
}

/// What the identity files of all formats have in common, later ones included.
#[derive(Deserialize)]
struct AnyIdentityFile {
    format: u32,
}

impl IdentityFile {
    fn new(identity: &Identity) -> Self {
        let Identity { format, cluster, node, store } = identity;
        let (cluster, store) = (format!("{cluster:032x}"), format!("{store:032x}"));
        let check = checksum(b"identity", format!("{format} {cluster} {node} {store}").as_bytes());
        Self { format: *format, cluster, node: node.0, store, check: format!("{check:08x}") }
    }

    fn identity(&self) -> Option<Identity> {
        let number = |text: &str| u128::from_str_radix(text, 16).ok();
        let (cluster, store) = (number(&self.cluster)?, number(&self.store)?);
        let identity = Identity { format: self.format, cluster, node: NodeId(self.node), store };
        (Self::new(&identity).check == self.check).then_some(identity)
    }
}

const IDENTITY: &str = "identity";

/// Path of the identity file.
pub(crate) fn identity_path(dir: &Path) -> PathBuf {
    dir.join(IDENTITY)
}

/// Reads the identity file; `None` if there is none. A later format is refused.
pub fn read_identity(dir: &Path) -> Result<Option<Identity>, FormatError> {
    let path = identity_path(dir);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(FormatError::Damaged { path });
        }
        Err(error) => return Err(FormatError::io("read", &path)(error)),
    };
    let (format, identity) = match toml::from_str::<IdentityFile>(&text) {
        Ok(file) => (file.identity().map(|it| it.format), file.identity()),
        Err(_) => (toml::from_str(&text).ok().map(|it: AnyIdentityFile| it.format), None),
    };
    match format {
        Some(found) if found > FORMAT => {
            Err(FormatError::OtherFormat { dir: dir.to_owned(), found })
        }
        _ => identity.map(Some).ok_or(FormatError::Damaged { path }),
    }
}

/// Like [`read_identity`], for a directory that must have one.
pub(crate) fn require_identity(dir: &Path) -> Result<Identity, FormatError> {
    read_identity(dir)?.ok_or_else(|| FormatError::Missing { dir: dir.to_owned() })
}

/// Writes the identity file, whole or not at all.
pub(crate) fn write_identity(dir: &Path, identity: &Identity) -> Result<(), FormatError> {
    let path = identity_path(dir);
    let body = toml::to_string(&IdentityFile::new(identity)).map_err(io::Error::other);
    let body = body.map_err(FormatError::io("write", &path))?;
    let text = format!(
        "# Identifies this data directory. Do not edit it, or copy it to another node.\n{body}"
    );
    fs::replace(dir, IDENTITY, text.as_bytes()).map_err(FormatError::io("write", &path))
}

/// Makes the names in a folder durable.
pub fn sync_folder(dir: &Path) -> Result<(), FormatError> {
    fs::sync_dir(dir).map_err(FormatError::io("sync", dir))
}

impl Identity {
    /// That of a new store.
    pub(crate) const fn new(expected: Expected, store: u128) -> Self {
        Self { format: FORMAT, cluster: expected.cluster, node: expected.node, store }
    }

    /// Whether the folder is the one that the configuration means.
    pub(crate) fn check(&self, dir: &Path, expected: Expected) -> Result<(), FormatError> {
        let dir = || dir.to_owned();
        if self.format > FORMAT {
            return Err(FormatError::OtherFormat { dir: dir(), found: self.format });
        }
        if self.cluster != expected.cluster {
            return Err(FormatError::OtherCluster {
                dir: dir(),
                found: self.cluster,
                expected: expected.cluster,
            });
        }
        if self.node != expected.node {
            return Err(FormatError::OtherNode {
                dir: dir(),
                found: self.node,
                expected: expected.node,
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_identity_is_told_from_a_damaged_or_later_one() {
        let dir = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            fs::write(identity_path(dir.path()), bytes).unwrap();
            read_identity(dir.path()).unwrap_err()
        };
        assert!(matches!(read(b"\xff"), FormatError::Damaged { .. }));
        assert!(matches!(read(b"format = 2"), FormatError::Damaged { .. }));
        assert!(matches!(read(b"format = 99"), FormatError::OtherFormat { found: 99, .. }));
        assert!(matches!(read_identity(&identity_path(dir.path())), Err(FormatError::Io { .. })));
        assert!(sync_folder(&dir.path().join("missing")).is_err());
    }

    #[test]
    fn a_lock_is_refused_until_it_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let held = FolderLock::take(dir.path()).unwrap();
        assert!(matches!(FolderLock::take(dir.path()), Err(FormatError::InUse { .. })));
        drop(held);
        FolderLock::take(dir.path()).unwrap();
    }

    #[test]
    fn only_a_held_lock_is_retried_and_reported_as_in_use() {
        crate::test_env::install();
        let dir = tempfile::tempdir().unwrap();
        for (kind, is_held) in
            [(io::ErrorKind::WouldBlock, true), (io::ErrorKind::Unsupported, false)]
        {
            crate::test_env::LOCK_ERROR.set(Some(kind));
            let (start, error) = (Instant::now(), FolderLock::take(dir.path()).unwrap_err());
            assert_eq!(matches!(error, FormatError::InUse { .. }), is_held, "{error}");
            assert_eq!(start.elapsed(), if is_held { LOCK_TIMEOUT } else { Duration::ZERO });
        }
    }
}
