//! Tests of client requests: their cost, their limits and their outcomes.

use super::{
    STEP_MS, frames,
    group::{DEADLINE_MS, GROUP, Group, Kind, between, on},
};
use crate::{Input, Operation, ReplyTo, answers::PERIOD_BYTES, forwards::Forwarded};
use roadstead_base::{
    frame::ConnId,
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{
    GroupId, Index,
    wire::{
        Header, Lane, SMALL_BYTES_MAX, Version,
        body::{
            self, ClientRequest, ClientResponse,
            Consistency::{Linearizable, Stale},
        },
    },
};
use roadstead_store::Backlog;

on! {
    requests_are_served_without_a_timer_and_counted: Raft Legacy Pbft;
    writes_of_one_turn_share_their_messages: Raft Pbft;
    writes_take_a_fixed_number_of_steps: Raft Pbft;
    what_waits_is_bounded: Raft Pbft;
    a_disk_that_is_behind_refuses_large_writes_first: Raft Pbft;
    many_small_writes_do_not_fill_the_queue_of_the_disk: Raft Pbft;
    queries_count_until_they_are_answered: Raft Pbft;
    an_applier_that_is_behind_refuses_writes: Raft Pbft;
    what_other_groups_have_to_apply_refuses_no_write: Raft Pbft;
    a_small_command_that_takes_long_refuses_writes: Raft Pbft;
    requests_end_at_their_deadline: Raft Pbft;
    only_large_frames_go_by_the_bulk_lane: Raft Pbft;
    forwarded_writes_are_bounded: Raft Legacy;
    forwarded_bytes_are_bounded: Raft Legacy;
    a_machine_proposes_when_its_time_has_come: Raft Pbft;
    clients_may_not_ask_what_is_for_nodes: Raft Pbft;
}

const LARGE: usize = SMALL_BYTES_MAX + 1;

fn is_busy(response: Response) -> bool {
    matches!(response, Response::Rejected(Rejection::Busy(_)))
}

fn requests_are_served_without_a_timer_and_counted(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    for (count, node) in (1..).zip([leader, follower, leader, follower]) {
        let write = group.write(node, "a");
        assert_eq!(group.count(write, 60), count);
        let read = group.read(leader, Linearizable);
        assert_eq!(group.count(read, 60), count);
    }
    let shard = &group.hosts[&leader].shard;
    let (counters, took) = (shard.reports().counters(), shard.reports().latencies());
    let writes = if kind == Kind::Pbft { 2 } else { 4 };
    assert_eq!((counters.writes, counters.queries), (writes, 4));
    assert_eq!([counters.busy, counters.no_space, counters.dropped, counters.malformed], [0; 4]);
    between(writes * 10, took.writes.sum().as_millis() as u64, writes * 60);
    between(4 * 10, took.reads.sum().as_millis(), 4 * 60);
    assert!(group.hosts.values().all(|host| host.asked("LogRead") == 0), "all is in memory");
    group.rests_with(4);
}

/// Goal: neither protocol becomes slower. Method: a frame, a sync and an apply take one step each,
/// so the count does not depend on the machine.
fn writes_take_a_fixed_number_of_steps(kind: Kind) {
    let mut group = Group::new(kind);
    for writes in [1, 64] {
        (0..writes).for_each(|_| _ = group.write(group.leader, "a"));
        let took = group.within(100, |group| group.answers.iter().all(Option::is_some));
        assert_eq!(took / STEP_MS, if kind == Kind::Pbft { 7 } else { 5 });
        group.pass(1_000);
    }
}

fn writes_of_one_turn_share_their_messages(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    let counted = |group: &Group| {
        let counters = group.hosts[&leader].shard.reports().counters();
        (counters.messages_sent, counters.frames_received)
    };
    group.within(200, |group| group.hosts.values().all(|host| host.inbox.is_empty()));
    group.sent.clear();
    let before = counted(&group);
    (0..50).for_each(|_| _ = group.write(leader, "a"));
    group.pass(2_000);
    let expected: &[_] = match kind {
        Kind::Pbft => &[("PrePrepare", 3), ("Prepare", 12), ("Commit", 12), ("Fetch", 0)],
        _ => &[("AppendEntries", 2)],
    };
    for (name, count) in expected {
        assert_eq!(group.sent(name).len(), *count, "{name}");
    }
    group.sent.retain(|sent| !["NodeHeartbeat", "Reach"].contains(&&*sent.name));
    let sent = group.sent.iter().filter(|sent| sent.from == leader).count() as u64;
    let received = group.sent.iter().filter(|sent| sent.to == leader).count() as u64;
    assert_eq!(counted(&group), (before.0 + sent, before.1 + received));
    between(12, group.sent.iter().filter(|it| (it.from, it.to) == (leader, follower)).count(), 18);
    assert_eq!(
        group.hosts[&follower]
            .asked(&format!("Apply({} ", if kind == Kind::Pbft { 52 } else { 50 })),
        1
    );
    group.rests_with(50);
}

fn what_waits_is_bounded(kind: Kind) {
    let (max_entry_bytes, group_write_bytes) = (LARGE, LARGE + 10);
    let limits = Limits {
        group_writes: 5,
        group_reads: 2,
        group_write_bytes,
        max_entry_bytes,
        ..Limits::default()
    };
    let mut group = Group::with(kind, limits);
    let leader = group.leader;
    group.lose(|_| true);
    let too_large = group.write(leader, vec![0; LARGE + 1]);
    assert_eq!(
        group.answer(too_large, 5),
        Response::Rejected(Rejection::TooLarge { limit: LARGE as u32 })
    );
    // Two have begun, the others come in one turn.
    (0..2).for_each(|_| _ = group.write(leader, "ab"));
    group.pass(10);
    let writes = [LARGE, 7, 3, 3, 0].map(|bytes| group.write(leader, vec![0; bytes]));
    let reads = [(); 3].map(|()| group.read(leader, Linearizable));
    group.pass(10);
    let refused = |request: usize| group.answers[request].clone().is_some_and(is_busy);
    assert_eq!(writes.map(refused), [false, true, false, false, true]);
    assert_eq!(reads.map(refused), [false, false, true]);
    let queues = group.status(leader).queues;
    assert_eq!(
        (queues.writes, queues.write_bytes as usize, queues.reads),
        (5, group_write_bytes, 2)
    );
    assert_eq!(group.hosts[&leader].shard.reports().counters().busy, 3);
    assert!(!group.hosts[&leader].shard.is_quiet());
    group.rests_with(5);
}

fn a_disk_that_is_behind_refuses_large_writes_first(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    let last = group.status(follower).last;
    group.host(follower).backlog = Backlog::Full;
    for (backlog, refused) in [
        (Backlog::Full, [true, true]),
        (Backlog::Heavy, [false, true]),
        (Backlog::Light, [false, false]),
    ] {
        group.host(leader).backlog = backlog;
        let writes = [1, LARGE].map(|bytes| group.write(leader, vec![0; bytes]));
        assert_eq!(writes.map(|write| is_busy(group.answer(write, 100))), refused, "{backlog:?}");
    }
    if kind == Kind::Raft {
        group.pass(3_000);
        let status = group.status(follower);
        assert_eq!(
            (status.last, status.leader),
            (last, Some(leader.0)),
            "it hears heartbeats alone"
        );
        assert!(group.hosts[&follower].shard.reports().counters().dropped > 0);
    }
    group.host(follower).backlog = Backlog::Light;
    group.rests_with(3);
}

fn many_small_writes_do_not_fill_the_queue_of_the_disk(kind: Kind) {
    let mut group = Group::new(kind);
    let leader = group.leader;
    for (backlog, taken) in [(Backlog::Heavy, 16), (Backlog::Light, 20)] {
        group.host(leader).backlog = backlog;
        let writes = [(); 20].map(|()| group.write(leader, vec![0; SMALL_BYTES_MAX]));
        let refused = writes.map(|write| is_busy(group.answer(write, 200)));
        assert_eq!(refused.iter().filter(|refused| !**refused).count(), taken, "{backlog:?}");
    }
    group.rests_with(36);
}

/// Method: the applier stalls, so each read is with it when the next one comes.
fn queries_count_until_they_are_answered(kind: Kind) {
    let limits = Limits { group_reads: 3, group_write_bytes: 10, ..Limits::default() };
    let mut group = Group::with(kind, limits);
    let leader = group.leader;
    let ask = |group: &mut Group, bytes: usize, consistency| {
        group.ask(leader, Operation::Query { bytes: vec![0; bytes].into(), consistency })
    };
    for consistency in [Stale, Linearizable] {
        group.host(leader).applier_stalls = true;
        let reads = [6, 5, 4, 0, 0].map(|bytes| {
            let read = ask(&mut group, bytes, consistency);
            group.pass(100);
            read
        });
        group.host(leader).applier_stalls = false;
        let refused = reads.map(|read| is_busy(group.answer(read, 200)));
        assert_eq!(refused, [false, true, false, false, true], "{consistency:?}");
    }
    let reads = [11, 1].map(|bytes| ask(&mut group, bytes, Linearizable));
    assert_eq!(reads.map(|read| is_busy(group.answer(read, 200))), [false, true]);
    group.rests_with(0);
}

fn an_applier_that_is_behind_refuses_writes(kind: Kind) {
    let mut group = Group::with(kind, Limits { apply_queue_bytes: 30_000, ..Limits::default() });
    let (leader, follower) = (group.leader, group.follower);
    group.host(follower).applier_stalls = true;
    group.fill(8, 10_000);
    group.pass(200);
    between(20_000, group.hosts[&follower].shard.ctx.quotas.applying_bytes, 22_000);
    assert!(group.status(follower).queues.apply >= 8);
    group.host(follower).applier_stalls = false;
    group.level(30);
    group.host(leader).applier_stalls = true;
    for refused in [false, false, true] {
        let write = group.write(leader, vec![0; 10_000]);
        group.pass(100);
        assert_eq!(group.answers[write].clone().is_some_and(is_busy), refused);
    }
    group.host(leader).applier_stalls = false;
    group.rests_with(10);
}

fn what_other_groups_have_to_apply_refuses_no_write(kind: Kind) {
    let (mut group, others) = (Group::new(kind), 2 * Limits::default().apply_queue_bytes);
    group.hosts.values_mut().for_each(|host| host.shard.ctx.quotas.applying_bytes += others);
    group.fill(3, 10_000);
    group.hosts.values_mut().for_each(|host| host.shard.ctx.quotas.applying_bytes -= others);
    group.rests_with(3);
}

fn a_small_command_that_takes_long_refuses_writes(kind: Kind) {
    let mut group = Group::new(kind);
    let leader = group.leader;
    let timeout = group.host(leader).shard.ctx.options.timers.request_timeout.as_millis() as u64;
    group.hosts.values_mut().for_each(|host| host.applier_stalls = true);
    for refused in [false, false, true] {
        let write = group.write(leader, "a");
        group.pass(timeout / 2 + 100);
        assert_eq!(group.answers[write].clone().is_some_and(is_busy), refused);
    }
    group.pass(4 * timeout);
    assert!(group.status(leader).epoch <= 2, "it is not handed round");
    group.hosts.values_mut().for_each(|host| host.applier_stalls = false);
    group.pass(20);
    group.fill(1, 1);
    group.rests_with(3);
}

/// Method: everybody hears everybody, but nothing that would serve a request.
fn requests_end_at_their_deadline(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    group.lose(|sent| !["Heartbeat", "AppendEntriesResponse", "Standing"].contains(&&*sent.name));
    let writes = [group.write(leader, "a"), group.write(follower, "b")];
    let read = group.read(follower, Linearizable);
    group.pass(DEADLINE_MS - 5);
    assert_eq!(group.answers, [None, None, None]);
    group.pass(110);
    assert!(
        writes.iter().all(|write| matches!(group.answers[*write], Some(Response::Unknown { .. })))
    );
    assert_eq!(group.answer(read, 0), Response::Rejected(Rejection::DeadlineExceeded));
    if kind == Kind::Raft {
        assert_eq!(group.sent("ReadIndex").len(), 7, "the waits between them double");
    }
    group.rests_with(if kind == Kind::Raft { 1 } else { 2 });
}

/// Goal: an answer counts although the follower has asked again meanwhile. Method: the two round
/// trips of a read take longer than one heartbeat, then longer than six.
#[test]
fn a_follower_reads_over_slow_links() {
    for delay_ms in [30, 150] {
        let mut group = Group::new(Kind::Raft);
        group.fill(1, 10);
        group.delay_ms = delay_ms;
        let read = group.read(group.follower, Linearizable);
        assert_eq!(group.count(read, 4 * delay_ms + 200), 1);
    }
}

fn only_large_frames_go_by_the_bulk_lane(kind: Kind) {
    let mut group = Group::new(kind);
    for bytes in [10, LARGE, 10] {
        let write = group.write(group.follower, vec![0; bytes]);
        group.count(write, 60);
    }
    assert!(group.sent.iter().all(|sent| (sent.lane == Lane::Bulk) == (sent.bytes >= LARGE)));
    group.sent.clear();
    // But none overtakes a large one.
    for bytes in [LARGE, 10] {
        group.write(group.leader, vec![0; bytes]);
        group.pass(5);
    }
    group.pass(50);
    let carriers = group.sent(if kind == Kind::Raft { "AppendEntries" } else { "PrePrepare" });
    assert_eq!(carriers.len(), 2 * (group.hosts.len() - 1));
    assert!(carriers.iter().all(|sent| sent.lane == Lane::Bulk));
    group.rests_with(5);
}

fn forwarded_writes_are_bounded(kind: Kind) {
    let mut group = Group::with(kind, Limits { group_writes: 2, ..Limits::default() });
    let (leader, follower) = (group.leader, group.follower);
    let writes = [(); 3].map(|()| group.write(follower, "a"));
    assert_eq!(writes.map(|write| is_busy(group.answer(write, 60))), [false, false, true]);
    assert_eq!(group.hosts[&follower].shard.reports().counters().busy, 1);
    let write = group.write(follower, "b");
    group.pass(5);
    assert!(!group.hosts[&follower].shard.is_quiet());
    group.disconnect(follower);
    assert!(matches!(group.answer(write, 5), Response::Unknown { .. }));
    let write = group.write(follower, "c");
    assert_eq!(
        group.answer(write, 5),
        Response::Rejected(Rejection::NotLeader { leader: Some(leader) })
    );
    group.connect(follower);
    group.rests_with(3);
}

fn forwarded_bytes_are_bounded(kind: Kind) {
    let limits = Limits { group_write_bytes: 10, max_entry_bytes: 10, ..Limits::default() };
    let mut group = Group::with(kind, limits);
    for _ in 0..2 {
        let writes = [6, 5, 4].map(|bytes| group.write(group.follower, vec![0; bytes]));
        assert_eq!(writes.map(|write| is_busy(group.answer(write, 60))), [false, true, false]);
    }
    assert_eq!(group.hosts[&group.follower].shard.reports().counters().busy, 2);
    group.rests_with(4);
}

#[test]
fn what_other_groups_have_forwarded_refuses_no_write() {
    let mut group = Group::with(Kind::Raft, Limits { group_writes: 1, ..Limits::default() });
    let other = Forwarded {
        floor: Index(0),
        is_query: false,
        is_credit: false,
        to: group.leader,
        lane: Lane::Control,
        bytes: Limits::default().group_write_bytes,
        reply: ReplyTo::Nobody,
        group: GroupId::new(7).unwrap(),
        deadline: group.now.plus(DEADLINE_MS),
    };
    group.host(group.follower).shard.ctx.requests.forwarded.insert(u64::MAX, other);
    let write = group.write(group.follower, "a");
    assert_eq!(group.count(write, 60), 1);
    assert_eq!(group.sent("Forward")[0].lane, Lane::Control);
    group.rests_with(1);
}

#[test]
fn many_small_forwarded_writes_are_bulk() {
    use Lane::{Bulk, Control};
    let mut group = Group::new(Kind::Raft);
    for _ in 0..2 {
        group.sent.clear();
        let writes = [(); 3].map(|()| group.write(group.follower, vec![0; SMALL_BYTES_MAX / 2]));
        writes.into_iter().for_each(|write| _ = group.count(write, 60));
        let lanes: Vec<_> = group.sent("Forward").iter().map(|sent| sent.lane).collect();
        assert_eq!(lanes, [Control, Control, Bulk]);
    }
    group.rests_with(6);
}

/// Goal: a write that the port would drop is refused, and a group that has its share under way
/// leaves one to the others.
#[test]
fn no_group_fills_the_queue_to_its_leader() {
    let mut group =
        Group::with(Kind::Raft, Limits { peer_queue_bytes: 4 * LARGE, ..Limits::default() });
    let (leader, follower) = (group.leader, group.follower);
    for (room, refused) in [
        (0, [true, true, false]),
        (2 * LARGE, [false, true, false]),
        (3 * LARGE, [false, false, false]),
    ] {
        group.host(follower).shard.set_bulk_room(leader, room);
        let writes = [LARGE, LARGE, 1].map(|bytes| group.write(follower, vec![0; bytes]));
        assert_eq!(writes.map(|write| is_busy(group.answer(write, 100))), refused, "{room}");
    }
    group.rests_with(6);
}

/// Forwards writes with answers of these sizes at once; the lanes of the answers, sorted, and
/// whether all have arrived.
fn echoes(group: &mut Group, sizes: &[usize]) -> (Vec<Lane>, bool) {
    group.sent.clear();
    let echo = |bytes: &usize| [&b"echo"[..], &vec![0; bytes - 4]].concat();
    let writes: Vec<_> = sizes.iter().map(|it| group.write(group.follower, echo(it))).collect();
    let lost = writes.iter().filter(|it| group.answer(**it, 100).answer().is_err()).count();
    let mut lanes: Vec<_> = group.sent("ForwardResponse").iter().map(|sent| sent.lane).collect();
    lanes.sort();
    (lanes, lost == 0)
}

#[test]
fn many_small_answers_to_forwarded_writes_are_bulk() {
    const FITTING: usize = PERIOD_BYTES / SMALL_BYTES_MAX;
    let mut group = Group::new(Kind::Raft);
    for _ in 0..2 {
        let lanes = [[Lane::Control; FITTING].as_slice(), &[Lane::Bulk]].concat();
        assert_eq!(echoes(&mut group, &[SMALL_BYTES_MAX; FITTING + 1]), (lanes, true));
        assert_eq!(echoes(&mut group, &[100]), (vec![Lane::Control], true));
        group.pass(500);
    }
    group.rests_with(2 * (FITTING as u64 + 2));
}

/// Goal: an answer that the port would drop costs its request at once, and a group that has sent
/// much leaves a share of the queue to the others.
#[test]
fn answers_to_forwarded_writes_do_not_fill_the_queue() {
    use Lane::{Bulk, Control};
    let mut group = Group::new(Kind::Raft);
    let (leader, follower) = (group.leader, group.follower);
    let share = Limits::default().group_share_of_peer_queue();
    for (room, lanes, arrived) in [
        (share + 1, [Bulk, Bulk], true),
        (share, [Control, Bulk], false),
        (0, [Control, Control], false),
    ] {
        group.host(leader).shard.set_bulk_room(follower, room);
        assert_eq!(echoes(&mut group, &[PERIOD_BYTES; 2]), (lanes.to_vec(), arrived), "{room}");
        group.pass(500);
    }
    group.host(leader).shard.set_bulk_room(follower, usize::MAX);
    group.level(3_000);
    group.rests_with(6);
}

/// Method: all that is large is lost. The queue to one member has no more than a share left.
#[test]
fn pbft_does_not_fill_a_queue_with_what_it_repeats() {
    for name in ["PrePrepare", "Requests"] {
        let mut group = Group::new(Kind::Pbft);
        let asked = if name == "Requests" { group.follower } else { group.leader };
        let (slow, share) = (group.third, Limits::default().group_share_of_peer_queue());
        group.host(asked).shard.set_bulk_room(slow, share);
        group.lose(|sent| sent.lane == Lane::Bulk);
        group.write(asked, vec![0; LARGE]);
        group.pass(30);
        group.sent.clear();
        group.within(5_000, |group| !group.sent(name).is_empty());
        let got: Vec<_> = group.sent(name).iter().map(|sent| sent.to).collect();
        assert!(got.len() == 2 && !got.contains(&slow), "{name} to {got:?}");
    }
}

fn a_machine_proposes_when_its_time_has_come(kind: Kind) {
    let mut group = Group::new(kind);
    group.write(group.leader, "wind");
    for (wait, count) in [(2_000, 1), (600, 2)] {
        group.pass(wait);
        let read = group.read(group.leader, Stale);
        assert_eq!(group.count(read, 10), count);
    }
    group.rests_with(2);
}

#[test]
fn a_machine_hears_of_a_new_leader() {
    let mut group = Group::new(Kind::Raft);
    let (leader, target) = (group.leader, group.follower);
    group.write(leader, "wind");
    group.pass(1_700);
    let now = group.now;
    group.host(leader).shard.pass_on(now, GROUP, target).unwrap();
    group.pass(1_400);
    let read = group.read(target, Linearizable);
    assert_eq!(group.count(read, 50), 1, "its two seconds have begun anew");
    group.rests_with(2);
}

fn clients_may_not_ask_what_is_for_nodes(kind: Kind) {
    let mut group = Group::new(kind);
    let mut bytes = Vec::new();
    for (id, command) in [(1, b"ring"), (2, b"sing")] {
        let request =
            ClientRequest { timeout_ms: 1_000, operation: body::Operation::Write(command) };
        request.encode(None, GROUP, id, &mut bytes).unwrap();
    }
    let frames = frames(Version::Extended, bytes);
    group.host(group.leader).inbox.push(Input::ClientFrames { conn: ConnId(1), frames });
    group.within(60, |group| group.told.len() == 2);
    let Header::Extended(header) = &group.told[0].header else { panic!("of version 0") };
    let refused = ClientResponse::decode(header, &group.told[0].body).unwrap();
    assert!(matches!(
        (header.index, refused),
        (1, ClientResponse::Rejected(body::Rejection::Malformed(_)))
    ));
    let write = group.write(group.leader, "ring");
    if kind == Kind::Pbft {
        let answer = group.answer(write, 60);
        return assert!(matches!(answer, Response::Rejected(_)), "an expiry takes f + 1 members");
    }
    assert_eq!(group.count(write, 60), 2, "the node itself may");
}

/// Goal: a number hides nothing from the checks of a command, and reaches no member that cannot
/// read it.
#[test]
fn a_numbered_command_is_checked_as_any_other() {
    use roadstead_spec::{
        Index,
        sessions::{Client, Stamp},
    };
    let mut group = Group::with(Kind::Raft, Limits { max_entry_bytes: 1_024, ..Limits::default() });
    let write = |group: &mut Group, bytes| {
        let stamp = Stamp { client: Client::Drawn(1), slot: 0, number: 1, floor: Index(0) };
        let numbered =
            body::Numbered { stamp, signature: None, command: &vec![7; bytes] }.to_bytes();
        let write = group.ask(group.follower, Operation::Numbered(numbered.into()));
        group.answer(write, 80)
    };
    assert_eq!(
        write(&mut group, 1_024).answer().unwrap(),
        write(&mut group, 1_024).answer().unwrap()
    );
    assert_eq!(write(&mut group, 1_025), Response::Rejected(Rejection::TooLarge { limit: 1_024 }));
    group.rests_with(1);
    assert_eq!(write(&mut Group::new(Kind::Legacy), 1), Response::Rejected(Rejection::Unnumbered));
}
