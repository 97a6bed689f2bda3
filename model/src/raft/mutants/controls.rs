//! Changes that are no bugs: nothing may kill them.

use super::{Bug, Hunt, core, rules};
use crate::raft::{Build, Change, Environment, Job, Jobs, scopes::*};
use roadstead_spec::{
    Index, Term,
    outbox::Write,
    raft::{
        Behind, Config, Effect, Event, Gate, Leader, LogShape, Mark, Message, Paper, Params, Round,
        Slice, State, TermAt, step,
    },
};

rules! {
    OneStepBack {
        fn retry_at(log: &LogShape, _: u32, behind: &Behind) -> Index {
            behind.last.min(log.last()).prev()
        }
    }
    NeverCompacts {
        fn compact_through(_: &Params, _: &State, _: Index) -> Index { Index(0) }
    }
    EntryByEntry {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            let first = slice.prev.index.next().max(log.base().index);
            (first.0..=slice.last.0).map(Index).find(|index| {
                match (log.term_at(*index), slice.term_of(*index)) {
                    (TermAt::Known(own), Some(new)) => own != new,
                    (TermAt::Compacted, _) | (TermAt::Known(_), None) => false,
                    (TermAt::Beyond, _) => true,
                }
            })
        }
    }
    TailCountsAsFlushed {
        fn durable_at_start(log: &LogShape) -> Index { log.last() }
    }
    OldDurabilityCounts {
        fn durable_after(durable: Index, _: Term, mark: Mark) -> Index { durable.max(mark.index) }
    }
    TwoOpeningEntries {
        fn opening_entries() -> u64 { 2 }
    }
    LeaseEndsWithTransfer {
        fn confirmed_round(config: &Config, leader: &Leader) -> Round {
            if leader.heir.is_none() {
                Round(u64::MAX)
            } else {
                Paper::confirmed_round(config, leader)
            }
        }
    }
}

/// A halt is not noticed: no invariant that it guards is ever in danger while everybody follows the
/// protocol.
fn never_halts(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    step(params, state, event, out);
    out.retain(|effect| !matches!(effect, Effect::Halt { .. }));
}

/// Appends wait for the leader's disk: slower, as safe.
fn appends_wait(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    step(params, state, event, out);
    for effect in out {
        if let Effect::Send { gate, message: Message::AppendEntries { .. }, .. } = effect {
            *gate = Gate::AfterPersist;
        }
    }
}

/// Term and vote are two writes, the term first: a vote that is left from an older term binds more
/// than it has to.
fn term_before_vote(write: Write, jobs: &mut Jobs) {
    if let Write::Persist { hard: Some(hard), .. } | Write::InstallSnapshot { hard, .. } = &write {
        jobs.push_back(Job { reports: false, change: Change::Term(hard.term) });
    }
    jobs.push_back(Job { reports: true, change: Change::Whole(write) });
}

const EVERYWHERE: &[Hunt] =
    &[Hunt::Walks(WIDE_3, 7, 1_500), Hunt::Walks(STEPS_5, 7, 500), Hunt::Breadth(CONFLICTS, 200)];

/// Changes that are no bugs.
pub(super) const CONTROLS: &[Bug] = &[
    Bug {
        id: "B-S04",
        mechanism: "a snapshot or an append that conflicts with committed entries is accepted: \
                    unreachable while all members follow the protocol",
        source: "openraft#1892, as its maintainer shows",
        invariants: &[],
        build: Build::PAPER.stepping(never_halts),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-C27",
        mechanism: "a new leader assumes that its whole log is flushed; here that is true, since \
                    its RequestVote waited for all earlier writes",
        source: "openraft#2118",
        invariants: &[],
        build: core::<TailCountsAsFlushed>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-old-durability",
        mechanism: "a completed write of an older term counts for the leader's own log; none is \
            left when it is elected, for the same reason",
        source: "openraft#2118, the neighbouring change",
        invariants: &[],
        build: core::<OldDurabilityCounts>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-asks-itself",
        mechanism: "a candidate also sends RequestVote to itself",
        source: "a harmless variation",
        invariants: &[],
        build: Build::PAPER.within(Environment { asks_itself: true, ..Environment::DUTIFUL }),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-one-step-back",
        mechanism: "after a rejection, the leader backs off one entry at a time, as in the paper's \
                    figure 2",
        source: "Raft paper §5.3, unoptimized",
        invariants: &[],
        build: core::<OneStepBack>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-entry-by-entry",
        mechanism: "logs are compared entry by entry instead of run by run",
        source: "Raft paper fig. 2, verbatim",
        invariants: &[],
        build: core::<EntryByEntry>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-never-compacts",
        mechanism: "the log is never compacted",
        source: "a harmless variation",
        invariants: &[],
        build: core::<NeverCompacts>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-two-opening-entries",
        mechanism: "a term opens with two empty entries",
        source: "a harmless variation",
        invariants: &[],
        build: core::<TwoOpeningEntries>(),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-appends-wait",
        mechanism: "appends are sent only when the leader's own write is durable",
        source: "Raft paper, before dissertation §10.2.1",
        invariants: &[],
        build: Build::PAPER.stepping(appends_wait),
        hunts: EVERYWHERE,
    },
    Bug {
        id: "B-0-term-before-vote",
        mechanism: "term and vote are two writes, the term first",
        source: "hashicorp/raft#661, the harmless order",
        invariants: &[],
        build: Build::PAPER.within(Environment { split: term_before_vote, ..Environment::DUTIFUL }),
        hunts: &[Hunt::Harm(WIDE_3, 7, 3_000)],
    },
    Bug {
        id: "B-0-lease-until-transfer",
        mechanism: "a leader lease, which no ordinary election could violate, ends when a \
                    leadership transfer starts",
        source: "dissertation §6.4.1 with §3.10, beside B-R05",
        invariants: &[],
        build: core::<LeaseEndsWithTransfer>(),
        hunts: &[Hunt::Harm(TRANSFER_READS, 1, 5_000)],
    },
];
