//! Nodes in one process, on real sockets and real disks.

mod alarms;
mod databases;
mod dumps;
mod legacy;
mod legacy_nuraft;
mod legacy_wire;
mod library;
mod memory;
#[path = "../../../spec/tests/wire/nuraft_frames/mod.rs"]
mod nuraft_frames;
mod nuraft_learner;
mod once;
mod open_group;
mod sizes;
mod support;

use protocols::on_both_protocols;
use roadstead::{
    config::Protocol,
    launcher::Group,
    node::{GroupError, GroupOptions},
};
use roadstead_harness::{admin, protocols};
use roadstead_shard::Response;
use roadstead_spec::NodeId;
use roadstead_store::RegistryError;
use std::time::Duration;
use support::{Cluster, Counter, until};

fn answer(response: Response) -> String {
    match response {
        Response::Committed { answer, .. } | Response::Answered { answer, .. } => {
            String::from_utf8(answer.to_vec()).unwrap()
        }
        other => panic!("neither committed nor answered: {other:?}"),
    }
}

/// Writes until it is acknowledged; only for writes whose repetition the test can tell.
async fn write_until_done(group: &Group, command: &'static str) -> String {
    until("an acknowledged write", || async {
        match group.write(command).await {
            response @ Response::Committed { .. } => Some(answer(response)),
            Response::Rejected(_) => None,
            other => panic!("the outcome of {command:?} is open: {other:?}"),
        }
    })
    .await
}

/// Waits until a member itself has this sum. A stale read alone does not tell, since a member that
/// lags asks its leader.
async fn until_it_holds(what: &str, member: &Group, sum: &str) {
    until(what, || async {
        let read = member.query_stale("get").await;
        let Response::Answered { applied, .. } = read else { panic!("{read:?}") };
        (answer(read) == sum && member.status().await?.applied >= applied.0).then_some(())
    })
    .await;
}

async fn a_follower_passes_writes_on_to_the_leader(protocol: Protocol) {
    let cluster = Cluster::of(protocol, &[1]).await;
    let leader = cluster.leader(1).await;
    for (follower, sum) in
        cluster.running().into_iter().filter(|node| *node != leader).zip(["1", "2"])
    {
        assert_eq!(write_until_done(&cluster.group(follower, 1).await, "add 1").await, sum);
    }
    cluster.shutdown().await;
}

async fn the_others_go_on_without_the_leader_and_it_catches_up(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, &[1]).await;
    let first = cluster.leader(1).await;
    assert_eq!(answer(cluster.group(first, 1).await.write("add 1").await), "1");
    cluster.stop_node(first).await;
    let second = cluster.leader(1).await;
    assert_eq!(write_until_done(&cluster.group(second, 1).await, "add 10").await, "11");
    cluster.start_node(first).await;
    let group = cluster.group(first, 1).await;
    until_it_holds("the returned node to catch up", &group, "11").await;
    cluster.shutdown().await;
}

/// Whoever becomes the leader may hold a read that it had passed on to the one before.
async fn reads_on_followers_outlive_their_leader(protocol: Protocol) {
    for _ in 0..4 {
        let mut cluster = Cluster::of(protocol, &[1]).await;
        let leader = cluster.leader(1).await;
        assert_eq!(write_until_done(&cluster.group(leader, 1).await, "add 2").await, "2");
        let mut followers = cluster.running();
        followers.retain(|node| *node != leader);
        let [first, second, ..] = followers[..] else { panic!("two followers") };
        let (first, second) = (cluster.group(first, 1).await, cluster.group(second, 1).await);
        let stopping = cluster.stop_node(leader);
        let reads = async {
            for _ in 0..20 {
                let (one, two) = tokio::join!(first.query("get"), second.query("get"));
                assert_eq!((answer(one), answer(two)), ("2".to_owned(), "2".to_owned()));
            }
        };
        tokio::join!(stopping, reads);
        cluster.shutdown().await;
    }
}

