//! A [`Database`] in the shape of a state machine, and its records.

use super::{
    Database, DatabaseError, Image, Place, Pulse, Records,
    image::{self, Reader},
};
use bytes::Bytes;
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_env::{
    batch_size,
    engine::{Batch, Change},
};
use roadstead_spec::{EntryId, Index};
use roadstead_store::{GroupRecord, Protocol, RESET};
use std::{any::Any, fmt, sync::Arc, time::Duration};

/// The key of the record that counts the applied commands, u64 big-endian.
const COMMANDS: Bytes = Bytes::from_static(b"commands");
/// The key of the record that says whose database it is: see [`Setup::owner`].
const OWNER: Bytes = Bytes::from_static(b"owner");
/// The database is synced when so much was committed, in bytes. So much more may stay in the log.
const UNSYNCED_COST_MAX: usize = 8 << 20;
/// What a command or a commit counts for, beside its bytes.
const ENTRY_COST: usize = 1 << 10;
/// More snapshots than all members, backups and digests can have open: some never end.
const SNAPSHOTS_MAX: usize = 32;

/// Comes before the advice to repair the member.
pub(crate) const WRONG_DATABASE: &str = "restore the correct database files, or";

/// The state machine that runs a [`Database`].
pub struct DatabaseMachine {
    pub(crate) database: Box<dyn Database>,
    /// `None` until a node has taken the machine.
    pub(crate) setup: Option<Setup>,
    /// As the database holds them.
    pub(crate) records: Records,
    commands: u64,
    unsynced_cost: usize,
    /// The last entry that is durable in the database.
    pub(crate) synced: EntryId,
    /// The database has got a backup, and has not committed since.
    pub(crate) has_restored: bool,
    /// The database has applied commands, and not committed them.
    pub(crate) is_in_transaction: bool,
    snapshots: Arc<()>,
    pub(crate) timeout: Duration,
    /// Behind `database`, so it is dropped later.
    pub(crate) pulse: Arc<Pulse>,
}

#[derive(Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) place: Place,
    pub(crate) generation: u64,
    pub(crate) log_last: Index,
    pub(crate) is_pbft: bool,
}

impl Setup {
    fn owner(&self) -> Bytes {
        format!("{}, generation {}", self.place, self.generation).into()
    }
}

/// Says whether a machine runs a database. If so, it learns whose that is.
pub fn prepare(machine: &mut dyn StateMachine, record: &GroupRecord, log_last: Index) -> bool {
    let place = Place { group: record.group, copy: record.local.0 };
    let (generation, is_pbft) = (record.generation, record.protocol == Protocol::Pbft);
    let setup = Setup { place, generation, log_last, is_pbft };
    DatabaseMachine::of(machine).map(|it| it.setup = Some(setup)).is_some()
}

impl DatabaseMachine {
    /// Wraps `database`. It is not opened until a node starts the group.
    pub fn new(database: impl Database) -> Self {
        Self {
            timeout: database.timeout(),
            database: Box::new(database),
            setup: None,
            records: Records::new(),
            commands: 0,
            unsynced_cost: 0,
            synced: EntryId::default(),
            has_restored: false,
            is_in_transaction: false,
            snapshots: Arc::default(),
            pulse: Arc::default(),
        }
    }

    pub(crate) fn with(self, setup: Setup) -> Self {
        Self { setup: Some(setup), ..self }
    }

    pub(crate) fn of(machine: &mut dyn StateMachine) -> Option<&mut Self> {
        machine.as_database()?.downcast_mut()
    }

    /// Returns the last entry of the log.
    pub(crate) fn open_database(&mut self) -> Result<Index, DatabaseError> {
        let setup = self.setup.ok_or(
            "a `DatabaseMachine` runs only on a node; to test a `Database`, use \
             `database::testing::check_crashes`",
        )?;
        if setup.is_pbft && !self.database.has_canonical_snapshots() {
            return Err("PBFT members compare their snapshots, so snapshots must be canonical \
                 (byte-identical for equal data); see `Database::has_canonical_snapshots`"
                .into());
        }
        self.records = self.database.open(setup.place)?;
        if let Some(other) = self.records.get(&OWNER).filter(|it| **it != setup.owner()) {
            let (other, own) = (other.escape_ascii(), setup.place);
            return Err(format!(
                "the database opened for {own} belongs to {other}; {WRONG_DATABASE} {RESET}"
            )
            .into());
        }
        let count = self.records.get(&COMMANDS).map(|it| it[..].try_into()).transpose()?;
        self.commands = count.map_or(0, u64::from_be_bytes);
        Ok(setup.log_last)
    }

