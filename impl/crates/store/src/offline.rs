//! Works on the data directory of a node that is not running.
//!
//! Two empty files record how far an offline restore is:
//!
//! ```text
//! DIR/restore-unfinished   no node starts here
//! DIR/restore-finished     no node has started since, so the restore may be repeated
//! ```

use super::{
    format::{self, Expected, FolderLock, FormatError, Identity},
    meta, migrate,
    open::{self, Engines, Folder, OpenError, Store},
    overlay::Overlay,
    reader::LogReader,
    recover::{self, OpenedGroup},
    segments::SegmentEngine,
};
use roadstead_env::{
    engine::{Batch, Durability, Engine},
    fs,
};
use roadstead_spec::NodeId;
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

const RESTORING: &str = "restore-unfinished";
const RESTORED: &str = "restore-finished";
/// Any of these shows that a node, or etcd, has used a directory.
const USED: [&str; 7] = ["identity", "witness", "log", "state", "catalog", "member", "member.json"];

fn has(dir: &Path, name: &str) -> Result<bool, FormatError> {
    fs::exists(dir.join(name)).map_err(FormatError::io("read", dir))
}

/// An unreadable directory is reported by whoever goes on to use it.
fn is_marked(dir: &Path, marker: &str) -> bool {
    fs::kind(dir.join(marker)).is_ok()
}

fn remove(dir: &Path, name: &str) -> Result<(), FormatError> {
    if !has(dir, name)? {
        return Ok(());
    }
    let path = dir.join(name);
    fs::remove_file(&path).map_err(FormatError::io("remove", &path))?;
    format::sync_folder(dir)
}

fn refusal(what: &'static str, dir: &Path, why: &str) -> FormatError {
    FormatError::io(what, dir)(io::Error::other(why))
}

/// Refuses a directory in which a restore has begun and not finished.
pub fn check_finished(dir: &Path) -> Result<(), FormatError> {
    if is_marked(dir, RESTORING) {
        let why = "a restore into this directory has not finished; run that restore command again";
        return Err(refusal("cannot use", dir, why));
    }
    Ok(())
}

/// Whether a restore has written the directory, and no node has started since.
pub fn is_just_restored(dir: &Path) -> bool {
    is_marked(dir, RESTORED)
}

/// A node is about to start, so no restore may overwrite the directory any more.
pub(crate) fn mark_used(dir: &Path) -> Result<(), FormatError> {
    check_finished(dir).and_then(|()| remove(dir, RESTORED))
}

/// A locked directory in which no node starts until [`Reservation::finish`], even after a crash.
/// If it is dropped before [`Reservation::create`], the directory is left as it was found.
#[derive(Debug)]
pub struct Reservation {
    dir: PathBuf,
    rollback: Rollback,
    _lock: FolderLock,
}

#[derive(Debug)]
enum Rollback {
    Nothing,
    Marker,
    Directory,
}

impl Reservation {
    /// Creates the directory if it is missing, and refuses one in which a node has run.
    pub fn take(dir: &Path) -> Result<Self, FormatError> {
        let existed = fs::exists(dir).map_err(FormatError::io("read", dir))?;
        // Also before the lock, whose file must not appear in another program's directory.
        check_unused(dir)?;
        fs::create_private_dir(dir).map_err(FormatError::io("create", dir))?;
        let lock = FolderLock::take(dir).inspect_err(|error| {
            // The marker needs no data block, and keeps a node from starting once space is free.
            if matches!(error, FormatError::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull) {
                let _ = fs::write(dir.join(RESTORING), []);
            }
        })?;
        check_unused(dir)?;
        let rollback = if is_marked(dir, RESTORING) {
            Rollback::Nothing
        } else if existed || is_marked(dir, RESTORED) {
            Rollback::Marker
        } else {
            Rollback::Directory
        };
        let reservation = Self { dir: dir.to_owned(), rollback, _lock: lock };
        fs::write(dir.join(RESTORING), []).map_err(FormatError::io("write to", dir))?;
        format::sync_folder(dir)?;
        if !existed {
            let parent = dir.parent().filter(|it| !it.as_os_str().is_empty());
            format::sync_folder(parent.unwrap_or(Path::new(".")))?;
        }
        Ok(reservation)
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.dir
    }

