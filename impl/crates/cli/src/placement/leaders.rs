//! Evens out how many groups each node leads.

use super::{Move, descend, spread};
use std::collections::BTreeMap;

/// A group with a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Led {
    pub(crate) id: i32,
    pub(crate) leader: u32,
    /// Who may lead it, the preferred one first. Empty if its leader is to stay.
    pub(crate) candidates: Vec<u32>,
}

/// Each group goes to its preferred leader, unless that would lead two groups more than another
/// candidate. A node that has been restarted gets back the groups that prefer it, so any other even
/// choice would not last. At most one transfer for each group.
pub(crate) fn balance(groups: &[Led]) -> Vec<Move> {
    let mut load = BTreeMap::<u32, usize>::new();
    let mut leaders =
        Vec::from_iter(groups.iter().map(|it| *it.candidates.first().unwrap_or(&it.leader)));
    for (Led { candidates, .. }, leader) in groups.iter().zip(&leaders) {
        *load.entry(*leader).or_default() += 1;
        candidates.iter().for_each(|node| _ = load.entry(*node).or_default());
    }
    descend(spread(&load), |gap| {
        let mut has_moved = false;
        for (group, leader) in groups.iter().zip(&mut leaders) {
            let Some(&to) = group.candidates.iter().min_by_key(|it| load[it]) else { continue };
            if load[leader] as isize - load[&to] as isize >= gap {
                load.entry(*leader).and_modify(|load| *load -= 1);
                *load.entry(to).or_default() += 1;
                (*leader, has_moved) = (to, true);
            }
        }
        has_moved
    });
    let moved = groups.iter().zip(leaders).filter(|(group, to)| group.leader != *to);
    moved.map(|(group, to)| Move { group: group.id, from: group.leader, to }).collect()
}
