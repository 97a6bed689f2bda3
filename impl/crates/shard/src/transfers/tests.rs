//! The window, the scheduler, streams, retention and reports, without a protocol.

use super::{
    Id, Margin,
    retention::Retained,
    stream::{PROBE, Stream},
    window::Window,
};
use crate::{
    Millis,
    context::Context,
    tests::parts::{self, LOCAL, first_time},
};
use roadstead_api::types::TransferStatus;
use roadstead_applier::{Chunk, GroupKey, Job, TransferId, Work};
use roadstead_spec::{Incarnation, Index, NodeId};
use roadstead_store::{Local, LogSize, space::Room};
use std::iter::from_fn;

const PEER: NodeId = NodeId(2);
const VIEW: TransferId = TransferId { sender: NodeId(1), number: 1 };
const USUAL: Margin = Margin::new(2, 2);
const URGENT: Margin = Margin::new(1, 2);
const WINDOW: usize = 1_000;
const MIB: u64 = 1 << 20;

fn id(local: u32) -> Id {
    Id { peer: PEER, local: Local(local) }
}

fn context() -> Context {
    let mut ctx = parts::context();
    ctx.options.limits.snapshot_window_bytes = WINDOW;
    ctx.options.limits.peer_queue_bytes = 10_000;
    ctx.net.links.insert(PEER);
    ctx
}

/// So many groups, from 11 on, each have a whole window in flight.
fn congested(senders: u32) -> Context {
    let mut ctx = context();
    for local in 11..11 + senders {
        ctx.transfers.follow_log(ctx.now, id(local), USUAL, 100);
        ctx.transfers.sent(id(local), WINDOW);
    }
    ctx
}

fn turns(ctx: &mut Context) -> Vec<u32> {
    from_fn(|| ctx.transfers.next(&ctx.options, &ctx.net)).take(100).map(|it| it.local.0).collect()
}

#[test]
fn the_window_grows_with_recent_acknowledgements_within_the_queue() {
    let limits = context().options.limits;
    for (acknowledged, ticks, queue_room, size) in [
        (0, 0, usize::MAX, 1_000),
        (1_600, 0, usize::MAX, 2_600),
        (1_600, 2, usize::MAX, 1_900),
        (1_600, 40, usize::MAX, 1_000),
        (50_000, 0, usize::MAX, 10_000),
        (50_000, 0, 7_000, 7_000),
        (50_000, 0, 1, 5_000),
    ] {
        let mut window = Window::default();
        window.acknowledge(LOCAL, acknowledged);
        (0..ticks).for_each(|_| window.tick());
        window.charge(LOCAL, size - 1);
        assert!(window.has_room(&limits, queue_room), "{size}");
        window.charge(LOCAL, 1);
        assert!(!window.has_room(&limits, queue_room), "{size}");
        window.charge(Local(2), 7);
        for (released, left, senders) in [(2, 5, 2), (5, 0, 1), (9, 0, 1)] {
            window.release(Local(2), released);
            assert_eq!((window.in_flight(), window.senders()), (size + left, senders));
        }
    }
}

#[test]
fn waiting_transfers_resume_by_urgency_and_then_by_length() {
    let mut ctx = congested(4);
    for (local, margin, entries) in
        [(1, Margin::LEARNER, 1), (2, USUAL, 9), (3, USUAL, 5), (4, URGENT, 50)]
    {
        ctx.transfers.follow_log(ctx.now, id(local), margin, entries);
        assert!(!ctx.transfers.may_send(&ctx.options, &ctx.net, id(local)));
    }
    assert!(turns(&mut ctx).is_empty());
    (11..15).for_each(|local| ctx.transfers.release(id(local), WINDOW - 1));
    assert!(
        !ctx.transfers.may_send(&ctx.options, &ctx.net, id(3))
            && ctx.transfers.may_send(&ctx.options, &ctx.net, id(4))
    );
    ctx.net.bulk_room.insert(PEER, 0);
    assert!(!ctx.transfers.may_send(&ctx.options, &ctx.net, id(3)) && turns(&mut ctx).is_empty());
    ctx.net.bulk_room.insert(PEER, 1);
    assert_eq!(turns(&mut ctx), [3, 2, 1]);
}

