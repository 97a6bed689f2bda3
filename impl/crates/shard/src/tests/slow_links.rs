//! Tests of a member that catches up over a link that is slow, but loses nothing.

use super::group::{Group, Kind, between, on};
use roadstead_api::types::Alarm;
use roadstead_base::settings::Limits;
use roadstead_spec::wire::body::{PbftBody, StateTransfer};

on! {
    delay_causes_no_resend: Raft Pbft;
    the_refusal_of_an_earlier_probe_causes_no_resend: Raft Pbft;
    a_long_round_trip_does_not_limit_a_snapshot: Raft Pbft;
    a_member_that_dies_after_a_short_transfer_retains_no_log: Raft Pbft;
    a_transfer_survives_a_reconnect: Raft Pbft;
    one_snapshot_suffices_under_writes: Raft Pbft;
    writes_faster_than_the_link_raise_an_alarm: Raft Pbft;
    the_retained_log_is_bounded_by_free_space: Raft Pbft;
}

const WRITE_BYTES: usize = 100_000;

fn short_logs() -> Limits {
    Limits {
        snapshot_entries: 10,
        snapshot_keep_entries: 0,
        snapshot_bytes: 1 << 20,
        ..Limits::default()
    }
}

/// The third member has just come back, over a link of `rate` kB/s.
fn left_behind(kind: Kind, limits: Limits, writes: usize, rate: u64) -> Group {
    let mut group = Group::with(kind, limits);
    group.disconnect(group.third);
    group.fill(writes, WRITE_BYTES);
    group.pass(2_000);
    group.sent.clear();
    group.bulk_rate = Some(rate);
    group.connect(group.third);
    group
}

/// What was sent to the third member, in whole writes.
fn carried(group: &Group) -> usize {
    let frames = group.sent.iter().filter(|sent| sent.to == group.third);
    frames.map(|sent| sent.bytes).sum::<usize>() / WRITE_BYTES
}

fn write_steadily(group: &mut Group, writes: usize, pause_ms: u64) {
    for _ in 0..writes {
        group.write(group.leader, vec![7; WRITE_BYTES]);
        group.pass(pause_ms);
    }
}

fn alarms(group: &Group) -> Vec<Alarm> {
    group.hosts.values().flat_map(|host| host.shard.reports().falling_behind()).collect()
}

/// Each frame takes longer than an election timeout.
fn delay_causes_no_resend(kind: Kind) {
    for (limits, rate) in [(short_logs(), 80), (Limits::default(), 160)] {
        let mut group = left_behind(kind, limits, 20, rate);
        group.level(2_300_000 / rate);
        between(20, carried(&group), 21);
        assert_eq!(alarms(&group), []);
        group.rests_with(20);
    }
}

fn the_refusal_of_an_earlier_probe_causes_no_resend(kind: Kind) {
    let limits = Limits { snapshot_window_bytes: 128 << 10, ..short_logs() };
    let mut group = left_behind(kind, limits, 20, 100_000);
    group.bulk_queue_ms = 3_500;
    group.level(40_000);
    assert!(group.sent("Probe").len() > 5);
    assert_eq!(carried(&group), 20);
}

#[test]
fn a_follower_that_falls_behind_needs_no_snapshot_and_fills_no_queue() {
    let mut group = Group::with(Kind::Raft, short_logs());
    group.bulk_rate = Some(200);
    write_steadily(&mut group, 120, 100);
    // 24 writes have arrived.
    between(24, carried(&group), 40);
    group.bulk_rate = Some(100_000);
    group.level(10_000);
    assert_eq!((group.hosts[&group.third].asked("StageBegin"), carried(&group)), (0, 120));
}

#[test]
fn a_segment_that_takes_many_timeouts_is_fetched_once() {
    let mut group = left_behind(Kind::Pbft, Limits::default(), 10, 50);
    group.level(25_000);
    let bytes: usize = group.sent("Part").iter().map(|it| it.bytes).sum();
    assert_eq!(bytes / WRITE_BYTES, 10);
}

/// A part arrives every eight seconds, so the source is never silent for ten.
#[test]
fn a_source_that_trickles_is_replaced() {
    let mut group = left_behind(Kind::Pbft, Limits::default(), 10, 2);
    group.pass(55_000);
    let source = group.sent("Part")[0].from;
    assert!(group.sent("Part").iter().all(|it| it.from == source));
    group.pass(20_000);
    assert!(group.sent("Part").iter().any(|it| it.from != source));
}

/// The member cannot tell that the entries are committed, so its source gets no extension.
#[test]
fn a_fetch_is_not_repeated_while_nothing_gets_through() {
    let mut group = left_behind(Kind::Pbft, Limits::default(), 2, 100_000);
    let third = group.third;
    group.lose(move |sent| sent.to == third && !sent.name.contains("Prepare"));
    group.fill(1, 10);
    group.within(1_000, |group| !group.sent("Fetch").is_empty());
    group.lose(move |sent| sent.to == third);
    group.pass(5_000);
    assert_eq!(group.sent("Fetch").len(), 1);
    let source = group.sent("Fetch")[0].to;
    group.lose(move |sent| sent.to == third && (sent.from == source || sent.name != "Pong"));
    group.within(1_000, |group| group.sent("Fetch").len() > 1);
}

