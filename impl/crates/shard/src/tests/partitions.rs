//! Links that work in one direction only, and followers that stall: which faults cost an election,
//! and how long it takes.

use super::group::{GROUP, Group, Kind, between};
use roadstead_api::types::Role;
use roadstead_base::settings::Limits;
use roadstead_spec::{
    Index, NodeId,
    raft::Goal,
    reach::{Report, STEADY_TIMEOUTS},
    wire::body::Consistency,
};

const ELECTION_TIMEOUT_MS: u64 = 1_000;

/// The leader keeps a quorum, so no write waits and no term changes, during a fault of ten election
/// timeouts or after it.
#[track_caller]
fn is_harmless(set_fault: impl Fn(&mut Group, bool)) {
    let mut group = reporting(3);
    let terms = group.epochs();
    for is_on in [true, false] {
        set_fault(&mut group, is_on);
        for _ in 0..20 {
            group.fill(1, 10);
            group.pass(ELECTION_TIMEOUT_MS / 2);
        }
    }
    assert_eq!((group.leads(), group.epochs()), (Some(group.leader), terms));
    group.rests_with(40);
}

#[test]
fn a_follower_that_does_not_hear_the_leader_causes_no_election() {
    is_harmless(|group, is_on| {
        let link = (group.leader, group.follower);
        group.lose(move |sent| is_on && (sent.from, sent.to) == link);
    });
}

#[test]
fn a_follower_that_the_leader_does_not_hear_causes_no_election() {
    is_harmless(|group, is_on| {
        let link = (group.follower, group.leader);
        group.lose(move |sent| is_on && (sent.from, sent.to) == link);
    });
}

#[test]
fn a_paused_follower_causes_no_election() {
    is_harmless(|group, is_on| group.host(group.follower).is_paused = is_on);
}

#[test]
fn a_follower_with_a_stalled_disk_causes_no_election() {
    is_harmless(|group, is_on| group.host(group.follower).disk_stalls = is_on);
}

#[test]
fn a_follower_with_a_slow_disk_delays_no_write() {
    is_harmless(|group, is_on| group.host(group.follower).sync_ms = if is_on { 200 } else { 0 });
}

/// `is_cut` gets the leader, the sender and the receiver.
#[track_caller]
fn is_replaced_within(timeouts: u64, is_cut: fn(NodeId, NodeId, NodeId) -> bool) {
    let mut group = Group::new(Kind::Raft);
    let old = group.leader;
    group.fill(1, 10);
    group.lose(move |sent| is_cut(old, sent.from, sent.to));
    group.within(timeouts * ELECTION_TIMEOUT_MS + 200, |group| {
        group.leads().is_some() && group.status(old).role != Role::Leader
    });
    group.leader = group.leads().unwrap();
    group.pass(50);
    group.fill(1, 10);

    let term = group.status(group.leader).epoch;
    group.lose(|_| false);
    group.pass(3 * ELECTION_TIMEOUT_MS);
    assert_eq!(group.status(old).epoch, term, "the old leader returns without an election");
    group.rests_with(2);
}

#[test]
fn a_leader_that_cannot_send_is_replaced_within_two_timeouts() {
    is_replaced_within(2, |leader, from, _| from == leader);
}

#[test]
fn an_isolated_leader_is_replaced_within_two_timeouts() {
    is_replaced_within(2, |leader, from, to| from == leader || to == leader);
}

/// Its heartbeats keep the followers from campaigning until it steps down.
#[test]
fn a_leader_that_cannot_receive_is_replaced_within_four_timeouts() {
    is_replaced_within(4, |leader, _, to| to == leader);
}

/// A sleeping group whose nodes report their links.
fn reporting(members: u32) -> Group {
    let mut group = Group::of(Kind::Raft, members, Limits::default());
    group.pass(12 * ELECTION_TIMEOUT_MS);
    assert!(group.sleeps());
    group
}

impl Group {
    /// Cuts these links in both directions.
    fn cut<const N: usize>(&mut self, links: [(NodeId, NodeId); N]) {
        self.lose(move |it| links.contains(&(it.from, it.to)) || links.contains(&(it.to, it.from)));
    }

    #[track_caller]
    fn keeps_its_leader(&mut self) {
        let term = self.epochs();
        self.pass(40 * ELECTION_TIMEOUT_MS);
        assert_eq!(self.epochs(), term);
    }

