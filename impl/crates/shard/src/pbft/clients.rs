//! Requests of this node's own clients. They trust this node and no other: it signs their commands
//! in bundles, sends those to the primary, and answers when it has executed them itself.

use super::{
    batcher::Batcher,
    bundles::{Answered, PendingBundle, PendingBundles, Waiter},
    core::{Core, delay_ms_max},
    peers::Peers,
    read_index,
    send::retransmit_to,
    time::{self, Expiries},
};
use crate::{
    context::{Context, Network},
    intake::{EXPIRED, Intake},
    io::{Operation, ReplyTo, Request},
    options::ShardOptions,
    progress::Progress,
    signing::batch::{bundle, bytes_of, pack},
    tail::Tail,
};
use roadstead_base::{answer::Answer, outcome::Outcome, response::Rejection, restore, signing};
use roadstead_env::batch_size;
use roadstead_spec::{
    EntryId, Index, NodeId,
    pbft::time::Duty,
    raft::ReadId,
    wire::{
        Lane,
        body::{Consistency, PbftBody},
    },
};
use roadstead_store::{EntryKind, entry::Entry, space::Room};

const BUNDLE_COMMANDS_MAX: usize = 1_024;

pub(super) struct Clients {
    pub(super) intake: Intake,
    pub(super) bundles: PendingBundles,
    /// The epoch in which they were signed. `None` until this member has applied its beginning.
    pub(super) epoch: Option<u64>,
}

impl Clients {
    /// Whether bundles can be signed and sent now.
    fn is_current(&self, core: &Core) -> bool {
        self.epoch == Some(core.epoch().number) && core.has_seat()
    }

    /// Once all of the epoch before is applied, its other bundles are void: their commands get new
    /// ones. Returns whether that has happened just now.
    pub(super) fn enter_epoch(&mut self, core: &Core, applied: Index) -> bool {
        let is_due = self.epoch != Some(core.epoch().number) && applied >= core.epoch().base.index;
        if is_due {
            self.epoch = Some(core.epoch().number);
            self.intake.reads.forget_questions();
            self.intake.arrived.splice(0..0, self.bundles.take_before(u64::MAX));
        }
        is_due
    }

    /// A primary orders the expiries that are confirmed. Nobody waits for those bundles, and they
    /// must not overtake one that somebody waits for.
    pub(super) fn order_expiries(
        &mut self,
        ctx: &Context,
        core: &Core,
        batcher: &mut Batcher,
        expiries: &mut Expiries,
    ) {
        let (node, boot) = (core.state.id, ctx.options.boot);
        while let Some((command, mut entries)) = expiries.poll(ctx.now, core) {
            if core.leads()
                && self.is_current(core)
                && self.intake.outage.is_known()
                && self.bundles.last().is_none_or(|number| batcher.has(node, (boot, number)))
                && batcher.has_room(&ctx.options)
            {
                let id = (boot, self.bundles.next());
                entries.extend(bundle(&core.signer, node, id, [(EntryKind::Command, command)]));
                batcher.enqueue(node, id, entries);
            }
        }
    }

