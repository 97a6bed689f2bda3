//! Tests of groups that fail or are removed, of nodes that shut down, and of the status meanwhile.

use super::{
    frames,
    group::{GROUP, Group, Kind, between, on},
    host::Host,
    opening,
};
use crate::{Input, Lifecycle, Millis};
use roadstead_api::types::{Flow, GroupState, Role};
use roadstead_applier::{Done, GroupKey, Outcome};
use roadstead_base::{
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index, NodeId, Term,
    raft::Goal,
    wire::{
        Version,
        body::{
            Consistency::{Linearizable, Stale},
            Forward, Route,
        },
    },
};
use roadstead_store::entry::{Entry, EntryKind};
use std::time::Duration;

on! {
    a_removed_group_answers_everybody_and_leaves_nothing: Raft Pbft;
    a_machine_that_panics_stops_its_group: Raft Pbft;
    status_names_who_is_missing: Raft Legacy Pbft;
    a_node_that_ends_waits_for_what_has_begun: Raft Pbft;
    a_member_that_forgot_takes_no_part: Raft Pbft;
}

/// Groups of a node: all, leading, leaderless, failed.
fn counts(group: &Group, node: NodeId) -> [u64; 4] {
    let counts = group.hosts[&node].shard.reports().counts();
    [counts.total, counts.leading, counts.leaderless, counts.failed]
}

fn holds_no_bytes(group: &Group, node: NodeId) -> bool {
    let ctx = &group.hosts[&node].shard.ctx;
    (ctx.quotas.tail_bytes, ctx.quotas.applying_bytes) == (0, 0)
}

fn a_removed_group_answers_everybody_and_leaves_nothing(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower) = (group.leader, group.follower);
    assert_eq!([leader, follower].map(|node| counts(&group, node)), [[1, 1, 0, 0], [1, 0, 0, 0]]);
    group.host(leader).applier_stalls = true;
    let write = group.write(leader, "a");
    group.pass(100);
    let read = group.read(leader, Linearizable);
    group.pass(5);
    let (now, shard) = (group.now, &mut group.host(leader).shard);
    assert_eq!(
        (shard.reports().groups().collect(), shard.reports().statuses().len()),
        (vec![GROUP], 1)
    );
    let (key, _) = shard.reports().log_extent(GROUP).unwrap();
    shard.remove(now, GROUP);
    shard.destroy(key);
    assert_eq!(shard.take_snapshot(GROUP), Err(Rejection::NoSuchGroup));
    let late = group.write(leader, "b");
    assert!(matches!(group.answer(write, 5), Response::Unknown { .. }));
    for request in [read, late] {
        assert_eq!(group.answer(request, 5), Response::Rejected(Rejection::NoSuchGroup));
    }
    assert!(holds_no_bytes(&group, leader));
    assert_eq!(counts(&group, leader), [1, 0, 1, 0]);
    group.host(leader).applier_stalls = false;
    group.disconnect(group.third);
    group.pass(3_000);
    assert_eq!(
        group.hosts[&leader].lifecycle,
        [Lifecycle::Opened(GROUP), Lifecycle::Destroyed(key)]
    );
    assert_eq!(counts(&group, leader), [0; 4]);
    let why = group.status(follower).unavailable.unwrap();
    assert!(why.split_once("not reachable").unwrap().1.contains(&leader.to_string()), "{why}");
}

fn a_machine_that_panics_stops_its_group(kind: Kind) {
    let mut group = Group::new(kind);
    let leader = group.leader;
    let write = group.write(leader, "panic");
    assert!(matches!(group.answer(write, 60), Response::Unknown { .. }));
    let GroupState::Failed { reason } = group.status(leader).state else { panic!("it goes on") };
    assert!(reason.contains("as it was told"), "{reason}");
    let read = group.read(leader, Stale);
    assert_eq!(group.answer(read, 5), Response::Rejected(Rejection::GroupFailed(reason.clone())));
    assert_eq!(group.host(leader).shard.take_snapshot(GROUP), Err(Rejection::GroupFailed(reason)));
    assert_eq!(counts(&group, leader), [1, 0, 0, 1]);
    assert!(holds_no_bytes(&group, leader));
}

fn status_names_who_is_missing(kind: Kind) {
    let mut group = Group::new(kind);
    let (leader, follower, third) = (group.leader, group.follower, group.third);
    group.disconnect(third);
    group.fill(3, 10);
    let status = group.status(leader);
    assert_eq!((status.state, status.unavailable), (GroupState::Running, None));
    assert_eq!(group.status(follower).role, Role::Follower);
    if kind != Kind::Pbft {
        let members: Vec<_> = status.progress.iter().map(|it| (it.behind, it.flow)).collect();
        assert_eq!(members, [(0, Flow::Replicate), (3, Flow::Probe)]);
    }
    group.disconnect(follower);
    group.pass(5_000);
    let (members, why) = (group.hosts.len(), group.status(leader).unavailable.unwrap());
    let needed = format!("{} of {members} members are needed", members - 1);
    assert_eq!(why, format!("no leader: {needed}; not reachable: {follower}, {third}"));
    assert_eq!(counts(&group, follower), [1, 0, 1, 0]);
    between(4.5, group.status(follower).idle_seconds, 5.5);
    group.connect(follower);
    group.pass(5);
    assert!(!group.status(leader).unavailable.unwrap_or_default().contains("not reachable"));
    group.connect(third);
    group.rests_with(3);
}

