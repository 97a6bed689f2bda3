//! Brings events and news of the nodes to the groups that [sleep](crate::quiet).

use super::Groups;
use crate::{context::Context, member::Member, pace::LOOKS_MAX, quiet::Sleepers};
use roadstead_env::batch_size;
use roadstead_spec::{
    NodeId,
    quiet::{Event, Message},
    wire::{ExtendedHeader, body::QuietBody},
};
use roadstead_store::prefix::Local;
use std::ops::Range;

/// Groups that news of the nodes wakes with one tick. A request wakes its group at once.
const WAKES_MAX: usize = 500;
/// Sleeping groups that are looked at once per election timeout, in round robin.
const VISITS_MAX: usize = 200;

impl Groups {
    /// Steps an event that can only matter to a member that sleeps, or has asked others to.
    pub(crate) fn disturb(&mut self, ctx: &mut Context, local: Local, event: Event) {
        if self.slot_at(local).is_some_and(|slot| !slot.sleep.is_awake()) {
            self.step_quiet(ctx, local, event, |_, _| ());
        }
    }

    fn step_quiet(
        &mut self,
        ctx: &mut Context,
        local: Local,
        event: Event,
        afterwards: impl FnOnce(&mut dyn Member, &mut Context),
    ) {
        if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
            slot.step_quiet(ctx, event);
        }
        self.with(ctx, local, afterwards);
    }

    pub(crate) fn quiet_frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        body: &[u8],
    ) {
        let Ok((incarnation, QuietBody { epoch, message, clock })) =
            QuietBody::decode(header, body)
        else {
            ctx.reports.counters.malformed += 1;
            return;
        };
        ctx.net.nodes.hear(from, epoch);
        ctx.net.clocks.report(from, clock, ctx.now);
        let Some(message) = message else { return };
        if let Ok(&local) = self.registry.route(header.group, incarnation, ctx.now.0) {
            ctx.reports.counters.frames_received += 1;
            self.step_quiet(ctx, local, Event::Receive(from, message), |member, ctx| {
                if message != Message::Wake {
                    member.hear_sleeper(ctx, from);
                }
            });
        }
    }

    /// Something has changed on this node that may concern every group.
    pub(crate) fn check_all_sleepers(&self, sleepers: &mut Sleepers) {
        sleepers.sweep.1 = self.slots.len();
    }

    /// Once per tick: wakes the groups that news of the nodes concerns. A sweep goes on where it is
    /// when more news comes, so that a peer that flaps keeps no group waiting.
    pub(crate) fn sweep_sleepers(&mut self, ctx: &mut Context) {
        let version = ctx.net.nodes.liveness.version();
        if std::mem::replace(&mut ctx.sleepers.version, version) != version {
            self.check_all_sleepers(&mut ctx.sleepers);
        }
        let awake_max = ctx.sleepers.awake.len() + batch_size(1, WAKES_MAX);
        let left_min = ctx.sleepers.sweep.1.saturating_sub(LOOKS_MAX);
        while let (place, left) = ctx.sleepers.sweep
            && left > left_min
            && ctx.sleepers.awake.len() < awake_max
        {
            ctx.sleepers.sweep = ((place + 1) % self.slots.len(), left - 1);
            self.disturb(ctx, Local(place as u32), Event::Check);
        }
    }

    /// Once per election timeout: checks the next groups, for what becomes due by time alone.
    /// Returns their places.
    pub(crate) fn visit_sleepers(&mut self, ctx: &mut Context) -> Range<usize> {
        let (places, next) = self.places_from(ctx.sleepers.visited, batch_size(1, VISITS_MAX));
        ctx.sleepers.visited = next;
        places.clone().for_each(|place| self.disturb(ctx, Local(place as u32), Event::Check));
        places
    }
}
