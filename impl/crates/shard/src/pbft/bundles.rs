//! The bundles that this node has signed and not yet executed, and the clients that wait for them.
//!
//! A bundle that seems lost is sent again, and executed once. If a later bundle overtakes it, it is
//! skipped, and its commands go into a new one. So a view change costs a client only time.

use crate::{
    io::{Operation, ReplyTo, Request},
    timers::Millis,
};
use roadstead_base::answer::Answer;
use roadstead_spec::Index;
use roadstead_store::{EntryKind, entry::Entry};
use std::collections::BTreeMap;

/// Bundles in flight at most; what arrives meanwhile makes the next ones larger.
const IN_FLIGHT_MAX: usize = 4;
/// How long a small bundle waits at most for clients that have just got their responses.
const LINGER_MS_MAX: u64 = 4;

/// A client that waits for a command.
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) reply: ReplyTo,
    pub(super) since: Millis,
    pub(super) deadline: Millis,
    pub(super) bytes: usize,
}

impl Waiter {
    fn retry(self, command: Entry) -> Request {
        let operation = Operation::write(command.kind == EntryKind::Numbered, command.payload);
        Request { operation, deadline: self.deadline, reply: self.reply }
    }
}

/// A bundle of this node.
#[derive(Debug)]
pub(super) struct PendingBundle {
    /// Its entries, header first.
    pub(super) entries: Vec<Entry>,
    /// Who waits for each command; `None` if nobody does any more.
    pub(super) waiters: Vec<Option<Waiter>>,
    /// When it was made.
    pub(super) since: Millis,
    /// Where its header lies in the log.
    pub(super) at: Option<Index>,
}

impl PendingBundle {
    fn commands(self) -> impl Iterator<Item = (Option<Waiter>, Entry)> {
        self.waiters.into_iter().zip(self.entries.into_iter().skip(1))
    }
}

/// Bundles by number.
#[derive(Debug, Default)]
pub(super) struct PendingBundles {
    newest: u64,
    open: BTreeMap<u64, PendingBundle>,
    /// How many clients got the latest responses, and until when their next writes are expected.
    returning: (usize, Millis),
}

/// A command that was executed.
pub(super) struct Answered {
    pub(super) index: Index,
    pub(super) waiter: Waiter,
    pub(super) command: Entry,
    pub(super) answer: Answer,
}

/// What applied entries mean for the pending bundles.
#[derive(Default)]
pub(super) struct Applied {
    /// Commands that were executed, in the order of the answers.
    pub(super) answered: Vec<Answered>,
    /// Commands that were not executed, and never will be.
    pub(super) skipped: Vec<Request>,
    /// Number and index of each bundle that has reached the state machine.
    pub(super) bundles: Vec<(u64, Index)>,
}

impl PendingBundles {
    pub(super) fn has_room(&self) -> bool {
        self.open.len() < IN_FLIGHT_MAX
    }

