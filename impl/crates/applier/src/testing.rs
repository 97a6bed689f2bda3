//! Unit-test a state machine with [`StateMachineHarness`], which runs the production apply path on
//! an in-memory store.
//!
//! ```
//! use bytes::Bytes;
//! # mod roadstead { pub use {roadstead_applier as applier, roadstead_base::state_machine}; }
//! use roadstead::applier::testing::StateMachineHarness;
//! use roadstead::state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite};
//!
//! /// Remembers the last command.
//! struct Last;
//!
//! impl StateMachine for Last {
//!     fn apply(
//!         &mut self,
//!         commands: &[Command],
//!         state: &mut dyn StateWrite,
//!         answers: &mut Vec<Bytes>,
//!     ) -> Result<(), StateMachineError> {
//!         for command in commands {
//!             answers.push(state.get(b"last")?.unwrap_or_default());
//!             state.put(Bytes::from_static(b"last"), command.payload.clone());
//!         }
//!         Ok(())
//!     }
//!
//!     fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
//!         Ok(state.get(b"last")?.unwrap_or_default())
//!     }
//! }
//!
//! let mut machine = StateMachineHarness::new(|| Last)?;
//! assert_eq!(machine.apply(["a", "b"])?, ["", "a"]);
//! assert_eq!(machine.query("")?, "b");
//! let mut copy = machine.copy_by_snapshot()?;
//! assert_eq!(copy.query("")?, "b");
//! StateMachineHarness::check_determinism(|| Last, &["a", "b", "c"], &[""])?;
//! # Ok::<(), roadstead::applier::testing::HarnessError>(())
//! ```

use crate::{
    data,
    failure::Failure,
    host::Applier,
    ids::{GroupKey, QueryId, StateEpoch, TransferId},
    job::{Done, Job, Outcome, Work},
};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachine;
use roadstead_env::engine::{EngineError, Read, Space};
use roadstead_spec::{EntryId, Incarnation, Index, NodeId, Term};
use roadstead_store::{
    entry::{Entry, EntryKind},
    memory::MemoryEngine,
    prefix::{self, Local},
};
use std::{fmt, ops::ControlFlow, sync::Arc, time::Duration};

/// Small, so that a test's snapshot has several chunks.
const CHUNK_BYTES: usize = 64;
const GROUP: GroupKey = GroupKey { local: Local(1), incarnation: Incarnation(1) };

/// An error from [`StateMachineHarness`].
#[derive(Debug, thiserror::Error)]
pub enum HarnessError {
    /// The state machine returned an error, panicked, or returned the wrong number of responses. In
    /// production, its group would have stopped.
    #[error(transparent)]
    Stopped(#[from] Failure),
    /// The same commands produced different results. In production, the replicas would have
    /// diverged.
    #[error(
        "the state machine is not deterministic: with {way}, the {what} is {got}, but with one \
         command at a time it is {expected}"
    )]
    Diverged {
        /// How the commands were applied.
        way: &'static str,
        /// What differs: a command's response, the data, or a query's response.
        what: String,
        /// The result when the commands were applied as `way` describes.
        got: String,
        /// The result when the commands were applied one at a time.
        expected: String,
    },
    /// The in-memory store failed. This does not happen in normal use.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The harness got an unexpected internal result. This is a bug in Roadstead.
    #[error(
        "the test harness got the unexpected result {0}; please report this as a bug in Roadstead"
    )]
    Unexpected(String),
}

type Make = Arc<dyn Fn() -> Box<dyn StateMachine>>;

/// Runs one replica of a state machine on an in-memory store, without consensus.
pub struct StateMachineHarness {
    make: Make,
    engine: MemoryEngine,
    applier: Applier,
    epoch: StateEpoch,
    applied: EntryId,
    transfers: u64,
}

impl fmt::Debug for StateMachineHarness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateMachineHarness")
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

impl StateMachineHarness {
    /// Opens a state machine with no data. `make` must return a fresh instance, as at process
    /// startup. It is called again for every restart and every new replica.
    pub fn new<M: StateMachine>(make: impl Fn() -> M + 'static) -> Result<Self, HarnessError> {
        Self::begin(Arc::new(move || Box::new(make())))
    }

    fn begin(make: Make) -> Result<Self, HarnessError> {
        let engine = MemoryEngine::new();
        let applier = Applier::new(Arc::new(engine.clone()));
        let mut harness = Self {
            make,
            engine,
            applier,
            epoch: StateEpoch(1),
            applied: EntryId::default(),
            transfers: 0,
        };
        harness.restart()?;
        Ok(harness)
    }

