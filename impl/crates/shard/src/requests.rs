//! Hands each request to its group, and answers those that no group holds any more: queries that
//! the applier has done, and forwarded writes whose answer will not come.

use crate::{
    Shard,
    io::{Operation, Origin, ReplyTo, Request},
    queries::Asked,
};
use roadstead_applier::{GroupKey, QueryId};
use roadstead_base::{
    outcome::{Outcome, Reason},
    response::Rejection,
    restore,
};
use roadstead_spec::{GroupId, quiet, wire::body::Consistency};
use roadstead_store::prefix::Local;

impl Shard {
    /// The requests of one turn are stepped together.
    pub(super) fn request(&mut self, origin: Origin, group: GroupId, request: Request) {
        let Ok(&local) = self.registry.route_any(group, self.ctx.now.0) else {
            return self.ctx.reject(group, request.reply, Rejection::NoSuchGroup);
        };
        self.request_at(origin, group, local, request);
    }

    pub(super) fn request_at(
        &mut self,
        origin: Origin,
        group: GroupId,
        local: Local,
        request: Request,
    ) {
        self.clients.asked(self.ctx.now);
        if self.refuses() {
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
        self.disturb(local, quiet::Event::Check);
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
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
                running.member_mut().request(&mut self.ctx, origin, request);
                if self.dirty.last() != Some(&local) {
                    self.dirty.push(local);
                }
            }
            None => self.ctx.reply(group, request.reply, slot.outcome()),
        }
    }

    pub(super) fn flush_dirty(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.sort_unstable();
        dirty.dedup();
        for local in dirty.drain(..) {
            self.with(local, |replica, ctx| replica.flush_arrived(ctx));
        }
        self.dirty = dirty;
    }

    pub(super) fn answered(&mut self, key: GroupKey, id: QueryId, outcome: Outcome) {
        let Some(Asked { reply, since, .. }) = self.ctx.requests.queries.remove(id) else { return };
        let slot = self.slots.get_mut(key.local.0 as usize).and_then(Option::as_mut);
        let group = slot.as_ref().map_or(GroupId::DEFAULT, |slot| slot.record.group);
        let is_own = matches!(reply, ReplyTo::Local(token) if self.ctx.requests.own_requests.contains(&token));
        if let Some(running) = slot.and_then(|slot| slot.running()).filter(|_| !is_own) {
            running.member_mut().intake().read.record(self.ctx.now, self.ctx.lasted(since));
        }
        self.ctx.reports.counters.queries += 1;
        self.ctx.reports.latencies.reads.record(self.ctx.lasted(since));
        self.ctx.reply(group, reply, outcome);
    }
}
