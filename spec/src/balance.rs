//! Who should lead which group, so that leaders spread over nodes without anybody who coordinates.

use crate::{
    GroupId, NodeId,
    raft::{NodeSet, VOTERS_MAX},
};
use arrayvec::ArrayVec;

/// The voters of a group in the order in which they should lead it: the first one that is there.
///
/// It is the group's number, written in factorial digits: of groups that are numbered one after the
/// other each voter comes first equally often, and second equally often behind each first one. So
/// the groups of a node that is away spread over all others.
pub fn preference(group: GroupId, voters: &NodeSet) -> ArrayVec<NodeId, VOTERS_MAX> {
    let mut left: ArrayVec<NodeId, VOTERS_MAX> = voters.iter().take(VOTERS_MAX).collect();
    let mut number = group.get().unsigned_abs() as usize;
    let mut order = ArrayVec::new();
    while !left.is_empty() {
        let count = left.len();
        order.push(left.remove(number % count));
        number /= count;
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{collections::BTreeMap, vec::Vec};

    /// Goal: nodes lead equally many groups, also while one of them is away. Method: count who
    /// comes first, and who comes second behind whom, over groups that are numbered one after the
    /// other.
    #[test]
    fn groups_in_a_row_spread_evenly() {
        for voters in 1..=VOTERS_MAX {
            let mut set = NodeSet::new();
            (1..=voters as u32).for_each(|id| assert!(set.insert(NodeId(id * 10))));
            let mut counts: BTreeMap<Vec<NodeId>, usize> = BTreeMap::new();
            for number in 0..(voters * voters.saturating_sub(1).max(1) * 5) as i32 {
                let order = preference(GroupId::new(number).expect("a group"), &set);
                let mut sorted = order.clone();
                sorted.sort_unstable();
                assert!(sorted.into_iter().eq(set.iter()), "everybody once");
                *counts.entry(order.into_iter().take(2).collect()).or_default() += 1;
            }
            assert!(counts.values().all(|count| *count == 5), "{voters} voters: {counts:?}");
        }
    }
}
