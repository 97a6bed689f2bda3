//! Steps the core and carries out its effects. Writes and messages pass through the outbox, which
//! holds a message back until the write that it depends on is durable.

use super::{Replica, checkpoints::Point, stored};
use crate::{
    context::Context,
    corruption,
    member::Member,
    signing::batch::{header, whole},
};
use roadstead_applier::Work;
use roadstead_base::response::Rejection;
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::{Action, Ticket, Write},
    pbft::{self, Event, Message, Position},
    raft::{Append, Effect, HardState, Invariant, Mark, Origin, Run},
    wire::body::Checkpoint,
};
use roadstead_store::{EntryKind, Protocol, entry::Entry, submission};

/// Entries that come with an event, since the core sees only digests. They follow entry `after`.
#[derive(Clone, Debug, Default)]
pub(super) struct Payload {
    pub(super) after: Index,
    pub(super) entries: Vec<Entry>,
    /// The position of each, if they were hashed already.
    pub(super) ends: Vec<Position>,
}

pub(super) const NO_PAYLOAD: Payload =
    Payload { after: Index(0), entries: Vec::new(), ends: Vec::new() };

impl Replica {
    /// Steps the events that the parts have ready, until there are none.
    pub(super) fn settle(&mut self, ctx: &mut Context) {
        while self.broken.is_none() {
            self.hand_over(ctx);
            if self.clients.enter_epoch(&self.core, self.apply.applied.index) {
                self.clients.flush(ctx, &self.core, &self.peers, &mut self.epoch.batcher);
            }
            if !self.core.votes() {
                self.learn(ctx);
            }
            if let Some(signed) = self.epoch.sender.loopback.pop_front() {
                self.epoch.votes.insert(self.core.quorum(), &signed);
                if matches!(signed.message, Message::NewView { .. }) {
                    self.epoch.votes.new_view = Some(signed.clone());
                }
                let event = Event::Receive { from: signed.by, message: signed.message };
                self.step(ctx, event, &NO_PAYLOAD);
            } else if let Some(commit) = self.poll_deferred(ctx) {
                self.take(ctx, commit.run());
            } else if self.core.votes() && self.leadership.poll(self.core.view()) {
                self.step(ctx, Event::Impatient, &NO_PAYLOAD);
            } else if let Some((event, entries)) =
                self.propose(ctx).or_else(|| self.epoch.catch_up.poll(&self.core, &self.log.chain))
            {
                self.step(ctx, event, &entries);
            } else if self.is_removed() {
                return;
            } else {
                self.confirm_reads(ctx);
                let Self { core, peers, laggards, epoch, state_receiver, .. } = self;
                return epoch.catch_up.fetch(
                    ctx,
                    core,
                    (peers, laggards, state_receiver),
                    epoch.timer.is_stalled(),
                );
            }
        }
    }

    /// What a node without a vote does in the place of agreements.
    fn learn(&mut self, ctx: &mut Context) {
        let core = &self.core;
        self.epoch.catch_up.want_committed(core, core.epoch().base);
        if let Some((at, _)) = self.epoch.votes.committed(core.quorum()) {
            self.epoch.catch_up.want_committed(core, at);
        }
        if !core.has_seat() {
            self.clients.intake.dismiss(ctx, &Rejection::NotLeader { leader: None });
        }
    }

    fn propose(&mut self, ctx: &Context) -> Option<(Event, Payload)> {
        if !self.log.is_open() {
            return None;
        }
        let change = self.epoch.handover.unordered(&self.log).map(|(change, _)| change);
        let is_wanted = self.is_checkpoint_wanted();
        let is_due = self.checkpoints.is_due(ctx, &self.core, &self.log, is_wanted);
        let mut batch = self.epoch.batcher.next_batch(
            &ctx.options,
            &self.core,
            &self.outbox,
            is_due,
            change,
        )?;
        let branch = self.log.chain.branch(batch.after, &batch.entries);
        batch.ends = branch.map(|branch| branch.ends).unwrap_or_default();
        let Some(&end) = batch.ends.last() else {
            self.halt(
                "the log does not match its digests; this is a bug in Roadstead, please report it",
            );
            return None;
        };
        self.epoch.batcher.proposed = end.index;
        Some((Event::Propose { end }, batch))
    }

