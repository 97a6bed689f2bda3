//! Opens a data folder: takes the lock, checks the identity, checks the log database against the
//! witness file, and rebuilds every group's log.

mod examined;

pub(crate) use examined::Examined;

use super::{
    advice::REPLACE,
    format,
    format::{Expected, FolderLock, FormatError, Identity},
    journal,
    journal::JournalError,
    memory::MemoryEngine,
    meta,
    meta::MetaError,
    migrate::migrate,
    prefix::Local,
    reader::LogReader,
    record::RecordError,
    recover,
    recover::{Found, OpenedGroup},
    registry::{Boots, Registry, Stored},
    rounds::Rounds,
    segments::SegmentEngine,
    state_engine::StateEngine,
    storage::Storage,
    witness::{Mark, Witness, WitnessError},
    witness_file::{DiskFile, MemoryFile, WitnessFile},
};
use roadstead_base::memory::Databases;
use roadstead_env::{
    self as env,
    engine::{Batch, Durability, Engine, EngineError, Read},
    fs,
};
use roadstead_spec::watermark::{Watermark, Watermarks};
use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Why a node's storage failed to open. The node has not voted or served requests with it.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory is in use, is unreadable, or belongs to another node or cluster.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The log database has lost batches that were synced.
    #[error(
        "the log database ends at write batch {found}, but the witness file records batch \
         {witnessed} as fsynced. The node cannot start safely, because fsynced data, possibly a \
         vote, is lost; {REPLACE}"
    )]
    Behind {
        /// The last batch in the database.
        found: u64,
        /// The last batch that the witness file records as fsynced.
        witnessed: u64,
    },
    /// The stored terms and votes do not match their checksum.
    #[error(
        "the terms and votes in the log database do not match the checksum that {who} recorded \
         for write batch {batch}. The node cannot start safely, because they differ from what was \
         fsynced; {REPLACE}"
    )]
    OtherVotes {
        /// Where the checksum was recorded.
        who: &'static str,
        /// The batch that the checksum covers.
        batch: u64,
    },
    /// A lost disk cannot be replaced, because the directory already holds another store.
    #[error(
        "cannot replace a lost disk: the data directory already exists with a different store id, \
         {found:032x}; move the directory away first, or omit `--replaces` (library: \
         `LauncherBuilder::replaces`) to start with its data"
    )]
    InTheWay {
        /// The store id of the data directory.
        found: u128,
    },
    /// The log database belongs to another data directory.
    #[error(
        "the log database comes from another data directory (store id {found:032x}, expected \
         {expected:032x}); restore this directory's original log database"
    )]
    OtherDatabase {
        /// The store id of the data directory.
        expected: u128,
        /// The store id in the database.
        found: u128,
    },
    /// A log segment or a journal is damaged.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A database operation failed.
    #[error("{0}; check the disk, fix the cause, and restart the node")]
    Engine(#[from] EngineError),
    /// The witness file is unusable.
    #[error(transparent)]
    Witness(#[from] WitnessError),
    /// A record of the node is damaged or missing.
    #[error(transparent)]
    Meta(#[from] MetaError),
    /// A record could not be encoded.
    #[error("failed to encode a storage record: {0}")]
    Record(#[from] RecordError),
    /// The operating system's random number generator failed.
    #[error(
        "failed to get random numbers from the operating system for the store id or boot id: {0}"
    )]
    Random(io::Error),
}

impl OpenError {
    /// The process exit code: 2 if the configuration names the wrong directory, otherwise 1.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Format(
                FormatError::OtherNode { .. }
                | FormatError::OtherCluster { .. }
                | FormatError::OtherFormat { .. },
            ) => 2,
            _ => 1,
        }
    }
}

