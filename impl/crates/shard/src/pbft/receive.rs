//! Receives frames: hands each to the part that it is for, and verifies the core's messages. A
//! message that would change nothing is dropped first, and costs no signature check.

use super::{
    Replica,
    chain::Chain,
    checkpoints::Proof,
    core::Core,
    read_index,
    reminders::Reminder,
    send::forward,
    state_transfer::Snapshot,
    step::{NO_PAYLOAD, Payload},
    time,
    votes::Votes,
};
use crate::{
    context::Context,
    signing::{
        batch::{is_without_commands, unpack},
        check::{Check, Checked},
    },
};
use bytes::Bytes;
use roadstead_applier::{Chunk, TransferId};
use roadstead_spec::{
    NodeId,
    outbox::Outbox,
    pbft::{
        Certificate, Event, Message, Paper, Phase, Rules, Stage, View, Vote, epoch, time::Duty,
    },
    wire::{
        BodyError, Lane,
        body::{PbftBody, Proposal, Signed, Standing, StateTransfer},
    },
};
use roadstead_store::{Backlog, entry::Entry, space::Room};
use std::sync::Arc;

impl Replica {
    /// `body` was decoded from `frame`, whose bytes the entries and chunks in it share.
    pub(super) fn receive(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        body: PbftBody<'_>,
        frame: &Bytes,
    ) -> Result<(), BodyError> {
        let body = match body {
            PbftBody::Epoch(body) => {
                self.on_epoch_frame(ctx, from, body);
                return Ok(());
            }
            PbftBody::Standing(it) if !self.meet(ctx, from, epoch::of(it.view)) => return Ok(()),
            body => body,
        };
        let core = &self.core;
        let asks = matches!(
            body,
            PbftBody::Fetch(_)
                | PbftBody::Ping(_)
                | PbftBody::State(StateTransfer::Wanted | StateTransfer::Ask { .. })
        );
        let is_learner = asks && core.learners.contains(&from);
        if !core.params.members().contains(from) && !is_learner {
            ctx.reports.counters.malformed += 1;
            return Ok(());
        }
        self.peers.absent.remove(&from);
        // Learners ask, too, and are no part of a quorum.
        if !asks {
            self.peers.last_heard.insert(from, ctx.now);
        }
        match body {
            PbftBody::Epoch(_) => {}
            PbftBody::Requests(_) if !core.has_seat() => {}
            PbftBody::Signed { signed, entries } => {
                let (packed, frame_bytes) = (frame.slice_ref(entries), frame.len());
                let check = Check { from, packed, frame_bytes, ..core.check(signed) };
                self.on_message(ctx, check);
            }
            PbftBody::Requests(packed) => {
                let bundle = unpack(&frame.slice_ref(packed))?;
                if time::is_confirmation(&bundle) {
                    self.expiries.on_confirmation(ctx.now, core, bundle);
                    self.clients.order_expiries(
                        ctx,
                        core,
                        &mut self.epoch.batcher,
                        &mut self.expiries,
                    );
                } else if core.leads() {
                    self.epoch.batcher.push(ctx, core, bundle);
                } else if let Some(header) = self.epoch.batcher.admit(ctx, core, &bundle) {
                    // A backup relays the bundle, and expects to see it in the log.
                    self.epoch.timer.on_relay(ctx.now, header.by, (header.boot, header.number));
                    if header.by != core.state.id {
                        self.clients.send_bundle(&mut ctx.net, core, &[core.primary()], &bundle);
                    }
                }
            }
            PbftBody::Checkpoint(vote) => {
                if self.checkpoints.accepts(core, from, &vote) {
                    self.count_checkpoint(ctx, from, vote);
                }
            }
            PbftBody::State(StateTransfer::Wanted) => {
                let margin = self.laggards.margin(&ctx.net, core, from);
                self.epoch.state_sender.on_wanted(ctx, core, from, margin);
            }
            PbftBody::State(StateTransfer::Ask { number, sequence }) => {
                self.epoch.state_sender.on_ask(ctx, core, (from, Snapshot(number)), sequence);
            }
            PbftBody::State(StateTransfer::Offer { .. }) if self.epoch.catch_up.is_receiving() => {}
            PbftBody::State(StateTransfer::Offer { number, at, view, state, votes }) => {
                let transfer = TransferId { sender: from, number };
                self.state_receiver.accept(ctx, core, transfer, Proof { at, view, state, votes });
            }
            PbftBody::State(StateTransfer::Piece { number, sequence, done, items }) => {
                // The chunks of an abandoned transfer occupy the link too. A probe is empty.
                if !items.is_empty() {
                    ctx.transfers.received = ctx.now;
                }
                let transfer = TransferId { sender: from, number };
                let chunk = |id| Chunk::new(id, sequence, frame.slice_ref(items), done);
                self.state_receiver.stage(ctx, core, transfer, chunk);
            }
            PbftBody::Proposals(one, other) => {
                self.epoch.evidence.on_proposals(
                    ctx,
                    core,
                    (&mut self.log, &self.membership),
                    one,
                    other.as_deref(),
                );
            }
            PbftBody::Transfer { view, target, signature } => {
                self.transferring().on_transfer(ctx, view, target, signature);
            }
            PbftBody::Standing(standing) => self.on_standing(ctx, from, standing),
            PbftBody::Fetch(fetch) => {
                self.laggards.on_fetch(ctx.now, from, fetch);
                self.fetch_server.on_fetch(ctx, core, &self.log, from, fetch);
            }
            PbftBody::Entries(reply) => {
                let entries = unpack(&frame.slice_ref(reply.entries))?;
                self.epoch.catch_up.on_reply(ctx, core, &self.peers, (from, &reply), entries);
            }
            PbftBody::Part { reply, offset, done } => {
                let catch_up = &mut self.epoch.catch_up;
                if let Some(packed) = catch_up.on_part(ctx, (from, &reply), offset, done) {
                    catch_up.on_reply(ctx, core, &self.peers, (from, &reply), unpack(&packed)?);
                }
            }
            PbftBody::Ping(number) => {
                core.send(&mut ctx.net, from, Lane::Control, &PbftBody::Pong(number))
            }
            PbftBody::Pong(number) => self.epoch.catch_up.on_pong(&self.peers, from, number),
            PbftBody::ReadIndex { nonce } => read_index::respond(&mut ctx.net, core, from, nonce),
            PbftBody::ReadIndexResponse { nonce, index, signature } => {
                if let Some(round) = &mut self.epoch.read_round {
                    round.on_response(core, (from, nonce), index, &signature);
                }
            }
        }
        Ok(())
    }

