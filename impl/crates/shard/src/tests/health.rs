//! Members that are slow, lag or were away: what their clients see, and how soon others take over.

use super::group::{GROUP, Group, Kind, between, on};
use crate::{Operation, ReplyTo, Request, Trouble};
use bytes::Bytes;
use roadstead_base::{
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{
    Index, NodeId,
    raft::{Goal, NodeSet},
    wire::body::{
        Consistency::{Linearizable, Stale},
        RelayKind,
    },
};
use roadstead_store::space::Room;

on! {
    a_member_shows_what_it_has_acknowledged: Raft Legacy Pbft;
    a_member_shows_what_its_node_has_relayed: Raft Pbft;
    an_index_of_another_history_blocks_no_stale_read: Raft Pbft;
    a_slow_leader_hands_over: Raft Pbft;
    no_leader_hands_over_while_all_disks_are_slow: Raft Pbft;
    a_member_that_does_not_apply_says_why: Raft Pbft;
    a_refused_renewal_stops_the_clock: Raft Pbft;
    renewals_pass_a_tight_disk_and_a_full_queue: Raft Pbft;
}

impl Group {
    pub(super) fn trouble(&self, node: NodeId) -> Option<Trouble> {
        let slot = self.hosts[&node].shard.groups.slots.iter().flatten().next().unwrap();
        let crate::slot::Phase::Running(running) = &slot.phase else { panic!("it has stopped") };
        running.member().condition().trouble
    }

    /// A write that a node passes on as if it had no member of the group.
    fn proxy(&mut self, node: NodeId) -> usize {
        let (place, now, via) = (self.answers.len(), self.now, (self.leader, RelayKind::Proxy));
        self.answers.push(None);
        let (operation, reply) = (Operation::Write("a".into()), ReplyTo::Local(place as u64));
        let request = Request { operation, deadline: now.plus(1_000), reply };
        self.host(node).shard.request_as_node(
            now,
            Some(crate::Hop::new(via.0, via.1)),
            GROUP,
            request,
        );
        place
    }

    /// A write through a node every 100 ms, whatever becomes of them.
    fn load(&mut self, node: NodeId, for_ms: u64) {
        for _ in 0..for_ms / 100 {
            self.write(node, "a");
            self.pass(100);
        }
    }

    fn commands(&mut self, node: NodeId) -> u64 {
        let read = self.read(node, Stale);
        self.count(read, 20)
    }

    pub(super) fn epochs(&self) -> u64 {
        self.nodes().into_iter().map(|node| self.status(node).epoch).max().unwrap()
    }
}

/// Goal: I-L6. Method: the follower's disk is slower than the leader's answer.
fn a_member_shows_what_it_has_acknowledged(kind: Kind) {
    let mut group = Group::new(kind);
    let follower = group.follower;
    group.host(follower).sync_ms = 60;
    for count in 1..=5 {
        let write = group.write(follower, "a");
        assert_eq!(group.count(write, 300), count);
        let read = group.read(follower, Stale);
        assert_eq!(group.count(read, 300), count);
    }
    group.rests_with(5);
}

/// Goal: I-L6, on a node that joins between a client's write and its read.
fn a_member_shows_what_its_node_has_relayed(kind: Kind) {
    let mut group = Group::new(kind);
    let node = group.follower;
    group.host(node).sync_ms = 60;
    group.pass(10);
    for count in 1..=5 {
        let write = group.proxy(node);
        assert_eq!(group.count(write, 300), count);
        let read = group.read(node, Stale);
        assert_eq!(group.count(read, 500), count);
    }
    // Once it has applied such a write, it needs no other member for a stale read.
    group.proxy(node);
    group.pass(500);
    group.lose(|_| true);
    assert_eq!(group.commands(node), 6);
}

fn an_index_of_another_history_blocks_no_stale_read(kind: Kind) {
    let mut group = Group::new(kind);
    let (node, now) = (group.follower, group.now);
    group.host(node).shard.ctx.requests.relayed.note(GROUP, Index(1_000_000), now);
    group.fill(1, 10);
    let read = group.read(node, Stale);
    assert_eq!(group.count(read, 300), 1);
    group.lose(|_| true);
    assert_eq!(group.commands(node), 1);
}

#[test]
fn a_follower_shows_its_write_although_the_leader_dies_with_the_answer() {
    let mut group = Group::new(Kind::Raft);
    let write = group.write(group.follower, "a");
    group.count(write, 100);
    group.lose(|_| true);
    assert_eq!(group.commands(group.follower), 1);
}

#[test]
fn followers_do_not_wait_for_a_heartbeat_to_apply() {
    let mut group = Group::new(Kind::Raft);
    for _ in 0..10 {
        group.fill(1, 10);
        group.level(20);
    }
}

fn a_slow_leader_hands_over(kind: Kind) {
    for sync_ms in [200, 3_000] {
        let mut group = Group::new(kind);
        let (slow, third) = (group.leader, group.third);
        group.fill(1, 10);
        group.host(slow).sync_ms = sync_ms;
        group.load(third, 2_000);
        assert!(group.leads().is_some_and(|next| next != slow), "syncs of {sync_ms} ms");
        let epoch = group.epochs();
        group.load(third, 10_000);
        let write = group.write(third, "a");
        group.count(write, 80);
        assert_eq!(group.epochs(), epoch);
    }
}

fn no_leader_hands_over_while_all_disks_are_slow(kind: Kind) {
    let mut group = Group::new(kind);
    let epoch = group.epochs();
    for (node, sync_ms) in group.nodes().into_iter().zip([300, 330, 370, 310]) {
        group.host(node).sync_ms = if node == group.leader { 400 } else { sync_ms };
    }
    group.load(group.third, 30_000);
    assert_eq!(group.epochs(), epoch);
}

#[test]
fn a_leader_whose_state_machine_is_stuck_hands_over() {
    let mut group = Group::new(Kind::Raft);
    let stuck = group.leader;
    group.host(stuck).applier_stalls = true;
    group.write(stuck, "a");
    let is_replaced = |group: &Group| group.leads().is_some_and(|next| next != stuck);
    between(5_000, group.within(5_300, is_replaced), 5_300);
}

fn a_member_that_does_not_apply_says_why(kind: Kind) {
    for (trouble, after_ms) in
        [(Trouble::DiskStalled, 2_500), (Trouble::DiskFull, 2_500), (Trouble::StateMachine, 5_000)]
    {
        let mut group = Group::new(kind);
        let sick = group.third;
        let set = |group: &mut Group, is_on: bool| {
            let (now, host) = (group.now, group.host(sick));
            match trouble {
                Trouble::DiskStalled => host.disk_stalls = is_on,
                Trouble::StateMachine => host.applier_stalls = is_on,
                _ => host.shard.set_room(now, if is_on { Room::Full } else { Room::Enough }),
            }
        };
        set(&mut group, true);
        group.pass(6_000);
        assert_eq!(group.trouble(sick), None, "it lacks nothing");
        group.fill(1, 10);
        let took = group.within(6_000, |group| group.trouble(sick).is_some());
        assert_eq!(group.trouble(sick), Some(trouble));
        between(after_ms, took, after_ms + 400);
        assert_eq!(group.trouble(group.follower), None);
        set(&mut group, false);
        group.within(10_000, |group| group.trouble(sick).is_none());
    }
}

#[test]
fn reads_of_a_follower_that_lags_go_to_the_leader() {
    let mut group = Group::new(Kind::Raft);
    let (leader, sick) = (group.leader, group.third);
    group.host(sick).disk_stalls = true;
    let write = group.write(sick, "a");
    group.count(write, 100);
    let waiting = group.read(sick, Stale);
    let again = Response::Rejected(Rejection::NotLeader { leader: Some(leader) });
    assert_eq!(group.answer(waiting, 800), again);
    for consistency in [Stale, Linearizable] {
        let read = group.read(sick, consistency);
        assert_eq!(group.count(read, 50), 1);
    }
    // The node itself still learns how its member stands.
    group.pass(2_500);
    let (own, now) = (group.answers.len(), group.now);
    group.answers.push(None);
    let operation = Operation::Query { bytes: Bytes::new(), consistency: Stale };
    let request =
        Request { operation, deadline: now.plus(1_000), reply: ReplyTo::Local(own as u64) };
    group.host(sick).shard.request_as_node(now, None, GROUP, request);
    assert_eq!(group.count(own, 200), 0);
}

/// Goal: I-L6. Method: the leader restarts with a state from before the write.
#[test]
fn a_follower_that_lags_passes_on_no_answer_from_before_its_write() {
    for (is_disk, lags_after_ms) in [(true, 1_000), (false, 6_000)] {
        let mut group = Group::new(Kind::Raft);
        let (leader, sick) = (group.leader, group.third);
        (group.host(sick).disk_stalls, group.host(sick).applier_stalls) = (is_disk, !is_disk);
        let write = group.write(sick, "a");
        group.count(write, 100);
        group.pass(lags_after_ms);
        group.host(leader).lose_state();
        group.restart(leader);
        let read = group.read(sick, Stale);
        let again = Response::Rejected(Rejection::NotLeader { leader: Some(leader) });
        assert_eq!(group.answer(read, 50), again);
        assert_eq!(group.sent("Relay").len(), 1);
        group.within(5_000, |group| group.leads().is_some());
        group.pass(200);
        assert_eq!(group.commands(sick), 1);
    }
}

#[test]
fn a_read_that_waits_on_a_follower_that_lags_moves_on_when_the_leader_is_back() {
    let mut group = Group::new(Kind::Raft);
    let (leader, sick) = (group.leader, group.third);
    group.host(sick).disk_stalls = true;
    let write = group.write(sick, "a");
    group.count(write, 100);
    group.pass(3_000);
    group.disconnect(leader);
    let waiting = group.read(sick, Stale);
    group.pass(300);
    assert_eq!(group.answers[waiting], None);
    group.connect(leader);
    let again = Response::Rejected(Rejection::NotLeader { leader: Some(leader) });
    assert_eq!(group.answer(waiting, 300), again);
}

#[test]
fn a_relayed_read_may_be_repeated_when_its_leader_is_lost() {
    for (connection_breaks, within_ms) in [(true, 20), (false, 3_000)] {
        let mut group = Group::new(Kind::Raft);
        let (leader, sick) = (group.leader, group.third);
        group.host(sick).disk_stalls = true;
        group.write(leader, "a");
        group.pass(1_000);
        group.lose(move |sent| sent.from == leader);
        let read = group.read(sick, Linearizable);
        group.pass(10);
        if connection_breaks {
            group.disconnect(leader);
        }
        let again = Response::Rejected(Rejection::NotLeader { leader: None });
        assert_eq!(group.answer(read, within_ms), again);
        assert_eq!(group.sent("Relay").len(), 1);
    }
}

#[test]
fn a_learner_that_is_cut_off_knows_no_leader() {
    let mut group = Group::new(Kind::Raft);
    let (leader, learner, now) = (group.leader, group.third, group.now);
    let mut voters = NodeSet::of(leader);
    voters.insert(group.follower);
    let goal = Goal { voters, learners: NodeSet::of(learner) };
    group.host(leader).shard.change(now, GROUP, Index(0), goal).unwrap();
    group.pass(500);
    let knows = |group: &Group| {
        (group.status(learner).leader, group.hosts[&learner].shard.reports().counts().leaderless)
    };
    assert_eq!(knows(&group), (Some(leader.0), 0));
    group.disconnect(learner);
    between(800, group.within(2_100, |group| knows(group) == (None, 1)), 2_100);
    group.connect(learner);
    group.within(200, |group| knows(group) == (Some(leader.0), 0));
}

/// The asker is in a later term than the last entry that the follower has applied.
#[test]
fn a_relayed_read_names_the_entry_that_it_has_seen() {
    let mut group = Group::new(Kind::Raft);
    let (leader, follower, asker) = (group.leader, group.follower, group.third);
    let write = group.write(leader, "a");
    let Response::Committed { index, term, .. } = group.answer(write, 100) else { panic!() };
    group.pass(500);
    group.lose(move |sent| sent.to == follower && sent.name == "AppendEntries");
    let write = group.write(leader, "b");
    group.count(write, 100);
    group.disconnect(leader);
    group.within(5_000, |group| group.status(asker).epoch > term.0);
    let (read, now) = (group.answers.len(), group.now);
    group.answers.push(None);
    let operation = Operation::Query { bytes: Bytes::new(), consistency: Stale };
    let request =
        Request { operation, deadline: now.plus(1_000), reply: ReplyTo::Local(read as u64) };
    group.host(asker).shard.request_as_node(
        now,
        Some(crate::Hop::new(follower, RelayKind::Own)),
        GROUP,
        request,
    );
    let Response::Answered { applied, term: seen, .. } = group.answer(read, 200) else { panic!() };
    assert_eq!((applied, seen), (index, term));
}

/// Goal: I-K5. Method: `wind` is a renewal for two seconds; it is refused for five.
fn a_refused_renewal_stops_the_clock(kind: Kind) {
    let mut group = Group::new(kind);
    let leader = group.leader;
    let set_room = |group: &mut Group, room| {
        let now = group.now;
        group.hosts.values_mut().for_each(|host| host.shard.set_room(now, room));
    };
    group.write(leader, "wind");
    group.pass(500);
    set_room(&mut group, Room::Full);
    for _ in 0..10 {
        let renewal = group.write(leader, "wind");
        assert!(matches!(group.answer(renewal, 20), Response::Rejected(Rejection::NoSpace { .. })));
        group.pass(500);
    }
    set_room(&mut group, Room::Enough);
    group.pass(900);
    assert_eq!(group.commands(leader), 1, "its client has had no time to renew it");
    group.pass(2_500);
    assert_eq!(group.commands(leader), 2, "without a renewal it ends");
}

#[test]
fn a_pause_of_the_leader_stops_the_clock() {
    let mut group = Group::new(Kind::Raft);
    let leader = group.leader;
    group.write(leader, "wind");
    group.pass(500);
    let epoch = group.epochs();
    // The others get no leader of their own, so no new term tells the machine.
    group.lose(|sent| sent.name.starts_with("PreVote"));
    for (is_paused, ms) in [(true, 5_000), (false, 900)] {
        group.host(leader).is_paused = is_paused;
        group.pass(ms);
    }
    assert_eq!((group.commands(leader), group.epochs()), (1, epoch));
}

#[test]
fn a_primary_without_a_quorum_stops_the_clock() {
    let mut group = Group::new(Kind::Pbft);
    let (primary, away) = (group.leader, [group.follower, group.third]);
    let first = group.write(primary, "wind");
    group.count(first, 100);
    away.into_iter().for_each(|node| group.disconnect(node));
    group.write(primary, "a");
    group.pass(6_000);
    away.into_iter().for_each(|node| group.connect(node));
    group.within(5_000, |group| group.status(primary).applied == group.status(primary).last);
    group.pass(500);
    assert_eq!(group.commands(primary), 2);
}

/// Method: a backup's requests are lost, and all else arrives, so the view goes on.
#[test]
fn a_backup_whose_requests_are_not_committed_knows_no_leader() {
    let mut group = Group::new(Kind::Pbft);
    let (primary, backup) = (group.leader, group.third);
    group.lose(move |sent| sent.from == backup && sent.name.ends_with("Requests"));
    group.read(backup, Linearizable);
    between(2_400, group.within(3_000, |group| group.status(backup).leader.is_none()), 2_700);
    assert!(group.status(backup).unavailable.unwrap().contains("requests are not being committed"));
    assert_eq!(group.status(primary).leader, Some(primary.0));
    group.lose(|_| false);
    group.within(3_000, |group| group.status(backup).leader == Some(primary.0));
}

fn renewals_pass_a_tight_disk_and_a_full_queue(kind: Kind) {
    let mut group = Group::with(kind, Limits { group_writes: 2, ..Limits::default() });
    for node in [group.leader, group.follower] {
        let writes = ["a", "b", "c", "wind"].map(|command| group.write(node, command));
        assert!(matches!(group.answer(writes[2], 100), Response::Rejected(Rejection::Busy(_))));
        group.count(writes[3], 100);
        group.pass(100);
    }
    let (leader, now) = (group.leader, group.now);
    group.host(leader).shard.set_room(now, Room::Tight);
    let renewal = group.write(leader, "wind");
    group.count(renewal, 100);
}

/// Goal: a group writes within five seconds after its quorum is back, whoever is to lead then.
#[test]
fn a_group_writes_soon_after_a_long_outage() {
    for (gone, back) in [([3, 4], 3), ([1, 2], 1), ([1, 2], 2), ([1, 3], 3)] {
        let mut group = Group::new(Kind::Pbft);
        group.fill(1, 10);
        gone.into_iter().for_each(|node| group.disconnect(NodeId(node)));
        let present = group.nodes();
        present.iter().for_each(|node| _ = group.write(*node, "a"));
        group.pass(60_000);
        group.connect(NodeId(back));
        group.pass(4_500);
        let write = group.write(present[0], "b");
        group.count(write, 500);
    }
}

/// Method: views fail until their timeout is half a minute, and go on failing after the outage.
#[test]
fn the_backoff_of_views_ends_with_the_outage() {
    let mut group = Group::new(Kind::Pbft);
    let view = |group: &Group| group.status(NodeId(1)).epoch;
    group.lose(|sent| sent.name == "Prepare");
    group.write(NodeId(1), "a");
    group.within(100_000, |group| view(group) == 6);
    group.pass(100);
    [3, 4].into_iter().for_each(|node| group.disconnect(NodeId(node)));
    group.pass(5_000);
    group.connect(NodeId(3));
    group.within(5_000, |group| view(group) > 6);
}

/// Method: votes are lost for a minute, and the member that will be back has the shorter log.
#[test]
fn the_backoff_of_elections_ends_when_a_voter_is_back() {
    let mut group = Group::new(Kind::Raft);
    let away = group.third;
    group.disconnect(away);
    group.fill(1, 10);
    group.lose(|sent| !sent.name.starts_with("PreVote"));
    group.pass(60_000);
    assert!(group.epochs() > 4 && group.leads().is_none());
    group.lose(|_| false);
    group.connect(away);
    group.within(2_200, |group| group.leads().is_some());
}
