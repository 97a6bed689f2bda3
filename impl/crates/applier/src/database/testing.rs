//! Crash-recovery tests for a [`Database`], using the same code that runs it in production.

#![expect(clippy::disallowed_methods, reason = "these are the files of the embedder's database")]

use super::DatabaseMachine;
use crate::{
    chunk::Chunk,
    external::{Database, DatabaseError, Place, Records, Snapshot, machine::Setup},
    host::Applier,
    ids::{GroupKey, QueryId, StateEpoch, TransferId},
    job::{Done, Job, Outcome, Work},
};
use bytes::Bytes;
use roadstead_base::state_machine::Command;
use roadstead_spec::{EntryId, GroupId, Incarnation, Index, NodeId, Term};
use roadstead_store::{
    entry::{Entry, EntryKind},
    memory::MemoryEngine,
    prefix::Local,
};
use std::{
    fs,
    io::{self, BufRead, BufReader, Read},
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

const GROUP: GroupKey = GroupKey { local: Local(1), incarnation: Incarnation(1) };
const TRANSFER: TransferId = TransferId { sender: NodeId(1), number: 1 };
/// Small, so that a restore is crashed in its middle, too.
const CHUNK_BYTES: usize = 256;

/// Runs a scenario repeatedly, simulating a crash at a different step each time. Returns the number
/// of simulated crashes.
///
/// In the scenario, a member applies the first third of `commands` one by one, syncs, receives the
/// second third as a snapshot, and applies the rest in one batch. A step is a [`Database`] call, or
/// a read from the snapshot during a restore. A crash copies the directory as `kill -9` would leave
/// it, and the member restarts from the copy. Its responses to `commands` and `queries` must equal
/// those of a member that never crashed, so choose commands that change the results if they are
/// lost or applied twice.
///
/// `make` must return a database that keeps all its files in the given directory. `scratch` must be
/// an empty directory. The copy includes unsynced writes, so this test cannot detect a missing
/// `fsync`.
///
/// # Errors
/// Fails if the member stops or diverges. The error names the step and the cause.
pub fn check_crashes<D: Database>(
    scratch: &Path,
    make: impl Fn(&Path) -> D,
    commands: &[impl AsRef<[u8]>],
    queries: &[impl AsRef<[u8]>],
) -> Result<usize, DatabaseError> {
    if commands.len() < 3 {
        return Err("`check_crashes` needs at least three commands".into());
    }
    let commands = Vec::from_iter(commands.iter().map(|it| Bytes::copy_from_slice(it.as_ref())));
    let queries = Vec::from_iter(queries.iter().map(|it| Bytes::copy_from_slice(it.as_ref())));
    let open = |member: &mut Member, name: &str, steps| {
        let (folder, copy) = (scratch.join(name), scratch.join("copy"));
        fs::create_dir_all(&folder)?;
        let crash = Arc::new(Crash { steps: AtomicUsize::new(steps), folder, copy });
        member.open(Crashing { database: make(&crash.folder), crash }, commands.len())
    };
    let mut reference = Member::default();
    open(&mut reference, "reference", usize::MAX)?;
    let life = reference.record(commands.clone(), queries)?;
    for steps in 1.. {
        let mut member = Member::default();
        let mut result = open(&mut member, "member", steps).and_then(|()| member.live(&life));
        let has_crashed = scratch.join("copy").exists();
        if has_crashed {
            result = open(&mut member, "copy", usize::MAX).and_then(|()| member.live(&life));
        }
        drop(member);
        result.map_err(|error| match has_crashed {
            true => format!("after a crash at step {steps}: {error}"),
            false => format!("without a crash: {error}"),
        })?;
        fs::remove_dir_all(scratch.join("member"))?;
        if !has_crashed {
            return Ok(steps - 1);
        }
        fs::remove_dir_all(scratch.join("copy"))?;
    }
    Ok(0)
}

/// What a member without crashes was given, and has said.
struct Life {
    commands: Vec<Bytes>,
    answers: Vec<Bytes>,
    /// After two thirds of the commands.
    snapshot: Vec<Chunk>,
    queries: Vec<(Bytes, Bytes)>,
    /// At the end, if snapshots are canonical.
    last_snapshot: Option<Vec<Chunk>>,
}

/// All of it but the applier outlasts a crash.
#[derive(Default)]
struct Member {
    applier: Option<Applier>,
    engine: MemoryEngine,
    epoch: StateEpoch,
    log_base: Index,
    applied: usize,
    is_canonical: bool,
}

impl Member {
    fn open(&mut self, database: impl Database, entries: usize) -> Result<(), DatabaseError> {
        self.applier = Some(Applier::new(Arc::new(self.engine.clone())));
        self.is_canonical = database.has_canonical_snapshots();
        let place = Place { group: GroupId::DEFAULT, copy: GROUP.local.0 };
        let setup = Setup { place, generation: 1, log_last: Index(entries as u64), is_pbft: false };
        let machine = Box::new(DatabaseMachine::new(database).with(setup));
        self.run(Work::Open { machine, epoch: self.epoch, log_base: self.log_base }).map(drop)
    }

    fn record(&mut self, commands: Vec<Bytes>, queries: Vec<Bytes>) -> Result<Life, DatabaseError> {
        let (cut, count) = (commands.len() * 2 / 3, commands.len());
        let mut answers = self.apply(&commands, 0..cut)?;
        // Commands are applied while the snapshot is open.
        self.open_snapshot()?;
        answers.extend(self.apply(&commands, cut..count)?);
        let snapshot = self.read_snapshot()?;
        let queries = queries.into_iter().map(|query| Ok((query.clone(), self.query(query)?)));
        let queries = queries.collect::<Result<_, DatabaseError>>()?;
        Ok(Life { commands, answers, snapshot, queries, last_snapshot: self.canonical_snapshot()? })
    }

    /// Goes on from where the database is.
    fn live(&mut self, life: &Life) -> Result<(), DatabaseError> {
        let count = life.commands.len();
        while self.applied < count / 3 {
            self.check(life, self.applied..self.applied + 1)?;
        }
        if self.applied < count * 2 / 3 {
            self.run(Work::Export(Box::new(drop)))?;
            self.log_base = Index(self.applied as u64);
            self.install(&life.snapshot, count * 2 / 3)?;
        }
        self.check(life, self.applied..count)?;
        for (query, expected) in &life.queries {
            same(
                &format!("the response to the query {query:?}"),
                &self.query(query.clone())?,
                expected,
            )?;
        }
        if self.canonical_snapshot()? != life.last_snapshot {
            return Err(
                "the snapshot differs from that of a member with the same commands, although \
                 `has_canonical_snapshots` returns true"
                    .into(),
            );
        }
        Ok(())
    }

    fn check(&mut self, life: &Life, range: Range<usize>) -> Result<(), DatabaseError> {
        let answers = self.apply(&life.commands, range.clone())?;
        let mut expected = life.answers.iter().enumerate().skip(range.start).zip(&answers);
        expected
            .try_for_each(|((at, it), got)| same(&format!("the response to command {at}"), got, it))
    }

    fn apply(&mut self, all: &[Bytes], range: Range<usize>) -> Result<Vec<Bytes>, DatabaseError> {
        let entry = |payload: &Bytes| Entry {
            term: Term(1),
            kind: EntryKind::Command,
            payload: payload.clone(),
        };
        let first = Index(range.start as u64 + 1);
        let entries = all.get(range).unwrap_or_default().iter().map(entry).collect();
        match self.run(Work::Apply { first, entries, answers_from: Some(first) })? {
            Some(Outcome::Applied { answers, .. }) => {
                answers.into_iter().map(|(_, it)| it.map_err(unexpected)).collect()
            }
            other => Err(unexpected(other)),
        }
    }

    fn query(&mut self, query: Bytes) -> Result<Bytes, DatabaseError> {
        match self.run(Work::Query {
            id: QueryId(0),
            min_applied: Index(0),
            query,
            bytes_max: None,
        })? {
            Some(Outcome::Answered { answer: Ok(answer), .. }) => Ok(answer),
            other => Err(unexpected(other)),
        }
    }

    fn open_snapshot(&mut self) -> Result<(), DatabaseError> {
        let (transfer, to, chunk_bytes) = (TRANSFER, NodeId(2), CHUNK_BYTES);
        self.run(Work::SnapshotOpen { transfer, to, chunk_bytes }).map(drop)
    }

    fn read_snapshot(&mut self) -> Result<Vec<Chunk>, DatabaseError> {
        let mut chunks: Vec<Chunk> = Vec::new();
        while chunks.last().is_none_or(|chunk| !chunk.done) {
            match self
                .run(Work::SnapshotRead { transfer: TRANSFER, sequence: chunks.len() as u64 })?
            {
                Some(Outcome::SnapshotChunk { chunk, .. }) => chunks.push(chunk),
                other => return Err(unexpected(other)),
            }
        }
        Ok(chunks)
    }

    fn canonical_snapshot(&mut self) -> Result<Option<Vec<Chunk>>, DatabaseError> {
        let is_canonical = self.is_canonical;
        is_canonical.then(|| self.open_snapshot().and_then(|()| self.read_snapshot())).transpose()
    }

    fn install(&mut self, chunks: &[Chunk], at: usize) -> Result<(), DatabaseError> {
        let at = EntryId { term: Term(1), index: Index(at as u64) };
        let mut outcome = self.run(Work::StageBegin { transfer: TRANSFER, at })?;
        for chunk in chunks.iter().cloned() {
            outcome = self.run(Work::StageChunk { transfer: TRANSFER, chunk })?;
        }
        let Some(Outcome::Staged { epoch, .. }) = outcome else { return Err(unexpected(outcome)) };
        (self.epoch, self.log_base) = (epoch, at.index);
        self.run(Work::Install { epoch }).map(drop)
    }

    fn run(&mut self, work: Work) -> Result<Option<Outcome>, DatabaseError> {
        let applier = self.applier.as_mut().ok_or("the test member's database is not open")?;
        let mut done = applier.turn(Duration::ZERO, &mut vec![Job::Group(GROUP, work)])?;
        if let Some(ticket) = applier.sync_wanted() {
            done.extend(applier.synced(&ticket.sync()?));
        }
        let Some(Done::Group(_, outcome)) = done.pop() else { return Ok(None) };
        match &outcome {
            Outcome::Failed { reason, .. } => return Err(reason.clone().into()),
            Outcome::Opened { applied: at }
            | Outcome::Installed { applied: at, .. }
            | Outcome::Applied { through: at, .. } => self.applied = at.index.0 as usize,
            _ => {}
        }
        Ok(Some(outcome))
    }
}

fn same(what: &str, got: &Bytes, expected: &Bytes) -> Result<(), DatabaseError> {
    if got == expected {
        Ok(())
    } else {
        Err(format!("{what} is {got:?}, not {expected:?}").into())
    }
}

fn unexpected(outcome: impl std::fmt::Debug) -> DatabaseError {
    format!(
        "the test harness got the unexpected result {outcome:?}; please report this as a bug in \
         Roadstead"
    )
    .into()
}

struct Crash {
    /// Until the crash.
    steps: AtomicUsize,
    folder: PathBuf,
    copy: PathBuf,
}

impl Crash {
    fn step(&self) -> io::Result<()> {
        match self.steps.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)) {
            Ok(2..) => return Ok(()),
            Ok(_) => copy_folder(&self.folder, &self.copy)?,
            Err(_) => {}
        }
        Err(io::Error::other("crashed"))
    }

    fn after<T>(&self, result: Result<T, DatabaseError>) -> Result<T, DatabaseError> {
        let value = result?;
        Ok(self.step().map(|()| value)?)
    }
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() { copy_folder(&from, &to) } else { fs::copy(from, to).map(drop) }
    })
}

struct Crashing<D> {
    database: D,
    crash: Arc<Crash>,
}

impl Read for Crashing<&mut dyn BufRead> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.crash.step().and_then(|()| self.database.read(into))
    }
}

impl<D: Database> Database for Crashing<D> {
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError> {
        self.crash.after(self.database.open(place))
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        self.crash.after(self.database.apply(commands, answers))
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        self.crash.after(self.database.commit(records))
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        self.crash.after(self.database.sync())
    }

    fn query(&self, query: &[u8]) -> Result<Bytes, DatabaseError> {
        self.crash.after(self.database.query(query))
    }

    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        self.crash.after(self.database.snapshot())
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        let snapshot = Crashing { database: snapshot, crash: Arc::clone(&self.crash) };
        let mut snapshot = BufReader::with_capacity(CHUNK_BYTES, snapshot);
        self.crash.after(self.database.restore(&mut snapshot, records))
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        self.database.destroy()
    }

    fn has_canonical_snapshots(&self) -> bool {
        self.database.has_canonical_snapshots()
    }
}
