//! Raft members that lost their disks recover beside a quorum, whatever the others do.

use super::{
    group::{GROUP, Group, Kind},
    host::Host,
};
use crate::{Lifecycle, Millis};
use roadstead_api::types::GroupState;
use roadstead_base::settings::Limits;
use roadstead_spec::{
    Index, NodeId,
    raft::{Goal, HardState},
};
use roadstead_store::entry::Entry;
use std::collections::BTreeMap;

/// A group with three writes. Returns the followers that have new disks; `dead` others are down.
fn with_losses(members: u32, replaced: usize, dead: usize) -> (Group, Vec<NodeId>) {
    let mut group = Group::of(Kind::Raft, members, Limits::default());
    group.fill(3, 10);
    group.pass(3_000);
    let mut followers = group.nodes();
    followers.retain(|node| *node != group.leader);
    followers.truncate(replaced + dead);
    followers.iter().for_each(|node| group.disconnect(*node));
    followers.truncate(replaced);
    for node in &followers {
        group.host(*node).replace_disk();
        group.restart(*node);
    }
    (group, followers)
}

fn have_recovered(group: &Group, nodes: &[NodeId]) -> bool {
    nodes
        .iter()
        .map(|it| group.status(*it))
        .all(|it| it.state == GroupState::Running && it.applied > 3)
}

#[test]
fn replaced_disks_wait_neither_for_each_other_nor_for_dead_members() {
    for (members, replaced, dead) in [(5, 2, 0), (5, 1, 1), (7, 3, 0), (7, 2, 1), (7, 1, 2)] {
        let (mut group, replaced) = with_losses(members, replaced, dead);
        group.within(6_000, |it| have_recovered(it, &replaced));
        // Every quorum needs one of them from now on.
        let intact = group.nodes().into_iter().find(|it| !replaced.contains(it)).unwrap();
        group.disconnect(intact);
        group.pass(5_000);
        let write = group.write(replaced[0], "a");
        assert_eq!(group.count(write, 200), 4);
    }
}

#[test]
fn a_recovery_costs_a_transfer_and_no_election_timeout() {
    for (members, dead) in [(3, 0), (5, 1)] {
        let (mut group, replaced) = with_losses(members, 1, dead);
        group.within(3_000, |it| have_recovered(it, &replaced));
        assert!(group.sent("PreVote").is_empty());
    }
}

#[test]
fn a_leader_that_cannot_transfer_steps_down_for_a_recovery() {
    let (mut group, replaced) = with_losses(5, 1, 1);
    group.lose(|sent| sent.name == "TimeoutNow");
    group.within(12_000, |it| have_recovered(it, &replaced));
}

#[test]
fn nobody_recovers_without_an_intact_quorum() {
    for (members, replaced, dead) in [(3, 1, 1), (3, 2, 0), (5, 2, 1), (5, 3, 0)] {
        let (mut group, replaced) = with_losses(members, replaced, dead);
        group.pass(15_000);
        assert!(replaced.iter().all(|it| group.status(*it).state == GroupState::Recovering));
    }
}

#[test]
fn a_member_answers_the_recovery_of_a_voter_that_it_does_not_trust() {
    let mut group = Group::new(Kind::Raft);
    let (leader, voter, learner) = (group.leader, group.follower, group.third);
    let set_voters = |group: &mut Group, voters: Vec<NodeId>| {
        let on = Index(group.status(leader).configuration.unwrap().index);
        let (now, goal) =
            (group.now, Goal { voters: voters.into(), learners: vec![learner].into() });
        group.host(leader).shard.change(now, GROUP, on, goal).unwrap();
        group.pass(1_000);
    };
    set_voters(&mut group, vec![leader]);
    group.host(leader).shard.set_address(voter, Some("voter:1".to_owned()));
    // The learner misses that the voter is added again.
    group.disconnect(learner);
    set_voters(&mut group, vec![leader, voter]);
    assert_eq!(group.status(leader).members.len(), 2);
    group.disconnect(voter);
    group.within(10_000, |it| it.leads().is_none());
    group.host(learner).shard.ctx.net.may_lie.insert(voter);
    group.connect(learner);
    group.host(voter).replace_disk();
    group.restart(voter);
    // Meanwhile the voter believes the learner that it was removed, and so has no status.
    group.within(10_000, |it| it.status(leader).leader.is_some());
    let write = group.write(leader, "a");
    assert_eq!(group.count(write, 1_000), 1);
}