    pub(super) fn step(&mut self, ctx: &mut Context, event: Event, new: &Payload) {
        let before = self.core.state.hard;
        let effects = self.core.step(&mut ctx.records, event);
        self.carry_out(ctx, before, effects, new);
    }

    /// `before`: view and lock before the core's state changed.
    pub(super) fn carry_out(
        &mut self,
        ctx: &mut Context,
        before: pbft::Hard,
        all: Vec<pbft::Effect>,
        new: &Payload,
    ) {
        let (mut effects, mut actions) = (Vec::new(), Vec::new());
        for effect in all {
            self.translate(effect, &mut effects);
        }
        self.outbox.accept(effects, &mut actions);
        self.execute(ctx, actions, new);

        if self.core.committed() > self.log.chain.committed().index {
            self.commit(ctx);
        }
        self.release_entries(ctx);
        let core = &self.core;
        self.slow_primary.after_step(ctx.now, core);
        let pbft::Hard { view, entered, .. } = core.state.hard;
        if (view, entered) != (before.view, before.entered) {
            self.epoch.votes.on_view_change(view);
            self.epoch.batcher.on_view_change(core, self.outbox.issued());
            // A view that ends with its epoch, or for a transfer, has not failed.
            let has_failed = view != before.view
                && core.counts(before.view)
                && !self.leadership.skips(before.view);
            self.epoch.timer.on_view_change(ctx.now, has_failed);
            (self.slow_primary, self.expiries) = Default::default();
            ctx.reports.counters.elections += u64::from(view != before.view);
            let primary = core.primary();
            roadstead_base::group_info!(group = %core.group, %view, entered, %primary, "PBFT view changed");
            if entered {
                // Unlike a term, a view begins without an entry that would tell the machine.
                self.clients.intake.report_outage(&mut ctx.out);
                self.clients.resubmit(ctx, core, &mut self.epoch.batcher);
            }
        }
    }

    /// A member that needs a state gets it only where f + 1 others stand at the same entry, and
    /// perhaps no view begins without it. So whoever is furthest must be able to prove that entry
    /// to the others, also after a crash.
    fn commit(&mut self, ctx: &mut Context) {
        let (core, log) = (&self.core, &mut self.log);
        let checkpoint = self.checkpoints.newest.max(log.first.prev());
        log.record.commits = self.epoch.votes.proof(core.quorum()).or(log.record.commits.take());
        let saves_proof = core.has_seat() && self.peers.may_need_state(core, checkpoint);
        log.commit(&mut ctx.out, core.state.log.committed(), saves_proof);
        self.epoch.timer.on_commit(ctx.now);
        self.epoch.deferred.on_commit(ctx, core.committed());
        self.confirm_founders(&mut ctx.out, &mut ctx.records);
    }

    /// Lets the state machine have what it may have by now.
    pub(super) fn release_entries(&mut self, ctx: &mut Context) {
        if self.log.executable() > self.apply.released {
            self.apply.released = self.log.executable();
            self.pump_apply(ctx);
        }
    }

