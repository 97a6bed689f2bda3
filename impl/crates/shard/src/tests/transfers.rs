//! Tests of snapshot and state transfer to a member that needs entries which the logs have dropped.

use super::group::{Group, Kind, between, on};
use crate::Input;
use roadstead_api::types::Flow;
use roadstead_base::settings::Limits;
use roadstead_store::space::Room;

on! {
    a_state_is_sent_once: Raft Legacy Pbft;
    a_lost_chunk_is_sent_again: Raft Pbft;
    a_transfer_that_stands_still_is_given_up: Raft Pbft;
    a_member_without_room_takes_no_state: Raft Legacy Pbft;
}

/// Each fills a chunk.
const WRITES: usize = 10;
const WINDOW: usize = 3;

/// The third member is about to come back; and what a chunk is called.
fn left_behind(kind: Kind) -> (Group, &'static str) {
    let snapshot_window_bytes = WINDOW * Limits::default().snapshot_chunk_bytes;
    let limits = Limits {
        snapshot_entries: 10,
        snapshot_keep_entries: 0,
        snapshot_window_bytes,
        ..Limits::default()
    };
    let mut group = Group::with(kind, limits);
    group.disconnect(group.third);
    group.fill(WRITES, 100_000);
    // For so long that members of a PBFT group count as resting.
    group.pass(8_000);
    group.sent.clear();
    group.connect(group.third);
    (group, if kind == Kind::Pbft { "Piece" } else { "InstallSnapshot" })
}

fn a_state_is_sent_once(kind: Kind) {
    let (mut group, chunk) = left_behind(kind);
    group.level(1_000);
    group.pass(3_000);
    // The legacy header has a chunk more, which says what follows.
    between(WRITES, group.sent(chunk).len(), WRITES + usize::from(kind == Kind::Legacy));
    let receiver = &group.hosts[&group.third];
    assert_eq!(["StageBegin", "Install", "StageAbort"].map(|job| receiver.asked(job)), [1, 1, 0]);
    assert_eq!(group.sent("Wanted").len(), usize::from(kind == Kind::Pbft));
    group.fill(1, 10);
    group.level(200);
    group.rests_with(WRITES as u64 + 1);
}

/// Goal: a state takes away the bundle that was to confirm a read, but not the read's answer.
#[test]
fn a_read_that_waits_while_a_state_is_installed_is_answered() {
    let (mut group, _) = left_behind(Kind::Pbft);
    let receiver = group.third;
    group.within(1_000, |group| group.hosts[&receiver].asked("StageBegin") > 0);
    let read = group.read(receiver, roadstead_spec::wire::body::Consistency::Linearizable);
    assert_eq!(group.count(read, 4_000), WRITES as u64);
    group.rests_with(WRITES as u64);
}

fn a_lost_chunk_is_sent_again(kind: Kind) {
    for lost in [4, WRITES] {
        let (mut group, chunk) = left_behind(kind);
        let mut chunks = 0;
        group.lose(move |sent| {
            chunks += usize::from(sent.name == chunk);
            sent.name == chunk && chunks == lost
        });
        between(1_000, group.level(2_000), 2_000);
        between(WRITES + 1, group.sent(chunk).len(), 2 * WRITES + 1 - lost);
        assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1, "it goes on where it was");
        group.rests_with(WRITES as u64);
    }
}

fn a_transfer_that_stands_still_is_given_up(kind: Kind) {
    let (mut group, chunk) = left_behind(kind);
    let receiver = group.third;
    group.within(1_000, |group| group.hosts[&receiver].asked("StageChunk") > 0);
    group.lose(move |sent| [chunk, "Probe", "Ask"].contains(&&*sent.name));
    group.pass(50);
    let sender = group.sent(chunk)[0].from;
    let age = |group: &Group| group.hosts[&sender].shard.reports().transfers()[0].seconds;
    let given_up = |group: &Group| group.hosts[&receiver].asked("StageAbort");
    // PBFT turns to another member sooner, since this one may be faulty.
    let seconds = if kind == Kind::Raft { 60 } else { 10 };
    group.sent.clear();
    group.pass(seconds * 1_000 - 200);
    assert_eq!((given_up(&group), group.sent(chunk).len()), (0, 0));
    assert!(age(&group) > seconds as f64 - 1.0);
    between(seconds * 8 / 10, group.sent("Probe").len() as u64, seconds);
    if kind == Kind::Raft {
        assert!(group.status(sender).progress.iter().any(|member| member.flow == Flow::Snapshot));
    } else {
        // It is not repeated at every tick.
        between(8, group.sent("Ask").len(), 9);
    }
    group.pass(400);
    assert_eq!(given_up(&group), 1);
    assert!(group.hosts[&sender].shard.reports().transfers().iter().all(|it| it.seconds < 1.0));
    group.lose(|_| false);
    group.level(25_000);
    group.rests_with(WRITES as u64);
}

