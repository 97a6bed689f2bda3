//! The view-change timer: when a member complains about its view. It expires if a request is not
//! committed in time, the primary is silent, or the next view does not begin. Paper §4.4, §4.5.2.
//!
//! The timeout doubles with each view that ends without a commit, so that it becomes long enough
//! for any network. More time does not help while members are absent, so views that fail without a
//! quorum do not count, and a primary that is not connected gets no more time than at first.
//!
//! A member does not complain about a view that no quorum has reached. Otherwise a faulty member
//! could echo its complaints, and keep it ahead of the others for good.
//!
//! The same clocks tell when to retransmit, and whether the group is stalled.

use super::{
    batcher::{Batcher, BundleId},
    core::Core,
    peers::Peers,
};
use crate::{context::Context, timers::Millis};
use roadstead_spec::{NodeId, pbft::Phase};
use std::collections::BTreeMap;

/// How often the timeout doubles at most.
const DOUBLINGS_MAX: u64 = 6;
/// Election timeouts that a request may take at first.
const REQUEST_TIMEOUTS: u64 = 2;
/// Election timeouts that a checkpoint may take: it waits for the digest of the one before.
const CHECKPOINT_TIMEOUTS: u64 = 60;

#[derive(Debug, Default)]
pub(super) struct ViewChangeTimer {
    /// When something was last committed, and the ticks since.
    committed: Millis,
    pub(super) ticks_since_commit: u64,
    /// Views that this member has left since then, or since it last missed a quorum.
    failed_views: u64,
    /// The last tick at which nothing was open: the time before it does not count.
    idle: Millis,
    /// When this member moved to the current view, or entered it.
    view_changed: Millis,
    /// The last tick at which it awaited a view that no quorum had reached.
    ahead: Millis,
    complained: Millis,
    retransmitted: Millis,
    /// One bundle of each member that was relayed to the primary and is not in the log, and when.
    relayed: BTreeMap<NodeId, (BundleId, Millis)>,
    /// Since when a write waits for the disk.
    pub(super) disk_wait: Option<Millis>,
    /// This member leads, and its disk is much slower than the backups'.
    pub(super) is_slow: bool,
    /// No quorum has been heard for a while. The member stays in its view, since nobody leaves one
    /// alone, but for its clients there is no primary.
    pub(super) is_cut_off: bool,
    /// A request of this node has waited for half of its time, for its commit or this node's disk.
    /// Views may serve others meanwhile, but for this node's clients there is no primary.
    pub(super) is_unserved: bool,
}

impl ViewChangeTimer {
    /// A restart forgets how many views have failed.
    pub(super) fn new(now: Millis) -> Self {
        let mut timer = Self { complained: now, retransmitted: now, ..Self::default() };
        timer.on_commit(now);
        timer.on_view_change(now, false);
        timer
    }

    pub(super) fn on_commit(&mut self, now: Millis) {
        (self.committed, self.ticks_since_commit, self.failed_views) = (now, 0, 0);
    }

    /// This member has entered its view, or has left one.
    pub(super) fn on_view_change(&mut self, now: Millis, has_left: bool) {
        self.failed_views += u64::from(has_left);
        self.view_changed = now;
        self.relayed.clear();
    }

    pub(super) fn on_relay(&mut self, now: Millis, by: NodeId, bundle: BundleId) {
        self.relayed.entry(by).or_insert((bundle, now));
    }

    /// Whether it waits for no bundle of another member, and has no reason to resign.
    pub(super) fn is_idle(&self) -> bool {
        self.relayed.is_empty() && !self.is_slow
    }

    /// Nothing was open while the member slept.
    pub(super) const fn on_wake(&mut self, now: Millis) {
        self.idle = now;
    }

    /// How often the timeout has doubled.
    pub(super) fn doublings(&self) -> u64 {
        self.failed_views.saturating_sub(1).min(DOUBLINGS_MAX)
    }

    /// Whether nothing was committed for a whole tick.
    pub(super) fn is_stalled(&self) -> bool {
        self.ticks_since_commit > 1
    }

