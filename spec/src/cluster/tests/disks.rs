use super::{
    fake::{Fake, REPLACE_AFTER_MS, new_groups, remove_node},
    id, set,
};
use crate::{
    NodeId,
    cluster::{
        DiskSpace, NodeReport, Plan, Production, Record, Refusal, Replica, ReplicaState, Request,
        Wait, rebalance, round_size,
    },
    raft::NodeSet,
};
use alloc::{collections::BTreeSet, vec::Vec};

/// The size of each group. The fake's reserve is 64, so a node is nearly full below 80.
const SIZE: u64 = 10;
const SOON_MS: u64 = 15_000;

/// All groups are on nodes 1 to 3. Each node has so many bytes free.
fn cluster(groups: i32, free: &[u64]) -> Fake {
    let mut fake = Fake::new(3, groups);
    fake.groups.values_mut().for_each(|it| it.common.bytes = SIZE);
    fake.nodes = set(1..=free.len() as u32);
    (1..).zip(free).for_each(|(node, free)| fake.set_free(node, *free));
    fake.tick();
    fake
}

#[test]
fn a_repair_places_what_fits_and_the_rest_once_there_is_space() {
    let mut fake = cluster(4, &[200, 200, 200, 90]);
    fake.down = set([1]);
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    assert_eq!((fake.loads(), fake.waits()), ([3, 4, 4, 1].into(), [Wait::NoNode].into()));
    fake.set_free(4, 110);
    fake.run(SOON_MS);
    assert_eq!((fake.loads(), fake.waits()), ([0, 4, 4, 4].into(), Vec::new()));
}

#[test]
fn a_new_controller_counts_the_copies_in_flight() {
    let mut fake = cluster(2, &[200, 200, 200, 90]);
    (fake.down, fake.declining) = (set([1]), set([4]));
    fake.run(REPLACE_AFTER_MS + 2_000);
    fake.restart_controller();
    fake.run(2_000);
    assert_eq!(fake.waits(), [Wait::Moving, Wait::NoNode]);
}

#[test]
fn a_move_that_no_longer_fits_does_not_start() {
    let mut fake = cluster(1, &[200, 200, 200, 200]);
    fake.request(&remove_node(1, None));
    fake.set_free(4, 70);
    fake.run(SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set(1..=3), [Wait::NoNode].into()));
}

#[test]
fn a_node_is_removed_only_if_all_its_replicas_fit() {
    let mut fake = cluster(2, &[200, 200, 200, 98]);
    for successor in [None, Some(4)] {
        let refusal = Refusal::NoSpace { id: id(2), node: NodeId(1) };
        assert_eq!(fake.decide(&remove_node(1, successor)), Err(refusal));
    }
    fake.set_free(4, 100);
    fake.request(&remove_node(1, None));
    fake.run(SOON_MS);
    assert_eq!(fake.loads(), [0, 2, 2, 2]);
}

#[test]
fn balancing_leaves_a_wider_margin_than_a_repair() {
    let mut fake = cluster(8, &[200, 200, 200, 116]);
    fake.run(SOON_MS);
    assert_eq!((fake.loads()[3], fake.waits()), (2, Vec::new()));
}

#[test]
fn a_nearly_full_node_is_relieved_and_gets_nothing_back() {
    let mut fake = cluster(8, &[500; 4]);
    fake.run(SOON_MS);
    assert_eq!(fake.loads(), [6; 4]);
    fake.set_free(1, 78);
    fake.run(SOON_MS);
    assert_eq!(fake.loads()[0], 4);
    fake.run(SOON_MS);
    fake.records = 0;
    fake.restart_controller();
    fake.run(3 * REPLACE_AFTER_MS);
    assert_eq!((fake.loads()[0], fake.records), (4, 0));
}

#[test]
fn a_node_has_time_to_reclaim_space_before_more_replicas_leave() {
    let mut fake = cluster(8, &[500; 4]);
    fake.run(SOON_MS);
    fake.is_space_fixed = true;
    fake.set_free(1, 78);
    fake.run(50_000);
    assert_eq!(fake.loads()[0], 4);
    fake.run(50_000);
    assert_eq!(fake.loads()[0], 2);
}

#[test]
fn empty_nodes_relieve_full_ones() {
    let mut fake = cluster(4, &[56, 56, 56, 500, 500, 500]);
    fake.run(SOON_MS);
    assert_eq!(fake.loads(), [0, 0, 0, 4, 4, 4]);
}

#[test]
fn a_replica_that_lags_on_a_nearly_full_node_moves_and_a_failed_one_stays() {
    for (state, has_moved) in [(ReplicaState::Recovering, true), (ReplicaState::Failed, false)] {
        let mut fake = cluster(1, &[500; 4]);
        let leader = fake.groups[&id(1)].leader;
        let full = fake.voters(1).iter().find(|it| Some(*it) != leader).unwrap();
        fake.set_free(full.0, 20);
        fake.plan();
        let mut observed = fake.controller.observed().clone();
        let replica = observed.replica(id(1), full).cloned().map(|it| Replica { state, ..it });
        observed.set_replica(id(1), full, replica);
        let records =
            rebalance::<Production>(&fake.intent, &observed, |_| true, |_| true, |_| false);
        let leaves = |record: &Record| matches!(record, Record::Group(_, it) if !it.planned().voters.contains(full));
        assert_eq!(records.iter().any(leaves), has_moved);
    }
}

#[test]
fn new_groups_avoid_nearly_full_nodes_but_may_use_them() {
    let mut fake = cluster(1, &[200, 200, 200, 70]);
    let voters = |fake: &mut Fake, group| -> NodeSet {
        fake.request(&Request::AddGroups(new_groups(group, group)));
        fake.intent.groups()[&id(group)].members.voters.clone()
    };
    assert_eq!(voters(&mut fake, 2), set(1..=3));
    fake.set_free(3, 70);
    assert_eq!(voters(&mut fake, 3), set([1, 2, 4]));
}

#[test]
fn a_change_of_free_space_does_not_make_the_controller_look_at_all_groups() {
    let mut fake = cluster(2, &[500; 3]);
    fake.down = set([1, 2]);
    fake.run(SOON_MS);
    assert_eq!(fake.waits(), [Wait::NoLeader]);
    let report = fake.controller.observed().nodes()[&NodeId(3)].clone();
    let space = Some(DiskSpace::new(400, 64));
    fake.controller.set_node(NodeId(3), Some(NodeReport { space, ..report }));
    assert_eq!(fake.controller.step(fake.now, &fake.intent), Plan::default());
}

#[test]
fn sizes_are_rounded_up_to_few_values() {
    let sizes = || (0..1u64 << 30).step_by(50_001);
    assert!(sizes().all(|it| (it..=it + (it / 4).max(16 << 10)).contains(&round_size(it))));
    assert!(BTreeSet::from_iter(sizes().map(round_size)).len() < 64);
    assert_eq!((round_size(0), round_size(u64::MAX)), (0, u64::MAX));
}
