//! Tests with disks that stall or run full.

use super::group::{Group, Kind, between, on};
use roadstead_base::{
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{NodeId, wire::body::Consistency};
use roadstead_store::space::Room;

on! {
    a_leader_whose_disk_stalls_does_not_hold_up_the_group: Raft Pbft;
    a_disk_that_runs_full_takes_only_what_makes_room: Raft Pbft;
    a_disk_that_runs_full_keeps_less_of_the_log: Raft Pbft;
}

impl Group {
    fn set_room(&mut self, node: NodeId, room: Room) {
        let now = self.now;
        self.host(node).shard.set_room(now, room);
    }

    /// The node whose disk a write is refused for.
    fn lacks_space(&mut self, command: &'static str) -> Option<NodeId> {
        let write = self.write(self.leader, command);
        match self.answer(write, 300) {
            Response::Rejected(Rejection::NoSpace { node }) => Some(node),
            Response::Committed { .. } => None,
            other => panic!("{other:?}"),
        }
    }
}

fn a_leader_whose_disk_stalls_does_not_hold_up_the_group(kind: Kind) {
    let mut group = Group::new(kind);
    let leader = group.leader;
    group.fill(1, 10);
    group.pass(6_000);
    assert_eq!(group.leads(), Some(leader), "a disk that has nothing to do does not stall");
    group.host(leader).disk_stalls = true;
    group.write(leader, "a");
    group.pass(100);
    assert!(group.status(leader).queues.persist > 0);
    let is_replaced = |group: &Group| group.leads().is_some_and(|next| next != leader);
    between(800, group.within(1_300, is_replaced), 1_300);
    group.pass(50);
    let write = group.write(group.third, "b");
    group.count(write, 100);
    group.host(leader).disk_stalls = false;
    group.rests_with(3);
}

#[test]
fn a_leader_that_cannot_hand_over_steps_down_when_its_disk_stalls() {
    let mut group = Group::new(Kind::Legacy);
    group.host(group.leader).disk_stalls = true;
    group.write(group.leader, "a");
    between(4_900, group.within(5_200, |group| group.leads().is_none()), 5_200);
    group.within(4_000, |group| group.leads().is_some());
}

fn a_disk_that_runs_full_takes_only_what_makes_room(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, full) = (group.leader, Some(group.leader));
    for (room, refused) in
        [(Room::Full, [full, full]), (Room::Tight, [full, None]), (Room::Enough, [None, None])]
    {
        group.set_room(leader, room);
        assert_eq!(["a", "free"].map(|command| group.lacks_space(command)), refused, "{room:?}");
    }
    assert_eq!(group.hosts[&leader].shard.reports().counters().no_space, 3);
    group.rests_with(3);
}

fn a_disk_that_runs_full_keeps_less_of_the_log(kind: Kind) {
    let mut group = Group::with(kind, Limits { snapshot_bytes: 10_000_000, ..Limits::default() });
    group.fill(3, 1_100_000);
    group.nodes().into_iter().for_each(|node| group.set_room(node, Room::Tight));
    group.pass(1_000);
    for host in group.hosts.values() {
        let kept = host.log.values().filter(|entry| entry.payload.len() > 1_000).count();
        assert_eq!(kept, usize::from(kind == Kind::Raft));
    }
}

#[test]
fn full_followers_get_no_entries_and_a_quorum_of_them_stops_writes() {
    let mut group = Group::new(Kind::Raft);
    let (leader, first, second) = (group.leader, group.follower, group.third);
    let last = group.status(first).last;
    group.set_room(first, Room::Full);
    group.set_room(second, Room::Tight);
    assert_eq!(group.lacks_space("before the leader knows"), None);
    group.pass(200);
    group.sent.clear();
    assert_eq!(group.lacks_space("a"), None);
    assert!(group.sent("AppendEntries").iter().all(|sent| sent.to == second));
    assert_eq!(group.status(first).last, last);
    let reads = [first, second].map(|node| group.read(node, Consistency::Linearizable));
    assert_eq!(reads.map(|read| group.count(read, 200)), [2, 2], "the leader reads for the first");
    group.set_room(second, Room::Full);
    group.pass(200);
    assert_eq!(group.lacks_space("free"), Some(first));
    assert!(group.status(leader).unavailable.unwrap().starts_with("no space"));
    [first, second].into_iter().for_each(|node| group.set_room(node, Room::Enough));
    between(400, group.within(600, |group| group.status(leader).unavailable.is_none()), 600);
    group.rests_with(2);
}

