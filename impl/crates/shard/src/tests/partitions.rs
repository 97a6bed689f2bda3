//! Links that work in one direction only, and followers that stall: which faults cost an election,
//! and how long it takes.

use super::group::{Group, Kind};
use roadstead_base::api_types::Role;
use roadstead_spec::NodeId;

const ELECTION_TIMEOUT_MS: u64 = 1_000;

/// The leader keeps a quorum, so no write waits and no term changes, during the fault or after it.
#[track_caller]
fn is_harmless(set_fault: impl Fn(&mut Group, bool)) {
    let mut group = Group::new(Kind::Raft);
    let terms = group.epochs();
    for is_on in [true, false] {
        set_fault(&mut group, is_on);
        for _ in 0..20 {
            group.fill(1, 10);
            group.pass(ELECTION_TIMEOUT_MS / 2);
        }
    }
    assert_eq!((group.leads(), group.epochs()), (Some(group.leader), terms));
    group.rests_with(40);
}

#[test]
fn a_follower_that_does_not_hear_the_leader_causes_no_election() {
    is_harmless(|group, is_on| {
        let link = (group.leader, group.follower);
        group.lose(move |sent| is_on && (sent.from, sent.to) == link);
    });
}

#[test]
fn a_follower_that_the_leader_does_not_hear_causes_no_election() {
    is_harmless(|group, is_on| {
        let link = (group.follower, group.leader);
        group.lose(move |sent| is_on && (sent.from, sent.to) == link);
    });
}

#[test]
fn a_paused_follower_causes_no_election() {
    is_harmless(|group, is_on| group.host(group.follower).is_paused = is_on);
}

#[test]
fn a_follower_with_a_stalled_disk_causes_no_election() {
    is_harmless(|group, is_on| group.host(group.follower).disk_stalls = is_on);
}

#[test]
fn a_follower_with_a_slow_disk_delays_no_write() {
    is_harmless(|group, is_on| group.host(group.follower).sync_ms = if is_on { 200 } else { 0 });
}

/// `is_cut` gets the leader, the sender and the receiver.
#[track_caller]
fn is_replaced_within(timeouts: u64, is_cut: fn(NodeId, NodeId, NodeId) -> bool) {
    let mut group = Group::new(Kind::Raft);
    let old = group.leader;
    group.fill(1, 10);
    group.lose(move |sent| is_cut(old, sent.from, sent.to));
    group.within(timeouts * ELECTION_TIMEOUT_MS + 200, |group| {
        group.leads().is_some() && group.status(old).role != Role::Leader
    });
    group.leader = group.leads().unwrap();
    group.pass(50);
    group.fill(1, 10);

    let term = group.status(group.leader).epoch;
    group.lose(|_| false);
    group.pass(3 * ELECTION_TIMEOUT_MS);
    assert_eq!(group.status(old).epoch, term, "the old leader returns without an election");
    group.rests_with(2);
}

#[test]
fn a_leader_that_cannot_send_is_replaced_within_two_timeouts() {
    is_replaced_within(2, |leader, from, _| from == leader);
}

#[test]
fn an_isolated_leader_is_replaced_within_two_timeouts() {
    is_replaced_within(2, |leader, from, to| from == leader || to == leader);
}

/// Its heartbeats keep the followers from campaigning until it steps down.
#[test]
fn a_leader_that_cannot_receive_is_replaced_within_four_timeouts() {
    is_replaced_within(4, |leader, _, to| to == leader);
}
