//! Requests of this node's own clients. They trust this node, and no other one: it signs for their
//! commands, executes them itself, and answers.

use super::{
    Replica,
    batch::bundle,
    requests::{Answered, Own, Waiting},
};
use crate::{
    context::Context,
    io::{Operation, ReplyTo, Request},
    large::{LargeWrites, let_in},
    pending::PendingQuery,
    requests::{overloaded, unfit},
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::response::{Rejection, Response};
use roadstead_spec::{EntryId, Index, raft::ReadId, wire::body::Consistency};
use roadstead_store::{EntryKind, entry::Entry, space::Room};

/// Applied entries that stay in memory while the group is busy.
const RECENT_ENTRIES: u64 = 1_000;
/// Commands of one bundle at most.
const BUNDLE_COMMANDS_MAX: usize = 1_024;

impl Replica {
    pub(super) fn take_in(&mut self, ctx: &mut Context, request: Request) {
        let unfit = unfit(ctx, self.judge, &request);
        if let Some(rejection) = unfit.or_else(|| self.refusal(ctx, &request)) {
            ctx.counters.busy += u64::from(matches!(rejection, Rejection::Busy(_)));
            ctx.counters.no_space += u64::from(matches!(rejection, Rejection::NoSpace { .. }));
            return ctx.reply(self.group, request.reply, Response::Rejected(rejection));
        }
        ctx.large.note_busy(ctx.now, self.key.local);
        match request {
            Request {
                operation: Operation::Write(ref command) | Operation::Numbered(ref command),
                ..
            } => {
                self.write_bytes += command.len();
                if LargeWrites::is_large(command.len()) {
                    self.large.push_back(request);
                    ctx.large.wait(self.key.local);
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

    fn refusal(&self, ctx: &Context, request: &Request) -> Option<Rejection> {
        match &request.operation {
            Operation::Write(_)
            | Operation::Numbered(_)
            | Operation::Query { consistency: Consistency::Linearizable, .. }
                if self.patience.is_cut_off() =>
            {
                Some(Rejection::NotLeader { leader: None })
            }
            Operation::Write(command) | Operation::Numbered(command) => {
                let is_full = match ctx.space.room() {
                    Room::Enough => false,
                    Room::Tight => !self.judge.makes_room(request.operation.for_machine()),
                    Room::Full => true,
                };
                let waiting = self.arrived.len() + self.large.len() + self.requests.len();
                let no_space = Rejection::NoSpace { node: ctx.options.node };
                is_full.then_some(no_space).or_else(|| {
                    let waiting = (waiting, self.write_bytes);
                    overloaded(ctx, &self.apply, waiting, command.len(), self.outbox.is_congested())
                })
            }
            Operation::Query { bytes, .. } => {
                ctx.too_many_reads(self.key.local, &self.reads, bytes.len())
            }
        }
    }

    /// The state machine has commands, since time has passed: the primary's machine speaks for all.
    pub(super) fn propose_own(&mut self, ctx: &mut Context, commands: Vec<Bytes>) {
        let timeout = ctx.options.timers.request_timeout.as_millis() as u64;
        let (deadline, reply) = (ctx.now.plus(timeout), ReplyTo::Nobody);
        for command in commands {
            self.take_in(ctx, Request { operation: Operation::Write(command), deadline, reply });
        }
        self.bundle_up(ctx);
    }

    pub(super) fn let_in(&mut self, ctx: &mut Context) {
        let_in(ctx, self.key.local, &mut self.large, &mut self.arrived);
        self.bundle_up(ctx);
    }

    /// Signs for what arrived. An empty bundle confirms reads: whatever was answered before it was
    /// made lies before it in the log.
    pub(super) fn bundle_up(&mut self, ctx: &mut Context) {
        while self.requests.has_room() && (!self.arrived.is_empty() || self.reads.has_arrived()) {
            let commands = self.next_commands(ctx.now, ctx.options.limits.max_frame_bytes);
            let (boot, number) = (ctx.options.boot, self.requests.next());
            self.reads.ask(ReadId { node: self.state.id, boot, number });
            let (waiting, payloads): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
            let entries = bundle(&self.seal, self.state.id, (boot, number), payloads);
            self.requests.push(Own {
                entries: entries.clone(),
                waiting,
                since: ctx.now,
                place: None,
            });
            self.send_bundle(ctx, entries);
        }
    }

    /// Takes commands for one bundle: so many bytes, or one command.
    fn next_commands(
        &mut self,
        since: Millis,
        bytes_max: usize,
    ) -> Vec<(Option<Waiting>, (EntryKind, Bytes))> {
        let mut bytes = 0;
        let fitting = self.arrived.iter().take(BUNDLE_COMMANDS_MAX).take_while(|request| {
            let is_first = bytes == 0;
            bytes += request.bytes() + 1;
            is_first || bytes <= bytes_max
        });
        let count = fitting.count();
        let waits = |Request { operation, deadline, reply }: Request| {
            let waiting = Waiting { reply, since, deadline, bytes: operation.payload().len() };
            Some((Some(waiting), operation.into_entry()?))
        };
        self.arrived.drain(..count).filter_map(waits).collect()
    }

    fn send_bundle(&mut self, ctx: &mut Context, entries: Vec<Entry>) {
        if self.leads() {
            self.gather(ctx, entries);
        } else {
            self.send_requests(ctx, &[self.primary()], &entries);
        }
    }

    /// There is another primary: it gets what the log does not have.
    pub(super) fn send_unplaced(&mut self, ctx: &mut Context) {
        let unplaced: Vec<_> = self.requests.unplaced().map(|own| own.entries.clone()).collect();
        unplaced.into_iter().for_each(|entries| self.send_bundle(ctx, entries));
    }

    /// The primary may be deaf to this node: all others are asked to pass its commands on.
    pub(super) fn send_to_all(&self, ctx: &mut Context) {
        for own in self.requests.unplaced() {
            let bytes = own.entries.iter().map(|entry| entry.payload.len()).sum();
            self.send_requests(ctx, &self.who_gets_again(ctx, bytes), &own.entries);
        }
    }

    /// The state machine has applied through an entry.
    pub(super) fn applied(
        &mut self,
        ctx: &mut Context,
        through: EntryId,
        answers: Vec<(Index, Bytes)>,
    ) {
        self.apply.done(ctx, through);
        if ctx.tells_applied {
            ctx.out.applied.push((self.group, through.index));
        }
        let ended = self.requests.applied(through.index, answers);
        for Answered { index, waiting, command, mut answer } in ended.answered {
            self.over(ctx, waiting.bytes);
            ctx.counters.writes += 1;
            ctx.latencies.writes.record(ctx.lasted(waiting.since));
            let entry = self.tail.range(index, index).into_iter().flatten().next();
            let term = entry.map_or(through.term, |entry| entry.term);
            if command.kind == EntryKind::Numbered {
                answer = self.seal.sign_receipt(self.group, &command.payload, answer);
            }
            let response = Response::Committed { index, term, answer };
            ctx.reply(self.group, waiting.reply, response);
        }
        for (number, place) in ended.reached {
            let id = ReadId { node: self.state.id, boot: ctx.options.boot, number };
            self.reads.confirm(id, place);
        }
        self.arrived.splice(0..0, ended.passed_over);
        self.run_reads(ctx);
        self.bundle_up(ctx);
        self.evict(ctx);
    }

    pub(super) fn run_reads(&mut self, ctx: &mut Context) {
        for query in self.reads.take_ready(self.apply.given) {
            ctx.run_query(self.key, query);
        }
    }

    /// A write has an outcome, or nobody waits for it any more.
    fn over(&mut self, ctx: &mut Context, bytes: usize) {
        self.write_bytes = self.write_bytes.saturating_sub(bytes);
        ctx.large.end(ctx.now, bytes);
    }

    /// Answers what nobody waits for any more.
    pub(super) fn expire(&mut self, ctx: &mut Context) {
        for Waiting { reply, bytes, .. } in self.requests.take_expired(ctx.now) {
            self.over(ctx, bytes);
            let why = "no outcome before the deadline; the write may still be committed".into();
            ctx.reply(self.group, reply, Response::Unknown { why });
        }
        let now = ctx.now;
        let is_late = |request: &mut Request| request.deadline <= now;
        let mut late: Vec<Request> = self.arrived.extract_if(.., is_late).collect();
        late.iter().for_each(|request| ctx.large.end(now, request.bytes()));
        while let Some(place) = self.large.iter().position(|request| request.deadline <= now) {
            late.extend(self.large.remove(place));
        }
        for request in late {
            self.write_bytes = self.write_bytes.saturating_sub(request.bytes());
            let late = Response::Rejected(Rejection::DeadlineExceeded);
            ctx.reply(self.group, request.reply, late);
        }
        for query in self.reads.take_expired(now) {
            let late = Response::Rejected(Rejection::DeadlineExceeded);
            ctx.reply(self.group, query.reply, late);
        }
    }

    /// Nobody can say what becomes of the commands that are in bundles. Reads get a new bundle.
    pub(super) fn forget_requests(&mut self, ctx: &mut Context, why: &str) {
        self.reads.forget_questions();
        for waiting in self.requests.take_all() {
            self.over(ctx, waiting.bytes);
            ctx.reply(self.group, waiting.reply, Response::Unknown { why: why.into() });
        }
    }

    /// Answers everybody: the group stops.
    pub(super) fn answer_all(&mut self, ctx: &mut Context, rejection: &Rejection) {
        self.forget_requests(ctx, "the group stopped on this node");
        self.arrived.iter().for_each(|request| ctx.large.end(ctx.now, request.bytes()));
        let writes = self.arrived.drain(..).chain(self.large.drain(..));
        let writes = writes.map(|request| request.reply);
        let reads = self.reads.take_all().into_iter().map(|query| query.reply);
        for reply in writes.chain(reads).collect::<Vec<_>>() {
            ctx.reply(self.group, reply, Response::Rejected(rejection.clone()));
        }
    }

    /// Lets go of entries that are applied, but for some that a member may lack.
    pub(super) fn evict(&mut self, ctx: &mut Context) {
        let applied = self.apply.applied.index;
        let kept = if self.is_waited_for() { RECENT_ENTRIES } else { 0 };
        let before = self.tail.bytes();
        let others = ctx.tail_bytes.saturating_sub(before);
        let room = ctx.options.limits.log_cache_bytes.saturating_sub(others);
        self.tail.evict(Index(applied.0.saturating_sub(kept)), applied, room);
        ctx.tail_bytes = ctx.tail_bytes.saturating_sub(before) + self.tail.bytes();
    }
}
