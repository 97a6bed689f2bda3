//! Group 0 with its founders, whose no-ops are empty, after a rollback that nobody has noticed.

use super::group::{Group, Kind};
use crate::Lifecycle;
use roadstead_spec::NodeId;

impl Group {
    /// Waits until the connected members have made `node` their leader, and writes through it.
    fn elect_and_fill(&mut self, node: NodeId, writes: usize) {
        self.pass(20);
        self.lose(move |sent| sent.name == "PreVote" && sent.from != node);
        self.goes_to(node, 10_000);
        self.leader = node;
        self.pass(100);
        self.fill(writes, 10);
        self.pass(200);
    }
}

/// A restored copy and a member that lags replace three writes of the third member by so many
/// others. The third member must then set its data aside.
#[track_caller]
fn yields(is_term_led_twice: bool, writes: usize) {
    let mut group = Group::new(Kind::Raft);
    let (restored, intact, lagging) = (group.leader, group.follower, group.third);
    group.disconnect(lagging);
    let copy = group.host(restored).copy_disk();
    if is_term_led_twice {
        group.restart(restored);
    }
    group.elect_and_fill(restored, 3);
    group.disconnect(intact);
    group.host(restored).restore_disk(copy);
    group.restart(restored);
    // All restarts have one seed here, and would draw the same nonce.
    group.host(restored).shard.ctx.numbers.random(0..=u64::MAX);
    group.connect(lagging);
    group.elect_and_fill(restored, writes);
    assert!(group.host(lagging).log.values().take(2).all(|noop| noop.payload.is_empty()));

    group.lose(|_| true);
    group.connect(intact);
    group.pass(20);
    group.pass(20);
    group.lose(|_| false);
    group.within(10_000, |group| {
        group.hosts[&intact].lifecycle.iter().any(|it| matches!(it, Lifecycle::Diverged(..)))
    });
}

#[test]
fn a_member_of_group_0_yields_to_a_leader_that_lacks_its_entries() {
    [0, 9].into_iter().for_each(|writes| yields(false, writes));
}

#[test]
fn a_member_of_group_0_yields_although_terms_and_indices_match() {
    [0, 3, 9].into_iter().for_each(|writes| yields(true, writes));
}
