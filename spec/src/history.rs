//! Whether two members of a Raft group hold the same history, and which of them yields if not.
//!
//! Raft names an entry by term and index. That holds only while no term is led twice, and a member
//! that has forgotten a term without knowing it may lead it again. So the entry with which a leader
//! opens its term carries a random number ([`Opening`]). A member keeps these with its log and its
//! snapshots ([`History`]), and sends them with what it asks of others ([`Summary`]). The receiver
//! compares them before the core sees the message ([`Trust`]).
//!
//! Terms that an earlier release led have no opening. What is not known proves nothing, so two
//! histories that differ only there count as one.

mod openings;
mod trust;

pub use trust::{Check, Peer, Trust, answers_forgotten};

use crate::{
    EntryId, Index, NodeId, Term,
    raft::{Flow, Message, Paper, Params, Role, Rules, State, TermAt},
};
use alloc::vec::Vec;
use core::cmp::Ordering;
use openings::Openings;
use serde::{Deserialize, Serialize};

/// Most openings that a member keeps: the oldest, which tells a group that was founded twice, and
/// the newest. So many fit into a frame beside the largest entry.
pub const OPENINGS_MAX: usize = 24;

/// Stands for the first term of a group that was restored offline. Its members must compute the same
/// snapshot, so nothing in it can tell two restores of one backup apart. The next opening does.
const RESTORED: Opening = Opening {
    after: EntryId { term: Term(0), index: Index(0) },
    term: Term(1),
    nonce: *b"restored",
};

/// Election timeouts within which a leader without a quorum steps down and its followers notice:
/// two checks of the quorum, up to two timeouts apart, and one timeout of silence.
pub const LEADER_LASTS_TIMEOUTS: u64 = 5;

/// The first entry of a leader's term. It is also that entry's payload, unless it is
/// [detached](Opening::detached).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Opening {
    /// The entry before it.
    pub after: EntryId,
    /// The term.
    pub term: Term,
    /// Drawn at random by the leader.
    pub nonce: [u8; 8],
}

impl Opening {
    /// The entry itself.
    pub fn entry(&self) -> EntryId {
        EntryId { term: self.term, index: self.after.index.next() }
    }

    /// The opening of an entry that must stay empty, since the legacy header may carry it. Followers
    /// take it from the [`Summary`] that comes with the entry, so some never learn it. It is marked
    /// by a nonce whose upper half is zero.
    #[must_use]
    pub fn detached(mut self) -> Self {
        self.nonce[4..].fill(0);
        self
    }

    /// Whether this is a [detached](Self::detached) opening.
    pub fn is_detached(&self) -> bool {
        self.nonce[4..] == [0; 4]
    }

    /// The payload of its entry.
    pub fn to_payload(&self) -> Vec<u8> {
        postcard::to_allocvec(self).unwrap_or_default() // numbers into a vector: it cannot fail
    }

    /// Reads the payload of the no-op `entry`; `None` if it has no opening.
    pub fn from_payload(entry: EntryId, payload: &[u8]) -> Option<Self> {
        postcard::from_bytes::<Self>(payload).ok().filter(|opening| opening.entry() == entry)
    }

    /// Whether no log can hold both this opening and `entry`.
    fn excludes(&self, entry: EntryId) -> bool {
        if entry.index <= self.after.index {
            !fit(entry, self.after)
        } else {
            !fit(entry, self.entry())
        }
    }
}

/// Whether one log can hold both entries: terms never fall along it.
fn fit(one: EntryId, other: EntryId) -> bool {
    match one.index.cmp(&other.index) {
        Ordering::Less => one.term <= other.term,
        Ordering::Equal => one.term == other.term,
        Ordering::Greater => one.term >= other.term,
    }
}

/// Openings of a log, also of its compacted part, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct History(Openings);

impl History {
    /// Whether no opening is known.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The openings, oldest first.
    pub fn openings(&self) -> &[Opening] {
        &self.0
    }

    /// That of a snapshot in term 1 which an offline restore has written.
    pub fn restored() -> Self {
        Self(Openings::One(RESTORED))
    }

    /// The place of the first opening that a leader has drawn.
    fn founding(&self) -> usize {
        usize::from(self.0.first() == Some(&RESTORED))
    }

