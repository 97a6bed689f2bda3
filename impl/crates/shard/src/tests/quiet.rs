//! Tests of groups that sleep.

use super::{
    STEP_MS,
    cluster::Cluster,
    group::{GROUP, Group, Kind, between, on},
};
use crate::{Input, Shard};
use roadstead_spec::{NodeId, wire::body::Consistency};
use roadstead_store::space::Room;

on! {
    an_idle_group_sends_nothing: Raft Pbft;
    the_first_write_takes_no_longer: Raft Pbft;
    a_stale_read_wakes_nobody: Raft Pbft;
    a_silent_leader_is_replaced_as_soon_as_an_awake_one: Raft Pbft;
    a_leader_that_stops_on_a_running_node_is_replaced: Raft Pbft;
    a_leader_without_a_quorum_says_so: Raft Pbft;
    a_member_that_was_away_catches_up: Raft Pbft;
    a_member_that_wakes_alone_deposes_nobody: Raft Pbft;
    lost_questions_and_answers_only_delay_sleep: Raft Pbft;
}

fn asleep(shard: &Shard) -> u64 {
    shard.reports().counters().sleeps - shard.reports().counters().wakes
}

fn all_sleep(group: &Group) -> bool {
    group.nodes().iter().all(|node| asleep(&group.hosts[node].shard) == 1)
}

fn sleeping(kind: Kind) -> Group {
    let mut group = Group::new(kind);
    group.fill(1, 10);
    group.within(2_500, all_sleep);
    group.pass(5_000);
    group.sent.clear();
    group
}

fn an_idle_group_sends_nothing(kind: Kind) {
    let mut group = sleeping(kind);
    group.pass(30_000);
    assert_eq!(group.sent("NodeHeartbeat").len() + group.sent("Reach").len(), group.sent.len());
    for node in group.nodes() {
        assert_eq!(group.status(node).leader, Some(group.leader.0));
    }
    group.rests_with(1);
}

fn the_first_write_takes_no_longer(kind: Kind) {
    for through_leader in [true, false] {
        let mut group = sleeping(kind);
        let node = if through_leader { group.leader } else { group.follower };
        let [first, second] = [(); 2].map(|()| {
            let write = group.write(node, "a");
            let took = group.within(200, |group| group.answers[write].is_some());
            group.pass(200);
            took
        });
        assert_eq!(first, second);
        group.rests_with(3);
    }
}

#[test]
fn an_append_wakes_the_group_without_further_messages() {
    let mut group = sleeping(Kind::Raft);
    group.fill(1, 10);
    assert!(group.hosts.values().all(|host| asleep(&host.shard) == 0));
    assert!(group.sent("Wake").is_empty());
}

#[test]
fn followers_that_miss_the_append_wake_when_its_leader_stops_or_steps_down() {
    for stops in [true, false] {
        let mut group = sleeping(Kind::Raft);
        let (leader, term) = (group.leader, group.status(group.leader).epoch);
        group.lose(move |it| {
            it.from == leader && ["AppendEntries", "Heartbeat"].contains(&&*it.name)
        });
        group.write(leader, "a");
        group.pass(200);
        assert_eq!(asleep(&group.hosts[&group.follower].shard), 1);
        if stops {
            let now = group.now;
            group.host(leader).shard.remove(now, GROUP);
        }
        group.within(10_000, |it| it.status(it.follower).epoch > term);
    }
}

fn a_stale_read_wakes_nobody(kind: Kind) {
    let mut group = sleeping(kind);
    let read = group.read(group.follower, Consistency::Stale);
    assert_eq!(group.count(read, 20), 1);
    assert!(all_sleep(&group));
    let read = group.read(group.follower, Consistency::Linearizable);
    assert_eq!(group.count(read, 80), 1);
}

fn has_new_leader(group: &Group) -> bool {
    group.status(group.follower).leader.is_some_and(|leader| leader != group.leader.0)
}

fn a_silent_leader_is_replaced_as_soon_as_an_awake_one(kind: Kind) {
    let mut group = sleeping(kind);
    group.host(group.leader).is_paused = true;
    between(900, group.within(2_300, has_new_leader), 2_300);
}

fn a_leader_that_stops_on_a_running_node_is_replaced(kind: Kind) {
    let mut group = sleeping(kind);
    let now = group.now;
    group.host(group.leader).shard.remove(now, GROUP);
    group.within(2_500, has_new_leader);
}

fn a_leader_without_a_quorum_says_so(kind: Kind) {
    let mut group = sleeping(kind);
    group.host(group.follower).is_paused = true;
    group.host(group.third).is_paused = true;
    group.within(2_500, |group| group.status(group.leader).leader.is_none());
}

fn a_member_that_was_away_catches_up(kind: Kind) {
    let mut group = sleeping(kind);
    group.disconnect(group.third);
    group.pass(100);
    group.fill(2, 10);
    group.within(3_500, all_sleep);
    group.connect(group.third);
    group.level(1_000);
    group.within(3_500, all_sleep);
    assert_eq!(group.leads(), Some(group.leader));
    group.rests_with(3);
}

