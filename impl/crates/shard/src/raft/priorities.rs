//! Brings a group to its voter of the highest [priority].
//!
//! A follower whose priority is not the default tells its leader, and says whether it is ready to
//! lead. The leader transfers to one that outranks it. A member that loses the leadership in any
//! other way is not ready for a while: the cause, such as a slow disk, may show only when it leads.
//! Nor is one that has lost the election that a transfer began. A member of the default priority
//! cannot say so, and therefore a leader of priority 0 waits if elections before its own have failed.
//!
//! A group sleeps through all pauses. Its rest ends when there is something to say or to transfer.

use super::{Replica, leadership};
use crate::{context::Context, lag::Level, leadership::Leadership, member::Member, timers::Millis};
use roadstead_spec::{
    NodeId, Term,
    priority::{self, Backoff, DEFAULT, Offer},
    raft::{Role, State},
    wire::body::Members,
};
use std::collections::BTreeMap;

/// Nobody acknowledges an offer, so it is repeated: twice before an idle group falls asleep.
const REPEAT_TICKS: u64 = 4;
/// Election timeouts for which a node must have been connected: it may be restarted once more.
const SETTLED_TIMEOUTS: u64 = 5;
/// Election timeouts between two transfers, at first. One that fails stops writes for one of them.
const RETRY_TIMEOUTS: u64 = 4;
/// Election timeouts for which a member that has failed to lead is passed over, at first.
const DEPOSED_TIMEOUTS: u64 = 60;
/// Transfers that a node begins with one tick. Their campaigns need no permits.
const TRANSFERS_MAX: usize = 50;

/// What a leader was told in its term, and when.
#[derive(Debug, Default)]
pub(super) struct Offers(BTreeMap<NodeId, (Millis, Offer)>);

impl Offers {
    /// An offer ends with its connection: the peer may have been restarted with the default.
    pub(super) fn of(&self, leadership: &Leadership, peer: NodeId) -> Offer {
        let current =
            self.0.get(&peer).filter(|(at, _)| *at >= leadership.targets.connected_at(peer));
        current.map_or(Offer::SILENT, |(_, offer)| *offer)
    }
}

/// What one member remembers.
#[derive(Debug, Default)]
pub(super) struct Preference {
    /// Its priority at the last tick.
    priority: Option<u8>,
    /// Its last offer, and when it was sent.
    told: Option<(Term, Offer)>,
    told_at: Millis,
    deposed: Backoff,
    elected: Millis,
    /// The target that it has yielded to, until the outcome is known.
    target: Option<NodeId>,
    retry: Backoff,
    /// A transfer has made it a candidate, and no leader has been known since.
    is_taking_over: bool,
    /// It leads with priority 0 because others have failed to, so it does not yield.
    last_resort: Backoff,
    /// The commit index is not stored, so terms up to this one may have had a working leader.
    term_at_start: Term,
}

impl Preference {
    pub(super) fn new(term_at_start: Term) -> Self {
        Self { term_at_start, ..Self::default() }
    }

    /// Whether no backoff keeps this leader from transferring to a voter that is merely preferred.
    pub(super) fn may_yield(&self, now: Millis) -> bool {
        self.retry.is_over(now.0) && self.last_resort.is_over(now.0)
    }

    /// Called after the core has received a TimeoutNow.
    pub(super) fn on_timeout_now(&mut self, state: &State) {
        self.is_taking_over |= matches!(state.role, Role::Candidate { .. });
    }
}

/// Once per tick. Returns whether a peer has settled: groups that sleep may have waited for that.
pub(crate) fn tick(ctx: &mut Context) -> bool {
    let before = std::mem::replace(&mut ctx.leadership.priorities.ticked, ctx.now);
    ctx.leadership.priorities.transfers = 0;
    let has_just_settled = |peer: &NodeId| {
        let at = settled_at(ctx, *peer);
        before < at && at <= ctx.now
    };
    ctx.leadership.priorities.are_used && ctx.net.links.iter().any(has_just_settled)
}

fn settled_at(ctx: &Context, peer: NodeId) -> Millis {
    ctx.leadership.targets.connected_at(peer).plus(SETTLED_TIMEOUTS * ctx.election_ms())
}

impl Replica {
    /// Once per tick: a follower makes its offer, and a leader that is outranked transfers.
    pub(super) fn follow_priorities(&mut self, ctx: &mut Context) {
        if !ctx.leadership.priorities.are_used {
            return;
        }
        self.update_pauses(ctx);
        let is_due = ctx.now.since(self.preference.told_at) >= REPEAT_TICKS * ctx.heartbeat_ms();
        if let Some((leader, offer)) = self.offer(ctx)
            && (is_due || self.is_new(ctx, leader, offer))
        {
            self.preference.told = Some((self.core.state.hard.term, offer));
            self.preference.told_at = ctx.now;
            ctx.net.send_members(&self.core.route(leader), &Members::Priority(offer));
        }
        if let Some(to) = self.outranked_by(ctx)
            && self.yield_to(ctx, to)
        {
            self.preference.retry.begin(ctx.now.0, RETRY_TIMEOUTS * ctx.election_ms());
        }
    }

    /// Begins a transfer after which this member is still ready to lead. Returns false if the node
    /// has begun too many with this tick.
    pub(super) fn yield_to(&mut self, ctx: &mut Context, to: NodeId) -> bool {
        let has_permit = ctx.leadership.priorities.transfers < TRANSFERS_MAX;
        if has_permit {
            ctx.leadership.priorities.transfers += 1;
            self.preference.target = Some(to);
            self.step(ctx, leadership::transfer(&self.core, to));
        }
        has_permit
    }

