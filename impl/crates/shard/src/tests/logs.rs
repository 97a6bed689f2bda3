//! Tests that logs stay short, in memory and on disk, and that lagging members catch up.

use super::group::{GROUP, Group, Kind, between, on};
use crate::{Input, Lifecycle, member::Length};
use roadstead_base::{response::Response, settings::Limits};
use roadstead_spec::wire::Lane;

on! {
    a_short_log_is_left_alone: Raft Pbft;
    many_entries_are_compacted: Raft Pbft;
    many_bytes_are_compacted: Raft Pbft;
    logs_stay_within_their_part_of_the_disk: Raft Pbft;
    an_operator_has_a_log_compacted: Raft Pbft;
    a_member_that_was_away_gets_entries_from_the_log: Raft Legacy Pbft;
    a_member_that_missed_megabytes_gets_them: Raft Legacy Pbft;
    frames_are_filled_up_to_their_bound: Raft Pbft;
}

fn a_short_log_is_left_alone(kind: Kind) {
    let mut group = Group::with(kind, Limits { snapshot_keep_entries: 0, ..Limits::default() });
    for _ in 0..10 {
        group.fill(1, 100);
        group.pass(1_000);
    }
    group.pass(20_000);
    for node in group.nodes() {
        let status = group.status(node);
        assert_eq!((status.first, status.snapshot), (1, 0));
        assert_eq!(group.hosts[&node].asked("Checkpoint"), 3, "every five seconds, while it moves");
    }
}

/// Method: all is over before the state is synced for its age.
fn many_entries_are_compacted(kind: Kind) {
    let limits = Limits { snapshot_entries: 21, snapshot_keep_entries: 5, ..Limits::default() };
    let mut group = Group::with(kind, limits);
    // A leader's first entry; or a batch and a bundle for each write.
    let writes = if kind == Kind::Raft { 20 } else { 7 };
    group.fill(writes - 1, 10);
    group.pass(300);
    assert_eq!(group.status(group.leader).snapshot, 0);
    group.fill(1, 10);
    group.pass(300);
    for node in group.nodes() {
        let status = group.status(node);
        assert_eq!((status.snapshot, status.first), (status.last, status.last - 4));
        assert_eq!(group.hosts[&node].asked("Checkpoint"), 1);
    }
    group.rests_with(writes as u64);
}

fn many_bytes_are_compacted(kind: Kind) {
    let mut group = Group::with(kind, Limits { snapshot_bytes: 2_500_000, ..Limits::default() });
    group.fill(4, 1_100_000);
    group.pass(300);
    assert_eq!(group.status(group.leader).first, 1, "less than twice as much as may stay");
    group.fill(1, 1_100_000);
    group.pass(1_000);
    for host in group.hosts.values() {
        between(1_100_000, host.log.values().map(|entry| entry.payload.len()).sum(), 3_400_000);
    }
    group.rests_with(5);
}

#[test]
fn logs_above_the_nodes_budget_are_compacted_with_the_next_checkpoint() {
    let mut group = Group::new(Kind::Raft);
    group.host(group.leader).shard.log_budget.max = Length { entries: 10, ..Length::UNLIMITED };
    group.host(group.follower).shard.log_budget.max =
        Length { bytes: 250_000, ..Length::UNLIMITED };
    group.fill(10, 40_000);
    group.pass(5_000);
    let lengths = [group.leader, group.follower, group.third].map(|it| group.hosts[&it].log.len());
    assert_eq!(lengths, [5, 3, 11]);
    group.rests_with(10);
}

/// Method: the disk shrinks when the group has gone idle, so that no write causes the compaction.
fn logs_stay_within_their_part_of_the_disk(kind: Kind) {
    let mut group = Group::new(kind);
    group.fill(20, 40_000);
    group.pass(11_000);
    group.hosts.values_mut().for_each(|host| host.shard.set_disk_size(16 * 250_000));
    group.pass(20_000);
    for host in group.hosts.values() {
        between(40_000, host.log.values().map(|entry| entry.payload.len()).sum(), 250_000);
    }
    group.rests_with(20);
}

#[test]
fn a_small_disk_syncs_the_state_before_the_interval_ends() {
    let mut group = Group::new(Kind::Raft);
    group.host(group.leader).shard.set_disk_size(16 * 250_000);
    group.fill(7, 40_000);
    group.pass(300);
    let syncs = [group.leader, group.follower].map(|it| group.hosts[&it].asked("Checkpoint"));
    assert_eq!(syncs, [1, 0]);
    group.rests_with(7);
}

