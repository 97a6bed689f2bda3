//! What a program does with a `Group` beside writing: watches, leadership, barriers, tickets.

use crate::{
    answer, on_both_protocols,
    support::{Cluster, DEADLINE},
};
use roadstead::{
    EntryId, GroupId, NoAnswer, Rejection, Response, StateMachineError, StateRead, StateWrite,
    Typed, TypedMachine,
    config::Protocol,
    node::{GroupError, GroupOptions, Role},
};
use std::time::Duration;
use tokio::time::timeout;

async fn after_a_barrier_each_member_has_what_was_acknowledged(protocol: Protocol) {
    let cluster = Cluster::of(protocol, &[1]).await;
    let leader = cluster.group(cluster.leader(1).await, 1).await.with_timeout(DEADLINE);
    let follower = cluster.group(cluster.follower(1).await, 1).await.with_timeout(DEADLINE);
    let watch = follower.watch().await.unwrap();
    for _ in 0..50 {
        let Response::Committed { index, .. } = leader.write_once("add 1").await else { panic!() };
        assert!(follower.barrier().await.unwrap() >= index);
        assert!(watch.get().applied >= index);
    }
    cluster.shutdown().await;
}

async fn a_ticket_is_applied_once_through_any_member(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, &[1]).await;
    let leader = cluster.leader(1).await;
    let follower = cluster.group(cluster.follower(1).await, 1).await.with_timeout(DEADLINE);
    let mut ticket = follower.ticket("add 5").await.unwrap();
    assert_eq!(answer(follower.send(&mut ticket).await), "5");
    cluster.stop_node(leader).await;
    assert_eq!(answer(follower.send(&mut ticket).await), "5");
    assert_eq!(answer(follower.write_once("add 1").await), "6");
    cluster.shutdown().await;
}

on_both_protocols!(
    after_a_barrier_each_member_has_what_was_acknowledged,
    a_ticket_is_applied_once_through_any_member
);

#[tokio::test]
async fn a_leader_without_a_quorum_loses_its_leadership_and_the_next_token_is_higher() {
    let mut cluster = Cluster::start(3, &[1]).await;
    let leader = cluster.leader(1).await;
    let group = cluster.group(leader, 1).await;
    let mut first = group.leadership().await.unwrap();
    let others = Vec::from_iter(cluster.ids().into_iter().filter(|it| *it != leader));
    for node in &others {
        cluster.stop_node(*node).await;
    }
    timeout(DEADLINE, first.lost()).await.unwrap();
    assert!(group.clone().with_timeout(Duration::from_millis(200)).barrier().await.is_err());
    cluster.start_node(others[0]).await;
    let other = cluster.group(others[0], 1).await;
    let second = tokio::select! { it = group.leadership() => it, it = other.leadership() => it };
    assert!(second.unwrap().token() > first.token());
    cluster.shutdown().await;
}

#[tokio::test]
async fn listeners_hear_of_members_of_removals_and_of_the_end() {
    let cluster = Cluster::start(3, &[0, 1]).await;
    let (leader, follower) = (cluster.leader(1).await, cluster.follower(1).await);
    let (group, node) = (cluster.group(follower, 1).await, cluster.node(follower));
    let (mut watch, mut events) =
        (group.watch().await.unwrap(), node.handle().events().await.unwrap());
    let led = cluster.group(leader, 1).await;
    let read = led.members().await.unwrap();
    led.change_members(read.clone().with_learner(follower)).await.unwrap();
    let outdated = led.change_members(read.without(follower)).await;
    assert!(matches!(outdated, Err(GroupError::NotChanged { .. })), "{outdated:?}");
    let state = timeout(DEADLINE, watch.wait_for(|it| it.role == Role::Learner)).await.unwrap();
    assert_eq!(state.unwrap().learners, [follower]);
    while timeout(DEADLINE, events.next()).await.unwrap().unwrap().role != Role::Learner {}

    node.remove_group(group.id()).await.unwrap();
    assert!(watch.wait_for(|_| false).await.is_none() && watch.get().role == Role::Stopped);
    while timeout(DEADLINE, events.next()).await.unwrap().unwrap().role != Role::Stopped {}
    assert_eq!(group.leadership().await.unwrap_err(), GroupError::NoSuchGroup(group.id()));

    let zero = cluster.group(follower, 0).await;
    assert!(matches!(zero.write_once("add 1").await, Response::Rejected(Rejection::Malformed(_))));
    let watch = zero.watch().await.unwrap();
    cluster.shutdown().await;
    assert_eq!(watch.get().role, Role::Stopped);
    while timeout(DEADLINE, events.next()).await.unwrap().is_some() {}
}

struct Echo<T>(T);

impl<T: serde::Serialize + serde::de::DeserializeOwned + Send + 'static> TypedMachine for Echo<T> {
    type Command = T;
    type Answer = T;
    type Query = ();
    type Reply = ();

    fn apply(
        &mut self,
        _: EntryId,
        command: T,
        _: &mut dyn StateWrite,
    ) -> Result<T, StateMachineError> {
        Ok(command)
    }

    fn query(&self, (): (), _: &dyn StateRead) -> Result<(), StateMachineError> {
        Ok(())
    }
}

#[tokio::test]
async fn a_command_of_another_type_is_refused_and_stops_nothing() {
    let cluster = Cluster::start(1, &[]).await;
    let options = GroupOptions::raft(GroupId::new(1).unwrap(), "echo", &cluster.ids());
    let group = cluster.node(cluster.ids()[0]).add_group(options, Typed(Echo(0_u8))).await.unwrap();
    let refused = group.typed::<Echo<String>>().write(&"seven".to_owned()).await;
    assert!(matches!(refused, Err(NoAnswer::Rejected(Rejection::Malformed(_)))), "{refused:?}");
    assert_eq!(group.typed::<Echo<u8>>().write(&7).await, Ok(7));
    cluster.shutdown().await;
}
