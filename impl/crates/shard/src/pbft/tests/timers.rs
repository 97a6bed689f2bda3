//! When a member complains, retransmits, and verifies deferred COMMITs.

use super::{at, signed};
use crate::{
    Millis,
    pbft::{Replica, deferred::DeferredCommits, view_change_timer::ViewChangeTimer},
    tests::parts::{first_time, pbft_replica},
};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{Log, Message, Phase},
    wire::body::Standing,
};
use std::time::Duration;

fn open_batches(count: u64) -> Log {
    Log::new(at(0, 1), (1..=count).map(|index| at(index, 1)).collect())
}

/// A timer whose view began at 100 ms.
fn after_failed_views(count: usize) -> ViewChangeTimer {
    let mut timer = ViewChangeTimer::new(Millis(100));
    (0..count).for_each(|_| timer.on_view_change(Millis(100), true));
    timer
}

#[test]
fn each_cause_of_a_complaint_has_its_own_timeout() {
    #[derive(Debug)]
    enum Cause {
        Silence,
        Disconnect,
        Request,
        Relay,
        OpenBatch,
        Checkpoint,
        NoNewView,
        SlowDisk,
        Stall,
    }
    use Cause::*;
    for (node, cause, failed_views, expected) in [
        (2, Silence, 1, 1_300),
        (2, Silence, 3, 4_300),
        (2, Silence, 20, 64_300),
        (2, Disconnect, 3, 1_300),
        (2, Request, 0, 2_300),
        (1, Request, 2, 4_300),
        (2, Relay, 0, 2_300),
        (2, OpenBatch, 0, 2_300),
        (2, Checkpoint, 3, 60_300),
        (2, NoNewView, 3, 8_100),
        (1, SlowDisk, 3, 1_100),
        (1, Stall, 0, 7_300),
    ] {
        let (mut ctx, Replica { mut core, mut peers, .. }) = pbft_replica(node);
        ctx.options.timers.disk_stall = Duration::from_secs(7);
        let (mut timer, since) = (after_failed_views(failed_views), Millis(300));
        let (mut heard, mut request, mut checkpoint) = (Millis(u64::MAX), None, None);
        timer.on_wake(since);
        match cause {
            Silence => heard = since,
            Disconnect => (heard, ctx.net.links) = (since, [].into()),
            Request => request = Some(since),
            Relay => timer.on_relay(since, NodeId(3), (1, 1)),
            OpenBatch => core.state.log = open_batches(1),
            Checkpoint => checkpoint = Some(since),
            NoNewView => core.state.hard.entered = false,
            SlowDisk => timer.is_slow = true,
            Stall => timer.disk_wait = Some(since),
        }
        peers.last_heard.insert(NodeId(1), heard);
        assert_eq!(timer.is_idle(), !matches!(cause, Relay | SlowDisk));
        for due in [expected, expected + 1_000] {
            let found = first_time(&mut ctx, |ctx| {
                timer.poll_expired(ctx, &core, &peers, request, checkpoint)
            });
            assert_eq!(found, Some(due), "{cause:?}");
        }
    }
}

#[test]
fn open_batches_are_retransmitted_twice_per_timeout_and_idle_time_does_not_count() {
    let ((mut ctx, Replica { mut core, .. }), mut timer) = (pbft_replica(2), after_failed_views(0));
    ctx.now = Millis(5_000);
    assert!(!timer.is_stuck(&ctx, &core) && !timer.poll_retransmit(&ctx, &core));
    core.state.log = open_batches(1);
    assert_eq!(first_time(&mut ctx, |ctx| timer.poll_retransmit(ctx, &core)), Some(5_500));
    assert_eq!(first_time(&mut ctx, |ctx| timer.is_stuck(ctx, &core)), Some(6_000));
    timer.on_commit(ctx.now);
    (core.state.log, core.state.phase) = (open_batches(0), Phase::Changing);
    assert_eq!(first_time(&mut ctx, |ctx| timer.poll_retransmit(ctx, &core)), Some(6_500));
    for ticks in 0..3 {
        timer.ticks_since_commit = ticks;
        assert_eq!(timer.is_stalled(), ticks == 2);
    }
}

#[test]
fn a_member_without_a_quorum_resets_its_backoff_and_is_cut_off_after_two_timeouts() {
    for (now, heard, expected) in [
        (2_099, 0, (false, 0)),
        (2_100, 0, (true, 0)),
        (2_999, 1_000, (false, 2)),
        (3_000, 1_000, (true, 0)),
    ] {
        let (mut ctx, Replica { core, mut peers, epoch, .. }) = pbft_replica(2);
        (ctx.now, ctx.options.timers.request_timeout) = (Millis(now), Duration::from_secs(6));
        peers.last_heard = [(NodeId(1), ctx.now), (NodeId(3), Millis(heard))].into();
        let mut timer = after_failed_views(3);
        timer.update(&ctx, &core, &peers, &epoch.batcher, Some(Millis(0)));
        assert_eq!((timer.is_cut_off, timer.doublings()), expected, "at {now}");
        assert_eq!(timer.is_unserved, now == 3_000);
    }
}

#[test]
fn a_member_is_ahead_until_a_quorum_has_had_time_to_begin_its_view() {
    for (views, until) in [([4, 4], 9_000), ([4, 5], 9_000), ([5, 6], 5_000)] {
        let (mut ctx, Replica { mut core, mut peers, epoch, .. }) = pbft_replica(2);
        let mut timer = after_failed_views(3);
        assert!(!timer.is_ahead(&ctx, &core));
        (ctx.now, core.state.hard.view, core.state.phase) =
            (Millis(5_000), Term(5), Phase::Changing);
        for (node, view) in [3, 4].map(NodeId).into_iter().zip(views.map(Term)) {
            peers.standings.insert(node, Standing { view, ..Standing::default() });
            peers.last_heard.insert(node, ctx.now);
        }
        timer.update(&ctx, &core, &peers, &epoch.batcher, None);
        assert_eq!(first_time(&mut ctx, |ctx| !timer.is_ahead(ctx, &core)), Some(until));
    }
}

#[test]
fn commits_of_three_open_batches_are_deferred_once_and_the_newest_come_first() {
    let ((mut ctx, Replica { mut core, .. }), mut deferred) =
        (pbft_replica(2), DeferredCommits::default());
    let commit =
        |by, view, index| signed(by, Message::Commit { view: Term(view), at: at(index, 1) });
    deferred.on_commit(&ctx, Index(0));
    for (open, by, view, index, expected) in [
        (5, 1, 1, 2, false),
        (4, 1, 2, 2, false),
        (4, 1, 1, 4, false),
        (4, 1, 1, 2, true),
        (4, 1, 1, 2, false),
        (4, 1, 1, 3, true),
        (4, 1, 1, 1, true),
        (4, 3, 1, 1, true),
    ] {
        core.state.log = open_batches(open);
        assert_eq!(deferred.defer(&core, ctx.now, &commit(by, view, index)), expected);
    }
    assert_eq!(deferred.poll(ctx.now, &mut ctx.timers, &core, true), Some(commit(1, 1, 3)));
    ctx.now = Millis(10);
    deferred.on_commit(&ctx, Index(1));
    assert_eq!(
        first_time(&mut ctx, |ctx| deferred.poll(ctx.now, &mut ctx.timers, &core, false).is_some()),
        Some(20)
    );
    assert_eq!(
        (ctx.timers.next(), deferred.poll(ctx.now, &mut ctx.timers, &core, true)),
        (Millis(20), None)
    );
}
