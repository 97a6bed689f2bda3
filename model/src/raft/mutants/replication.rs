//! Replication, commit, acknowledgement.

use super::{Bug, Hunt, core, outbox, outbox_rules, rules};
use crate::raft::{Build, scopes::*, script};
use roadstead_spec::{
    EntryId, Index, Term,
    outbox::{Action, Outbox, Ticket, Write},
    raft::{
        Append, Behind, Config, Effect, Event, Gate, Invariant, Leader, LogShape, Mark, Message,
        Origin, Paper, Params, Run, Slice, State, TermAt, step,
    },
};

rules! {
    CountsOlderTerms {
        fn may_commit(log: &LogShape, _: Term, index: Index) -> bool {
            matches!(log.term_at(index), TermAt::Known(_))
        }
    }
    StopsAtOlderTerm {
        fn may_commit(log: &LogShape, term: Term, _: Index) -> bool {
            log.runs().iter().all(|run| run.term == term)
        }
    }
    TruncatesWhatMatches {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            let first = slice.prev.index.max(log.base().index).next();
            (first <= slice.last).then_some(first)
        }
    }
    TruncatesBehindEmpty {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            let first = slice.prev.index.max(log.base().index).next();
            (first <= slice.last && first <= log.last())
                .then_some(first)
                .or_else(|| Paper::first_missing(log, slice))
        }
    }
    CommitGoesBack {
        fn follower_commit(_: &State, leader_commit: Index, verified: Index) -> Index {
            leader_commit.min(verified)
        }
    }
    CommitsUnverified {
        fn follower_commit(state: &State, leader_commit: Index, _: Index) -> Index {
            state.commit.max(leader_commit.min(state.log.last()))
        }
    }
    LateAckCounts {
        fn matched_after(_: Index, acknowledged: Index) -> Index { acknowledged }
    }
    UnsortedProgress {
        fn quorum_index(config: &Config, leader: &Leader) -> Index {
            let matched: Vec<Index> =
                leader.peers.iter().map(|(_, peer)| peer.matched).chain([leader.durable]).collect();
            matched[matched.len() - Self::quorum(config.voters().count())]
        }
    }
    OwnCopyTooEarly {
        fn durable_after_append(_: Index, last: Index) -> Index { last }
    }
    AcknowledgesBeforeDisk {
        fn append_answer_gate() -> Gate { Gate::Now }
    }
    GapsMatch {
        fn prev_matches(log: &LogShape, prev: EntryId) -> bool {
            match log.term_at(prev.index) {
                TermAt::Known(term) => term == prev.term,
                TermAt::Compacted | TermAt::Beyond => true,
            }
        }
    }
    NeverSendsSnapshots {
        fn retry_at(log: &LogShape, most: u32, behind: &Behind) -> Index {
            Paper::retry_at(log, most, behind).max(log.base().index)
        }
    }
    OpeningEntryCountsEarly {
        fn durable_after_append(durable: Index, last: Index) -> Index {
            if durable == Index(0) { last } else { durable }
        }
    }
    NeverComparesTerms {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            (slice.last > log.last()).then(|| log.last().next())
        }
    }
    OverwritesFromTheStart {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            (slice.last > slice.prev.index && slice.prev.index <= log.base().index)
                .then(|| log.base().index.next())
                .or_else(|| Paper::first_missing(log, slice))
        }
    }
    AcknowledgesOwnLast {
        fn verified(log: &LogShape, _: &Slice) -> Index { log.last() }
    }
    AcknowledgesOneMore {
        fn verified(_: &LogShape, slice: &Slice) -> Index { slice.last.next() }
    }
    CannotCutTheFirst {
        fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
            Paper::first_missing(log, slice)
                .filter(|first| *first > log.base().index.next() || *first > log.last())
        }
    }
    NoOpeningEntry {
        fn opening_entries() -> u64 { 0 }
    }
    AsksAtTheSamePlace {
        fn retry_at(log: &LogShape, _: u32, behind: &Behind) -> Index {
            behind.last.min(log.last())
        }
    }
}

outbox_rules! {
    RewritesCountAsDurable {
        fn gates_wait_for(write: &Write) -> bool {
            !matches!(write, Write::Persist { truncate_from: Some(_), .. })
        }
    }
    AppliesBeforeDurable {
        fn apply_through(committed: Index, _: Index) -> Index { committed }
    }
}

