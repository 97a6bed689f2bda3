//! The sans-I/O state of a node's event loop: it owns the groups, steps their protocol cores, and
//! is the only interpreter of their effects.
//!
//! A shard is a plain struct. [`Shard::turn`] takes what arrived and returns what is to be done;
//! threads, sockets and timers are the caller's. One turn drains everything that is there: per
//! group one proposal, for all groups together one batch for the disk and one buffer per peer.
//!
//! **Architecture Invariant:** a shard reads no clock, no socket and no database, and blocks on
//! nothing. With the same inputs, moments and seed it gives the same outputs.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod activity;
mod announcements;
mod answers;
mod calls;
mod certified;
mod checkpoints;
mod classifier;
mod clocks;
mod comparisons;
mod completions;
mod condition;
mod context;
mod corruption;
mod crashed;
mod disk;
mod forwards;
mod frames;
mod groups;
mod growth;
mod halt;
mod inflights;
mod inputs;
mod intake;
mod io;
mod lag;
mod large;
mod leadership;
mod legacy;
mod lifecycle;
mod liveness;
mod locate;
mod log_budget;
mod member;
mod meter;
mod options;
mod outage;
mod outgoing;
mod pace;
pub mod pbft;
mod pending;
mod progress;
mod queries;
mod quiet;
mod raft;
mod rebalancing;
mod relayed;
mod requests;
mod resignations;
mod settings;
mod shutdown;
mod signing;
mod slot;
mod slowness;
mod space;
mod status;
mod summary;
mod tail;
#[cfg(test)]
mod tests;
mod ticks;
mod timers;
pub mod trace;
mod transfers;

pub use condition::{Condition, Trouble};
pub use context::{Counters, Latencies};
pub use forwards::Hop;
pub use io::{
    ClientAnswers, Input, Joining, LegacyFrames, Lifecycle, LogRead, Operation, Outputs, PeerCall,
    ReadFor, ReplyTo, Request,
};
pub use leadership::NotPassedOn;
pub use member::Extent;
pub use meter::Load;
pub use options::ShardOptions;
pub use pbft::epochs::NotApproved;
pub use raft::{forced::forced_recovery, membership::NotChanged};
pub use roadstead_base::response::{NoAnswer, Rejection, Response};
pub use slot::OpenGroup;
pub use status::Reporter;
pub use summary::{Size, Summary};
pub use timers::Millis;

use crate::trace::Dump;
use announcements::Announcements;
use checkpoints::Checkpoint;
use comparisons::Comparisons;
use completions::CompletionHandler;
use context::Context;
use frames::FrameHandler;
use groups::Groups;
use locate::{Locator, Searches};
use log_budget::LogBudget;
use requests::{Arrivals, RequestHandler};
use resignations::Resignations;
use roadstead_spec::GroupId;
use roadstead_store::{Backlog, prefix::Local};
use shutdown::Shutdown;
use std::collections::{BTreeMap, BTreeSet};
use ticks::Ticks;

/// An event loop's groups.
///
/// Each field is a part that owns its state. The shard only connects them: it lends a part the
/// context, the groups and whatever else it may change.
pub struct Shard {
    ctx: Context,
    groups: Groups,
    arrivals: Arrivals,
    ticks: Ticks,
    checkpoint: Checkpoint,
    log_budget: LogBudget,
    comparisons: Comparisons,
    announcements: Announcements,
    searches: Searches,
    resignations: Resignations,
    shutdown: Shutdown,
}

impl Shard {
    /// A shard without groups. `seed` decides all its random choices.
    pub fn new(options: ShardOptions, seed: u64) -> Self {
        Self {
            log_budget: LogBudget::new(&options.limits),
            ctx: Context::new(options, seed),
            groups: Groups::new(),
            arrivals: Arrivals::default(),
            ticks: Ticks::default(),
            checkpoint: Checkpoint::default(),
            comparisons: Comparisons::default(),
            announcements: Announcements::default(),
            searches: Searches::default(),
            resignations: Resignations::default(),
            shutdown: Shutdown::default(),
        }
    }