    /// Admission: queues a request, or rejects it.
    pub(super) fn admit(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        mut request: Request,
        apply: &Progress,
        (is_cut_off, is_congested): (bool, bool),
    ) {
        let (intake, operation) = (&self.intake, &request.operation);
        let is_stale =
            matches!(operation, Operation::Query { consistency: Consistency::Stale, .. });
        let is_disk_full = || match ctx.space.room() {
            Room::Enough => false,
            Room::Tight => !intake.classifier.may_use_reserve(operation.for_machine()),
            Room::Full => true,
        };
        let rejection = intake.invalid(ctx, &request).or_else(|| match operation {
            // This member's signature would be its consent, which a liar must not get.
            Operation::Write(_) | Operation::Numbered(_)
                if restore::is_begin(operation.for_machine())
                    && !matches!(request.reply, ReplyTo::Local(_)) =>
            {
                Some(Rejection::Malformed(
                    "a restore of a pbft group must be started locally on each member".to_owned(),
                ))
            }
            _ if intake
                .classifier
                .timed
                .is_some_and(|it| !(it.expiries)(operation.for_machine()).is_empty()) =>
            {
                Some(Rejection::Malformed(
                    "clients cannot expire a lease in a pbft group; revoke the lease instead"
                        .to_owned(),
                ))
            }
            _ if is_cut_off && !is_stale => Some(Rejection::NotLeader { leader: None }),
            Operation::Query { bytes, .. } => intake.read_backpressure(ctx, bytes.len()),
            _ if is_disk_full() => Some(Rejection::NoSpace { node: ctx.options.node }),
            Operation::Write(_) | Operation::Numbered(_) => {
                intake.write_backpressure(ctx, apply, self.bundles.len(), &request, is_congested)
            }
        });
        let time = |ctx: &Context| time::of_quorum(ctx, core);
        let rejection = rejection.or_else(|| self.intake.stamp(ctx, &mut request, time));
        self.intake.admit(ctx, request, rejection);
    }

    /// Puts the admitted writes into bundles, and submits those. Even an empty bundle confirms the
    /// reads that wait: every write that was answered before it was made precedes it in the log.
    ///
    /// Requests wait while a snapshot may come: it would skip their entries, and so their results.
    pub(super) fn flush(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        peers: &Peers,
        batcher: &mut Batcher,
    ) {
        let (node, boot, since) = (core.state.id, ctx.options.boot, ctx.now);
        while self.bundles.has_room()
            && self.is_current(core)
            && (!self.intake.arrived.is_empty()
                || (self.intake.reads.has_arrived() && !read_index::is_used(ctx, core)))
            && !peers.may_send_snapshot(core)
        {
            let (arrived, mut bytes) = (&mut self.intake.arrived, 0);
            let fitting =
                arrived.iter().take(batch_size(2, BUNDLE_COMMANDS_MAX)).take_while(|request| {
                    let is_first = bytes == 0;
                    bytes += request.bytes() + 1;
                    is_first || bytes <= ctx.options.limits.max_frame_bytes
                });
            let count = fitting.count();
            let is_small = count == arrived.len() && Lane::of_bytes(bytes) == Lane::Control;
            if is_small
                && let Some(until) = self.bundles.delay(count, ctx.now, delay_ms_max(&ctx.options))
            {
                return core.wake_at(&mut ctx.timers, until);
            }
            let split = |Request { operation, deadline, reply }: Request| {
                let waiter = Waiter { reply, since, deadline, bytes: operation.payload().len() };
                Some((Some(waiter), operation.into_entry()?))
            };
            let number = self.bundles.next();
            let (waiters, commands): (_, Vec<_>) = arrived.drain(..count).filter_map(split).unzip();
            self.intake.reads.ask(ReadId { node, boot, number });
            let entries = bundle(&core.signer, node, (boot, number), commands);
            self.bundles.push(PendingBundle { entries: entries.clone(), waiters, since, at: None });
            self.submit(ctx, core, batcher, entries);
        }
    }

    fn submit(&self, ctx: &mut Context, core: &Core, batcher: &mut Batcher, bundle: Vec<Entry>) {
        if core.leads() {
            batcher.push_own(ctx, core, bundle);
        } else {
            self.send_bundle(&mut ctx.net, core, &[core.primary()], &bundle);
        }
    }

    /// Sends a bundle by a lane on which it does not overtake a large one of this node, which would
    /// then have to be signed and sent anew.
    pub(super) fn send_bundle(&self, net: &mut Network, core: &Core, to: &[NodeId], it: &[Entry]) {
        let packed = pack(it);
        let in_flight = self.bundles.unlogged().map(bytes_of);
        let lane = Lane::of_bytes(in_flight.fold(packed.len(), usize::max));
        to.iter().for_each(|to| core.send(net, *to, lane, &PbftBody::Requests(&packed)));
    }