    /// Applies commands in one batch and returns their responses. If the state machine fails, the
    /// data is unchanged.
    pub fn apply<C: Into<Bytes>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> Result<Vec<Bytes>, HarnessError> {
        let entry =
            |payload: C| Entry { term: Term(1), kind: EntryKind::Command, payload: payload.into() };
        self.apply_entries(commands.into_iter().map(entry).collect())
    }

    /// Applies the no-op entry that a new leader writes at the start of its term. It advances the
    /// applied index, and changes no data.
    pub fn apply_noop(&mut self) -> Result<(), HarnessError> {
        self.apply_entries(vec![Entry {
            term: Term(1),
            kind: EntryKind::Noop,
            payload: Bytes::new(),
        }])
        .map(drop)
    }

    fn apply_entries(&mut self, entries: Vec<Entry>) -> Result<Vec<Bytes>, HarnessError> {
        let first = self.applied.index.next();
        match self.run(Work::Apply { first, entries, answers_from: Some(first) })? {
            Outcome::Applied { through, answers, .. } => {
                self.applied = through;
                answers.into_iter().map(|(_, it)| it.map_err(|why| unexpected(&why))).collect()
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Runs a read-only query and returns its response.
    pub fn query(&mut self, query: impl Into<Bytes>) -> Result<Bytes, HarnessError> {
        match self.run(Work::Query {
            id: QueryId(0),
            min_applied: self.applied.index,
            query: query.into(),
            bytes_max: None,
        })? {
            Outcome::Answered { answer: Ok(answer), .. } => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    /// Simulates a process restart: opens a new instance of the state machine on the same data.
    pub fn restart(&mut self) -> Result<(), HarnessError> {
        let machine = (self.make)();
        match self.run(Work::Open { machine, epoch: self.epoch, log_base: self.applied.index })? {
            Outcome::Opened { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Creates a second replica by transferring a snapshot in chunks, as for a follower that has
    /// fallen too far behind.
    pub fn copy_by_snapshot(&mut self) -> Result<Self, HarnessError> {
        self.transfers += 1;
        let transfer = TransferId { sender: NodeId(1), number: self.transfers };
        let mut copy = Self::begin(self.make.clone())?;
        let open = Work::SnapshotOpen { transfer, to: NodeId(2), chunk_bytes: CHUNK_BYTES };
        let at = match self.run(open)? {
            Outcome::SnapshotOpened { at, .. } => at,
            other => return Err(unexpected(&other)),
        };
        if at.index == Index(0) {
            return Ok(copy);
        }
        let mut answer = copy.run(Work::StageBegin { transfer, at })?;
        let epoch = loop {
            answer = match answer {
                Outcome::StageWants { sequence, .. } => {
                    match self.run(Work::SnapshotRead { transfer, sequence })? {
                        Outcome::SnapshotChunk { chunk, .. } => {
                            copy.run(Work::StageChunk { transfer, chunk })?
                        }
                        other => return Err(unexpected(&other)),
                    }
                }
                Outcome::Staged { epoch, .. } => break epoch,
                other => return Err(unexpected(&other)),
            };
        };
        self.run(Work::SnapshotClose { transfer })?;
        copy.run(Work::Install { epoch })?;
        (copy.epoch, copy.applied) = (epoch, at);
        Ok(copy)
    }

    /// Returns all of the state machine's key-value pairs, in ascending key order.
    pub fn items(&self) -> Result<Vec<(Bytes, Bytes)>, HarnessError> {
        let mut items = Vec::new();
        let prefix = prefix::state_data(GROUP.local, self.epoch.0);
        let [(start, end), _] = data::epochs(GROUP.local, self.epoch.0, self.epoch.0);
        self.engine.scan(Space::State, &start..&end, &mut |key, value| {
            items.push((Bytes::copy_from_slice(prefix.strip(key).unwrap_or(key)), value));
            ControlFlow::Continue(())
        })?;
        Ok(items)
    }

    /// Returns the id of the last applied entry.
    pub fn applied(&self) -> EntryId {
        self.applied
    }

    /// Checks that the state machine is deterministic. Applies the commands in four ways: one at a
    /// time, in one batch, with a restart before each, and with a snapshot transfer halfway. The
    /// responses, the final data and the query results must be equal. This detects the common
    /// causes of divergence: clocks, randomness, unordered maps, state that `open` does not
    /// rebuild, and reads that miss earlier writes in the same batch.
    pub fn check_determinism<M: StateMachine>(
        make: impl Fn() -> M + 'static,
        commands: &[impl AsRef<[u8]>],
        queries: &[impl AsRef<[u8]>],
    ) -> Result<(), HarnessError> {
        let make: Make = Arc::new(move || Box::new(make()));
        let commands: Vec<Bytes> =
            commands.iter().map(|command| Bytes::copy_from_slice(command.as_ref())).collect();
        let expected = Run::of(&make, &commands, queries, Schedule::OneByOne)?;
        for way in [Schedule::AllAtOnce, Schedule::Restarts, Schedule::Snapshot] {
            Run::of(&make, &commands, queries, way)?.compare(&expected, way.name())?;
        }
        Ok(())
    }

    fn run(&mut self, work: Work) -> Result<Outcome, HarnessError> {
        let mut done = self.applier.turn(Duration::ZERO, &mut vec![Job::Group(GROUP, work)])?;
        if let Some(ticket) = self.applier.sync_wanted() {
            done.extend(self.applier.synced(&ticket.sync()?));
        }
        // There is no leader here who could propose them.
        done.retain(|done| !matches!(done, Done::Group(_, Outcome::Proposes { .. })));
        match done.pop() {
            Some(Done::Group(_, Outcome::Failed { reason, .. })) => Err(reason.into()),
            Some(Done::Group(_, outcome)) => Ok(outcome),
            other => Err(HarnessError::Unexpected(format!("{other:?}"))),
        }
    }
}

fn unexpected(outcome: &impl fmt::Debug) -> HarnessError {
    HarnessError::Unexpected(format!("{outcome:?}"))
}

#[derive(Clone, Copy)]
enum Schedule {
    OneByOne,
    AllAtOnce,
    Restarts,
    Snapshot,
}

impl Schedule {
    fn name(self) -> &'static str {
        match self {
            Self::OneByOne => "one command at a time",
            Self::AllAtOnce => "all commands at once",
            Self::Restarts => "a restart before each command",
            Self::Snapshot => "a snapshot in the middle",
        }
    }
}

/// What one way of applying led to.
struct Run {
    answers: Vec<Bytes>,
    items: Vec<(Bytes, Bytes)>,
    queried: Vec<Bytes>,
}

impl Run {
    fn of(
        make: &Make,
        commands: &[Bytes],
        queries: &[impl AsRef<[u8]>],
        way: Schedule,
    ) -> Result<Self, HarnessError> {
        let mut machine = StateMachineHarness::begin(make.clone())?;
        let mut answers = Vec::new();
        if let Schedule::AllAtOnce = way {
            answers = machine.apply(commands.iter().cloned())?;
        } else {
            for (place, command) in commands.iter().enumerate() {
                match way {
                    Schedule::Restarts => machine.restart()?,
                    Schedule::Snapshot if place == commands.len() / 2 => {
                        machine = machine.copy_by_snapshot()?
                    }
                    Schedule::OneByOne | Schedule::AllAtOnce | Schedule::Snapshot => {}
                }
                answers.extend(machine.apply([command.clone()])?);
            }
        }
        let queried = queries
            .iter()
            .map(|query| machine.query(Bytes::copy_from_slice(query.as_ref())))
            .collect::<Result<_, _>>()?;
        Ok(Self { answers, items: machine.items()?, queried })
    }

    fn compare(&self, expected: &Self, way: &'static str) -> Result<(), HarnessError> {
        let differs = |what: String, got: String, expected: String| {
            Err(HarnessError::Diverged { way, what, got, expected })
        };
        for (place, (got, expected)) in self.answers.iter().zip(&expected.answers).enumerate() {
            if got != expected {
                return differs(
                    format!("answer to command {place}"),
                    format!("{got:?}"),
                    format!("{expected:?}"),
                );
            }
        }
        if self.items != expected.items {
            let got =
                self.items.iter().filter(|item| !expected.items.contains(item)).collect::<Vec<_>>();
            let missing =
                expected.items.iter().filter(|item| !self.items.contains(item)).collect::<Vec<_>>();
            return differs("data".to_owned(), format!("{got:?}"), format!("{missing:?}"));
        }
        for (place, (got, expected)) in self.queried.iter().zip(&expected.queried).enumerate() {
            if got != expected {
                return differs(
                    format!("answer to query {place}"),
                    format!("{got:?}"),
                    format!("{expected:?}"),
                );
            }
        }
        Ok(())
    }
}
