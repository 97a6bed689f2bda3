use super::{
    fake::{Fake, new_groups, pause, remove_node, resize},
    id, set,
};
use crate::{
    NodeId,
    cluster::{GROUPS_MAX, NewGroups, Record, Refusal, Request},
    raft::VOTERS_MAX,
};
use alloc::{vec, vec::Vec};

fn add(first: i32, last: i32, change: impl FnOnce(&mut NewGroups)) -> Request {
    let mut new = new_groups(first, last);
    change(&mut new);
    Request::AddGroups(new)
}

#[test]
fn invalid_requests_are_refused() {
    let mut fake = Fake::new(3, 2);
    fake.request(&Request::RemoveGroups { first: id(2), last: id(2) });
    let replicas = |group, least| Refusal::Replicas { id: id(group), least, most: VOTERS_MAX };
    let add_node = |node| Request::AddNode { node: NodeId(node), address: "other:1".into() };
    let settings =
        |replace_after_ms, moves| Request::Set { is_paused: None, replace_after_ms, moves };
    let remove_operator = Request::SetOperator { name: "admin".into(), operator: None };
    for (request, refusal) in [
        (resize(2, 1, 3), Refusal::Range),
        (resize(0, GROUPS_MAX, 3), Refusal::Range),
        (add(3, 70_000, |it| it.genesis = "x".repeat(1_000)), Refusal::TooLarge),
        (add(2, 3, |_| ()), Refusal::Deleted { id: id(2), generation: 1 }),
        (resize(2, 9, 3), Refusal::NoSuchGroup),
        (add(3, 3, |it| it.members = set([1, 9])), Refusal::NoSuchNode(NodeId(9))),
        (remove_node(9, None), Refusal::NoSuchNode(NodeId(9))),
        (remove_node(1, Some(9)), Refusal::NoSuchNode(NodeId(9))),
        (resize(1, 1, 0), replicas(1, 1)),
        (resize(1, 1, VOTERS_MAX + 1), replicas(1, 1)),
        (add(3, 3, |it| it.is_pbft = true), replicas(3, 4)),
        (resize(1, 1, 4), Refusal::TooFewNodes { replicas: 4, nodes: 3 }),
        (remove_node(1, None), Refusal::NoReplacement { id: id(1), voters: 3, node: NodeId(1) }),
        (
            remove_node(1, Some(2)),
            Refusal::AlreadyVoter { id: id(1), old: NodeId(1), new: NodeId(2) },
        ),
        (add_node(0), Refusal::InvalidNode(NodeId(0))),
        (add_node(1), Refusal::NodeExists(NodeId(1), "node1:1".into())),
        (remove_operator, Refusal::NoSuchOperator("admin".into())),
        (settings(Some(999), None), Refusal::Settings),
        (settings(None, Some(0)), Refusal::Settings),
        (settings(None, Some(257)), Refusal::Settings),
    ] {
        assert_eq!(fake.decide(&request), Err(refusal));
    }
}

#[test]
fn requests_that_need_a_stopped_node_are_refused() {
    let mut fake = Fake::new(3, 1);
    fake.groups.get_mut(&id(1)).unwrap().leader = Some(NodeId(1));
    fake.down = set([2, 3]);
    for (request, refusal) in [
        (add(2, 2, |it| it.members = set([1, 2])), Refusal::NodeDown(NodeId(2))),
        (add(2, 2, |_| ()), Refusal::TooFewNodes { replicas: 3, nodes: 1 }),
        (Request::DrainLeaders { node: NodeId(2) }, Refusal::NodeDown(NodeId(2))),
        (Request::DrainLeaders { node: NodeId(1) }, Refusal::NoSuccessor(id(1))),
    ] {
        assert_eq!(fake.decide(&request), Err(refusal));
    }
}

#[test]
fn a_successor_that_is_a_voter_already_leaves_the_replica_to_another_node() {
    let mut fake = Fake::new(4, 1);
    let [old, new, _] = Vec::from_iter(fake.voters(1).iter())[..] else { panic!("three voters") };
    fake.request(&remove_node(old.0, Some(new.0)));
    let voters = &fake.intent.groups()[&id(1)].planned().voters;
    assert_eq!((voters.len(), voters.contains(old)), (3, false));
}

#[test]
fn a_learner_does_not_count_as_a_place_for_a_voter() {
    let mut fake = Fake::new(4, 1);
    let mut group = fake.intent.groups()[&id(1)].clone();
    let free = (1..=4).filter(|it| !group.members.voters.contains(NodeId(*it)));
    group.members.learners = free.map(NodeId).collect();
    fake.commit(vec![Record::Group(id(1), group)]);
    assert_eq!(fake.decide(&resize(1, 1, 4)), Err(Refusal::TooFewNodes { replicas: 4, nodes: 3 }));
}

#[test]
fn the_last_node_stays() {
    let mut fake = Fake::new(3, 1);
    fake.request(&Request::RemoveGroups { first: id(1), last: id(1) });
    fake.request(&remove_node(1, None));
    fake.request(&remove_node(2, None));
    assert_eq!(fake.decide(&remove_node(3, None)), Err(Refusal::LastNode(NodeId(3))));
}

#[test]
fn a_restored_catalog_adds_no_group_until_it_is_resumed() {
    let (mut fake, request) = (Fake::new(3, 1), add(2, 2, |_| ()));
    fake.commit(fake.intent.restored());
    assert_eq!(fake.decide(&request), Err(Refusal::Restored));
    fake.request(&pause(false));
    assert_eq!(fake.decide(&request).map(|it| it.len()), Ok(1));
}

#[test]
fn a_group_can_be_added_again_only_with_the_same_settings() {
    let mut fake = Fake::new(3, 1);
    assert_eq!(fake.decide(&add(1, 1, |_| ())).unwrap(), []);
    for request in [
        add(1, 2, |it| it.replicas = 1),
        add(1, 2, |it| it.members = set([1, 2])),
        add(1, 2, |it| it.generation = 2),
        add(1, 2, |it| it.service = "other".into()),
        add(1, 2, |it| (it.genesis, it.salt) = ("other".into(), 1)),
    ] {
        assert!(matches!(fake.decide(&request), Err(Refusal::Exists { .. })), "{request:?}");
    }
}

#[test]
fn adding_a_group_again_does_not_found_an_empty_quorum() {
    let mut fake = Fake::new(3, 1);
    fake.groups.get_mut(&id(1)).unwrap().hosts = [NodeId(1)].into();
    fake.tick();
    fake.request(&add(1, 1, |_| ()));
    assert_eq!(fake.plan(), []);
}
