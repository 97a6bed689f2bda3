//! Requests of clients: accepted, bounded, forwarded to the leader, and given up when nobody waits
//! any more.

use super::{
    context::{Context, encoded},
    forwards::Forwarded,
    histories::DISPUTED,
    io::{Operation, ReplyTo, Request},
    judge::Judge,
    large::{LargeWrites, let_in},
    pending::PendingQuery,
    progress::Progress,
    replica::{Payloads, Replica},
};
use bytes::Bytes;
use roadstead_base::response::{Rejection, Response};
use roadstead_spec::{
    GroupId, NodeId,
    raft::Event,
    wire::{
        ENTRY_BYTES_MAX, FEATURE_NUMBERS,
        body::{Consistency, Forward},
    },
};

/// Why a group takes no write of so many bytes. `waiting`: how many writes of it have no outcome
/// yet, and their bytes.
pub(crate) fn overloaded(
    ctx: &Context,
    apply: &Progress,
    waiting: (usize, usize),
    bytes: usize,
    is_congested: bool,
) -> Option<Rejection> {
    let limits = &ctx.options.limits;
    let why = if waiting.0 >= limits.group_writes || waiting.1 + bytes > limits.group_write_bytes {
        "too many writes of this group wait"
    } else if !ctx.backlog.takes_write(bytes, waiting.1) || is_congested {
        "the disk is behind"
    } else if apply.is_behind(ctx) {
        "the state machine is behind"
    } else {
        return None;
    };
    Some(Rejection::Busy(why))
}

