//! Admission of client requests, for groups of both protocols.
//!
//! A group's [`Intake`] holds a request from its arrival until the protocol takes it over, and
//! counts a write against the group's quota until it has an outcome. The protocol decides whether
//! to reject a request, with the checks here and its own, and then calls [`Intake::admit`]. Each
//! write that it takes out of [`Intake::arrived`] must come back once, to [`Intake::committed`],
//! [`Intake::unknown`] or [`Intake::refuse`].

use crate::{
    classifier::Classifier,
    context::{Context, Quotas, Requests},
    growth::{Charges, Estimator},
    io::{Operation, Outputs, ReplyTo, Request},
    large::{Delay, LargeWrites},
    meter::Meter,
    outage::{Outage, RENEWALS_ROOM},
    pending::{PendingQuery, PendingReads},
    progress::Progress,
    timers::Millis,
};
use bytes::Bytes;
use roadstead_api::types::Queues;
use roadstead_applier::GroupKey;
use roadstead_base::{
    flow::Usage,
    outcome::Outcome,
    response::{Rejection, Response},
    state_machine::Rewrites,
};
use roadstead_spec::{
    GroupId, Index,
    wire::{ENTRY_BYTES_MAX, body::Consistency},
};
use std::collections::VecDeque;

/// Why the outcome of a write is unknown: its deadline has passed.
pub(crate) const EXPIRED: &str =
    "timed out waiting for the result; the write may still be committed";
/// Why the outcome of a write is unknown: its group no longer runs.
pub(crate) const STOPPED: &str = "the group stopped on this node";

/// The admitted requests of one group.
pub(crate) struct Intake {
    group: GroupId,
    key: GroupKey,
    pub(crate) classifier: Classifier,
    pub(crate) estimator: Estimator,
    /// Of writes without an outcome, by their caller and their bytes.
    rewrites: Charges<(ReplyTo, usize)>,
    /// Writes that the protocol may take now.
    pub(crate) arrived: Vec<Request>,
    /// Large writes that wait for [`Self::admit_large`].
    large: VecDeque<Request>,
    pub(crate) delay: Delay,
    /// Bytes of all writes without an outcome, including those that the protocol has taken.
    write_bytes: usize,
    pub(crate) reads: PendingReads,
    /// The last entry that this member has acknowledged to a client on the leader's word, until the
    /// applier has it. Stale reads wait for it (I-L6).
    floor: Option<Index>,
    pub(crate) outage: Outage,
    /// Writes that were acknowledged here.
    pub(crate) written: Meter,
    /// Queries that were answered here.
    pub(crate) read: Meter,
    /// The last time that was queued for the state machine's clock.
    time: Option<u64>,
    /// Whether a client's write was admitted.
    has_written: bool,
}

impl Intake {
    pub(crate) fn new(
        group: GroupId,
        key: GroupKey,
        classifier: Classifier,
        estimator: Estimator,
    ) -> Self {
        let (arrived, large, reads, floor, outage, written, read) = Default::default();
        Self {
            group,
            key,
            classifier,
            estimator,
            rewrites: Charges::default(),
            arrived,
            large,
            delay: Delay::default(),
            write_bytes: 0,
            reads,
            floor,
            outage,
            written,
            read,
            time: None,
            has_written: false,
        }
    }

    /// Whether no request waits here.
    pub(crate) fn is_empty(&self) -> bool {
        self.arrived.is_empty() && self.large.is_empty() && self.reads.is_empty()
    }

    /// Frees unused memory, except for so many requests.
    pub(crate) fn shrink_to(&mut self, requests: usize) {
        self.arrived.shrink_to(requests);
        self.reads.shrink_to(requests);
    }

    /// The requests' part of a status. `taken`: writes without an outcome that the protocol holds.
    pub(crate) fn queues(&self, taken: usize) -> Queues {
        Queues {
            writes: (self.arrived.len() + self.large.len() + taken) as u64,
            write_bytes: self.write_bytes as u64,
            reads: self.reads.len() as u64,
            ..Queues::default()
        }
    }

