//! A learner in a NuRaft cluster: which entries it copies into a group, and when that group may
//! take over.
//!
//! The learner keeps no log, term or vote. It takes only committed entries, and acknowledges only
//! those that the group has applied; the leader sends the others again. So it never rolls back, and
//! all that it stores is a [`Position`], in one transaction with the data.
//!
//! I-G1: what it has copied is a prefix of the log of every later NuRaft leader.
//! I-G2: it acknowledges only entries that were sent, and that it has copied. A NuRaft leader ends
//! its process over a higher index.

use crate::{EntryId, Index, Term};
use core::ops::Range;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How far a group has followed, in NuRaft's terms and indices. Its encoding is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The leader's commit index when it invited the learner; `None` before that.
    pub joined_at: Option<Index>,
    /// The last entry that the group's data includes.
    pub applied: EntryId,
    /// The last entry that came as a command.
    pub last_command: Index,
    /// A snapshot has begun, and only a whole one can replace it.
    pub needs_snapshot: bool,
}

/// What a leader says in an append. A snapshot says the same, without entries.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// The leader's term.
    pub term: Term,
    /// The entry before those sent. Its term is 0 if the leader has compacted it.
    pub prev: EntryId,
    /// Of the entries.
    pub terms: &'a [Term],
    /// The leader's commit index.
    pub commit: Index,
}

impl Append<'_> {
    /// `prev`, and the entries.
    fn ids(&self) -> impl Iterator<Item = EntryId> {
        let terms = core::iter::once(&self.prev.term).chain(self.terms);
        terms.zip(self.prev.index.0..).map(|(&term, index)| EntryId { term, index: Index(index) })
    }
}

/// What the learner has heard from leaders since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Heard {
    /// The earliest known entry that the last leader has appended itself.
    own: Option<EntryId>,
    /// The highest commit index that holds.
    pub commit: Index,
}

impl Heard {
    /// Returns through where this leader's log is committed, as far as that is certain.
    ///
    /// NuRaft commits entries of earlier terms by counting replicas, and may roll them back (figure
    /// 8 of the Raft paper). So its commit index holds only from an entry of its own term on.
    /// `None`: no such entry is known. On a new connection the leader names its last one.
    pub fn committed(&mut self, append: &Append<'_>) -> Option<Index> {
        let own = append.ids().chain(self.own).filter(|id| id.term == append.term);
        self.own = own.min_by_key(|id| id.index);
        let commit = if self.own?.index <= append.commit { append.commit } else { Index(0) };
        self.commit = self.commit.max(commit);
        Some(commit)
    }
}

/// What the learner does with an append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It copies these of the entries, perhaps none, and then acknowledges.
    Accept {
        /// Offsets in the append.
        copy: Range<usize>,
        /// The last entry that it acknowledges.
        through: Index,
    },
    /// The leader is to go on with this entry.
    Decline(Index),
}

/// Why the learner does not follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// It may stand in the place of a voter.
    #[error(
        "NuRaft is sending entries, but has not invited this group; a node cannot replace an \
         existing NuRaft server; call `remove_srv` for this id, and then `add_srv` with a learner"
    )]
    NotInvited,
    /// An invitation names no cluster, so it may be another one's.
    #[error(
        "NuRaft invited this node to join, but the group already holds data from an earlier \
         migration; {BEGIN_AGAIN}"
    )]
    NotBlank,
    /// NuRaft's configurations count from their commit, and ours from their append.
    #[error(
        "NuRaft lists this node as a voter, which it cannot be, so NuRaft's quorum lacks a member; \
         {BEGIN_AGAIN}"
    )]
    Voter,
    /// The leader has committed another entry than the group has applied.
    #[error("NuRaft's log differs from what the group has applied; {BEGIN_AGAIN}")]
    Diverged,
    /// The leader's log begins at entry 1, so it sends no snapshot.
    #[error(
        "a snapshot transfer was interrupted, and NuRaft's leader is not resending it; compact \
         the leader's log, or transfer leadership to another server"
    )]
    NoSnapshot,
}

