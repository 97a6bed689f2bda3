//! What a member must apply after a crash, before it serves stale reads again (I-L6).
//!
//! Its state may have lost entries that it had served. A Raft member may also have acknowledged a
//! forwarded write that never reached its own disk, so its log is no bound, and only a leader knows
//! one. A PBFT member acknowledges only what it has applied, so the end of its log is one.

use crate::{EntryId, Index, Term};

/// An index that covers all that a Raft member has acknowledged or served before its start, if it
/// knows one yet. `announced` is the commit index in the last append since then, or 0.
pub fn raft_floor(term: Term, commit: EntryId, is_leader: bool, announced: Index) -> Option<Index> {
    // Until a leader has committed an entry of its term, its commit index can be too low (Raft
    // dissertation §6.4). The member's own is from before the crash until it hears from a leader.
    let is_current = commit.term == term && (is_leader || announced > Index(0));
    is_current.then(|| commit.index.max(announced))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_that_has_committed_in_its_term_gives_a_floor() {
        let commit = EntryId { term: Term(2), index: Index(5) };
        for (term, is_leader, announced, floor) in [
            (2, false, 0, None),
            (2, false, 9, Some(9)),
            (3, false, 9, None),
            (3, true, 0, None),
            (2, true, 0, Some(5)),
        ] {
            let found = raft_floor(Term(term), commit, is_leader, Index(announced));
            assert_eq!(found, floor.map(Index), "{term} {is_leader} {announced}");
        }
    }
}
