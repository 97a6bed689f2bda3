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
mod answers;
mod approvals;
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
mod relay;
mod relayed;
mod requests;
mod reserved;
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
pub use summary::{Size, Summary};
pub use timers::Millis;

use crate::trace::Dump;
use checkpoints::Checkpoint;
use context::Context;
use member::Member;
use roadstead_applier::{GroupKey, Work};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    dispatch::{NotRegistered, Registry},
    trace::Dispatched,
    wire::body::Address,
};
use roadstead_store::{Backlog, Protocol, prefix::Local, space::Room};
use shutdown::{Clients, Shutdown};
use slot::{Phase, Running, Slot};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZero,
    sync::Arc,
};

/// An event loop's groups.
pub struct Shard {
    ctx: Context,
    /// Which group a frame belongs to; the mailbox is the place in `slots`.
    registry: Registry<Local>,
    /// By local number. Local numbers are never reused, so a completion of a removed group finds an
    /// empty place.
    slots: Vec<Option<Box<Slot>>>,
    /// Groups with requests that arrived in this turn.
    dirty: Vec<Local>,
    next_tick: Millis,
    activities: activity::Activities,
    /// Groups that this node led at the last tick, and that were awake.
    leading: u64,
    checkpoint: Checkpoint,
    log_budget: log_budget::LogBudget,
    comparisons: comparisons::Comparisons,
    clients: Clients,
    shutdown: Shutdown,
    /// Incarnations of groups that this node has recovered.
    superseded: BTreeSet<(GroupId, Incarnation)>,
    /// What peers get when they connect.
    addresses: Vec<(NodeId, Address)>,
    announcement_due: Millis,
    searches: locate::Searches,
    /// How many data folders the last announcement named.
    announced: usize,
    reserved: BTreeMap<GroupId, u64>,
    default_group: Option<GroupId>,
    /// What peers have asked of this node in this turn.
    surveys: Vec<(ReplyTo, bytes::Bytes)>,
}

impl Shard {
    /// A shard without groups. `seed` decides all its random choices.
    pub fn new(options: ShardOptions, seed: u64) -> Self {
        let ctx = Context::new(options, seed);
        Self {
            log_budget: log_budget::LogBudget::new(&ctx.options.limits),
            ctx,
            registry: Registry::new(),
            slots: Vec::new(),
            dirty: Vec::new(),
            next_tick: Millis(0),
            activities: Default::default(),
            leading: 0,
            checkpoint: Checkpoint::default(),
            comparisons: Default::default(),
            clients: Clients::default(),
            shutdown: Shutdown::No,
            superseded: BTreeSet::new(),
            addresses: Vec::new(),
            announcement_due: Millis(0),
            searches: Default::default(),
            announced: 0,
            reserved: Default::default(),
            default_group: None,
            surveys: Vec::new(),
        }
    }

    /// Opens a group; what became of it is reported by [`Lifecycle`].
    ///
    /// # Errors
    /// When the group is here already, or this incarnation was removed.
    pub fn open(&mut self, now: Millis, open: OpenGroup) -> Result<(), NotRegistered> {
        self.ctx.now = now;
        let (group, incarnation, local) =
            (open.record.group, open.record.incarnation, open.record.local);
        let registered = self.registry.register(group, incarnation, local, now.0);
        let refused = registered.err();
        self.ctx.records.dispatched(|| Dispatched::Register { group, incarnation, refused });
        registered?;
        self.ctx.peers.legacy.opened(group, open.record.generation);
        if open.record.protocol.liars(open.record.members.len()) > 0 {
            self.ctx.peers.may_lie.extend(&open.record.members);
        }
        let place = local.0 as usize;
        if self.slots.len() <= place {
            self.slots.resize_with(place + 1, || None);
        }
        let slot = Slot::open(&mut self.ctx, open);
        if let Some(empty) = self.slots.get_mut(place) {
            *empty = Some(Box::new(slot));
        }
        Ok(())
    }

