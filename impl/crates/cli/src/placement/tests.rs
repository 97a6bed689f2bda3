use super::{Group, Move, Planner, leaders, leaders::Led, spread};
use proptest::{prelude::*, sample::subsequence, test_runner::RngSeed};
use std::collections::BTreeMap;

type Zones = BTreeMap<u32, String>;

/// Nodes 1 to N, some of them in up to four zones, and groups that are placed anyhow.
fn cluster() -> impl Strategy<Value = (Vec<u32>, Zones, Vec<Group>)> {
    (1..=8u32).prop_flat_map(|count| {
        let nodes = Vec::from_iter(1..=count);
        let zones = prop::collection::btree_map(1..=count, "[a-d]", 0..=count as usize);
        let members = subsequence(nodes.clone(), 1..=nodes.len().min(5)).prop_shuffle();
        let shapes = (members, prop::bool::weighted(0.1), prop::bool::weighted(0.9));
        let groups = prop::collection::vec(shapes, 0..40).prop_map(|all| {
            let group =
                |(id, (mut voters, has_learner, is_movable)): (i32, (Vec<u32>, bool, bool))| {
                    let learners = voters
                        .split_off(voters.len() - usize::from(has_learner && voters.len() > 1));
                    Group { id, voters, learners, is_movable }
                };
            (0..).zip(all).map(group).collect()
        });
        (Just(nodes), zones, groups)
    })
}

/// The sum of the squares of a group's voters per zone.
fn crowding(zones: &Zones, voters: &[u32]) -> usize {
    let same = |one: &u32, other: &u32| {
        one == other || zones.get(one).is_some_and(|zone| zones.get(other) == Some(zone))
    };
    voters.iter().map(|one| voters.iter().filter(|other| same(one, other)).count()).sum()
}

/// The least crowding of so many of these nodes, by trying every choice.
fn least_crowding(zones: &Zones, nodes: &[u32], count: usize) -> usize {
    let choices = (0..1u32 << nodes.len()).filter(|bits| bits.count_ones() as usize == count);
    let chosen = |bits: u32| {
        Vec::from_iter(
            nodes.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1).map(|it| *it.1),
        )
    };
    choices.map(|bits| crowding(zones, &chosen(bits))).min().unwrap()
}

fn loads(nodes: &[u32], groups: &[Group]) -> BTreeMap<u32, usize> {
    let has = |it: &Group, node| it.voters.contains(node) || it.learners.contains(node);
    nodes.iter().map(|node| (*node, groups.iter().filter(|it| has(it, node)).count())).collect()
}

fn cost(nodes: &[u32], zones: &Zones, groups: &[Group]) -> (usize, usize) {
    let crowded = groups.iter().map(|it| crowding(zones, &it.voters)).sum();
    (crowded, loads(nodes, groups).values().map(|load| load * load).sum())
}

