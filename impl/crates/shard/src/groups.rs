//! The table of a shard's groups. [`Groups::with_running`] lends a group out, and afterwards wakes,
//! stops or reports it as needed.

mod quiet;

use crate::{
    activity::Activities,
    context::Context,
    io::Lifecycle,
    member::Member,
    pbft, raft,
    slot::{OpenGroup, Phase, Running, Slot},
    transfers::Id,
};
use roadstead_base::{outcome::Outcome, response::Response};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    dispatch::{NotRegistered, Registry},
    trace::Dispatched,
};
use roadstead_store::prefix::Local;

/// See the [module](self).
pub(crate) struct Groups {
    /// Which group a frame belongs to; the mailbox is the place in `slots`.
    pub(crate) registry: Registry<Local>,
    /// By local number. Local numbers are never reused, so a completion of a removed group finds an
    /// empty place.
    pub(crate) slots: Vec<Option<Box<Slot>>>,
    pub(crate) activities: Activities,
}

impl Groups {
    pub(crate) fn new() -> Self {
        Self { registry: Registry::new(), slots: Vec::new(), activities: Activities::default() }
    }

    /// See [`crate::Shard::open`].
    pub(crate) fn open(&mut self, ctx: &mut Context, open: OpenGroup) -> Result<(), NotRegistered> {
        let (group, incarnation, local) =
            (open.record.group, open.record.incarnation, open.record.local);
        let registered = self.registry.register(group, incarnation, local, ctx.now.0);
        let refused = registered.err();
        ctx.records.dispatched(|| Dispatched::Register { group, incarnation, refused });
        registered?;
        ctx.net.legacy.opened(group, open.record.generation);
        if open.record.protocol.liars(open.record.members.len()) > 0 {
            ctx.net.may_lie.extend(&open.record.members);
        }
        let place = local.0 as usize;
        if self.slots.len() <= place {
            self.slots.resize_with(place + 1, || None);
        }
        self.slots[place] = Some(Box::new(Slot::open(ctx, open)));
        Ok(())
    }

    /// See [`crate::Shard::remove`].
    pub(crate) fn remove(&mut self, ctx: &mut Context, group: GroupId) {
        let Ok((incarnation, local)) = self.registry.deregister(group) else { return };
        self.registry.bury(group, incarnation);
        ctx.net.held.remove(&group);
        ctx.records.dispatched(|| Dispatched::Remove { group, incarnation });
        ctx.net.legacy.follow(group, None);
        if let Some(slot) = self.slot_mut(local) {
            slot.remove(ctx);
        }
    }

    /// See [`crate::Shard::close`].
    pub(crate) fn close(&mut self, ctx: &mut Context, group: GroupId) {
        let Ok((incarnation, local)) = self.registry.deregister(group) else { return };
        ctx.records.dispatched(|| Dispatched::Leave { group, incarnation });
        if let Some(slot) = self.slot_mut(local) {
            slot.remove(ctx);
        }
    }

    /// Closes the groups of which this node has not been a member for long enough. They are `awake`.
    pub(crate) fn close_removed(&mut self, ctx: &mut Context, awake: &[Local]) {
        let keep = ctx.options.timers.removed_keep.as_millis() as u64;
        for local in awake {
            let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { continue };
            let Some((since, hard)) = slot.running().and_then(|it| it.deletable()) else {
                continue;
            };
            if ctx.now.since(since) >= keep {
                let (group, incarnation) = (slot.record.group, slot.key.incarnation);
                slot.remove(ctx);
                let _ = self.registry.deregister(group);
                ctx.records.dispatched(|| Dispatched::Leave { group, incarnation });
                ctx.out.lifecycle.push(Lifecycle::Left(group, hard));
            }
        }
    }

    /// A group that this node is a member of.
    pub(crate) fn slot(&self, group: GroupId) -> Option<&Slot> {
        self.slot_at(*self.registry.mailbox(group)?).filter(|slot| !slot.is_removed())
    }

    pub(crate) fn slot_at(&self, local: Local) -> Option<&Slot> {
        self.slots.get(local.0 as usize)?.as_deref()
    }

    pub(crate) fn slot_mut(&mut self, local: Local) -> Option<&mut Slot> {
        self.slots.get_mut(local.0 as usize)?.as_deref_mut()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter().flatten().map(|slot| &**slot)
    }

    /// How many places there are, empty ones included.
    pub(crate) const fn places(&self) -> usize {
        self.slots.len()
    }

    /// The next places of a round robin that goes on at `first`, and where it goes on then.
    pub(crate) fn places_from(
        &self,
        first: usize,
        count: usize,
    ) -> (std::ops::Range<usize>, usize) {
        let end = self.slots.len().min(first + count);
        (first..end, if end == self.slots.len() { 0 } else { end })
    }

