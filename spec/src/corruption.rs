//! What follows when members of a group compare the digests of their states.
//!
//! All digests of one comparison are taken after the same entry and over the same keys, so members
//! that work have equal ones.

use crate::NodeId;
use alloc::{collections::BTreeMap, vec::Vec};

/// What the digests of one comparison say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A quorum has one digest. Members with another one are outvoted: they must stop.
    Quorum {
        /// Those members, ascending; empty if all is well.
        outvoted: Vec<NodeId>,
    },
    /// The digests differ, and no quorum has the same. Nobody can say who is right, so nobody
    /// stops.
    Split,
    /// They are equal, but too few to clear anybody.
    TooFew,
}

/// Judges the digests that members have told. `is_quorum` says whether the members for which its
/// argument holds are a quorum of the group's voters.
///
/// Quorums intersect, so at most one digest has one, and a further digest never overturns a
/// [`Verdict::Quorum`]. Those who stay are a quorum: a verdict never stops a group.
pub fn judge<D: PartialEq>(
    digests: &BTreeMap<NodeId, D>,
    is_quorum: impl Fn(&dyn Fn(NodeId) -> bool) -> bool,
) -> Verdict {
    let others = |than: &D| -> Vec<NodeId> {
        digests.iter().filter(|(_, it)| *it != than).map(|(member, _)| *member).collect()
    };
    match digests.values().find(|digest| is_quorum(&|id| digests.get(&id) == Some(*digest))) {
        Some(right) => Verdict::Quorum { outvoted: others(right) },
        None if digests.values().any(|digest| !others(digest).is_empty()) => Verdict::Split,
        None => Verdict::TooFew,
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    /// A letter per member from 1 on, `-` for one that says nothing. Members behind the `voters`
    /// are learners.
    fn judged(told: &str, voters: u32) -> Verdict {
        let digests = (1..).map(NodeId).zip(told.chars()).filter(|(_, it)| *it != '-').collect();
        judge(&digests, |has| {
            (1..=voters).filter(|id| has(NodeId(*id))).count() as u32 > voters / 2
        })
    }

    fn outvoted(members: &[u32]) -> Verdict {
        Quorum { outvoted: members.iter().copied().map(NodeId).collect() }
    }

    #[test]
    fn only_a_quorum_of_voters_outvotes() {
        for (told, voters, expected) in [
            ("aaa", 3, outvoted(&[])),
            ("aa-", 3, outvoted(&[])),
            ("baa", 3, outvoted(&[1])),
            ("abaca", 5, outvoted(&[2, 4])),
            ("aa-b", 3, outvoted(&[4])),
            ("abb", 1, outvoted(&[2, 3])),
            ("ab", 2, Split),
            ("abc", 3, Split),
            ("ab-", 3, Split),
            ("aab--", 5, Split),
            ("aabb", 4, Split),
            ("ab-bb", 3, Split),
            ("a--", 3, TooFew),
            ("a--aa", 3, TooFew),
            ("---", 3, TooFew),
        ] {
            assert_eq!(judged(told, voters), expected, "{told} with {voters} voters");
        }
    }
}
