//! DUTY-4: an entry has one content, on every node, wherever it is seen.

use super::ENTRIES_MAX;
use crate::verdict::{Broken, Rule, ensure};
use roadstead_spec::{
    Index, NodeId, Term,
    trace::{Content, Digest},
};
use std::collections::{BTreeMap, VecDeque};

/// The contents of one group's entries.
#[derive(Debug, Default)]
pub(super) struct Contents {
    first: Index,
    /// By index from `first` on: the entry seen last.
    newest: VecDeque<Option<(Term, Digest)>>,
    /// Others with the same index, and another term.
    others: BTreeMap<(Index, Term), Digest>,
    newest_term: Term,
    /// Terms whose entries one node has given to its disk, and to nobody else.
    private: BTreeMap<Term, NodeId>,
}

impl Contents {
    /// Sees consecutive entries that a node gives to its disk.
    pub(super) fn see_issued(&mut self, node: NodeId, content: &Content) -> Result<(), Broken> {
        let new = content.entries.iter().filter(|(term, _)| *term > self.newest_term);
        self.private.extend(new.map(|(term, _)| (*term, node)));
        self.compare(content)
    }

    /// Sees consecutive entries that travel or are applied.
    pub(super) fn see(&mut self, content: &Content) -> Result<(), Broken> {
        for (term, _) in &content.entries {
            self.private.remove(term);
        }
        self.compare(content)
    }

    /// A node starts in `term`. A sole voter leads before its term is durable; if it crashes then, it
    /// leads that term again, and the entries of the first time never were.
    pub(super) fn restarts(&mut self, node: NodeId, term: Term) {
        let is_lost = |of: Term| of > term && self.private.get(&of) == Some(&node);
        for slot in &mut self.newest {
            slot.take_if(|(of, _)| is_lost(*of));
        }
        self.others.retain(|(_, of), _| !is_lost(*of));
    }

    fn compare(&mut self, content: &Content) -> Result<(), Broken> {
        let terms = content.entries.iter().map(|(term, _)| *term);
        self.newest_term = terms.fold(self.newest_term, Term::max);
        (content.first.0..)
            .zip(&content.entries)
            .try_for_each(|(index, (term, digest))| self.see_one(Index(index), *term, *digest))
    }

    fn see_one(&mut self, index: Index, term: Term, digest: Digest) -> Result<(), Broken> {
        if self.newest.is_empty() {
            self.first = index;
        }
        if index < self.first {
            return Ok(());
        }
        let place = index.0 - self.first.0;
        if place >= (self.newest.len() + ENTRIES_MAX) as u64 {
            // Far ahead, as behind a snapshot: nothing in between will be compared.
            (self.first, self.newest, self.others) = (index, VecDeque::new(), BTreeMap::new());
            self.newest.push_back(Some((term, digest)));
            return Ok(());
        }
        let place = place as usize;
        if place >= self.newest.len() {
            self.newest.resize(place + 1, None);
        }
        let known = match self.newest.get_mut(place) {
            Some(Some((known, other))) if *known == term => *other,
            Some(slot) => {
                if let Some((other_term, other)) = slot.replace((term, digest)) {
                    self.others.insert((index, other_term), other);
                }
                self.others.remove(&(index, term)).unwrap_or(digest)
            }
            None => digest,
        };
        ensure(Rule::Duty4, known == digest, || {
            format!("entry {index}@{term} was {:016x} before and is {:016x} now", known.0, digest.0)
        })
    }

    /// Keeps the newest `window` entries. An older one that is seen again is not compared.
    pub(super) fn trim(&mut self, window: usize) {
        while self.newest.len() > window {
            self.newest.pop_front();
            self.first = self.first.next();
            while self.others.first_key_value().is_some_and(|((index, _), _)| *index < self.first) {
                self.others.pop_first();
            }
        }
        self.newest.shrink_to(4 * window);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn see(contents: &mut Contents, first: u64, entries: &[(u64, u64)]) -> bool {
        let entries = entries.iter().map(|(term, digest)| (Term(*term), Digest(*digest)));
        contents.see(&Content::new(Index(first), entries)).is_ok()
    }

    #[test]
    fn one_id_has_one_content_and_one_index_may_have_many() {
        let mut contents = Contents::default();
        assert!(see(&mut contents, 5, &[(1, 50), (1, 60), (1, 70)]));
        assert!(see(&mut contents, 6, &[(2, 61), (2, 71)]), "another leader's entries");
        assert!(see(&mut contents, 6, &[(1, 60)]), "the old ones come again");
        assert!(!see(&mut contents, 6, &[(2, 60)]) && !see(&mut contents, 5, &[(1, 51)]));
        assert!(
            see(&mut contents, 100, &[(3, 1)]) && !see(&mut contents, 7, &[(1, 71)]),
            "a gap forgets nothing"
        );
    }

    #[test]
    fn a_term_that_never_left_a_node_nor_reached_its_disk_may_be_used_again() {
        let opening = |digest| Content::new(Index(5), [(Term(2), Digest(digest))]);
        for (was_sent, starts, term, may) in
            [(false, 1, 1, true), (true, 1, 1, false), (false, 1, 2, false), (false, 2, 1, false)]
        {
            let mut contents = Contents::default();
            contents.see_issued(NodeId(1), &opening(7)).unwrap();
            if was_sent {
                contents.see(&opening(7)).unwrap();
            }
            contents.restarts(NodeId(starts), Term(term));
            assert_eq!(contents.see_issued(NodeId(1), &opening(8)).is_ok(), may);
        }
    }

    #[test]
    fn memory_is_bounded() {
        let mut contents = Contents::default();
        for index in 1..=ENTRIES_MAX as u64 + 5 {
            assert!(see(&mut contents, index, &[(1, index)]));
            contents.trim(ENTRIES_MAX);
        }
        assert_eq!((contents.newest.len(), contents.first), (ENTRIES_MAX, Index(6)));
        assert!(see(&mut contents, 3, &[(1, 999)]), "forgotten");
        assert!(see(&mut contents, 1 << 40, &[(9, 1)]) && contents.newest.len() == 1);
    }
}
