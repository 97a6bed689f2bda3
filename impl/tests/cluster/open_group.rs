//! One call opens a group at every start, whatever has happened to the node or the membership.

use crate::{
    answer, on_both_protocols,
    support::{Counter, DEADLINE, until},
};
use roadstead::{
    Group, GroupOptions, Launcher, NodeId, NodeOptions, Opened,
    api::types::Approval,
    client::{Client, ClientOptions, WriteFailure},
    config::Protocol,
    node::{GroupError, Role, StartError},
};
use roadstead_harness::{embedded::Nodes, protocols};
use std::{collections::BTreeMap, fs, time::Duration};
use tokio::time::timeout;

/// Ample time for a sole voter to open its group and commit a write.
const BRIEFLY: Duration = Duration::from_millis(400);

async fn open(nodes: &Nodes, id: NodeId, options: &GroupOptions) -> Result<Opened, GroupError> {
    timeout(DEADLINE, nodes.node(id).open_group(options.clone(), || Counter)).await.unwrap()
}

async fn member(nodes: &Nodes, id: NodeId, options: &GroupOptions) -> Group {
    match open(nodes, id, options).await {
        Ok(Opened::Member(group)) => group.with_timeout(DEADLINE),
        other => panic!("node {id}: {other:?}"),
    }
}

async fn start(nodes: &mut Nodes, id: NodeId) {
    nodes.launch(nodes.options(id)).await;
}

/// Stops a node, deletes its data, and returns its store id.
async fn wipe(nodes: &mut Nodes, id: NodeId) -> u128 {
    let store = nodes.node(id).store_id();
    nodes.stop_node(id).await;
    fs::remove_dir_all(nodes.data(id)).unwrap();
    store
}

async fn reads(group: &Group, sum: &str) {
    let read = until("a read", || async { group.query("get").await.answer().ok() }).await;
    assert_eq!(read, sum);
}

/// Nodes 2 to 4 approve nodes 2 to 5 as the members, with the current key of node 5.
async fn approve(nodes: &Nodes, group: &Group) {
    let handle = |id| nodes.node(NodeId(id)).handle();
    let keys = BTreeMap::from([(5, handle(5).approvals(group.id()).await.unwrap().key)]);
    let on = handle(2).approvals(group.id()).await.unwrap().index;
    for id in 2..=4 {
        until("an approval", || async {
            let approval = Approval::new(on, vec![2, 3, 4, 5], keys.clone());
            handle(id).approve_members(group.id(), approval).await.ok()
        })
        .await;
    }
    for id in 2..=5 {
        until("the next epoch", || async {
            handle(id).approvals(group.id()).await.ok().filter(|it| it.index > on && it.stored)
        })
        .await;
    }
}

async fn one_call_opens_a_group_at_every_start(protocol: Protocol) {
    let founders = protocols::nodes(protocol);
    let options = protocols::group(protocol, 1, "counter", &founders);
    let mut nodes = Nodes::new(founders.len() + 1);
    let (old, new) = (NodeId(1), nodes.ids()[founders.len()]);
    for id in nodes.ids() {
        start(&mut nodes, id).await;
    }
    for &id in &founders {
        tokio::join!(member(&nodes, id, &options), member(&nodes, id, &options));
    }
    let group = member(&nodes, NodeId(2), &options).await;
    assert_eq!(answer(group.write_once("add 5").await), "5");

    let mistaken = GroupOptions { members: nodes.ids(), ..options.clone() };
    assert!(matches!(open(&nodes, old, &mistaken).await, Err(GroupError::Differs { .. })));
    let error = open(&nodes, new, &mistaken).await.unwrap_err().to_string();
    assert!(error.contains("already has a group with this id"), "{error}");
    let Ok(Opened::Joining(joining)) = open(&nodes, new, &options).await else { panic!() };
    assert!(nodes.node(new).groups().await.is_empty());
    if protocol == Protocol::Raft {
        let members = group.members().await.unwrap().without(old).with_voter(new);
        timeout(DEADLINE, group.change_members(members)).await.unwrap().unwrap();
    } else {
        approve(&nodes, &group).await;
    }
    timeout(DEADLINE, joining.joined()).await.unwrap().unwrap();
    reads(&joining, "5").await;

    until("the removal", || async { nodes.node(old).groups().await.is_empty().then_some(()) })
        .await;
    for id in [old, new] {
        nodes.stop_node(id).await;
        start(&mut nodes, id).await;
    }
    reads(&member(&nodes, new, &options).await, "5").await;
    let removed = until("the removed node to say so", || async {
        open(&nodes, old, &options).await.ok().filter(|it| matches!(it, Opened::Removed(_)))
    });
    assert!(removed.await.into_group().is_err());

    let store = wipe(&mut nodes, new).await;
    nodes.launch_with(nodes.options(new), |it| it.replaces(store)).await;
    let replaced = open(&nodes, new, &options).await.unwrap().into_group().unwrap();
    if protocol == Protocol::Pbft {
        approve(&nodes, &group).await;
    }
    timeout(DEADLINE, replaced.joined()).await.unwrap().unwrap();
    reads(&replaced, "5").await;
    nodes.shutdown().await;
}