#[test]
fn the_legacy_header_is_named_where_it_keeps_a_group_from_its_quorum() {
    let mut group = Group::new(Kind::Legacy);
    let (node, now, other) = (group.leader, group.now, GroupId::new(2).unwrap());
    group.host(node).shard.open(now, opening(2)).unwrap();
    group.pass(200);
    let why = |group: &Group| {
        group.hosts[&node].shard.reports().status(other).unwrap().unavailable.unwrap()
    };
    assert!(why(&group).starts_with("PeerIsLegacy: nodes "));
    let upgraded = group.third;
    group.host(node).inbox.push(Input::PeerUp(upgraded));
    group.pass(5);
    assert_eq!(why(&group), "no leader: an election is in progress, or the leader is unreachable");
}

fn a_node_that_ends_waits_for_what_has_begun(kind: Kind) {
    let mut group = Group::new(kind);
    let node = group.third;
    let has_ended = |group: &Group| group.hosts[&node].shard.has_ended();
    group.hosts.values_mut().for_each(|host| host.applier_stalls = true);
    let write = group.write(node, "a");
    group.pass(5);
    let now = group.now;
    group.host(node).shard.end(now, Duration::from_secs(3));
    between(90, group.within(120, |group| group.hosts[&node].shard.shutdown.refuses()), 120);
    group.pass(300);
    assert!(!has_ended(&group));
    group.hosts.values_mut().for_each(|host| host.applier_stalls = false);
    let late = group.read(node, Stale);
    assert_eq!(group.answer(late, 5), Response::Rejected(Rejection::ShuttingDown));
    between(90, group.within(120, has_ended), 120);
    assert_eq!(group.count(write, 0), 1);
}

fn a_member_that_forgot_takes_no_part(kind: Kind) {
    let mut group = Group::new(kind);
    let (node, away, now) = (group.third, group.follower, group.now);
    group.disconnect(away);
    group.host(node).shard.fence(now, |_| true);
    group.pass(300);
    let status = group.status(node);
    assert_eq!(status.state, GroupState::Recovering);
    let early = group.read(node, Stale);
    assert!(matches!(group.answer(early, 5), Response::Rejected(Rejection::Busy(_))));
    let why = status.unavailable.unwrap();
    if kind == Kind::Pbft {
        return assert!(why.contains("has no vote until the other members approve its key"));
    }
    assert!(why.contains("an older copy") && why.contains(&format!("start node {away};")));
    group.connect(away);
    group.rests_with(0);
}

#[test]
fn frames_that_belong_to_no_group_are_counted_and_change_nothing() {
    let mut group = Group::new(Kind::Raft);
    let (from, to, mut bytes) = (group.follower, group.leader, Vec::new());
    for (id, incarnation) in [(9, 1), (0, 2), (0, 1), (0, 1)] {
        let route = Route {
            from,
            to,
            group: GroupId::new(id).unwrap(),
            incarnation: Incarnation(incarnation),
        };
        let forward = Forward {
            origin_boot: 1,
            request: 1,
            timeout_ms: 1_000,
            command: b"a",
            numbered: false,
        };
        forward.encode(&route, &mut bytes).unwrap();
    }
    let mut frames = frames(Version::Extended, bytes);
    // Without an incarnation, and with nothing else.
    frames[2].body.clear();
    frames[3].body.truncate(8);
    group.host(to).inbox.push(Input::PeerFrames { peer: from, frames });
    group.pass(20);
    let counters = group.hosts[&to].shard.reports().counters();
    assert_eq!([counters.no_such_group, counters.wrong_incarnation, counters.malformed], [1, 1, 2]);
    assert_eq!(group.sent("NoSuchGroup").len(), 2);
    group.rests_with(0);
}

/// Goal: a group that fails to start keeps no share of the log cache. Method: its log has one
/// entry, and its state machine claims to have applied two.
#[test]
fn a_pbft_group_that_fails_to_start_holds_no_bytes() {
    let members = [1, 2, 3, 4].map(NodeId);
    let mut host = Host::new(Kind::Pbft, members[0], &members, Limits::default());
    let entry = Entry { term: Term(1), kind: EntryKind::Command, payload: "a".into() };
    host.log.insert(Index(1), entry);
    host.applier_stalls = true;
    host.restart(Millis(0));
    let record = opening(1).record;
    let key = GroupKey { local: record.local, incarnation: record.incarnation };
    let applied = EntryId { term: Term(1), index: Index(2) };
    host.inbox.push(Input::Done(vec![Done::Group(key, Outcome::Opened { applied })]));
    host.turn(Millis(0));
    let why = "the group's log ends before the last entry that its state machine applied";
    assert_eq!(host.lifecycle, [Lifecycle::Failed(GROUP, why.to_owned())]);
    assert_eq!(host.shard.ctx.quotas.tail_bytes, 0);
}