    /// Replaces what an earlier attempt has left with an empty store, whose id is random by default.
    pub fn create(
        &mut self,
        expected: Expected,
        store: Option<u128>,
        engines: &Engines,
    ) -> Result<Store, OpenError> {
        self.rollback = Rollback::Nothing;
        for name in [RESTORED, "identity", "witness", "catalog"] {
            remove(&self.dir, name)?;
        }
        open::create(&Folder(&self.dir), expected, store.map_or_else(open::random, Ok)?, false)?;
        Store::open_locked(&self.dir, expected, engines)
    }

    /// Syncs and closes the store, and lets a node start.
    pub fn finish(self, store: Store) -> Result<(), OpenError> {
        store.state.sync()?;
        drop(store);
        fs::rename(self.dir.join(RESTORING), self.dir.join(RESTORED))
            .map_err(FormatError::io("write to", &self.dir))?;
        Ok(format::sync_folder(&self.dir)?)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        // If this fails, the directory only stays reserved.
        let _ = match self.rollback {
            Rollback::Nothing => Ok(()),
            Rollback::Marker => fs::remove_file(self.dir.join(RESTORING)),
            Rollback::Directory => fs::remove_dir_all(&self.dir),
        };
    }
}

fn check_unused(dir: &Path) -> Result<(), FormatError> {
    if is_marked(dir, RESTORING) || is_marked(dir, RESTORED) {
        return Ok(());
    }
    for name in USED {
        if has(dir, name)? {
            let why = "a node has run in this directory, so nothing was written; stop the node, \
                 and move the directory aside";
            return Err(refusal("cannot restore into", dir, why));
        }
    }
    Ok(())
}

fn identity(dir: &Path) -> Result<Identity, FormatError> {
    check_finished(dir)?;
    let why = "it has no file `identity`, so it is not a node's data directory";
    format::read_identity(dir)?.ok_or_else(|| refusal("cannot use", dir, why))
}

/// Gives a restored store that has never run to another member of the same groups. It can be
/// repeated after a crash.
pub fn assign(dir: &Path, node: NodeId) -> Result<(), OpenError> {
    let _lock = FolderLock::take(dir)?;
    let found = identity(dir)?;
    if !is_marked(dir, RESTORED) {
        return Err(refusal("cannot use", dir, "a node has run in this directory").into());
    }
    let witness = Folder(dir).open_witness(found.store)?;
    let identity = Identity { node, ..migrate::migrate(dir, found, &witness)? };
    // After a crash the database may name another node than the file. The start verifies it.
    let path = Folder(dir).log();
    let log =
        SegmentEngine::open(&path).map_err(|it| refusal("cannot use", dir, &it.to_string()))?;
    let mut batch = Batch::default();
    meta::put_identity(&mut batch, &identity)?;
    log.commit(batch, Durability::Synced)?;
    Ok(format::write_identity(dir, &identity)?)
}

/// A store that is only read. It is not migrated and counts no boot, so the release that wrote it
/// still opens it.
#[derive(Debug)]
#[non_exhaustive]
pub struct ReadOnly {
    /// Whose it is.
    pub identity: Identity,
    /// Its replicas.
    pub groups: Vec<OpenedGroup>,
    /// The nodes that it has met or has an address for, and has not forgotten.
    pub peers: BTreeSet<NodeId>,
    /// Reads the logs.
    pub reader: LogReader,
    state: Arc<dyn Engine>,
    _lock: FolderLock,
}

impl ReadOnly {
    /// Makes the same checks as a start.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let (folder, identity) = (Folder(dir), identity(dir)?);
        let lock = FolderLock::take(dir)?;
        let witness = folder.open_witness(identity.store)?;
        let log = migrate::preview(migrate::examine(dir, identity, &witness)?.open()?)?;
        let (records, stored) = meta::get_registry(&*log)?;
        let mut groups = recover::recover(&*log, records)?.opened;
        groups.iter_mut().for_each(|group| group.read_kept(&log));
        let is_peer = |node: &NodeId| {
            *node != identity.node
                && stored.addresses.get(node).is_none_or(|it| it.host_port.is_some())
        };
        let known = stored.peers.keys().chain(stored.addresses.keys());
        let peers = known.copied().filter(is_peer).collect();
        let state = migrate::read_state(dir, identity)?;
        Ok(Self { identity, groups, peers, reader: LogReader::new(log), state, _lock: lock })
    }

    /// The state database. What is committed through this handle stays in memory.
    pub fn state(&self) -> Arc<dyn Engine> {
        Arc::new(Overlay::new(Arc::clone(&self.state)))
    }
}