fn a_member_that_wakes_alone_deposes_nobody(kind: Kind) {
    let mut group = sleeping(kind);
    let (follower, leader, epoch) =
        (group.follower, group.leader, group.status(group.leader).epoch);
    group.lose(|sent| sent.name == "Wake");
    group.host(follower).inbox.push(Input::PeerUp(leader));
    group.within(200, |group| !all_sleep(group));
    group.within(5_000, all_sleep);
    assert_eq!((group.leads(), group.status(follower).epoch), (Some(leader), epoch));
}

fn lost_questions_and_answers_only_delay_sleep(kind: Kind) {
    for lost in ["Sleep", "Asleep"] {
        let mut group = sleeping(kind);
        let third = group.third;
        group.lose(move |sent| sent.name == lost && [sent.from, sent.to].contains(&third));
        group.fill(1, 10);
        group.pass(10_000);
        assert_eq!(asleep(&group.hosts[&group.leader].shard), 0, "{lost}");
        assert_eq!(group.leads(), Some(group.leader), "{lost}");
        group.lose(|_| false);
        group.within(1_500, all_sleep);
    }
}

#[test]
fn a_leader_does_not_sleep_while_it_sees_a_follower_as_behind() {
    let mut group = sleeping(Kind::Raft);
    let third = group.third;
    group.lose(move |sent| sent.from == third && sent.name.ends_with("Response"));
    group.fill(1, 10);
    group.within(2_500, |it| asleep(&it.hosts[&third].shard) == 1);
    group.pass(200);
    let behind = |group: &Group| group.status(group.leader).progress.iter().any(|it| it.behind > 0);
    assert!(behind(&group));
    group.lose(|_| false);
    group.within(2_500, all_sleep);
    assert!(!behind(&group));
}

/// Lets time pass as if the leader's node led many awake groups.
fn pass_among_many(group: &mut Group, ms: u64) {
    for _ in 0..ms / STEP_MS {
        group.host(group.leader).shard.ticks.leading = 1_000;
        group.pass(STEP_MS);
    }
}

fn write_among_many(group: &mut Group, writes: usize, gap_ms: u64) {
    for _ in 0..writes {
        group.write(group.leader, "a");
        pass_among_many(group, gap_ms);
    }
}

#[test]
fn among_many_groups_one_sleeps_between_writes_unless_they_are_frequent() {
    let mut group = sleeping(Kind::Raft);
    pass_among_many(&mut group, 200);
    // The writes fall on every part of a tick.
    write_among_many(&mut group, 10, 610);
    assert!(all_sleep(&group));
    assert_eq!(group.sent("Asleep").len(), 20);
    assert_eq!(group.sent("Heartbeat").len(), 20, "only commit notices");
    assert_eq!(group.host(group.leader).shard.ctx.quotas.tail_bytes, 0);

    write_among_many(&mut group, 5, 250);
    group.sent.clear();
    write_among_many(&mut group, 5, 250);
    assert!(group.sent("Sleep").is_empty());
    group.rests_with(21);
}

#[test]
fn a_follower_that_declines_an_early_sleep_keeps_its_leader() {
    let mut group = sleeping(Kind::Raft);
    pass_among_many(&mut group, 200);
    group.host(group.third).applier_stalls = true;
    write_among_many(&mut group, 1, 300);
    assert_eq!(["Sleep", "Asleep"].map(|name| group.sent(name).len()), [2, 1]);
    pass_among_many(&mut group, 3_000);
    assert!(group.sent("PreVote").is_empty());
    group.host(group.third).applier_stalls = false;
    group.within(2_500, all_sleep);
    group.rests_with(2);
}

#[test]
fn a_disk_that_runs_full_wakes_the_leader() {
    let mut group = sleeping(Kind::Raft);
    let now = group.now;
    group.host(group.follower).shard.set_room(now, Room::Full);
    group.within(500, |group| !group.sent("NoSpace").is_empty());
}

/// Goal: a primary cannot hide behind sleep. Method: it hears no request, and goes on asking.
#[test]
fn a_primary_that_sleeps_through_a_request_is_replaced() {
    let mut group = sleeping(Kind::Pbft);
    let primary = group.leader;
    group.lose(move |sent| {
        sent.to == primary && !["NodeHeartbeat", "Standing"].contains(&&*sent.name)
    });
    let write = group.write(group.follower, "a");
    assert_eq!(group.count(write, 7_000), 2);
    assert_eq!(group.status(group.third).epoch, 2);
}

#[test]
#[ignore = "step slow-tests"]
fn the_groups_of_a_dead_node_wake_in_portions_and_elect() {
    let mut cluster = Cluster::new(1_500, 1, 10, 7);
    cluster.elect(1_500, 30_000);
    cluster.run(2_500);
    assert!(cluster.hosts.values().all(|host| asleep(&host.shard) == 1_500));
    cluster.kill_a_leader();
    cluster.elect(1_500, 5_000);
    cluster.run(2_500);
    let (&node, host) = cluster.hosts.iter_mut().next().unwrap();
    assert_eq!(asleep(&host.shard), 1_500);

    let other = (1..=3).map(NodeId).find(|it| *it != node && cluster.hosts.contains_key(it));
    cluster.hosts.retain(|it, _| *it == node);
    cluster.host(node).inbox.push(Input::PeerUp(other.unwrap()));
    cluster.run(100);
    assert_eq!(asleep(&cluster.hosts[&node].shard), 1_000);
}