fn placed(planner: &mut Planner, count: i32) -> Vec<Group> {
    let group = |id| {
        let voters = planner.place(id, 3).unwrap();
        Group { id, voters, learners: Vec::new(), is_movable: true }
    };
    (1..=count).map(group).collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(32),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_new_group_shares_no_zone_that_it_need_not((nodes, zones, groups) in cluster(), replicas in 1..=6usize) {
        let placed = Planner::new(&nodes, zones.clone(), &groups).place(99, replicas);
        prop_assert_eq!(placed.is_some(), replicas <= nodes.len());
        if let Some(voters) = placed {
            prop_assert!(voters.len() == replicas && voters.is_sorted_by(|one, next| one < next));
            prop_assert_eq!(crowding(&zones, &voters), least_crowding(&zones, &nodes, replicas));
        }
    }

    /// It ends, too, since a cost cannot fall for long.
    #[test]
    fn every_move_gains_and_none_is_left((nodes, zones, mut groups) in cluster()) {
        let mut planned = groups.clone();
        for Move { group, from, to } in Planner::new(&nodes, zones.clone(), &groups).balance(&mut planned) {
            let before = cost(&nodes, &zones, &groups);
            let group = &mut groups[group as usize];
            prop_assert!(group.is_movable && !group.voters.contains(&to) && !group.learners.contains(&to));
            *group.voters.iter_mut().find(|it| **it == from).unwrap() = to;
            prop_assert!(cost(&nodes, &zones, &groups) < before);
        }
        prop_assert_eq!(&groups, &planned);
        for group in groups.iter().filter(|it| it.is_movable) {
            let free = Vec::from_iter(nodes.iter().copied().filter(|it| !group.learners.contains(it)));
            prop_assert_eq!(crowding(&zones, &group.voters), least_crowding(&zones, &free, group.voters.len()));
        }
        prop_assert_eq!(Planner::new(&nodes, zones, &groups).balance(&mut planned), []);
    }

    #[test]
    fn without_zones_nodes_end_up_within_one_member((nodes, _, mut groups) in cluster()) {
        groups.iter_mut().for_each(|it| (it.is_movable, it.learners) = (true, Vec::new()));
        Planner::new(&nodes, Zones::new(), &groups).balance(&mut groups);
        prop_assert!(spread(&loads(&nodes, &groups)) <= 1);
    }

    #[test]
    fn a_node_is_emptied_into_the_best_zones((nodes, zones, mut groups) in cluster()) {
        let others = &nodes[1..];
        let mut planner = Planner::new(others, zones.clone(), &groups);
        for group in groups.iter_mut().filter(|it| it.voters.contains(&1)) {
            let is_free = |node: &&u32| !group.voters.contains(node) && !group.learners.contains(node);
            let with = |to: &u32| Vec::from_iter(group.voters.iter().map(|it| if *it == 1 { *to } else { *it }));
            let least = others.iter().filter(is_free).map(|to| crowding(&zones, &with(to))).min();
            let moved = planner.evacuate(group, 1);
            prop_assert_eq!(moved.map(|_| crowding(&zones, &group.voters)), least);
            prop_assert_eq!(group.voters.contains(&1), moved.is_none());
        }
    }

    #[test]
    fn leaders_end_up_even_and_stay((_, _, groups) in cluster()) {
        let led = |it: &Group| {
            let candidates = if it.is_movable { it.voters.clone() } else { Vec::new() };
            Led { id: it.id, leader: it.voters[it.voters.len() / 2], candidates }
        };
        let mut groups = Vec::from_iter(groups.iter().map(led));
        let leads = |groups: &[Led], node: u32| groups.iter().filter(|it| it.leader == node).count();
        for Move { group, from, to } in &leaders::balance(&groups) {
            let group = &mut groups[*group as usize];
            prop_assert!(group.leader == *from && group.candidates.contains(to));
            group.leader = *to;
        }
        prop_assert_eq!(leaders::balance(&groups), []);
        for group in &groups {
            prop_assert!(group.candidates.iter().all(|it| leads(&groups, *it) + 2 > leads(&groups, group.leader)));
        }
    }
}

#[test]
fn growing_from_three_nodes_to_five_moves_no_more_than_it_must() {
    let (three, five) = ([1, 2, 3], [1, 2, 3, 4, 5]);
    let mut groups = placed(&mut Planner::new(&three, Zones::new(), &[]), 1_000);
    let moves = Planner::new(&five, Zones::new(), &groups).balance(&mut groups);
    assert_eq!((moves.len(), spread(&loads(&five, &groups))), (1_200, 0));
}

#[test]
fn the_groups_of_one_node_have_their_other_members_everywhere() {
    let nodes = Vec::from_iter(1..=6);
    let mut groups = placed(&mut Planner::new(&nodes, Zones::new(), &[]), 1_000);
    assert_eq!(spread(&loads(&nodes, &groups)), 0);
    groups.retain(|it| it.voters.contains(&1));
    assert!(
        loads(&nodes, &groups).values().all(|load| *load > 150),
        "{:?}",
        loads(&nodes, &groups)
    );
}
