use super::{
    fake::{Fake, REPLACE_AFTER_MS, TICK_MS, new_groups, pause, remove_node, resize},
    id, set,
};
use crate::{
    Incarnation, NodeId,
    cluster::{NewGroups, NodeState, Plan, Replica, ReplicaState, Request, Wait},
    raft::NodeSet,
};
use alloc::vec::Vec;

const SOON_MS: u64 = 10_000;

/// Group 1 has begun to move from node 3 to node 4. Node 5 is free.
fn moving() -> Fake {
    let mut fake = Fake::new(3, 1);
    (fake.nodes, fake.declining) = (set(1..=5), set([4]));
    fake.tick();
    fake.request(&remove_node(3, Some(4)));
    fake.run(2 * TICK_MS);
    assert_eq!(fake.groups[&id(1)].config.goal().voters, set([1, 2, 4]));
    fake
}

#[test]
fn an_idle_controller_does_nothing() {
    let mut fake = Fake::new(5, 5);
    fake.run(2 * REPLACE_AFTER_MS);
    fake.restart_controller();
    fake.run(SOON_MS);
    assert_eq!(fake.controller.step(fake.now, &fake.intent), Plan::default());
    assert_eq!((fake.records, fake.sent), (0, Vec::new()));
}

#[test]
fn an_idle_step_does_not_look_at_blocked_groups() {
    let mut fake = Fake::new(3, 2);
    fake.down = set([1, 2]);
    fake.tick();
    assert_eq!(fake.waits(), [Wait::NoLeader]);
    assert_eq!(fake.controller.step(fake.now, &fake.intent), Plan::default());
}

#[test]
fn no_change_is_sent_to_a_leader_that_has_lost_its_quorum_and_does_not_know_it() {
    let mut fake = Fake::new(4, 1);
    let leader = fake.groups[&id(1)].leader.unwrap();
    fake.request(&remove_node(leader.0, None));
    fake.down = fake.voters(1).iter().filter(|it| *it != leader).collect();
    assert_eq!((fake.plan(), fake.waits()), (Vec::new(), [Wait::NoQuorum].into()));
    fake.down = NodeSet::default();
    fake.run(SOON_MS);
    assert!(!fake.voters(1).contains(leader));
}

#[test]
fn a_dead_node_is_replaced_after_replace_after() {
    let mut fake = Fake::new(4, 4);
    fake.down = set([2]);
    fake.run(REPLACE_AFTER_MS);
    assert_eq!(fake.sent, []);
    fake.run(SOON_MS);
    assert_eq!(fake.loads(), [4, 0, 4, 4]);
    assert_eq!(fake.waits(), []);
}

#[test]
fn a_pinned_group_keeps_a_dead_member() {
    let mut fake = Fake::new(4, 1);
    fake.request(&Request::AddGroups(NewGroups { members: set(1..=3), ..new_groups(2, 2) }));
    fake.run(SOON_MS);
    fake.down = set([3]);
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    assert_eq!((fake.voters(1), fake.voters(2)), (set([1, 2, 4]), set(1..=3)));
}

#[test]
fn a_repair_survives_a_new_controller_at_every_step() {
    let mut fake = Fake::new(4, 4);
    fake.down = set([2]);
    fake.run(REPLACE_AFTER_MS + TICK_MS);
    for _ in 0..10 {
        fake.restart_controller();
        fake.tick();
    }
    assert_eq!(fake.loads(), [4, 0, 4, 4]);
    assert_eq!(fake.waits(), []);
}

#[test]
fn a_cancelled_change_that_arrives_late_does_not_lower_the_replica_count() {
    for ticks in 0..6 {
        let mut fake = Fake::new(3, 1);
        fake.request(&resize(1, 1, 1));
        let (late, copy) = (fake.plan().remove(0), fake.intent.clone());
        fake.restart_controller();
        fake.request(&resize(1, 1, 3));
        fake.run(ticks * TICK_MS);
        fake.deliver(&copy, &late);
        fake.run(SOON_MS);
        assert_eq!(fake.voters(1), set(1..=3), "after {ticks} ticks");
    }
}

#[test]
fn a_deposed_controller_cannot_redirect_a_move() {
    let mut fake = moving();
    let mut deposed = fake.clone();
    fake.request(&remove_node(4, Some(5)));
    fake.tick();
    deposed.groups.clone_from(&fake.groups);
    let action = deposed.plan().remove(0);
    assert!(!fake.deliver(&fake.intent.clone(), &action));
    fake.run(SOON_MS);
    assert_eq!(fake.voters(1), set([1, 2, 5]));
}

#[test]
fn a_move_whose_target_dies_is_planned_again() {
    let mut fake = moving();
    fake.down = set([4]);
    fake.run(SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set([1, 2, 5]), Vec::new()));
}

#[test]
fn a_target_that_never_joins_is_given_up() {
    let mut fake = moving();
    fake.run(SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set(1..=3), [Wait::Moving].into()));
    fake.run(2 * SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set([1, 2, 5]), Vec::new()));
}

