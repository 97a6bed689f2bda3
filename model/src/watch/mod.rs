//! The watch model: one client's watch of one key, on production's `spec::watch::Cursor`.
//!
//! Members agree on the history (the Raft model), so a change of leader is only this to a watch:
//! its member stalls, applies, or jumps ahead by a snapshot, and the client may go to a member that
//! is anywhere in the history. Watches share nothing but the window, so one is enough.
//!
//! Follows `impl/crates/etcd/src/watch/feed.rs` and `stream.rs`.

mod catalog;
mod step;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    invariants::Broken,
    watch::{Cursor, Source, Window},
};
use serde::{Deserialize, Serialize};

/// A history of so many revisions.
#[derive(Clone, Copy, Debug)]
struct Watch {
    revisions: i64,
    decisions: Decisions,
}

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    poll: fn(&mut Cursor, Window) -> Option<Source>,
    sent: fn(i64) -> Cursor,
    changed: fn(Cursor, i64) -> Cursor,
    /// The revisions from this one on were compacted before the window had them.
    skipped: fn(Cursor, i64) -> Cursor,
    moved: fn(Cursor, Window) -> Cursor,
    progress: fn(Cursor, Window) -> Option<i64>,
}

impl Decisions {
    const PRODUCTION: Self = Self {
        poll: Cursor::poll,
        sent: Cursor::sent,
        changed: Cursor::changed,
        skipped: Cursor::changed,
        moved: Cursor::moved,
        progress: Cursor::progress,
    };
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    /// Bit `r`: revision `r` changes the watched key.
    changes: u16,
    /// The member's newest revision, and its oldest one.
    applied: i64,
    compacted: i64,
    window: Window,
    /// `None` before the watch begins, and after it was canceled.
    cursor: Option<Cursor>,
    /// A read of the store from this revision on is under way.
    reading: Option<i64>,
    /// Where the client would go on; 0 before the watch begins.
    resume: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    /// The history is chosen, and the watch begins.
    Begin { changes: u16, start: i64 },
    /// The member applies a revision. Several of these and compactions in a row are a snapshot.
    Apply,
    /// It gives up its oldest revision.
    Compact,
    /// The window reads the store, up to a revision.
    Feed(i64),
    /// The window gives up its oldest revision.
    Evict,
    /// The watch has its turn, and sends from the window up to a revision at most.
    Poll(i64),
    /// The store answers the watch, up to a revision.
    Answer(i64),
    /// The client is sent a progress notification, if that is allowed.
    Progress,
    /// The client goes on at a member that has applied so much.
    Reconnect(i64),
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-K1",
        statement: "a watch delivers each change since its start once and in order, even if its \
                    client resumes after an event or a progress notification",
        source: "etcd's API guarantees: ordered, unique, reliable, resumable, bookmarkable",
    },
    Invariant {
        id: "I-K2",
        statement: "a watch that waits has delivered every change that its member has read",
        source: "etcd's API guarantees: reliable",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a change is delivered from memory", twin_of: &["I-K1"] },
    Sometimes { name: "a change is delivered from the store", twin_of: &["I-K1"] },
    Sometimes { name: "a progress notification is sent", twin_of: &["I-K1"] },
    Sometimes { name: "a watch is canceled by a compaction", twin_of: &["I-K1"] },
    Sometimes { name: "a snapshot passes a watch that waits", twin_of: &["I-K2"] },
];
const FROM_MEMORY: usize = 0;
const FROM_STORE: usize = 1;
const NOTIFIED: usize = 2;
const CANCELED: usize = 3;
const PASSED: usize = 4;

impl Model for Watch {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["client", "member", "window", "watch"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let (window, cursor, reading) = (Window::after(0), None, None);
        State { changes: 0, applied: 0, compacted: 0, window, cursor, reading, resume: 0 }
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        if state.resume == 0 {
            for changes in (0..1 << self.revisions).map(|bits| bits << 1) {
                out.extend((1..=self.revisions).map(|start| Action::Begin { changes, start }));
            }
        }
        if state.cursor.is_none() {
            return;
        }
        let Window { since, through } = state.window;
        out.extend((state.applied < self.revisions).then_some(Action::Apply));
        out.extend((state.compacted < state.applied).then_some(Action::Compact));
        out.extend((through + 1..=state.applied).map(Action::Feed));
        out.extend((since < through).then_some(Action::Evict));
        match state.reading {
            Some(from) => out.extend((from..=state.applied).map(Action::Answer)),
            None => out.extend((since..=through).map(Action::Poll).chain([Action::Progress])),
        }
        out.extend((0..=self.revisions).map(Action::Reconnect));
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Begin { .. } | Action::Reconnect(_) => 0,
            Action::Apply | Action::Compact => 1,
            Action::Feed(_) | Action::Evict => 2,
            Action::Poll(_) | Action::Answer(_) | Action::Progress => 3,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = state.clone();
        state.take(&self.decisions, action, seen)?;
        state.waits_rightly()?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let server = |event: &str| Step::local("server", event);
        let mut step = match action {
            Action::Begin { start, .. } => {
                let changes: Vec<i64> = after.changes_in(1, self.revisions).collect();
                let request =
                    format!("Watch(start_revision={start}) of a key that changes at {changes:?}");
                Step::message("client", "server", &request)
            }
            Action::Apply => server(&format!("applies revision {}", after.applied)),
            Action::Compact => server(&format!("compacts to revision {}", after.compacted)),
            Action::Feed(to) => server(&format!("caches events through revision {to}")),
            Action::Evict => server("evicts the oldest cached revision"),
            Action::Poll(to) => server(&format!("polls the watch, up to revision {to}")),
            Action::Answer(to) => server(&format!("reads the store through revision {to}")),
            Action::Progress => Step::message("server", "client", "progress notification"),
            Action::Reconnect(at) => {
                Step::local("client", &format!("reconnects to a server at revision {at}"))
            }
        };
        let cursor = |state: &State| match state.cursor {
            Some(Cursor::New(next)) => format!("new at {next}"),
            Some(Cursor::Unsynced(next)) => format!("unsynced at {next}"),
            Some(Cursor::Ahead(next)) => format!("waiting for {next}"),
            Some(Cursor::Synced) => "synced".to_owned(),
            None => "canceled".to_owned(),
        };
        step.change(&cursor(before), &cursor(after));
        let State { applied, compacted, window: Window { since, through }, .. } = after;
        step.details.push(format!("store [{compacted}, {applied}], cache ({since}, {through}]"));
        step
    }
}