    /// The nonce of the first leader, or 0 unless all members know it. It is part of the cluster id
    /// that clients see.
    pub fn lineage(&self) -> u64 {
        let place = self.founding();
        let is_known =
            |it: &&Opening| (place > 0 || it.after.index == Index(0)) && !it.is_detached();
        self.0.get(place).filter(is_known).map_or(0, |it| u64::from_le_bytes(it.nonce))
    }

    /// Whether the [lineage](Self::lineage) is final in a log that is committed through `commit`.
    pub fn has_lineage(&self, commit: Index) -> bool {
        match self.founding() {
            0 => commit > Index(0),
            place => self.0.get(place).is_some_and(|it| it.after.index < commit),
        }
    }

    /// An opening was appended to the log.
    pub fn push(&mut self, opening: Opening) {
        self.0.push(opening);
        if self.0.len() > OPENINGS_MAX {
            let oldest_spare = self.founding() + 1;
            self.0.remove(oldest_spare);
        }
    }

    /// Keeps the openings whose entries `stay`.
    pub fn retain(&mut self, stay: impl Fn(EntryId) -> bool) {
        self.0.retain(|opening| stay(opening.entry()));
    }

    /// The log's entries from `index` on were deleted.
    pub fn truncate_from(&mut self, index: Index) {
        self.retain(|entry| entry.index < index);
    }

    /// The history of a snapshot of this log that ends with `index`.
    #[must_use]
    pub fn through(&self, index: Index) -> Self {
        let mut history = self.clone();
        history.truncate_from(index.next());
        history
    }

    /// Whether a member with this history and `state` has another history than the one that sent
    /// `theirs`: a term was opened twice, or one has committed what cannot be in the other's log.
    pub fn diverges(&self, state: &State, theirs: &Summary) -> bool {
        let (ours, commit) = (&self.0, committed(state));
        let is_twice = |opening: &Opening| {
            let own = ours.iter().rev().find(|own| own.term <= opening.term);
            own.is_some_and(|own| own.term == opening.term && own != opening)
        };
        theirs.history.0.iter().any(is_twice)
            || !fit(commit, theirs.commit)
            || self.excludes(commit, &theirs.history, (theirs.term, theirs.commit))
            || theirs.history.excludes(theirs.commit, self, (state.hard.term, commit))
    }

    /// Whether an opening of this history excludes an entry that the other member, which is in
    /// `term`, has committed. Openings count that are committed, or of that term or a later one:
    /// their leaders must have had the entry (Leader Completeness).
    fn excludes(&self, commit: EntryId, other: &Self, (term, theirs): (Term, EntryId)) -> bool {
        let counts = |it: &&Opening| it.after.index < commit.index || it.term >= term;
        self.0.iter().filter(counts).any(|own| {
            own.excludes(theirs)
                || other
                    .committed(theirs)
                    .any(|it| own.excludes(it.after) || own.excludes(it.entry()))
        })
    }

    fn committed(&self, commit: EntryId) -> impl Iterator<Item = &Opening> {
        self.0.iter().take_while(move |opening| opening.after.index < commit.index)
    }

    /// All that a member knows of its history, for member `to`.
    pub fn summary(&self, params: &Params, state: &State, to: NodeId) -> Summary {
        self.clone().into_summary(params, state, to)
    }

    fn into_summary(self, params: &Params, state: &State, to: NodeId) -> Summary {
        let progress = state.as_leader().and_then(|leader| leader.peers.get(to));
        Summary {
            rank: Rank::of(params, state, to),
            term: state.hard.term,
            acknowledged: progress.map_or(Index(0), |progress| progress.matched),
            commit: committed(state),
            history: self,
        }
    }

    /// What goes with a message to member `to`. An answer needs nothing, since its request was
    /// compared. A follower that has accepted the whole summary gets only the openings of the entry
    /// that its log must match, and of the new entries.
    pub fn summary_with(
        &self,
        params: &Params,
        state: &State,
        to: NodeId,
        message: &Message,
    ) -> Option<Summary> {
        let flow = state.as_leader().and_then(|leader| Some(leader.peers.get(to)?.flow));
        match (message, flow) {
            (Message::AppendEntries { slice, .. }, Some(Flow::Replicate { .. })) => {
                let terms = slice.prev.term..=slice.last_id().term;
                let history =
                    Self(self.0.iter().filter(|it| terms.contains(&it.term)).copied().collect());
                Some(history.into_summary(params, state, to))
            }
            (
                Message::AppendEntries { .. }
                | Message::PreVote { .. }
                | Message::RequestVote { .. }
                | Message::Recovery { .. },
                _,
            ) => Some(self.summary(params, state, to)),
            _ => None,
        }
    }
}