/// A leader that steps down rolls its uncommitted entries back.
fn rolls_back(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let led = state.as_leader().is_some();
    step(params, state, event, out);
    if led && state.as_leader().is_none() && state.log.last() > state.commit {
        let from = state.commit.next();
        let runs = state.log.runs().iter().copied().filter(|run| run.first < from).collect();
        let mark = Mark { term: state.hard.term, index: state.commit };
        state.log = LogShape::from_runs(state.log.base(), runs, state.commit)
            .unwrap_or_else(|_| state.log.clone());
        out.push(Effect::Persist {
            hard: Some(state.hard),
            truncate_from: Some(from),
            append: None,
            mark,
        });
    }
}

/// A client's entry is accepted by a leader and stamped after it stepped down, with the term of
/// another leader.
fn stamps_late(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let led = state.as_leader().is_some();
    step(params, state, event, out);
    if led && state.as_leader().is_none() && state.log.last_id().term < state.hard.term {
        let term = state.hard.term;
        let first = state.log.last().next();
        let run = Run { term, first };
        let runs = state.log.runs().iter().copied().chain([run]).collect();
        if let Ok(log) = LogShape::from_runs(state.log.base(), runs, first) {
            state.log = log;
            let append = Append {
                runs: [run].into_iter().collect(),
                last: first,
                origin: Origin::Proposed,
                configs: Default::default(),
            };
            out.push(Effect::Persist {
                hard: None,
                truncate_from: None,
                append: Some(append),
                mark: Mark { term, index: first },
            });
        }
    }
}

/// A late refusal of a probe long answered is taken for a log that went back, and ends the process.
fn late_refusal_panics(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let reverts = match (&event, state.as_leader()) {
        (
            Event::Receive {
                from,
                message: Message::AppendEntriesResponse { term, result: Err(behind), .. },
            },
            Some(leader),
        ) => {
            *term == state.hard.term
                && leader.peers.get(*from).is_some_and(|peer| behind.last < peer.matched)
        }
        _ => false,
    };
    step(params, state, event, out);
    if reverts {
        out.push(Effect::Halt { invariant: Invariant::MatchedBeyondLog });
    }
}

/// Entries leave only when a client writes; every other append is empty.
fn sends_entries_with_writes_only(
    params: &Params,
    state: &mut State,
    event: Event,
    out: &mut Vec<Effect>,
) {
    let writes = matches!(event, Event::Propose { .. });
    step(params, state, event, out);
    for effect in out.iter_mut().filter(|_| !writes) {
        if let Effect::Send { message: Message::AppendEntries { slice, .. }, .. } = effect {
            *slice = Slice::empty(slice.prev);
        }
    }
}

/// What becomes committed before it is durable is never looked at again.
fn forgets_to_apply(outbox: &mut Outbox, ticket: Ticket, out: &mut Vec<Action>) {
    outbox.durable(ticket, out);
    out.retain(|action| !matches!(action, Action::Apply { .. }));
}

