//! Election timeouts and campaign permits.

use super::{ElectionTimer, Millis, Term};
use crate::{
    leadership::{CAMPAIGNS_MAX, Campaigns},
    raft::Replica,
    tests::parts::raft_replica,
};

#[test]
fn a_campaign_waits_until_a_permit_expires() {
    let under_way = (0..CAMPAIGNS_MAX as u32).map(|group| (group, Millis(50))).collect();
    let mut it = Campaigns { under_way, ..Campaigns::default() };
    it.due.arm(999, Millis(1));
    assert_eq!([49, 50].map(|now| it.next(Millis(now))), [None, Some(999)]);
}

#[test]
fn timeouts_grow_with_lost_elections_leaderless_groups_and_shutdown() {
    let (mut ctx, Replica { mut core, .. }) = raft_replica();
    for row @ (term, leaderless, stops, low, high) in [
        (1, 0, false, 1_000, 2_000),
        (2, 0, false, 2_000, 4_000),
        (9, 0, false, 16_000, 32_000),
        (1, 5_000, false, 1_000, 6_000),
        (1, 0, true, 3_000, 4_000),
    ] {
        core.state.hard.term = Term(term);
        (ctx.leadership.campaigns.leaderless, ctx.leadership.is_stopping) = (leaderless, stops);
        let (mut it, mut min, mut max) = (ElectionTimer::new(Term(0)), u64::MAX, 0);
        for _ in 0..300 {
            it.draw(&mut ctx, &core);
            (min, max) = (min.min(it.deadline.0), max.max(it.deadline.0));
        }
        let slack = (high - low) / 10;
        assert!(
            (low..low + slack).contains(&min) && (high - slack..=high).contains(&max),
            "{row:?}"
        );
    }
}

#[test]
fn sleep_shortens_only_the_fixed_part_of_a_timeout() {
    let (mut ctx, Replica { core, election: mut it, .. }) = raft_replica();
    ctx.now = Millis(9_000);
    for (heard, ends) in [(8_700, 9_700), (0, 9_000)] {
        it.resume(&mut ctx, &core, Millis(heard));
        assert!((ends..=ends + 1_000).contains(&it.deadline.0));
        let fired = [ends - 1, ends, ends].map(|now| it.minimum_timeout(Millis(now)).is_some());
        assert_eq!(fired, [false, true, false]);
    }
}

#[test]
fn only_a_first_timeout_or_a_backoff_is_cut_short_and_not_while_queued() {
    let (mut ctx, Replica { mut core, .. }) = raft_replica();
    for (term, deadline, skips, ends) in [
        (0, Millis(9_000), true, false),
        (1, Millis(9_000), false, false),
        (2, Millis(9_000), false, true),
        (0, Millis::NEVER, false, false),
        (2, Millis::NEVER, false, false),
    ] {
        core.state.hard.term = Term(term);
        let mut it = ElectionTimer { deadline, ..ElectionTimer::new(Term(0)) };
        it.end_backoff(&mut ctx, &core);
        assert_eq!(it.deadline <= Millis(2_000), ends);
        it.skip_first(ctx.now, &mut ctx.timers, &core);
        assert_eq!(it.deadline == ctx.now, skips);
    }
}

#[test]
fn a_member_that_has_resigned_skips_five_timeouts() {
    let (mut ctx, Replica { core, election: mut it, .. }) = raft_replica();
    it.resign();
    for skipped in 0..=5 {
        it.after_step(&mut ctx.leadership, &core, false);
        ctx.now = it.deadline;
        assert!(!it.expires(&mut ctx, &core, false) && it.is_overdue());
        assert_eq!(it.takes_permit(&mut ctx, &core), skipped == 5);
    }
}
