//! Requests of clients: accepted, bounded, forwarded to the leader, and given up when nobody waits
//! any more.

use super::{
    context::{Context, encoded},
    forwards::Forwarded,
    histories::DISPUTED,
    intake::{EXPIRED, STOPPED, machine_request},
    io::{Operation, ReplyTo, Request},
    replica::{Payloads, Replica},
};
use bytes::Bytes;
use roadstead_base::response::{Rejection, Response};
use roadstead_spec::{
    GroupId, NodeId,
    raft::Event,
    wire::{
        FEATURE_NUMBERS,
        body::{Consistency, Forward},
    },
};

impl Replica {
    /// Takes a request in, or answers it at once.
    pub(crate) fn request(&mut self, ctx: &mut Context, request: Request) {
        if let Some(rejection) = self.rejection_if_removed(ctx, request.reply) {
            return ctx.reply(self.group, request.reply, Response::Rejected(rejection));
        }
        if self.disputed_by().is_some() {
            return ctx.reply(self.group, request.reply, Response::Rejected(DISPUTED));
        }
        let is_stale =
            matches!(request.operation, Operation::Query { consistency: Consistency::Stale, .. });
        if !is_stale && let Some(rejection) = self.cut_off(ctx) {
            return ctx.reply(self.group, request.reply, Response::Rejected(rejection));
        }
        let unfit = self.intake.invalid(ctx, &request).or_else(|| self.too_new(ctx, &request));
        let is_old = |member| {
            ctx.legacy.speaks_legacy(member) || ctx.heirs.may_lack(member, FEATURE_NUMBERS)
        };
        let rejection = match &request.operation {
            _ if unfit.is_some() => unfit,
            Operation::Numbered(_) if self.config().voters().any(is_old) => {
                Some(Rejection::Unnumbered)
            }
            Operation::Query { consistency: Consistency::Linearizable, .. }
                if self.stays_behind(ctx) =>
            {
                Some(Rejection::NotLeader { leader: self.state.leader() })
            }
            // A state that is empty or old has no users yet, and would let everybody watch.
            Operation::Query { .. } if is_stale && self.apply.applied < self.state.hard.held => {
                Some(Rejection::Busy("this member has joined or lost data, and has not caught up"))
            }
            Operation::Query { bytes, .. } => self.intake.read_backpressure(ctx, bytes.len()),
            _ if !self.leads() => return self.forward(ctx, request),
            write => self
                .lacks_space_for(ctx, write.for_machine())
                .or_else(|| self.overloaded(ctx, request.bytes())),
        };
        self.intake.admit(ctx, request, rejection);
    }

    /// Refuses a command that a member's release does not know.
    fn too_new(&self, ctx: &Context, request: &Request) -> Option<Rejection> {
        if matches!(request.operation, Operation::Query { .. }) {
            return None;
        }
        let required = self.intake.classifier.required_features(request.operation.for_machine());
        if required == 0 {
            return None;
        }
        let old = self.config().members().find(|member| ctx.heirs.may_lack(*member, required))?;
        Some(Rejection::Malformed(format!(
            "node {old} runs a release that does not know this command; upgrade it and start it, \
             then try again (docs/operate/upgrade.md)"
        )))
    }

    /// A group without a leader whose quorum is out of reach because its members speak the legacy
    /// header, which has no room for it.
    pub(crate) fn cut_off(&self, ctx: &Context) -> Option<Rejection> {
        if self.state.leader().is_some()
            || (self.group == GroupId::DEFAULT && !ctx.legacy.later_life)
        {
            return None;
        }
        let legacy: Vec<NodeId> =
            self.config().voters().filter(|voter| ctx.legacy.speaks_legacy(*voter)).collect();
        let is_lost = !self.config().is_quorum(|id| id == self.state.id || ctx.links.contains(&id));
        (is_lost && !legacy.is_empty()).then(|| Rejection::peer_is_legacy(&legacy))
    }

    /// Why a write cannot be taken in now. Everything that waits is bounded here; what is in the
    /// log already is never refused.
    fn overloaded(&self, ctx: &Context, bytes: usize) -> Option<Rejection> {
        let (taken, is_congested) = (self.writes.len(), self.outbox.is_congested());
        self.intake.write_backpressure(ctx, &self.apply, taken, bytes, is_congested)
    }

    /// Steps what arrived in this turn: one proposal and one read for all of it.
    pub(crate) fn flush_arrived(&mut self, ctx: &mut Context) {
        if !self.intake.arrived.is_empty() {
            let mut arrived = std::mem::take(&mut self.intake.arrived);
            let count = arrived.len() as u32;
            self.step(ctx, Event::Propose { count }, Payloads::Proposed(&mut arrived));
            for request in arrived.drain(..) {
                // Neither appended nor refused: the outbox is halted.
                self.intake.refuse(ctx, &request, Rejection::NotLeader { leader: None });
            }
            self.intake.arrived = arrived;
        }
        if self.intake.reads.has_arrived() {
            self.ask_reads(ctx);
        }
    }

