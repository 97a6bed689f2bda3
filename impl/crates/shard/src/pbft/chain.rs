//! The hash chain over the log. Each digest covers an entry and everything before it:
//!
//! ```text
//! digest(0) = 0      digest(i) = SHA-256(digest(i-1) · view 8 · kind 1 · length 8 · payload)
//! ```

use roadstead_base::sha256::Sha256;
use roadstead_spec::{
    Index, Term,
    pbft::{ChainDigest, Position},
};
use roadstead_store::entry::Entry;
use std::collections::VecDeque;

pub use next_digest as then;

/// The digest of the log with one entry more.
pub fn next_digest(before: ChainDigest, entry: &Entry) -> ChainDigest {
    let mut hash = Sha256::new();
    hash.update(&before.0);
    hash.update(&entry.term.0.to_le_bytes());
    hash.update(&[entry.kind as u8]);
    hash.update(&(entry.payload.len() as u64).to_le_bytes());
    hash.update(&entry.payload);
    ChainDigest(hash.finish())
}

/// Digests of the entries that are not committed yet: as many as may be open.
#[derive(Debug)]
pub(super) struct Chain {
    /// The last committed entry, and its view.
    base: Position,
    base_view: Term,
    /// View and digest of each entry behind the base.
    entries: VecDeque<(Term, ChainDigest)>,
}

/// Entries that continue this log from one of its positions, and may differ from its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Branch {
    /// Both logs are the same through here.
    pub(super) fork: Index,
    /// The end of each of its entries, in order.
    pub(super) ends: Vec<Position>,
}

impl Chain {
    /// A log that ends at `base`.
    pub(super) fn behind(base: Position, base_view: Term) -> Self {
        Self { base, base_view, entries: VecDeque::new() }
    }

    pub(super) fn last(&self) -> Position {
        let digest = self.entries.back().map_or(self.base.digest, |(_, digest)| *digest);
        Position { index: self.base.index.plus(self.entries.len() as u64), digest }
    }

    pub(super) fn committed(&self) -> Position {
        self.base
    }

    pub(super) fn committed_view(&self) -> Term {
        self.base_view
    }

    /// View of the last entry. Views along a log only rise.
    pub(super) fn last_view(&self) -> Term {
        self.entries.back().map_or(self.base_view, |(view, _)| *view)
    }

    /// The view that made an entry behind the base.
    pub(super) fn view_at(&self, index: Index) -> Option<Term> {
        let offset = index.0.checked_sub(self.base.index.0 + 1)?;
        self.entries.get(offset as usize).map(|(view, _)| *view)
    }

    /// The position of an entry, from the base on.
    pub(super) fn at(&self, index: Index) -> Option<Position> {
        if index == self.base.index {
            return Some(self.base);
        }
        let place = index.0.checked_sub(self.base.index.0 + 1)?;
        let (_, digest) = self.entries.get(usize::try_from(place).ok()?)?;
        Some(Position { index, digest: *digest })
    }

    /// Whether the log has this position: that index, with that digest.
    pub(super) fn holds(&self, at: Position) -> bool {
        self.at(at.index) == Some(at)
    }

    /// `digest`: that of the log with this entry, if it is known.
    pub(super) fn push(&mut self, entry: &Entry, digest: Option<ChainDigest>) {
        let digest = digest.unwrap_or_else(|| next_digest(self.last().digest, entry));
        self.entries.push_back((entry.term, digest));
    }

    pub(super) fn truncate_from(&mut self, from: Index) {
        self.entries.truncate(from.prev().0.saturating_sub(self.base.index.0) as usize);
    }

    pub(super) fn commit(&mut self, through: Index) {
        if let Some(base) = self.at(through) {
            self.base_view = self.view_at(through).unwrap_or(self.base_view);
            self.entries.drain(..(through.0 - self.base.index.0) as usize);
            self.base = base;
        }
    }

    /// Hashes `entries` behind entry `after`; `None` if that entry is not in the chain.
    pub(super) fn branch(&self, after: Index, entries: &[Entry]) -> Option<Branch> {
        let mut end = self.at(after)?;
        let mut branch = Branch { fork: after, ends: Vec::with_capacity(entries.len()) };
        for entry in entries {
            end = Position { index: end.index.next(), digest: next_digest(end.digest, entry) };
            if branch.fork.next() == end.index && self.holds(end) {
                branch.fork = end.index;
            }
            branch.ends.push(end);
        }
        Some(branch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use roadstead_store::EntryKind;

    fn entry(view: u64, payload: &'static str) -> Entry {
        Entry { term: Term(view), kind: EntryKind::Command, payload: Bytes::from(payload) }
    }

    #[test]
    fn equal_digests_mean_equal_logs() {
        let mut chain = Chain::behind(Position::default(), Term(0));
        let log = [entry(1, "a"), entry(1, "b"), entry(2, "c")];
        log.iter().for_each(|entry| chain.push(entry, None));
        let (last, second) = (chain.last(), chain.at(Index(2)).unwrap());
        assert_eq!((last.index, chain.last_view()), (Index(3), Term(2)));
        let same = chain.branch(Index(0), &log).unwrap();
        assert_eq!((same.fork, same.ends.last()), (Index(3), Some(&last)));
        for other in
            [entry(1, "x"), entry(2, "b"), Entry { kind: EntryKind::Noop, ..entry(1, "b") }]
        {
            let branch = chain.branch(Index(1), &[other, entry(2, "c")]).unwrap();
            assert_eq!(branch.fork, Index(1));
            assert!(branch.ends.iter().all(|end| !chain.holds(*end)));
        }
        chain.commit(Index(2));
        assert_eq!(
            (chain.at(Index(2)), chain.at(Index(1)), chain.last()),
            (Some(second), None, last)
        );
        assert_eq!(chain.branch(Index(1), &[]), None);
        chain.truncate_from(Index(3));
        assert_eq!((chain.last(), chain.last_view()), (second, Term(1)));
    }
}