#[test]
fn a_full_window_allows_one_frame_each_to_four_transfers_and_to_running_snapshots() {
    let mut ctx = congested(3);
    ctx.transfers.queue_snapshot(ctx.now, id(1), USUAL);
    assert!(!ctx.transfers.is_admitted(id(1)));
    assert_eq!(turns(&mut ctx), [1]);
    assert!(ctx.transfers.is_admitted(id(1)) && !ctx.transfers.sends_log(id(1)));
    ctx.transfers.follow_log(ctx.now, id(2), USUAL, 1);
    assert!(ctx.transfers.sends_log(id(2)));
    for local in [2, 1] {
        assert!(ctx.transfers.may_send(&ctx.options, &ctx.net, id(local)));
        ctx.transfers.sent(id(local), 1);
        assert!(!ctx.transfers.may_send(&ctx.options, &ctx.net, id(local)));
    }
    assert!(!congested(32).transfers.are_many() && congested(33).transfers.are_many());
}

#[test]
fn only_one_more_urgent_snapshot_begins_while_others_wait_for_the_window() {
    for (margin, begun) in [(Margin::LEARNER, 0), (USUAL, 0), (URGENT, 1)] {
        let mut ctx = congested(4);
        assert!(!ctx.transfers.may_send(&ctx.options, &ctx.net, id(11)));
        (1..=2).for_each(|local| ctx.transfers.queue_snapshot(ctx.now, id(local), margin));
        assert_eq!(turns(&mut ctx).len(), begun, "{margin:?}");
    }
}

#[test]
fn snapshots_begin_in_order_of_arrival_within_the_limits_per_peer_and_node() {
    let mut ctx = context();
    let queue = |ctx: &mut Context, peer, locals: &[u32], margin| {
        for local in locals {
            ctx.transfers.queue_snapshot(ctx.now, Id { peer: NodeId(peer), ..id(*local) }, margin);
        }
        turns(ctx)
    };
    assert_eq!(queue(&mut ctx, 2, &[6, 5, 4, 3, 2, 1, 6], USUAL), [6, 5, 4, 3]);
    ctx.transfers.all_sent(id(6));
    assert_eq!(turns(&mut ctx), [2]);
    ctx.transfers.end_group(Local(5));
    assert_eq!(turns(&mut ctx), [1]);
    assert_eq!(queue(&mut ctx, 2, &[7], URGENT), [7]);
    assert_eq!(queue(&mut ctx, 3, &[1, 2, 3, 4], USUAL), [1, 2, 3], "eight views are open");
    assert_eq!(queue(&mut ctx, 4, &[1, 2], USUAL), [1], "each peer gets one");
}

#[test]
fn a_silent_log_transfer_first_leaves_the_window_and_then_expires() {
    for (peer, released, ended) in [(1, 13_001, 63_001), (2, 13_001, 63_001), (3, 6_001, 6_001)] {
        let (mut ctx, id) = (context(), Id { peer: NodeId(peer), local: LOCAL });
        ctx.transfers.follow_log(ctx.now, id, USUAL, 1);
        ctx.transfers.sent(id, 30);
        ctx.transfers.acknowledged(Millis(3_000), id, 10);
        for now in std::collections::BTreeSet::from([released - 1, released, ended - 1, ended]) {
            ctx.now = Millis(now);
            ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
            assert_eq!(ctx.transfers.in_flight(id.peer), if now < released { 20 } else { 0 });
            assert_eq!(ctx.transfers.contains(id), now < ended, "node {peer} at {now}");
        }
    }
}