/// What was done wrong in replication.
pub(super) const BUGS: &[Bug] = &[
    Bug {
        id: "B-C01",
        mechanism: "a leader commits an entry of an older term by counting replicas (figure 8)",
        source: "logcabin/logcabin#44; bakwc/PySyncObj#169",
        invariants: &["I-R4", "I-R5"],
        build: core::<CountsOlderTerms>(),
        hunts: &[Hunt::Harm(FIGURE_8, 1, 50_000)],
    },
    Bug {
        id: "B-N1",
        mechanism: "a leader commits the quorum-th largest match index without checking the \
                    entry's term",
        source: "NuRaft, reproduced",
        invariants: &["I-R4", "I-R5"],
        build: core::<CountsOlderTerms>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C02",
        mechanism: "the search for what can be committed stops at the first entry of an older term",
        source: "zhebrak/raftos#30",
        invariants: &["I-V2", "I-V3"],
        build: core::<StopsAtOlderTerm>(),
        hunts: &[Hunt::Walks(LIVENESS_3, 1, 20_000)],
    },
    Bug {
        id: "B-C03",
        mechanism: "a late append truncates a suffix that matches",
        source: "openraft@9540c904; zhebrak/raftos#26",
        invariants: &["I-R15", "I-R7"],
        build: core::<TruncatesBehindEmpty>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 1_000)],
    },
    Bug {
        id: "B-C04",
        mechanism: "a follower's commit index follows the leader's, even backwards",
        source: "bakwc/PySyncObj#166",
        invariants: &["I-R7", "I-R17"],
        build: core::<CommitGoesBack>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 1_000)],
    },
    Bug {
        id: "B-C05",
        mechanism: "a follower commits entries that this append did not verify",
        source: "SandTable, WRaft#118.2; etcd-io/etcd#16220",
        invariants: &["I-R5", "I-R4"],
        build: core::<CommitsUnverified>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C06",
        mechanism: "a late acknowledgement decreases the match index",
        source: "bakwc/PySyncObj#167; zhebrak/raftos#25",
        invariants: &["I-R11b"],
        build: core::<LateAckCounts>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 1_000)],
    },
    Bug {
        id: "B-C08",
        mechanism: "the progress of peers is wrongly assumed to be sorted: an index is committed \
                    without a quorum",
        source: "openraft#1802",
        invariants: &["I-R4", "I-R5"],
        build: core::<UnsortedProgress>(),
        hunts: &[Hunt::Harm(WIDE_5, 1, 20_000)],
    },
    Bug {
        id: "B-C09",
        mechanism: "a leader counts its own copy before its disk has it",
        source: "etcd-io/etcd#14370; openraft@a9f696a9",
        invariants: &["I-R4", "I-R5"],
        build: core::<OwnCopyTooEarly>(),
        hunts: &[Hunt::Harm(ALONE, 1, 5_000), Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C09b",
        mechanism: "the same in a group of three, with a scripted trace that the searches miss",
        source: "openraft@a9f696a9",
        invariants: &["I-R4"],
        build: core::<OwnCopyTooEarly>(),
        hunts: &[Hunt::Told(script::COUNTS_ITSELF_TOO_EARLY)],
    },
    Bug {
        id: "B-C10",
        mechanism: "a follower acknowledges before its entries are durable",
        source: "openraft@ee460f37; lni/dragonboat#360; cloud-software-foundation/c5#263",
        invariants: &["I-R4", "I-R5"],
        build: core::<AcknowledgesBeforeDisk>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C11",
        mechanism: "the durable index is not lowered by a truncation: rewritten entries are \
                    acknowledged before they are durable",
        source: "ClickHouse/ClickHouse#102629",
        invariants: &["I-R19", "I-R12", "I-R6"],
        build: outbox::<RewritesCountAsDurable>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-C19",
        mechanism: "a late rejection is mistaken for a log rollback, and crashes the leader",
        source: "openraft#1500",
        invariants: &["I-R11"],
        build: Build::PAPER.stepping(late_refusal_panics),
        hunts: &[Hunt::Walks(WIDE_3, 1, 20_000)],
    },
    Bug {
        id: "B-E11",
        mechanism: "a leader accepts a client's entry, and assigns its term after another thread \
                    made it step down: two entries share index and term",
        source: "hashicorp/raft#695",
        invariants: &["I-R3", "I-R5", "I-R4", "I-R12"],
        build: Build::PAPER.stepping(stamps_late),
        hunts: &[Hunt::Walks(WIDE_3, 1, 20_000)],
    },
    Bug {
        id: "B-C20",
        mechanism: "a peer that needs compacted entries is probed forever, and never sent a \
                    snapshot",
        source: "openraft#1828",
        invariants: &["I-V1", "I-V2", "I-V3"],
        build: core::<NeverSendsSnapshots>(),
        hunts: &[Hunt::Walks(LIVENESS_3, 1, 20_000)],
    },
    Bug {
        id: "B-C22.raft",
        mechanism: "an entry is applied before the local log has it durably: the applied index \
            outlives the log",
        source: "rabbitmq/ra#562; tikv/tikv#4560",
        invariants: &["I-R17b", "I-N4"],
        build: outbox::<AppliesBeforeDurable>(),
        hunts: &[Hunt::Breadth(ALONE, 500), Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-C23",
        mechanism: "a leader that steps down rolls back entries that a quorum may hold",
        source: "microsoft/CCF#5674",
        invariants: &["I-R4", "I-R5"],
        build: Build::PAPER.stepping(rolls_back),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C28",
        mechanism: "a new leader's opening entry is counted before it is flushed",
        source: "openraft#1125",
        invariants: &["I-R6", "I-R4"],
        build: core::<OpeningEntryCountsEarly>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-C29",
        mechanism: "entries that were committed before they were flushed are not rechecked after \
                    the flush",
        source: "redpanda-data/redpanda#31642",
        invariants: &["I-V3"],
        build: Build { durable: forgets_to_apply, ..Build::PAPER },
        hunts: &[Hunt::Walks(LIVENESS_3, 1, 20_000)],
    },
    Bug {
        id: "B-F01",
        mechanism: "appended entries are never compared: conflicting entries stay, and an old tail \
                    survives after new entries",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R3", "I-R14", "I-R5", "I-R12", "I-R6"],
        build: core::<NeverComparesTerms>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-F02",
        mechanism: "an append from the beginning overwrites what is committed",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R7", "I-R15"],
        build: core::<OverwritesFromTheStart>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-F03",
        mechanism: "an acknowledgement names the follower's last index, not what the append \
            verified",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R4", "I-R5"],
        build: core::<AcknowledgesOwnLast>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-O01",
        mechanism: "a follower's own last index counts as its match, old entries included",
        source: "ResilientDB's Raft branch",
        invariants: &["I-R12", "I-R14", "I-R11"],
        build: core::<AcknowledgesOwnLast>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-F04",
        mechanism: "a follower commits the lesser of the leader's commit index and its own last \
            index",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R14"],
        build: core::<CommitsUnverified>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-O02",
        mechanism: "the same on heartbeats, with an unverified tail after prevLogIndex",
        source: "ResilientDB's Raft branch",
        invariants: &["I-R14"],
        build: core::<CommitsUnverified>(),
        hunts: &[Hunt::Walks(WIDE_5, 1, 10_000)],
    },
    Bug {
        id: "B-F05",
        mechanism: "a missing entry's term is 0, and so matches: an append after a gap is accepted",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-N3", "I-R19b", "I-R16", "I-R19"],
        build: core::<GapsMatch>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-F09",
        mechanism: "the log accepts entries after a gap, and loading skips what is missing",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R4", "I-R5", "I-R1", "I-L5"],
        build: core::<GapsMatch>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
    Bug {
        id: "B-F11",
        mechanism: "a log cannot be truncated at its first entry",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R3", "I-R12", "I-R14", "I-R5", "I-R19", "I-R6"],
        build: core::<CannotCutTheFirst>(),
        hunts: &[Hunt::Walks(WIDE_3, 1, 10_000)],
    },
    Bug {
        id: "B-F13",
        mechanism: "the match index is assigned, not raised: reordered responses decrease it",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R11b"],
        build: core::<LateAckCounts>(),
        hunts: &[Hunt::Breadth(CONFLICTS, 1_000), Hunt::Walks(WIDE_5, 1, 1_000)],
    },
    Bug {
        id: "B-F22",
        mechanism: "entries are sent only on a client's write: a follower that missed one never \
                    catches up",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-V2", "I-V3"],
        build: Build::PAPER.stepping(sends_entries_with_writes_only),
        hunts: &[Hunt::Walks(LIVENESS_3, 1, 20_000)],
    },
    Bug {
        id: "B-F26",
        mechanism: "a term begins without an entry: older entries wait for the next write",
        source: "apache/incubator-resilientdb#212",
        invariants: &["I-R11"],
        build: core::<NoOpeningEntry>(),
        hunts: &[Hunt::Breadth(REPLICATION, 1_000)],
    },
    Bug {
        id: "B-O11",
        mechanism: "no entry at the start of a term: entries of earlier leaders, and reads, wait \
                    for the next write",
        source: "ResilientDB's Raft branch",
        invariants: &["I-R11"],
        build: core::<NoOpeningEntry>(),
        hunts: &[Hunt::Walks(WIDE_5, 1, 1_000)],
    },
    Bug {
        id: "B-O03",
        mechanism: "after a rejection the leader probes at the follower's last index: an equally \
                    long divergent log is probed there forever",
        source: "ResilientDB's Raft branch",
        invariants: &["I-V1", "I-V2", "I-V3"],
        build: core::<AsksAtTheSamePlace>(),
        hunts: &[Hunt::Walks(LIVENESS_3, 1, 20_000)],
    },
    Bug {
        id: "B-N6",
        mechanism: "an acknowledgement beyond the leader's log crashes the leader",
        source: "NuRaft, reproduced",
        invariants: &["I-R11", "I-R19"],
        build: core::<AcknowledgesOneMore>(),
        hunts: &[Hunt::Breadth(REPLICATION, 1_000)],
    },
    Bug {
        id: "B-C03b",
        mechanism: "every append rewrites what it carries, and a crash before the rewrite is \
            durable loses what was acknowledged",
        source: "openraft@9540c904",
        invariants: &["I-R4", "I-R5"],
        build: core::<TruncatesWhatMatches>(),
        hunts: &[Hunt::Harm(WIDE_3, 1, 50_000)],
    },
];