    /// Completions carry the incarnation, as frames do.
    pub(crate) fn is_current(&self, local: Local, incarnation: Incarnation) -> bool {
        self.slot_at(local).is_some_and(|slot| slot.key.incarnation == incarnation)
    }

    pub(crate) fn running_at(&self, group: Local) -> Option<&Running> {
        let slot = self.slot_at(group).filter(|slot| !slot.is_removed())?;
        if let Phase::Running(running) = &slot.phase { Some(running) } else { None }
    }

    /// A PBFT group that runs here, also if this node was removed from it.
    pub(crate) fn pbft(&self, group: GroupId) -> Option<&pbft::Replica> {
        match &self.slot_at(*self.registry.mailbox(group)?)?.phase {
            Phase::Running(Running::Pbft(replica)) => Some(replica),
            _ => None,
        }
    }

    /// Group 0 as version 0 means it: its first incarnation.
    pub(crate) fn legacy_group(&mut self, ctx: &Context) -> Option<Local> {
        let local = self.registry.route_any(GroupId::DEFAULT, ctx.now.0).ok().copied();
        local.filter(|_| ctx.net.legacy.can_carry(GroupId::DEFAULT))
    }

    /// Runs `act` on a running group, and stops the group if an invariant broke meanwhile.
    pub(crate) fn with(
        &mut self,
        ctx: &mut Context,
        local: Local,
        act: impl FnOnce(&mut dyn Member, &mut Context),
    ) {
        self.with_running(ctx, local, |running, ctx| act(running.member_mut(), ctx));
    }

    /// The same for what only Raft can do.
    pub(crate) fn with_raft(
        &mut self,
        ctx: &mut Context,
        local: Local,
        act: impl FnOnce(&mut raft::Replica, &mut Context),
    ) {
        self.with_running(ctx, local, |running, ctx| {
            if let Some(replica) = running.raft() {
                act(replica, ctx);
            }
        });
    }

    pub(crate) fn with_running(
        &mut self,
        ctx: &mut Context,
        local: Local,
        act: impl FnOnce(&mut Running, &mut Context),
    ) {
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
        let group = slot.record.group;
        let Some(running) = slot.running() else {
            return ctx.net.legacy.follow(group, None);
        };
        act(running, ctx);
        slot.wake_if_moved(ctx);
        let Some(running) = slot.running() else { return };
        self.activities.update(local, || running.member().activity(ctx));
        let broken = running.member_mut().broken();
        let replica = running.raft().filter(|_| broken.is_none());
        ctx.net.legacy.follow(group, replica.map(|replica| &replica.core.state));
        if let Some(reason) = broken {
            slot.fail(ctx, reason);
        }
        slot.report(&mut ctx.reports, &mut ctx.sleepers);
    }

    pub(crate) fn for_each(
        &mut self,
        ctx: &mut Context,
        mut act: impl FnMut(&mut dyn Member, &mut Context),
    ) {
        for number in 0..self.slots.len() {
            self.with(ctx, Local(number as u32), &mut act);
        }
    }

    /// For what concerns only a group that has something under way.
    pub(crate) fn for_each_awake(
        &mut self,
        ctx: &mut Context,
        mut act: impl FnMut(&mut dyn Member, &mut Context),
    ) {
        for local in ctx.sleepers.awake.clone() {
            self.with(ctx, local, &mut act);
        }
    }

    pub(crate) fn for_each_raft(
        &mut self,
        ctx: &mut Context,
        mut act: impl FnMut(&mut raft::Replica, &mut Context),
    ) {
        for number in 0..self.slots.len() {
            self.with_raft(ctx, Local(number as u32), &mut act);
        }
    }

    /// What was sent to `peer` may be lost.
    pub(crate) fn peer_down(&mut self, ctx: &mut Context, peer: NodeId) {
        self.for_each(ctx, |replica, ctx| replica.unreachable(ctx, peer));
        ctx.abandon_forwarded(|asked| asked.to == peer);
    }

    /// Passes the leader's answer to a forwarded write on to its client.
    pub(crate) fn leader_answered(
        &mut self,
        ctx: &mut Context,
        local: Local,
        number: u64,
        response: impl Into<Outcome>,
    ) {
        let response = response.into();
        let Some(write) = ctx.requests.forwarded.remove(number) else { return };
        if let Outcome::Plain(Response::Committed { index, .. }) = response {
            self.with_raft(ctx, local, |replica, _| replica.raise_floor(index));
        }
        ctx.reply_from(Some(write.to), write.group, write.reply, response);
    }

    /// Calls the groups whose turn has come.
    pub(crate) fn run_transfers(&mut self, ctx: &mut Context) {
        while let Some(id @ Id { peer, local }) = ctx.transfers.next(&ctx.options, &ctx.net) {
            let size = self.slot_at(local).and_then(|slot| Some(slot.size.as_ref()?.bytes()));
            ctx.transfers.estimate(id, size);
            self.with(ctx, local, |member, ctx| member.resume_transfer(ctx, peer));
        }
    }
}