    /// Takes a group out forever: whoever waits is answered, and no message reaches it once this
    /// has returned. Its data stays until [`Shard::destroy`], which the caller asks for when the
    /// tombstone is durable.
    pub fn remove(&mut self, now: Millis, group: GroupId) {
        self.ctx.now = now;
        let Ok((incarnation, local)) = self.registry.deregister(group) else { return };
        self.registry.bury(group, incarnation);
        self.ctx.peers.held.remove(&group);
        self.ctx.records.dispatched(|| Dispatched::Remove { group, incarnation });
        self.ctx.peers.legacy.follow(group, None);
        if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
            slot.remove(&mut self.ctx);
        }
    }

    /// The data folder may hold less than the groups of these protocols have acknowledged: each of
    /// them takes part in nothing until it has asked its other members, or they have approved its
    /// new key.
    pub fn fence(&mut self, now: Millis, is_fenced: impl Fn(Protocol) -> bool) {
        self.ctx.now = now;
        self.ctx.salt = self.ctx.salt.wrapping_add(1);
        for slot in self.slots.iter_mut().flatten().filter(|it| is_fenced(it.record.protocol)) {
            slot.fence(&mut self.ctx);
        }
        // Reports their conditions.
        self.for_each(|_, _| {});
    }

    /// Deletes the data of a removed group; [`Lifecycle::Destroyed`] reports when the last of it is
    /// gone.
    pub fn destroy(&mut self, key: GroupKey) {
        self.ctx.out.job(key, Work::Destroy);
    }

    /// So many bytes of bulk data go to this peer with the next turn; the rest waits in the log.
    /// Without this call it is not bounded.
    pub fn set_bulk_room(&mut self, peer: NodeId, bytes: usize) {
        self.ctx.quotas.bulk_room.insert(peer, bytes);
    }

    /// Steps everything in `inbox`, then what the clock made due.
    pub fn turn(&mut self, now: Millis, backlog: Backlog, inbox: &mut Vec<Input>) -> Outputs {
        self.ctx.now = now;
        self.ctx.quotas.backlog = backlog;
        if now.since(self.next_tick) >= self.ctx.election_ms() {
            // The process was paused, and renewals may still wait in its sockets.
            self.for_each(|member, ctx| {
                if member.leads() {
                    member.intake().report_outage(ctx);
                }
            });
        }
        for input in inbox.drain(..) {
            self.input(input);
        }
        self.flush_dirty();
        while let Some(local) = self.ctx.quotas.large.next(now) {
            self.with(local, |replica, ctx| replica.admit_large(ctx));
        }
        while let Some(local) = self.ctx.notices.pop_due(now) {
            self.with_raft(Local(local), raft::Replica::send_commit_notice);
        }
        while let Some(local) = self.ctx.timers.pop_due(now) {
            if self.ctx.sleepers.awake.contains(&Local(local)) {
                self.with(Local(local), |replica, ctx| replica.on_timer(ctx));
            }
        }
        while let Some(local) = self.ctx.leadership.campaigns.next(now) {
            self.with(Local(local), |replica, ctx| replica.campaign(ctx));
        }
        if now >= self.next_tick {
            self.tick();
        }
        self.run_transfers();
        if now >= self.announcement_due || self.ctx.peers.counted.len() > self.announced {
            self.announce_to_all();
        }
        self.poll_shutdown();
        self.maybe_checkpoint();
        self.legacy_flush();
        self.ctx.time_a_write();
        self.ctx.out.peers = self.ctx.frames.take();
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
        let due = self.ctx.timers.next().min(self.next_tick).min(self.shutdown_due());
        due.min(self.ctx.notices.next()).min(self.ctx.quotas.large.due(self.ctx.now))
    }

    /// The last two groups that had something to do, if that is not long ago.
    pub fn busy_groups(&self) -> [Option<GroupId>; 2] {
        let group = |local| Some(self.slot_at(local)?.record.group);
        self.ctx.quotas.large.busy(self.ctx.now).map(|busy| group(busy?.0))
    }

    /// From now on outputs report what groups have applied.
    pub fn tell_applied(&mut self) {
        self.ctx.reports.tells_applied = true;
    }

    /// From now on outputs hand the signatures of PBFT's messages to the caller, to be checked.
    pub fn lend_checks(&mut self) {
        self.ctx.checks.has_threads = true;
    }

    /// Copies to learners take at most so many bytes per second, over all groups. Without this call
    /// they are not bounded.
    pub fn set_copy_bandwidth(&mut self, bytes_per_second: NonZero<u64>) {
        self.ctx.quotas.bandwidth.bytes_per_second = Some(bytes_per_second);
    }

    /// Writes and committed entries are checked against this from now on.
    pub fn set_free_space(&mut self, space: Option<roadstead_store::space::FreeSpace>) {
        self.ctx.quotas.growth.disk = space;
    }

    /// The disk has so much room from now on.
    pub fn set_room(&mut self, now: Millis, room: Room) {
        self.ctx.space.set(now, room);
        self.check_all_sleepers();
    }

    /// Whether nobody waits for anything.
    fn is_quiet(&self) -> bool {
        let busy = |slot: &Slot| matches!(&slot.phase, Phase::Running(it) if it.member().is_busy());
        self.ctx.requests.is_idle() && !self.slots.iter().flatten().any(|slot| busy(slot))
    }

    /// Counters since the start.
    pub fn counters(&self) -> Counters {
        self.ctx.reports.counters
    }

    /// How long requests took since the start.
    pub fn latencies(&self) -> &Arc<Latencies> {
        &self.ctx.reports.latencies
    }

    fn slot_at(&self, local: Local) -> Option<&Slot> {
        self.slots.get(local.0 as usize)?.as_deref()
    }

    /// Runs `act` on a running group, and stops the group if an invariant broke meanwhile.
    fn with(&mut self, local: Local, act: impl FnOnce(&mut dyn Member, &mut Context)) {
        self.with_running(local, |running, ctx| act(running.member_mut(), ctx));
    }

    /// The same for what only Raft can do.
    fn with_raft(&mut self, local: Local, act: impl FnOnce(&mut raft::Replica, &mut Context)) {
        self.with_running(local, |running, ctx| {
            if let Some(replica) = running.raft() {
                act(replica, ctx);
            }
        });
    }

    /// The same for an operator's request. The errors are for a group that does not run here, and
    /// for a PBFT group.
    fn ask_raft<E>(
        &mut self,
        now: Millis,
        group: GroupId,
        (absent, pbft): (E, E),
        act: impl FnOnce(&mut raft::Replica, &mut Context) -> Result<(), E>,
    ) -> Result<(), E> {
        self.ctx.now = now;
        let mut result = Err(absent);
        if let Ok(&local) = self.registry.route_any(group, now.0) {
            self.with_running(local, |running, ctx| {
                result = running.raft().map_or(Err(pbft), |replica| act(replica, ctx));
            });
        }
        result
    }

    fn with_running(&mut self, local: Local, act: impl FnOnce(&mut Running, &mut Context)) {
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
        let group = slot.record.group;
        let Some(running) = slot.running() else {
            return self.ctx.peers.legacy.follow(group, None);
        };
        act(running, &mut self.ctx);
        slot.wake_if_moved(&mut self.ctx);
        let Some(running) = slot.running() else { return };
        self.activities.update(local, || running.member().activity(&self.ctx));
        let broken = running.member_mut().broken();
        let replica = running.raft().filter(|_| broken.is_none());
        self.ctx.peers.legacy.follow(group, replica.map(|replica| &replica.core.state));
        if let Some(reason) = broken {
            slot.fail(&mut self.ctx, reason);
        }
        slot.report(&mut self.ctx);
    }

    fn for_each(&mut self, mut act: impl FnMut(&mut dyn Member, &mut Context)) {
        for number in 0..self.slots.len() {
            self.with(Local(number as u32), &mut act);
        }
    }

    /// For what concerns only a group that has something under way.
    fn for_each_awake(&mut self, mut act: impl FnMut(&mut dyn Member, &mut Context)) {
        for local in self.ctx.sleepers.awake.clone() {
            self.with(local, &mut act);
        }
    }

    /// The next places of a round robin that goes on at `first`, and where it goes on then.
    fn places_from(&self, first: usize, count: usize) -> (std::ops::Range<usize>, usize) {
        let end = self.slots.len().min(first + count);
        (first..end, if end == self.slots.len() { 0 } else { end })
    }

    fn for_each_raft(&mut self, mut act: impl FnMut(&mut raft::Replica, &mut Context)) {
        for number in 0..self.slots.len() {
            self.with_raft(Local(number as u32), &mut act);
        }
    }
}
