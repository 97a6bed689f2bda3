//! Tests of PBFT members whose signatures are checked by other threads.

use super::group::{Group, Kind::Pbft, between};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{Message, Position},
    wire::body::{PbftBody, Signed},
};

const PRIMARY: NodeId = NodeId(1);
const BACKUP: NodeId = NodeId(2);

fn lending(checks_ms: u64) -> Group {
    let mut group = Group::new(Pbft);
    for host in group.hosts.values_mut() {
        host.shard.lend_checks();
        host.checks_ms = checks_ms;
    }
    group
}

#[test]
fn a_group_commits_and_changes_its_view() {
    let mut group = lending(10);
    group.fill(5, 10);
    group.disconnect(PRIMARY);
    let write = group.write(BACKUP, "a");
    assert_eq!(group.count(write, 4_000), 6);
    assert_eq!(group.leads(), Some(BACKUP));
    group.rests_with(6);
}

#[test]
fn a_proposal_may_follow_one_that_is_being_checked() {
    let mut group = lending(u64::MAX);
    group.disconnect(PRIMARY);
    let first = group.propose(&[BACKUP], Position::default(), "a");
    let second = group.propose(&[BACKUP], first, "b");
    group.host(BACKUP).checks_ms = 1;
    group.within(100, |group| group.status(BACKUP).last == second.index.0);
}

/// Method: no check comes back, until the member has had to check some itself.
#[test]
fn forged_messages_count_for_nothing_and_take_bounded_memory() {
    const FORGED: usize = 50;
    let mut group = lending(u64::MAX);
    let at = Position { index: Index(1), ..Position::default() };
    let other = group.signed(PRIMARY, Message::Commit { view: Term(1), at });
    let signed = Signed { message: Message::Prepare { view: Term(1), at }, ..other };
    let forged = PbftBody::Signed { signed, entries: &vec![0; 100_000] };
    (0..FORGED).for_each(|_| group.say(PRIMARY, &[BACKUP], &forged));
    group.pass(20);
    let host = group.host(BACKUP);
    between(41, host.checks.len(), 42);
    assert_eq!(host.shard.reports().counters().malformed as usize, FORGED - host.checks.len());

    host.checks_ms = 1;
    group.pass(20);
    assert_eq!(group.host(BACKUP).shard.reports().counters().malformed as usize, FORGED);
    group.host(BACKUP).checks_ms = u64::MAX;
    group.say(PRIMARY, &[BACKUP], &forged);
    group.pass(20);
    assert_eq!(group.host(BACKUP).checks.len(), 1, "the room is free again");
}

#[test]
fn a_member_that_was_opened_again_ignores_earlier_checks() {
    let mut group = lending(u64::MAX);
    group.disconnect(PRIMARY);
    group.propose(&[BACKUP], Position::default(), "a");
    group.pass(20);
    assert_eq!(group.host(BACKUP).checks.len(), 1);
    group.restart(BACKUP);
    group.pass(20);
    group.host(BACKUP).checks_ms = 1;
    group.pass(20);
    assert_eq!(group.status(BACKUP).last, 0);
}
