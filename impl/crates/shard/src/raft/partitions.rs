//! Moves leadership around a partial partition, as [`roadstead_spec::reach`] decides.
//!
//! Reports are exchanged between nodes, not groups. A sleeping group wakes only if it has a voter to
//! transfer to.

use super::{Replica, leadership};
use crate::context::Context;
use roadstead_spec::{
    NodeId,
    priority::{Backoff, Candidate},
    wire::body::Members,
};
use std::cmp::Reverse;

/// Election timeouts between two transfers of a group, at first.
const RETRY_TIMEOUTS: u64 = 4;

/// The transfers that one member has begun because of a partition.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    target: Option<NodeId>,
    /// Also follows a success: a target with a slow disk hands the group back.
    pause: Backoff,
}

/// Once per tick. Nobody acknowledges a report, so it is repeated with each election timeout.
/// Returns whether there is news for groups that sleep.
pub(crate) fn report_links(ctx: &mut Context) -> bool {
    let is_heard = |peer: &NodeId| ctx.net.nodes.liveness.is_up(*peer);
    let heard = ctx.net.links.iter().copied().filter(is_heard).collect();
    let has_changed = ctx.net.nodes.topology.reach.observe(heard);
    ctx.net.nodes.topology.ticks += 1;
    let is_due = ctx.net.nodes.topology.ticks * ctx.heartbeat_ms() >= ctx.shortest_wait();
    if !has_changed && !is_due {
        return false;
    }
    for to in ctx.net.links.clone() {
        let report = Members::Reach(ctx.net.nodes.topology.reach.report(to));
        ctx.net.send_members(&ctx.net.route(to), &report);
    }
    if !is_due {
        return false;
    }
    ctx.net.nodes.topology.ticks = 0;
    let has_news = ctx.net.nodes.topology.reach.age();
    has_news
        && (ctx.net.nodes.topology.reach.is_partitioned() || ctx.leadership.priorities.are_used)
}

impl Replica {
    /// Once per tick: a leader transfers to a voter that reaches more members.
    pub(super) fn bridge_partition(&mut self, ctx: &mut Context) {
        if let Some(to) = self.better_connected(ctx)
            && self.yield_to(ctx, to)
        {
            let group = self.core.group;
            roadstead_base::group_warn!(%group, %to, "transferring leadership to a voter that reaches more members");
            self.bridging.target = Some(to);
            self.bridging.pause.begin(ctx.now.0, RETRY_TIMEOUTS * ctx.election_ms());
        }
    }

    /// The voter that this leader should transfer to now. A membership change is no obstacle: it may
    /// be waiting for the member that is cut off.
    pub(super) fn better_connected(&self, ctx: &Context) -> Option<NodeId> {
        let (core, reach) = (&self.core, &ctx.net.nodes.topology.reach);
        let leader = core.state.as_leader().filter(|_| reach.is_partitioned())?;
        let is_free = leader.heir.is_none()
            && core.state.commit >= leader.opened_at
            && self.bridging.pause.is_over(ctx.now.0);
        if !is_free {
            return None;
        }
        let better = leadership::candidates(ctx, core).filter(|it| {
            !it.lags
                && self.membership.runs_at(&ctx.net, core, it.node)
                && reach.reaches_more(core.config(), it.node)
        });
        // The last target has not kept the group, so any other comes first. Priority 0 is a last
        // resort, as in an election.
        let rank =
            |it: &Candidate| (self.bridging.target == Some(it.node), Reverse(it.offer.priority));
        better.min_by_key(rank).map(|it| it.node)
    }
}