/// What lies below a store: engines and files of disk, memory or simulation.
#[derive(Debug)]
pub struct Seams {
    /// The log database.
    pub log: Arc<dyn Engine>,
    /// The state database.
    pub state: Arc<dyn Engine>,
    /// The witness file.
    pub witness: Box<dyn WitnessFile>,
    /// Store id if the store turns out to be new.
    pub fresh_store: u128,
    /// What is drawn at random for this start.
    pub start: u64,
}

/// One of a node's two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The log database, with the `Meta` and `Log` keyspaces.
    Log,
    /// The state database, with the `State` keyspace.
    State,
}

/// Optional wrappers around a node's databases, for example to inject faults or delays in tests, or
/// to record operations. The default has no wrapper.
#[derive(Clone, Default)]
pub struct Engines {
    wrap: Option<Arc<Wrap>>,
    sizes: Databases,
}

type Wrap = dyn Fn(Kind, Arc<dyn Engine>) -> Arc<dyn Engine> + Send + Sync;

impl Engines {
    /// Passes each opened database to `wrap`, and makes the node use the result. The wrapper must
    /// preserve the guarantees of [`Engine`].
    pub fn wrapped(
        wrap: impl Fn(Kind, Arc<dyn Engine>) -> Arc<dyn Engine> + Send + Sync + 'static,
    ) -> Self {
        Self { wrap: Some(Arc::new(wrap)), ..Self::default() }
    }

    /// Sets the size parameters of the databases.
    pub const fn set_sizes(&mut self, sizes: Databases) {
        self.sizes = sizes;
    }

    pub(crate) fn open_state(&self, path: &Path) -> Result<Arc<dyn Engine>, EngineError> {
        let engine = match env::simulator() {
            Some(simulator) => simulator.open_database(path),
            None => Arc::new(StateEngine::open(path, self.sizes)?),
        };
        Ok(self.wrap(Kind::State, engine))
    }

    fn wrap(&self, kind: Kind, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
        match &self.wrap {
            None => engine,
            Some(wrap) => wrap(kind, engine),
        }
    }
}

impl fmt::Debug for Engines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.wrap.is_some() { "wrapped" } else { "as they are" })
    }
}

/// An open store, to be taken apart by the node.
#[derive(Debug)]
pub struct Store {
    /// Whose folder it is.
    pub identity: Identity,
    /// How often the folder was started: 1 at the first start, one more at each.
    pub boot: u64,
    /// Groups and peers, for the event loop.
    pub registry: Registry,
    /// What the disk holds of each group.
    pub groups: Vec<OpenedGroup>,
    /// Writes the log database.
    pub storage: Storage,
    /// Reads logs from any thread.
    pub reader: LogReader,
    /// The state database.
    pub state: Arc<dyn Engine>,
    /// Keep it as long as the folder is used; `None` for a store in memory.
    pub lock: Option<FolderLock>,
}

/// Places in a data folder.
pub(crate) struct Folder<'a>(pub(crate) &'a Path);

impl Folder<'_> {
    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("log")
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.0.join("state")
    }

    pub(crate) fn witness(&self) -> PathBuf {
        self.0.join("witness")
    }

    /// The witness of a complete folder.
    pub(crate) fn open_witness(&self, store: u128) -> Result<Witness, WitnessError> {
        Witness::open(Box::new(DiskFile::open(&self.witness())?), store)
    }
}

impl Store {
    /// Opens the data folder. Makes it if there is none, and migrates one of an earlier format.
    pub fn open(dir: &Path, expected: Expected) -> Result<Self, OpenError> {
        Self::open_through(dir, expected, &Engines::default())
    }

    /// The same, with what the caller puts between the store and its databases once they are open.
    pub fn open_through(
        dir: &Path,
        expected: Expected,
        engines: &Engines,
    ) -> Result<Self, OpenError> {
        let lock = FolderLock::create(dir)?;
        super::offline::mark_used(dir)?;
        Ok(Self { lock: Some(lock), ..Self::open_locked(dir, expected, engines)? })
    }