    /// Steps everything in `inbox`, then what the clock made due.
    pub fn turn(&mut self, now: Millis, backlog: Backlog, inbox: &mut Vec<Input>) -> Outputs {
        self.ctx.now = now;
        self.ctx.quotas.backlog = backlog;
        if now.since(self.ticks.next) >= self.ctx.election_ms() {
            // The process was paused, and renewals may still wait in its sockets.
            self.groups.for_each(&mut self.ctx, |member, ctx| {
                if member.leads() {
                    member.intake().report_outage(&mut ctx.out);
                }
            });
        }
        for input in inbox.drain(..) {
            self.input(input);
        }
        self.arrivals.flush(&mut self.ctx, &mut self.groups);
        while let Some(local) = self.ctx.quotas.large.next(now) {
            self.groups.with(&mut self.ctx, local, |replica, ctx| replica.admit_large(ctx));
        }
        while let Some(local) = self.ctx.notices.pop_due(now) {
            self.groups.with_raft(&mut self.ctx, Local(local), raft::Replica::send_commit_notice);
        }
        while let Some(local) = self.ctx.timers.pop_due(now) {
            if self.ctx.sleepers.awake.contains(&Local(local)) {
                self.groups.with(&mut self.ctx, Local(local), |replica, ctx| replica.on_timer(ctx));
            }
        }
        while let Some(local) = self.ctx.leadership.campaigns.next(now) {
            self.groups.with(&mut self.ctx, Local(local), |replica, ctx| replica.campaign(ctx));
        }
        if now >= self.ticks.next {
            self.tick();
        }
        self.groups.run_transfers(&mut self.ctx);
        self.announcements.poll(self.ctx.now, &self.ctx.options, &mut self.ctx.net);
        self.shutdown.poll(&mut self.ctx, &mut self.groups);
        self.checkpoint.poll(&mut self.ctx, &self.log_budget);
        self.ctx.net.legacy.flush(self.ctx.options.node, &mut self.ctx.out);
        self.ctx.disk.time_a_write(self.ctx.now, &self.ctx.out.submissions);
        self.ctx.out.peers = self.ctx.net.frames.take();
        self.ctx.out.trace = self.ctx.records.take();
        std::mem::take(&mut self.ctx.out)
    }

    /// The conditions that have changed since the last call; `None` for a group that has gone.
    pub fn take_conditions(&mut self) -> BTreeMap<GroupId, Option<Condition>> {
        std::mem::take(&mut self.ctx.reports.conditions)
    }

    /// The groups whose change of members this node has committed since the last call, each with
    /// its members in words.
    pub fn take_changed_members(&mut self) -> BTreeMap<GroupId, String> {
        std::mem::take(&mut self.ctx.reports.changed_members)
    }

    /// The groups whose size, as the controller sees it, has changed since the last call.
    pub fn take_resized(&mut self) -> BTreeSet<GroupId> {
        std::mem::take(&mut self.ctx.reports.resized)
    }

    /// The last records of the process, which ends in order.
    pub fn end_trace(&mut self) -> Vec<u8> {
        self.ctx.records.end();
        self.ctx.records.take()
    }

    /// What the shard still knows after a panic, in whose middle it may be: records for the trace
    /// file, or the last ones of a node that has none.
    pub fn last_records(&mut self, reason: String) -> (Vec<u8>, Option<Dump>) {
        (self.ctx.records.take(), self.ctx.records.dump(reason))
    }

    /// When [`Shard::turn`] must be called at the latest, even if nothing arrives.
    pub fn next_deadline(&self) -> Millis {
        let due = self.ctx.timers.next().min(self.ticks.next).min(self.shutdown.due());
        due.min(self.ctx.notices.next()).min(self.ctx.quotas.large.due(self.ctx.now))
    }

    /// Answers questions about the groups and the node.
    pub const fn reports(&self) -> Reporter<'_> {
        Reporter { ctx: &self.ctx, groups: &self.groups, comparisons: &self.comparisons }
    }

    fn tick(&mut self) {
        let Self { ctx, groups, .. } = self;
        self.ticks.begin(ctx);
        groups.sweep_sleepers(ctx);
        let (visited, has_long_log) = self.ticks.visit(ctx, groups);
        self.checkpoint.wanted |= has_long_log;
        // Comparisons also go through all groups in round robin, faster than they can be run.
        let are_many = ctx.sleepers.awake.len() > ticks::FEW_GROUPS;
        self.comparisons.tick(ctx, groups, if are_many { &[] } else { &visited });
        rebalancing::tick(ctx, groups);
        self.resignations.tick(ctx, groups);
        self.log_budget.tick(ctx, groups);
        self.locator().locate_members();
        self.groups.close_removed(&mut self.ctx, &visited);
        let now = self.ctx.now;
        self.ctx.abandon_forwarded(|asked| asked.deadline <= now);
        self.frames().legacy_tick();
    }

    fn requests(&mut self) -> RequestHandler<'_> {
        let Self { ctx, groups, arrivals, shutdown, .. } = self;
        RequestHandler { ctx, groups, arrivals, shutdown }
    }

    fn frames(&mut self) -> FrameHandler<'_> {
        let Self { ctx, groups, arrivals, shutdown, searches, comparisons, announcements, .. } =
            self;
        FrameHandler { ctx, groups, arrivals, shutdown, searches, comparisons, announcements }
    }

    fn completions(&mut self) -> CompletionHandler<'_> {
        let Self { ctx, groups, checkpoint, log_budget, comparisons, .. } = self;
        CompletionHandler { ctx, groups, checkpoint, log_budget, comparisons }
    }

    fn locator(&mut self) -> Locator<'_> {
        let Self { ctx, groups, searches, announcements, .. } = self;
        Locator { ctx, groups, searches, addresses: announcements.addresses() }
    }
}
