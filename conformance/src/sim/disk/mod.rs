//! A machine's disk: files, and databases in the place of fjall. A power cut loses some of what was
//! not synced, and the death of a process loses nothing.
//!
//! The [power](Power) can fail between any two operations, also between a commit and its sync. What
//! survives is drawn: a prefix of each database's unsynced batches, a prefix of the unsynced changes
//! to directories, and a prefix of each unsynced write to a file.

mod directories;
mod engine;
mod file;

use super::{bug::Bug, world};
use bytes::Bytes;
use engine::{Mistake, SimEngine};
use file::Inode;
use rand::{RngExt, rngs::StdRng};
use roadstead::store::engine::{Batch, Change, Durability, Engine, Read, Space};
use roadstead_base::env::worker::sleep;
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// A node's data directory.
pub(super) const DATA: &str = "/data";
/// Where it writes its trace. Files there are pipes to the checker, and need no power.
pub(super) const TRACE: &str = "/trace";

/// How a node's life ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The process dies: what the system was given survives.
    Process,
    /// The machine dies: what was not synced may be gone.
    Power,
}

/// Operations that the disk does until its power fails; negative once one has failed.
#[derive(Clone, Debug, Default)]
pub(super) struct Power(Arc<Mutex<Option<i64>>>);

impl Power {
    /// The power fails after so many more operations.
    pub(super) fn fail_after(&self, operations: u64) {
        *lock(&self.0) = Some(operations as i64);
    }

    pub(super) fn is_out(&self) -> bool {
        lock(&self.0).is_some_and(i64::is_negative)
    }

    /// Whether it is going to fail.
    pub(super) fn is_limited(&self) -> bool {
        lock(&self.0).is_some()
    }

    /// Before each operation. Without power the worker stops here, until its process is killed.
    fn spend(&self) {
        lock(&self.0).iter_mut().for_each(|left| *left -= 1);
        if self.is_out() {
            sleep(Duration::MAX);
        }
    }

    /// Before each sync, which takes time.
    fn spend_on_sync(&self) {
        sleep(world::with(|it| it.sync_time()));
        self.spend();
    }
}

/// Everything that outlives a process. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    contents: Arc<Mutex<Contents>>,
    pub(super) power: Power,
    bug: Option<Bug>,
}

/// The inode of each file, and `None` for a directory.
type Names = BTreeMap<PathBuf, Option<usize>>;

#[derive(Debug, Default)]
struct Contents {
    names: Names,
    /// Their earlier versions since a directory was last synced.
    unsynced: Vec<Names>,
    inodes: Vec<Inode>,
    databases: BTreeMap<PathBuf, SimEngine>,
    witness_syncs: u64,
    /// Writes to the trace that the checker has not taken.
    trace: Vec<Vec<u8>>,
}

impl Disk {
    /// An empty disk. `bug` is what it does wrong, in runs that show that it would be noticed.
    pub(super) fn new(bug: Option<Bug>) -> Self {
        let contents = Contents { names: [("/".into(), None)].into(), ..Contents::default() };
        Self { contents: Arc::new(contents.into()), power: Power::default(), bug }
    }

    /// Opens or creates a database. Like fjall, it syncs its own directory.
    pub(super) fn open_database(&self, path: &Path) -> impl Engine + use<> {
        let mistake = if path.ends_with("log") { Mistake::of_log } else { Mistake::of_state };
        let mut contents = lock(&self.contents);
        if contents.names.insert(path.to_owned(), None).is_none() {
            contents.unsynced.clear();
        }
        let new = || SimEngine::new(self.power.clone(), self.bug.and_then(mistake));
        contents.databases.entry(path.to_owned()).or_insert_with(new).clone()
    }

    /// How often the witness file was synced.
    pub(super) fn witness_syncs(&self) -> u64 {
        lock(&self.contents).witness_syncs
    }

    /// The records that were written since the last call.
    pub(super) fn take_trace(&self) -> Vec<Vec<u8>> {
        std::mem::take(&mut lock(&self.contents).trace)
    }

    /// A copy with what the next process finds.
    pub(super) fn after(&self, loss: Loss, rng: &mut StdRng) -> Self {
        let (power, old) = (Power::default(), lock(&self.contents));
        let version = old.unsynced.get(rng.random_range(0..=old.unsynced.len()));
        let mut names = version.filter(|_| loss == Loss::Power).unwrap_or(&old.names).clone();
        names.retain(|path, _| !path.starts_with(TRACE));
        let inodes = old.inodes.iter().map(|it| it.after(loss, rng)).collect();
        let databases = old.databases.iter();
        let databases = databases
            .map(|(path, it)| (path.clone(), it.after(loss, power.clone(), rng)))
            .collect();
        let contents = Contents { names, inodes, databases, ..Contents::default() };
        Self { contents: Arc::new(contents.into()), power, bug: self.bug }
    }

    /// Changes these bytes wherever the state database holds them.
    pub(super) fn damage_state(&self, bytes: &[u8]) {
        let state = lock(&self.contents).databases[&Path::new(DATA).join("state")].memory.clone();
        let mut changes = Vec::new();
        // Memory has no errors.
        let _ = state.scan(Space::State, &[][..]..&[u8::MAX; 32][..], &mut |key, value| {
            if let Some(at) = value.windows(bytes.len()).position(|it| it == bytes) {
                let mut damaged = value.to_vec();
                damaged[at] ^= 1;
                changes.push(Change::Put(Space::State, key.to_vec().into(), damaged.into()));
            }
            ControlFlow::Continue(())
        });
        let _ = state.commit(Batch { changes }, Durability::Synced);
    }

    /// Flips one bit of the log database, anywhere; says where.
    ///
    /// The state database has no checksums of ours: below it lie fjall's, which are not simulated.
    pub(super) fn flip_a_bit(&self, rng: &mut StdRng) -> String {
        let Some(log) = lock(&self.contents).databases.get(&Path::new(DATA).join("log")).cloned()
        else {
            return "an empty disk has no bits".into();
        };
        let mut items = Vec::new();
        for space in [Space::Meta, Space::Log] {
            let mut take = |key: &[u8], value: Bytes| {
                items.push((space, Bytes::copy_from_slice(key), value));
                ControlFlow::Continue(())
            };
            // Memory has no errors.
            let _ = log.memory.scan(space, &[][..]..&[u8::MAX; 32][..], &mut take);
        }
        items.retain(|(.., value)| !value.is_empty());
        if items.is_empty() {
            return "an empty database has no bits".into();
        }
        let (space, key, value) = items.swap_remove(rng.random_range(0..items.len()));
        let (byte, bit) = (rng.random_range(0..value.len()), rng.random_range(0..8));
        let mut flipped = value.to_vec();
        flipped[byte] ^= 1 << bit;
        let place =
            format!("bit {bit} of byte {byte} of {} under {space:?} {key:02x?}", value.len());
        let _ = log.memory.commit(
            Batch { changes: vec![Change::Put(space, key, flipped.into())] },
            Durability::Synced,
        );
        place
    }
}

/// One simulation runs on one thread: nobody else holds it, and nobody panicked with it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
