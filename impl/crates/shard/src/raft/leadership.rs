//! Leadership transfer (dissertation §3.10), so that nobody waits for an election timeout. A leader
//! transfers when its node stops, when an operator asks, when the preferred leader is back, when
//! it is [slow](super::slow_leader), when it is [outranked](super::priorities), and when another
//! voter [reaches more members](super::partitions).
//!
//! While a leader has a transfer target it rejects writes, as a group without a leader does:
//! nothing has happened, and the client tries again.
//!
//! This module decides only *when* the core steps [`Event::Transfer`]; it cannot harm safety.

use super::{Replica, core::Core};
use crate::{
    context::Context,
    leadership::NotPassedOn,
    outgoing::{Outgoing, encoded},
};
use roadstead_spec::{
    NodeId,
    balance::preference,
    priority::{Candidate, successor},
    raft::{Event, Flow},
    wire::{ExtendedHeader, Lane, body::NotTaken},
};
use std::cmp::Reverse;

/// Entries that a transfer target may lack: the group accepts no writes until it has them.
const LAG_MAX: u64 = 1_000;

impl Replica {
    /// Transfers to a peer that has come back, if it should lead. Returns whether that has begun.
    pub(crate) fn hand_back(&mut self, ctx: &mut Context, peer: NodeId) -> bool {
        let is_due = self.preference.may_yield(ctx.now) && preferred(ctx, &self.core) == Some(peer);
        if is_due {
            self.step(ctx, transfer(&self.core, peer));
        }
        is_due
    }

    /// See [`crate::Shard::start_first_election`].
    pub(crate) fn start_first_election(&mut self, ctx: &mut Context) {
        self.election.skip_first(ctx.now, &mut ctx.timers, &self.core);
    }

    pub(crate) fn pass_on(&mut self, ctx: &mut Context, to: NodeId) -> Result<(), NotPassedOn> {
        let Some(event) = transfer_to(ctx, &self.core, to)? else { return Ok(()) };
        self.step(ctx, event);
        let target = self.core.state.as_leader().and_then(|leader| leader.heir);
        if target == Some(to) { Ok(()) } else { Err(NotPassedOn::TooEarly) }
    }
}

/// Checks an operator's choice of target. There is no event if that is this leader.
fn transfer_to(ctx: &Context, core: &Core, to: NodeId) -> Result<Option<Event>, NotPassedOn> {
    match to {
        _ if !core.leads() => Err(NotPassedOn::NotLeader { leader: core.state.leader() }),
        _ if !core.config().is_voter(to) => Err(NotPassedOn::NoMember(to)),
        _ if to == ctx.options.node => Ok(None),
        _ if core.offers.of(&ctx.leadership, to).priority == 0 => Err(NotPassedOn::NoMember(to)),
        _ if !ctx.net.reaches(core.group, to) => Err(NotPassedOn::Away(to)),
        _ if ctx.net.legacy.speaks_legacy(to) => Err(NotPassedOn::TooOld(to)),
        _ if ctx.leadership.targets.stops(ctx.now, to) => Err(NotPassedOn::Stops(to)),
        _ => Ok(Some(transfer(core, to))),
    }
}

/// The event that begins a transfer.
pub(crate) fn transfer(core: &Core, to: NodeId) -> Event {
    tracing::debug!(group = %core.group, %to, "transferring leadership");
    Event::Transfer { to }
}

/// The voters that are being replicated to and could take over, in the order of preference.
pub(super) fn candidates(ctx: &Context, core: &Core) -> impl Iterator<Item = Candidate> {
    let order = preference(core.group, &core.config().voters().collect());
    order.into_iter().filter(move |peer| may_lead(ctx, *peer)).filter_map(move |node| {
        Some(Candidate {
            node,
            offer: core.offers.of(&ctx.leadership, node),
            lags: lag(core, node)? > LAG_MAX,
        })
    })
}

/// The candidates for a leader that could stay: those that would leave no more members cut off.
pub(super) fn well_connected(ctx: &Context, core: &Core) -> impl Iterator<Item = Candidate> {
    let reach = &ctx.net.nodes.topology.reach;
    candidates(ctx, core).filter(move |it| !reach.reaches_less(core.config(), it.node))
}

/// Who takes over from a node that stops.
pub(crate) fn best_target(ctx: &Context, core: &Core) -> Option<NodeId> {
    successor(candidates(ctx, core))
}

/// The voter that has most of the log, and so a quick disk.
pub(super) fn furthest_target(ctx: &Context, core: &Core) -> Option<NodeId> {
    let targets = candidates(ctx, core).filter(|it| it.offer.priority > 0);
    targets.filter_map(|it| Some((lag(core, it.node)?, it.node))).min().map(|(_, peer)| peer)
}

/// The preferred leader among the connected voters of the highest priority, if it is a peer that
/// can take over now.
fn preferred(ctx: &Context, core: &Core) -> Option<NodeId> {
    core.state.as_leader().filter(|leader| leader.heir.is_none())?;
    let is_there = |voter: &NodeId| *voter == ctx.options.node || ctx.net.links.contains(voter);
    let priority = |voter: NodeId| {
        if voter == ctx.options.node {
            ctx.leadership.priorities.own.of(core.group)
        } else {
            core.offers.of(&ctx.leadership, voter).priority
        }
    };
    let order = preference(core.group, &core.config().voters().collect());
    let first = order.into_iter().filter(is_there).min_by_key(|voter| Reverse(priority(*voter)))?;
    successor(
        well_connected(ctx, core).filter(|it| it.node == first && it.offer.is_ready && !it.lags),
    )
}

/// How many entries a follower lacks; `None` while it is probed or needs a snapshot.
fn lag(core: &Core, peer: NodeId) -> Option<u64> {
    let progress = core.state.as_leader()?.peers.get(peer)?;
    let is_replicated = matches!(progress.flow, Flow::Replicate { .. });
    is_replicated.then(|| core.state.log.last().0.saturating_sub(progress.matched.0))
}

fn may_lead(ctx: &Context, peer: NodeId) -> bool {
    ctx.net.links.contains(&peer)
        && !ctx.leadership.targets.stops(ctx.now, peer)
        && !ctx.space.is_short_at(peer, ctx.now)
}

/// Whether this member refuses to take over. One of priority 0 accepts only from a leader that is
/// cut off from other members.
pub(super) fn declines(ctx: &Context, core: &Core) -> bool {
    let is_cut_off = |leader| ctx.net.nodes.topology.reach.reaches_less(core.config(), leader);
    let is_needed = core.state.leader().is_some_and(is_cut_off);
    ctx.leadership.is_stopping
        || (ctx.leadership.priorities.own.of(core.group) == 0 && !is_needed)
        || ctx.disk.is_slow()
}

/// Answers a TimeoutNow that this member [`declines`]. To the core the message is lost.
pub(super) fn decline(frames: &mut Outgoing, core: &Core, leader: NodeId, header: &ExtendedHeader) {
    let answer = NotTaken { refused: header.message_type, index: header.index };
    encoded(answer.encode_busy(&core.route(leader), frames.to(leader, Lane::Control)));
}

#[cfg(test)]
mod tests;