const BEGIN_AGAIN: &str = "call `remove_srv` for this id, restart the node so that a new, empty \
                           group follows NuRaft, and call `add_srv` with a learner";

/// Why a group may not take over at the index that the operator has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotLevel {
    /// It has no state of NuRaft's.
    #[error(
        "the group has not received NuRaft's complete state yet; let it follow a running cluster \
         first"
    )]
    Empty,
    /// It lacks entries.
    #[error(
        "the group has applied NuRaft's log through {applied}, but the log ends at {wanted}; \
         start NuRaft without its writers, and let the group catch up"
    )]
    Behind {
        /// Its last entry.
        applied: Index,
        /// NuRaft's.
        wanted: Index,
    },
    /// The writers had not stopped when the index was read.
    #[error(
        "NuRaft has committed commands after the given index, and the group may be missing some; \
         stop the writers before you read the leader's last index"
    )]
    WrittenSince,
}

impl Position {
    /// The position after an invitation. The answer names the entry behind `commit`, so that the
    /// leader sends appends, and no packs in the format of its log store.
    pub fn join(self, commit: Index) -> Result<Self, Refusal> {
        if self.applied.index > Index(0) {
            return Err(Refusal::NotBlank);
        }
        Ok(Self { joined_at: Some(commit), ..self })
    }

    /// Whether to follow a request. `voter_at` is the last of its configurations that lists the
    /// learner as a voter; one from before the invitation means an earlier server with that id.
    pub fn admit(&self, voter_at: Option<Index>) -> Result<(), Refusal> {
        let joined_at = self.joined_at.ok_or(Refusal::NotInvited)?;
        if voter_at > Some(joined_at) { Err(Refusal::Voter) } else { Ok(()) }
    }

    /// `committed` is from [`Heard::committed`].
    pub fn append(&self, append: &Append<'_>, committed: Index) -> Result<Verdict, Refusal> {
        let (prev, applied) = (append.prev.index, self.applied.index);
        if self.needs_snapshot && prev == Index(0) {
            return Err(Refusal::NoSnapshot);
        } else if self.needs_snapshot {
            // Not NuRaft's own signal for this, over which a leader may end its process.
            return Ok(Verdict::Decline(Index(1)));
        } else if prev > applied {
            return Ok(Verdict::Decline(applied.next()));
        }
        let differs = |id: EntryId| id.index == applied && id.term != Term(0) && id != self.applied;
        if applied <= committed && append.ids().any(differs) {
            return Err(Refusal::Diverged);
        }
        let sent = Index(prev.0 + append.terms.len() as u64);
        let through = committed.max(applied).min(sent);
        let offset = |index: Index| (index.0 - prev.0) as usize;
        Ok(Verdict::Accept { copy: offset(applied.min(sent))..offset(through), through })
    }

    /// Whether the snapshot of this entry is to replace the group's data.
    pub fn wants_snapshot(&self, at: EntryId) -> bool {
        self.needs_snapshot || at.index > self.applied.index
    }

    /// Whether the group has all that NuRaft has acknowledged, if NuRaft's log ended at `last` once
    /// its writers had stopped. The learner cannot know that index: it may have been cut off.
    /// Entries behind it are no commands, but those of elections while the servers stopped.
    pub fn may_take_over(&self, heard: &Heard, last: Index) -> Result<(), NotLevel> {
        let (applied, wanted) = (self.applied.index, last.max(heard.commit));
        if self.needs_snapshot || applied == Index(0) {
            Err(NotLevel::Empty)
        } else if applied < wanted {
            Err(NotLevel::Behind { applied, wanted })
        } else if self.last_command > last {
            Err(NotLevel::WrittenSince)
        } else {
            Ok(())
        }
    }
}
