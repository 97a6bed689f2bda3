//! Tests of the order in which the transfers of many groups to one peer run.

use super::options;
use crate::{
    Shard,
    context::Context,
    transfers::{Id, Margin},
};
use roadstead_spec::NodeId;
use roadstead_store::prefix::Local;
use std::iter::from_fn;

const USUAL: Margin = Margin::new(4, 3);
const URGENT: Margin = Margin::new(2, 2);
const FRAME_BYTES: usize = 128 << 10;

fn context() -> Context {
    let mut ctx = Shard::new(options(NodeId(1)), 0).ctx;
    ctx.net.links.insert(id(0).peer);
    ctx
}

const fn id(group: u32) -> Id {
    Id { peer: NodeId(2), local: Local(group) }
}

fn due(ctx: &mut Context) -> Vec<u32> {
    from_fn(|| ctx.transfers.next(&ctx.options, &ctx.net)).map(|id| id.local.0).collect()
}

fn send_frame(ctx: &mut Context, group: u32, margin: Margin, entries: u64) -> bool {
    ctx.transfers.follow_log(ctx.now, id(group), margin, entries);
    let may_send = ctx.transfers.may_send(&ctx.options, &ctx.net, id(group));
    if may_send {
        ctx.transfers.sent(id(group), FRAME_BYTES);
    }
    may_send
}

#[test]
fn four_snapshots_run_at_a_time_and_the_most_urgent_first() {
    let ctx = &mut context();
    for group in 1..=16 {
        let margin = [Margin::LEARNER, USUAL][usize::from(group > 1)];
        ctx.transfers.queue_snapshot(ctx.now, id(group), if group == 9 { URGENT } else { margin });
    }
    assert_eq!(due(ctx), [9, 2, 3, 4]);
    ctx.transfers.queue_snapshot(ctx.now, id(5), USUAL);
    ctx.transfers.end(id(9));
    assert_eq!(due(ctx), [5], "asking again keeps its place");
    ctx.transfers.queue_snapshot(ctx.now, id(16), URGENT);
    assert_eq!(due(ctx), [16], "less urgent ones do not hold it up");
}

#[test]
fn all_groups_share_one_window() {
    let ctx = &mut context();
    let sent = (1..=12).filter(|it| send_frame(ctx, *it, USUAL, (100 - it).into())).count();
    assert_eq!(sent * FRAME_BYTES, ctx.options.limits.snapshot_window_bytes);
    assert!(!send_frame(ctx, 13, URGENT, 1_000) && due(ctx).is_empty());
    ctx.transfers.acknowledged(ctx.now, id(1), FRAME_BYTES);
    assert!(!send_frame(ctx, 1, USUAL, 98), "others come first");
    assert_eq!(due(ctx), [13, 12, 11, 10, 9, 1]);
}

#[test]
fn a_replica_that_does_not_respond_blocks_no_other() {
    let ctx = &mut context();
    assert_eq!((0..99).filter(|_| send_frame(ctx, 1, URGENT, 1)).count(), 8);
    assert_eq!((0..99).filter(|_| send_frame(ctx, 2, USUAL, 1)).count(), 1);
    ctx.now = ctx.now.plus(10_001);
    ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
    assert_eq!(ctx.transfers.in_flight(NodeId(2)), 0);
    assert_eq!(due(ctx), [1, 2]);
    ctx.now = ctx.now.plus(50_000);
    ctx.transfers.tick(ctx.now, &ctx.options, &ctx.net);
    assert!(!ctx.transfers.contains(id(1)));
}
