//! Tests of leadership transfer.

use super::{NODES, cluster::Cluster};
use crate::{Millis, leadership::NotPassedOn};
use roadstead_spec::{GroupId, NodeId};

/// Goal: the end of a node costs its groups no election timeout. Method: the busiest of three nodes
/// with 300 groups is told to stop; when it may, all groups are led by the others.
#[test]
fn a_node_that_stops_passes_its_groups_on() {
    let mut cluster = Cluster::new(300, 1, 10, 5);
    cluster.elect(300, 30_000);
    cluster.run(1_000);
    let took = cluster.stop(&[cluster.busiest()]);
    assert_eq!(cluster.led(), 300);
    assert!(took < 200, "{took} ms");
}

/// Goal: nodes that stop together do not pass groups to each other. Method: of three nodes all are
/// told to stop at once, and are done long before their time is over.
#[test]
fn a_node_that_stops_does_not_accept_leadership() {
    let mut cluster = Cluster::new(30, 1, 10, 6);
    cluster.elect(30, 30_000);
    cluster.run(1_000);
    let took = cluster.stop(&NODES);
    assert!(took < 200, "{took} ms");
}

/// Goal: a node that was away gets its share of the leaders, and none moves otherwise. Method: nine
/// groups, half a minute after the start and after its return.
#[test]
fn leaders_spread_over_the_nodes() {
    let mut cluster = Cluster::new(9, 1, 10, 7);
    cluster.elect(9, 30_000);
    let elected = cluster.leading();
    cluster.run(35_000);
    assert_eq!(cluster.leading(), elected);
    let gone = cluster.leave(NODES[1]);
    cluster.elect(9, 10_000);
    cluster.connect(NODES[1], gone);
    cluster.run(25_000);
    assert_eq!(
        cluster.hosts[&NODES[1]].shard.reports().counts().leading,
        0,
        "it may be restarted again"
    );
    cluster.run(10_000);
    assert_eq!(cluster.leading()[1], 3);
}

/// Goal: who is told to lead does so, and stays; who cannot is refused by name.
#[test]
fn leadership_is_transferred_by_hand() {
    let mut cluster = Cluster::new(1, 1, 10, 8);
    cluster.elect(1, 30_000);
    cluster.run(35_000);
    let group = GroupId::new(1).expect("a group");
    let (old, now) = (cluster.busiest(), cluster.now);
    let next = NODES.into_iter().find(|node| *node != old).expect("there are others");
    let mut ask = |node: NodeId, to, now: Millis| cluster.host(node).shard.pass_on(now, group, to);
    assert_eq!(ask(next, old, now), Err(NotPassedOn::NotLeader { leader: Some(old) }));
    assert_eq!(ask(old, NodeId(9), now), Err(NotPassedOn::NoMember(NodeId(9))));
    assert_eq!(ask(old, next, now), Ok(()));
    let third = NODES.into_iter().find(|node| ![old, next].contains(node)).expect("of three");
    assert_eq!(ask(old, third, now), Err(NotPassedOn::TooEarly), "one at a time");
    cluster.run(100);
    assert_eq!(cluster.busiest(), next);
    cluster.run(60_000);
    assert_eq!(cluster.busiest(), next, "nobody takes it back");
}
