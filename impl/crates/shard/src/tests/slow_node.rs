//! A node's disk acts on all the groups that it leads.

use super::{
    NODES,
    cluster::Cluster,
    group::{Group, Kind, on},
};
use crate::{Input, Operation, ReplyTo, Request, resignations::RESIGNATIONS_MAX};
use roadstead_spec::{Index, NodeId};
use roadstead_store::{Local, Submission, Write, space::Room};

const SLOW: NodeId = NODES[0];

fn asleep(groups: i32) -> Cluster {
    let mut cluster = Cluster::new(groups, 1, 0, 5);
    cluster.elect(groups as u64, 30_000);
    pass(&mut cluster, 3_000, &[], 0);
    assert!(cluster.hosts[&SLOW].shard.ctx.sleepers.awake.is_empty());
    cluster
}

fn leading(cluster: &Cluster) -> u64 {
    cluster.hosts[&SLOW].shard.reports().counts().leading
}

/// Syncs that these nodes begin meanwhile take `sync_ms`.
fn pass(cluster: &mut Cluster, ms: u64, slow: &[NodeId], sync_ms: u64) {
    for (node, host) in &mut cluster.hosts {
        host.sync_ms = if slow.contains(node) { sync_ms } else { 1 };
    }
    cluster.run(ms);
}

/// Writes to one group that `leader` leads.
fn write(cluster: &mut Cluster, leader: NodeId) {
    let deadline = cluster.now.plus(8_000);
    let host = cluster.host(leader);
    let group = host.shard.reports().led_groups("kv")[0].0;
    let operation = Operation::Write("a".into());
    let request = Request { operation, deadline, reply: ReplyTo::Nobody };
    host.inbox.push(Input::Local { group, request });
}

#[test]
#[ignore = "step slow-tests"]
fn a_slow_node_hands_over_its_sleeping_groups_at_a_bounded_pace() {
    // It finds out as a leader, or as a follower.
    for (groups, leader) in [(1_500, SLOW), (60, NODES[1])] {
        let mut cluster = asleep(groups);
        write(&mut cluster, leader);
        for _ in 0..45 {
            let before = leading(&cluster);
            pass(&mut cluster, 100, &[SLOW], 3_000);
            assert!(before - leading(&cluster) <= RESIGNATIONS_MAX as u64);
        }
        assert_eq!((leading(&cluster), cluster.led()), (0, groups as u64));

        pass(&mut cluster, 4_000, &[], 0);
        write(&mut cluster, NODES[1]);
        pass(&mut cluster, 300, &[], 0);
        assert!(!cluster.hosts[&SLOW].shard.ctx.disk.is_slow(), "the disk is quick again");
    }
}

#[test]
fn sleeping_groups_stay_after_one_slow_sync_and_while_all_disks_are_slow() {
    let mut cluster = asleep(60);
    let before = leading(&cluster);
    write(&mut cluster, SLOW);
    pass(&mut cluster, 100, &[SLOW], 1_500);
    pass(&mut cluster, 5_000, &[], 0);
    assert_eq!(leading(&cluster), before - 1);
    for _ in 0..20 {
        write(&mut cluster, SLOW);
        pass(&mut cluster, 500, &NODES, 400);
    }
    assert_eq!(leading(&cluster), before - 1);
}

on! {
    a_stalled_write_ends_a_sleeping_leadership_if_the_others_are_a_quorum: Raft Pbft;
}

fn a_stalled_write_ends_a_sleeping_leadership_if_the_others_are_a_quorum(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    group.disconnect(follower);
    group.pass(4_000);
    // A write of which the group knows nothing, as another group's is.
    let host = group.host(leader);
    host.disk_stalls = true;
    let (local, incarnation) = (Local(1), super::opening(1).record.incarnation);
    let write = Write::Compact { through: Index(0) };
    host.shard.ctx.out.submissions.push(Submission { local, incarnation, ticket: 1, write });
    group.pass(8_000);
    assert_eq!((group.leads(), group.status(leader).epoch), (Some(leader), 1));
    group.connect(follower);
    group.within(600, |it| it.leads().is_some_and(|next| next != leader));
}

#[test]
fn a_sleeping_primary_resigns_when_its_disk_is_full_and_a_quorum_has_space() {
    let mut group = Group::new(Kind::Pbft);
    group.pass(3_000);
    let (leader, now) = (group.leader, group.now);
    assert!(group.host(leader).shard.ctx.sleepers.awake.is_empty());
    for node in [leader, group.third] {
        group.host(node).shard.set_room(now, Room::Full);
    }
    group.pass(4_000);
    assert_eq!(group.leads(), Some(leader));
    group.host(group.third).shard.set_room(now.plus(4_000), Room::Enough);
    group.within(3_000, |it| it.leads().is_some_and(|next| next != leader));
    let write = group.write(group.third, "a");
    assert_eq!(group.count(write, 200), 1);
}