#[test]
fn a_restarted_pbft_member_gets_no_chunks_of_its_earlier_transfer() {
    let mut group = left_behind(Kind::Pbft, short_logs(), 40, 1_000);
    group.pass(2_000);
    assert!(!group.sent("Piece").is_empty());
    let third = group.third;
    group.restart(third);
    group.hosts.values_mut().for_each(|host| _ = host.shard.ctx.net.boots.insert(third, 2));
    group.sent.clear();
    group.within(5_000, |group| !group.sent("Offer").is_empty());
    assert_eq!(group.sent("Piece").len(), 0);
    group.level(10_000);
}

#[test]
fn a_transfer_waits_behind_the_chunks_of_an_abandoned_one() {
    let mut group = left_behind(Kind::Pbft, short_logs(), 10, 1_000);
    group.lose(|sent| sent.name == "Piece");
    group.within(5_000, |group| group.hosts[&group.third].asked("StageBegin") == 1);
    for sequence in 0..15 {
        let piece = StateTransfer::Piece { number: 0, sequence, done: false, items: b"old" };
        group.say(group.follower, &[group.third], &PbftBody::State(piece));
        group.pass(1_000);
    }
    assert_eq!(group.hosts[&group.third].asked("StageAbort"), 0);
}

#[test]
fn a_pbft_member_that_hears_only_one_other_catches_up() {
    let mut group = left_behind(Kind::Pbft, Limits::default(), 2, 100_000);
    let (third, heard) = (group.third, group.follower);
    group.lose(move |sent| sent.to == third && sent.from != heard);
    group.level(8_000);
}

#[test]
fn the_entries_of_a_successful_probe_are_sent_once() {
    let mut group = left_behind(Kind::Raft, Limits::default(), 10, 1_000);
    group.disconnect(group.third);
    group.restart(group.leader);
    group.within(5_000, |group| group.leads().is_some());
    group.connect(group.third);
    group.level(2_000);
    assert_eq!(carried(&group), 10);
}

fn a_long_round_trip_does_not_limit_a_snapshot(kind: Kind) {
    let limits = Limits { snapshot_window_bytes: 128 << 10, ..short_logs() };
    let mut group = left_behind(kind, limits, 100, 100_000);
    group.delay_ms = 40;
    group.within(3_000, |group| carried(group) > 0);
    // The initial window would take fifty round trips.
    group.level(1_000);
}

fn a_transfer_survives_a_reconnect(kind: Kind) {
    let mut group = left_behind(kind, short_logs(), 40, 1_000);
    group.pass(2_000);
    let transfers =
        Vec::from_iter(group.hosts.values().flat_map(|host| host.shard.reports().transfers()));
    let [transfer] = &transfers[..] else { panic!("{transfers:?}") };
    assert_eq!((transfer.to, &*transfer.phase), (group.third.0, "snapshot"));
    between(1_000_000, transfer.sent_bytes, 2_000_000);
    group.disconnect(group.third);
    group.pass(3_000);
    group.connect(group.third);
    group.level(4_000);
    assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1);
    group.pass(1_000);
    assert!(group.hosts.values().all(|host| host.shard.reports().transfers().is_empty()));
}

fn a_member_that_dies_after_a_short_transfer_retains_no_log(kind: Kind) {
    let mut group = left_behind(kind, short_logs(), 2, 100);
    group.pass(300);
    group.disconnect(group.third);
    write_steadily(&mut group, 20, 200);
    assert!(group.status(group.leader).first > 10);
}

/// The writes take half of the link, and the log would be compacted many times meanwhile.
fn one_snapshot_suffices_under_writes(kind: Kind) {
    let mut group = left_behind(kind, short_logs(), 60, 1_000);
    write_steadily(&mut group, 80, 200);
    group.level(500);
    assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1);
    between(140, carried(&group), 160);
    assert_eq!(alarms(&group), []);
}

fn writes_faster_than_the_link_raise_an_alarm(kind: Kind) {
    for limits in [short_logs(), Limits::default()] {
        let mut group = left_behind(kind, limits, 30, 200);
        write_steadily(&mut group, 60, 200);
        let [alarm] = &alarms(&group)[..] else { panic!("{:?}", alarms(&group)) };
        assert_eq!((alarm.node, &*alarm.kind), (group.third.0, "falling_behind"));
        group.bulk_rate = Some(100_000);
        group.level(10_000);
        group.within(500, |group| alarms(group).is_empty());
    }
}

fn the_retained_log_is_bounded_by_free_space(kind: Kind) {
    let mut group = left_behind(kind, short_logs(), 10, 100);
    group.hosts.values_mut().for_each(|host| host.shard.set_spare_space(1_000_000));
    group.pass(1_000);
    write_steadily(&mut group, 60, 100);
    group.host(group.leader).shard.take_snapshot(super::group::GROUP).unwrap();
    group.pass(1_500);
    let log = group.hosts[&group.leader].log.values();
    between(0, log.map(|entry| entry.payload.len()).sum(), 1_200_000);
    assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1, "the transfer goes on");
    group.bulk_rate = Some(100_000);
    group.level(10_000);
}