    /// Turns an effect of the PBFT core into those of Raft, which the outbox takes.
    fn translate(&mut self, effect: pbft::Effect, out: &mut Vec<Effect<Message>>) {
        let core = &self.core;
        match effect {
            pbft::Effect::Persist { hard, truncate_from, append } => {
                self.log.queue_lock(hard.map(|hard| hard.lock));
                let append = append.map(|it| Append {
                    runs: [Run { term: core.view(), first: it.after.next() }].into_iter().collect(),
                    last: it.end.index,
                    origin: Origin::Received,
                    configs: Default::default(),
                });
                let hard = hard.map(|hard| stored(&core.params, hard));
                out.push(Effect::Persist { hard, truncate_from, append, mark: Mark::default() });
            }
            pbft::Effect::Restore { at } => {
                self.log.queue_lock(None);
                out.push(Effect::InstallSnapshot {
                    hard: stored(&core.params, core.state.hard),
                    at: EntryId { term: self.state_receiver.view(), index: at.index },
                    keep_suffix: false,
                    mark: Mark::default(),
                    configs: Default::default(),
                });
            }
            pbft::Effect::Broadcast { message, gate } => {
                let send = |to| Effect::Send { to, message: message.clone(), gate };
                out.extend(core.params.members().iter().map(send));
            }
            pbft::Effect::Fetch { wanted } => self.epoch.catch_up.want(wanted),
            pbft::Effect::Apply { through } => out.push(Effect::Apply { through }),
            // The batcher proposes only when the core accepts it.
            pbft::Effect::Refuse { .. } => {}
            pbft::Effect::Halt { invariant: pbft::Invariant::CommittedEntryChanged } => {
                out.push(Effect::Halt { invariant: Invariant::CommittedEntryChanged })
            }
        }
    }

    /// Does what the outbox has released.
    pub(super) fn execute(&mut self, ctx: &mut Context, all: Vec<Action<Message>>, new: &Payload) {
        for action in all {
            match action {
                Action::Write { ticket, write } => self.write(ctx, ticket, write, new),
                Action::Send(released) => {
                    let (to, message) = released.into_parts();
                    if let Message::PrePrepare { end, .. } = message {
                        self.slow_primary.on_pre_prepare(ctx.now, end.index);
                    }
                    self.sending().send(ctx, to, message, &new.entries);
                }
                Action::Apply { through } => {
                    self.log.durable = through;
                    self.release_entries(ctx);
                }
                Action::Installed { at } => {
                    self.apply.install(&mut ctx.out, self.core.key, self.state_epoch, at.index);
                    self.checkpoints.durable = at;
                    self.pump_apply(ctx);
                }
                Action::Overflow { .. } => ctx.reports.counters.dropped += 1,
                Action::Halt { .. } => self.halt(
                    "the group committed entries that conflict with those that this member \
                     committed: more members are faulty than the group tolerates, or this node's \
                     data is corrupt; keep the data directory, and compare the logs of all \
                     members (`roadstead log show`)",
                ),
                // Only Raft has these.
                Action::Persisted { .. }
                | Action::Compact { .. }
                | Action::ReadReady { .. }
                | Action::Refuse { .. }
                | Action::SendSnapshot { .. }
                | Action::ResetElectionTimer => {}
            }
        }
    }

    fn write(&mut self, ctx: &mut Context, ticket: Ticket, write: Write, new: &Payload) {
        let lock = self.log.locks.pop_front().flatten();
        self.epoch.timer.disk_wait.get_or_insert(ctx.now);
        let (hard, truncate_from, append) = match write {
            Write::Persist { hard, truncate_from, append } => (hard, truncate_from, append),
            Write::InstallSnapshot { hard, at, .. } => return self.restore(ctx, ticket, hard, at),
        };
        if let Some(from) = truncate_from {
            self.epoch.evidence.on_truncate(&mut ctx.net, &self.core, from);
            self.log.truncate(ctx, from);
            self.clients.bundles.on_truncate(from);
            self.checkpoints.ordered.retain(|ordered| ordered.at.index < from);
            self.epoch.batcher.on_truncate();
        }
        if let Some(lock) = lock {
            self.log.lock(&mut ctx.out, lock, self.epoch.votes.prepares(lock));
            self.epoch.votes.on_lock(lock);
        }
        let append = append.map(|append| self.append(ctx, &append, new));
        let hard = self.log.changed(hard);
        self.log.submit(
            &mut ctx.out,
            ticket,
            submission::Write::Persist { hard, truncate_from, append },
        );
    }

