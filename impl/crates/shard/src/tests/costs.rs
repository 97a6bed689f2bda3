//! How many messages a write costs, and what idle groups do without.

use super::{
    NODES,
    cluster::Cluster,
    group::{Group, Kind, between},
};
use crate::{Input, Operation, ReplyTo, Request, pace::Pace, timers::Millis};
use roadstead_base::settings::Timers;
use roadstead_spec::{GroupId, wire::body::Consistency};

/// A group that is awake, right after the responses to a heartbeat.
fn between_heartbeats() -> Group {
    let mut group = Group::new(Kind::Raft);
    group.write(group.leader, "first");
    group.pass(200);
    group.sent.clear();
    group.within(200, |group| group.sent("AppendEntriesResponse").len() == 2);
    group.sent.clear();
    group
}

#[test]
fn a_lone_write_is_followed_at_once_by_a_notice_without_a_response() {
    let mut group = between_heartbeats();
    group.write(group.leader, "second");
    group.pass(60);
    let [appends, responses, notices] =
        ["AppendEntries", "AppendEntriesResponse", "Heartbeat"].map(|name| group.sent(name));
    assert_eq!([appends.len(), responses.len(), notices.len()], [2; 3]);
    assert_eq!(notices[0].at, responses[1].at + super::STEP_MS);
    assert_eq!(group.level(1), 0);
    group.rests_with(2);
}

#[test]
fn a_lost_response_is_repeated_for_the_next_heartbeat() {
    let mut group = between_heartbeats();
    let (third, mut is_first) = (group.third, true);
    group.lose(move |it| it.from == third && std::mem::take(&mut is_first));
    group.write(group.leader, "second");
    group.pass(130);
    // The leader caches an entry until all have acknowledged it.
    group.within(100, |it| it.hosts[&it.leader].shard.ctx.quotas.tail_bytes == 0);
}

#[test]
fn a_heartbeat_with_both_a_commit_and_a_read_is_answered() {
    for pause in (5..40).step_by(5) {
        let mut group = between_heartbeats();
        group.write(group.leader, "second");
        group.pass(pause);
        let read = group.read(group.leader, Consistency::Linearizable);
        group.count(read, 40);
    }
}

#[test]
fn an_append_replaces_a_heartbeat_only_where_those_are_many() {
    for (leading, age_ms, replaces) in
        [(1, 0, false), (200, 99, true), (200, 100, false), (9_000, 199, true), (9_000, 200, false)]
    {
        let (mut pace, timers) = (Pace::default(), Timers::default());
        pace.tick(Millis(0), Millis(0), leading, &timers);
        assert_eq!(pace.replaces_beat(age_ms, &timers), replaces, "{leading}, {age_ms} ms");
    }
}

#[test]
#[ignore = "long tier"]
fn thousands_of_awake_groups_keep_their_leaders_with_few_ticks_and_still_fail_over() {
    const GROUPS: i32 = 3_000;
    let mut cluster = Cluster::new(GROUPS, 1, 0, 7);
    // One node leads all groups.
    for node in &NODES[1..] {
        cluster.host(*node).shard.set_priority(None, 0);
    }
    cluster.elect(GROUPS as u64, 30_000);
    for host in cluster.hosts.values_mut() {
        host.shard.set_priority(None, roadstead_spec::priority::DEFAULT);
    }
    let elections = cluster.elections();
    for _ in 0..3 {
        // Groups with evenly spaced, infrequent writes would sleep between them.
        for pause_ms in [100, 100, 700] {
            let deadline = cluster.now.plus(100);
            let writes = (1..=GROUPS).filter_map(GroupId::new).map(|group| {
                let (operation, reply) = (Operation::Write("x".into()), ReplyTo::Nobody);
                Input::Local { group, request: Request { operation, deadline, reply } }
            });
            cluster.host(NODES[0]).inbox.extend(writes);
            cluster.run(pause_ms);
        }
        for host in cluster.hosts.values() {
            assert_eq!(host.shard.ticks.leading, host.shard.reports().counts().leading);
        }
    }
    assert_eq!(cluster.elections(), elections);
    let follower = &mut cluster.host(NODES[1]).shard;
    between(400, follower.ticks.visit(&mut follower.ctx, &mut follower.groups).0.len(), 1_000);
    cluster.kill_a_leader();
    cluster.elect(GROUPS as u64, 15_000);
    cluster.run(3_000);
    assert!(cluster.hosts.values().all(|it| it.shard.ctx.sleepers.awake.is_empty()));
}

#[test]
fn legacy_requests_and_responses_are_counted_by_their_receiver() {
    let mut group = Group::new(Kind::Legacy);
    let mut settle = || {
        group.fill(2, 10);
        group.within(200, |it| it.hosts.values().all(|host| host.inbox.is_empty()));
        let counted = group.hosts.values().map(|it| it.shard.reports().counters().frames_received);
        (counted.sum::<u64>(), group.sent.len() as u64)
    };
    let (before, after) = (settle(), settle());
    assert_eq!(after.0 - before.0, after.1 - before.1);
}
