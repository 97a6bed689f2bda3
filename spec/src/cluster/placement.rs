//! Chooses nodes for a group's voters. There are two goals, in this order:
//!
//! 1. Each group's voters are spread over the zones as evenly as the nodes allow.
//! 2. All nodes have the same number of replicas.
//!
//! Each is measured by a sum of squares. Every move lowers the first sum, or keeps it and lowers
//! the second, so balancing ends.

use super::{
    Group, Intent, NodeState, Observed, Production, Rules,
    intent::{members, without},
};
use crate::{
    GroupId, Incarnation, NodeId,
    raft::{Goal, NodeSet},
};
use alloc::{collections::BTreeMap, vec::Vec};

/// A number per node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Counts(BTreeMap<NodeId, isize>);

impl Counts {
    pub(super) fn of(&self, node: NodeId) -> isize {
        self.0.get(&node).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, nodes: impl IntoIterator<Item = NodeId>, change: isize) {
        for node in nodes {
            match self.of(node) + change {
                0 => self.0.remove(&node),
                count => self.0.insert(node, count),
            };
        }
    }

    /// Ever smaller differences between two nodes that are worth a move. The large ones come first,
    /// or a node would give away what it soon gets back. A difference of one would only change sides.
    pub(super) fn gaps(&self) -> impl Iterator<Item = isize> + use<> {
        let widest = self.0.values().copied().fold(2, isize::max);
        core::iter::successors(Some(widest), |gap| (*gap > 2).then(|| (gap * 3 / 4).max(2)))
    }
}

/// A group while its members are being chosen.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) id: GroupId,
    pub(super) goal: Goal,
    /// The nodes that may become its voters.
    pub(super) allowed: Vec<NodeId>,
}

pub(super) struct Planner<'a> {
    observed: &'a Observed,
    zones: BTreeMap<NodeId, &'a str>,
    /// The nodes that may get replicas.
    pub(super) targets: Vec<NodeId>,
    pub(super) load: Counts,
}

impl<'a> Planner<'a> {
    pub(super) fn new<R: Rules>(intent: &'a Intent, observed: &'a Observed) -> Self {
        let nodes = || intent.nodes().keys().copied();
        let is_target = |node: &NodeId| {
            !intent.is_leaving(*node)
                && observed.nodes().get(node).is_some_and(|it| !it.is_full && !it.has_bad_disk)
                && 2 * observed.links_to(*node) + 1 >= observed.nodes().len()
        };
        Self {
            observed,
            zones: nodes().filter_map(|it| Some((it, R::zone(intent, observed, it)?))).collect(),
            targets: nodes().filter(is_target).collect(),
            load: intent.load.clone(),
        }
    }

    /// A node with another incarnation is left alone, since joining would delete that data.
    pub(super) fn draft(&self, id: GroupId, record: &Group, goal: Goal) -> Draft {
        let observed = self.observed;
        let may_join = |node: &NodeId| {
            (!record.is_pbft || observed.nodes()[node].signers.contains(*node))
                && !observed.refused.contains(&(id, *node))
                && observed.replica(id, *node).is_none_or(|it| it.incarnation == record.incarnation)
        };
        Draft { id, goal, allowed: self.targets.iter().copied().filter(may_join).collect() }
    }

    /// The nodes that may found a group together. PBFT's founders must know each other's keys.
    pub(super) fn founders(&self, is_pbft: bool) -> Vec<NodeId> {
        let report = |node: NodeId| &self.observed.nodes()[&node];
        let able = || self.targets.iter().copied().filter(|it| !report(*it).awaits_census);
        if !is_pbft {
            return able().collect();
        }
        let clique = |first: NodeId| {
            let known = || able().filter(move |it| report(first).signers.contains(*it));
            let knows_all = |it: &NodeId| known().all(|other| report(*it).signers.contains(other));
            Vec::from_iter(known().filter(knows_all))
        };
        able().map(clique).max_by_key(Vec::len).unwrap_or_default()
    }

    /// Adds voters until there are `count`. False if there are too few nodes.
    pub(super) fn grow(&mut self, group: &mut Draft, count: usize) -> bool {
        while group.goal.voters.len() < count {
            let Some(to) = self.best_target(group, None) else { return false };
            self.swap(group, None, Some(to));
        }
        true
    }