async fn a_follower_that_was_away_for_longer_than_the_log_reaches_gets_a_snapshot(
    protocol: Protocol,
) {
    catches_up_by_snapshot(Cluster::of(protocol, &[1]).await, 1).await;
}

async fn catches_up_by_snapshot(mut cluster: Cluster, id: i32) {
    let leader = cluster.leader(id).await;
    let away = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.stop_node(away).await;
    let group = cluster.group(leader, id).await;
    for _ in 0..support::SNAPSHOT_ENTRIES * 2 {
        write_until_done(&group, "add 1").await;
    }
    let sum = answer(group.query("get").await);
    group.snapshot().await.unwrap();
    let first = until("the leader to compact its log", || async {
        group.status().await.map(|s| s.first).filter(|first| *first > 5)
    })
    .await;
    cluster.start_node(away).await;
    let returned = cluster.group(away, id).await;
    until_it_holds("the snapshot to be installed", &returned, &sum).await;
    let status = returned.status().await.unwrap();
    assert!(status.first >= first, "it got the entries by snapshot, not by log: {status:?}");
    assert_eq!(write_until_done(&group, "add 0").await, sum, "and the group goes on");
    assert_eq!(write_until_done(&returned, "add 0").await, sum, "also through that member");
    cluster.stop_node(away).await;
    cluster.start_node(away).await;
    let again = cluster.group(away, id).await;
    until_it_holds("the installed state to survive a restart", &again, &sum).await;
    cluster.shutdown().await;
}

async fn groups_come_and_go_at_run_time_and_survive_a_restart(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, &[1]).await;
    let options = protocols::group(protocol, i32::MAX, "counter", &cluster.running());
    for node in cluster.running() {
        cluster.node(node).add_group_of_service(options.clone()).await.unwrap();
    }
    let leader = cluster.leader(i32::MAX).await;
    assert_eq!(write_until_done(&cluster.group(leader, i32::MAX).await, "add 3").await, "3");
    cluster.stop_node(leader).await;
    cluster.start_node(leader).await;
    let returned = cluster.group(leader, i32::MAX).await;
    until_it_holds("the group to be there after a restart", &returned, "3").await;

    for node in cluster.running() {
        cluster.node(node).remove_group(options.group).await.unwrap();
        assert!(cluster.node(node).group(options.group).await.is_none());
        assert_eq!(
            cluster.node(node).remove_group(options.group).await,
            Err(GroupError::NoSuchGroup(options.group))
        );
    }
    cluster.stop_node(leader).await;
    cluster.start_node(leader).await;
    let node = cluster.node(leader);
    assert!(node.group(options.group).await.is_none(), "a removed group stays removed");
    let refused = node.add_group_of_service(options.clone()).await.unwrap_err();
    assert!(
        matches!(refused, GroupError::Registry { reason: RegistryError::Removed { .. }, .. }),
        "{refused}"
    );
    let reborn = GroupOptions { generation: 2, ..options };
    let born = node.add_group_of_service(reborn).await.unwrap();
    assert_eq!(answer(born.query_stale("get").await), "0", "a new generation begins empty");
    cluster.shutdown().await;
}

on_both_protocols! {
    a_follower_passes_writes_on_to_the_leader,
    the_others_go_on_without_the_leader_and_it_catches_up,
    reads_on_followers_outlive_their_leader,
    a_follower_that_was_away_for_longer_than_the_log_reaches_gets_a_snapshot,
    groups_come_and_go_at_run_time_and_survive_a_restart,
    a_group_brings_its_own_state_machine_and_claims_it_after_a_restart,
    what_cannot_be_a_group_is_refused_and_changes_nothing,
    a_service_of_the_embedder_is_added_over_the_admin_api,
}

#[tokio::test]
async fn a_group_alone_on_one_node_needs_nobody() {
    let cluster = Cluster::start(1, &[0]).await;
    let group = cluster.group(NodeId(1), 0).await;
    for sum in ["1", "2", "3"] {
        assert_eq!(write_until_done(&group, "add 1").await, sum);
    }
    assert_eq!(answer(group.query("get").await), "3");
    cluster.shutdown().await;
}