    /// Until when a bundle of so many commands should wait for more; `None` if it should go now.
    ///
    /// A batch costs the same signatures and fsyncs whatever its size, and a few early requests
    /// would take all slots in the pipeline from the many behind them. A bundle therefore waits
    /// until it is as large as those in flight together, or as what has just been answered.
    pub(super) fn delay(&self, commands: usize, now: Millis, ms_max: u64) -> Option<Millis> {
        // An empty bundle stands for at least one read.
        let in_flight = self.open.values().map(|own| own.waiters.len().max(1)).sum();
        let newest = self.open.values().next_back().map(|own| (in_flight, own.since.plus(ms_max)));
        let (expected, until) = newest.unwrap_or(self.returning);
        (commands.max(1) < expected && now < until).then_some(until)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The number of the next bundle.
    pub(super) fn next(&mut self) -> u64 {
        self.newest += 1;
        self.newest
    }

    /// The number of the newest one that waits.
    pub(super) fn last(&self) -> Option<u64> {
        self.open.keys().next_back().copied()
    }

    /// Adds the bundle with the newest number.
    pub(super) fn push(&mut self, own: PendingBundle) {
        self.open.insert(self.newest, own);
    }

    /// Commands that wait.
    pub(super) fn len(&self) -> usize {
        self.open.values().map(|own| own.waiters.len()).sum()
    }

    /// A bundle lies in the log. If it does so twice, only the first one is executed.
    pub(super) fn on_append(&mut self, number: u64, at: Index) {
        if let Some(own) = self.open.get_mut(&number) {
            own.at.get_or_insert(at);
        }
    }

    pub(super) fn on_truncate(&mut self, from: Index) {
        self.open.values_mut().for_each(|own| {
            own.at.take_if(|at| *at >= from);
        });
    }

    /// Bundles that are not in the log, in order.
    pub(super) fn unlogged(&self) -> impl Iterator<Item = &[Entry]> {
        self.open.values().filter(|own| own.at.is_none()).map(|own| &own.entries[..])
    }

    /// Since when the oldest bundle waits for its commit. How long the state machine takes after
    /// that is not the primary's fault.
    pub(super) fn oldest(&self, committed: Index) -> Option<Millis> {
        let waits = |own: &&PendingBundle| own.at.is_none_or(|at| at > committed);
        self.open.values().filter(waits).map(|own| own.since).min()
    }

    /// The first command in the log that somebody waits for.
    pub(super) fn first(&self) -> Option<Index> {
        self.open.values().filter_map(|own| own.at).min().map(Index::next)
    }

    /// The state machine has executed entries through `through`, with these answers.
    pub(super) fn on_applied(
        &mut self,
        now: Millis,
        through: Index,
        answers: Vec<(Index, Answer)>,
    ) -> Applied {
        let mut applied = Applied::default();
        let done = |_: &u64, own: &mut PendingBundle| {
            own.at.is_some_and(|at| at.plus(own.waiters.len() as u64) <= through)
        };
        let mut bundles: Vec<(u64, PendingBundle)> = self.open.extract_if(.., done).collect();
        applied.bundles.extend(bundles.iter().filter_map(|(number, own)| Some((*number, own.at?))));
        bundles.sort_unstable_by_key(|(_, own)| own.at);
        if let Some((_, last)) = bundles.last() {
            // In proportion to the latency, so that a fast group waits for no timer.
            let linger = (now.since(last.since) / 2).min(LINGER_MS_MAX);
            self.returning = (last.waiters.len(), now.plus(linger));
        }
        let mut answers = answers.into_iter().peekable();
        for (_, own) in bundles {
            let indexes = (own.at.unwrap_or_default().next().0..).map(Index);
            for ((waiter, command), index) in own.commands().zip(indexes) {
                while answers.next_if(|(of, _)| *of < index).is_some() {}
                match (waiter, answers.next_if(|(of, _)| *of == index)) {
                    (Some(waiter), Some((_, answer))) => {
                        applied.answered.push(Answered { index, waiter, command, answer })
                    }
                    (waiter, _) => applied.skipped.extend(waiter.map(|it| it.retry(command))),
                }
            }
        }
        // No primary takes a bundle after a later one, and no member executes it.
        let newest = applied.bundles.last().map_or(0, |(number, _)| *number);
        applied.skipped.extend(self.take_before(newest));
        applied
    }

    /// The requests in the bundles before this number, which will never be executed.
    pub(super) fn take_before(&mut self, number: u64) -> Vec<Request> {
        let commands = self.open.extract_if(..number, |_, _| true).flat_map(|it| it.1.commands());
        commands.filter_map(|(waiter, command)| Some(waiter?.retry(command))).collect()
    }

    /// Removes the clients whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: Millis) -> Vec<Waiter> {
        let all = self.open.values_mut().flat_map(|own| own.waiters.iter_mut());
        all.filter_map(|waiter| waiter.take_if(|waiter| waiter.deadline <= now)).collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Waiter> {
        let all = std::mem::take(&mut self.open).into_values().flat_map(|own| own.waiters);
        all.flatten().collect()
    }
}
