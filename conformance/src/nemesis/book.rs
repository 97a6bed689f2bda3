//! What the clients of a run asked and were told: the history of each key, and how long answers
//! took.

use super::{Failed, visitor::Tally, watchers::Revisions};
use crate::linear::{self, Change, NotLinearizable, Operation, Value};
use rand::{RngExt, rngs::StdRng};
use roadstead_proto::mvccpb::KeyValue;
use std::{
    collections::BTreeMap,
    fmt, fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Keys of a group that are in use at a time.
const KEYS: usize = 5;
/// Operations on a key, after which another takes its place: the history of one key stays short
/// enough to be checked.
const OPERATIONS_MAX: usize = 300;

/// A key of a group.
pub(super) type Place = (i32, u64);

/// What clients store for a number. It names the group, so that a leak shows wherever it is read.
pub(super) fn stored(group: i32, number: u64) -> String {
    format!("{group}:{number}")
}

/// An answer, for the report.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    pub(super) group: i32,
    /// Since the beginning.
    pub(super) at: Duration,
    pub(super) took: Duration,
}

/// How long answers took, and the longest time without one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latencies {
    /// Half of the answers took no longer.
    pub p50: Duration,
    /// The 99th percentile.
    pub p99: Duration,
    /// The slowest answer.
    pub max: Duration,
    /// No client was answered for so long.
    pub longest_gap: Duration,
}

/// What all clients together remember.
#[derive(Debug, Default)]
pub(super) struct Book {
    /// Counts calls and answers; also names values.
    moment: u64,
    /// By group. All use the same keys, so that a request to the wrong one spoils a history.
    next_key: BTreeMap<i32, u64>,
    /// Keys in use by group and size of their values, with the operations so far.
    keys: BTreeMap<(i32, usize), Vec<(u64, usize)>>,
    histories: BTreeMap<Place, Vec<Operation>>,
    /// By group.
    pub(super) revisions: BTreeMap<i32, Revisions>,
    pub(super) tally: Tally,
    pub(super) answered: Vec<Answered>,
    /// Changes that may have happened.
    pub(super) unknown: u64,
    /// Reads without an answer.
    pub(super) unanswered: u64,
    /// How often clients were told what.
    pub(super) errors: BTreeMap<String, u64>,
}

/// The book, as clients share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Shared(Arc<Mutex<Book>>);

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Book> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Book {
    pub(super) fn key(&mut self, rng: &mut StdRng, group: i32, value_bytes: usize) -> u64 {
        let keys = self.keys.entry((group, value_bytes)).or_default();
        if keys.len() < KEYS {
            let next = self.next_key.entry(group).or_default();
            keys.push((*next, 0));
            *next += 1;
        }
        let place = rng.random_range(0..keys.len());
        let (key, operations) = &mut keys[place];
        *operations += 1;
        let key = *key;
        if keys[place].1 == OPERATIONS_MAX {
            keys.swap_remove(place);
        }
        key
    }

    /// The number that a read or a watch has found in a group. It may be filled up with blanks.
    pub(super) fn number(&mut self, group: i32, item: &KeyValue) -> u64 {
        let text = String::from_utf8_lossy(item.value.trim_ascii_end());
        let own = text.strip_prefix(&format!("{group}:")).and_then(|it| it.parse().ok());
        own.unwrap_or_else(|| {
            let case = format!("group {group} has {text:.40} under {:?}", item.key);
            self.tally.note("a client sees a value that was not written to its group", case);
            0
        })
    }

    pub(super) fn revisions_of(&mut self, group: i32) -> &mut Revisions {
        self.revisions.entry(group).or_default()
    }

    /// Keys in use.
    pub(super) fn in_use(&self) -> Vec<Place> {
        self.keys
            .iter()
            .flat_map(|((group, _), keys)| keys.iter().map(|(key, _)| (*group, *key)))
            .collect()
    }

    pub(super) fn note(&mut self, place: Place, operation: Operation) {
        self.histories.entry(place).or_default().push(operation);
    }

    pub(super) fn last_found(&self, place: Place) -> Value {
        let last = self.histories.get(&place).and_then(|history| history.last())?;
        match last.change {
            Change::Write(value) => value,
            _ => last.answer.and_then(|(_, found)| found),
        }
    }

    /// A moment of its own, or a value of its own.
    pub(super) fn tick(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    pub(super) fn latencies(&self) -> Latencies {
        let mut took: Vec<Duration> = self.answered.iter().map(|answered| answered.took).collect();
        took.sort_unstable();
        let part = |percent: usize| {
            took.get((took.len() * percent / 100).min(took.len().saturating_sub(1)))
                .copied()
                .unwrap_or_default()
        };
        let gaps = self.answered.windows(2).filter_map(|pair| pair[1].at.checked_sub(pair[0].at));
        Latencies {
            p50: part(50),
            p99: part(99),
            max: took.last().copied().unwrap_or_default(),
            longest_gap: gaps.max().unwrap_or_default(),
        }
    }

    /// Whether every key's history is linearizable; how many operations were checked.
    ///
    /// # Errors
    /// The first that is not.
    pub(super) fn check(&self) -> Result<usize, Broken> {
        for (place, history) in &self.histories {
            linear::check(history).map_err(|why| Broken {
                place: *place,
                why,
                history: history.clone(),
            })?;
        }
        Ok(self.histories.values().map(Vec::len).sum())
    }
}

/// A history that is not linearizable.
#[derive(Debug)]
pub(super) struct Broken {
    place: Place,
    why: NotLinearizable,
    history: Vec<Operation>,
}

impl Broken {
    /// Keeps the history, for whoever wants to know what it was.
    pub(super) fn keep(&self, folder: &Path) -> Result<PathBuf, Failed> {
        let path = folder.join(format!("history-{}-{}.json", self.place.0, self.place.1));
        let lines: String = self
            .history
            .iter()
            .map(|operation| format!("{}\n", serde_json::json!(operation)))
            .collect();
        fs::write(&path, lines).map_err(Failed::io(&path))?;
        Ok(path)
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ((group, key), why) = (self.place, &self.why);
        write!(f, "the history of key {key} in group {group} is not linearizable: {why}")
    }
}