#[test]
fn a_target_whose_replica_fails_is_given_up() {
    let mut fake = moving();
    let failed = Replica { state: ReplicaState::Failed, ..fake.groups[&id(1)].common.clone() };
    fake.controller.set_replica(id(1), NodeId(4), Some(failed));
    let plan = fake.controller.step(fake.now + 2 * SOON_MS, &fake.intent);
    fake.commit(plan.records);
    assert_eq!(fake.intent.groups()[&id(1)].planned().voters, set([1, 2, 5]));
}

fn flap(fake: &mut Fake, node: u32) {
    for _ in 0..3 {
        fake.down = set([node]);
        fake.run(REPLACE_AFTER_MS / 2);
        fake.down = NodeSet::new();
        fake.run(SOON_MS);
    }
}

#[test]
fn a_flapping_node_keeps_its_replicas() {
    let mut fake = Fake::new(4, 4);
    flap(&mut fake, 2);
    assert_eq!((fake.records, fake.sent), (0, Vec::new()));
}

#[test]
fn a_replaced_node_gets_replicas_only_once_it_stops_flapping() {
    let mut fake = Fake::new(4, 4);
    fake.down = set([2]);
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    flap(&mut fake, 2);
    assert_eq!(fake.loads(), [4, 0, 4, 4]);
    fake.run(REPLACE_AFTER_MS);
    assert_eq!(fake.loads(), [3; 4]);
}

#[test]
fn nothing_moves_while_half_of_the_nodes_are_unreachable() {
    let mut fake = Fake::new(6, 8);
    fake.down = set(4..=6);
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    assert_eq!(fake.waits(), [Wait::NoLeader, Wait::TooManyDown]);
    assert_eq!(fake.sent, []);
    fake.down = set([6]);
    fake.run(SOON_MS);
    assert_eq!((fake.loads()[5], fake.loads().iter().sum()), (0, 24));
}

#[test]
fn a_pause_stops_repairs_until_it_ends() {
    let mut fake = Fake::new(4, 4);
    fake.request(&pause(true));
    fake.down = set([2]);
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    assert_eq!((fake.waits(), fake.sent.len()), ([Wait::Paused].into(), 0));
    fake.request(&pause(false));
    fake.run(SOON_MS);
    assert_eq!(fake.loads(), [4, 0, 4, 4]);
}

#[test]
fn a_founder_that_missed_the_creation_restores_the_quorum() {
    let mut fake = Fake::new(3, 1);
    fake.request(&Request::AddGroups(new_groups(2, 2)));
    fake.down = set([3]);
    fake.run(SOON_MS);
    assert_eq!(fake.groups[&id(2)].leader, Some(NodeId(1)));
    fake.down = set([1]);
    fake.run(SOON_MS);
    assert_eq!(fake.groups[&id(2)].leader, Some(NodeId(2)));
}

#[test]
fn a_request_that_was_carried_out_can_be_repeated() {
    let mut fake = Fake::new(4, 2);
    for request in [
        Request::AddGroups(new_groups(3, 4)),
        resize(1, 1, 1),
        Request::RemoveGroups { first: id(2), last: id(2) },
        remove_node(4, None),
    ] {
        fake.request(&request);
        fake.run(30_000);
        assert!(fake.decide(&request).is_ok(), "{request:?}");
    }
}

#[test]
fn groups_are_created_and_deleted_during_a_pause() {
    let mut fake = Fake::new(3, 1);
    fake.request(&pause(true));
    fake.request(&Request::AddGroups(new_groups(2, 4)));
    fake.request(&Request::RemoveGroups { first: id(1), last: id(1) });
    fake.run(SOON_MS);
    assert_eq!(Vec::from_iter(fake.groups.values().map(|it| it.hosts.len())), [0, 3, 3, 3]);
    assert_eq!(fake.waits(), []);
}

#[test]
fn a_removed_node_is_forgotten_and_gets_nothing_when_it_returns() {
    let mut fake = Fake::new(4, 4);
    fake.down = set([4]);
    fake.request(&remove_node(4, None));
    fake.tick();
    assert!(fake.forgotten.is_empty(), "it is still a voter");
    fake.run(SOON_MS);
    assert_eq!(fake.forgotten, [1, 2, 3].map(|it| (NodeId(it), NodeId(4))).into());
    fake.down = NodeSet::new();
    fake.run(REPLACE_AFTER_MS);
    assert_eq!(fake.intent.nodes()[&NodeId(4)].state, NodeState::Removed);
    assert_eq!(fake.loads(), [4, 4, 4, 0]);
}

#[test]
fn new_nodes_get_their_share_of_replicas_and_leaders() {
    let mut fake = Fake::new(3, 10);
    fake.nodes = set(1..=5);
    fake.run(2 * SOON_MS);
    assert_eq!(fake.loads(), [6; 5]);
    for node in fake.nodes.iter() {
        let led = fake.groups.values().filter(|it| it.leader == Some(node)).count();
        assert!((1..=3).contains(&led), "node {node} leads {led}");
    }
}

