//! A machine's disk: files, and databases in the place of fjall.
//!
//! The [power](Power) can fail between any two operations, and some of what was not synced is then
//! lost. The death of a process loses no writes to files, but they remain unsynced.

mod bit_flips;
mod directories;
mod engine;
mod file;
mod inode;
mod mistakes;
mod names;
mod store;

pub(super) use bit_flips::flip_a_bit;
pub(super) use inode::SECTOR_BYTES;
pub(super) use mistakes::engines_with;
pub(super) use store::{Mounts, STORE};

use super::{bug::Bug, world};
use engine::SimEngine;
use inode::{Inode, Tear};
use names::{Edit, Names};
use rand::{RngExt, rngs::StdRng};
use roadstead_env::worker::sleep;
use roadstead_store::{
    engine::{Batch, Change, Durability, Engine, Read, Space},
    memory::MemoryEngine,
};
use std::{
    collections::BTreeMap,
    fmt, io,
    ops::ControlFlow,
    panic::RefUnwindSafe,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// A node's data directory.
pub(super) const DATA: &str = "/data";
/// Its log segments.
pub(super) const LOG: &str = "/data/log";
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

/// A call that changes a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation<'a> {
    Create,
    /// At an offset.
    Write(u64, &'a [u8]),
    Resize,
    Sync,
    /// From this name.
    Rename(&'a Path),
    Remove,
}

/// What becomes of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Proceed,
    /// It reports success, but has no effect.
    Skip,
    /// It reports an error. A write is partly done.
    Fail,
}

impl Verdict {
    fn result(self) -> io::Result<()> {
        if self == Self::Fail { Err(io::Error::other("injected I/O error")) } else { Ok(()) }
    }
}

type Hook = dyn Fn(&Disk, Operation<'_>) -> Verdict + Send + Sync + RefUnwindSafe;

/// Everything that outlives a process. Clones share it.
#[derive(Clone)]
pub(super) struct Disk {
    contents: Arc<Mutex<Contents>>,
    pub(super) power: Power,
    bug: Option<Bug>,
    hook: Option<Arc<Hook>>,
}

#[derive(Debug, Default)]
struct Contents {
    names: Names,
    inodes: BTreeMap<usize, Inode>,
    databases: BTreeMap<PathBuf, SimEngine>,
    witness_syncs: u64,
    /// Writes to the trace that the checker has not taken.
    trace: Vec<Vec<u8>>,
}

impl Disk {
    /// An empty disk. `bug` is what it does wrong, in runs that show that it would be noticed.
    pub(super) fn new(bug: Option<Bug>) -> Self {
        let mut contents = Contents::default();
        contents.names.edit(Edit::Create("/".into(), None));
        contents.names.sync(Path::new("/"));
        Self { contents: Arc::new(contents.into()), power: Power::default(), bug, hook: None }
    }

    /// The same disk, with a function that decides on each operation just before it takes effect.
    pub(super) fn with_hook(
        &self,
        hook: impl Fn(&Self, Operation<'_>) -> Verdict + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        Self { hook: Some(Arc::new(hook)), ..self.clone() }
    }

    fn begin(&self, operation: Operation<'_>) -> Verdict {
        match operation {
            Operation::Sync => self.power.spend_on_sync(),
            _ => self.power.spend(),
        }
        self.hook.as_ref().map_or(Verdict::Proceed, |hook| hook(self, operation))
    }

    fn perform(&self, operation: Operation<'_>, effect: impl FnOnce()) -> io::Result<()> {
        let verdict = self.begin(operation);
        if verdict == Verdict::Proceed {
            effect();
        }
        verdict.result()
    }

    /// Opens or creates a database. Like fjall, it syncs its own directory.
    pub(super) fn open_database(&self, path: &Path) -> impl Engine + use<> {
        let mut contents = lock(&self.contents);
        if !contents.names.current.contains_key(path) {
            contents.names.edit(Edit::Create(path.into(), None));
            contents.names.sync(path);
        }
        let new = || SimEngine { memory: MemoryEngine::new(), power: self.power.clone() };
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
        let mut names = old.names.clone();
        names.forget(Path::new(TRACE));
        let mut inodes =
            BTreeMap::from_iter(names.inodes().map(|it| (it, old.inodes[&it].clone())));
        if loss == Loss::Power {
            let tear = match (self.bug, rng.random_range(0..4)) {
                // The store notices holes by itself, but these bugs are there to test the oracles.
                (Some(Bug::LogSyncLies | Bug::AllSyncsLie), _) | (_, 0) => Tear::Ordered,
                (_, 1) => Tear::Prefixes,
                _ => Tear::Sectors,
            };
            names.lose_power(rng);
            inodes.values_mut().for_each(|it| it.lose_power(tear, rng));
        }
        let databases = old.databases.iter();
        let databases = databases
            .map(|(path, it)| (path.clone(), it.after(loss, power.clone(), rng)))
            .collect();
        let contents = Contents { names, inodes, databases, ..Contents::default() };
        Self { contents: Arc::new(contents.into()), power, bug: self.bug, hook: None }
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
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk").field("power", &self.power).finish_non_exhaustive()
    }
}

/// One simulation runs on one thread: nobody else holds it, and nobody panicked with it.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
