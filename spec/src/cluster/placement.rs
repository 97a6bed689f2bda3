//! Chooses nodes for a group's voters. There are two goals, in this order:
//!
//! 1. Each group's voters are spread over the zones as evenly as the nodes allow.
//! 2. All nodes have the same number of replicas.
//!
//! Each is measured by a sum of squares. Every move lowers the first sum, or keeps it and lowers
//! the second, so balancing ends. A node is chosen only if the replica fits on its disk.

use super::{
    Group, Intent, NodeState, Observed, Production, Rules,
    disks::{Disks, Margin},
    intent::{members, without},
};
use crate::{
    GroupId, Incarnation, NodeId,
    raft::{Goal, NodeSet},
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;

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
    /// What a replica needs on disk. `None` fits anywhere, as a new group does.
    pub(super) bytes: Option<u64>,
}

pub(super) struct Planner<'a> {
    observed: &'a Observed,
    zones: BTreeMap<NodeId, &'a str>,
    /// The nodes that may get replicas.
    pub(super) targets: Vec<NodeId>,
    pub(super) load: Counts,
    disks: Disks<'a>,
    /// What a new replica must leave free.
    pub(super) margin: Margin,
}

impl Draft {
    /// The nodes that could become another voter, if they have the space.
    pub(super) fn candidates(&self) -> impl Iterator<Item = NodeId> {
        self.allowed.iter().copied().filter(move |node| members(&self.goal).all(|it| it != *node))
    }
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
            disks: Disks::new::<R>(intent, observed),
            margin: Margin::Repair,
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
        let allowed = self.targets.iter().copied().filter(may_join).collect();
        Draft { id, goal, allowed, bytes: self.disks.size(id, record) }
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

    /// Counts a group's replica against a node's disk. False if it does not fit.
    pub(super) fn admit(&mut self, group: &Draft, node: NodeId) -> bool {
        let fits = self.fits(group, node);
        if fits {
            self.promise(group, node);
        }
        fits
    }

    /// Whether the copies that are on their way to a node would take it into its reserve.
    pub(super) fn is_overcommitted(&self, node: NodeId) -> bool {
        !self.disks.fits(node, 0, Margin::Recorded)
    }

    /// Moves the largest voters off each nearly full node, if they `may_leave` it. No group gives up
    /// a zone for that.
    pub(super) fn relieve(
        &mut self,
        groups: &mut [Draft],
        may_leave: impl Fn(GroupId, NodeId) -> bool,
    ) {
        for (from, mut excess) in self.disks.excess() {
            let held = groups.iter_mut().filter(|it| it.goal.voters.contains(from));
            let mut held = Vec::from_iter(held.filter(|it| may_leave(it.id, from)));
            held.sort_by_cached_key(|it| Reverse(self.disks.stored(it.id, from)));
            for group in held {
                let bytes = self.disks.stored(group.id, from);
                if excess == 0 || bytes == 0 {
                    break;
                }
                let crowd = |node| self.crowd(node, group, Some(from));
                let to = self.best_target(group, Some(from)).filter(|it| crowd(*it) <= crowd(from));
                if to.is_some() {
                    self.swap(group, Some(from), to);
                    excess = excess.saturating_sub(bytes);
                }
            }
        }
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
            let is_nearly_full = self.observed.is_nearly_full(node);
            (self.crowd(node, group, leaving), is_nearly_full, self.load.of(node), hash)
        };
        group.candidates().filter(|it| self.fits(group, *it)).min_by_key(rank)
    }

    fn fits(&self, group: &Draft, node: NodeId) -> bool {
        self.missing(group, node).is_none_or(|bytes| self.disks.fits(node, bytes, self.margin))
    }

    fn promise(&mut self, group: &Draft, node: NodeId) {
        let bytes = self.missing(group, node).unwrap_or(0);
        self.disks.promise(node, bytes);
    }

    /// The bytes of a group that a node does not have yet.
    fn missing(&self, group: &Draft, node: NodeId) -> Option<u64> {
        Some(group.bytes?.saturating_sub(self.disks.stored(group.id, node)))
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
        if let Some(to) = to {
            self.promise(group, to);
        }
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
    let mut draft =
        Draft { id, goal: Goal::default(), allowed: planner.founders(false), bytes: None };
    planner.grow(&mut draft, catalog_replicas(intent));
    draft.goal.voters
}
