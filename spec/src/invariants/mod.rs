//! Every local invariant as a named function that *returns* what is broken.
//!
//! The model, the tests and the replay of recorded runs call all of them ([`ALL`]); production
//! keeps those that cost nothing, as `Effect::Halt`. There is no assertion in this crate: inside a
//! checker it would kill the thread and lose the path. Invariants of whole histories (one leader
//! per term ever, linearizability) belong to those who hold a history.

mod members;
mod pair;
mod state;
mod transition;

pub use members::{
    both_sides_elect, changes_follow_their_request, configurations_match, one_change_at_a_time,
    quorums_overlap, removed_leaders_step_down,
};
pub use pair::{election_safety, log_matching, match_is_truthful, state_machine_safety};
pub use state::{
    applied_before_committed_before_last, election_is_own, log_is_well_formed,
    progress_is_in_bounds, reads_are_ordered, terms_are_ordered,
};
pub use transition::{
    commit_only_own_term_by_quorum, committed_survives, disk_follows_state,
    follower_commits_only_verified, gates_are_kept, heirs_hold_the_log, install_never_rewinds,
    leader_append_only, leader_hears_a_quorum, leader_restarts_the_timer,
    leader_with_followers_is_not_disrupted, leader_with_heir_appends_nothing, matches_grow,
    messages_are_of_the_past, pre_vote_is_pure, reads_are_confirmed, term_is_monotonic,
    truncates_only_on_conflict, vote_is_kept, votes_follow_the_log,
};

use crate::raft::{Effect, Event, Params, State};
use alloc::string::String;
use core::fmt;

/// An invariant that does not hold, and by which values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The invariant's id, for example `I-R2`.
    pub invariant: &'static str,
    /// The values.
    pub values: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is broken: {}", self.invariant, self.values)
    }
}

impl core::error::Error for Broken {}

/// One transition, as [`crate::raft::step`] made it.
#[derive(Clone, Copy, Debug)]
pub struct Transition<'a> {
    /// The group's parameters.
    pub params: &'a Params,
    /// The state before.
    pub before: &'a State,
    /// What happened.
    pub event: &'a Event,
    /// The state after.
    pub after: &'a State,
    /// What is to be done.
    pub effects: &'a [Effect],
}

