//! The model of a state machine with a database of its own, on production's `spec::database`.
//!
//! One member has three stores. The log is always synced, and names the epoch in use. The host's
//! store and the database commit atomically and in order, but a power cut keeps only a prefix of
//! the commits since their last sync. A kill keeps all commits and makes none durable. Either may
//! come between any two steps, any number of times.
//!
//! Members agree on the log (the models of the protocols), so its entries are fixed.

mod catalog;
mod step;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes};
use roadstead_spec::{
    database::{Found, Resume},
    invariants::Broken,
};
use serde::{Deserialize, Serialize};

/// A member that gets these entries, and at most so many snapshots.
#[derive(Clone, Copy, Debug)]
struct Database {
    log: &'static [Entry],
    snapshots: u8,
    decisions: Decisions,
}

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    resume: fn(Found) -> Resume,
    durable: fn(bool, u64, u64) -> u64,
    /// Whether the log may name a staged epoch, given whether the host's store was synced.
    may_name: fn(bool) -> bool,
    /// The records that `Open` restores the database with, given those that it holds.
    kept: fn(Records) -> Records,
    /// The steps of a load that resumes with the database, and with an open image.
    with_database: &'static [Step],
    with_image: fn(Data) -> Vec<Step>,
    /// The steps of a batch that ends open, from the database's data before and after it.
    commit: fn(Data, Data) -> Vec<Step>,
    /// What follows them if the batch had an `Open`.
    after_open: &'static [Step],
}

#[derive(Clone, Copy, Debug)]
enum Entry {
    /// The first one of a term.
    Empty,
    Command,
    /// The three entries that restore a backup.
    Begin,
    Piece,
    Open,
}

/// What the host stores with the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Records {
    applied: u64,
    is_closed: bool,
    /// A command or an `Open` was applied, so `Begin` is refused.
    is_used: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Data {
    records: Records,
    /// One decimal digit for each piece and command that it is made of: the entry's index.
    content: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Image {
    records: Records,
    pieces: Option<u64>,
}

/// What is durable, followed by what each commit since then has left.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Store<T>(Vec<T>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    base: u64,
    last: u64,
    /// Two epochs suffice: staging a snapshot replaces the one that the log does not name.
    epoch: usize,
    host: Store<[Image; 2]>,
    database: Store<Data>,
    memory: Memory,
    snapshots: u8,
}

/// What a crash loses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Memory {
    records: Records,
    synced: u64,
    /// What is left of a load or a batch.
    steps: Vec<Step>,
    /// Each with its index, and whether the host's store was synced since.
    checkpoint: Option<(u64, bool)>,
    staged: Option<(u64, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Step {
    Load,
    Restore(Data),
    Commit(Data),
    Sync,
    DeletePieces,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Append,
    /// A batch through this entry begins.
    Apply(u64),
    /// The next step of a load or a batch.
    Continue,
    SyncDatabase,
    SyncHost,
    /// A checkpoint captures its index.
    Capture,
    Compact,
    /// The snapshot of this entry is staged.
    Stage(u64),
    /// The log names the staged epoch, and keeps or drops the entries after the snapshot.
    Install {
        keeps_tail: bool,
    },
    Kill,
    /// Each store keeps so many of its unsynced commits.
    PowerCut {
        host: usize,
        database: usize,
    },
}

const SOURCE: &str = "`spec::database`";
const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-H1",
        statement: "after any crash, the database or the image holds the state of an entry \
                    between the log's base and its end",
        source: SOURCE,
    },
    Invariant {
        id: "I-H2",
        statement: "an image that a member resumes with, or that a closed group adds to, has all \
                    its pieces",
        source: SOURCE,
    },
    Invariant {
        id: "I-H3",
        statement: "once a group has applied a command or a whole restore, its database holds \
                    exactly the state of the applied entry",
        source: SOURCE,
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a power cut loses commits of the database", twin_of: &["I-H1", "I-H3"] },
    Sometimes { name: "the log is compacted", twin_of: &["I-H1"] },
    Sometimes { name: "a closed group's log is compacted past its database", twin_of: &["I-H1"] },
    Sometimes { name: "an image replaces the database's content", twin_of: &["I-H2", "I-H3"] },
    Sometimes { name: "a member resumes closed", twin_of: &["I-H2"] },
    Sometimes { name: "a member resumes with its database, and finds pieces", twin_of: &["I-H2"] },
    Sometimes { name: "a command follows `Open` in one batch", twin_of: &["I-H3"] },
    // Why I-H3 leaves out unused groups: a crash after the restore of `Open` may leave no image.
    Sometimes { name: "an unused group is open with the backup's content", twin_of: &["I-H3"] },
];
const LOST: usize = 0;
const COMPACTED: usize = 1;
const COMPACTED_CLOSED: usize = 2;
const REPLACED: usize = 3;
const RESUMED_CLOSED: usize = 4;
const PIECES_LEFT: usize = 5;
const COMMAND_AFTER_OPEN: usize = 6;
const EARLY_CONTENT: usize = 7;