async fn a_service_of_the_embedder_is_added_over_the_admin_api(protocol: Protocol) {
    let cluster = Cluster::smallest(protocol, &[]).await;
    let members: Vec<u32> = cluster.running().iter().map(|node| node.0).collect();
    let group = serde_json::json!({
        "id": 9, "service": "counter", "members": members, "consensus_protocol": protocol.name()
    });
    for node in cluster.running() {
        admin::send(&cluster.address(node).to_string(), "POST", "/v1/groups", &group).unwrap();
    }
    assert_eq!(write_until_done(&cluster.group(NodeId(1), 9).await, "add 4").await, "4");
    cluster.shutdown().await;
}

async fn a_group_brings_its_own_state_machine_and_claims_it_after_a_restart(protocol: Protocol) {
    let mut cluster = Cluster::smallest(protocol, &[]).await;
    let options = protocols::group(protocol, 5, "of the embedder", &cluster.running());
    for node in cluster.running() {
        cluster.node(node).add_group(options.clone(), Counter).await.unwrap();
    }
    let group = cluster.group(NodeId(1), 5).await;
    assert_eq!(write_until_done(&group, "add 4").await, "4");
    cluster.stop_node(NodeId(1)).await;
    cluster.start_node(NodeId(1)).await;
    let node = cluster.node(NodeId(1));
    assert!(node.group(options.group).await.is_none(), "it waits for its state machine");
    let other = GroupOptions { generation: 2, ..options.clone() };
    assert!(matches!(
        node.add_group(other, Counter).await,
        Err(GroupError::Differs { key: "generation", .. })
    ));
    let group = node.add_group(options.clone(), Counter).await.unwrap();
    assert_eq!(answer(group.query("get").await), "4");

    // Removed before its state machine is brought, it is removed all the same.
    cluster.stop_node(NodeId(1)).await;
    cluster.start_node(NodeId(1)).await;
    let node = cluster.node(NodeId(1));
    node.remove_group(options.group).await.unwrap();
    let refused = node.add_group(options, Counter).await.unwrap_err();
    assert!(
        matches!(refused, GroupError::Registry { reason: RegistryError::Removed { .. }, .. }),
        "{refused}"
    );
    cluster.shutdown().await;
}

async fn what_cannot_be_a_group_is_refused_and_changes_nothing(protocol: Protocol) {
    let cluster = Cluster::smallest(protocol, &[1]).await;
    let (node, all) = (cluster.node(NodeId(1)), cluster.running());
    let with = |members: &[NodeId]| protocols::group(protocol, 9, "counter", members);
    let and = |member| with(&[&all[..], &[NodeId(member)]].concat());
    let others = with(&[2, 3, 4, 5].map(NodeId));
    let (too_few, strangers) = match protocol {
        Protocol::Raft => ((with(&[]), "1 to 7 voters"), (others, "not among the members")),
        Protocol::Pbft => ((with(&all[..3]), "4 to 7 members"), (others, "5 has no key")),
    };
    for (options, word) in [(and(5), "member 5 has no"), strangers, too_few, (and(1), "twice")] {
        let error = node.add_group_of_service(options).await.unwrap_err().to_string();
        assert!(error.contains(word), "{error:?} should say {word:?}");
    }
    let add =
        |id, service| node.add_group_of_service(protocols::group(protocol, id, service, &all));
    let unknown = add(9, "no such service").await.unwrap_err();
    assert!(matches!(unknown, GroupError::Service { .. }), "{unknown}");
    let taken = add(1, "counter").await.unwrap_err();
    assert!(
        matches!(taken, GroupError::Registry { reason: RegistryError::Exists(_), .. }),
        "{taken}"
    );
    assert_eq!(node.groups().await.len(), 1);
    tokio::time::timeout(Duration::from_secs(10), cluster.shutdown()).await.unwrap();
}