    /// Rejects a request that the group accepts in no state.
    pub(crate) fn invalid(&self, ctx: &Context, request: &Request) -> Option<Rejection> {
        let (bytes, limits) = (request.operation.for_machine(), &ctx.options.limits);
        let is_client = matches!(request.reply, ReplyTo::Client { .. } | ReplyTo::Legacy { .. });
        if is_client
            && self.classifier.is_for_nodes(bytes)
            && !ctx.requests.certified.covers(request.reply, bytes)
        {
            return Some(Rejection::Malformed(
                "this request is internal: only nodes may send it, not clients".to_owned(),
            ));
        }
        let is_write = !matches!(request.operation, Operation::Query { .. });
        let is_exempt = || self.classifier.has_own_size_limit(bytes);
        let is_too_large = (bytes.len() > limits.max_entry_bytes && !is_exempt())
            || request.bytes() > ENTRY_BYTES_MAX as usize;
        (is_write && is_too_large).then(|| Rejection::too_large(limits))
    }

    /// Rejects a write while the group's quota is used up, or the disk or the state
    /// machine is behind. `taken`: writes without an outcome that the protocol holds.
    pub(crate) fn write_backpressure(
        &self,
        ctx: &Context,
        apply: &Progress,
        taken: usize,
        request: &Request,
        is_congested: bool,
    ) -> Option<Rejection> {
        if apply.lacks_space() || !self.has_space_for(&ctx.quotas, request.operation.for_machine())
        {
            return Some(Rejection::NoSpace { node: ctx.options.node });
        }
        let (limits, bytes) = (&ctx.options.limits, request.bytes());
        let waiting = self.arrived.len() + self.large.len() + taken;
        let fits = |extra: Usage| {
            waiting < limits.group_writes + extra.items
                && self.write_bytes + bytes <= limits.group_write_bytes + extra.bytes
        };
        let has_room = fits(Usage::default()) || (fits(RENEWALS_ROOM) && self.is_renewal(request));
        let why = if !has_room {
            "too many pending writes in this group"
        } else if !ctx.quotas.backlog.takes_write(bytes, self.write_bytes) || is_congested {
            "the disk cannot keep up with writes"
        } else if apply.is_behind(ctx) {
            "the state machine is behind on applying committed entries"
        } else {
            return None;
        };
        Some(Rejection::Busy(why))
    }

    /// Whether the disk can take what a command rewrites, beside the writes in flight.
    fn has_space_for(&self, quotas: &Quotas, command: &[u8]) -> bool {
        let rewrites = self.estimator.of(command);
        rewrites == Rewrites::default() || {
            let bytes = self.rewrites.increase(&self.estimator, rewrites);
            quotas.growth.admits(bytes, self.classifier.may_use_reserve(command))
        }
    }

    /// Rejects a query of `bytes` while the group's quota of reads is used up.
    pub(crate) fn read_backpressure(&self, ctx: &Context, bytes: usize) -> Option<Rejection> {
        ctx.requests.queries.too_many_reads(&ctx.options.limits, self.key.local, &self.reads, bytes)
    }

    /// The last step before a request is admitted. If the state machine keeps a clock, queues the
    /// group's `time` ahead of a client's write, or rejects the write while that is unknown: it
    /// would run at the time of the last one, however long ago that was.
    pub(crate) fn stamp(
        &mut self,
        ctx: &mut Context,
        request: &mut Request,
        time: impl FnOnce(&Context) -> Option<u64>,
    ) -> Option<Rejection> {
        let is_write = !matches!(request.operation, Operation::Query { .. });
        if is_write && !matches!(request.reply, ReplyTo::Nobody) {
            self.queue_prelude(ctx, request);
        }
        let clock = self.classifier.clock.filter(|_| is_write)?;
        if self.classifier.keeps_journal {
            let is_dated = ctx.net.clocks.dates_journals && !self.is_renewal(request);
            return (is_dated && !self.date_journal(ctx, time))
                .then_some(Rejection::NotLeader { leader: None });
        }
        let Some(time) = time(ctx) else { return Some(Rejection::NotLeader { leader: None }) };
        let is_machines = matches!(request.reply, ReplyTo::Nobody);
        if is_machines && self.classifier.time(request.operation.for_machine()).is_some() {
            // The state machine knows only this node's clock.
            request.operation = Operation::Write(clock(time));
        } else if !is_machines && self.time.replace(time) != Some(time) {
            self.admit(ctx, machine_request(ctx, clock(time)), None);
        }
        None
    }

    /// Queues the time for a tenant's journal, if it has changed. Returns whether it is known.
    pub(crate) fn date_journal(
        &mut self,
        ctx: &mut Context,
        time: impl FnOnce(&Context) -> Option<u64>,
    ) -> bool {
        let is_on = self.classifier.keeps_journal && ctx.net.clocks.dates_journals;
        let clock = self.classifier.clock.filter(|_| is_on);
        let Some((clock, time)) = clock.and_then(|it| Some((it, time(ctx)?))) else { return false };
        if self.time.replace(time) != Some(time) {
            self.admit(ctx, machine_request(ctx, clock(time)), None);
        }
        true
    }

