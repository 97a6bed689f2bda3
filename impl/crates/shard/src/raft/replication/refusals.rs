//! Tells a refusal that shows a loss from one that is older than the entries in flight.
//!
//! A follower that lacks entries refuses every message that follows them, and a refusal does not
//! name its request. On a slow link, many are still in flight when the first one makes the leader
//! resend the entries. A follower responds in order, so the leader counts them.

use crate::timers::Millis;
use roadstead_spec::Index;
use std::collections::VecDeque;

/// A peer that lacks the group never responds, so the oldest requests are forgotten.
const PENDING_MAX: usize = 64;

/// The requests that one peer may still refuse.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The previous index of each, oldest first.
    pending: VecDeque<Index>,
    /// How many of them are older than the entries in flight.
    outdated: usize,
    /// The first of those entries, and when it was sent.
    first: (Index, Millis),
    is_last_outdated: bool,
}

impl Refusals {
    /// A request is sent that follows `prev`, which the peer has not acknowledged.
    pub(super) fn expect(&mut self, prev: Index) {
        if self.pending.len() == PENDING_MAX {
            self.pop();
        }
        self.pending.push_back(prev);
    }

    /// Entries from `first` on are sent while no others are in flight.
    pub(super) fn begin(&mut self, first: Index, now: Millis) {
        (self.first, self.outdated) = ((first, now), self.pending.len());
        self.is_last_outdated = false;
    }

    /// The peer holds everything through `matched`.
    pub(super) fn acknowledged(&mut self, matched: Index) {
        while self.pending.front().is_some_and(|prev| *prev <= matched) {
            self.pop();
        }
    }

    /// The peer has refused a request.
    pub(super) fn refused(&mut self) {
        self.is_last_outdated = self.outdated > 0;
        self.pop();
    }

    /// When the entries from `first` on were sent, if the last refusal is older than they are.
    pub(super) fn sent_after_last(&self, first: Index) -> Option<Millis> {
        (self.is_last_outdated && self.first.0 == first).then_some(self.first.1)
    }

    fn pop(&mut self) {
        self.pending.pop_front();
        self.outdated = self.outdated.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outdated(prevs: impl IntoIterator<Item = u64>, matched: u64) -> usize {
        let mut it = Refusals::default();
        prevs.into_iter().for_each(|prev| it.expect(Index(prev)));
        it.begin(Index(11), Millis(5));
        it.acknowledged(Index(matched));
        it.expect(Index(16));
        let next = || {
            it.refused();
            assert_eq!(it.sent_after_last(Index(10)), None);
            it.sent_after_last(Index(11))
        };
        std::iter::from_fn(next).count()
    }

    #[test]
    fn only_unanswered_requests_from_before_the_entries_count() {
        assert_eq!(outdated([], 0), 0);
        assert_eq!(outdated([9, 10, 16], 0), 3);
        assert_eq!(outdated([9, 10, 16], 10), 1);
        assert_eq!(outdated([16; 1_000], 0), PENDING_MAX - 1);
    }
}
