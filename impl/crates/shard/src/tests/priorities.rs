//! Tests of priorities: preferred leaders, and voters that do not lead.

use super::group::{GROUP, Group, Kind, between};
use crate::{Input, leadership::NotPassedOn};
use roadstead_spec::NodeId;
use std::time::Duration;

impl Group {
    /// A group that sleeps, and whose nodes know priorities.
    fn with_priorities() -> Self {
        let mut group = Self::new(Kind::Raft);
        group.pass(6_000);
        assert!(group.sleeps());
        group
    }

    pub(super) fn set_priority(&mut self, node: NodeId, priority: u8) {
        self.host(node).shard.set_priority(None, priority);
    }

    pub(super) fn sleeps(&self) -> bool {
        self.nodes().iter().all(|node| self.hosts[node].shard.ctx.sleepers.awake.is_empty())
    }

    #[track_caller]
    pub(super) fn goes_to(&mut self, node: NodeId, within_ms: u64) -> u64 {
        self.within(within_ms, |group| group.leads() == Some(node))
    }

    fn elections_of(&self, node: NodeId) -> u64 {
        self.hosts[&node].shard.reports().counters().elections
    }
}

#[test]
fn the_default_is_not_sent() {
    let mut group = Group::with_priorities();
    group.set_priority(group.follower, 1);
    group.fill(3, 10);
    group.pass(5_000);
    assert!(group.sent("Members").is_empty());
    assert_eq!(group.leads(), Some(group.leader));
}

#[test]
fn a_sleeping_group_goes_to_the_highest_priority_and_sleeps_again() {
    let mut group = Group::with_priorities();
    let (follower, third) = (group.follower, group.third);
    group.set_priority(follower, 2);
    group.goes_to(follower, 500);
    group.host(third).shard.set_priority(Some(GROUP), 3);
    group.goes_to(third, 1_500);
    group.set_priority(follower, 3);
    let term = group.status(third).epoch;
    group.pass(120_000);
    assert_eq!(group.status(third).epoch, term, "an equal priority moves nothing");
    assert!(group.sleeps());
}

#[test]
fn a_lost_offer_is_repeated() {
    let mut group = Group::with_priorities();
    let mut is_first = true;
    group.lose(move |sent| sent.name == "Members" && std::mem::take(&mut is_first));
    group.set_priority(group.follower, 2);
    group.goes_to(group.follower, 1_000);
}

#[test]
fn an_offer_is_repeated_on_a_connection_that_opens_just_before_the_sleep() {
    for lost_ms in (800..1_300).step_by(100) {
        let mut group = Group::with_priorities();
        let (leader, follower) = (group.leader, group.follower);
        group.lose(|sent| sent.name == "Members");
        group.set_priority(follower, 2);
        group.pass(lost_ms);
        group.lose(|_| false);
        group.host(follower).inbox.push(Input::PeerUp(leader));
        group.goes_to(follower, 1_500);
    }
}

#[test]
fn a_preferred_node_that_returns_leads_once_it_has_settled() {
    let mut group = Group::with_priorities();
    let preferred = group.third;
    group.disconnect(preferred);
    group.set_priority(preferred, 2);
    group.pass(100);
    group.fill(2, 10);
    group.connect(preferred);
    between(4_900, group.goes_to(preferred, 5_500), 5_500);
    group.rests_with(2);
}

#[test]
fn transfers_that_fail_become_rare() {
    let mut group = Group::with_priorities();
    group.lose(|sent| sent.name == "TimeoutNow");
    group.set_priority(group.follower, 2);
    group.pass(40_000);
    group.sent.clear();
    group.pass(15_000);
    assert!(group.sent("TimeoutNow").is_empty() && group.sleeps());
    group.lose(|_| false);
    group.goes_to(group.follower, 15_000);
}

#[test]
fn a_preferred_leader_with_a_slow_disk_gets_the_group_back_only_after_a_pause() {
    let mut group = Group::with_priorities();
    let preferred = group.leader;
    group.set_priority(preferred, 2);
    group.host(preferred).disk_stalls = true;
    group.write(preferred, "a");
    group.within(1_500, |group| group.leads().is_some_and(|next| next != preferred));
    group.host(preferred).disk_stalls = false;
    between(59_000, group.goes_to(preferred, 63_000), 63_000);
}

