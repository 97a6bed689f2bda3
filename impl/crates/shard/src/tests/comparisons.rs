//! Tests of corruption detection: each changes a member's data directly, bypassing the log.

use super::{
    group::{
        Group,
        Kind::{self, Pbft, Raft},
        between, on,
    },
    opening,
};
use roadstead_api::types::GroupState;
use roadstead_base::{
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_env::engine::{Batch, Durability, Engine, Space};
use roadstead_spec::{NodeId, wire::body::Consistency};
use roadstead_store::prefix;

/// The pause between two passes, and some seconds for a pass.
const PASS_MS: u64 = 65_000;

on! {
    a_member_that_differs_stops_and_stays_stopped: Raft Pbft;
    without_a_quorum_that_agrees_nobody_stops: Raft Pbft;
    a_member_is_compared_after_its_start_though_nobody_writes: Raft Pbft;
}

/// A group whose first pass is over.
fn compared(kind: Kind) -> Group {
    let mut group = Group::new(kind);
    group.fill(2, 10);
    group.pass(4_000);
    group
}

/// Sets a key behind all others; `None` deletes it.
fn tamper(group: &mut Group, node: NodeId, value: Option<&'static str>) {
    let (open, mut batch) = (opening(1), Batch::default());
    let key = prefix::state_data(open.record.local, open.epoch.0).key(b"zzz");
    match value {
        Some(value) => batch.put(Space::State, key, value),
        None => batch.delete(Space::State, key),
    }
    group.host(node).state.commit(batch, Durability::Synced).unwrap();
}

/// Whom the alarms of a node name, and whether as outvoted.
fn alarms(group: &Group, node: NodeId) -> Vec<(NodeId, bool)> {
    let alarms = group.hosts[&node].shard.reports().corruptions().into_iter();
    alarms.map(|alarm| (NodeId(alarm.node), alarm.outvoted)).collect()
}

fn stopped(group: &Group) -> Vec<NodeId> {
    let has_failed = |node: &NodeId| matches!(group.status(*node).state, GroupState::Failed { .. });
    group.hosts.keys().copied().filter(has_failed).collect()
}

fn digests(group: &Group, node: NodeId) -> usize {
    group.hosts[&node].asked("Digest(")
}

fn a_member_that_differs_stops_and_stays_stopped(kind: Kind) {
    let mut group = compared(kind);
    let odd = group.third;
    tamper(&mut group, odd, Some("odd"));
    group.fill(1, 10);
    group.within(PASS_MS, |group| alarms(group, odd) == [(odd, true)]);
    assert_eq!(stopped(&group), [odd]);
    group.restart(odd);
    assert_eq!((stopped(&group), alarms(&group, odd)), (vec![odd], vec![(odd, true)]));
    let read = group.read(odd, Consistency::Stale);
    let refused = group.answer(read, 20);
    assert!(matches!(refused, Response::Rejected(Rejection::GroupFailed(_))), "{refused:?}");
    group.fill(1, 10);
}

fn without_a_quorum_that_agrees_nobody_stops(kind: Kind) {
    let mut group = compared(kind);
    let (leader, follower, third) = (group.leader, group.follower, group.third);
    tamper(&mut group, follower, Some("one"));
    tamper(&mut group, third, Some("another"));
    group.fill(1, 10);
    let all_are_alarmed = |group: &Group| {
        group.nodes().into_iter().all(|node| alarms(group, node) == [(node, false)])
    };
    group.within(PASS_MS, all_are_alarmed);
    let reason = group.hosts[&leader].shard.reports().corruptions().remove(0).reason;
    assert!(reason.contains("no quorum agrees"), "{reason}");
    assert_eq!(stopped(&group), []);
    tamper(&mut group, follower, None);
    group.fill(1, 10);
    group.within(PASS_MS, |group| stopped(group) == [third]);
    group.within(2_000, |group| !alarms(group, leader).contains(&(leader, false)));
}

fn a_member_is_compared_after_its_start_though_nobody_writes(kind: Kind) {
    let mut group = compared(kind);
    if kind == Pbft {
        group.within(PASS_MS, |group| !group.sent("Checkpoint").is_empty());
        group.pass(100);
    }
    let odd = group.third;
    tamper(&mut group, odd, Some("odd"));
    group.restart(odd);
    group.within(if kind == Raft { 4_000 } else { PASS_MS }, |group| stopped(group) == [odd]);
}

#[test]
fn a_leader_is_outvoted_like_any_other() {
    let mut group = Group::new(Raft);
    let (odd, follower) = (group.leader, group.follower);
    let write = group.write(odd, "differ");
    group.count(write, 80);
    group.within(PASS_MS, |group| stopped(group) == [odd]);
    group.within(5_000, |group| group.leads().is_some());
    assert_eq!(alarms(&group, follower), [(odd, true)]);
    let write = group.write(group.leads().unwrap(), "more");
    assert_eq!(group.count(write, 200), 2);
}

/// Goal: digests are taken after the same entry though writes never pause, a large state is read
/// slowly, and all of it is read. Method: 6 MB, and a write in every step; the last key differs.
#[test]
fn a_large_state_under_load_is_compared_slice_by_slice() {
    let mut group = Group::new(Raft);
    let (leader, odd) = (group.leader, group.third);
    group.fill(24, 256 << 10);
    tamper(&mut group, odd, Some("odd"));
    let of_first_pass = digests(&group, odd);
    group.sent.clear();
    group.within(PASS_MS, |group| !group.sent("Comparison").is_empty());
    group.delay_ms = 20;
    let begun = group.now;
    while stopped(&group).is_empty() {
        assert!(group.now.since(begun) < 10_000, "it was not found");
        group.write(leader, "load");
        group.pass(10);
    }
    assert_eq!(stopped(&group), [odd]);
    between(3_000, group.now.since(begun), 10_000);
    between(7, digests(&group, odd) - of_first_pass, 8);
    let counted = group.hosts[&odd].shard.reports().counters().comparisons;
    assert_eq!(counted as usize, digests(&group, odd), "no round has missed its entry");
}

#[test]
fn a_group_in_which_nothing_changes_is_not_read_again() {
    let mut group = compared(Raft);
    assert!(group.nodes().into_iter().all(|node| digests(&group, node) > 0));
    group.pass(PASS_MS); // the last write may have come behind the first pass
    group.sent.clear();
    group.pass(PASS_MS);
    assert_eq!(group.sent("Comparison").len(), 0);
}

#[test]
fn a_snapshot_is_compared_when_it_is_installed() {
    let limits = Limits { snapshot_entries: 20, snapshot_keep_entries: 0, ..Limits::default() };
    let mut group = Group::with(Raft, limits);
    let away = group.third;
    group.pass(4_000);
    group.disconnect(away);
    group.fill(50, 10);
    group.pass(2_000);
    let before = group.hosts[&away].shard.reports().counters().comparisons;
    group.connect(away);
    group.within(5_000, |group| group.hosts[&away].shard.reports().counters().comparisons > before);
    assert_eq!(group.hosts[&away].asked("Install("), 1);
    assert!(group.nodes().into_iter().all(|node| alarms(&group, node).is_empty()));
}

#[test]
fn a_member_that_has_missed_the_verdict_hears_the_next() {
    let mut group = Group::new(Raft);
    let (leader, follower, odd) = (group.leader, group.follower, group.third);
    tamper(&mut group, odd, Some("odd"));
    group.lose(move |sent| sent.name == "Comparison" && (sent.from, sent.to) == (follower, odd));
    group.fill(1, 10);
    group.within(PASS_MS, |group| alarms(group, leader) == [(odd, true)]);
    assert_eq!(stopped(&group), []);
    group.lose(|_| false);
    group.within(PASS_MS, |group| stopped(group) == [odd]);
}