    #[track_caller]
    fn serves_through(&mut self, node: NodeId) {
        let write = self.write(node, "a");
        let count = self.count(write, 5 * ELECTION_TIMEOUT_MS);
        let read = self.read(node, Consistency::Linearizable);
        assert_eq!(self.count(read, 5 * ELECTION_TIMEOUT_MS), count);
    }
}

#[test]
fn a_lasting_cut_moves_leadership_to_the_voter_that_reaches_both_ends() {
    for (loses_appends, loses_responses) in [(true, true), (true, false), (false, true)] {
        let mut group = reporting(3);
        let link = (group.leader, group.follower);
        group.lose(move |it| {
            (loses_appends && (it.from, it.to) == link)
                || (loses_responses && (it.to, it.from) == link)
        });
        group.fill(2, 10);
        between(10_000, group.goes_to(group.third, 14_000), 14_000);
        group.keeps_its_leader();
        group.level(0);
        group.nodes().into_iter().for_each(|node| group.serves_through(node));
        group.rests_with(5);
    }
}

#[test]
fn a_learner_that_is_cut_off_from_its_leader_catches_up_and_is_promoted() {
    for is_promoted in [false, true] {
        let mut group = reporting(3);
        let (leader, learner, all) = (group.leader, group.follower, group.nodes());
        let voters = vec![leader, group.third].into();
        let (now, goal) = (group.now, Goal { voters, learners: vec![learner].into() });
        group.host(leader).shard.change(now, GROUP, Index(0), goal).unwrap();
        group.pass(500);
        group.cut([(leader, learner)]);
        group.fill(1, 10);
        if is_promoted {
            let on = Index(group.status(leader).configuration.unwrap().index);
            let (now, goal) =
                (group.now, Goal { voters: all.into(), learners: Default::default() });
            group.host(leader).shard.change(now, GROUP, on, goal).unwrap();
        }
        group.goes_to(group.third, 14_000);
        group.pass(ELECTION_TIMEOUT_MS);
        assert!(group.status(learner).is_settled());
        group.serves_through(learner);
    }
}

#[test]
fn leadership_stays_if_no_voter_reaches_more() {
    let mut group = reporting(4);
    group.cut([(NodeId(1), NodeId(2)), (NodeId(3), NodeId(4))]);
    group.keeps_its_leader();
}

#[test]
fn a_dead_follower_wakes_no_group() {
    let mut group = reporting(3);
    let leader = group.leader;
    let wakes = group.host(leader).shard.reports().counters().wakes;
    group.disconnect(group.follower);
    group.keeps_its_leader();
    assert_eq!(group.host(leader).shard.reports().counters().wakes, wakes);
}

#[test]
fn a_preferred_leader_returns_only_when_it_reaches_all_again() {
    let mut group = reporting(3);
    group.set_priority(group.leader, 9);
    group.cut([(group.leader, group.follower)]);
    group.goes_to(group.third, 14_000);
    group.keeps_its_leader();
    group.cut([]);
    group.goes_to(group.leader, 4_000);
}

#[test]
fn a_voter_of_priority_0_leads_while_no_other_reaches_all() {
    for members in [3, 4] {
        let mut group = reporting(members);
        group.set_priority(group.third, 0);
        group.cut([(group.leader, group.follower)]);
        group.within(14_000, |it| it.leads().is_some_and(|leader| leader != it.leader));
        group.keeps_its_leader();
        assert_eq!(group.leads() == Some(group.third), members == 3);
        group.cut([]);
        group.within(4_000, |it| it.leads().is_some_and(|leader| leader != it.third));
    }
}

#[test]
fn a_pbft_backup_that_is_cut_off_from_its_primary_catches_up_and_serves() {
    let mut group = Group::new(Kind::Pbft);
    group.cut([(group.leader, group.follower)]);
    group.pass(5 * ELECTION_TIMEOUT_MS);
    group.serves_through(group.third);
    group.level(5 * ELECTION_TIMEOUT_MS);
    group.serves_through(group.follower);
}

#[test]
fn an_awake_leader_acts_on_steady_reports_with_its_next_tick() {
    let mut group = Group::new(Kind::Raft);
    let (follower, third, all) = (group.follower, group.third, group.nodes());
    group.lose(|it| it.name == "Reach");
    group.fill(1, 10);
    let reach = &mut group.host(group.leader).shard.ctx.net.nodes.topology.reach;
    reach.receive(follower, &Report { hears_you: false, reaches: vec![third].into() });
    reach.receive(third, &Report { hears_you: true, reaches: all.into() });
    (0..=STEADY_TIMEOUTS).for_each(|_| _ = reach.age());
    group.goes_to(third, 200);
}