#[test]
fn waiting_for_a_turn_does_not_count_as_silence() {
    for is_connected in [true, false] {
        let mut ctx = congested(4);
        ctx.transfers.follow_log(ctx.now, id(1), USUAL, 1);
        ctx.transfers.queue_snapshot(ctx.now, id(2), USUAL);
        assert!(
            !ctx.transfers.may_send(&ctx.options, &ctx.net, id(1))
                && !ctx.transfers.may_send(&ctx.options, &ctx.net, id(11))
        );
        ctx.net.links.retain(|_| is_connected);
        ctx.now = Millis(100_000);
        ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
        assert_eq!(
            [1, 2, 11].map(|it| ctx.transfers.contains(id(it))),
            [is_connected, true, false]
        );
    }
}

/// A running snapshot whose first four chunks, of 10 bytes each, were sent at 5,000 ms.
fn streaming() -> (Context, Stream) {
    let (mut ctx, key) = (context(), GroupKey { local: LOCAL, incarnation: Incarnation(1) });
    ctx.transfers.queue_snapshot(ctx.now, id(1), USUAL);
    turns(&mut ctx);
    let mut stream = Stream::new(ctx.now, key, PEER, VIEW);
    ctx.now = Millis(5_000);
    assert_eq!(stream.probe(&ctx), None, "nothing is in flight");
    (0..4).for_each(|sequence| stream.push(&mut ctx.out, chunk(sequence, 10)));
    assert_eq!(send(&mut ctx, &mut stream), [0, 1, 2, 3]);
    (ctx, stream)
}

fn chunk(sequence: u64, bytes: usize) -> Chunk {
    Chunk::new(VIEW, sequence, vec![0; bytes].into(), false)
}

fn send(ctx: &mut Context, stream: &mut Stream) -> Vec<u64> {
    from_fn(|| stream.next_chunk(ctx)).take(100).map(|it| it.sequence).collect()
}

fn await_probe(ctx: &mut Context, stream: &mut Stream) -> u64 {
    first_time(ctx, |ctx| stream.probe(ctx).is_some_and(|it| it.sequence == PROBE)).unwrap()
}

#[test]
fn a_stream_reads_ahead_by_a_mebibyte_and_by_one_to_eight_chunks() {
    for (bytes, ahead) in [(0, 8), (300 << 10, 3), (2 << 20, 1)] {
        let (mut ctx, mut stream) = streaming();
        stream.acknowledge(ctx.now, &mut ctx.transfers, 3);
        (4..19).for_each(|sequence| stream.push(&mut ctx.out, chunk(sequence, 10)));
        stream.push(&mut ctx.out, chunk(19, bytes));
        send(&mut ctx, &mut stream);
        let reads = ctx.out.jobs.iter().map(|job| match job {
            Job::Group(_, Work::SnapshotRead { sequence, .. }) => *sequence,
            other => panic!("{other:?}"),
        });
        assert!(reads.eq(0..20 + ahead), "{bytes}");
    }
}

#[test]
fn a_stream_closes_its_view_once_and_ends_with_the_last_acknowledgement() {
    let (mut ctx, mut stream) = streaming();
    assert!(
        stream.acknowledge(ctx.now, &mut ctx.transfers, 2)
            && !stream.acknowledge(ctx.now, &mut ctx.transfers, 2)
    );
    assert_eq!((stream.chunks_in_flight(), ctx.transfers.snapshot_bytes(id(1))), (2, 20));
    assert!(
        stream.acknowledge(ctx.now, &mut ctx.transfers, 4)
            && !stream.is_read()
            && !stream.is_delivered()
    );
    ctx.out.jobs.clear();
    stream.push(&mut ctx.out, Chunk { done: true, ..chunk(4, 10) });
    assert_eq!(send(&mut ctx, &mut stream), [4]);
    assert!(stream.is_read() && !stream.is_delivered());
    assert!(stream.acknowledge(ctx.now, &mut ctx.transfers, 5) && stream.is_delivered());
    (0..2).for_each(|_| stream.close(&mut ctx.out));
    assert!(matches!(ctx.out.jobs[..], [Job::Group(_, Work::SnapshotClose { .. })]));
}