pub(crate) fn committed(state: &State) -> EntryId {
    match state.log.term_at(state.commit) {
        TermAt::Known(term) => EntryId { term, index: state.commit },
        TermAt::Compacted | TermAt::Beyond => EntryId::default(),
    }
}

/// What a member tells another one of its history.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Summary {
    /// What speaks for it, should the receiver have another.
    pub rank: Rank,
    /// The sender's term.
    pub term: Term,
    /// If it leads: how far the receiver has said in this term that its log is durable.
    pub acknowledged: Index,
    /// An entry that the sender knows to be committed.
    pub commit: EntryId,
    /// Openings of its log.
    pub history: History,
}

impl Summary {
    /// Whether the receiver has lost entries without knowing it, as a copy does that was made while
    /// its node ran. Only a later term can take acknowledged entries from a log.
    pub fn shows_loss(&self, receiver: &State) -> bool {
        self.acknowledged > receiver.log.last()
            && self.term >= receiver.hard.term
            && !matches!(receiver.role, Role::Recovering(_))
    }
}

/// What speaks for one member's history against another's. An earlier field outweighs a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Rank {
    /// The member does not know of any data that it has lost.
    pub is_whole: bool,
    /// The other member is a voter in this history. It once held it, then, and has forgotten it.
    pub knows_other: bool,
    /// How many voters this history has.
    pub voters: u8,
    /// It has a leader now, and more than one voter. A sole voter leads on any copy of its data.
    pub is_led: bool,
}

impl Rank {
    /// Of the member with this state, against member `other`.
    pub fn of(params: &Params, state: &State, other: NodeId) -> Self {
        let config = params.config(&state.log);
        let voters = config.voters().count().try_into().unwrap_or(u8::MAX);
        let has_leader = matches!(state.role, Role::Leader(_) | Role::Follower { heard: true, .. });
        Self {
            is_whole: Paper::may_campaign(state.hard, &state.log),
            knows_other: config.is_voter(other),
            voters,
            is_led: has_leader && voters > 1,
        }
    }

    /// Whether a member that has lost nothing is outranked only because the other has a leader.
    /// That leader's quorum may include a node that this member's node is about to fence. The
    /// fenced node needs this member to recover, so the member yields only if the leader lasts for
    /// [`LEADER_LASTS_TIMEOUTS`].
    pub fn lacks_only_leader(self, theirs: Self) -> bool {
        self.is_whole && !self.is_led && theirs == Self { is_led: true, ..self }
    }

    /// What a member of this rank does about one with another history. Two that have both lost
    /// data keep what they have: an operator may need either.
    pub fn against(self, theirs: Self) -> Verdict {
        match self.cmp(&theirs) {
            _ if !self.is_whole && !theirs.is_whole => Verdict::Undecided,
            Ordering::Greater => Verdict::Stands,
            Ordering::Equal => Verdict::Undecided,
            Ordering::Less => Verdict::Yields,
        }
    }
}

