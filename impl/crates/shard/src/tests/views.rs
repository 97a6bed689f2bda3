//! Tests of PBFT's retransmissions and view changes.

use super::group::{GROUP, Group, Kind::Pbft, between};
use crate::{Input, leadership::NotPassedOn, signing::signer::Statement};
use roadstead_base::{
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{
    NodeId, Term,
    pbft::transfer::BURST,
    wire::body::{Consistency, PbftBody},
};

fn view(group: &Group) -> u64 {
    group.status(group.third).epoch
}

#[test]
fn what_is_lost_is_repeated_twice_per_timeout() {
    for lost in ["PrePrepare", "Prepare", "Commit"] {
        let mut group = Group::new(Pbft);
        let (primary, backup) = (group.leader, group.follower);
        group.fill(1, 10);
        group.pass(20);
        group.sent.clear();
        group.lose(move |sent| sent.name == lost);
        let write = group.write(primary, "a");
        group.pass(1_300);
        let said = |name| {
            group.sent(name).iter().filter(|it| (it.from, it.to) == (primary, backup)).count()
        };
        assert_eq!((said("PrePrepare"), said(lost)), (3, 3), "{lost}");
        assert!(lost == "Commit" || said("Commit") == 0, "what is committed is not said again");
        group.lose(|_| false);
        assert_eq!((group.count(write, 400), view(&group)), (2, 1));
        group.rests_with(2);
    }
}

/// Goal: the first write after a quiet time gets the whole view-change timeout, like any other.
#[test]
fn a_group_that_was_idle_does_not_complain_about_its_next_write() {
    let mut group = Group::new(Pbft);
    // So that writes begin at every distance from a tick.
    for _ in 0..20 {
        group.pass(3_005);
        group.write(group.leader, "a");
    }
    assert_eq!((group.sent("Complaint").len(), view(&group)), (0, 1));
    group.rests_with(20);
}

/// The two that hear each other stand for a correct member and a faulty one that echoes it.
#[test]
fn members_without_a_quorum_do_not_run_ahead_of_the_others() {
    let mut group = Group::new(Pbft);
    let pair = [group.follower, group.third];
    group.lose(move |sent| pair.contains(&sent.from) != pair.contains(&sent.to));
    group.pass(60_000);
    assert_eq!(view(&group), 2);
    group.lose(|_| false);
    group.pass(1_000);
    let write = group.write(group.third, "a");
    assert_eq!((group.count(write, 200), view(&group)), (1, 2));
}

#[test]
fn slow_state_machines_change_no_view() {
    let mut group = Group::new(Pbft);
    for node in group.nodes() {
        group.host(node).applier_stalls = true;
        group.write(node, "a");
    }
    group.pass(20_000);
    assert_eq!((group.sent("Complaint").len(), view(&group)), (0, 1));
    group.hosts.values_mut().for_each(|host| host.applier_stalls = false);
    group.rests_with(4);
}

#[test]
fn a_member_that_misses_one_kind_of_message_keeps_up() {
    for (lost, within_ms) in [("PrePrepare", 30), ("Prepare", 30), ("Commit", 400)] {
        let mut group = Group::new(Pbft);
        let deaf = group.third;
        group.lose(move |sent| sent.name == lost && sent.to == deaf);
        for bytes in [10, 600_000, 600_000, 1_200_000] {
            group.fill(1, bytes);
        }
        group.level(within_ms * 4);
        assert_eq!(view(&group), 1);
        group.rests_with(4);
    }
}

/// Goal: a view begins with a lock whose entries one of its quorum lacks, and no answer holds.
#[test]
fn megabytes_that_are_only_prepared_are_fetched_for_the_next_view() {
    let mut group = Group::new(Pbft);
    let deaf = group.third;
    group.lose(move |sent| sent.name == "Commit" || (sent.to == deaf && sent.bytes > 1_000));
    let write = group.write(group.follower, vec![7; 1_500_000]);
    group.pass(100);
    group.disconnect(group.leader);
    group.within(1_200, |group| view(group) == 2);
    group.lose(|_| false);
    assert_eq!((group.count(write, 700), view(&group)), (1, 2));
    group.rests_with(1);
}

#[test]
fn a_member_that_does_not_answer_is_followed_by_the_next() {
    let mut group = Group::new(Pbft);
    let deaf = group.third;
    group.lose(move |sent| sent.to == deaf && ["PrePrepare", "Entries"].contains(&&*sent.name));
    group.fill(1, 10);
    group.pass(2_000);
    let asked = group.sent("Fetch");
    let [first, second, third] = asked[..] else { panic!("{asked:?}") };
    assert!(first.to != second.to && second.to != third.to && third.to != first.to);
    between(500, second.at - first.at, 600);
    between(1_000, third.at - second.at, 1_100);
    group.level(7_000);
    assert_eq!(group.hosts[&deaf].asked("Install"), 1, "in the end it takes a state");
    group.rests_with(1);
}

#[test]
fn a_silent_primary_is_replaced_after_one_timeout() {
    let mut group = Group::new(Pbft);
    let (old, third) = (group.leader, group.third);
    group.fill(1, 10);
    group.disconnect(old);
    let write = group.write(third, "a");
    between(900, group.within(1_200, |group| group.leads().is_some()), 1_200);
    assert_eq!((group.count(write, 60), view(&group)), (2, 2));
    assert_eq!(group.hosts[&third].shard.reports().counters().elections, 1);
    assert_eq!(["ViewChange", "NewView"].map(|name| group.sent(name).len()), [6, 2]);
    group.pass(1_000);
    group.connect(old);
    group.within(300, |group| group.status(old).leader == Some(2));
    group.rests_with(2);
}

#[test]
fn a_primary_that_serves_nobody_is_replaced() {
    let mut group = Group::new(Pbft);
    let primary = group.leader;
    group.lose(move |sent| sent.name == "Requests" && sent.to == primary);
    let write = group.write(group.third, "a");
    // Its own view-change timer, and then that of those whom it has told.
    between(4_000, group.within(4_400, |group| view(group) == 2), 4_400);
    assert_eq!(group.count(write, 100), 1);
    group.rests_with(1);
}

#[test]
fn others_pass_on_what_the_primary_does_not_hear_from_one() {
    let mut group = Group::new(Pbft);
    let way = (group.third, group.leader);
    group.lose(move |sent| sent.name == "Requests" && (sent.from, sent.to) == way);
    let write = group.write(group.third, "a");
    assert_eq!(group.count(write, 2_200), 1);
    group.pass(5_000);
    assert_eq!((view(&group), group.sent("PrePrepare").len()), (1, 3), "it is proposed once");
    group.rests_with(1);
}

#[test]
fn the_view_change_timeout_doubles_with_each_view_that_does_not_begin() {
    let mut group = Group::new(Pbft);
    let (old, last) = (group.leader, NodeId(4));
    group.lose(move |sent| sent.name == "NewView" || sent.from == old);
    let mut took = |view| group.within(5_000, |group| group.status(last).epoch == view);
    let [_, second, third] = [2, 3, 4].map(&mut took);
    between(2_000, second, 2_200);
    between(4_000, third, 4_200);
    group.rests_with(0);
}

#[test]
fn what_was_prepared_survives_the_view_and_what_was_not_is_proposed_again() {
    for lost in ["Commit", "Prepare"] {
        let mut group = Group::new(Pbft);
        group.lose(move |sent| sent.name == lost);
        let write = group.write(group.third, "a");
        group.within(2_300, |group| view(group) == 2);
        group.lose(|_| false);
        assert_eq!(group.count(write, 100), 1, "{lost}");
        group.rests_with(1);
    }
}

#[test]
fn a_member_that_hears_no_quorum_says_so() {
    let mut group = Group::new(Pbft);
    let lone = group.third;
    group.lose(move |sent| sent.to == lone && sent.from == NodeId(4));
    group.pass(3_000);
    assert_eq!(group.status(lone).unavailable, None);
    group.lose(move |sent| sent.to == lone && sent.from != NodeId(1));
    between(1_900, group.within(2_200, |group| group.status(lone).leader.is_none()), 2_200);
    assert!(group.status(lone).unavailable.unwrap().contains("fewer are responding"));
    for request in [group.write(lone, "a"), group.read(lone, Consistency::Linearizable)] {
        assert_eq!(
            group.answer(request, 5),
            Response::Rejected(Rejection::NotLeader { leader: None })
        );
    }
    let stale = group.read(lone, Consistency::Stale);
    assert_eq!(group.count(stale, 10), 0);
    group.rests_with(0);
}

/// Method: two members hear no primary for a while, and only one of them hears the other's
/// complaint.
#[test]
fn a_member_that_left_a_view_alone_is_followed() {
    let mut group = Group::new(Pbft);
    let (primary, lone, served) = (group.leader, group.third, NodeId(4));
    group.lose(move |sent| {
        (sent.from == primary && sent.to != served) || (sent.name == "Complaint" && sent.to != lone)
    });
    group.within(1_200, |group| view(group) == 2);
    group.lose(|_| false);
    group.within(300, |group| group.status(lone).leader == Some(2));
    group.rests_with(0);
}

#[test]
fn a_lost_view_change_is_said_again_also_after_a_restart() {
    for restarts in [false, true] {
        let mut group = Group::new(Pbft);
        group.lose(|sent| sent.name == "ViewChange");
        group.disconnect(group.leader);
        group.within(1_200, |group| view(group) == 2);
        group.pass(100);
        if restarts {
            group.restart(group.third);
        }
        group.lose(|_| false);
        group.within(700, |group| group.leads() == Some(group.follower));
    }
}

#[test]
fn a_member_leads_again_when_all_others_have() {
    let mut group = Group::new(Pbft);
    for old in (1..=4).map(NodeId) {
        group.disconnect(old);
        let write = group.write(NodeId(old.0 % 4 + 1), "a");
        group.count(write, 1_300);
        group.connect(old);
        group.level(1_000);
        group.pass(300);
    }
    assert_eq!((view(&group), group.leads()), (5, Some(group.leader)));
}

#[test]
fn votes_that_come_before_their_batch_count() {
    let mut group = Group::new(Pbft);
    let late = group.third;
    group.lose(move |sent| sent.name == "Commit" || (sent.name == "PrePrepare" && sent.to == late));
    group.write(group.leader, "a");
    group.within(80, |group| group.sent("Commit").iter().any(|sent| sent.from == late));
}

#[test]
fn a_member_enters_a_view_that_began_before_the_state_that_it_gets() {
    let limits = Limits { snapshot_entries: 20, snapshot_keep_entries: 0, ..Limits::default() };
    let mut group = Group::with(Pbft, limits);
    let away = group.leader;
    group.disconnect(away);
    group.within(1_200, |group| group.leads().is_some());
    group.leader = group.follower;
    group.fill(10, 10);
    group.within(5_000, |group| group.status(group.third).first > 10);
    group.lose(|sent| sent.name == "NewView");
    group.connect(away);
    group.level(6_000);
    group.lose(|_| false);
    group.within(300, |group| group.status(away).leader == Some(2));
    group.fill(1, 10);
    group.rests_with(11);
}

#[test]
fn a_request_from_before_the_connection_to_the_primary_changes_no_view() {
    let mut group = Group::new(Pbft);
    group.disconnect(group.follower);
    let write = group.write(group.follower, "a");
    group.pass(200);
    group.connect(group.follower);
    assert_eq!((group.count(write, 100), group.sent("Complaint").len()), (1, 0));
    group.rests_with(1);
}

fn transfer(group: &mut Group, to: u32) -> Result<(), NotPassedOn> {
    let (now, primary) = (group.now, group.leads().unwrap());
    group.host(primary).shard.pass_on(now, GROUP, NodeId(to))?;
    // The harness runs a turn only for an input.
    group.host(primary).inbox.push(Input::Done(Vec::new()));
    group.within(90, |it| it.nodes().iter().all(|node| it.status(*node).leader == Some(to)));
    Ok(())
}

#[test]
fn a_sleeping_group_moves_to_any_member_within_the_rate_limit() {
    let mut group = Group::new(Pbft);
    group.pass(3_000);
    assert!(group.host(group.leader).shard.ctx.sleepers.awake.is_empty());
    for to in [4, 2, 3, 2, 1] {
        assert_eq!(transfer(&mut group, to), Ok(()));
    }
    assert_eq!(transfer(&mut group, 3), Err(NotPassedOn::TooEarly));
    group.pass(60_000);
    assert_eq!(transfer(&mut group, 3), Ok(()));
    assert_eq!(transfer(&mut group, 1), Err(NotPassedOn::TooEarly));
    group.fill(1, 10);
}

#[test]
fn a_transfer_skips_a_member_that_is_down() {
    let mut group = Group::new(Pbft);
    group.pass(3_000);
    group.disconnect(NodeId(2));
    group.pass(5);
    assert_eq!(transfer(&mut group, 9), Err(NotPassedOn::NoMember(NodeId(9))));
    assert_eq!(transfer(&mut group, 2), Err(NotPassedOn::Away(NodeId(2))));
    assert_eq!(transfer(&mut group, 4), Ok(()));
}

#[test]
fn backups_follow_only_valid_transfers_within_the_rate_limit() {
    let mut group = Group::new(Pbft);
    let mut is_followed = |by: u32, turns: u64| {
        let (by, from) = (NodeId(by), Term(view(&group)));
        let target = Term(from.0 + turns);
        let signature = group.hosts[&by].seal.sign(&Statement::transfer(from, target));
        group.say(by, &[NodeId(2)], &PbftBody::Transfer { view: from, target, signature });
        group.pass(100);
        view(&group) != from.0
    };
    assert!(!is_followed(3, 2), "it is not the primary");
    assert!(!is_followed(1, 4), "it would succeed itself");
    let followed = [1, 3].repeat(4).into_iter().take_while(|by| is_followed(*by, 2)).count();
    assert_eq!(followed as u64, BURST);
}