#[test]
fn a_node_that_stops_hands_over_to_the_next_priority() {
    for is_third in [false, true] {
        let mut group = Group::with_priorities();
        let (leader, next) = (group.leader, if is_third { group.third } else { group.follower });
        group.set_priority(leader, 3);
        group.set_priority(next, 2);
        group.pass(3_000);
        let now = group.now;
        group.host(leader).shard.end(now, Duration::from_secs(3));
        group.goes_to(next, 200);
        let term = group.status(next).epoch;
        group.pass(5_000);
        assert_eq!(group.status(next).epoch, term);
    }
}

#[test]
fn priority_0_votes_and_does_not_campaign() {
    for is_third in [false, true] {
        let mut group = Group::with_priorities();
        let (one, other) = (group.follower, group.third);
        let (zero, next) = if is_third { (other, one) } else { (one, other) };
        let elections = group.elections_of(zero);
        group.set_priority(zero, 0);
        group.disconnect(group.leader);
        group.goes_to(next, 4_500);
        assert_eq!(group.elections_of(zero), elections);
    }
}

#[test]
fn priority_0_replaces_a_voter_that_wins_elections_and_never_commits() {
    let mut group = Group::with_priorities();
    let (sick, zeros) = (group.leader, [group.follower, group.third]);
    zeros.into_iter().for_each(|zero| group.set_priority(zero, 0));
    group.lose(move |sent| {
        sent.to == sick && ["AppendEntriesResponse", "HeartbeatResponse"].contains(&&*sent.name)
    });
    group.write(sick, "wakes the group");
    group.within(60_000, |group| group.leads().is_some_and(|it| it != sick));
}

#[test]
#[ignore = "step slow-tests"]
fn a_leader_does_not_yield_to_a_candidate_that_has_just_failed() {
    let never_wins = &["RequestVoteResponse"][..];
    let never_commits = &["AppendEntriesResponse", "HeartbeatResponse"][..];
    for ((priority, others), lost) in
        [(1, 0), (2, 0), (2, 1)].into_iter().flat_map(|it| [(it, never_wins), (it, never_commits)])
    {
        let mut group = Group::with_priorities();
        let (sick, healthy) = (group.follower, [group.leader, group.third]);
        group.lose(move |sent| sent.to == sick && lost.contains(&&*sent.name));
        group.set_priority(sick, priority);
        healthy.into_iter().for_each(|node| group.set_priority(node, others));
        group.within(2_000, |group| !group.sent("TimeoutNow").is_empty());
        group.pass(100);
        group.within(45_000, |group| group.leads().is_some_and(|it| it != sick));
        group.sent.clear();
        group.pass(30_000);
        assert!(group.sent("TimeoutNow").is_empty(), "{priority} {others} {lost:?}");
        group.lose(|_| false);
        group.goes_to(sick, 960_000);
    }
}

#[test]
fn priority_0_is_no_transfer_target_until_it_is_raised() {
    let mut group = Group::with_priorities();
    let (leader, zero) = (group.leader, group.follower);
    let transfer = |group: &mut Group| {
        let now = group.now;
        group.host(leader).shard.pass_on(now, GROUP, zero)
    };
    group.set_priority(zero, 0);
    assert_eq!(transfer(&mut group), Ok(()), "the leader does not know yet");
    group.pass(6_000);
    assert_eq!(group.leads(), Some(leader));
    assert_eq!(transfer(&mut group), Err(NotPassedOn::NoMember(zero)));
    group.set_priority(zero, 1);
    group.pass(500);
    assert_eq!(transfer(&mut group), Ok(()));
    group.goes_to(zero, 200);
}

#[test]
fn priority_0_with_the_only_complete_log_leads_until_another_voter_has_it() {
    let mut group = Group::with_priorities();
    let (zero, behind) = (group.follower, group.third);
    group.set_priority(zero, 0);
    group.disconnect(behind);
    group.pass(100);
    group.fill(2, 10);
    group.disconnect(group.leader);
    group.connect(behind);
    between(5_800, group.goes_to(zero, 12_500), 12_500);
    group.goes_to(behind, 1_500);
    group.rests_with(2);
}

#[test]
fn a_group_whose_voters_all_have_priority_0_keeps_a_leader() {
    let mut group = Group::with_priorities();
    group.set_priority(group.follower, 0);
    group.set_priority(group.third, 0);
    group.pass(1_000);
    group.set_priority(group.leader, 0);
    group.pass(10_000);
    assert!(group.sent("TimeoutNow").is_empty() && group.sleeps());
    group.disconnect(group.leader);
    group.within(30_000, |group| group.leads().is_some());
}