    /// Stops waiting for bundles that have reached the log, and checks whether a quorum is heard.
    /// `request`: since when this node's oldest bundle waits to be executed.
    pub(super) fn update(
        &mut self,
        ctx: &Context,
        core: &Core,
        peers: &Peers,
        batcher: &Batcher,
        request: Option<Millis>,
    ) {
        let limit = ctx.options.timers.request_timeout.as_millis() as u64 / 2;
        self.is_unserved = request.is_some_and(|since| ctx.now.since(since) >= limit);
        self.relayed.retain(|by, (bundle, _)| !batcher.is_logged(*by, *bundle));
        let is_recent = |at: &&Millis| ctx.now.since(**at) < REQUEST_TIMEOUTS * ctx.election_ms();
        let heard = peers.last_heard.values().filter(is_recent).count();
        self.is_cut_off = heard + 1 < core.quorum() && !is_recent(&&self.view_changed);
        if heard + 1 < core.quorum() {
            self.failed_views = 0;
        }
        if core.state.phase == Phase::Changing && !has_quorum_in_view(core, peers) {
            self.ahead = ctx.now;
        }
    }

    /// Whether the awaited view has not yet had a quorum for long enough to begin.
    pub(super) fn is_ahead(&self, ctx: &Context, core: &Core) -> bool {
        core.state.phase == Phase::Changing
            && ctx.now.since(self.ahead) < ctx.election_ms() << self.doublings()
    }

    /// Whether batches have been open for a whole timeout, and none was committed.
    pub(super) fn is_stuck(&self, ctx: &Context, core: &Core) -> bool {
        core.has_uncommitted() && ctx.now.since(self.committed.max(self.idle)) >= ctx.election_ms()
    }

    /// Whether it is time to retransmit; if so, that interval starts again.
    pub(super) fn poll_retransmit(&mut self, ctx: &Context, core: &Core) -> bool {
        if core.state.phase != Phase::Changing && !core.has_uncommitted() {
            self.idle = ctx.now;
            return false;
        }
        let since = self.committed.max(self.idle).max(self.retransmitted);
        let is_due = ctx.now.since(since) >= ctx.election_ms() / 2;
        if is_due {
            self.retransmitted = ctx.now;
        }
        is_due
    }

    /// Whether it is time to complain; if so, that interval starts again. `request`: since when
    /// this node's oldest bundle waits. `checkpoint`: since when one is overdue.
    pub(super) fn poll_expired(
        &mut self,
        ctx: &Context,
        core: &Core,
        peers: &Peers,
        request: Option<Millis>,
        checkpoint: Option<Millis>,
    ) -> bool {
        let (timeout, view_changed) = (ctx.election_ms(), self.view_changed);
        let is_there = core.primary() == core.state.id || ctx.net.links.contains(&core.primary());
        let doublings = if is_there { self.doublings() } else { 0 };
        // The start of a wait, if it has lasted `ms` in this view.
        let lasted = |since: Option<Millis>, ms: u64| {
            since.map(|since| since.max(view_changed)).filter(|since| ctx.now.since(*since) >= ms)
        };
        let request_timeout = (REQUEST_TIMEOUTS * timeout) << doublings;
        let open = core.has_uncommitted().then(|| self.committed.max(self.idle));
        let oldest = self.relayed.values().map(|(_, since)| *since).chain(request).chain(open);
        let waiting = lasted(oldest.min(), request_timeout);
        let failing = if !core.state.hard.entered {
            lasted(Some(view_changed), request_timeout)
        } else if core.leads() {
            // A primary that may have forgotten proposals, or whose disk is slow, resigns at once.
            // If no backup follows it, they may be in a later view.
            let has_restarted = matches!(core.state.phase, Phase::Active { resumed: true });
            let stall = ctx.options.timers.disk_stall.as_millis() as u64;
            let stalled = self.disk_wait.filter(|since| ctx.now.since(*since) >= stall);
            (has_restarted || self.is_slow).then_some(Millis(0)).or(stalled).or(waiting)
        } else {
            let heard = peers.last_heard.get(&core.primary()).copied().or(Some(view_changed));
            let silent = lasted(heard, timeout << doublings);
            silent.or(waiting).or(lasted(checkpoint, CHECKPOINT_TIMEOUTS * timeout))
        };
        let is_due = failing.is_some_and(|it| ctx.now.since(it.max(self.complained)) >= timeout);
        if is_due {
            self.complained = ctx.now;
        }
        is_due
    }
}

/// Whether a quorum is in this member's view, or in later ones.
fn has_quorum_in_view(core: &Core, peers: &Peers) -> bool {
    let has_arrived = |member: &NodeId| {
        peers.standings.get(member).is_some_and(|it| it.view >= core.view())
            || core.state.changes.iter().any(|(view, it)| it.by == *member && *view >= core.view())
    };
    core.others().filter(has_arrived).count() + 1 >= core.quorum()
}
