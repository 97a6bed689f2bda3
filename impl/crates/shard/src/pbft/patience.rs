//! When a member complains about its view: its clients' commands, or somebody else's, are not
//! committed in time; the primary is silent; or the next view does not begin. Paper §4.4 and
//! §4.5.2.
//!
//! With each view that ends without a new commit the patience doubles, so that it becomes long
//! enough for whatever network there is.

use super::Replica;
use crate::{context::Context, timers::Millis};
use roadstead_spec::{
    NodeId,
    pbft::{Event, Phase, View},
    wire::{Lane, body::PbftBody},
};
use std::collections::BTreeMap;

/// How often the patience doubles at most.
const DOUBLINGS_MAX: u64 = 6;
/// Election timeouts that a request may take at first.
const TIMEOUTS: u64 = 2;
/// And a checkpoint, which waits for the digest of the one before.
const CHECKPOINT_TIMEOUTS: u64 = 60;

/// What a member waits for.
#[derive(Debug, Default)]
pub(super) struct Patience {
    /// When something was committed last, and in which view.
    moved: Millis,
    moved_in: View,
    /// The last tick at which nothing was open: the time before it is nobody's fault.
    idle: Millis,
    /// When the current view became known, or began.
    turned: Millis,
    /// When this member complained last.
    complained: Millis,
    /// When it last said everything again.
    repeated: Millis,
    /// The newest bundle of others that the primary was told of, and since when.
    watched: BTreeMap<NodeId, ((u64, u64), Millis)>,
    /// Ticks since something was committed.
    still: u64,
    /// At the last tick no quorum had been heard for a while.
    cut_off: bool,
}

impl Patience {
    /// At a start. How many views were lost before, nobody remembers.
    pub(super) fn begin(now: Millis, view: View) -> Self {
        let (moved, turned, complained, repeated) = (now, now, now, now);
        Self { moved, moved_in: view, turned, complained, repeated, ..Self::default() }
    }

    /// Something was committed in this view.
    pub(super) fn progress(&mut self, now: Millis, view: View) {
        (self.moved, self.moved_in, self.still) = (now, view, 0);
    }

    /// Another view is the current one, or it began.
    pub(super) fn turn(&mut self, now: Millis) {
        self.turned = now;
        self.watched.clear();
    }

    /// The primary was told of a bundle.
    pub(super) fn watch(&mut self, now: Millis, by: NodeId, number: (u64, u64)) {
        self.watched.entry(by).or_insert((number, now));
    }

    /// Whether this member hears no quorum. It stays in its view, since nobody leaves one alone,
    /// but for its clients there is no primary.
    pub(super) fn is_cut_off(&self) -> bool {
        self.cut_off
    }

    /// Since when what is open has not moved.
    fn open_since(&self) -> Millis {
        self.moved.max(self.idle)
    }

    /// Whether nothing was committed for a while.
    pub(super) fn is_stuck(&self) -> bool {
        self.still > 1
    }
}

impl Replica {
    pub(super) fn tick(&mut self, ctx: &mut Context) {
        self.patience.still += 1;
        if ctx.pace.beats(self.key.local.0) || self.is_waited_for() {
            let standing = PbftBody::Standing(self.standing());
            for other in self.others() {
                self.send(ctx, other, Lane::Control, &standing);
            }
        }
        self.expire(ctx);
        self.bundle_up(ctx);
        let lacks_state = self.lacks_state(ctx);
        self.tick_states(ctx, lacks_state);
        self.take_at_rest(ctx);
        self.look_at_log(ctx);
        let in_log = &self.in_log;
        self.patience.watched.retain(|by, (number, _)| in_log.get(by).is_none_or(|it| it < number));
        let timeout = ctx.options.timers.election_timeout.as_millis() as u64;
        let is_recent = |at: Millis| ctx.now.since(at) < TIMEOUTS * timeout;
        let heard = self.peers.values().filter(|peer| is_recent(peer.heard)).count();
        self.patience.cut_off = heard + 1 < self.quorums().0 && !is_recent(self.patience.turned);
        let is_open = self.state.phase == Phase::Changing
            || self.state.log.last() != self.state.log.committed();
        if !is_open {
            self.patience.idle = ctx.now;
        }
        let quiet = ctx.now.since(self.patience.open_since().max(self.patience.repeated));
        if is_open && quiet >= timeout / 2 {
            self.patience.repeated = ctx.now;
            self.repeat(ctx);
        }
        if let Some(since) = self.unserved(ctx)
            && ctx.now.since(since.max(self.patience.complained)) >= timeout
        {
            self.patience.complained = ctx.now;
            self.send_to_all(ctx);
            self.step(ctx, Event::Impatient, &super::step::NOTHING);
        }
        if !self.is_waited_for() {
            self.evict(ctx);
            self.outbox.rest();
            self.tail.rest();
            self.proposal = Default::default();
        }
    }

    /// Since when this view does not serve, if it does not.
    fn unserved(&self, ctx: &Context) -> Option<Millis> {
        let timers = &ctx.options.timers;
        let timeout = timers.election_timeout.as_millis() as u64;
        let Patience { moved_in, turned, watched, .. } = &self.patience;
        let lost = self.state.hard.view.0.saturating_sub(moved_in.0 + 1).min(DOUBLINGS_MAX);
        let patience = (TIMEOUTS * timeout) << lost;
        let since = |begun: Millis| begun.max(*turned);
        let has_lasted = |begun: &Millis| ctx.now.since(*begun) >= patience;
        if !self.state.hard.entered {
            return Some(*turned).filter(has_lasted);
        }
        if self.primary() == self.state.id {
            // It may have forgotten proposals, or its disk stalls: another one leads at once.
            let is_lame = matches!(self.state.phase, Phase::Active { resumed: true });
            let stall = timers.disk_stall.as_millis() as u64;
            let stalls = self.waits_for_disk.filter(|begun| ctx.now.since(*begun) >= stall);
            if is_lame || stalls.is_some() {
                return is_lame.then_some(Millis(0)).or(stalls);
            }
        }
        let is_open = self.state.log.last() != self.state.log.committed();
        let own = self.requests.oldest(self.state.log.committed().index);
        let oldest = watched.values().map(|(_, begun)| *begun).chain(own);
        let oldest = oldest.chain(is_open.then(|| self.patience.open_since())).min();
        let waits = oldest.map(since).filter(has_lasted);
        if self.primary() == self.state.id {
            return waits; // nobody follows: perhaps the others are in a later view
        }
        let heard = self.peers.get(&self.primary()).map_or(*turned, |peer| peer.heard);
        let silent = Some(since(heard)).filter(|heard| ctx.now.since(*heard) >= timeout << lost);
        let overdue = self.checkpoints.overdue.map(since);
        silent
            .or(waits)
            .or(overdue.filter(|due| ctx.now.since(*due) >= CHECKPOINT_TIMEOUTS * timeout))
    }
}