fn a_member_without_room_takes_no_state(kind: Kind) {
    let (mut group, _) = left_behind(kind);
    let (receiver, now) = (group.third, group.now);
    group.host(receiver).shard.set_room(now, Room::Tight);
    group.pass(1_000);
    assert_eq!(group.hosts[&receiver].asked("Stage"), 0);
    group.host(receiver).shard.set_room(now, Room::Enough);
    group.level(if kind == Kind::Pbft { 2_000 } else { 1_000 });
    group.rests_with(WRITES as u64);
}

/// Goal: a snapshot that is complete and never installed does not keep out all later ones. Method:
/// the applier's answer to the last chunk arrives after the next leader's first chunk.
#[test]
fn a_snapshot_replaces_one_that_has_just_become_complete() {
    let (mut group, _) = left_behind(Kind::Raft);
    let receiver = group.third;
    group.within(1_000, |group| group.hosts[&receiver].asked("StageChunk") == WRITES);
    let answers = std::mem::take(&mut group.host(receiver).inbox);
    group.host(receiver).applier_stalls = true;
    group.disconnect(group.leader);
    group.within(8_000, |group| group.hosts[&receiver].asked("StageBegin") == 2);
    group.host(receiver).inbox.extend(answers);
    group.host(receiver).applier_stalls = false;
    group.level(2_000);
    assert_eq!(group.hosts[&receiver].asked("Install"), 1);
}

/// Goal: what an abort has deleted is not installed. Method: the applier's answer to the last chunk
/// arrives after the receiver has given up, and the same transfer has begun again.
#[test]
fn a_late_answer_does_not_complete_a_transfer_that_began_again() {
    let (mut group, _) = left_behind(Kind::Raft);
    let (receiver, sender) = (group.third, group.leader);
    group.within(1_000, |group| group.hosts[&receiver].asked("StageChunk") == WRITES);
    let answers = std::mem::take(&mut group.host(receiver).inbox);
    let answers: Vec<_> = answers.into_iter().filter(|it| matches!(it, Input::Done(_))).collect();
    group.host(receiver).applier_stalls = true;
    // Without room the receiver aborts, and the sender does not learn of it.
    group.lose(move |sent| sent.to == sender && sent.name.contains("Snapshot"));
    let now = group.now;
    group.host(receiver).shard.set_room(now, Room::Tight);
    group.within(3_000, |group| group.hosts[&receiver].asked("StageAbort") == 1);
    let now = group.now;
    group.host(receiver).shard.set_room(now, Room::Enough);
    group.within(3_000, |group| group.hosts[&receiver].asked("StageBegin") == 2);
    group.host(receiver).inbox.extend(answers);
    group.pass(10);
    assert_eq!(group.hosts[&receiver].asked("Install"), 0);
    group.host(receiver).applier_stalls = false;
    group.lose(|_| false);
    group.level(25_000);
    group.rests_with(WRITES as u64);
}

#[test]
fn a_deposed_leader_gives_its_view_back() {
    let (mut group, chunk) = left_behind(Kind::Raft);
    let deposed = group.leader;
    group.within(1_000, |group| !group.sent(chunk).is_empty());
    group.disconnect(deposed);
    group.within(4_000, |group| group.status(deposed).leader.is_none());
    assert_eq!(group.hosts[&deposed].asked("SnapshotClose"), 1);
    group.rests_with(WRITES as u64);
}

/// Goal: no view can order a checkpoint without the member that lacks a state, and it gets one.
#[test]
fn members_without_a_primary_take_a_checkpoint_at_rest() {
    let (mut group, _) = left_behind(Kind::Pbft);
    group.disconnect(group.leader);
    group.level(10_000);
    let write = group.write(group.third, "a");
    assert_eq!(group.count(write, 5_000), WRITES as u64 + 1);
    group.rests_with(WRITES as u64 + 1);
}

#[test]
fn a_backup_gives_its_state_if_the_primary_does_not() {
    let (mut group, chunk) = left_behind(Kind::Pbft);
    let primary = group.leader;
    group.lose(move |sent| sent.name == "Wanted" && sent.to == primary);
    group.level(17_000);
    assert_eq!(group.sent(chunk).len(), WRITES);
    group.rests_with(WRITES as u64);
}
