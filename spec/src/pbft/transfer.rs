//! Leadership transfer. A primary signs a request for a later view, and each member that follows it
//! complains about every view before that one. The core sees only [`super::Event::Impatient`], which
//! may occur at any time, so no safety property depends on this module.
//!
//! Liveness does: faulty primaries could pass a group among themselves, and a faulty peer could ask
//! each correct primary to hand it back. Every member therefore limits the rate of transfers. Beyond
//! that limit, a primary that resigns is followed by the next member in the rotation.

use super::{Paper, Params, Rules, State, View};
use crate::{NodeId, Term};

/// Transfers that may follow each other without a pause.
pub const BURST: u64 = 5;
/// Election timeouts after which one more is allowed. Replacing faulty primaries takes far fewer.
pub const INTERVAL_TIMEOUTS: u64 = 60;

/// The views that a transfer from `view` may lead to: one for each other member.
fn targets(params: &Params, view: View) -> impl Iterator<Item = View> {
    (1..params.members().len() as u64).map(move |turns| Term(view.0.saturating_add(turns)))
}

/// The next view of `to`; `None` unless it is a backup in `view`.
pub fn target(params: &Params, view: View, to: NodeId) -> Option<View> {
    targets(params, view).find(|it| Paper::primary(params, *it) == to)
}

/// A member's clock and timeouts, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    now: u64,
    interval: u64,
    /// It grows with the view-change timeout, and so with the time that a faulty primary can waste.
    cost: u64,
}

impl Clock {
    /// `doublings`: how often the view-change timeout has doubled.
    pub const fn new(now: u64, election_timeout: u64, doublings: u64) -> Self {
        let interval = INTERVAL_TIMEOUTS * election_timeout;
        Self { now, interval, cost: interval << doublings }
    }

    /// The debt up to which a primary begins a transfer.
    const fn limit(self) -> u64 {
        self.now + (BURST - 1) * self.interval
    }
}

/// What a member remembers of transfers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transfers {
    /// The last view whose primary has requested one.
    requested: View,
    /// This member complains about all views before this one.
    target: View,
    /// The last view that it has complained about for that reason.
    skipped: View,
    /// A token bucket, as the time at which it is full again.
    paid_until: u64,
}

impl Transfers {
    /// Whether the rate limit lets this primary begin a transfer.
    pub const fn may_begin(&self, clock: Clock) -> bool {
        self.paid_until <= clock.limit()
    }

    /// Whether a request is valid, current, and the first of its view. The member then forwards it
    /// to all others. Otherwise a liar could spend their budgets one after another.
    pub fn is_new(&self, params: &Params, own: View, view: View, target: View) -> bool {
        view > self.requested
            && (view..=target).contains(&own)
            && targets(params, view).any(|it| it == target)
    }

    /// Counts a new request, and follows it unless it is over the limit or the primary has failed: its
    /// view is over, this member has complained, or it `owes_checkpoint`.
    pub fn on_request(
        &mut self,
        state: &State,
        (view, target): (View, View),
        clock: Clock,
        owes_checkpoint: bool,
    ) {
        // The primary may have counted earlier transfers sooner than this member.
        let is_allowed = self.paid_until <= clock.limit() + clock.interval / 4;
        let has_failed =
            view != state.hard.view || state.complaints.contains(state.id) || owes_checkpoint;
        if is_allowed && !has_failed {
            self.target = target;
        }
        // A refused request counts too, so that members do not get their tokens at different times.
        let paid_until = self.paid_until.clamp(clock.now, clock.limit()) + clock.cost;
        (self.requested, self.paid_until) = (view, self.paid_until.max(paid_until));
    }

    /// Whether a view ends because of a transfer, rather than a failure.
    pub fn skips(&self, view: View) -> bool {
        view < self.target
    }

    /// Whether the member must complain about its view now. This holds once per view.
    pub fn poll(&mut self, view: View) -> bool {
        self.skips(view) && core::mem::replace(&mut self.skipped, view) != view
    }
}
