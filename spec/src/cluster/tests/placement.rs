extern crate std;

use super::{id, set};
use crate::{
    NodeId,
    cluster::{
        Group, Intent, Node, NodeReport, Observed, Production, Record, Replica, intent::members,
        placement::Planner, rebalance,
    },
    raft::{Goal, NodeSet},
};
use proptest::{prelude::*, sample::subsequence, test_runner::RngSeed};
use std::{collections::BTreeMap, string::String, vec::Vec};

#[derive(Clone, Debug, Default)]
struct Layout {
    nodes: u32,
    zones: BTreeMap<u32, String>,
    /// Each group with its leader. Its position is its id.
    groups: Vec<(Group, NodeId)>,
}

/// Up to eight nodes, some of them in up to four zones, and randomly placed groups.
fn layout() -> impl Strategy<Value = Layout> {
    (1..=8u32).prop_flat_map(|nodes| {
        let zones = prop::collection::btree_map(1..=nodes, "[a-d]", 0..=nodes as usize);
        let members = subsequence(Vec::from_iter(1..=nodes), 1..=nodes.min(5) as usize);
        let shape = (members.prop_shuffle(), prop::bool::weighted(0.1), prop::bool::weighted(0.1));
        let group = shape.prop_map(|(mut voters, has_learner, is_pinned)| {
            let learner = if has_learner && voters.len() > 1 { voters.pop() } else { None };
            let leader = NodeId(voters[0]);
            let members = Goal { voters: set(voters), learners: set(learner) };
            (Group { members, is_pinned, ..Group::default() }, leader)
        });
        (zones, prop::collection::vec(group, 0..40)).prop_map(move |(zones, groups)| Layout {
            nodes,
            zones,
            groups,
        })
    })
}

