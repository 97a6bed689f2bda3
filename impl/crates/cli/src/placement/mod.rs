//! Decides which nodes a group's members are on, and which of them leads. Pure functions: the
//! commands say how the cluster is, and carry out the plan.
//!
//! Two things count, the first before the second:
//!
//! 1. The voters of a group are spread over the zones as evenly as the nodes allow.
//! 2. Nodes have equally many members.
//!
//! Each is measured by a sum of squares. Every move lowers the first sum, or keeps it and lowers
//! the second, so planning ends.

pub(crate) mod leaders;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

/// A group, as far as placement is concerned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) id: i32,
    pub(crate) voters: Vec<u32>,
    /// They count as load, and stay where they are.
    pub(crate) learners: Vec<u32>,
    pub(crate) is_movable: bool,
}

/// One node takes the place of another in a group: as a voter, or as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Move {
    pub(crate) group: i32,
    pub(crate) from: u32,
    pub(crate) to: u32,
}

/// The nodes that may get members, and how many each has.
#[derive(Clone, Debug)]
pub(crate) struct Planner {
    /// Of all nodes that name one. Any other node is a zone of its own.
    zones: BTreeMap<u32, String>,
    load: BTreeMap<u32, usize>,
    confined: (BTreeSet<i32>, BTreeSet<u32>),
}

impl Planner {
    pub(crate) fn new(targets: &[u32], zones: BTreeMap<u32, String>, groups: &[Group]) -> Self {
        let mut load = BTreeMap::from_iter(targets.iter().map(|node| (*node, 0)));
        for node in groups.iter().flat_map(|it| it.voters.iter().chain(&it.learners)) {
            load.entry(*node).and_modify(|load| *load += 1);
        }
        Self { zones, load, confined: Default::default() }
    }

    /// Members of these groups move only to these nodes.
    pub(crate) fn confining(self, groups: BTreeSet<i32>, nodes: BTreeSet<u32>) -> Self {
        Self { confined: (groups, nodes), ..self }
    }

    /// The voters of a new group, ascending; `None` if there are fewer nodes.
    pub(crate) fn place(&mut self, id: i32, replicas: usize) -> Option<Vec<u32>> {
        let mut group = Group { id, voters: Vec::new(), learners: Vec::new(), is_movable: true };
        for _ in 0..replicas {
            let to = self.best_target(&group, None)?;
            *self.load.entry(to).or_default() += 1;
            group.voters.push(to);
        }
        group.voters.sort_unstable();
        Some(group.voters)
    }

    /// Finds another node for the voter on `from`; `None` if every other one has a member.
    pub(crate) fn evacuate(&mut self, group: &mut Group, from: u32) -> Option<Move> {
        let to = self.best_target(group, Some(from))?;
        Some(self.carry_out(group, from, to))
    }

    /// Moves voters as long as that gains something.
    pub(crate) fn balance(&mut self, groups: &mut [Group]) -> Vec<Move> {
        let mut moves = Vec::new();
        descend(spread(&self.load), |gap| {
            let before = moves.len();
            for group in groups.iter_mut().filter(|it| it.is_movable) {
                if let Some((from, to)) = self.best_move(group, gap) {
                    moves.push(self.carry_out(group, from, to));
                }
            }
            moves.len() > before
        });
        moves
    }

    /// One that spreads the group better, or as well and to a node with `gap` fewer members.
    fn best_move(&self, group: &Group, gap: isize) -> Option<(u32, u32)> {
        let gains = group.voters.iter().filter_map(|&from| {
            let to = self.best_target(group, Some(from))?;
            let crowd = |node| self.in_zone_of(node, group, Some(from)) as isize;
            let load = |node| self.load.get(&node).map(|load| *load as isize);
            Some(((crowd(from) - crowd(to), load(from)? - load(to)?), from, to))
        });
        let (gain, from, to) = gains.max()?;
        (gain >= (0, gap)).then_some((from, to))
    }

    /// Among equals a hash decides, so that groups have many different sets of members: those of a
    /// node that fails then fall to all others.
    fn best_target(&self, group: &Group, leaving: Option<u32>) -> Option<u32> {
        let allowed = Some(&self.confined.1).filter(|_| self.confined.0.contains(&group.id));
        let is_free = |node: &u32| {
            allowed.is_none_or(|it| it.contains(node))
                && !group.voters.contains(node)
                && !group.learners.contains(node)
        };
        let rank = |(&node, &load): (&u32, &usize)| {
            let mut hasher = DefaultHasher::new();
            (group.id, node).hash(&mut hasher);
            (self.in_zone_of(node, group, leaving), load, hasher.finish(), node)
        };
        self.load.iter().filter(|(node, _)| is_free(node)).map(rank).min().map(|rank| rank.3)
    }

    /// How many voters that stay are in the zone of a node.
    fn in_zone_of(&self, node: u32, group: &Group, leaving: Option<u32>) -> usize {
        let Some(zone) = self.zones.get(&node) else { return 0 };
        let staying = group.voters.iter().filter(|it| Some(**it) != leaving);
        staying.filter(|it| self.zones.get(it) == Some(zone)).count()
    }

    fn carry_out(&mut self, group: &mut Group, from: u32, to: u32) -> Move {
        self.load.entry(from).and_modify(|load| *load -= 1);
        *self.load.entry(to).or_default() += 1;
        group.voters.iter_mut().filter(|it| **it == from).for_each(|voter| *voter = to);
        Move { group: group.id, from, to }
    }
}

fn spread(load: &BTreeMap<u32, usize>) -> usize {
    load.values().max().zip(load.values().min()).map_or(0, |(most, least)| most - least)
}

/// Repeats `pass` while it moves something, with ever smaller gaps between two nodes that are worth
/// a move. The large ones come first, or a node would give what it soon gets back. A gap of one
/// would only change sides.
fn descend(widest: usize, mut pass: impl FnMut(isize) -> bool) {
    let mut gap = widest.max(2) as isize;
    loop {
        while pass(gap) {}
        if gap == 2 {
            return;
        }
        gap = (gap * 3 / 4).max(2);
    }
}
