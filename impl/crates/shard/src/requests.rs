//! Hands each request to its group, whichever way it came.

mod legacy;
mod native;
mod relay;

use crate::{
    context::Context,
    groups::Groups,
    io::{Operation, Origin, ReplyTo, Request},
    shutdown::Shutdown,
};
use bytes::Bytes;
use roadstead_base::{outcome::Reason, response::Rejection, restore};
use roadstead_spec::{GroupId, quiet, wire::body::Consistency};
use roadstead_store::prefix::Local;
use std::collections::BTreeMap;

/// What has arrived, and where requests may go.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    /// Groups with requests that arrived in this turn.
    dirty: Vec<Local>,
    /// What peers have asked of this node in this turn.
    pub(crate) surveys: Vec<(ReplyTo, Bytes)>,
    /// Generations that were created for a restore. They take no other requests until the restore
    /// has closed them.
    pub(crate) reserved: BTreeMap<GroupId, u64>,
    /// See [`crate::Shard::set_default_group`].
    pub(crate) default_group: Option<GroupId>,
}

impl Arrivals {
    /// The requests of one turn are stepped together.
    pub(crate) fn flush(&mut self, ctx: &mut Context, groups: &mut Groups) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.sort_unstable();
        dirty.dedup();
        for local in dirty.drain(..) {
            groups.with(ctx, local, |replica, ctx| replica.flush_arrived(ctx));
        }
        self.dirty = dirty;
    }
}

/// See the [module](self).
pub(crate) struct RequestHandler<'a> {
    pub(crate) ctx: &'a mut Context,
    pub(crate) groups: &'a mut Groups,
    pub(crate) arrivals: &'a mut Arrivals,
    pub(crate) shutdown: &'a mut Shutdown,
}

impl RequestHandler<'_> {
    pub(crate) fn request(&mut self, origin: Origin, group: GroupId, request: Request) {
        let Ok(&local) = self.groups.registry.route_any(group, self.ctx.now.0) else {
            return self.ctx.reject(group, request.reply, Rejection::NoSuchGroup);
        };
        self.request_at(origin, group, local, request);
    }

    fn request_at(&mut self, origin: Origin, group: GroupId, local: Local, request: Request) {
        self.shutdown.asked(self.ctx.now);
        if self.shutdown.refuses() {
            // A member asks the next leader, for its client.
            let rejection = match request.reply {
                ReplyTo::Peer { .. } => Rejection::NotLeader { leader: None },
                _ => Rejection::ShuttingDown,
            };
            return self.ctx.reject(group, request.reply, rejection);
        }
        if self.is_reserved(group, local) && !restore::is_message(request.operation.for_machine()) {
            return self.ctx.reply(group, request.reply, Reason::Restoring);
        }
        self.groups.disturb(self.ctx, local, quiet::Event::Check);
        let Some(slot) = self.groups.slot_mut(local) else { return };
        // NuRaft may have acknowledged writes that the group lacks.
        if slot.closure == Some(restore::Closure::NuRaft)
            && let Operation::Query { bytes, consistency: Consistency::Linearizable } =
                &request.operation
            && !restore::is_message(bytes)
        {
            return self.ctx.reply(group, request.reply, Reason::FollowsNuRaft);
        }
        match slot.running() {
            Some(running) => {
                running.member_mut().request(self.ctx, origin, request);
                if self.arrivals.dirty.last() != Some(&local) {
                    self.arrivals.dirty.push(local);
                }
            }
            None => self.ctx.reply(group, request.reply, slot.outcome()),
        }
    }

    fn is_reserved(&self, group: GroupId, local: Local) -> bool {
        self.arrivals.reserved.get(&group).is_some_and(|generation| {
            self.groups.slot_at(local).is_some_and(|it| it.record.generation == *generation)
        })
    }
}
