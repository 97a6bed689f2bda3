//! The model of the client table, on production's `spec::sessions`.
//!
//! Members agree on the log (the models of the protocols). A client may name any floor. Each
//! command may get into the log at any time, any number of times, also after later ones. A member
//! that lies may put another command under its stamp.

mod catalog;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    EntryId, Index,
    invariants::Broken,
    sessions::{Client, Execution, Kept, Stamp, Table, Verdict},
};
use serde::{Deserialize, Serialize};

/// Client, slot and number of each command.
const COMMANDS: [(u64, u8, u64); 5] = [(1, 0, 1), (1, 0, 2), (1, 1, 1), (2, 0, 1), (3, 0, 1)];
/// Digests of a client's command, and of a liar's.
const OWN: [u8; 16] = [0; 16];
const FORGED: [u8; 16] = [1; 16];

/// What a mutant may replace.
pub(crate) type Judge = for<'a> fn(&'a Table, &Stamp, [u8; 16], Index) -> Verdict<'a>;

/// A log of so many entries, and a table of so many bytes.
#[derive(Clone, Copy, Debug)]
struct Sessions {
    entries: u64,
    bytes: usize,
    judge: Judge,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    last: Index,
    table: Table,
    /// Of each command, from its first attempt on.
    floors: [Option<u64>; COMMANDS.len()],
    executed: [Option<Index>; COMMANDS.len()],
}

/// The next entry is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    command: usize,
    floor: u64,
    forged: bool,
}

pub(crate) const EXECUTED_ONCE: Invariant = Invariant {
    id: "I-O1",
    statement: "a command with a sequence number is executed at most once",
    source: "Dissertation §6.3",
};

const INVARIANTS: &[Invariant] = &[
    EXECUTED_ONCE,
    Invariant {
        id: "I-O2",
        statement: "a retried command gets the response from its original execution",
        source: "Dissertation §6.3",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a command is retried after its session was evicted", twin_of: &["I-O1"] },
    Sometimes { name: "a command is executed after a session was evicted", twin_of: &["I-O1"] },
    Sometimes { name: "a cached response is returned", twin_of: &["I-O2"] },
];
const FORGOTTEN: usize = 0;
const GOES_ON: usize = 1;
const ANSWERED_AGAIN: usize = 2;

impl Model for Sessions {
    type State = State;
    type Action = Attempt;

    const KINDS: &'static [&'static str] = &["client", "liar"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::default()
    }

    fn actions(&self, state: &State, out: &mut Vec<Attempt>) {
        let last = state.last.0;
        for (command, floor) in state.floors.iter().enumerate().filter(|_| last < self.entries) {
            let floors = floor.map_or(0..=last + 1, |floor| floor..=floor);
            out.extend(floors.map(|floor| Attempt { command, floor, forged: false }));
            out.push(Attempt { command, floor: last, forged: true });
        }
    }

    fn kind(&self, attempt: Attempt) -> usize {
        attempt.forged.into()
    }

    fn step(&self, state: &mut State, attempt: Attempt, seen: &mut Seen) -> Result<Moved, Broken> {
        state.last = state.last.next();
        let (client, slot, number) = COMMANDS[attempt.command];
        let stamp =
            Stamp { client: Client::Drawn(client), slot, number, floor: Index(attempt.floor) };
        let command = if attempt.forged { FORGED } else { OWN };
        let verdict = (self.judge)(&state.table, &stamp, command, state.last);
        if !attempt.forged {
            state.floors[attempt.command] = Some(attempt.floor);
            let executed = &mut state.executed[attempt.command];
            seen.note_if(
                FORGOTTEN,
                executed.is_some() && !state.table.sessions().contains_key(&stamp.client),
            );
            seen.note_if(GOES_ON, verdict == Verdict::New && state.table.horizon() > Index(0));
            seen.note_if(ANSWERED_AGAIN, matches!(verdict, Verdict::Seen(_)));
            check(verdict, *executed)?;
            *executed = executed.or((verdict == Verdict::New).then_some(state.last));
        }
        if verdict == Verdict::New {
            let at = EntryId { index: state.last, ..EntryId::default() };
            state.table.record(&stamp, Execution { command, at, answer: Kept::Whole(Vec::new()) });
            while state.table.evict(self.bytes).is_some() {}
        }
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &State, attempt: Attempt, after: &State) -> Step {
        let ((client, slot, number), floor) = (COMMANDS[attempt.command], attempt.floor);
        let forged = if attempt.forged { "forged " } else { "" };
        let command = format!("{forged}command(slot={slot}, number={number}, floor={floor})");
        let mut step = Step::message(&format!("C{client}"), "group", &command);
        if before.executed != after.executed {
            step.effects.push("executed".to_owned());
        }
        let horizon = |state: &State| format!("horizon={}", state.table.horizon());
        step.change(&horizon(before), &horizon(after));
        step
    }
}

fn check(verdict: Verdict<'_>, executed: Option<Index>) -> Result<(), Broken> {
    match (verdict, executed) {
        (Verdict::New, Some(first)) => Err(Broken {
            invariant: "I-O1",
            values: format!("the command was already executed in entry {first}"),
        }),
        (Verdict::Seen(told), _) if executed != Some(told.at.index) => Err(Broken {
            invariant: "I-O2",
            values: format!("entry {} had another command", told.at.index),
        }),
        _ => Ok(()),
    }
}
