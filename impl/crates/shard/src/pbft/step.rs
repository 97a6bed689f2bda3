//! Steps the core, and carries out what it says: writes, and what may leave behind them.

use super::{
    Replica, batch::pack, chain::Chain, checkpoints::Ordered, lead::note, record::Lost, stored,
};
use crate::{context::Context, progress::weight, tail::Tail};
use roadstead_applier::Work;
use roadstead_spec::{
    EntryId, Index,
    outbox::{Action, Ticket, Write},
    pbft::{self, Certificate, Event, Message, Paper, Rules},
    raft::{Append, Effect, HardState, Invariant, Mark, Origin, Run},
    trace::{Digest, PbftFact},
    wire::body::Bundle,
};
use roadstead_store::{EntryKind, LogSize, entry::Entry, submission, submission::Submission};

/// Entries that came with an event. They follow entry `after`.
#[derive(Clone, Debug, Default)]
pub(super) struct Brought {
    pub(super) after: Index,
    pub(super) entries: Vec<Entry>,
}

/// What most events bring.
pub(super) const NOTHING: Brought = Brought { after: Index(0), entries: Vec::new() };

/// Entries that are committed behind the last record of it, after which it is written anew: so many
/// are read at a start.
const UNRECORDED_MAX: u64 = 10_000;

impl Replica {
    /// Steps the core.
    pub(super) fn step(&mut self, ctx: &mut Context, event: Event, brought: &Brought) {
        let before = self.state.hard;
        let mut out = Vec::new();
        let recorded = ctx.records.is_whole().then(|| event.clone());
        pbft::step(&self.params, &mut self.state, event, &mut out);
        if let Some(event) = recorded {
            let after = Digest::of_state(&self.state);
            self.note(ctx, || PbftFact::Stepped { event, effects: out.clone(), after });
        }
        let mut effects = Vec::new();
        out.into_iter().for_each(|effect| self.translate(effect, &mut effects));
        self.accept(ctx, effects, brought);
        self.follow(ctx, before);
    }

    /// The outbox knows writes and messages; the rest is done here.
    fn translate(&mut self, effect: pbft::Effect, out: &mut Vec<Effect<Message>>) {
        match effect {
            pbft::Effect::Persist { hard, truncate_from, append } => {
                let newest = self.locks.iter().rev().flatten().next();
                let known = newest.copied().unwrap_or(self.record.lock);
                self.locks.push_back(hard.map(|hard| hard.lock).filter(|lock| *lock != known));
                let view = self.state.hard.view;
                let append = append.map(|append| Append {
                    runs: [Run { term: view, first: append.after.next() }].into_iter().collect(),
                    last: append.end.index,
                    origin: Origin::Received,
                    configs: Default::default(),
                });
                let hard = hard.map(|hard| stored(hard, Paper::primary(&self.params, hard.view)));
                out.push(Effect::Persist { hard, truncate_from, append, mark: Mark::default() });
            }
            pbft::Effect::Restore { at } => {
                self.locks.push_back(None);
                out.push(Effect::InstallSnapshot {
                    hard: stored(self.state.hard, self.primary()),
                    at: EntryId { term: self.restored_view(), index: at.index },
                    keep_suffix: false,
                    mark: Mark::default(),
                    configs: Default::default(),
                });
            }
            pbft::Effect::Broadcast { message, gate } => {
                let members = self.params.members().iter();
                let send = |to| Effect::Send { to, message: message.clone(), gate };
                out.extend(members.map(send));
            }
            pbft::Effect::Fetch { wanted } => self.catch_up.want(wanted),
            pbft::Effect::Apply { through } => out.push(Effect::Apply { through }),
            // Asked for only when it may be done.
            pbft::Effect::Refuse { .. } => {}
            pbft::Effect::Halt { invariant: pbft::Invariant::CommittedEntryChanged } => {
                out.push(Effect::Halt { invariant: Invariant::CommittedEntryChanged })
            }
        }
    }

    /// Gives effects to the outbox, and does what it lets out.
    pub(super) fn accept(
        &mut self,
        ctx: &mut Context,
        effects: Vec<Effect<Message>>,
        brought: &Brought,
    ) {
        let mut actions = Vec::new();
        self.outbox.accept(effects, &mut actions);
        self.execute(ctx, actions, brought);
    }