    /// A message for the core.
    fn on_message(&mut self, ctx: &mut Context, check: Check) {
        // Those that are being checked may lead to its view, or to its place in the log.
        let message = &check.signed.message;
        let may_follow = self.epoch.lent_checks > 0
            && (matches!(message, Message::PrePrepare { .. })
                || is_ahead(&self.core, message.view()));
        let is_relevant = self.is_relevant(ctx, &check.signed);
        if is_relevant
            && check.from == check.signed.by
            && !self.awaits_commit()
            && self.epoch.deferred.defer(&self.core, ctx.now, &check.signed)
        {
            return;
        }
        if (is_relevant || may_follow) && ctx.checks.takes(&check) {
            self.epoch.lent_checks += 1;
            ctx.out.checks.push(check);
        } else if is_relevant {
            self.take(ctx, check.run());
        }
    }

    /// Whether a proposal, a request, or a change of the view or the members may be waiting for
    /// this member's next commit.
    fn awaits_commit(&self) -> bool {
        self.core.leads()
            || !self.clients.intake.is_empty()
            || !self.clients.bundles.is_empty()
            || !self.core.state.hard.entered
            || self.log.change.is_some()
    }

    /// The next deferred COMMIT that is due, and still relevant.
    pub(super) fn poll_deferred(&mut self, ctx: &mut Context) -> Option<Check> {
        let is_urgent = self.awaits_commit();
        loop {
            let signed =
                self.epoch.deferred.poll(ctx.now, &mut ctx.timers, &self.core, is_urgent)?;
            if self.is_relevant(ctx, &signed) {
                return Some(self.core.check(signed));
            }
        }
    }

    /// Another thread has checked a message.
    pub(crate) fn on_checked(&mut self, ctx: &mut Context, checked: Checked) {
        // Otherwise the group was opened again meanwhile.
        if Arc::ptr_eq(&checked.check.signer, &self.core.signer) {
            self.epoch.lent_checks -= 1;
            if self.is_relevant(ctx, &checked.check.signed) {
                self.take(ctx, checked);
                self.settle(ctx);
            }
        }
    }

    fn is_relevant(&self, ctx: &Context, signed: &Signed) -> bool {
        let has_commands = matches!(signed.message, Message::PrePrepare { prev, end, .. }
            if !is_without_commands(prev.index, end.index));
        let is_full =
            ctx.quotas.backlog == Backlog::Full || (has_commands && ctx.space.room() == Room::Full);
        let has_room = !is_full && !self.outbox.is_congested() && self.log.is_open();
        is_relevant(&self.core, &self.epoch.votes, signed, has_room)
            && !is_surplus(&self.core, &self.outbox, &signed.message)
    }

    /// Steps a relevant message, unless its check has failed.
    pub(super) fn take(&mut self, ctx: &mut Context, checked: Checked) {
        let Checked { check: Check { from, signed, .. }, entries } = checked;
        let entries = entries.and_then(|it| payload(&self.log.chain, &signed.message, it));
        let Some(entries) = entries else {
            ctx.reports.counters.malformed += 1;
            return roadstead_base::group_warn!(
                group = %self.core.group,
                member = %from,
                "a message from a member failed verification: the member is faulty or malicious, \
                 or the nodes' configurations list different keys or members"
            );
        };
        if let Message::PrePrepare { view, prev, end } = signed.message {
            if !time::accepts(ctx, &self.core, Duty::Prepare, &entries.entries) {
                return;
            }
            self.epoch.evidence.remember(Proposal { view, prev, end, signature: signed.signature });
        }
        self.epoch.votes.insert(self.core.quorum(), &signed);
        if self.core.votes() && signed.by != self.core.state.id {
            let event = Event::Receive { from: signed.by, message: signed.message.clone() };
            self.step(ctx, event, &entries);
        }
        if let Some((at, _)) = self.epoch.votes.committed(self.core.quorum()) {
            self.epoch.catch_up.want_committed(&self.core, at);
        }
        if matches!(signed.message, Message::NewView { view, .. } if view == self.core.view()) {
            self.epoch.votes.new_view = Some(signed);
        }
    }

