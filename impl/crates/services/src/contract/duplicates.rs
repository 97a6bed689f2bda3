//! Tells the entry that executed a transaction from later entries that carry it again.
//!
//! All of them get the same answer, and that cannot change: the client table stores answers, so
//! they are part of the state. Instead each member remembers the duplicates, and JSON-RPC asks.

use roadstead_spec::Index;
use std::collections::VecDeque;

/// A node asks right after the commit, so this need only cover the writes in flight.
const RECENT_MAX: usize = 16_384;

/// The recent entries that were duplicates. Not replicated.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The list is complete from this entry on.
    since: Option<Index>,
    duplicates: VecDeque<Index>,
}

impl Recent {
    pub(super) fn note(&mut self, entry: Index, is_duplicate: bool) {
        self.since.get_or_insert(entry);
        self.duplicates.extend(is_duplicate.then_some(entry));
        if self.duplicates.len() > RECENT_MAX {
            self.since = self.duplicates.pop_front().map(Index::next);
        }
    }

    /// `None` if the entry is forgotten, or came as part of a snapshot.
    pub(super) fn is_duplicate(&self, entry: Index) -> Option<bool> {
        (self.since? <= entry).then(|| self.duplicates.binary_search(&entry).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_duplicate_does_not_pass_for_an_execution() {
        let mut recent = Recent::default();
        let verdicts = |recent: &Recent| [1, 2, 3, 4].map(|it| recent.is_duplicate(Index(it)));
        (2..5).for_each(|it| recent.note(Index(it), it == 3));
        assert_eq!(verdicts(&recent), [None, Some(false), Some(true), Some(false)]);
        (5..).take(RECENT_MAX).for_each(|it| recent.note(Index(it), true));
        assert_eq!(verdicts(&recent), [None, None, None, Some(false)]);
    }
}