    /// The disk has everything through `ticket`.
    pub(super) fn written(&mut self, ctx: &mut Context, ticket: Ticket) {
        self.note(ctx, || PbftFact::Durable(ticket));
        let mut actions = Vec::new();
        self.outbox.durable(ticket, &mut actions);
        self.waits_for_disk = (self.outbox.pending() > 0).then_some(ctx.now);
        self.execute(ctx, actions, &NOTHING);
    }

    fn execute(&mut self, ctx: &mut Context, actions: Vec<Action<Message>>, brought: &Brought) {
        for action in actions {
            match action {
                Action::Write { ticket, write } => self.write(ctx, ticket, write, brought),
                Action::Send(released) => {
                    let (to, message) = released.into_parts();
                    self.say(ctx, to, message, brought);
                }
                Action::Apply { through } => {
                    self.apply.released = through;
                    self.pump(ctx);
                }
                Action::Installed { at } => self.installed(ctx, at),
                Action::Overflow { .. } => ctx.counters.dropped += 1,
                Action::Halt { .. } => self.halt(
                    "something else was committed than this member has committed: more members lie \
                     than the group tolerates, or this node's disk does; keep the data folder, and \
                     compare the logs of all members (`roadstead log show`)",
                ),
                // Raft's alone.
                Action::Persisted { .. }
                | Action::Compact { .. }
                | Action::ReadReady { .. }
                | Action::Refuse { .. }
                | Action::SendSnapshot { .. }
                | Action::ResetElectionTimer => {}
            }
        }
    }

    fn write(&mut self, ctx: &mut Context, ticket: Ticket, write: Write, brought: &Brought) {
        let (hard, truncate_from, append) = match write {
            Write::Persist { hard, truncate_from, append } => (hard, truncate_from, append),
            Write::InstallSnapshot { hard, at, .. } => return self.restore(ctx, ticket, hard, at),
        };
        if let Some(from) = truncate_from {
            self.truncate(ctx, from);
        }
        if let Some(lock) = self.locks.pop_front().flatten() {
            self.lock(ctx, lock);
        }
        let append = append.map(|append| self.append(ctx, &append, brought));
        // A lock alone changes neither view nor vote, and is no reason to write the witness.
        let hard = hard.filter(|hard| self.hard.replace(*hard) != Some(*hard));
        self.waits_for_disk.get_or_insert(ctx.now);
        self.submit(ctx, ticket, submission::Write::Persist { hard, truncate_from, append });
    }

    /// The log begins anew behind a state.
    fn restore(&mut self, ctx: &mut Context, ticket: Ticket, hard: HardState, at: EntryId) {
        self.locks.pop_front();
        let Some((position, epoch)) = self.take_staged(at.index) else {
            return self.halt(
                "a state was to be installed that is not there; this is a defect of Roadstead",
            );
        };
        self.forget_requests(ctx, "a state replaced the log here; the write may be part of it");
        ctx.tail_bytes = ctx.tail_bytes.saturating_sub(self.tail.bytes());
        (self.tail, self.size) = (Tail::behind(at.index), LogSize::default());
        self.chain = Chain::behind(position, at.term);
        self.checkpoints.ordered.clear();
        self.in_log.clear();
        (self.first, self.epoch) = (at.index.next(), epoch);
        self.record.restored = Some(position);
        self.keep(ctx);
        self.waits_for_disk.get_or_insert(ctx.now);
        let install = submission::Write::Install {
            history: Default::default(),
            hard,
            at,
            keep_suffix: false,
            state_epoch: epoch.0,
            configs: Default::default(),
        };
        self.submit(ctx, ticket, install);
    }

    /// It is durable: the state machine goes on from it.
    fn installed(&mut self, ctx: &mut Context, at: EntryId) {
        ctx.out.job(self.key, Work::Install { epoch: self.epoch });
        self.apply.released = self.apply.released.max(at.index);
        self.apply.given = at.index;
        self.apply.reading = false;
        self.durable = at;
        self.pump(ctx);
    }

    pub(super) fn submit(&self, ctx: &mut Context, ticket: Ticket, write: submission::Write) {
        let (local, incarnation) = (self.key.local, self.key.incarnation);
        ctx.out.submissions.push(Submission { local, incarnation, ticket: ticket.0, write });
    }