#[test]
fn a_stream_probes_after_each_silent_timeout_until_it_stalls() {
    let (mut ctx, mut stream) = streaming();
    ctx.now = Millis(5_500);
    stream.push(&mut ctx.out, chunk(4, 10));
    send(&mut ctx, &mut stream);
    assert_eq!([(); 2].map(|()| await_probe(&mut ctx, &mut stream)), [6_001, 7_002]);
    ctx.now = Millis(7_500);
    stream.acknowledge(ctx.now, &mut ctx.transfers, 1);
    assert_eq!(await_probe(&mut ctx, &mut stream), 8_501);
    assert_eq!(first_time(&mut ctx, |ctx| stream.is_stalled(ctx)), Some(67_501));
}

#[test]
fn only_chunks_from_before_a_refused_probe_are_resent() {
    for (next, goes_on, resent) in [(0, false, 3), (1, true, 3), (3, true, 1), (4, true, 0)] {
        let (mut ctx, mut stream) = streaming();
        stream.acknowledge(ctx.now, &mut ctx.transfers, 1);
        assert!(
            stream.on_refusal(&mut ctx.transfers, next) && send(&mut ctx, &mut stream).is_empty()
        );
        await_probe(&mut ctx, &mut stream);
        stream.acknowledge(ctx.now, &mut ctx.transfers, next.min(3));
        assert_eq!(stream.on_refusal(&mut ctx.transfers, next), goes_on);
        assert_eq!(send(&mut ctx, &mut stream).len(), resent, "{next}");
    }
}

#[test]
fn refusals_of_frames_from_before_a_resend_are_ignored() {
    for (probes, reconnects, acknowledged, ignored) in
        [(0, false, 1, 3), (2, false, 4, 5), (20, false, 1, 16), (2, true, 1, 0), (2, false, 5, 0)]
    {
        let (mut ctx, mut stream) = streaming();
        stream.acknowledge(ctx.now, &mut ctx.transfers, 1);
        (0..probes).for_each(|_| _ = await_probe(&mut ctx, &mut stream));
        stream.rewind(&mut ctx.transfers);
        assert_eq!(ctx.transfers.in_flight(PEER), 0);
        if reconnects {
            stream.on_disconnect();
        }
        (4..6).for_each(|sequence| stream.push(&mut ctx.out, chunk(sequence, 10)));
        assert_eq!(send(&mut ctx, &mut stream), [1, 2, 3, 4, 5]);
        stream.acknowledge(ctx.now, &mut ctx.transfers, acknowledged);
        await_probe(&mut ctx, &mut stream);
        let rewinds = |_| {
            stream.on_refusal(&mut ctx.transfers, acknowledged) && stream.chunks_in_flight() == 0
        };
        assert_eq!((0..30).position(rewinds), Some(ignored));
    }
}

#[test]
fn logs_are_retained_within_their_own_limit_and_that_of_the_node() {
    // All sizes count entries. A gibibyte has 16.
    const ENTRY: u64 = 64 * MIB;
    let mut size = LogSize::default();
    (1..=100).for_each(|index| size.append(Index(index), ENTRY));
    let log = (&size, Index(100));
    for (snapshot, state, spare, expected) in [
        (1, 0, None, [10, 0]),
        (1, 0, Some(500), [16, 16]),
        (3, 0, Some(500), [30, 30]),
        (3, 5, Some(55), [40, 15]),
        (20, 0, None, [90, 90]),
    ] {
        let (mut shard, mut both) = (parts::shard(), <[Retained; 2]>::default());
        spare.into_iter().for_each(|it| shard.set_spare_space(it * ENTRY));
        let ctx = &mut shard.ctx;
        ctx.options.limits.snapshot_bytes = snapshot * ENTRY;
        for place in [0, 1, 0, 1] {
            let (it, kept) = (&mut both[place], expected[place]);
            it.update(ctx, log, Some(Index(10)), state * ENTRY);
            assert_eq!((it.bytes, it.limit(Index(100)).0), (kept * ENTRY, 100 - kept));
            assert_eq!(it.limit(Index(5)), Index(5));
        }
        ctx.space.set(ctx.now, Room::Tight);
        both[0].update(ctx, log, Some(Index(10)), 0);
        assert_eq!((both[0].bytes, both[0].limit(Index(100))), (0, Index(100)));
    }
}