    fn append(&mut self, ctx: &mut Context, range: &Append, new: &Payload) -> submission::Append {
        let first = range.runs.first().map_or(range.last, |run| run.first);
        let known = first.0.saturating_sub(new.after.0 + 1) as usize;
        let count = (range.last.0 + 1).saturating_sub(first.0) as usize;
        let entries: Vec<Entry> = new.entries.iter().skip(known).take(count).cloned().collect();
        if entries.len() < count {
            self.halt(
                "the entries to append to the log are missing; this is a bug in Roadstead, please \
                 report it",
            );
        }
        let ends = new.ends.get(known..).unwrap_or_default();
        self.log.append(ctx, first, &entries, ends, self.core.epoch().number);
        self.reconfiguration().trace_ordered(&mut ctx.records, first);
        for (entry, index) in entries.iter().zip((first.0..).map(Index)) {
            if let Some(header) = header(entry) {
                if self.core.counts(entry.term) {
                    self.epoch.batcher.on_append(&header);
                }
                if (header.by, header.boot) == (self.core.state.id, ctx.options.boot) {
                    self.clients.bundles.on_append(header.number, index);
                }
            } else if entry.kind == EntryKind::Checkpoint
                && let Some(at) = self.log.chain.at(index)
            {
                self.checkpoints.on_append(ctx.now, Point { at, view: entry.term });
            }
        }
        submission::Append { first, entries }
    }

    /// Replaces the log with a transferred state.
    fn restore(&mut self, ctx: &mut Context, ticket: Ticket, hard: HardState, at: EntryId) {
        let Some((position, epoch)) = self.state_receiver.take_staged(at.index) else {
            return self.halt(
                "the snapshot to install is missing; this is a bug in Roadstead, please report it",
            );
        };
        let why = "a snapshot replaced this node's log while the write was pending; the write may have \
             been committed";
        self.clients.abandon_bundles(ctx, why);
        self.checkpoints.ordered.clear();
        self.epoch.batcher.on_truncate();
        self.log.restore(ctx, position, at.term);
        self.state_epoch = epoch;
        let install = submission::Write::Install {
            history: Default::default(),
            hard,
            at,
            keep_suffix: false,
            state_epoch: epoch.0,
            configs: Default::default(),
        };
        self.log.submit(&mut ctx.out, ticket, install);
    }

    /// Gives the state machine the whole bundles among these entries; whether there were any.
    pub(super) fn give(&mut self, ctx: &mut Context, mut entries: Vec<Entry>) -> bool {
        entries.truncate(whole(&entries));
        if entries.is_empty() {
            self.halt(
                "the committed entries contain an incomplete bundle of requests; this is a bug in \
                 Roadstead, please report it",
            );
            return false;
        }
        self.apply.take_space(ctx, &mut self.clients.intake.estimator, &mut entries, whole);
        let Some(last) = entries.last().map(|entry| entry.kind) else { return false };
        self.apply.give(ctx, self.core.key, entries, self.clients.bundles.first());
        if last == EntryKind::Checkpoint {
            self.take_checkpoint(ctx);
        }
        self.clients.intake.run_reads(ctx, self.apply.given);
        true
    }

    pub(super) fn take_checkpoint(&mut self, ctx: &mut Context) {
        if let Some(checkpoint) = self.checkpoints.take(ctx, &self.core, self.apply.given) {
            self.epoch.state_sender.on_checkpoint(ctx, &self.core, checkpoint);
        }
    }

    /// Counts a CHECKPOINT. This member's own may come first or last, so each one is followed by
    /// the comparison of its state with the quorum's.
    pub(super) fn count_checkpoint(&mut self, ctx: &mut Context, by: NodeId, vote: Checkpoint) {
        let proof = self.checkpoints.count(&self.core, by, vote);
        if proof.votes.len() >= self.core.weak_quorum() {
            self.epoch.state_sender.offer(&mut ctx.net, &self.core, &proof);
        }
        if let Some(at) = self.checkpoints.outvoted_at(&self.core) {
            ctx.out.job(self.core.key, Work::MarkCorrupt { at });
            self.halt(corruption::outvoted(self.core.group, Protocol::Pbft, at));
        }
    }
}
