//! Tests of the bandwidth that copies to learners keep to.

use super::group::{GROUP, Group, Kind::Raft, between};
use crate::{
    condition::Trouble,
    lag::Lag,
    slot::{Phase, Running},
};
use roadstead_base::settings::Limits;
use roadstead_spec::{Index, raft::Goal};
use std::num::NonZero;

const WRITES: usize = 40;
const WRITE_BYTES: usize = 100_000;
/// The writes take four seconds.
const BYTES_PER_SECOND: u64 = 1_000_000;

/// Logs that are compacted soon.
fn short_logs() -> Limits {
    Limits { snapshot_entries: 10, snapshot_keep_entries: 10, ..Limits::default() }
}

/// The third member has just come back, and lacks all writes.
fn left_behind(limits: Limits, is_learner: bool) -> Group {
    let mut group = Group::with(Raft, limits);
    let (now, leader, follower, third) = (group.now, group.leader, group.follower, group.third);
    let shard = &mut group.host(leader).shard;
    shard.set_copy_bandwidth(NonZero::new(BYTES_PER_SECOND).unwrap());
    if is_learner {
        let goal = Goal {
            voters: [leader, follower].into_iter().collect(),
            learners: [third].into_iter().collect(),
        };
        shard.change(now, GROUP, Index(0), goal).unwrap();
        group.pass(500);
    }
    group.disconnect(third);
    group.fill(WRITES, WRITE_BYTES);
    group.pass(1_500);
    group.sent.clear();
    group.connect(third);
    group
}

#[test]
fn a_learner_gets_a_log_and_a_snapshot_at_the_bandwidth() {
    for (limits, snapshots) in [(Limits::default(), 0), (short_logs(), 1)] {
        let mut group = left_behind(limits, true);
        between(3_500, group.level(6_000), 4_600);
        assert_eq!(group.hosts[&group.third].asked("StageBegin"), snapshots);
        group.rests_with(WRITES as u64);
    }
}

#[test]
fn a_voter_is_not_paced() {
    for limits in [Limits::default(), short_logs()] {
        left_behind(limits, false).level(1_000);
    }
}

#[test]
fn a_learner_that_has_caught_up_follows_any_rate() {
    let mut group = left_behind(Limits::default(), true);
    group.level(6_000);
    group.fill(WRITES, WRITE_BYTES);
    group.level(100);
}

#[test]
fn a_copy_hurries_before_the_log_outruns_it() {
    let mut group = left_behind(short_logs(), true);
    group.pass(300);
    let writes = [(); 60].map(|()| group.write(group.leader, "a"));
    group.count(writes[59], 200);
    group.level(1_000);
    assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1);
}

#[test]
fn a_snapshot_hurries_once_the_log_retains_much_for_it() {
    let limits = Limits { snapshot_bytes: 500_000, ..Limits::default() };
    let mut group = left_behind(limits, true);
    group.pass(300);
    group.fill(6, WRITE_BYTES);
    group.level(1_000);
    assert_eq!(group.hosts[&group.third].asked("StageBegin"), 1);
}

/// Goal: a paced copy to a new member raises no alarm, and a learner that falls behind later does.
#[test]
fn a_learner_is_recovering_until_it_first_keeps_up() {
    for (is_new, trouble) in [(true, Trouble::Recovering), (false, Trouble::Lag)] {
        let mut group = left_behind(Limits::default(), true);
        if is_new {
            group.pass(200);
            let slot =
                group.host(group.third).shard.groups.slots.iter_mut().flatten().next().unwrap();
            let Phase::Running(Running::Raft(replica)) = &mut slot.phase else {
                panic!("it has stopped")
            };
            replica.lag = Lag::default();
        }
        group.pass(3_200);
        assert_eq!(group.trouble(group.third), Some(trouble));
        group.level(3_000);
        group.pass(1_000);
        assert_eq!(group.trouble(group.third), None);
    }
}