    /// Whether [`Self::follow_priorities`] has more to do than to repeat an offer.
    pub(super) fn has_priority_work(&self, ctx: &Context) -> bool {
        ctx.leadership.priorities.are_used
            && (self.offer(ctx).is_some_and(|(leader, offer)| self.is_new(ctx, leader, offer))
                || self.outranked_by(ctx).is_some())
    }

    pub(super) fn on_offer(
        &mut self,
        now: Millis,
        leadership: &mut Leadership,
        from: NodeId,
        offer: Offer,
    ) {
        if self.core.leads() && self.core.config().part(from).is_some() {
            leadership.priorities.are_used = true;
            self.core.offers.0.insert(from, (now, offer));
        }
    }

    /// This member has begun to lead, or has ceased to.
    pub(super) fn leadership_changed(&mut self, ctx: &Context) {
        self.core.offers.0.clear();
        let (it, core) = (&mut self.preference, &self.core);
        let pause = DEPOSED_TIMEOUTS * ctx.election_ms();
        if core.leads() {
            (it.elected, it.is_taking_over) = (ctx.now, false);
            let last_working = core.id_at(core.state.commit).term.max(it.term_at_start);
            let own = ctx.leadership.priorities.own.of(core.group);
            if priority::is_last_resort(own, core.state.hard.term, last_working) {
                roadstead_base::group_warn!(
                    group = %core.group,
                    "this node became leader despite its priority 0, after failed elections; \
                     delaying the leadership transfer to a voter with a higher priority"
                );
                it.last_resort.begin(ctx.now.0, pause);
            }
        } else if it.target.is_none() {
            it.deposed.begin(ctx.now.0, pause);
        }
    }

    /// A new priority counts at once, and a transfer that has succeeded delays no further one.
    fn update_pauses(&mut self, ctx: &Context) {
        let (it, state) = (&mut self.preference, &self.core.state);
        let priority = Some(ctx.leadership.priorities.own.of(self.core.group));
        if std::mem::replace(&mut it.priority, priority) != priority {
            (it.deposed, it.retry, it.last_resort) = Default::default();
            it.is_taking_over = false;
        }
        if state.leader().is_some() && std::mem::take(&mut it.is_taking_over) {
            roadstead_base::group_warn!(
                group = %self.core.group,
                "lost the election after a leadership transfer to this node; check the latency of \
                 its disk and network"
            );
            it.deposed.begin(ctx.now.0, DEPOSED_TIMEOUTS * ctx.election_ms());
        }
        let is_open = state.as_leader().is_some_and(|leader| leader.heir.is_some());
        if let Some(leader) = state.leader().filter(|_| !is_open)
            && it.target.take() == Some(leader)
        {
            it.retry = Backoff::default();
        }
    }

    /// What this member has to say to which leader. The default is said only to take back an offer.
    fn offer(&self, ctx: &Context) -> Option<(NodeId, Offer)> {
        let (state, priority) =
            (&self.core.state, ctx.leadership.priorities.own.of(self.core.group));
        let leader = state.leader().filter(|leader| *leader != state.id)?;
        if ctx.net.legacy.speaks_legacy(leader) {
            return None;
        }
        if priority == DEFAULT {
            let has_told = self.preference.told.is_some_and(|(term, _)| term == state.hard.term);
            return has_told.then_some((leader, Offer::SILENT));
        }
        let is_ready = self.preference.deposed.is_over(ctx.now.0)
            && self.lag.level() == Level::KeepsUp
            && self.condition().trouble.is_none()
            && !ctx.space.is_short()
            && !ctx.disk.is_slow()
            && !ctx.leadership.is_stopping;
        Some((leader, Offer { priority, is_ready }))
    }

    /// Whether the leader may lack this offer. One ends with its connection, and the leader may see
    /// the next connection a little later than this node.
    fn is_new(&self, ctx: &Context, leader: NodeId, offer: Offer) -> bool {
        let linked = ctx.leadership.priorities.linked.get(&leader).copied().unwrap_or_default();
        let connected = ctx.leadership.targets.connected_at(leader).max(linked);
        self.preference.told != Some((self.core.state.hard.term, offer))
            || self.preference.told_at < connected.plus(ctx.heartbeat_ms())
    }

    /// The voter that this leader should transfer to now.
    fn outranked_by(&self, ctx: &Context) -> Option<NodeId> {
        let (core, own) = (&self.core, ctx.leadership.priorities.own.of(self.core.group));
        let leader = core.state.as_leader()?;
        // Only then does silence mean the default.
        let has_listened = |since| ctx.now.since(since) >= 2 * REPEAT_TICKS * ctx.heartbeat_ms();
        let is_free = leader.heir.is_none()
            && core.state.commit >= leader.opened_at
            && !core.state.is_changing()
            && !ctx.leadership.is_stopping
            && has_listened(self.preference.elected)
            && self.preference.may_yield(ctx.now);
        if !is_free {
            return None;
        }
        let is_steady = |peer: NodeId| {
            // A process that hangs stays connected for a while.
            ctx.net.nodes.liveness.is_up(peer)
                && self.membership.runs_at(&ctx.net, core, peer)
                && has_listened(ctx.leadership.targets.connected_at(peer))
                && (own == 0 || settled_at(ctx, peer) <= ctx.now)
        };
        priority::outranking(
            own,
            leadership::well_connected(ctx, core).filter(|it| is_steady(it.node)),
        )
    }
}

#[cfg(test)]
mod tests;