/// How an invariant is checked.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    /// On every state.
    State(fn(&Params, &State) -> Result<(), Broken>),
    /// On every transition.
    Transition(fn(&Transition<'_>) -> Result<(), Broken>),
    /// On every ordered pair of members of one group at one moment.
    Pair(fn(&State, &State) -> Result<(), Broken>),
}

/// An invariant with its statement and source.
#[derive(Clone, Copy, Debug)]
pub struct Invariant {
    /// Its id, the same in documents and reports.
    pub id: &'static str,
    /// What holds.
    pub statement: &'static str,
    /// Where it comes from.
    pub source: &'static str,
    /// How it is checked.
    pub check: Check,
}

/// Checks every invariant of one state.
///
/// # Errors
/// The first invariant that does not hold.
pub fn check_state(params: &Params, state: &State) -> Result<(), Broken> {
    each(|check| match check {
        Check::State(check) => check(params, state),
        Check::Transition(_) | Check::Pair(_) => Ok(()),
    })
}

/// Checks every invariant of one transition, and of the state that it leads to.
///
/// # Errors
/// The first invariant that does not hold.
pub fn check_transition(transition: &Transition<'_>) -> Result<(), Broken> {
    check_state(transition.params, transition.after)?;
    each(|check| match check {
        Check::Transition(check) => check(transition),
        Check::State(_) | Check::Pair(_) => Ok(()),
    })
}

/// Checks every invariant of two members of a group, in both orders.
///
/// # Errors
/// The first invariant that does not hold.
pub fn check_pair(one: &State, other: &State) -> Result<(), Broken> {
    each(|check| match check {
        Check::Pair(check) => check(one, other).and_then(|()| check(other, one)),
        Check::State(_) | Check::Transition(_) => Ok(()),
    })
}

/// Makes [`ALL`] and its loop from one list.
macro_rules! all {
    ($($invariant:expr,)*) => {
        /// Every invariant.
        pub const ALL: &[Invariant] = &[$($invariant),*];

        /// A loop over [`ALL`], written out: the compiler then knows what it calls. Most checks
        /// cost less than a call through a pointer, and a search makes billions of them.
        fn each(run: impl Fn(Check) -> Result<(), Broken>) -> Result<(), Broken> {
            $(run($invariant.check)?;)*
            Ok(())
        }
    };
}

all![
    Invariant {
        id: "I-R1",
        statement: "at any moment at most one member leads a term",
        source: "Raft paper fig. 3, Election Safety",
        check: Check::Pair(election_safety),
    },
    Invariant {
        id: "I-R2",
        statement: "a leader never changes or deletes entries of its log",
        source: "Raft paper fig. 3, Leader Append-Only",
        check: Check::Transition(leader_append_only),
    },
    Invariant {
        id: "I-R3",
        statement: "if two logs have an entry with the same index and term, they are identical up \
                    to that entry",
        source: "Raft paper fig. 3, Log Matching",
        check: Check::Pair(log_matching),
    },
    Invariant {
        id: "I-R4b",
        statement: "a vote or pre-vote is granted only to a log that is at least as up-to-date",
        source: "Raft paper §5.4.1",
        check: Check::Transition(votes_follow_the_log),
    },
    Invariant {
        id: "I-R5",
        statement: "members agree on what both know to be committed",
        source: "Raft paper fig. 3, State Machine Safety",
        check: Check::Pair(state_machine_safety),
    },
    Invariant {
        id: "I-R7",
        statement: "the commit index never decreases, and entries up to it never change",
        source: "Raft paper fig. 2, commitIndex; fig. 3, Leader Completeness",
        check: Check::Transition(committed_survives),
    },
    Invariant {
        id: "I-R8",
        statement: "the term never decreases",
        source: "Raft paper fig. 2, currentTerm",
        check: Check::Transition(term_is_monotonic),
    },
    Invariant {
        id: "I-R9",
        statement: "within a term, a granted vote is never changed or withdrawn",
        source: "Raft paper §5.2",
        check: Check::Transition(vote_is_kept),
    },
    Invariant {
        id: "I-R11",
        statement: "matched < next <= last + 1 for every peer, and the quorum counts every voter \
            once",
        source: "Raft paper fig. 2, nextIndex and matchIndex",
        check: Check::State(progress_is_in_bounds),
    },
    Invariant {
        id: "I-R11b",
        statement: "during a leader's term, its match indices and durable index never decrease",
        source: "Raft paper fig. 2, matchIndex",
        check: Check::Transition(matches_grow),
    },
    Invariant {
        id: "I-R12",
        statement: "a peer has every entry that the leader records as replicated to it, unless \
                    the peer is in a later term",
        source: "Raft paper §5.3",
        check: Check::Pair(match_is_truthful),
    },
    Invariant {
        id: "I-R13",
        statement: "a leader commits an entry of its own term that a quorum holds durably",
        source: "Raft paper §5.4.2",
        check: Check::Transition(commit_only_own_term_by_quorum),
    },
    Invariant {
        id: "I-R14",
        statement: "a follower commits at most what the leader committed and this message verified",
        source: "Raft paper fig. 2, AppendEntries 5",
        check: Check::Transition(follower_commits_only_verified),
    },
    Invariant {
        id: "I-R15",
        statement: "entries are deleted only where a leader's entry of another term takes their \
            place",
        source: "Raft paper fig. 2, AppendEntries 3",
        check: Check::Transition(truncates_only_on_conflict),
    },
    Invariant {
        id: "I-R16",
        statement: "terms in a log never decrease and never exceed the node's; a candidate has no \
            entry of its term",
        source: "Raft paper §5.3",
        check: Check::State(terms_are_ordered),
    },
    Invariant {
        id: "I-R17",
        statement: "base <= applied <= commit <= last",
        source: "Raft paper fig. 2",
        check: Check::State(applied_before_committed_before_last),
    },
    Invariant {
        id: "I-R18",
        statement: "no message carries a term later than its sender's; a vote is sent only to the \
                    candidate that it was granted to",
        source: "Raft paper fig. 2",
        check: Check::Transition(messages_are_of_the_past),
    },
    Invariant {
        id: "I-R19",
        statement: "votes, vote requests and acknowledgements are sent only after the write that \
                    they depend on",
        source: "Raft paper fig. 2, \"updated on stable storage before responding\"",
        check: Check::Transition(gates_are_kept),
    },
    Invariant {
        id: "I-R19b",
        statement: "what is written is exactly what changed: replaying the writes over the old \
            state gives the new one",
        source: "Raft paper fig. 2, persistent state",
        check: Check::Transition(disk_follows_state),
    },
    Invariant {
        id: "I-R20",
        statement: "a pre-vote request changes nothing at its receiver",
        source: "Dissertation §9.6",
        check: Check::Transition(pre_vote_is_pure),
    },
    Invariant {
        id: "I-R21",
        statement: "a follower that hears a leader grants no pre-vote",
        source: "Dissertation §4.2.3",
        check: Check::Transition(leader_with_followers_is_not_disrupted),
    },
    Invariant {
        id: "I-R9b",
        statement: "candidates and leaders have voted for themselves, and count only votes from \
                    voters",
        source: "Raft paper §5.2",
        check: Check::State(election_is_own),
    },
    Invariant {
        id: "I-R22",
        statement: "a message from the current leader resets the election timer, whether or not \
                    its entries match the log",
        source: "Raft paper §5.2",
        check: Check::Transition(leader_restarts_the_timer),
    },
    Invariant {
        id: "I-R24",
        statement: "a leader remains leader after an election timeout only if it has heard from a \
                    quorum",
        source: "Dissertation §6.2",
        check: Check::Transition(leader_hears_a_quorum),
    },
    Invariant {
        id: "I-R25",
        statement: "a leader tells only a transfer target that has its whole log to campaign, and \
                    only such a member does so",
        source: "Dissertation §3.10",
        check: Check::Transition(heirs_hold_the_log),
    },
    Invariant {
        id: "I-R26",
        statement: "a leader appends nothing during a leadership transfer",
        source: "Dissertation §3.10",
        check: Check::Transition(leader_with_heir_appends_nothing),
    },
    Invariant {
        id: "I-N2",
        statement: "installing a snapshot never decreases the commit or applied index, and \
                    happens only if the snapshot has new entries",
        source: "Raft paper §7",
        check: Check::Transition(install_never_rewinds),
    },
    Invariant {
        id: "I-N3",
        statement: "a log starts directly after its base; its runs are in increasing order, and \
                    none starts after its last index",
        source: "Raft paper §7",
        check: Check::State(log_is_well_formed),
    },
    Invariant {
        id: "I-L2",
        statement: "a read is served by a leader with a committed entry of its term, after a \
                    quorum confirmed a round that began after the read",
        source: "Dissertation §6.4",
        check: Check::Transition(reads_are_confirmed),
    },
    Invariant {
        id: "I-L2b",
        statement: "waiting reads are bounded, in the order of their rounds, and wait for at most \
            the next round",
        source: "Dissertation §6.4",
        check: Check::State(reads_are_ordered),
    },
    Invariant {
        id: "I-C1",
        statement: "the quorums of two consecutive configurations overlap",
        source: "Dissertation §4.1 and §4.3",
        check: Check::Transition(quorums_overlap),
    },
    Invariant {
        id: "I-C2",
        statement: "a configuration follows a committed one, and a committed entry of its term",
        source: "Dissertation §4.1; Ongaro 2015",
        check: Check::Transition(one_change_at_a_time),
    },
    Invariant {
        id: "I-C3",
        statement: "a membership change starts from the configuration that its request names, and \
                    keeps its target",
        source: "Dissertation §4.3",
        check: Check::Transition(changes_follow_their_request),
    },
    Invariant {
        id: "I-C4",
        statement: "logs that hold the same entry have the same configuration there",
        source: "Raft paper §6 and §7",
        check: Check::Pair(configurations_match),
    },
    Invariant {
        id: "I-C5",
        statement: "after a change, a leader is elected by a majority of each side",
        source: "Raft paper §6",
        check: Check::Transition(both_sides_elect),
    },
    Invariant {
        id: "I-C6",
        statement: "a leader that has committed the loss of its vote steps down",
        source: "Dissertation §4.2.2",
        check: Check::Transition(removed_leaders_step_down),
    },
];

/// Shorthand: the invariant holds, or these values break it.
fn holds(
    invariant: &'static str,
    fact: bool,
    values: impl FnOnce() -> String,
) -> Result<(), Broken> {
    if fact { Ok(()) } else { Err(Broken { invariant, values: values() }) }
}
