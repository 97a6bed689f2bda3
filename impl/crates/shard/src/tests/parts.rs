//! Fixtures for tests that call one part of a shard directly. The timers are the default ones: a
//! heartbeat interval of 100 ms, and an election timeout of 1,000 ms.

use super::{frames, group::Kind, host::Host, options, sent::name};
use crate::{
    Millis, Shard,
    context::Context,
    pbft, raft,
    slot::{Phase, Running},
};
use roadstead_base::{frame::Frame, settings::Limits};
use roadstead_spec::{
    NodeId,
    wire::{Lane, Version},
};
use roadstead_store::Local;

/// The place of the only group.
pub(crate) const LOCAL: Local = Local(1);

/// The context of node 1, without groups or connections.
pub(crate) fn context() -> Context {
    Shard::new(options(NodeId(1)), 0).ctx
}

/// Node 1 at time 0, connected to the other three voters of a new Raft group.
pub(crate) fn shard() -> Shard {
    started(Kind::Raft, NodeId(1))
}

fn started(kind: Kind, node: NodeId) -> Shard {
    let members = [1, 2, 3, 4].map(NodeId);
    let mut host = Host::new(kind, node, &members, Limits::default());
    for _ in 0..4 {
        host.turn(Millis(0));
    }
    host.shard.ctx.net.links.extend(members.into_iter().filter(|it| *it != node));
    host.shard
}

/// The replica of [`shard`].
pub(crate) fn raft_replica() -> (Context, raft::Replica) {
    let mut shard = shard();
    let phase = shard.groups.slots.pop().flatten().unwrap().phase;
    let Phase::Running(Running::Raft(replica)) = phase else { panic!("not running") };
    (shard.ctx, *replica)
}

/// One of four connected members of a new PBFT group. Node 1 is the primary.
pub(crate) fn pbft_replica(node: u32) -> (Context, pbft::Replica) {
    let mut shard = started(Kind::Pbft, NodeId(node));
    let phase = shard.groups.slots.pop().flatten().unwrap().phase;
    let Phase::Running(Running::Pbft(replica)) = phase else { panic!("not running") };
    (shard.ctx, *replica)
}

/// The frames that were sent since the last call, each with its receiver and lane.
pub(crate) fn take_frames(ctx: &mut Context) -> Vec<(u32, Lane, Frame)> {
    let mut all = Vec::new();
    for ((to, lane), bytes) in ctx.net.frames.take() {
        all.extend(frames(Version::Extended, bytes).into_iter().map(|it| (to.0, lane, it)));
    }
    all
}

/// Advances the clock until something holds, and returns that time. Gives up at 200 seconds.
pub(crate) fn first_time(
    ctx: &mut Context,
    mut holds: impl FnMut(&mut Context) -> bool,
) -> Option<u64> {
    (ctx.now.0..200_000).find(|now| {
        ctx.now = Millis(*now);
        holds(ctx)
    })
}

/// Takes all frames, and returns the receivers of those with this [name].
pub(crate) fn receivers(ctx: &mut Context, of: &str) -> Vec<u32> {
    take_frames(ctx).iter().filter(|it| name(&it.2) == of).map(|it| it.0).collect()
}