on_both_protocols!(one_call_opens_a_group_at_every_start);

#[tokio::test]
async fn a_wiped_sole_founder_does_not_found_its_group_again() {
    let (mut nodes, founder, others) = (Nodes::new(3), NodeId(1), [NodeId(2), NodeId(3)]);
    let options = protocols::group(Protocol::Raft, 1, "counter", &[founder]);
    let options = GroupOptions { is_new: true, ..options };
    for id in others {
        start(&mut nodes, id).await;
        assert!(matches!(open(&nodes, id, &options).await, Ok(Opened::Joining(_))));
    }
    start(&mut nodes, founder).await;
    let group = member(&nodes, founder, &options).await;
    assert_eq!(answer(group.write_once("add 5").await), "5");
    let members = group.members().await.unwrap().with_voter(others[0]).with_voter(others[1]);
    timeout(DEADLINE, group.change_members(members)).await.unwrap().unwrap();
    for id in others {
        let mut watch = member(&nodes, id, &options).await.watch().await.unwrap();
        timeout(DEADLINE, watch.wait_for(|it| it.role != Role::Learner)).await.unwrap().unwrap();
        reads(&nodes.group(id, 1).await, "5").await;
    }
    let store = wipe(&mut nodes, founder).await;
    for id in others {
        nodes.stop_node(id).await;
    }

    // Undeclared, and no peer is there to notice.
    start(&mut nodes, founder).await;
    assert!(timeout(BRIEFLY, open(&nodes, founder, &options)).await.is_err());
    assert!(nodes.node(founder).groups().await.is_empty());
    nodes.stop_node(founder).await;
    let builder = Launcher::builder(nodes.options(founder)).replaces(store);
    assert!(matches!(builder.bind(nodes.address(founder)).await, Err(StartError::Store { .. })));
    fs::remove_dir_all(nodes.data(founder)).unwrap();

    nodes.launch_with(nodes.options(founder), |it| it.replaces(store)).await;
    let group = member(&nodes, founder, &options).await;
    assert!(group.clone().with_timeout(BRIEFLY).write("add 1").await.answer().is_err());
    for id in others {
        start(&mut nodes, id).await;
        member(&nodes, id, &options).await;
    }
    reads(&group, "5").await;

    // The declaration stays on, and the data stays too.
    let applied = || async { group.status().await.filter(|it| it.applied > 0) };
    until("the replica to catch up", applied).await;
    for id in nodes.ids() {
        nodes.stop_node(id).await;
    }
    nodes.launch_with(nodes.options(founder), |it| it.replaces(store)).await;
    assert!(member(&nodes, founder, &options).await.status().await.unwrap().last > 0);
    nodes.shutdown().await;
}