#[test]
fn a_leader_without_room_gives_way_to_a_quorum_that_has_some() {
    let mut group = Group::new(Kind::Raft);
    let (leader, follower) = (group.leader, group.follower);
    [leader, follower].into_iter().for_each(|node| group.set_room(node, Room::Tight));
    group.pass(5_000);
    assert_eq!((group.leads(), group.status(leader).epoch), (Some(leader), 1));
    group.set_room(follower, Room::Enough);
    group.set_room(leader, Room::Full);
    between(2_000, group.within(2_200, |group| group.leads().is_none()), 2_200);
    group.within(2_200, |group| group.leads().is_some_and(|next| next != leader));
    group.pass(300);
    assert_eq!(group.status(leader).applied, 2, "it takes the new leader's first entry");
}

#[test]
fn a_leader_without_room_gives_way_to_voters_of_priority_0() {
    let mut group = Group::new(Kind::Raft);
    let leader = group.leader;
    [group.follower, group.third].into_iter().for_each(|node| group.set_priority(node, 0));
    group.set_room(leader, Room::Full);
    group.within(16_000, |group| group.leads().is_some_and(|next| next != leader));
    group.pass(30_000);
    assert_eq!(group.status(leader).epoch, 2);
}

#[test]
fn pbft_reads_on_full_disks_write_nothing() {
    let mut group = Group::new(Kind::Pbft);
    group.fill(1, 10);
    group.nodes().into_iter().for_each(|node| group.set_room(node, Room::Full));
    group.pass(3_000);
    for node in group.nodes() {
        let before = group.status(node);
        assert_eq!(before.snapshot, before.last, "a checkpoint covers the log");
        let read = group.read(node, Consistency::Linearizable);
        assert_eq!((group.count(read, 100), group.status(node).last), (1, before.last));
    }
}

/// Only the primary learns of the commit, and its report is lost.
#[test]
fn a_pbft_read_without_the_log_waits_for_locked_entries() {
    let mut group = Group::new(Kind::Pbft);
    let (primary, reader) = (group.leader, group.third);
    group.lose(move |it| {
        (it.name == "Commit" && it.to != primary)
            || (it.name == "ReadIndexResponse" && it.from == primary)
    });
    group.fill(1, 10);
    group.set_room(reader, Room::Full);
    let read = group.read(reader, Consistency::Linearizable);
    group.pass(300);
    assert_eq!((group.sent("ReadIndexResponse").len(), &group.answers[read]), (3, &None));
    group.lose(|_| false);
    assert_eq!(group.count(read, 2_000), 1);
}

#[test]
fn a_follower_that_is_known_to_be_full_is_not_sent_even_the_first_write() {
    let mut group = Group::new(Kind::Raft);
    group.set_room(group.follower, Room::Full);
    group.pass(500);
    group.fill(1, 10);
    assert!(group.sent("AppendEntries").iter().map(|it| it.to).eq([group.third]));
}

#[test]
fn a_member_is_busy_while_it_waits_for_a_quorum_or_for_its_disk() {
    let mut group = Group::new(Kind::Raft);
    for node in [group.follower, group.third] {
        group.host(node).disk_stalls = true;
    }
    group.write(group.leader, "a");
    group.pass(50);
    assert!(group.hosts.values().all(|it| !it.shard.is_quiet()));
}