/// Why a group takes no such request, whatever state it is in.
pub(crate) fn unfit(ctx: &Context, judge: Judge, request: &Request) -> Option<Rejection> {
    let (bytes, limits) = (request.operation.for_machine(), &ctx.options.limits);
    let is_client = matches!(request.reply, ReplyTo::Client { .. } | ReplyTo::Legacy { .. });
    match request.operation {
        _ if is_client
            && judge.is_for_nodes(bytes)
            && !ctx.certified.covers(request.reply, bytes) =>
        {
            Some(Rejection::Malformed("only nodes may ask this".to_owned()))
        }
        Operation::Query { .. } => None,
        _ if bytes.len() > limits.max_entry_bytes || request.bytes() > ENTRY_BYTES_MAX as usize => {
            Some(Rejection::too_large(limits))
        }
        Operation::Write(_) | Operation::Numbered(_) => None,
    }
}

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
        let unfit = unfit(ctx, self.judge, &request).or_else(|| self.too_new(ctx, &request));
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
            Operation::Query { bytes, .. } => {
                ctx.too_many_reads(self.local, &self.reads, bytes.len())
            }
            _ if !self.leads() => return self.forward(ctx, request),
            write => self
                .lacks_space_for(ctx, write.for_machine())
                .or_else(|| self.overloaded(ctx, request.bytes())),
        };
        if let Some(rejection) = rejection {
            ctx.counters.busy += u64::from(matches!(rejection, Rejection::Busy(_)));
            ctx.counters.no_space += u64::from(matches!(rejection, Rejection::NoSpace { .. }));
            return ctx.reply(self.group, request.reply, Response::Rejected(rejection));
        }
        ctx.large.note_busy(ctx.now, self.local);
        match request {
            Request {
                operation: Operation::Write(ref payload) | Operation::Numbered(ref payload),
                ..
            } => {
                self.write_bytes += payload.len();
                if LargeWrites::is_large(payload.len()) {
                    self.large.push_back(request);
                    ctx.large.wait(self.local);
                } else {
                    self.arrived.push(request);
                }
            }
            Request { operation: Operation::Query { bytes, consistency }, deadline, reply } => {
                let query = PendingQuery { bytes, reply, since: ctx.now, deadline };
                match consistency {
                    Consistency::Linearizable => self.reads.arrive(query),
                    Consistency::Stale => ctx.run_query(self.key, query),
                }
            }
        }
    }

    /// Refuses a command that a member's release does not know.
    fn too_new(&self, ctx: &Context, request: &Request) -> Option<Rejection> {
        if matches!(request.operation, Operation::Query { .. }) {
            return None;
        }
        let required = self.judge.required_features(request.operation.for_machine());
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
        let waiting = self.arrived.len() + self.large.len() + self.writes.len();
        overloaded(ctx, &self.apply, (waiting, self.write_bytes), bytes, self.outbox.is_congested())
    }

    /// Steps what arrived in this turn: one proposal and one read for all of it.
    pub(crate) fn flush_arrived(&mut self, ctx: &mut Context) {
        if !self.arrived.is_empty() {
            let mut arrived = std::mem::take(&mut self.arrived);
            let count = arrived.len() as u32;
            self.step(ctx, Event::Propose { count }, Payloads::Proposed(&mut arrived));
            for request in arrived.drain(..) {
                // Neither appended nor refused: the outbox is halted.
                self.refuse_write(ctx, request, Rejection::NotLeader { leader: None });
            }
            self.arrived = arrived;
        }
        if self.reads.has_arrived() {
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
        let timeout = ctx.options.timers.request_timeout.as_millis() as u64;
        let deadline = ctx.now.plus(timeout);
        for command in commands {
            let operation = Operation::Write(command);
            self.request(ctx, Request { operation, deadline, reply: ReplyTo::Nobody });
        }
        self.flush_arrived(ctx);
    }

    /// It is this group's turn to write something large.
    pub(crate) fn let_in_large(&mut self, ctx: &mut Context) {
        let_in(ctx, self.local, &mut self.large, &mut self.arrived);
        self.flush_arrived(ctx);
    }

    /// Answers a write that is not in the log.
    pub(crate) fn refuse_write(
        &mut self,
        ctx: &mut Context,
        request: Request,
        rejection: Rejection,
    ) {
        self.write_over(ctx, request.bytes());
        ctx.reply(self.group, request.reply, Response::Rejected(rejection));
    }

    /// Has everything that waits for a confirmation confirmed.
    fn ask_reads(&mut self, ctx: &mut Context) {
        let id = ctx.read_id();
        self.reads.ask(id);
        self.step(ctx, Event::Read { id }, Payloads::None);
    }

    /// Runs the reads whose index is given to the applier.
    pub(crate) fn run_reads(&mut self, ctx: &mut Context) {
        for query in self.reads.take_ready(self.apply.given) {
            ctx.run_query(self.key, query);
        }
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
            self.settle_unknown(
                ctx,
                expired,
                "no outcome before the deadline; the write may still be committed",
            );
        }
        while let Some(late) = self.large.iter().position(|request| request.deadline <= ctx.now) {
            let Some(request) = self.large.remove(late) else { break };
            self.write_bytes = self.write_bytes.saturating_sub(request.bytes());
            ctx.reply(self.group, request.reply, Response::Rejected(Rejection::DeadlineExceeded));
        }
        for query in self.reads.take_expired(ctx.now) {
            ctx.reply(self.group, query.reply, Response::Rejected(Rejection::DeadlineExceeded));
        }
        let heartbeat_ms = ctx.options.timers.heartbeat.as_millis() as u64;
        if self.reads.repeats(ctx.now, heartbeat_ms, self.state.leader()) {
            self.ask_reads(ctx);
        }
        self.flush_arrived(ctx);
    }

    /// Answers everybody who waits: the group stops.
    pub(crate) fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        let writes = self.writes.take_all();
        self.settle_unknown(ctx, writes, "the group stopped on this node");
        let arrived =
            self.arrived.drain(..).chain(self.large.drain(..)).map(|request| request.reply);
        let replies: Vec<_> =
            arrived.chain(self.reads.take_all().into_iter().map(|query| query.reply)).collect();
        for reply in replies {
            ctx.reply(self.group, reply, Response::Rejected(rejection.clone()));
        }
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