fn change(group: &mut Group, learners: Vec<NodeId>) {
    let (now, voter) = (group.now, group.leader);
    let on = Index(group.status(voter).configuration.unwrap().index);
    let goal = Goal { voters: vec![voter].into(), learners: learners.into() };
    group.host(voter).shard.change(now, GROUP, on, goal).unwrap();
    group.pass(1_000);
}

/// The leader acknowledges a write as the only voter, and is fenced on a copy that lacks it.
#[track_caller]
fn waits_for_an_operator(group: &mut Group, (hard, log): (HardState, BTreeMap<Index, Entry>)) {
    let voter = group.leader;
    group.fill(1, 10);
    group.host(voter).restore_disk((hard.forgotten(), log));
    group.restart(voter);
    if !group.nodes().contains(&group.third) {
        group.connect(group.third);
    }
    group.pass(10_000);
    let status = group.status(voter);
    assert_eq!((status.state, status.leader), (GroupState::Recovering, None));
    assert!(status.unavailable.unwrap().contains("only voter"));
}

#[test]
fn a_sole_voter_that_lost_data_does_not_resume_on_the_response_of_a_stale_member() {
    let mut group = Group::new(Kind::Raft);
    let (voter, stale) = (group.leader, group.third);
    group.pass(5);
    group.disconnect(stale);
    change(&mut group, Vec::new());
    group.host(voter).shard.set_address(stale, Some("stale:1".to_owned()));
    change(&mut group, vec![stale]);
    let copy = group.host(voter).copy_disk();
    waits_for_an_operator(&mut group, copy);
    assert!(group.sent("RecoveryResponse").iter().any(|it| it.from == stale));
}

#[test]
fn former_voters_do_not_vouch_for_a_member_that_has_become_the_only_voter() {
    let mut group = Group::new(Kind::Raft);
    let (copy, former) = (group.host(group.leader).copy_disk(), vec![group.follower, group.third]);
    change(&mut group, former);
    waits_for_an_operator(&mut group, copy);
    assert!(!group.sent("Recovery").is_empty());
}

#[test]
fn a_restored_follower_does_not_take_the_response_to_its_former_process() {
    ignores_the_response_to_its_former_process(|host, now| {
        host.restart_as(now, host.shard.ctx.options.boot, u64::MAX);
    });
}

/// Both processes count their requests from the same number, so only the boot count differs.
#[test]
fn a_restarted_follower_does_not_take_the_response_to_its_former_process() {
    ignores_the_response_to_its_former_process(Host::restart);
}

fn ignores_the_response_to_its_former_process(restart: impl FnOnce(&mut Host, Millis)) {
    let mut group = Group::new(Kind::Raft);
    let (leader, follower) = (group.leader, group.follower);
    group.host(leader).applier_stalls = true;
    group.write(follower, "lost with its client");
    group.pass(50);
    group.disconnect(follower);
    let now = group.now;
    restart(group.host(follower), now);
    group.pass(20);
    group.connect(follower);
    group.within(1_000, |it| it.status(follower).leader.is_some());
    let write = group.write(follower, "a");
    group.pass(50);
    group.host(leader).applier_stalls = false;
    assert_eq!(group.count(write, 1_000), 2);
}

#[test]
fn a_voter_that_believes_an_outdated_notice_of_its_removal_goes_on_recovering() {
    let mut group = Group::new(Kind::Raft);
    let (leader, voter, learner) = (group.leader, group.follower, group.third);
    change(&mut group, vec![learner]);
    group.host(leader).shard.set_address(voter, Some("voter:1".to_owned()));
    group.disconnect(learner);
    let (now, on) = (group.now, Index(group.status(leader).configuration.unwrap().index));
    let goal = Goal { voters: vec![leader, voter].into(), learners: vec![learner].into() };
    group.host(leader).shard.change(now, GROUP, on, goal).unwrap();
    group.pass(1_000);
    group.disconnect(voter);
    group.within(10_000, |it| it.leads().is_none());
    group.disconnect(leader);
    group.connect(learner);
    group.host(voter).replace_disk();
    group.host(voter).lifecycle.clear();
    group.restart(voter);
    group.within(10_000, |it| it.hosts[&voter].lifecycle.contains(&Lifecycle::Removed(GROUP)));
    // The request that a new connection prompts is lost, so only a timeout repeats it.
    group.lose(|sent| sent.name == "Recovery");
    group.connect(leader);
    group.pass(1_000);
    group.lose(|_| false);
    group.within(10_000, |it| it.status(leader).leader.is_some());
}
