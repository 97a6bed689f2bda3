//! When a PBFT member may [sleep](crate::quiet), and how its timers go on afterwards.
//!
//! A primary that lies gains nothing by it. A backup sleeps only where a quorum reports to stand,
//! and not while it waits for any request: with that it wakes the others, as it would complain to
//! them.

use super::Replica;
use crate::{
    context::{Context, Network},
    lag::Level,
    member::Member,
};
use roadstead_spec::{NodeId, pbft::Phase, quiet::Rest, wire::body::Standing};

/// See [`Member::rest`].
pub(super) fn rest(replica: &Replica, ctx: &Context) -> Option<Rest> {
    let Replica { core, checkpoints, log, .. } = replica;
    let is_idle = !replica.is_busy()
        && core.votes()
        && replica.epoch.handover.is_idle()
        && replica.reconfiguration().uninformed(&ctx.net).is_empty()
        && replica.apply.applied.index == core.committed()
        && replica.epoch.batcher.queue.is_empty()
        && replica.epoch.timer.is_idle()
        && replica.epoch.catch_up.is_idle()
        && checkpoints.is_idle()
        && replica.epoch.state_sender.is_idle()
        && replica.state_receiver.is_idle()
        && replica.lag.level() == Level::KeepsUp
        && !replica.is_checkpoint_wanted()
        && !replica.wants_checkpoint(ctx);
    let must_act = core.leads()
        && (core.state.phase == Phase::Active { resumed: true }
            || checkpoints.requested
            || checkpoints.is_due(ctx, core, log, false));
    if !is_idle || must_act || !is_agreed(replica, &ctx.net) {
        return None;
    }
    Some(Rest { leader: replica.leader()?, term: core.view(), last: core.committed() })
}

/// Whether a quorum stands where this member does, and nobody who is connected stands elsewhere.
fn is_agreed(replica: &Replica, net: &Network) -> bool {
    let place = |it: &Standing| (it.view, it.entered, it.committed, it.last);
    let (own, standings) = (place(&replica.standing()), replica.peers.standings.iter());
    let equal = standings.clone().filter(|(_, it)| place(it) == own).count();
    let differs = |(id, it): (&NodeId, &Standing)| place(it) != own && net.links.contains(id);
    equal + 1 >= replica.core.quorum() && !standings.clone().any(differs)
}

/// See [`Member::wake`].
pub(super) fn wake(replica: &mut Replica, ctx: &Context) {
    replica.epoch.timer.on_wake(ctx.now);
    for (member, last_heard) in &mut replica.peers.last_heard {
        *last_heard = ctx.node_heard(*member).unwrap_or_default().max(*last_heard);
    }
}