    /// Removes voters until there are `count`, first those with the highest `unfitness`.
    pub(super) fn shrink<K: Ord>(
        &mut self,
        group: &mut Draft,
        count: usize,
        unfitness: impl Fn(NodeId) -> K,
    ) {
        while group.goal.voters.len() > count {
            let rank =
                |&it: &NodeId| (unfitness(it), self.crowd(it, group, Some(it)), self.load.of(it));
            let from = group.goal.voters.iter().max_by_key(rank);
            self.swap(group, from, None);
        }
    }

    /// Moves the voter on `from` to another node. False if there is none.
    pub(super) fn evacuate(&mut self, group: &mut Draft, from: NodeId) -> bool {
        let Some(to) = self.best_target(group, Some(from)) else { return false };
        self.swap(group, Some(from), Some(to));
        true
    }

    /// Moves voters for as long as that gains something.
    pub(super) fn balance(&mut self, groups: &mut [Draft]) {
        for gap in self.load.gaps() {
            let mut has_moved = true;
            while core::mem::take(&mut has_moved) {
                for group in groups.iter_mut() {
                    if let Some((from, to)) = self.best_move(group, gap) {
                        self.swap(group, Some(from), Some(to));
                        has_moved = true;
                    }
                }
            }
        }
    }

    /// One that spreads the group better, or equally well and to a node with `gap` fewer replicas.
    fn best_move(&self, group: &Draft, gap: isize) -> Option<(NodeId, NodeId)> {
        let gains = group.goal.voters.iter().filter_map(|from| {
            let to = self.best_target(group, Some(from))?;
            let crowd = |node| self.crowd(node, group, Some(from));
            Some(((crowd(from) - crowd(to), self.load.of(from) - self.load.of(to)), from, to))
        });
        let (gain, from, to) = gains.max()?;
        (gain >= (0, gap)).then_some((from, to))
    }

    /// A hash breaks ties, so that groups have many different sets of members. The work of a failed
    /// node then falls to all others.
    fn best_target(&self, group: &Draft, leaving: Option<NodeId>) -> Option<NodeId> {
        let rank = |&node: &NodeId| {
            let hash = Incarnation::of(0, group.id, node.0.into(), &[]);
            (self.crowd(node, group, leaving), self.load.of(node), hash)
        };
        let is_free = |node: &NodeId| members(&group.goal).all(|it| it != *node);
        group.allowed.iter().copied().filter(is_free).min_by_key(rank)
    }

    /// How many of the voters that stay are in a node's zone.
    fn crowd(&self, node: NodeId, group: &Draft, leaving: Option<NodeId>) -> isize {
        let Some(zone) = self.zones.get(&node) else { return 0 };
        let staying = group.goal.voters.iter().filter(|it| Some(*it) != leaving);
        staying.filter(|it| self.zones.get(it) == Some(zone)).count() as isize
    }

    fn swap(&mut self, group: &mut Draft, from: Option<NodeId>, to: Option<NodeId>) {
        self.load.add(from, -1);
        self.load.add(to, 1);
        let voters = &mut group.goal.voters;
        from.into_iter().for_each(|from| *voters = without(voters, from));
        to.into_iter().for_each(|to| _ = voters.insert(to));
    }

    /// Spreads a group over the zones, ignoring the load.
    pub(super) fn spread(&mut self, group: &mut Draft) {
        while let Some((from, to)) = self.best_move(group, isize::MAX) {
            self.swap(group, Some(from), Some(to));
        }
    }
}

/// How many voters the catalog should have.
pub(super) fn catalog_replicas(intent: &Intent) -> usize {
    let active = || intent.nodes().values().filter(|it| it.state == NodeState::Active);
    match (active().filter(|it| !it.is_dead).count(), active().count()) {
        (5.., _) => 5,
        (_, 3..) => 3,
        _ => 1,
    }
}

/// The first voters of a new catalog, as far as there are nodes that can found one.
pub fn catalog_founders(intent: &Intent, observed: &Observed, id: GroupId) -> NodeSet {
    let mut planner = Planner::new::<Production>(intent, observed);
    let mut draft = Draft { id, goal: Goal::default(), allowed: planner.founders(false) };
    planner.grow(&mut draft, catalog_replicas(intent));
    draft.goal.voters
}