#[tokio::test]
async fn conflicts_removals_and_wipes_are_noticed_right_after_a_restart() {
    let (mut nodes, [one, two, three]) = (Nodes::new(3), [1, 2, 3].map(NodeId));
    let raft = |id, service, members: &[_]| protocols::group(Protocol::Raft, id, service, members);
    let all = nodes.ids();
    let (first, second) = (raft(1, "counter", &all), raft(2, "counter", &all));
    for &id in &all {
        let mut options = nodes.options(id);
        options.timers.removed_keep = Duration::from_secs(3_600);
        nodes.launch(options).await;
    }
    for &id in &all {
        member(&nodes, id, &first).await;
    }
    member(&nodes, one, &second).await;
    let error = open(&nodes, three, &raft(2, "other", &all)).await.unwrap_err().to_string();
    assert!(error.contains("the service \"counter\""), "{error}");
    let pbft = GroupOptions { protocol: Protocol::Pbft, ..first.clone() };
    let error = open(&nodes, three, &pbft).await.unwrap_err().to_string();
    assert!(error.contains("GroupOptions::protocol"), "{error}");

    // The only node with the group is down, and then up without having opened it.
    let alone = raft(2, "counter", &[three]);
    nodes.stop_node(one).await;
    assert!(timeout(BRIEFLY, open(&nodes, three, &alone)).await.is_err());
    start(&mut nodes, one).await;
    let error = open(&nodes, three, &alone).await.unwrap_err().to_string();
    assert!(error.contains("different initial members"), "{error}");

    member(&nodes, one, &first).await;
    let group = member(&nodes, two, &first).await;
    assert_eq!(answer(group.write_once("add 5").await), "5");
    for &id in &all {
        reads(&member(&nodes, id, &first).await, "5").await;
    }
    let members = group.members().await.unwrap().without(three);
    timeout(DEADLINE, group.change_members(members)).await.unwrap().unwrap();
    let is_removed = |it: &Opened| matches!(it, Opened::Removed(_));
    _ = until("the removal", || async {
        open(&nodes, three, &first).await.ok().filter(is_removed)
    })
    .await;
    nodes.stop_node(three).await;
    start(&mut nodes, three).await;
    assert!(is_removed(&open(&nodes, three, &first).await.unwrap()));

    // A group that exists does not wait for a peer that is down.
    nodes.stop_node(three).await;
    member(&nodes, two, &second).await;

    let store = wipe(&mut nodes, two).await;
    start(&mut nodes, two).await;
    let error = open(&nodes, two, &first).await.unwrap_err().to_string();
    assert!(error.contains(&format!("replaces(0x{store:032x})")), "{error}");
    assert!(nodes.node(two).groups().await.is_empty());
    nodes.shutdown().await;
}

#[tokio::test]
async fn simultaneous_conflicting_calls_create_at_most_one_group() {
    let (mut nodes, [one, two, three]) = (Nodes::new(3), [1, 2, 3].map(NodeId));
    let alone = |id, node| protocols::group(Protocol::Raft, id, "counter", &[node]);
    start(&mut nodes, one).await;
    start(&mut nodes, two).await;

    // A call that waits for node 3 holds its claim until it is cancelled.
    let (first, second) = (alone(1, one), alone(1, two));
    let error = tokio::select! {
        result = open(&nodes, one, &first) => result.unwrap_err().to_string(),
        result = open(&nodes, two, &second) => result.unwrap_err().to_string(),
    };
    assert!(error.contains("different initial members"), "{error}");
    start(&mut nodes, three).await;
    member(&nodes, three, &alone(1, three)).await;

    for id in 2..10 {
        let (first, second) = (alone(id, one), alone(id, two));
        let results = tokio::join!(open(&nodes, one, &first), open(&nodes, two, &second));
        assert!(results.0.is_err() || results.1.is_err());
        for (node, result) in [(one, results.0), (two, results.1)] {
            let replica = nodes.node(node).handle().group(first.group).await;
            assert_eq!(replica.is_some(), result.is_ok());
        }
    }
    nodes.shutdown().await;
}

#[tokio::test]
async fn a_deleted_group_stays_deleted_and_bad_options_are_errors() {
    let (id, listen) = (NodeId(1), "127.0.0.1:0".parse().unwrap());
    let builder = || Launcher::builder(NodeOptions::in_memory(id, listen));
    assert!(builder().replaces(7).bind(listen).await.is_err());
    let node = builder().bind(listen).await.unwrap();
    let open = async |service: &str, members: &[NodeId]| {
        node.open_group_of_service(protocols::group(Protocol::Raft, 1, service, members)).await
    };
    assert!(matches!(open("unknown", &[NodeId(2)]).await, Err(GroupError::Service { .. })));
    assert!(matches!(open("kv", &[]).await, Err(GroupError::Members { .. })));
    let group = open("kv", &[id]).await.unwrap().into_group().unwrap();
    node.remove_group(group.id()).await.unwrap();
    assert!(matches!(open("kv", &[id]).await, Ok(Opened::Deleted(_))));
    let client = Client::new(ClientOptions::of([node.local_addr().to_string()]));
    assert!(matches!(
        client.group(group.id()).write("").await.answer(),
        Err(WriteFailure::Rejected(_))
    ));
}
