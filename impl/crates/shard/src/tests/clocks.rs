//! Which times reach the log when wall clocks are wrong.

use super::{
    group::{GROUP, Group, Kind, between, on},
    machine::time_of,
};
use crate::{Input, Rejection, Response, intake::machine_request};
use roadstead_spec::{NodeId, clock::Reading};

const YEAR: u64 = 365 * 86_400;
const NOW: u64 = 50 * YEAR;

on! {
    one_wrong_clock_is_outvoted: Raft Pbft;
    a_jump_of_all_clocks_is_ignored: Raft Pbft;
    a_state_machine_cannot_propose_its_own_time: Raft Pbft;
    a_write_needs_the_clocks_of_a_quorum: Raft Pbft;
    members_that_report_no_clock_block_no_write: Legacy;
}

impl Group {
    /// Gives the state machines a clock. One node starts at `time`.
    fn start_clocks(&mut self, (odd, time): (NodeId, u64)) {
        for node in self.nodes() {
            let shard = &mut self.host(node).shard;
            shard.groups.for_each(&mut shard.ctx, |member, _| {
                member.intake().classifier.clock = Some(|time| format!("ahead {time}").into());
            });
            self.set_clock(node, if node == odd { time } else { NOW });
        }
        self.pass(200);
    }

    fn set_clock(&mut self, node: NodeId, seconds: u64) {
        let now = self.now;
        let reading = Reading { wall: seconds * 1_000 + now.0, uptime: now.0 };
        self.host(node).shard.set_wall_clock(now, reading);
    }

    #[track_caller]
    fn assert_right_time(&self) {
        let times = self.hosts[&self.third].log.values().filter_map(|it| time_of(&it.payload));
        let right = NOW + self.now.0 / 1_000;
        between(Some(right - 1), times.max(), Some(right));
    }

    #[track_caller]
    fn writes_at_the_right_time(&mut self, through: NodeId) {
        self.pass(2_000);
        let write = self.write(through, "x");
        self.count(write, 200);
        self.assert_right_time();
    }
}

fn one_wrong_clock_is_outvoted(kind: Kind) {
    for wrong in [NOW + YEAR, NOW - YEAR] {
        let mut group = Group::new(kind);
        group.start_clocks((group.leader, wrong));
        group.writes_at_the_right_time(group.leader);
        group.writes_at_the_right_time(group.follower);
    }
}

fn a_jump_of_all_clocks_is_ignored(kind: Kind) {
    let mut group = Group::new(kind);
    group.start_clocks((group.leader, NOW));
    for time in [NOW + YEAR, NOW] {
        group.nodes().into_iter().for_each(|node| group.set_clock(node, time));
        group.writes_at_the_right_time(group.leader);
    }
}

fn a_state_machine_cannot_propose_its_own_time(kind: Kind) {
    let mut group = Group::new(kind);
    group.start_clocks((group.leader, NOW + YEAR));
    let host = group.host(group.leader);
    let request = machine_request(&host.shard.ctx, format!("ahead {}", NOW + YEAR).into());
    host.inbox.push(Input::Local { group: GROUP, request });
    group.pass(200);
    group.assert_right_time();
}

fn a_write_needs_the_clocks_of_a_quorum(kind: Kind) {
    let mut group = Group::new(kind);
    group.lose(|sent| sent.name == "NodeHeartbeat");
    group.start_clocks((group.leader, NOW + YEAR));
    let write = group.write(group.leader, "x");
    assert_eq!(group.answer(write, 200), Response::Rejected(Rejection::NotLeader { leader: None }));
    group.lose(|_| false);
    group.writes_at_the_right_time(group.leader);
}

fn members_that_report_no_clock_block_no_write(kind: Kind) {
    let mut group = Group::new(kind);
    group.start_clocks((group.leader, NOW));
    group.writes_at_the_right_time(group.leader);
}

/// The follower has heard only of wrong clocks, so nothing outvotes its own.
#[test]
fn bundles_with_a_future_time_do_not_outlast_the_wrong_clock() {
    let mut group = Group::new(Kind::Pbft);
    let follower = group.follower;
    group.start_clocks((follower, NOW + YEAR));
    group.lose(move |sent| sent.name == "NodeHeartbeat" && sent.to == follower);
    let now = group.now;
    let reported = &mut group.host(follower).shard.ctx.net.clocks.reported;
    reported.values_mut().for_each(|it| *it = ((NOW + YEAR) * 1_000 + now.0, now));
    for _ in 0..6 {
        group.write(follower, "x");
        group.pass(1_000);
    }
    assert_eq!(group.status(group.leader).last, 0);
    group.lose(|_| false);
    group.set_clock(follower, NOW);
    group.writes_at_the_right_time(follower);
}
