//! Graceful shutdown, so that no client sees an error.
//!
//! ```text
//!   end ──▶ transferring leadership ──▶ refusing: "ask another node" ──▶ has ended
//!           until no group is led and no call is   until nobody asks and nobody waits
//!           under way, or a timeout
//! ```
//!
//! Requests that were rejected during a transfer come again after a pause, so the node serves for a
//! moment longer than it leads.

use crate::{
    context::Context,
    groups::Groups,
    raft::leadership,
    slot::{self, Slot},
    timers::Millis,
};
use std::{collections::BTreeSet, time::Duration};

/// Transfers that begin with one poll. Each costs every disk a write, and all of one poll share a
/// sync.
const TRANSFERS_MAX: usize = 1_000;
/// Time between two polls of what is still to be done.
const POLL_MS: u64 = 5;
/// Nobody asks any more if so many polls in a row find no request: longer than clients pause
/// before a retry. Polls are counted, not time: between two of them sockets are read, but on a
/// busy machine much time may pass in which nothing is.
const SILENT_POLLS: u32 = 20;
/// Polls while refusing, at most: some clients never stop asking.
const REFUSING_POLLS_MAX: u32 = 200;
/// A node that nobody has asked for this long ends at once.
const UNUSED_MS: u64 = 1_000;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    phase: Phase,
    clients: Clients,
}

#[derive(Debug, Default)]
enum Phase {
    /// It goes on.
    #[default]
    No,
    /// It transfers leadership, and serves requests as usual.
    Transferring {
        until: Millis,
        poll_at: Millis,
        /// Local numbers of the groups whose transfer it has begun.
        passed: BTreeSet<u32>,
        /// Polls that found none left.
        done: u32,
    },
    /// It refuses requests.
    Refusing { poll_at: Millis, polls: u32 },
}

/// Whether clients ask this node for something.
#[derive(Debug, Default)]
struct Clients {
    asked_at: Millis,
    /// Polls since then.
    polls: u32,
    /// Some have calls under way, which may not have reached the shard yet.
    have_calls: bool,
}

impl Clients {
    fn asked(&mut self, now: Millis) {
        (self.asked_at, self.polls) = (now, 0);
    }

    fn are_silent(&self) -> bool {
        self.polls >= SILENT_POLLS
    }
}

impl Shutdown {
    /// See [`crate::Shard::end`].
    pub(crate) fn begin(&mut self, ctx: &mut Context, timeout: Duration) {
        let now = ctx.now;
        ctx.leadership.is_stopping = true;
        if let Phase::No = self.phase {
            // Without other nodes nobody can be told to ask them.
            let is_unused =
                ctx.net.links.is_empty() || now.since(self.clients.asked_at) >= UNUSED_MS;
            self.clients.polls = if is_unused { SILENT_POLLS } else { 0 };
            let until = now.plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
            let passed = BTreeSet::new();
            self.phase = Phase::Transferring { until, poll_at: now, passed, done: 0 };
        }
    }

    /// A request has arrived.
    pub(crate) fn asked(&mut self, now: Millis) {
        self.clients.asked(now);
    }

    pub(crate) const fn set_has_calls(&mut self, has_calls: bool) {
        self.clients.have_calls = has_calls;
    }

    /// See [`crate::Shard::has_ended`].
    pub(crate) fn has_ended(&self, ctx: &Context, groups: &Groups) -> bool {
        let Phase::Refusing { polls, .. } = self.phase else { return false };
        (self.clients.are_silent() || polls >= REFUSING_POLLS_MAX) && is_quiet(ctx, groups)
    }

    /// Whether requests are refused.
    pub(crate) fn refuses(&self) -> bool {
        matches!(self.phase, Phase::Refusing { .. })
    }

    /// When a node that ends must be polled again.
    pub(crate) fn due(&self) -> Millis {
        match self.phase {
            Phase::No => Millis::NEVER,
            Phase::Transferring { poll_at, .. } | Phase::Refusing { poll_at, .. } => poll_at,
        }
    }

    /// Polls: begins further transfers, and moves to the next phase when it is time.
    pub(crate) fn poll(&mut self, ctx: &mut Context, groups: &mut Groups) {
        let now = ctx.now;
        if self.due() > now {
            return;
        }
        self.clients.polls = self.clients.polls.saturating_add(1);
        let poll_at = now.plus(POLL_MS);
        self.phase = match std::mem::take(&mut self.phase) {
            Phase::No => Phase::No,
            Phase::Refusing { polls, .. } => {
                Phase::Refusing { poll_at, polls: polls.saturating_add(1) }
            }
            Phase::Transferring { until, mut passed, done, .. } => {
                let open = transfer_all(ctx, groups, &mut passed);
                if self.clients.have_calls {
                    self.clients.asked(now);
                }
                let done = if open == 0 && !self.clients.have_calls { done + 1 } else { 0 };
                let is_over = done > 0 && (self.clients.are_silent() || done > SILENT_POLLS);
                if is_over || until <= now {
                    tracing::info!(
                        passed_on = passed.len(),
                        left = open,
                        "shutting down: rejecting new requests"
                    );
                    Phase::Refusing { poll_at, polls: 0 }
                } else {
                    Phase::Transferring { until, poll_at, passed, done }
                }
            }
        };
    }
}

/// Begins transfers. Returns how many groups are on their way, or still wait to be.
fn transfer_all(ctx: &mut Context, groups: &mut Groups, passed: &mut BTreeSet<u32>) -> usize {
    let (mut open, mut begun) = (0, 0);
    groups.for_each_raft(ctx, |replica, ctx| {
        let (core, local) = (&replica.core, replica.core.key.local.0);
        let Some(leader) = core.state.as_leader() else {
            // Until the new leader is known here, requests of this node's clients wait for it.
            open += usize::from(passed.contains(&local) && core.state.leader().is_none());
            return;
        };
        if leader.heir.is_some() {
            open += 1;
        } else if let Some(target) = leadership::best_target(ctx, core) {
            open += 1;
            if begun < TRANSFERS_MAX {
                begun += 1;
                passed.insert(local);
                replica.step(ctx, leadership::transfer(core, target));
            }
        }
    });
    open
}

/// Whether nobody waits for anything.
pub(crate) fn is_quiet(ctx: &Context, groups: &Groups) -> bool {
    let busy =
        |slot: &Slot| matches!(&slot.phase, slot::Phase::Running(it) if it.member().is_busy());
    ctx.requests.is_idle() && !groups.iter().any(busy)
}