    /// Writes the record of the lock. What rests on it waits for a later write, and writes are
    /// durable in their order.
    pub(super) fn keep(&self, ctx: &mut Context) {
        let (record, since) = (self.record.to_bytes(), self.record.committed.index);
        self.submit(ctx, Ticket::NONE, submission::Write::Keep { record, since });
    }

    fn lock(&mut self, ctx: &mut Context, lock: Certificate) {
        self.record.votes = self.votes.of(lock);
        self.record.lock = lock;
        self.record.lost = Lost::default();
        self.record.committed = self.chain.committed();
        self.record.restored = None;
        self.votes.locked(lock);
        self.keep(ctx);
    }

    /// Cuts the log. Locked entries stay readable: a later view may begin with them, and perhaps
    /// nobody else has them.
    fn truncate(&mut self, ctx: &mut Context, from: Index) {
        self.show_cut(ctx, from);
        let lock = self.record.lock.at;
        if from <= lock.index && self.chain.holds(lock) {
            let entries = self.tail.range(from, lock.index).into_iter().flatten();
            self.record.lost = Lost { after: from.prev(), packed: pack(entries) };
            self.keep(ctx);
        }
        let before = self.tail.bytes();
        self.tail.truncate_from(from);
        ctx.tail_bytes = ctx.tail_bytes.saturating_sub(before) + self.tail.bytes();
        self.size.truncate(from);
        self.chain.cut(from.prev());
        self.requests.cut(from);
        self.checkpoints.ordered.retain(|ordered| ordered.at.index < from);
        self.in_log.clear(); // at worst somebody's bundle is proposed twice, and executed once
    }

    fn append(
        &mut self,
        ctx: &mut Context,
        append: &Append,
        brought: &Brought,
    ) -> submission::Append {
        let first = append.runs.first().map_or(append.last, |run| run.first);
        let known = first.0.saturating_sub(brought.after.0 + 1) as usize;
        let count = (append.last.0 + 1).saturating_sub(first.0) as usize;
        let entries: Vec<Entry> = brought.entries.iter().skip(known).take(count).cloned().collect();
        if entries.len() < count {
            self.halt(
                "entries were to be written that are not there; this is a defect of Roadstead",
            );
        }
        let before = self.tail.bytes();
        for (entry, index) in entries.iter().zip(first.0..) {
            self.chain.push(entry);
            self.tail.push(Index(index), entry.clone());
            if entry.kind == EntryKind::Checkpoint {
                let (at, view) = (self.chain.last(), entry.term);
                self.checkpoint_seen(ctx.now, Ordered { at, view });
            }
            if let Some(Bundle { by, boot, number, .. }) = note(&mut self.in_log, entry)
                && (by, boot) == (self.state.id, ctx.options.boot)
            {
                self.requests.placed(number, Index(index));
            }
        }
        ctx.tail_bytes = ctx.tail_bytes.saturating_sub(before) + self.tail.bytes();
        self.size.append(first, entries.iter().map(|entry| weight(entry) as u64).sum());
        submission::Append { first, entries }
    }

    /// After a step: what moved, and what follows from that.
    fn follow(&mut self, ctx: &mut Context, before: pbft::Hard) {
        let committed = self.state.log.committed();
        if committed.index > self.chain.committed().index {
            self.chain.commit(committed.index);
            self.patience.progress(ctx.now, self.state.hard.view);
            if committed.index.0 - self.record.committed.index.0 > UNRECORDED_MAX {
                self.record.committed = committed;
                self.record.restored = None;
                self.keep(ctx);
            }
        }
        let is = self.state.hard;
        if (is.view, is.entered) != (before.view, before.entered) {
            self.votes.turn_to(is.view);
            self.gathered.clear();
            self.patience.turn(ctx.now);
            ctx.counters.elections += u64::from(is.view != before.view);
            tracing::info!(
                group = %self.group,
                view = %is.view,
                entered = is.entered,
                primary = %self.primary(),
                "view changed"
            );
            if is.entered {
                (self.entered_by, self.proposed) = (self.outbox.issued(), Index(0));
                self.send_unplaced(ctx);
            }
        }
    }

    /// Does what earlier steps left to do, until nothing is.
    pub(super) fn settle(&mut self, ctx: &mut Context) {
        while self.broken.is_none() && (self.hear_own(ctx) || self.propose(ctx) || self.pursue(ctx))
        {
        }
    }
}