    /// Queues what the state machine wants before a client's write. It does not expire before that.
    fn queue_prelude(&mut self, ctx: &mut Context, write: &Request) {
        let is_first = !std::mem::replace(&mut self.has_written, true);
        if let Some(command) = self.classifier.prelude(write.operation.for_machine(), is_first) {
            let mut prelude = machine_request(ctx, command);
            prelude.deadline = prelude.deadline.max(write.deadline);
            self.admit(ctx, prelude, None);
        }
    }

    /// Queues a request, or answers it with `rejection` if there is one. A stale read runs as soon
    /// as it will see all that this member has acknowledged.
    pub(crate) fn admit(
        &mut self,
        ctx: &mut Context,
        mut request: Request,
        rejection: Option<Rejection>,
    ) {
        if let Operation::Query { consistency, .. } = &mut request.operation
            && ctx.requests.relayed.index(self.group).is_some()
        {
            *consistency = Consistency::Linearizable;
        }
        self.admit_above(self.floor, ctx, request, rejection);
    }

    /// The same with another floor. Without one, a stale read sees this member as it is.
    pub(crate) fn admit_above(
        &mut self,
        floor: Option<Index>,
        ctx: &mut Context,
        request: Request,
        rejection: Option<Rejection>,
    ) {
        if let Some(rejection) = rejection {
            ctx.reports.counters.busy += u64::from(matches!(rejection, Rejection::Busy(_)));
            ctx.reports.counters.no_space +=
                u64::from(matches!(rejection, Rejection::NoSpace { .. }));
            self.note_refusal(&mut ctx.out, &request, &rejection);
            return self.reject(ctx, request.reply, rejection);
        }
        ctx.quotas.large.note_busy(ctx.now, self.key.local);
        if let Request { operation: Operation::Query { bytes, consistency }, deadline, reply } =
            request
        {
            let query = PendingQuery { bytes, reply, since: ctx.now, deadline };
            return match (consistency, floor) {
                (Consistency::Linearizable, _) => self.reads.arrive(query),
                (Consistency::Stale, Some(floor)) => self.reads.wait_for(floor, query),
                (Consistency::Stale, None) => ctx.run_query(self.key, query),
            };
        }
        self.write_bytes += request.bytes();
        let rewrites = self.estimator.of_next(request.operation.for_machine());
        let key = (request.reply, request.bytes());
        self.rewrites.add(&mut ctx.quotas.growth.admitted, &self.estimator, key, rewrites);
        if LargeWrites::is_large(request.bytes()) {
            self.delay.note_large(ctx.now);
            self.large.push_back(request);
            ctx.quotas.large.wait(self.key.local);
        } else {
            self.arrived.push(request);
        }
    }

    /// A client has got the leader's answer as of `index`. The applier has entries through `given`.
    pub(crate) fn raise_floor(&mut self, index: Index, given: Index) {
        self.floor = self.floor.max(Some(index).filter(|index| *index > given));
    }

    /// At least the last entry that this member has acknowledged. The applier has entries through
    /// `given`.
    pub(crate) fn floor(&self, requests: &Requests, given: Index) -> Index {
        self.floor.max(requests.relayed.index(self.group)).map_or(given, |floor| floor.max(given))
    }

    pub(crate) fn is_renewal(&self, request: &Request) -> bool {
        !matches!(request.operation, Operation::Query { .. })
            && self.classifier.is_renewal(request.operation.for_machine())
    }

    /// The group could not take renewals just now.
    pub(crate) fn report_outage(&mut self, out: &mut Outputs) {
        self.outage.report(out, self.key);
    }

    /// A renewal that is refused through no fault of its client is an outage.
    fn note_refusal(&mut self, out: &mut Outputs, request: &Request, rejection: &Rejection) {
        let is_invalid = matches!(rejection, Rejection::Malformed(_) | Rejection::TooLarge { .. });
        if !is_invalid && self.is_renewal(request) {
            self.report_outage(out);
        }
    }

    /// Moves large writes to [`Self::arrived`], as far as other groups allow.
    pub(crate) fn admit_large(&mut self, now: Millis, quotas: &mut Quotas) {
        quotas.large.admit_due(now, self.key.local, &mut self.large, &mut self.arrived);
    }