#[test]
fn lost_addresses_are_sent_again() {
    let mut group = Group::new(Kind::Raft);
    let (knows, learns) = (group.leader, group.follower);
    let address = roadstead_spec::wire::body::Address { version: 1, host_port: None };
    group.lose(|_| true);
    group.host(knows).shard.share_addresses(vec![(NodeId(9), address)]);
    group.pass(200);
    group.lose(|_| false);
    let has_them = |group: &Group| {
        group.hosts[&learns].lifecycle.iter().any(|it| matches!(it, Lifecycle::Addresses(_)))
    };
    assert!(!has_them(&group));
    group.within(5_100, has_them);
}

#[test]
fn a_malformed_legacy_response_is_counted_and_closes_its_connection() {
    let mut group = Group::new(Kind::Legacy);
    let is_response = |it: &Input| matches!(it, Input::LegacyAnswers { .. });
    group.within(200, |it| it.hosts[&it.leader].inbox.iter().any(is_response));
    let (now, host) = (group.now, group.host(group.leader));
    if let Some(Input::LegacyAnswers { frames, .. }) =
        host.inbox.iter_mut().find(|it| is_response(it))
        && let roadstead_spec::wire::Header::LegacyResponse(header) = &mut frames[0].header
    {
        header.term = u64::MAX;
    }
    assert_eq!((host.turn(now).closes.len(), host.shard.reports().counters().malformed), (1, 1));
}

#[test]
fn a_node_whose_addition_is_truncated_deletes_its_replica() {
    let (mut group, newcomer) = (Group::new(Kind::Raft), NodeId(4));
    let (leader, voters) = (group.leader, group.nodes());
    group.add(newcomer, Default::default());
    group.host(leader).shard.set_address(newcomer, Some("newcomer:1".to_owned()));
    group.lose(move |sent| sent.from == leader && sent.to != newcomer);
    let (now, goal) = (group.now, Goal { voters: voters.into(), learners: vec![newcomer].into() });
    group.host(leader).shard.change(now, GROUP, Index(0), goal).unwrap();
    group.within(1_000, |it| it.hosts[&newcomer].log.len() == it.hosts[&leader].log.len());
    group.disconnect(leader);
    group.within(120_000, |it| {
        it.hosts[&newcomer].lifecycle.iter().any(|it| matches!(it, Lifecycle::Left(..)))
    });
}

#[test]
fn a_member_that_knows_of_no_change_does_not_remove_a_voter() {
    let (mut group, newcomer) = (Group::new(Kind::Raft), NodeId(4));
    let (leader, follower, behind) = (group.leader, group.follower, group.third);
    group.add(newcomer, Default::default());
    group.disconnect(behind);
    group.host(leader).shard.set_address(newcomer, Some("newcomer:1".to_owned()));
    let voters = vec![leader, follower, behind, newcomer];
    let (now, goal) = (group.now, Goal { voters: voters.into(), learners: Default::default() });
    group.host(leader).shard.change(now, GROUP, Index(0), goal).unwrap();
    group.within(5_000, |it| it.status(leader).members.len() == 4);
    [leader, follower].into_iter().for_each(|node| group.disconnect(node));
    group.connect(behind);
    group.host(newcomer).replace_disk();
    group.restart(newcomer);
    group.pass(5_000);
    assert!(group.sent("Recovery").iter().any(|it| it.to == behind));
    assert!(!group.hosts[&newcomer].lifecycle.iter().any(|it| matches!(it, Lifecycle::Removed(_))));
}

#[test]
fn a_former_member_is_added_again_by_a_leader_that_its_log_does_not_name() {
    let mut group = Group::new(Kind::Raft);
    let (first, former, next) = (group.leader, group.follower, group.third);
    let change = |group: &mut Group, by: NodeId, voters: Vec<NodeId>, learners: Vec<NodeId>| {
        group.pass(5);
        for node in voters.iter().chain(&learners) {
            group.host(by).shard.set_address(*node, Some(format!("node-{node}:1")));
        }
        let on = Index(group.status(by).configuration.unwrap().index);
        let (now, goal) = (group.now, Goal { voters: voters.into(), learners: learners.into() });
        group.host(by).shard.change(now, GROUP, on, goal).unwrap();
        group.pass(2_000);
    };
    change(&mut group, first, vec![first], vec![former]);
    change(&mut group, first, vec![first], vec![]);
    // It has caught up to its removal, and learns that this is committed, but gets nothing further.
    let log = group.host(first).copy_disk();
    group.host(former).restore_disk(log);
    group.restart(former);
    group.host(former).shard.ctx.net.may_lie.insert(next);
    group.lose(move |sent| sent.to == former && sent.name != "Heartbeat");
    change(&mut group, first, vec![first], vec![former]);
    group.disconnect(former);
    group.lose(|_| false);
    change(&mut group, first, vec![next], vec![former]);
    group.disconnect(first);
    group.connect(former);
    group.within(10_000, |it| it.hosts[&former].log.len() == it.hosts[&next].log.len());
}