    /// Another member reports its view and commit point, and gets the messages that it lacks.
    fn on_standing(&mut self, ctx: &mut Context, from: NodeId, standing: Standing) {
        self.peers.standings.insert(from, standing);
        self.laggards.on_committed(ctx.now, from, standing.committed);
        self.epoch.state_sender.on_committed(ctx, &self.core, from, standing.committed);
        if let Some((at, commits)) = self.epoch.votes.committed(self.core.quorum())
            && standing.committed < at.index
            && self.epoch.timer.is_stalled()
            && self.epoch.reminders.poll(
                ctx,
                from,
                Reminder::Commits { at: at.index, reported: standing },
            )
        {
            commits.for_each(|commit| forward(&mut ctx.net, &self.core, from, commit));
        }
        let own = self.core.state.hard;
        let is_behind = (standing.view, standing.entered) < (own.view, own.entered);
        let reminder = Reminder::View { view: own.view, entered: own.entered, reported: standing };
        if !is_behind || !self.epoch.reminders.poll(ctx, from, reminder) {
            return;
        }
        if !own.entered && standing.view < own.view {
            // If its complaint was lost, this member has left that view alone.
            self.sending().send(ctx, from, Message::Complaint { view: standing.view }, &[]);
        }
        if let Some(signed) = self.epoch.sender.view_proof(&self.core, &self.epoch.votes) {
            forward(&mut ctx.net, &self.core, from, signed);
        }
    }
}

/// Whether this member has not entered a view yet.
fn is_ahead(core: &Core, view: View) -> bool {
    view > core.view() || (view == core.view() && core.state.phase == Phase::Changing)
}

/// Whether the core could do anything with a message. `has_room`: disk and epoch take a batch.
fn is_relevant(core: &Core, votes: &Votes, signed: &Signed, has_room: bool) -> bool {
    let (Core { params, state, .. }, own, by) = (core, core.view(), signed.by);
    let is_new = |stage, at| state.votes.iter().all(|known| *known != Vote { by, stage, at });
    let is_ahead = |view| is_ahead(core, view);
    match signed.message {
        _ if !params.members().contains(by) || !core.counts(signed.message.view()) => false,
        // A proof may hold a COMMIT that this member signed before a restart.
        Message::Commit { at, .. } if by == state.id || !core.votes() => {
            at.index > core.committed() && !votes.has_commit(signed)
        }
        _ if by == state.id || !core.votes() => false,
        Message::PrePrepare { view, prev, end } => {
            has_room && Paper::accepts(params, state, by, view, prev, end)
        }
        Message::Prepare { view, at } => {
            view == own
                && at.index > core.committed()
                && Certificate { view, at } > state.hard.lock
                && is_new(Stage::Prepare, at)
        }
        Message::Commit { view, at } => {
            // COMMITs of other views prove what this member has missed.
            let is_new = view == own && is_new(Stage::Commit, at);
            at.index > core.committed() && (is_new || !votes.has_commit(signed))
        }
        Message::Complaint { view } => view == own && !state.complaints.contains(by),
        Message::ViewChange { view, .. } => {
            is_ahead(view) && !state.changes.iter().any(|(of, known)| known.by == by && *of >= view)
        }
        Message::NewView { view, .. } => by == Paper::primary(params, view) && is_ahead(view),
    }
}

/// Whether this is a PREPARE for a quorum that this member's own will complete. That one only
/// waits for the batch to become durable, which the lock would have to wait for in any case.
fn is_surplus(core: &Core, outbox: &Outbox<Message>, message: &Message) -> bool {
    let Message::Prepare { at, .. } = *message else { return false };
    let (own, votes) = (core.state.id, core.state.votes.iter());
    let others = votes.filter(|it| it.by != own && (it.stage, it.at) == (Stage::Prepare, at));
    others.count() + 1 >= core.quorum()
        && outbox.waiting_sends().any(|(_, to, held)| to == own && held == message)
}

/// What a message adds to the log; `None` if it is a proposal of other entries than these.
fn payload(chain: &Chain, message: &Message, entries: Vec<Entry>) -> Option<Payload> {
    let Message::PrePrepare { view, prev, end } = *message else { return Some(NO_PAYLOAD) };
    let branch = chain.branch(prev.index, &entries)?;
    let is_valid = branch.ends.last() == Some(&end) && view >= chain.last_view();
    is_valid.then_some(Payload { after: prev.index, entries, ends: branch.ends })
}