    /// Commits with these changes of the records, and syncs if that is due.
    pub(crate) fn commit(&mut self, batch: Batch, through: EntryId) -> Result<(), DatabaseError> {
        let count = (COMMANDS, Some(Bytes::copy_from_slice(&self.commands.to_be_bytes())));
        let owner = self.setup.filter(|_| !self.records.contains_key(&OWNER));
        let owner = owner.map(|it| (OWNER, Some(it.owner())));
        let changes =
            Vec::from_iter(batch.changes.into_iter().map(split).chain([count]).chain(owner));
        self.database.commit(&changes)?;
        self.is_in_transaction = false;
        for (key, value) in changes {
            match value {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };
        }
        self.unsynced_cost += ENTRY_COST;
        let is_due = std::mem::take(&mut self.has_restored)
            || self.unsynced_cost >= batch_size(8192, UNSYNCED_COST_MAX);
        if is_due { self.sync(through) } else { Ok(()) }
    }

    pub(crate) fn sync(&mut self, applied: EntryId) -> Result<(), DatabaseError> {
        self.pulse.beat();
        self.database.sync()?;
        (self.synced, self.unsynced_cost) = (applied, 0);
        Ok(())
    }

    /// Replaces the database by a received image. `batch` has all records.
    pub(crate) fn install(
        &mut self,
        image: &dyn StateRead,
        batch: Batch,
        at: EntryId,
    ) -> Result<(), DatabaseError> {
        let count = image::commands(image)?.unwrap_or(0).to_be_bytes();
        let records = batch.changes.into_iter().map(split).filter_map(|(key, it)| Some((key, it?)));
        self.records = records.chain([(COMMANDS, Bytes::copy_from_slice(&count))]).collect();
        self.records.extend(self.setup.map(|it| (OWNER, it.owner())));
        self.restore(image)?;
        (self.synced, self.unsynced_cost, self.has_restored) = (at, 0, false);
        Ok(())
    }

    fn restore(&mut self, image: &dyn StateRead) -> Result<(), DatabaseError> {
        self.commands = image::commands(image)?
            .ok_or("the snapshot or backup was not written by a `Database` state machine")?;
        self.database.restore(&mut Reader::new(image, &self.pulse), &self.records)
    }

    pub(crate) fn image(&mut self) -> Result<Image, DatabaseError> {
        if Arc::strong_count(&self.snapshots) > SNAPSHOTS_MAX {
            return Err(format!(
                "cannot start a snapshot, because {SNAPSHOTS_MAX} earlier ones are still being \
                 written; make sure that the function which your database's `snapshot` returns \
                 stops when a write to its output fails"
            )
            .into());
        }
        let (commands, open) = (self.commands, Arc::clone(&self.snapshots));
        Ok(Image { commands, snapshot: self.database.snapshot()?, open })
    }
}

fn split(change: Change) -> (Bytes, Option<Bytes>) {
    match change {
        Change::Put(_, key, value) => (key, Some(value)),
        Change::Delete(_, key) => (key, None),
    }
}

pub(crate) fn stopped(error: DatabaseError) -> StateMachineError {
    StateMachineError::Corrupt(error.to_string())
}

impl StateMachine for DatabaseMachine {
    /// Called only by the last piece of a backup or a NuRaft snapshot. The database keeps its old
    /// records until the next commit, so after a crash that piece is applied again.
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.has_restored = true;
        self.restore(state).map_err(stopped)
    }

    fn changes(&self, _: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(self.commands)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        _: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.pulse.beat();
        self.commands = self.commands.saturating_add(commands.len() as u64);
        self.unsynced_cost +=
            commands.iter().map(|it| it.payload.len() + ENTRY_COST).sum::<usize>();
        self.is_in_transaction = true;
        self.database.apply(commands, answers).map_err(stopped)
    }

    fn query(&self, query: &[u8], _: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.pulse.beat();
        self.database.query(query).map_err(stopped)
    }

    fn is_slow(&self) -> bool {
        true
    }

    fn as_database(&mut self) -> Option<&mut dyn Any> {
        Some(self)
    }
}

impl fmt::Debug for DatabaseMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = self.setup.map(|it| it.place);
        f.debug_struct("DatabaseMachine").field("place", &place).finish_non_exhaustive()
    }
}
