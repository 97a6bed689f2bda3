//! Steps the core and hands each effect to the part that carries it out. This is the only
//! interpreter of Raft's effects.

use super::{Replica, legacy, log::submit, proposals::abandon, slow_leader::SlowLeader};
use crate::{context::Context, io::Request, large::LargeWrites};
use bytes::Bytes;
use roadstead_base::response::Rejection;
use roadstead_spec::{
    Index, Term,
    history::Opening,
    outbox::{Action, Released, Ticket, Write},
    raft::{Append, Event, Message, Origin, Refused, Role},
    trace::{Content, Fact},
    wire::body::PayloadSpan,
};
use roadstead_store::{
    entry::{self, Entry, EntryKind},
    submission,
};
use std::mem::discriminant;

/// Where the bytes of appended entries come from, see [`Origin`].
pub(super) enum Payloads<'a> {
    /// The event appends nothing but perhaps a no-op or a configuration.
    None,
    /// Clients' writes.
    Proposed(&'a mut Vec<Request>),
    /// Payloads of an AppendEntries whose first entry has index `first`, and the openings in its
    /// summary.
    Received { first: Index, spans: &'a [PayloadSpan], body: &'a Bytes, openings: &'a [Opening] },
}

impl Replica {
    /// Steps the event that a part has returned, if there is one.
    #[inline]
    pub(crate) fn step(&mut self, ctx: &mut Context, event: impl Into<Option<Event>>) {
        if let Some(event) = event.into() {
            self.step_with(ctx, event, Payloads::None);
        }
    }

    /// Steps an event, and then lets a change of members go on.
    pub(super) fn step_with(&mut self, ctx: &mut Context, event: Event, payloads: Payloads<'_>) {
        if matches!(event, Event::ElectionTimeout) && ctx.net.held.contains_key(&self.core.group) {
            return;
        }
        let commit = self.core.state.commit;
        self.step_once(ctx, event, payloads);
        if self.core.leads() {
            self.membership.announce_removals(&mut ctx.net, &mut ctx.reports, &self.core, commit);
        }
        if self.core.state.is_changing() {
            self.step_once(ctx, Event::Advance, Payloads::None);
            self.membership.after_advance(ctx, &self.core, &mut self.intake);
        }
    }

    fn step_once(&mut self, ctx: &mut Context, event: Event, payloads: Payloads<'_>) {
        let core = &mut self.core;
        let (term, led, role) =
            (core.state.hard.term, core.leads(), discriminant(&core.state.role));
        let answered = match event {
            Event::Receive { from, message: Message::AppendEntriesResponse { .. } } => Some(from),
            _ => None,
        };
        let (last, beats) = (core.state.log.last(), matches!(event, Event::HeartbeatTimeout));
        let mut effects = core.step(ctx, event);
        let has_appended = core.state.log.last() > last;
        let mut actions = std::mem::take(&mut ctx.actions);
        self.outbox.accept(effects.drain(..), &mut actions);
        ctx.effects = effects;
        self.sending.end_unwanted(ctx, &self.core);
        self.follow_role(ctx, term, led);
        let is_new_role = discriminant(&self.core.state.role) != role;
        self.election.after_step(&mut ctx.leadership, &self.core, is_new_role);
        self.commit_notice.after_step(ctx, &self.core, beats, has_appended);
        self.slow_leader.after_step(ctx, &self.core, has_appended);
        self.execute(ctx, actions, payloads);
        let (state, delay) = (&self.core.state, &mut self.intake.delay);
        if !led && let Some(since) = delay.follow(ctx.now, state.commit, state.log.last()) {
            ctx.quotas.large.note_wait(ctx.now, since, delay);
        }
        if let Some(peer) = answered {
            ctx.net.counted.insert(peer);
            self.sender().pump(ctx, peer);
        }
    }

    fn follow_role(&mut self, ctx: &mut Context, term_before: Term, led_before: bool) {
        if led_before != self.core.leads() {
            self.leadership_changed(ctx);
        }
        let Self { core, replication, .. } = self;
        match (led_before, core.leads()) {
            (false, true) => {
                replication.begin_term();
                self.slow_leader = SlowLeader::new(ctx.now);
            }
            (true, false) => {
                ctx.transfers.end_group(core.key.local);
                replication.waiting().into_iter().for_each(|to| replication.forget(ctx, core, to));
            }
            _ if core.state.hard.term == term_before => return,
            _ => {}
        }
        let role = match core.state.role {
            Role::Follower { .. } => "follower",
            Role::PreCandidate { .. } => "pre_candidate",
            Role::Candidate { .. } => "candidate",
            Role::Leader(_) => "leader",
            Role::Recovering(_) => "recovering",
        };
        ctx.reports.counters.elections +=
            u64::from(matches!(core.state.role, Role::Candidate { .. }));
        let (group, term) = (core.group, core.state.hard.term);
        roadstead_base::group_info!(%group, %term, role, "role or term changed");
    }

    pub(super) fn execute(
        &mut self,
        ctx: &mut Context,
        mut actions: Vec<Action>,
        mut payloads: Payloads<'_>,
    ) {
        let mut persisted = None;
        for action in actions.drain(..) {
            match action {
                Action::Write { ticket, write } => self.write(ctx, ticket, write, &mut payloads),
                Action::Send(released) => self.send(ctx, released),
                Action::Persisted { mark } => persisted = Some(mark),
                Action::Installed { at } => {
                    (self.log.snapshot, self.log.durable_state) = (at, at);
                    let epoch = self.log.epoch;
                    self.applying().install(ctx, epoch, at.index);
                }
                Action::Apply { through } => {
                    self.apply.released = through;
                    self.applying().pump(ctx);
                }
                Action::Compact { through } => {
                    self.log.size.compact(through, self.core.state.log.last());
                    submit(ctx, &self.core, Ticket::NONE, submission::Write::Compact { through });
                }
                Action::ReadReady { id, index } => {
                    self.intake.reads.confirm(id, index);
                    self.intake.run_reads(ctx, self.apply.given);
                }
                Action::Refuse { what: Refused::Propose, leader } => {
                    let Payloads::Proposed(requests) = &mut payloads else { continue };
                    for request in requests.drain(..) {
                        self.intake.refuse(ctx, &request, Rejection::NotLeader { leader });
                    }
                }
                Action::Refuse { what: Refused::Read(id), leader } => {
                    for query in self.intake.reads.refuse(id) {
                        self.intake.reject(ctx, query.reply, Rejection::NotLeader { leader });
                    }
                }
                Action::SendSnapshot { to, .. } => {
                    self.replication.forget(ctx, &self.core, to);
                    self.sending.begin(ctx, &self.core, to);
                }
                Action::ResetElectionTimer => self.election.reset(ctx, &self.core),
                Action::Overflow { to } => {
                    ctx.reports.counters.dropped += 1;
                    ctx.net.legacy.dropped(&mut ctx.out, self.core.group, to);
                }
                Action::Halt { invariant } => self.halt(format!(
                    "invariant {invariant:?} violated; keep the data directory and report this \
                     bug"
                )),
            }
        }
        ctx.actions = actions;
        if let Some(mark) = persisted {
            self.step(ctx, Event::Persisted { mark });
        }
    }

    /// Sends a message that the outbox has released.
    fn send(&mut self, ctx: &mut Context, released: Released) {
        let (after, core) = (released.after(), &self.core);
        let (to, message) = released.into_parts();
        if legacy::answer(&mut ctx.net, core, self.receiving.is_active(), to, &message) {
            ctx.net.messages_sent += 1;
            let (content, translated) = (Content::none(), true);
            core.note_whole(&mut ctx.records, || Fact::Sent {
                to,
                message,
                after,
                content,
                translated,
            });
        } else if self.last_response.is_repeated(ctx, core, &message) {
            core.note_whole(&mut ctx.records, || Fact::Dropped { to, message, after });
        } else if self.membership.passes(&ctx.net, core, to, &message) {
            self.sender().send(ctx, to, message, after);
        } else {
            core.note(&mut ctx.records, &Fact::Dropped { to, message, after });
        }
    }

    fn write(
        &mut self,
        ctx: &mut Context,
        ticket: Ticket,
        write: Write,
        payloads: &mut Payloads<'_>,
    ) {
        let write = match write {
            Write::Persist { hard, truncate_from, append } => {
                if let Some(from) = truncate_from {
                    self.log.truncate(&mut ctx.quotas, from);
                    self.histories.trust.own.truncate_from(from);
                    let why = "a new leader overwrote the entry in this node's log; the write may still \
                         be committed from another member's log";
                    abandon(ctx, &mut self.intake, self.proposals.take_from(from), why);
                }
                let append = append.map(|append| self.append(ctx, &append, payloads));
                submission::Write::Persist { hard, truncate_from, append }
            }
            Write::InstallSnapshot { hard, at, keep_suffix, configs } => {
                let Some(epoch) = self.receiving.install(at) else {
                    // The core asks for it only in the step that reported the staged snapshot.
                    let why = "the snapshot to install is missing";
                    return self
                        .halt(format!("{why}; this is a bug in Roadstead, please report it"));
                };
                self.log.epoch = epoch;
                let lost = if keep_suffix {
                    self.log.size.compact(at.index, self.core.state.log.last());
                    self.proposals.take_through(at.index)
                } else {
                    self.log.clear(&mut ctx.quotas, at.index);
                    self.proposals.take_all()
                };
                let why = "a snapshot replaced this node's log while the write was pending; the write \
                     may have been committed";
                abandon(ctx, &mut self.intake, lost, why);
                let (history, state_epoch) =
                    (self.histories.trust.install(hard.term, at, keep_suffix), epoch.0);
                submission::Write::Install { hard, at, keep_suffix, configs, history, state_epoch }
            }
        };
        self.waits_for_disk.get_or_insert(ctx.now);
        submit(ctx, &self.core, ticket, write);
    }

    /// Gives the appended entries their bytes.
    fn append(
        &mut self,
        ctx: &mut Context,
        append: &Append,
        payloads: &mut Payloads<'_>,
    ) -> submission::Append {
        let first = append.runs.first().map_or(append.last, |run| run.first);
        let term = self.core.state.hard.term;
        let own;
        let (mut entries, detached): (Vec<Entry>, &[Opening]) = match (append.origin, payloads) {
            (Origin::Proposed, Payloads::Proposed(requests)) => {
                (self.proposals.append(ctx.now, &mut ctx.entry_lists, (term, first), requests), &[])
            }
            (
                Origin::Received,
                Payloads::Received { first: first_received, spans, body, openings },
            ) => {
                // The first ones may be in the log already.
                let known = first.0.saturating_sub(first_received.0) as usize;
                let entries = spans.iter().skip(known).map(|span| Entry {
                    term: span.term,
                    kind: span.kind,
                    payload: body.slice(span.range.clone()),
                });
                (ctx.entry_lists.collect(entries), *openings)
            }
            (Origin::Config, _) => {
                let entries = append.configs.iter().map(|(_, config)| Entry {
                    term,
                    kind: EntryKind::Config,
                    payload: config.to_payload().into(),
                });
                (entries.collect(), &[])
            }
            _ => {
                own = super::histories::open_term(&mut ctx.numbers, &self.core, first);
                (vec![own.0], own.1.as_slice())
            }
        };
        if append.origin != Origin::Noop {
            ctx.quotas.large.note_busy(ctx.now, self.core.key.local);
        }
        if entries.iter().any(|it| LargeWrites::is_large(it.payload.len())) {
            self.intake.delay.note_large(ctx.now);
        }
        self.log.append(&mut ctx.quotas, &mut ctx.space, first, &entries);
        entry::attach(first, &mut entries, detached);
        entry::openings(first, &entries).for_each(|opening| self.histories.trust.own.push(opening));
        submission::Append { first, entries }
    }

    /// Stops the group. The first reason counts.
    fn halt(&mut self, reason: String) {
        self.broken.get_or_insert(reason.into());
    }
}
