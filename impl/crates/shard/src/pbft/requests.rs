//! What this node's own clients wait for: commands in bundles that it signed, until they are
//! executed here.
//!
//! A bundle that seems lost is sent again, and executed once. One that was passed over, since a
//! later one came first, is asked anew under another number. So a view change costs a client time
//! and nothing else.

use crate::{
    io::{Operation, ReplyTo, Request},
    timers::Millis,
};
use bytes::Bytes;
use roadstead_spec::Index;
use roadstead_store::{EntryKind, entry::Entry};
use std::collections::BTreeMap;

/// Bundles under way at most; what arrives meanwhile makes the next ones larger.
const OPEN_MAX: usize = 4;

/// A command that somebody waits for.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) reply: ReplyTo,
    pub(super) since: Millis,
    pub(super) deadline: Millis,
    pub(super) bytes: usize,
}

impl Waiting {
    fn again(self, command: Entry) -> Request {
        let operation = Operation::write(command.kind == EntryKind::Numbered, command.payload);
        Request { operation, deadline: self.deadline, reply: self.reply }
    }
}

/// A bundle of this node.
#[derive(Debug)]
pub(super) struct Own {
    /// Its entries, header first.
    pub(super) entries: Vec<Entry>,
    /// Who waits for each command; `None` if nobody does any more.
    pub(super) waiting: Vec<Option<Waiting>>,
    /// When it was made.
    pub(super) since: Millis,
    /// Where its header lies in the log.
    pub(super) place: Option<Index>,
}

impl Own {
    fn commands(self) -> impl Iterator<Item = (Option<Waiting>, Entry)> {
        self.waiting.into_iter().zip(self.entries.into_iter().skip(1))
    }
}

/// Bundles by number.
#[derive(Debug, Default)]
pub(super) struct Requests {
    newest: u64,
    open: BTreeMap<u64, Own>,
}

/// A command that was executed.
pub(super) struct Answered {
    pub(super) index: Index,
    pub(super) waiting: Waiting,
    pub(super) command: Entry,
    pub(super) answer: Bytes,
}

/// How a bundle ended.
pub(super) struct Ended {
    /// Commands that were executed, in the order of the answers.
    pub(super) answered: Vec<Answered>,
    /// Commands that were passed over; they were not executed and never will be.
    pub(super) passed_over: Vec<Request>,
    /// Bundles that have reached the state machine, with the place of each.
    pub(super) reached: Vec<(u64, Index)>,
}

impl Requests {
    /// Whether another bundle may be made.
    pub(super) fn has_room(&self) -> bool {
        self.open.len() < OPEN_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The number of the next bundle.
    pub(super) fn next(&mut self) -> u64 {
        self.newest += 1;
        self.newest
    }

    /// Adds the bundle with the newest number.
    pub(super) fn push(&mut self, own: Own) {
        self.open.insert(self.newest, own);
    }

    /// Commands that wait.
    pub(super) fn len(&self) -> usize {
        self.open.values().map(|own| own.waiting.len()).sum()
    }

    /// A bundle lies in the log. If it does so twice, only the first one is executed.
    pub(super) fn placed(&mut self, number: u64, at: Index) {
        if let Some(own) = self.open.get_mut(&number) {
            own.place.get_or_insert(at);
        }
    }

    /// The log was cut off from here on.
    pub(super) fn cut(&mut self, from: Index) {
        self.open.values_mut().for_each(|own| {
            own.place.take_if(|place| *place >= from);
        });
    }

    /// Bundles that are not in the log, in order.
    pub(super) fn unplaced(&self) -> impl Iterator<Item = &Own> {
        self.open.values().filter(|own| own.place.is_none())
    }

    /// Since when the oldest bundle waits for its commit. How long the state machine takes after
    /// that is not the primary's fault.
    pub(super) fn oldest(&self, committed: Index) -> Option<Millis> {
        let waits = |own: &&Own| own.place.is_none_or(|place| place > committed);
        self.open.values().filter(waits).map(|own| own.since).min()
    }

    /// The first command in the log that somebody waits for.
    pub(super) fn first(&self) -> Option<Index> {
        self.open.values().filter_map(|own| own.place).min().map(Index::next)
    }

    /// The state machine has executed entries through `through`, with these answers.
    pub(super) fn applied(&mut self, through: Index, answers: Vec<(Index, Bytes)>) -> Ended {
        let mut ended =
            Ended { answered: Vec::new(), passed_over: Vec::new(), reached: Vec::new() };
        let done = |_: &u64, own: &mut Own| {
            own.place.is_some_and(|place| place.plus(own.waiting.len() as u64) <= through)
        };
        let mut bundles: Vec<(Index, u64, Own)> = Vec::new();
        for (number, own) in self.open.extract_if(.., done) {
            let place = own.place.unwrap_or_default();
            ended.reached.push((number, place));
            bundles.push((place, number, own));
        }
        bundles.sort_unstable_by_key(|(place, ..)| *place);
        let mut answers = answers.into_iter().peekable();
        for (place, _, own) in bundles {
            for ((waiting, command), index) in own.commands().zip((place.next().0..).map(Index)) {
                while answers.next_if(|(of, _)| *of < index).is_some() {}
                match (waiting, answers.next_if(|(of, _)| *of == index)) {
                    (Some(waiting), Some((_, answer))) => {
                        ended.answered.push(Answered { index, waiting, command, answer })
                    }
                    (waiting, _) => ended.passed_over.extend(waiting.map(|it| it.again(command))),
                }
            }
        }
        // No primary takes a bundle after a later one, and no member executes it.
        let newest = ended.reached.last().map_or(0, |(number, _)| *number);
        let overtaken =
            self.open.extract_if(..newest, |_, _| true).flat_map(|(_, own)| own.commands());
        ended.passed_over.extend(overtaken.filter_map(|(it, command)| Some(it?.again(command))));
        ended
    }

    /// Takes out whom nobody can keep waiting any longer.
    pub(super) fn take_expired(&mut self, now: Millis) -> Vec<Waiting> {
        let all = self.open.values_mut().flat_map(|own| own.waiting.iter_mut());
        all.filter_map(|waiting| waiting.take_if(|waiting| waiting.deadline <= now)).collect()
    }

    /// Takes out everybody.
    pub(super) fn take_all(&mut self) -> Vec<Waiting> {
        let all = std::mem::take(&mut self.open).into_values().flat_map(|own| own.waiting);
        all.flatten().collect()
    }
}