impl Layout {
    fn placed(nodes: u32, groups: i32) -> Self {
        let empty = Self { nodes, ..Self::default() };
        let (intent, observed) = empty.inputs();
        let mut planner = Planner::new::<Production>(&intent, &observed);
        let place = |group| {
            let mut draft = planner.draft(id(group), &Group::default(), Goal::default());
            assert!(planner.grow(&mut draft, 3));
            let leader = draft.goal.voters.iter().next().unwrap();
            (Group { members: draft.goal, ..Group::default() }, leader)
        };
        Self { groups: (0..groups).map(place).collect(), ..empty }
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId)
    }

    fn inputs(&self) -> (Intent, Observed) {
        let (mut intent, mut observed) = (Intent::default(), Observed::default());
        for node in self.nodes() {
            let zone = self.zones.get(&node.0).cloned();
            intent.extend([Record::Node(node, Node { zone, ..Node::default() })]);
            let connected = self.nodes().filter(|it| *it != node).collect();
            observed.set_node(node, Some(NodeReport { connected, ..NodeReport::default() }));
        }
        for (id, (group, leader)) in (0..).map(id).zip(&self.groups) {
            intent.extend([Record::Group(id, group.clone())]);
            for node in members(&group.members) {
                let (voters, goal) = (group.members.voters.clone(), group.members.clone());
                let replica =
                    Replica { leads: node == *leader, voters, goal, ..Replica::default() };
                observed.set_replica(id, node, Some(replica));
            }
        }
        (intent, observed)
    }

    /// Carries out one round of balancing. Returns how many replicas and leaders have moved.
    fn balance(&mut self, moves_members: bool) -> (usize, usize) {
        let ((intent, observed), mut moves) = (self.inputs(), (0, 0));
        let is_movable = |it: &Group| moves_members && !it.is_pinned;
        for record in
            rebalance::<Production>(&intent, &observed, |_| true, is_movable, |it| !it.is_pinned)
        {
            let Record::Group(id, next) = record else { panic!("{record:?}") };
            let ((group, leader), goal) = (&mut self.groups[id.get() as usize], next.planned());
            assert!(!group.is_pinned && goal.learners == group.members.learners);
            assert_eq!(goal.voters.len(), group.members.voters.len());
            assert!(goal.learners.iter().all(|it| !goal.voters.contains(it)));
            let to = next.next_leader.unwrap_or(*leader);
            assert!(goal.voters.contains(to));
            moves.0 += goal.voters.iter().filter(|it| !group.members.voters.contains(*it)).count();
            moves.1 += usize::from(to != *leader);
            (group.members, *leader) = (goal.clone(), to);
        }
        moves
    }

    /// The sum of the squares of a group's voters per zone.
    fn crowding(&self, voters: &NodeSet) -> usize {
        let zone = |node: NodeId| self.zones.get(&node.0).ok_or(node);
        voters.iter().map(|one| voters.iter().filter(|it| zone(*it) == zone(one)).count()).sum()
    }

    /// The least crowding of as many voters beside the same learners, by trying every choice.
    fn least_crowding(&self, goal: &Goal) -> Option<usize> {
        (0..1u32 << self.nodes)
            .filter(|bits| bits.count_ones() as usize == goal.voters.len())
            .map(|bits| NodeSet::from_iter(self.nodes().filter(|it| bits >> (it.0 - 1) & 1 == 1)))
            .filter(|voters| goal.learners.iter().all(|it| !voters.contains(it)))
            .map(|voters| self.crowding(&voters))
            .min()
    }

    fn loads(&self) -> Vec<usize> {
        self.nodes()
            .map(|node| self.groups.iter().filter(|it| it.0.involves(node)).count())
            .collect()
    }

    fn cost(&self) -> (usize, usize) {
        let crowding = self.groups.iter().map(|it| self.crowding(&it.0.members.voters)).sum();
        (crowding, self.loads().iter().map(|load| load * load).sum())
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(32),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_new_group_shares_no_zone_that_it_need_not(layout in layout(), replicas in 1..=6usize) {
        let (intent, observed) = layout.inputs();
        let mut planner = Planner::new::<Production>(&intent, &observed);
        let mut draft = planner.draft(id(99), &Group::default(), Goal::default());
        prop_assert_eq!(planner.grow(&mut draft, replicas), replicas <= layout.nodes as usize);
        let goal = draft.goal;
        prop_assert_eq!(goal.voters.len(), replicas.min(layout.nodes as usize));
        prop_assert_eq!(Some(layout.crowding(&goal.voters)), layout.least_crowding(&goal));
    }

    #[test]
    fn balancing_lowers_the_cost_and_leaves_no_move(mut layout in layout()) {
        let before = layout.cost();
        prop_assert_eq!(layout.balance(true).0 > 0, layout.cost() < before);
        for (Group { members, .. }, _) in layout.groups.iter().filter(|it| !it.0.is_pinned) {
            prop_assert_eq!(Some(layout.crowding(&members.voters)), layout.least_crowding(members));
        }
        prop_assert_eq!(layout.balance(true), (0, 0));
    }

    #[test]
    fn without_zones_nodes_end_up_within_one_replica(mut layout in layout()) {
        layout.zones.clear();
        for (group, _) in &mut layout.groups {
            (group.is_pinned, group.members.learners) = (false, NodeSet::new());
        }
        layout.balance(true);
        let loads = layout.loads();
        prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
    }

    #[test]
    fn a_node_is_emptied_into_the_best_zones(layout in layout()) {
        let ((intent, observed), from) = (layout.inputs(), NodeId(1));
        let mut planner = Planner::new::<Production>(&intent, &observed);
        for (id, group) in intent.groups().iter().filter(|it| it.1.members.voters.contains(from)) {
            let staying = || group.members.voters.iter().filter(|it| *it != from);
            let free = layout.nodes().filter(|it| !group.involves(*it));
            let least = free.map(|to| layout.crowding(&staying().chain([to]).collect())).min();
            let mut draft = planner.draft(*id, group, group.members.clone());
            let has_moved = planner.evacuate(&mut draft, from);
            prop_assert_eq!(has_moved.then(|| layout.crowding(&draft.goal.voters)), least);
            prop_assert_eq!(draft.goal.voters.contains(from), !has_moved);
        }
    }

    #[test]
    fn leaders_end_up_even_and_stay(mut layout in layout()) {
        prop_assert_eq!(layout.balance(false).0, 0);
        prop_assert_eq!(layout.balance(false), (0, 0));
        let leads = |node| layout.groups.iter().filter(|it| it.1 == node).count();
        for (group, leader) in layout.groups.iter().filter(|it| !it.0.is_pinned) {
            prop_assert!(group.members.voters.iter().all(|it| leads(it) + 2 > leads(*leader)));
        }
    }
}

#[test]
fn growing_from_three_nodes_to_five_moves_no_more_than_it_must() {
    let mut layout = Layout { nodes: 5, ..Layout::placed(3, 1_000) };
    assert_eq!(layout.balance(true).0, 1_200);
    assert_eq!(layout.loads(), [600; 5]);
}

#[test]
fn the_groups_of_one_node_have_their_other_members_everywhere() {
    let mut layout = Layout::placed(6, 1_000);
    assert_eq!(layout.loads(), [500; 6]);
    layout.groups.retain(|it| it.0.involves(NodeId(1)));
    assert!(layout.loads().iter().all(|load| *load > 150), "{:?}", layout.loads());
}