fn an_operator_has_a_log_compacted(kind: Kind) {
    let mut group = Group::with(kind, Limits { snapshot_keep_entries: 0, ..Limits::default() });
    let leader = group.leader;
    group.fill(3, 10);
    // A PBFT group agrees on a checkpoint first.
    for _ in 0..2 {
        group.host(leader).shard.take_snapshot(GROUP).unwrap();
        group.pass(500);
    }
    let host = &group.hosts[&leader];
    let (_, extent) = host.shard.reports().log_extent(GROUP).unwrap();
    assert_eq!((extent.first, extent.commit), (extent.last.next(), extent.last));
    assert_eq!(host.lifecycle.last(), Some(&Lifecycle::SnapshotTaken(GROUP, extent.last)));
    group.rests_with(3);
}

fn a_member_that_was_away_gets_entries_from_the_log(kind: Kind) {
    let mut group = Group::with(kind, Limits { log_cache_bytes: 50_000, ..Limits::default() });
    let away = group.third;
    group.disconnect(away);
    group.fill(20, 10_000);
    assert!(group.hosts.values().all(|host| host.shard.ctx.quotas.tail_bytes <= 61_000));
    group.pass(200);
    group.sent.clear();
    group.connect(away);
    group.level(400);
    let bytes = group.sent.iter().filter(|sent| sent.to == away).map(|sent| sent.bytes).sum();
    between(200_000, bytes, if kind == Kind::Pbft { 420_000 } else { 210_000 });
    between(1, group.hosts.values().map(|host| host.asked("LogRead")).sum(), 4);
    group.rests_with(20);
}

/// Goal: also where they do not fit into one answer, and one of them alone does not.
fn a_member_that_missed_megabytes_gets_them(kind: Kind) {
    let mut group = Group::new(kind);
    group.disconnect(group.third);
    group.fill(4, 400_000);
    group.fill(1, 1_500_000);
    group.connect(group.third);
    group.fill(1, 10);
    group.level(400);
    assert!(group.sent.iter().all(|sent| sent.bytes < 1_510_000));
    group.rests_with(6);
}

fn frames_are_filled_up_to_their_bound(kind: Kind) {
    let mut group = Group::with(kind, Limits { max_frame_bytes: 10_000, ..Limits::default() });
    (0..30).for_each(|_| _ = group.write(group.leader, vec![0; 3_000]));
    assert_eq!(group.count(29, 200), 30);
    let carriers = group.sent(if kind == Kind::Raft { "AppendEntries" } else { "PrePrepare" });
    carriers.iter().for_each(|sent| between(9_000, sent.bytes, 10_000));
    assert_eq!(carriers.len(), 10 * (group.hosts.len() - 1));
    group.rests_with(30);
}

#[test]
fn bulk_data_waits_for_room_on_its_way() {
    let mut group =
        Group::with(Kind::Raft, Limits { peer_queue_bytes: 1_000_000, ..Limits::default() });
    let (leader, slow) = (group.leader, group.third);
    let large =
        |group: &Group| group.sent.iter().filter(|it| it.to == slow && it.bytes > 1_000).count();
    group.host(leader).shard.set_bulk_room(slow, 0);
    group.fill(10, 100_000);
    assert_eq!((large(&group), group.status(leader).queues.mailbox), (0, 10));
    group.lose(move |sent| sent.to == slow && sent.lane == Lane::Bulk);
    group.host(leader).shard.set_bulk_room(slow, 1);
    group.within(110, |group| large(group) > 0);
    assert_eq!(large(&group), 1, "one per turn");
    group.host(leader).shard.set_bulk_room(slow, usize::MAX);
    group.pass(50);
    assert_eq!(large(&group), 3, "a quarter of the peer's queue");
    group.lose(|_| false);
    group.host(leader).inbox.push(Input::BulkDown(slow));
    group.pass(5);
    assert_eq!(group.status(leader).queues.mailbox, 0);
    group.level(300);
    group.rests_with(10);
}

#[test]
fn a_write_whose_entry_is_replaced_ends_at_once() {
    let mut group = Group::new(Kind::Raft);
    let deposed = group.leader;
    group.disconnect(deposed);
    let writes = [(); 3].map(|()| group.write(deposed, "lost"));
    group.within(4_000, |group| group.leads().is_some());
    group.write(group.leads().unwrap(), "kept");
    group.connect(deposed);
    for write in writes {
        assert!(matches!(group.answer(write, 200), Response::Unknown { .. }));
    }
    group.rests_with(1);
}