#[test]
fn the_status_lists_running_transfers_first_and_omits_brief_lags() {
    let mut shard = parts::shard();
    let [own, queued, log, snapshot] = [1, 2, 3, 4].map(|it| Id { peer: NodeId(it), local: LOCAL });
    shard.ctx.transfers.queue_snapshot(Millis(0), snapshot, USUAL);
    turns(&mut shard.ctx);
    let transfers = &mut shard.ctx.transfers;
    transfers.acknowledged(Millis(0), snapshot, 70);
    transfers.observe_log(Millis(0), own, None);
    transfers.observe_log(Millis(500), log, Some(30));
    transfers.queue_snapshot(Millis(1_000), queued, USUAL);
    assert_eq!(shard.reports().transfers().len(), 2);
    shard.ctx.now = Millis(1_500);
    let all = shard.reports().transfers();
    let all = all.iter().map(|it| (it.to, &*it.phase, it.sent_bytes, it.log_bytes, it.seconds));
    let expected = [
        (4, TransferStatus::SNAPSHOT, 70, 0, 1.5),
        (3, TransferStatus::LOG, 0, 30, 1.0),
        (2, TransferStatus::QUEUED, 0, 0, 0.5),
    ];
    assert_eq!(Vec::from_iter(all), expected);
}

#[test]
fn an_alarm_reports_how_fast_the_backlog_has_grown_over_ten_timeouts() {
    const MB: u64 = 1_000_000;
    let mut shard = parts::shard();
    shard.ctx.transfers.queue_snapshot(Millis(0), id(1), USUAL);
    turns(&mut shard.ctx);
    for (now, backlog, delivered, is_paced, expected) in [
        (0, Some(MB), 0, false, None),
        (9_999, Some(9 * MB), 3 * MB, false, None),
        (10_000, Some(9 * MB), 0, false, Some((0.0, " 0.50 MB/s"))),
        (20_000, Some(9 * MB + MIB - 1), 0, false, Some((10.0, " 0.50 MB/s"))),
        (30_000, Some(9 * MB + MIB), 0, false, Some((20.0, " 0.05 MB/s"))),
        (40_000, Some(20 * MB), 0, true, None),
        (50_000, Some(17 * MB), 0, false, None),
        (60_000, None, 0, false, Some((0.0, " 2.00 MB/s"))),
    ] {
        let ctx = &mut shard.ctx;
        ctx.now = Millis(now);
        ctx.transfers.set_log_bytes(id(1), backlog);
        ctx.transfers.acknowledged(ctx.now, id(1), delivered as usize);
        if is_paced {
            ctx.transfers.paced(PEER);
        }
        ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
        let alarm = shard.reports().falling_behind().next();
        assert_eq!(alarm.as_ref().map(|it| it.seconds), expected.map(|it| it.0), "at {now}");
        assert!(
            alarm.zip(expected).is_none_or(|(it, (_, rate))| it.reason.contains(rate)),
            "at {now}"
        );
    }
    shard.ctx.net.links.clear();
    shard.ctx.transfers.tick(shard.ctx.now, &shard.ctx.options, &shard.ctx.net);
    assert_eq!(shard.reports().falling_behind().count(), 0);
}
