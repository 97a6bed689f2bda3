//! Entries and messages as `tla/Raft.tla` has them. The model's states and the records of real runs
//! are both compared with that module.

use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    raft::{Message as Wire, Role, State},
};

/// An entry of a log, and of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// Its term.
    pub term: Term,
    /// 0 opens a term; the n-th proposal of the run has n.
    pub value: u64,
}

/// A message of the module. Refusals, rounds and reads are none.
#[expect(missing_docs, reason = "named as in tla/Raft.tla")]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    PreVote { from: NodeId, term: Term, last: EntryId },
    PreVoteGranted { from: NodeId, to: NodeId, term: Term },
    RequestVote { from: NodeId, term: Term, last: EntryId },
    Vote { from: NodeId, to: NodeId, term: Term },
    Append { from: NodeId, term: Term, prev: EntryId, entries: Vec<Entry>, commit: Index },
    Ack { from: NodeId, to: NodeId, term: Term, matched: Index },
}

impl Message {
    /// What a message of the core is in the module. `None` if the module has no word for it, and for
    /// an AppendEntries, whose entries the core does not know.
    pub fn of(from: NodeId, to: NodeId, message: &Wire) -> Option<Self> {
        match message {
            Wire::PreVote { term, last } => Some(Self::PreVote { from, term: *term, last: *last }),
            Wire::PreVoteResponse { term, granted } => {
                granted.then_some(Self::PreVoteGranted { from, to, term: *term })
            }
            Wire::RequestVote { term, last } => {
                Some(Self::RequestVote { from, term: *term, last: *last })
            }
            Wire::RequestVoteResponse { term, granted } => {
                granted.then_some(Self::Vote { from, to, term: *term })
            }
            Wire::AppendEntriesResponse { term, result, .. } => {
                let matched = result.as_ref().ok().filter(|matched| **matched > Index(0))?;
                Some(Self::Ack { from, to, term: *term, matched: *matched })
            }
            Wire::AppendEntries { .. }
            | Wire::ReadIndex { .. }
            | Wire::ReadIndexResponse { .. }
            | Wire::Recovery { .. }
            | Wire::RecoveryResponse { .. }
            | Wire::TimeoutNow { .. } => None,
        }
    }

    /// The term that whoever hears it learns; a pre-vote and its grant name one that nobody may be
    /// in.
    pub fn tells(&self) -> Option<Term> {
        match self {
            Self::PreVote { .. } | Self::PreVoteGranted { .. } => None,
            Self::RequestVote { term, .. }
            | Self::Vote { term, .. }
            | Self::Append { term, .. }
            | Self::Ack { term, .. } => Some(*term),
        }
    }
}

/// What was received and is still counted: the module counts it where it is.
pub fn counted(state: &State) -> Vec<Message> {
    let (to, term) = (state.id, state.hard.term);
    match &state.role {
        Role::Follower { .. } | Role::Recovering(_) => Vec::new(),
        Role::PreCandidate { granted } => {
            let others = granted.iter().filter(|from| *from != to);
            others.map(|from| Message::PreVoteGranted { from, to, term: term.next() }).collect()
        }
        Role::Candidate { granted } => granted
            .iter()
            .filter(|from| *from != to)
            .map(|from| Message::Vote { from, to, term })
            .collect(),
        Role::Leader(leader) => {
            let matched = leader.peers.iter().filter(|(_, progress)| progress.matched > Index(0));
            matched
                .map(|(from, progress)| Message::Ack { from, to, term, matched: progress.matched })
                .collect()
        }
    }
}