    /// The caller holds the directory's lock.
    pub(crate) fn open_locked(
        dir: &Path,
        expected: Expected,
        engines: &Engines,
    ) -> Result<Self, OpenError> {
        let folder = Folder(dir);
        let identity = match format::read_identity(dir)? {
            Some(identity) => identity,
            None => create(&folder, expected, random()?, false)?,
        };
        identity.check(dir, expected)?;
        let witness = folder.open_witness(identity.store)?;
        let identity = migrate(dir, identity, &witness)?;
        let examined = Examined::read(dir, identity, &witness)?;
        let torn = examined.journal.damage.clone();
        let log = engines.wrap(Kind::Log, examined.open()?);
        if let Some(journal::Damage { file, offset, .. }) = torn {
            tracing::warn!(file = %file.display(), offset, "discarding a torn write at the end of the log");
        }
        let state = engines.open_state(&folder.state())?;
        Self::recover(identity, log, state, witness, random()? as u64)
    }

    /// Makes a folder in the place of one that is lost, or of which nobody can say what it has
    /// forgotten: `store` was its id. Every group that is ever created in it asks its other members
    /// how far it was. Nothing to do if it was made already.
    ///
    /// # Errors
    /// When there is another folder in that place.
    pub fn replace(dir: &Path, expected: Expected, store: u128) -> Result<(), OpenError> {
        let _lock = FolderLock::create(dir)?;
        match format::read_identity(dir)? {
            Some(found) if found.store == store => Ok(()),
            Some(found) => Err(OpenError::InTheWay { found: found.store }),
            None => create(&Folder(dir), expected, store, true).map(|_| ()),
        }
    }

    /// Its log database and its state database.
    pub fn databases(&self) -> [Arc<dyn Engine>; 2] {
        [self.reader.engine(), Arc::clone(&self.state)]
    }

    /// Makes a store that ends with the process.
    pub fn in_memory(expected: Expected) -> Result<Self, OpenError> {
        let engine = || Arc::new(MemoryEngine::without_crashes());
        let seams = Seams {
            log: engine(),
            state: engine(),
            witness: Box::new(MemoryFile::default()),
            fresh_store: random()?,
            start: random()? as u64,
        };
        Self::open_with(seams, expected)
    }

    /// Opens a store over engines and files of the caller, and makes it if the log database is
    /// empty and the witness blank.
    pub fn open_with(seams: Seams, expected: Expected) -> Result<Self, OpenError> {
        let Seams { log, state, witness, fresh_store, start } = seams;
        let mut first = [0];
        witness.read_at(0, &mut first).map_err(WitnessError::from)?;
        let (identity, witness) = match meta::get_identity(&*log) {
            Err(MetaError::Missing { .. }) if first == [0] => {
                let identity = Identity::new(expected, fresh_store);
                (identity, initialise(&*log, witness, &identity, false)?)
            }
            // The witness is there, the identity is not: everything was lost.
            Err(MetaError::Missing { .. }) => {
                return Err(OpenError::Behind { found: 0, witnessed: 1 });
            }
            Err(error) => return Err(error.into()),
            Ok(identity) => (identity, Witness::open(witness, identity.store)?),
        };
        identity.check(Path::new("(memory)"), expected)?;
        examined::verify(&*log, &identity, witness.newest())?;
        Self::recover(identity, log, state, witness, start)
    }

