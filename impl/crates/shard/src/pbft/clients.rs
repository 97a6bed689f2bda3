//! Requests of this node's own clients. They trust this node, and no other one: it signs for their
//! commands, executes them itself, and answers.

use super::{
    Replica,
    batch::bundle,
    requests::{Answered, Own, Waiting},
};
use crate::{
    context::Context,
    intake::{EXPIRED, STOPPED, machine_request},
    io::{Operation, Request},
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
        let rejection = self.intake.invalid(ctx, &request).or_else(|| self.refusal(ctx, &request));
        self.intake.admit(ctx, request, rejection);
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
                    Room::Tight => {
                        !self.intake.classifier.makes_room(request.operation.for_machine())
                    }
                    Room::Full => true,
                };
                let no_space = Rejection::NoSpace { node: ctx.options.node };
                is_full.then_some(no_space).or_else(|| {
                    let (taken, is_congested) = (self.requests.len(), self.outbox.is_congested());
                    self.intake.write_backpressure(
                        ctx,
                        &self.apply,
                        taken,
                        command.len(),
                        is_congested,
                    )
                })
            }
            Operation::Query { bytes, .. } => self.intake.read_backpressure(ctx, bytes.len()),
        }
    }

    /// The state machine has commands, since time has passed: the primary's machine speaks for all.
    pub(super) fn propose_own(&mut self, ctx: &mut Context, commands: Vec<Bytes>) {
        for command in commands {
            let request = machine_request(ctx, command);
            self.take_in(ctx, request);
        }
        self.bundle_up(ctx);
    }

    pub(super) fn let_in(&mut self, ctx: &mut Context) {
        self.intake.admit_large(ctx);
        self.bundle_up(ctx);
    }

    /// Signs for what arrived. An empty bundle confirms reads: whatever was answered before it was
    /// made lies before it in the log.
    pub(super) fn bundle_up(&mut self, ctx: &mut Context) {
        while self.requests.has_room()
            && (!self.intake.arrived.is_empty() || self.intake.reads.has_arrived())
        {
            let commands = self.next_commands(ctx.now, ctx.options.limits.max_frame_bytes);
            let (boot, number) = (ctx.options.boot, self.requests.next());
            self.intake.reads.ask(ReadId { node: self.state.id, boot, number });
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
        let fitting = self.intake.arrived.iter().take(BUNDLE_COMMANDS_MAX).take_while(|request| {
            let is_first = bytes == 0;
            bytes += request.bytes() + 1;
            is_first || bytes <= bytes_max
        });
        let count = fitting.count();
        let waits = |Request { operation, deadline, reply }: Request| {
            let waiting = Waiting { reply, since, deadline, bytes: operation.payload().len() };
            Some((Some(waiting), operation.into_entry()?))
        };
        self.intake.arrived.drain(..count).filter_map(waits).collect()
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
            let entry = self.tail.range(index, index).into_iter().flatten().next();
            let term = entry.map_or(through.term, |entry| entry.term);
            if command.kind == EntryKind::Numbered {
                answer = self.seal.sign_receipt(self.group, &command.payload, answer);
            }
            let response = Response::Committed { index, term, answer };
            self.intake.committed(ctx, waiting.reply, waiting.bytes, waiting.since, response);
        }
        for (number, place) in ended.reached {
            let id = ReadId { node: self.state.id, boot: ctx.options.boot, number };
            self.intake.reads.confirm(id, place);
        }
        self.intake.arrived.splice(0..0, ended.passed_over);
        self.run_reads(ctx);
        self.bundle_up(ctx);
        self.evict(ctx);
    }

    pub(super) fn run_reads(&mut self, ctx: &mut Context) {
        self.intake.run_reads(ctx, self.apply.given);
    }

    /// Answers what nobody waits for any more.
    pub(super) fn expire(&mut self, ctx: &mut Context) {
        for Waiting { reply, bytes, .. } in self.requests.take_expired(ctx.now) {
            self.intake.unknown(ctx, reply, bytes, EXPIRED);
        }
        let is_late = |request: &mut Request| request.deadline <= ctx.now;
        for request in self.intake.arrived.extract_if(.., is_late).collect::<Vec<_>>() {
            self.intake.refuse(ctx, &request, Rejection::DeadlineExceeded);
        }
        self.intake.expire(ctx);
    }

    /// Nobody can say what becomes of the commands that are in bundles. Reads get a new bundle.
    pub(super) fn forget_requests(&mut self, ctx: &mut Context, why: &str) {
        self.intake.reads.forget_questions();
        for waiting in self.requests.take_all() {
            self.intake.unknown(ctx, waiting.reply, waiting.bytes, why);
        }
    }

    /// Answers everybody: the group stops.
    pub(super) fn answer_all(&mut self, ctx: &mut Context, rejection: &Rejection) {
        self.forget_requests(ctx, STOPPED);
        self.intake.dismiss(ctx, rejection);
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
