//! When a node considers a disk slow, stalled or full.

use super::parts::{LOCAL, context, first_time, shard, take_frames};
use crate::{
    Millis,
    context::Context,
    disk::Times,
    slowness::{SlowFollower, Slowness},
};
use roadstead_spec::{Incarnation, Index, NodeId, wire::body::NoSpace};
use roadstead_store::{Local, Submission, Write, space::Room};
use std::time::Duration;

const TICKET: u64 = 5;

fn submit(ctx: &mut Context, incarnation: u64) {
    let (incarnation, write) = (Incarnation(incarnation), Write::Compact { through: Index(0) });
    ctx.out.submissions = vec![Submission { local: LOCAL, incarnation, ticket: TICKET, write }];
    ctx.disk.time_a_write(ctx.now, &ctx.out.submissions);
}

/// Times a write of this duration. Unrelated ones complete meanwhile.
fn is_slow_after(ctx: &mut Context, ms: u64) -> bool {
    submit(ctx, 1);
    ctx.disk.on_completion(ctx.now, &ctx.options, LOCAL, TICKET - 1);
    ctx.disk.on_completion(ctx.now, &ctx.options, Local(2), TICKET);
    ctx.now = ctx.now.plus(ms);
    ctx.disk.on_completion(ctx.now, &ctx.options, LOCAL, TICKET);
    ctx.disk.is_slow()
}

#[test]
fn a_suspected_disk_is_slow_once_consecutive_slow_writes_have_taken_two_timeouts() {
    for (others_ms, writes, expected) in [
        (None, &[5_000][..], false),
        (Some(10), &[1_000, 999], false),
        (Some(10), &[1_890, 110], true),
        (Some(10), &[2_000, 109, 2_000], false),
        (Some(200), &[2_000, 800], true),
        (Some(200), &[2_000, 799], false),
        (Some(10), &[29_999], true),
        (Some(10), &[30_000], false),
    ] {
        let mut ctx = context();
        others_ms.into_iter().for_each(|ms| ctx.disk.suspect(ctx.now, &ctx.options, ms));
        writes.iter().for_each(|ms| _ = is_slow_after(&mut ctx, *ms));
        assert_eq!(ctx.disk.is_slow(), expected, "{others_ms:?}, {writes:?}");
    }
}

#[test]
fn a_disk_is_stalled_if_the_write_of_a_running_group_waits_too_long() {
    for (incarnation, expected) in [(1, Some(8)), (2, None)] {
        let mut shard = shard();
        shard.ctx.options.timers.disk_stall = Duration::from_millis(700);
        submit(&mut shard.ctx, incarnation);
        let stalled = (1..20).find(|_| {
            shard.resignations.tick(&mut shard.ctx, &mut shard.groups);
            shard.reports().has_slow_disk()
        });
        assert_eq!(stalled, expected);
        shard.ctx.disk.on_completion(shard.ctx.now, &shard.ctx.options, LOCAL, TICKET);
        assert!(!shard.reports().has_slow_disk());
    }
}

#[test]
fn a_leader_suspects_its_disk_once_slow_writes_have_cost_a_timeout() {
    let times = |own_ms| Some(Times { own_ms, others_ms: 10 });
    for (writes, open, expected) in [
        ([300, 300], 400, true),
        ([300, 300], 399, false),
        ([900, 50], 900, false),
        ([500, 499], 50, false),
    ] {
        let (mut ctx, mut slowness) = (context(), Slowness::default());
        writes.into_iter().for_each(|ms| slowness.record(&ctx.options, times(ms)));
        assert_eq!(
            [slowness.check(&mut ctx, times(open)), is_slow_after(&mut ctx, 2_000)],
            [expected; 2]
        );
    }
}

#[test]
fn a_follower_suspects_its_disk_if_the_others_commit_a_new_entry_much_sooner() {
    // Entry 5 arrives at 0 ms. It is committed at 100 ms, so the others took up to 200 ms.
    for (known, now, last, durable, expected) in [
        (4, 800, 5, 4, true),
        (4, 800, 6, 4, true),
        (4, 799, 5, 4, false),
        (4, 800, 5, 5, false),
        (4, 800, 4, 4, false),
        (5, 800, 5, 4, false),
    ] {
        let (mut ctx, mut follower) = (context(), SlowFollower::default());
        for (now, last, committed, durable) in
            [(0, 4, known, 4), (0, 5, known, 4), (100, 5, 5, 4), (now, last, 5, durable)]
        {
            ctx.now = Millis(now);
            follower.tick(&mut ctx, Index(last), Index(committed), Index(durable));
        }
        assert_eq!(is_slow_after(&mut ctx, 2_000), expected, "{known}, {now}, {last}, {durable}");
    }
}

#[test]
fn a_full_disk_is_reported_to_peers_and_reports_expire() {
    for (room, is_full) in [(Room::Tight, false), (Room::Full, true)] {
        let (mut ctx, peer) = (shard().ctx, NodeId(2));
        ctx.space.set(ctx.now, room);
        ctx.space.report_if_full(&mut ctx.net);
        assert!(
            take_frames(&mut ctx).iter().map(|it| it.0).eq(ctx
                .net
                .links
                .iter()
                .map(|it| it.0)
                .filter(|_| is_full))
        );
        ctx.space.on_report(ctx.now, &ctx.options, peer, NoSpace { appends: !is_full });
        assert_eq!(ctx.space.is_full_at(peer, ctx.now), is_full);
        assert_eq!(first_time(&mut ctx, |ctx| !ctx.space.is_short_at(peer, ctx.now)), Some(500));
        assert!(!ctx.space.is_full_at(peer, ctx.now));
    }
}

#[test]
fn logs_keep_no_more_than_a_shrunken_state_for_thirty_seconds() {
    for (state, kept) in [(5, 1 << 20), (3 << 20, 3 << 20)] {
        let mut ctx = context();
        ctx.space.state_shrank(ctx.now, state);
        assert_eq!(first_time(&mut ctx, |ctx| ctx.log_bytes_kept() != kept), Some(30_000));
        assert_eq!(ctx.log_bytes_kept(), ctx.options.limits.snapshot_bytes);
    }
}
