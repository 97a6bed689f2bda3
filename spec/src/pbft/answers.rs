//! Votes for the answer to one request, as a client counts them. Paper §4.1: it "waits for f + 1
//! replies with valid signatures from different replicas, and with the same t and r" (I-B6).
//!
//! The caller checks signatures, and that they are for this request: that is the paper's t.

use super::{Paper, Rules};
use alloc::collections::BTreeMap;

/// The newest vote of each member: the answer `A` that it signed, and what came with it, `P`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AnswerVotes<A, P>(BTreeMap<usize, (A, P)>);

impl<A, P> Default for AnswerVotes<A, P> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<A: Copy + PartialEq, P> AnswerVotes<A, P> {
    /// Takes the vote of the member at this place in the group, instead of its earlier one.
    pub fn count(&mut self, member: usize, answer: A, with: P) {
        self.0.insert(member, (answer, with));
    }

    /// What came with each vote for this answer, in the order of the members.
    pub fn of(&self, answer: A) -> impl Iterator<Item = &P> {
        self.0.values().filter(move |(other, _)| *other == answer).map(|(_, with)| with)
    }

    /// The answer with the most votes, and their number.
    pub fn best(&self) -> Option<(A, usize)> {
        let counted = self.0.values().map(|(answer, _)| (*answer, self.of(*answer).count()));
        counted.max_by_key(|(_, votes)| *votes)
    }

    /// Votes that are still needed at least, in a group of `n`. At 0 the [best](Self::best) answer
    /// is right: a member that does not lie has signed it.
    pub fn missing(&self, n: usize) -> usize {
        Paper::weak_quorum(n).saturating_sub(self.best().map_or(0, |(_, votes)| votes))
    }
}