    /// The state machine has commands, since time has passed. Those of followers are dropped: the
    /// leader's machine makes them, too.
    pub(crate) fn propose(
        &mut self,
        ctx: &mut Context,
        commands: Vec<Bytes>,
        applied: roadstead_spec::Term,
    ) {
        if !self.leads() || !roadstead_spec::lease::may_propose(applied, self.state.hard.term) {
            return;
        }
        for command in commands {
            let request = machine_request(ctx, command);
            self.request(ctx, request);
        }
        self.flush_arrived(ctx);
    }

    /// It is this group's turn to write something large.
    pub(crate) fn let_in_large(&mut self, ctx: &mut Context) {
        self.intake.admit_large(ctx);
        self.flush_arrived(ctx);
    }

    /// Has everything that waits for a confirmation confirmed.
    fn ask_reads(&mut self, ctx: &mut Context) {
        let id = ctx.read_id();
        self.intake.reads.ask(id);
        self.step(ctx, Event::Read { id }, Payloads::None);
    }

    /// Sends a write of one of our clients to the leader. What was forwarded once is not forwarded
    /// again: two members that each take the other for the leader would play ball with it.
    fn forward(&self, ctx: &mut Context, request: Request) {
        let leader = self.state.leader();
        let reachable = leader.filter(|leader| ctx.reaches(self.group, *leader));
        let (Some(leader_id), false) =
            (reachable, matches!(request.reply, ReplyTo::Peer { .. } | ReplyTo::Legacy { .. }))
        else {
            return ctx.reply(
                self.group,
                request.reply,
                Response::Rejected(Rejection::NotLeader { leader }),
            );
        };
        if let Err(why) = self.send_to_leader(ctx, leader_id, &request) {
            ctx.counters.busy += 1;
            ctx.reply(self.group, request.reply, Response::Rejected(Rejection::Busy(why)));
        }
    }

    /// Puts a forwarded write on its way, or says why there is no room for it.
    fn send_to_leader(
        &self,
        ctx: &mut Context,
        to: NodeId,
        request: &Request,
    ) -> Result<(), &'static str> {
        let (group, command) = (self.group, request.operation.payload());
        let (number, bytes) = (ctx.number(), command.len());
        let is_legacy = ctx.legacy.carries(group, to);
        // A connection of version 0 has a bound of its own.
        let room = if is_legacy { usize::MAX } else { ctx.bulk_room_left(to) };
        let lane = ctx.forwarded.lane_for(&ctx.options.limits, group, bytes, room)?;
        if !is_legacy {
            let forward = Forward {
                origin_boot: ctx.options.boot,
                request: number,
                timeout_ms: request.deadline.since(ctx.now).try_into().unwrap_or(u32::MAX),
                command,
                numbered: matches!(request.operation, Operation::Numbered(_)),
            };
            encoded(forward.encode(&self.route(ctx, to), ctx.out.peer(to, lane)));
        } else if !ctx.legacy.ask_write(ctx.now, (ctx.options.node, to), number, command) {
            return Err(
                "too many requests wait on the connection to the leader, which speaks the \
                        legacy header",
            );
        }
        let Request { reply, deadline, .. } = *request;
        ctx.forwarded.insert(number, Forwarded { to, lane, bytes, reply, group, deadline });
        Ok(())
    }

    /// Answers what nobody waits for any more, and asks again for reads whose confirmation may have
    /// got lost.
    pub(crate) fn expire(&mut self, ctx: &mut Context) {
        if !self.writes.is_empty() {
            let expired = self.writes.take_expired(ctx.now);
            self.settle_unknown(ctx, expired, EXPIRED);
        }
        self.intake.expire(ctx);
        let heartbeat_ms = ctx.options.timers.heartbeat.as_millis() as u64;
        if self.intake.reads.repeats(ctx.now, heartbeat_ms, self.state.leader()) {
            self.ask_reads(ctx);
        }
        self.flush_arrived(ctx);
    }

    /// Answers everybody who waits: the group stops.
    pub(crate) fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        let writes = self.writes.take_all();
        self.settle_unknown(ctx, writes, STOPPED);
        self.intake.dismiss(ctx, rejection);
    }

    /// The connection to `peer` for bulk data broke.
    pub(crate) fn bulk_lost(&mut self, ctx: &mut Context, peer: NodeId) {
        if self.sends.has_bulk(peer) {
            self.unreachable(ctx, peer);
        }
    }

    /// The connection to `peer` broke.
    pub(crate) fn unreachable(&mut self, ctx: &mut Context, peer: NodeId) {
        self.forget_appends(ctx, peer);
        if self.leads() {
            self.step(ctx, Event::Unreachable { peer }, Payloads::None);
        }
    }
}
