//! How a node ends in order, so that no client notices.
//!
//! ```text
//!   end ──▶ passing on: requests are served ──▶ refusing: "ask another node" ──▶ nobody asks,
//!                 no group is led, or some seconds are over                        nobody waits
//! ```
//!
//! Requests that were refused during a transfer come again after a pause, so the node serves for a
//! moment longer than it leads.

use super::{Shard, timers::Millis};
use std::{collections::BTreeSet, time::Duration};

/// Transfers that begin with one look. Each costs every disk a write, and all of one look share a
/// sync.
const PASSED_ON_MAX: usize = 1_000;
/// Time between two looks at what is still to be done.
const LOOK_MS: u64 = 5;
/// Nobody asks any more if so many looks in a row find no request: longer than those pause who
/// repeat requests. Looks are counted, not time: between two of them sockets are read, but on a
/// busy machine much time may pass in which nothing is.
const SILENT_LOOKS: u32 = 20;
/// Some never stop asking.
const REFUSING_LOOKS_MAX: u32 = 200;
/// A node that nobody has asked for this long ends at once.
const UNUSED_MS: u64 = 1_000;

/// How far a node is on its way to its end.
#[derive(Debug, Default)]
pub(super) enum Ending {
    /// It goes on.
    #[default]
    No,
    /// It passes its groups on, and serves requests as ever.
    PassingOn {
        until: Millis,
        look_at: Millis,
        /// Local numbers of the groups that it has passed on.
        passed: BTreeSet<u32>,
        /// Looks that found none left.
        done: u32,
    },
    /// It refuses requests.
    Refusing { look_at: Millis, looks: u32 },
}

/// Whether clients ask this node for something.
#[derive(Debug, Default)]
pub(super) struct Clients {
    asked_at: Millis,
    /// Looks since then.
    looks: u32,
}

impl Clients {
    pub(super) fn asked(&mut self, now: Millis) {
        *self = Self { asked_at: now, looks: 0 };
    }

    fn are_silent(&self) -> bool {
        self.looks >= SILENT_LOOKS
    }
}

impl Shard {
    /// The node is about to end: it passes on the groups that it leads, for at most `patience`, and
    /// then refuses requests. What has begun goes on.
    pub fn end(&mut self, now: Millis, patience: Duration) {
        self.ctx.now = now;
        self.ctx.heirs.none_here = true;
        if let Ending::No = self.ending {
            // Without other nodes nobody can be told to ask them.
            let is_unused =
                self.ctx.links.is_empty() || now.since(self.clients.asked_at) >= UNUSED_MS;
            self.clients.looks = if is_unused { SILENT_LOOKS } else { 0 };
            let until = now.plus(patience.as_millis().try_into().unwrap_or(u64::MAX));
            let passed = BTreeSet::new();
            self.ending = Ending::PassingOn { until, look_at: now, passed, done: 0 };
        }
    }

    /// Whether a node that ends may do so now: nobody waits for anything, and whoever asked lately
    /// was told to ask another one.
    pub fn has_ended(&self) -> bool {
        let Ending::Refusing { looks, .. } = self.ending else { return false };
        (self.clients.are_silent() || looks >= REFUSING_LOOKS_MAX) && self.is_quiet()
    }

    /// Whether requests are refused.
    pub(super) fn refuses(&self) -> bool {
        matches!(self.ending, Ending::Refusing { .. })
    }

    /// When a node that ends must be looked at again.
    pub(super) fn ending_due(&self) -> Millis {
        match self.ending {
            Ending::No => Millis::NEVER,
            Ending::PassingOn { look_at, .. } | Ending::Refusing { look_at, .. } => look_at,
        }
    }

    /// Looks after the groups that are still to be passed on, and after clients that still ask.
    pub(super) fn go_on_ending(&mut self) {
        let now = self.ctx.now;
        if self.ending_due() > now {
            return;
        }
        self.clients.looks = self.clients.looks.saturating_add(1);
        let look_at = now.plus(LOOK_MS);
        self.ending = match std::mem::take(&mut self.ending) {
            Ending::No => Ending::No,
            Ending::Refusing { looks, .. } => {
                Ending::Refusing { look_at, looks: looks.saturating_add(1) }
            }
            Ending::PassingOn { until, mut passed, done, .. } => {
                let open = self.pass_all_on(&mut passed);
                let done = if open == 0 { done + 1 } else { 0 };
                let is_over = done > 0 && (self.clients.are_silent() || done > SILENT_LOOKS);
                if is_over || until <= now {
                    tracing::info!(passed_on = passed.len(), left = open, "requests are refused");
                    Ending::Refusing { look_at, looks: 0 }
                } else {
                    Ending::PassingOn { until, look_at, passed, done }
                }
            }
        };
    }

    /// Begins transfers. Returns how many groups are on their way, or still wait to be.
    fn pass_all_on(&mut self, passed: &mut BTreeSet<u32>) -> usize {
        let (mut open, mut begun) = (0, 0);
        self.for_each_raft(|replica, ctx| {
            let local = replica.local.0;
            open += match replica.state.as_leader() {
                // Until the new leader is known here, requests of this node's clients wait for it.
                None => usize::from(passed.contains(&local) && replica.state.leader().is_none()),
                Some(leader) if leader.heir.is_some() => 1,
                Some(_) => match replica.best_heir(ctx) {
                    None => 0,
                    Some(heir) => {
                        if begun < PASSED_ON_MAX {
                            begun += 1;
                            passed.insert(local);
                            replica.transfer(ctx, heir);
                        }
                        1
                    }
                },
            };
        });
        open
    }
}
