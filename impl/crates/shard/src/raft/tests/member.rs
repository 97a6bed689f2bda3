//! What a replica knows of itself and of its peers.

use super::{Index, Millis, NodeId, Term, leader, raft_replica};
use crate::{condition::Trouble, intake::machine_request, lag::Level, member::Member};
use roadstead_spec::{EntryId, raft::Role};
use std::time::Duration;

#[test]
fn only_a_follower_disregards_what_connected_peers_said_last() {
    let (mut ctx, mut it) = leader();
    let peers = [2, 3, 4].map(NodeId);
    assert_eq!(it.others(), peers);
    it.absent_at(peers[0]);
    it.membership.mark_out_of_order(peers[1]);
    ctx.net.links.remove(&peers[2]);
    let follower = |leader| Role::Follower { leader, heard: false };
    for (role, runs) in [
        (it.core.state.role.clone(), false),
        (follower(Some(peers[2])), true),
        (follower(None), false),
    ] {
        it.core.state.role = role;
        assert_eq!(
            peers.map(|id| it.membership.runs_at(&ctx.net, &it.core, id)),
            [runs, runs, false]
        );
    }
    for peer in &peers[..2] {
        it.membership.mark_present(*peer);
        assert!(it.membership.runs_at(&ctx.net, &it.core, *peer));
    }
}

#[test]
fn a_member_recovers_until_it_has_applied_what_it_may_have_held() {
    let (_, mut it) = raft_replica();
    let entry = |index| EntryId { term: Term(1), index: Index(index) };
    it.core.state.hard.held = entry(5);
    for (applied, recovers) in [(4, true), (5, false), (6, false)] {
        it.apply.applied = entry(applied);
        assert_eq!(it.condition().trouble == Some(Trouble::Recovering), recovers);
    }
}

#[test]
fn a_disk_stall_restarts_the_wait() {
    let (mut ctx, mut it) = raft_replica();
    let stall = ctx.options.timers.disk_stall.as_millis() as u64;
    it.waits_for_disk = Some(Millis(0));
    for (now, since) in [(stall - 1, 0), (stall, stall)] {
        ctx.now = Millis(now);
        it.on_tick(&mut ctx);
        assert_eq!(it.waits_for_disk, Some(Millis(since)));
    }
}

#[test]
fn a_write_keeps_a_member_busy_until_it_is_refused() {
    let (mut ctx, mut it) = raft_replica();
    let write = machine_request(&ctx, "x".into());
    it.intake.admit(&mut ctx, write, None);
    assert!(it.is_busy());
    it.flush_arrived(&mut ctx);
    assert!(!it.is_busy());
}

#[test]
fn only_released_entries_are_read_from_the_disk_for_the_applier() {
    let (mut ctx, mut it) = raft_replica();
    (it.apply.given, it.apply.released) = (Index(10), Index(17));
    it.applying().pump(&mut ctx);
    let reads = Vec::from_iter(ctx.out.log_reads.iter().map(|it| (it.from, it.entries_max)));
    assert_eq!(reads, [(Index(11), 7)]);
}

#[test]
fn a_slow_member_keeps_up_again_once_an_entry_takes_under_a_tenth_of_the_timeout() {
    let (mut ctx, mut it) = raft_replica();
    ctx.options.timers.request_timeout = Duration::from_secs(5);
    let mut tick = |applied| {
        let committed = Index(applied + 1);
        it.apply.applied.index = Index(applied);
        it.lag.tick(&mut ctx, &it.apply, committed, committed, false);
        it.lag.level()
    };
    tick(0);
    for (entry, ticks, level) in [(1, 6, Level::Slow), (2, 5, Level::Slow), (3, 4, Level::KeepsUp)]
    {
        for _ in 0..ticks {
            tick(entry - 1);
        }
        assert_eq!(tick(entry), level, "after {ticks} ticks");
    }
}