/// What becomes of a member that has met another history. Whichever it is, it takes no message of
/// the other member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// It goes on.
    Stands,
    /// It serves no client for as long as that lasts.
    Undecided,
    /// It sets its data aside, and recovers as a member that has lost everything.
    Yields,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{HardState, Limits, LogShape, Run, recover};

    /// A member whose log has these terms, each with so many entries and this nonce.
    fn member(terms: &[(u64, u64, u8)], commit: u64) -> (History, State) {
        let (mut history, mut runs, mut last) =
            (History::default(), Vec::new(), EntryId::default());
        for &(term, entries, nonce) in terms {
            let term = Term(term);
            if nonce != 0 {
                history.push(Opening { after: last, term, nonce: [nonce; 8] });
            }
            runs.push(Run { term, first: last.index.next() });
            last = EntryId { term, index: last.index.plus(entries) };
        }
        let log = LogShape::from_runs(EntryId::default(), runs, last.index).unwrap();
        (history, recover(NodeId(1), HardState::new(last.term, None), log, Index(commit)).unwrap())
    }

    /// The answer of either member, which must be the same.
    fn diverge(one: &(History, State), other: &(History, State)) -> bool {
        let params = Params::new(&[NodeId(1)], Limits::default()).unwrap();
        let [ours, theirs] = [(one, other), (other, one)].map(|(asked, asker)| {
            asked.0.diverges(&asked.1, &asker.0.summary(&params, &asker.1, NodeId(1)))
        });
        assert_eq!(ours, theirs);
        ours
    }

    #[test]
    fn what_raft_itself_brings_about_is_one_history() {
        let leader = member(&[(1, 4, 1), (3, 3, 3)], 7);
        for (other, what) in [
            (member(&[], 0), "an empty log"),
            (member(&[(1, 2, 1)], 2), "a log that is behind"),
            (member(&[(1, 9, 1)], 4), "a deposed leader's own entries"),
            (member(&[(1, 4, 1), (2, 5, 2)], 3), "a term that committed nothing"),
            (member(&[(1, 4, 0), (3, 3, 0)], 7), "the log of an earlier release"),
        ] {
            assert!(!diverge(&leader, &other), "{what}");
        }
    }

    #[test]
    fn a_term_that_was_led_twice_and_commits_that_do_not_fit_are_two_histories() {
        let group = member(&[(1, 7, 1), (3, 3, 3)], 10);
        for (other, what) in [
            (member(&[(1, 7, 9)], 0), "founded again"),
            (member(&[(1, 7, 1), (3, 3, 9)], 7), "a term led again"),
            (member(&[(1, 4, 1), (2, 2, 2)], 6), "a term that the group never had"),
            (member(&[(1, 4, 1), (2, 2, 0)], 6), "the same, led by an earlier release"),
            (member(&[(1, 4, 1), (5, 20, 5)], 24), "a later term, and a longer log"),
            (member(&[(1, 8, 1)], 8), "more of a term than the group has"),
            (member(&[(1, 7, 1), (4, 1, 4)], 7), "a leader that lacks committed entries"),
        ] {
            assert!(diverge(&group, &other), "{what}");
        }
    }

    #[test]
    fn a_detached_first_opening_tells_histories_apart_and_is_no_lineage() {
        let founded = |nonce| {
            let (history, state) = member(&[(1, 7, nonce)], 7);
            (History(history.0.iter().map(|it| it.detached()).collect()), state)
        };
        let (one, attached) = (founded(1), member(&[(1, 7, 1)], 7).0);
        assert!(diverge(&one, &founded(2)) && !diverge(&one, &founded(1)));
        assert_eq!(one.0.lineage(), 0);
        assert_eq!(attached.lineage(), u64::from_le_bytes([1; 8]));
    }

    #[test]
    fn a_restored_history_has_the_lineage_of_its_first_committed_leader() {
        let opening = |term: u8| Opening {
            after: EntryId { term: Term(u64::from(term) - 1), index: Index(u64::from(term) + 3) },
            term: Term(term.into()),
            nonce: [term; 8],
        };
        let mut history = History::restored();
        assert!(!history.has_lineage(Index(5)));
        (2..100).for_each(|term| history.push(opening(term)));
        assert!(!history.has_lineage(Index(5)) && history.has_lineage(Index(6)));
        assert_eq!(history.lineage(), u64::from_le_bytes([2; 8]));
    }

    #[test]
    fn a_long_history_keeps_its_first_opening() {
        let terms = Vec::from_iter((1..100).map(|term| (term, 1, 1)));
        let old = member(&terms, 99);
        assert_eq!(old.0.openings().len(), OPENINGS_MAX);
        assert!(diverge(&old, &member(&[(1, 1, 9)], 1)));
        assert!(!diverge(&old, &member(&terms[..40], 40)));
    }

    #[test]
    fn at_most_one_of_two_members_stands_and_then_the_other_yields() {
        let ranks = Vec::from_iter((0..16_u8).map(|bits| Rank {
            is_whole: bits & 1 != 0,
            knows_other: bits & 2 != 0,
            voters: bits & 4,
            is_led: bits & 8 != 0,
        }));
        for (one, other) in ranks.iter().flat_map(|one| ranks.iter().map(move |it| (*one, *it))) {
            let expected = match one.against(other) {
                Verdict::Stands => Verdict::Yields,
                Verdict::Undecided => Verdict::Undecided,
                Verdict::Yields => Verdict::Stands,
            };
            assert_eq!(other.against(one), expected, "{one:?} and {other:?}");
        }
    }
}
