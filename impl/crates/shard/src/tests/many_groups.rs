//! Elections of many groups at once, and connections that break.

use super::{cluster::Cluster, host::Host};
use crate::{Input, Millis, Operation, ReplyTo, Request, leadership::CAMPAIGNS_MAX};
use roadstead_api::types::Role;
use roadstead_base::{response::Response, settings::Timers};
use roadstead_spec::{GroupId, wire::SMALL_BYTES_MAX};
use roadstead_store::Backlog;

/// Goal: a few groups see nothing of the back-off. Method: the bounds of the paper's draw, at a
/// start and after the death of the leader.
#[test]
fn a_single_group_elects_within_two_timeouts() {
    let timeout = Timers::default().election_timeout.as_millis() as u64;
    for seed in 0..50 {
        let mut cluster = Cluster::new(1, 1, 0, seed);
        let first = cluster.elect(1, 2 * timeout + 200);
        assert!(first >= timeout, "{first}");
        cluster.kill_a_leader();
        let second = cluster.elect(1, 2 * timeout + 200);
        assert!(second >= timeout - 200, "a heartbeat may have been under way: {second}");
    }
}

/// Goal: elections do not outrun the disks that they need. Method: 3,000 groups, and a disk that
/// needs 1.5 s for a round with a vote of each: longer than the election timeout, twice. Then the
/// node dies that leads most of them.
#[test]
#[ignore = "long tier"]
fn thousands_of_groups_elect_on_disks_slower_than_their_timeouts() {
    let mut cluster = Cluster::new(3_000, 5, 500, 1);
    cluster.elect(3_000, 30_000);
    cluster.kill_a_leader();
    cluster.elect(3_000, 30_000);
}

/// Goal: groups get leaders where campaigns without a bound would never end: nine of ten groups
/// would stay without one. Method: a round with a vote of each takes two election timeouts.
#[test]
#[ignore = "step slow-tests"]
fn elections_do_not_outrun_their_syncs() {
    Cluster::new(1_000, 5, 2_000, 1).elect(1_000, 20_000);
}

#[test]
fn campaigns_under_way_are_bounded() {
    let mut cluster = Cluster::new(1_000, 300, 0, 2);
    let mut most = 0;
    for _ in 0..1_600 {
        cluster.step();
        let busiest = cluster
            .hosts
            .values()
            .map(|host| host.shard.ctx.leadership.campaigns.under_way())
            .max()
            .unwrap_or_default();
        most = most.max(busiest);
    }
    assert_eq!(cluster.led(), 1_000);
    assert!((200..=CAMPAIGNS_MAX).contains(&most), "{most}");
}

/// Goal: a group whose elections fail asks less and less often, and at once again when it had a
/// leader. Method: disks that answer nothing for a minute.
#[test]
fn elections_without_a_leader_make_the_next_one_wait() {
    let mut cluster = Cluster::new(1, 60_000, 0, 3);
    while cluster.now < Millis(60_000) {
        cluster.step();
    }
    let elections = cluster.elections();
    assert!((2..=12).contains(&elections), "{elections} elections in a minute");
    cluster.hosts.values_mut().for_each(|host| host.sync_ms = 1);
    cluster.elect(1, 100_000);
    cluster.kill_a_leader();
    cluster.elect(1, 2_200);
}

/// Goal: a forwarded write whose answer cannot come any more has an end at once, and no other one.
/// Method: a small and a large one, sent by both lanes; first the connection breaks that carried
/// the large one, then one on which any answer may have been.
#[test]
fn forwarded_writes_end_with_the_connection_that_carried_them() {
    let mut cluster = Cluster::new(1, 1, 0, 4);
    cluster.elect(1, 10_000);
    (0..100).for_each(|_| cluster.step());
    let now = cluster.now;
    let leader = cluster
        .hosts
        .iter()
        .find(|(_, host)| host.shard.reports().counts().leading == 1)
        .map(|(node, _)| *node)
        .unwrap();
    let follower =
        cluster.hosts.values_mut().find(|host| host.shard.reports().counts().leading == 0).unwrap();
    let write = |token, bytes| {
        let operation = Operation::Write(vec![0; bytes].into());
        let request =
            Request { operation, deadline: now.plus(60_000), reply: ReplyTo::Local(token) };
        Input::Local { group: GroupId::new(1).unwrap(), request }
    };
    let mut unknown = |mut inbox: Vec<Input>| -> Vec<u64> {
        let outputs = follower.shard.turn(now, Backlog::Light, &mut inbox);
        let ended = outputs
            .local
            .into_iter()
            .filter(|(_, response)| matches!(response.clone(), Response::Unknown { .. }));
        ended.map(|(token, _)| token).collect()
    };
    assert_eq!(unknown(vec![write(1, 10), write(2, SMALL_BYTES_MAX + 1)]), [0; 0]);
    assert_eq!(unknown(vec![Input::BulkDown(leader)]), [2]);
    assert_eq!(unknown(vec![Input::AnswersLost(leader)]), [1]);
}

/// Goal: many busy groups send no messages only to say what is committed. Method: each group gets a
/// write every 25 ms, which a single group would follow with a notice.
#[test]
fn on_a_loaded_node_the_next_proposal_carries_the_commit() {
    let per_write = |groups: i32| {
        let mut cluster = Cluster::new(groups, 1, 0, 8);
        cluster.elect(groups as u64, 10_000);
        let round = |cluster: &mut Cluster| {
            for Host { shard, inbox, .. } in cluster.hosts.values_mut() {
                for group in shard.reports().statuses().iter().filter(|it| it.role == Role::Leader)
                {
                    let (operation, deadline) =
                        (Operation::Write("a".into()), cluster.now.plus(100));
                    let request = Request { operation, deadline, reply: ReplyTo::Nobody };
                    inbox.push(Input::Local { group: GroupId::new(group.id).unwrap(), request });
                }
            }
            cluster.run(25);
            cluster
                .hosts
                .values()
                .map(|it| it.shard.reports().counters().messages_sent)
                .sum::<u64>()
        };
        let sent = Vec::from_iter((0..50).map(|_| round(&mut cluster)));
        (sent[49] - sent[9]) / 40 / groups as u64
    };
    // An append and its answer for each follower. Heartbeats add less than one.
    assert_eq!((per_write(1), per_write(100)), (8, 4));
}