    /// Runs the confirmed reads whose index is at most `given`, the last one that the applier has.
    pub(crate) fn run_reads(&mut self, ctx: &mut Context, given: Index) {
        self.floor.take_if(|floor| *floor <= given);
        let mut ready = self.reads.take_ready(given);
        ctx.requests.relayed.forget_applied(
            self.group,
            given,
            ready.iter().map(|query| query.since),
        );
        for query in ready.drain(..) {
            ctx.quotas.large.note_wait(ctx.now, query.since, &mut self.delay);
            ctx.run_query(self.key, query);
        }
        self.reads.reuse(ready);
    }

    /// Answers a write of `bytes` that is applied. The protocol took it at `since`.
    pub(crate) fn committed(
        &mut self,
        ctx: &mut Context,
        reply: ReplyTo,
        bytes: usize,
        since: Millis,
        outcome: Outcome,
    ) {
        ctx.reports.counters.writes += 1;
        ctx.reports.latencies.writes.record(ctx.lasted(since));
        self.written.record(ctx.now, ctx.lasted(since));
        self.finish(ctx, reply, bytes, outcome);
        ctx.quotas.large.note_wait(ctx.now, since, &mut self.delay);
    }

    /// Answers a write of `bytes` whose outcome this node cannot learn.
    pub(crate) fn unknown(&mut self, ctx: &mut Context, reply: ReplyTo, bytes: usize, why: &str) {
        self.finish(ctx, reply, bytes, Response::Unknown { why: why.into() }.into());
    }

    /// Answers a write that had arrived and is in no log.
    pub(crate) fn refuse(&mut self, ctx: &mut Context, request: &Request, rejection: Rejection) {
        self.note_refusal(&mut ctx.out, request, &rejection);
        self.finish(ctx, request.reply, request.bytes(), rejection.into());
    }

    fn finish(&mut self, ctx: &mut Context, reply: ReplyTo, bytes: usize, outcome: Outcome) {
        self.release(&mut ctx.quotas, reply, bytes);
        if LargeWrites::is_large(bytes) {
            self.delay.note_large(ctx.now);
            ctx.quotas.large.end(ctx.now, bytes);
        }
        ctx.reply(self.group, reply, outcome);
    }

    fn release(&mut self, quotas: &mut Quotas, reply: ReplyTo, bytes: usize) {
        self.write_bytes = self.write_bytes.saturating_sub(bytes);
        self.rewrites.end(&mut quotas.growth.admitted, |it| *it == (reply, bytes));
    }

    /// Answers a request that holds no part of a quota.
    pub(crate) fn reject(&self, ctx: &mut Context, reply: ReplyTo, rejection: impl Into<Outcome>) {
        ctx.reply(self.group, reply, rejection);
    }

    /// Rejects all reads that wait.
    pub(crate) fn reject_reads(
        &mut self,
        ctx: &mut Context,
        rejection: &(impl Into<Outcome> + Clone),
    ) {
        for query in self.reads.take_all() {
            self.reject(ctx, query.reply, rejection.clone());
        }
    }

    /// Rejects the large writes and the reads whose deadline has passed. A protocol that leaves
    /// writes in [`Self::arrived`] passes the late ones to [`Self::refuse`] first.
    pub(crate) fn expire(&mut self, ctx: &mut Context) {
        while let Some(late) = self.large.iter().position(|request| request.deadline <= ctx.now) {
            let Some(request) = self.large.remove(late) else { break };
            self.reject_large(ctx, &request, Rejection::DeadlineExceeded);
        }
        for query in self.reads.take_expired(ctx.now) {
            self.reject(ctx, query.reply, Rejection::DeadlineExceeded);
        }
    }

    /// Rejects everything that waits here: the group stops, or this member was removed.
    pub(crate) fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        for request in std::mem::take(&mut self.arrived) {
            self.refuse(ctx, &request, rejection.clone());
        }
        for request in std::mem::take(&mut self.large) {
            self.reject_large(ctx, &request, rejection.clone());
        }
        self.reject_reads(ctx, rejection);
    }

    /// Answers a large write that was still waiting for its turn.
    fn reject_large(&mut self, ctx: &mut Context, request: &Request, rejection: Rejection) {
        self.release(&mut ctx.quotas, request.reply, request.bytes());
        self.reject(ctx, request.reply, rejection);
    }
}

/// The request for a command that the state machine has proposed. Nobody waits for its outcome.
pub(crate) fn machine_request(ctx: &Context, command: Bytes) -> Request {
    let deadline = ctx.now.plus(ctx.options.timers.request_timeout.as_millis() as u64);
    Request { operation: Operation::Write(command), deadline, reply: ReplyTo::Nobody }
}