impl Model for Database {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["apply", "checkpoint", "snapshot", "crash"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State {
            base: 0,
            last: 0,
            epoch: 0,
            host: Store(vec![[Image::default(); 2]]),
            database: Store(vec![Data::default()]),
            memory: Memory::default(),
            snapshots: self.snapshots,
        }
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let Memory { records, ref steps, checkpoint, staged, .. } = state.memory;
        let (next, end) = (records.applied + 1, self.log.len() as u64);
        if steps.is_empty() {
            // An append changes nothing for a batch or a load, so it may as well follow them.
            out.extend((state.last < end).then_some(Action::Append));
            out.extend((next..=state.last).map(Action::Apply));
            out.extend((!records.is_closed).then_some(Action::SyncDatabase));
            out.extend(checkpoint.is_none().then_some(Action::Capture));
            match staged {
                None if state.snapshots > 0 => out.extend((next..=end).map(Action::Stage)),
                Some((at, is_synced)) if at >= next && (self.decisions.may_name)(is_synced) => {
                    out.extend([true, false].map(|keeps_tail| Action::Install { keeps_tail }));
                }
                _ => {}
            }
        } else {
            out.push(Action::Continue);
        }
        out.extend(matches!(checkpoint, Some((_, true))).then_some(Action::Compact));
        out.extend([Action::SyncHost, Action::Kill]);
        for host in 0..state.host.0.len() {
            out.extend(
                (0..state.database.0.len()).map(|database| Action::PowerCut { host, database }),
            );
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Append | Action::Apply(_) | Action::Continue => 0,
            Action::SyncDatabase | Action::SyncHost | Action::Capture | Action::Compact => 1,
            Action::Stage(_) | Action::Install { .. } => 2,
            Action::Kill | Action::PowerCut { .. } => 3,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = state.clone();
        state.take(self, action, seen)?;
        state.check(self, seen)?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> crate::Step {
        let host = |event: &str| crate::Step::local("host", event);
        let call = |event: &str| crate::Step::message("host", "database", event);
        let mut step = match action {
            Action::Append => host(&format!(
                "appends entry {} ({:?})",
                after.last, self.log[before.last as usize]
            )),
            Action::Apply(through) => host(&format!("starts to apply entries through {through}")),
            Action::Continue => match &before.memory.steps[0] {
                Step::Load => host("loads the group"),
                Step::Restore(data) => call(&format!("restore(applied={})", data.records.applied)),
                Step::Commit(data) => call(&format!("commit(applied={})", data.records.applied)),
                Step::Sync => call("sync"),
                Step::DeletePieces => host("deletes the pieces of the image"),
            },
            Action::SyncDatabase => crate::Step::local("database", "fsync completes"),
            Action::SyncHost => host("fsync completes"),
            Action::Capture => host("starts a checkpoint"),
            Action::Compact => host(&format!("compacts the log through {}", after.base)),
            Action::Stage(at) => host(&format!("stages the snapshot of entry {at}")),
            Action::Install { keeps_tail: true } => host("installs the snapshot, keeps the log"),
            Action::Install { keeps_tail: false } => {
                host("installs the snapshot, discards the log")
            }
            Action::Kill => crate::Step::global("the process is killed"),
            Action::PowerCut { host, database } => crate::Step::global(&format!(
                "power fails; unsynced commits kept: host {host}, database {database}"
            )),
        };
        step.details.push(after.describe());
        step
    }
}