    fn recover(
        identity: Identity,
        log: Arc<dyn Engine>,
        state: Arc<dyn Engine>,
        mut witness: Witness,
        start: u64,
    ) -> Result<Self, OpenError> {
        let mark = meta::get_mark(&*log)?;
        let (mut recovered, mut stored) = read_groups(&*log)?;
        recovered.opened.iter_mut().for_each(|group| group.read_kept(&log));
        stored.groups = recovered.opened.iter().map(|group| group.record.clone()).collect();
        let boots = stored.boots.next(start);
        stored.boots = boots;
        let watermarks = std::mem::take(&mut stored.watermarks);
        let registry = Registry::recovered(stored);
        let digest = recovered.sum;
        let mark = Mark { boot: boots.boot, start, batch: mark.batch + 1, digest };
        let mut batch = Batch::default();
        meta::put_boots(&mut batch, &boots)?;
        meta::put_mark(&mut batch, mark)?;
        log.commit(batch, Durability::Synced)?;
        witness.write(mark)?;
        let rounds = Rounds::new(
            log.clone(),
            recovered.healthy,
            recovered.failed,
            recovered.removed,
            mark,
            boots,
        );
        let position = Watermark { boot: mark.boot, batch: mark.batch };
        *rounds.watermarks.lock() = Watermarks::new(watermarks, position);
        let storage = Storage { rounds, witness };
        let failed = recovered.opened.iter().filter(|group| group.log.is_err()).count();
        tracing::info!(
            boot = mark.boot,
            batch = mark.batch,
            groups = recovered.opened.len(),
            failed,
            "opened the store"
        );
        Ok(Self {
            identity,
            boot: mark.boot,
            registry,
            groups: recovered.opened,
            storage,
            reader: LogReader::new(log),
            state,
            lock: None,
        })
    }
}

/// Reads the registry and every group's log, and verifies the digest of terms and votes.
pub(crate) fn read_groups(log: &dyn Read) -> Result<(Found, Stored), OpenError> {
    let (records, stored) = meta::get_registry(log)?;
    let (found, mark) = (recover::recover(log, records)?, meta::get_mark(log)?);
    if found.digest.is_some_and(|digest| digest != mark.digest) {
        return Err(OpenError::OtherVotes { who: "the last batch", batch: mark.batch });
    }
    Ok((found, stored))
}

/// Makes a new folder. The identity file is written last: a folder without one was never used,
/// unless its witness says otherwise.
pub(crate) fn create(
    folder: &Folder<'_>,
    expected: Expected,
    store: u128,
    forgot: bool,
) -> Result<Identity, OpenError> {
    refuse_used(folder)?;
    for place in [folder.log(), folder.state()] {
        if fs::kind(&place).is_ok() {
            fs::remove_dir_all(&place)
                .map_err(FormatError::io("remove the partially created database", &place))?;
        }
    }
    let identity = Identity::new(expected, store);
    let log = SegmentEngine::create(&folder.log())?;
    drop(Engines::default().open_state(&folder.state())?);
    let file = DiskFile::create(&folder.witness()).map_err(WitnessError::from)?;
    initialise(&log, Box::new(file), &identity, forgot)?;
    format::sync_folder(folder.0)?;
    format::write_identity(folder.0, &identity)?;
    Ok(identity)
}

/// A number that nobody else has or guesses.
pub(crate) fn random() -> Result<u128, OpenError> {
    let mut number = [0; 16];
    env::random::fill(&mut number).map_err(OpenError::Random)?;
    Ok(u128::from_le_bytes(number))
}

/// Refuses a folder that lost its identity file after it was used.
fn refuse_used(folder: &Folder<'_>) -> Result<(), FormatError> {
    let used = DiskFile::open(&folder.witness()).is_ok_and(|file| super::witness::was_used(&file));
    if used { Err(FormatError::Missing { dir: folder.0.to_owned() }) } else { Ok(()) }
}

/// Writes the first batch and the first slot.
fn initialise(
    log: &dyn Engine,
    witness: Box<dyn WitnessFile>,
    identity: &Identity,
    forgot: bool,
) -> Result<Witness, OpenError> {
    let mut batch = Batch::default();
    meta::put_identity(&mut batch, identity)?;
    meta::put_last_local(&mut batch, Local(0))?;
    meta::put_boots(&mut batch, &Boots { forgot, ..Boots::default() })?;
    meta::put_mark(&mut batch, Mark::default())?;
    log.commit(batch, Durability::Synced)?;
    Ok(Witness::create(witness, identity.store)?)
}