    /// The primary is new, or newly connected: it gets the bundles that are not in the log.
    pub(super) fn resubmit(&self, ctx: &mut Context, core: &Core, batcher: &mut Batcher) {
        let unlogged = self.bundles.unlogged().filter(|_| self.is_current(core));
        unlogged.for_each(|bundle| self.submit(ctx, core, batcher, bundle.to_vec()));
    }

    /// The primary may not hear this node: asks all others to relay its bundles.
    pub(super) fn multicast(&self, options: &ShardOptions, net: &mut Network, core: &Core) {
        for bundle in self.bundles.unlogged().filter(|_| self.is_current(core)) {
            let bytes = bundle.iter().map(|entry| entry.payload.len()).sum();
            self.send_bundle(net, core, &retransmit_to(options, net, core, bytes), bundle);
        }
    }

    /// Answers the writes that are applied, and confirms the reads of their bundles.
    pub(super) fn on_applied(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        tail: &Tail,
        through: EntryId,
        answers: Vec<(Index, Answer)>,
    ) {
        let mut applied = self.bundles.on_applied(ctx.now, through.index, answers);
        let receipts =
            applied.answered.iter_mut().filter(|it| it.command.kind == EntryKind::Numbered);
        let receipts =
            receipts.filter_map(|it| Some((&it.command.payload[..], it.answer.as_mut().ok()?)));
        signing::sign_receipts(core.signer.secret(), core.group, receipts);
        for Answered { index, waiter, answer, .. } in applied.answered {
            let entry = tail.range(index, index).into_iter().flatten().next();
            let term = entry.map_or(through.term, |entry| entry.term);
            let outcome = Outcome::of_write(EntryId { index, term }, answer);
            self.intake.committed(ctx, waiter.reply, waiter.bytes, waiter.since, outcome);
        }
        for (number, at) in applied.bundles {
            let id = ReadId { node: core.state.id, boot: ctx.options.boot, number };
            self.intake.reads.confirm(id, at);
        }
        self.intake.arrived.splice(0..0, applied.skipped);
    }

    /// Answers the requests whose deadline has passed.
    pub(super) fn expire(&mut self, ctx: &mut Context) {
        for Waiter { reply, bytes, .. } in self.bundles.take_expired(ctx.now) {
            self.intake.unknown(ctx, reply, bytes, EXPIRED);
        }
        let is_late = |request: &mut Request| request.deadline <= ctx.now;
        for request in self.intake.arrived.extract_if(.., is_late).collect::<Vec<_>>() {
            self.intake.refuse(ctx, &request, Rejection::DeadlineExceeded);
        }
        self.intake.expire(ctx);
    }

    /// Drops the times that were queued before the clocks were set back. No primary would order
    /// their bundles, and those would occupy this node's in-flight slots until that time has come.
    pub(super) fn drop_future_times(&mut self, ctx: &mut Context, core: &Core) {
        if self.intake.classifier.clock.is_none() {
            return;
        }
        let is_future = |command: &[u8]| !time::is_plausible(ctx, core, Duty::Relay, command);
        let has_future = |bundle: &[Entry]| bundle.iter().skip(1).map(time::command).any(is_future);
        let is_blocked = self.bundles.unlogged().any(has_future);
        let queued = self.intake.arrived.extract_if(.., |it| is_future(it.operation.for_machine()));
        for request in Vec::from_iter(queued) {
            self.intake.refuse(ctx, &request, Rejection::DeadlineExceeded);
        }
        if is_blocked {
            self.abandon_bundles(ctx, "the clock was set back; the write may still be committed");
        }
    }

    /// The outcome of the writes in bundles cannot be learned any more. Reads get a new bundle.
    pub(super) fn abandon_bundles(&mut self, ctx: &mut Context, why: &str) {
        self.intake.reads.forget_questions();
        for Waiter { reply, bytes, .. } in self.bundles.take_all() {
            self.intake.unknown(ctx, reply, bytes, why);
        }
    }
}