fn draining_two_at_a_time() -> Fake {
    let mut fake = Fake::new(4, 12);
    fake.request(&Request::Set { is_paused: None, replace_after_ms: None, moves: Some(2) });
    fake.request(&remove_node(4, None));
    fake
}

fn most_moves_at_once(fake: &mut Fake) -> Option<usize> {
    let moves = (0..80).map(|_| {
        fake.tick();
        fake.groups.values().filter(|it| it.config.is_changing()).count()
    });
    moves.max()
}

#[test]
fn concurrent_moves_are_limited() {
    let mut fake = draining_two_at_a_time();
    assert_eq!(most_moves_at_once(&mut fake), Some(2));
    assert_eq!(fake.loads(), [12, 12, 12, 0]);
}

#[test]
fn moves_that_finish_at_once_are_paced() {
    let mut fake = draining_two_at_a_time();
    let before = fake.loads()[3];
    (0..50).for_each(|_| fake.tick_after(4));
    assert_eq!(before - fake.loads()[3], 3, "two at first, and one after 160 ms");
}

#[test]
fn a_transient_error_does_not_lift_the_limit() {
    let mut fake = draining_two_at_a_time();
    for _ in 0..5 {
        fake.plan().iter().for_each(|it| fake.controller.failed(it, "busy".into()));
    }
    assert_eq!(most_moves_at_once(&mut fake), Some(2));
    assert_eq!(fake.loads(), [12, 12, 12, 0]);
}

#[test]
fn concurrent_creations_are_limited_and_lost_ones_are_retried() {
    let mut fake = Fake::new(3, 1);
    fake.request(&Request::AddGroups(new_groups(2, 70)));
    assert_eq!(fake.plan().len(), 3 * 64);
    assert_eq!(fake.plan(), []);
    fake.run(2_000);
    assert_eq!(fake.loads(), [70; 3]);
}

#[test]
fn a_restored_catalog_reports_newer_groups_and_deletes_nothing() {
    let mut fake = Fake::new(3, 1);
    let backup = fake.intent.clone();
    fake.request(&Request::AddGroups(new_groups(2, 2)));
    fake.run(SOON_MS);
    let before = fake.groups.clone();
    fake.intent = backup;
    fake.restart_controller();
    fake.commit(fake.intent.restored());
    fake.run(SOON_MS);
    assert_eq!(fake.waits(), [Wait::Unlisted]);
    fake.request(&Request::Adopt);
    fake.run(SOON_MS);
    assert_eq!((fake.waits(), fake.groups), (Vec::new(), before));
}

#[test]
fn an_incarnation_from_before_a_recovery_does_not_revive_a_removed_group() {
    let mut fake = Fake::new(3, 1);
    let mut older = fake.groups[&id(1)].clone();
    older.common.incarnation = Incarnation(1);
    fake.request(&Request::RemoveGroups { first: id(1), last: id(1) });
    fake.run(SOON_MS);
    fake.groups.insert(id(1), older);
    fake.run(SOON_MS);
    assert!(!fake.intent.groups()[&id(1)].is_listed());
}

#[test]
fn a_group_that_is_restored_as_a_new_generation_stays_unpinned() {
    let mut fake = Fake::new(3, 1);
    let restored = &mut fake.groups.get_mut(&id(1)).unwrap().common;
    (restored.generation, restored.incarnation) = (2, Incarnation(2));
    fake.tick();
    let record = &fake.intent.groups()[&id(1)];
    assert_eq!((record.generation, record.is_pinned), (2, false));
}

#[test]
fn a_restored_catalog_cancels_the_move_of_a_pinned_group_to_a_dead_node() {
    let mut fake = moving();
    let (first, last, is_pinned) = (id(1), id(1), Some(true));
    fake.request(&Request::SetGroups { first, last, replicas: None, is_pinned, is_public: None });
    fake.down = set([4]);
    fake.commit(fake.intent.restored());
    fake.request(&pause(false));
    fake.run(REPLACE_AFTER_MS + SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set([1, 2, 5]), Vec::new()));
}

#[test]
fn a_raised_count_cancels_a_shrink_even_if_no_node_can_take_a_replica() {
    let mut fake = Fake::new(3, 1);
    fake.down = set([3]);
    fake.tick();
    fake.request(&resize(1, 1, 2));
    assert_eq!(fake.plan().len(), 1);
    fake.request(&resize(1, 1, 3));
    fake.run(SOON_MS);
    assert_eq!((fake.voters(1), fake.waits()), (set(1..=3), Vec::new()));
}

#[test]
fn a_transfer_that_keeps_causing_elections_is_given_up() {
    let mut fake = Fake::new(3, 1);
    let node = fake.groups[&id(1)].leader.unwrap();
    fake.request(&Request::DrainLeaders { node });
    for leader in [None, Some(node)].repeat(40) {
        fake.now += 500;
        fake.groups.get_mut(&id(1)).unwrap().leader = leader;
        fake.plan();
    }
    assert_eq!((fake.sent.len(), fake.waits().len()), (2, 0));
}
