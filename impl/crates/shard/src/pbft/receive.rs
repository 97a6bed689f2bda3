//! Receives frames: hands each to the part that it is for, and verifies the core's messages. A
//! message that would change nothing is dropped first, and costs no signature check.

use super::{
    Replica,
    batch::{is_batch, unpack},
    chain::Chain,
    checkpoints::Proof,
    core::Core,
    send::forward,
    state_transfer::Snapshot,
    step::{NO_PAYLOAD, Payload},
    votes::{Votes, is_proved},
};
use crate::context::Context;
use bytes::Bytes;
use roadstead_applier::{Chunk, TransferId};
use roadstead_spec::{
    NodeId,
    pbft::{Certificate, Event, Message, Paper, Phase, Rules, Stage, Vote},
    wire::{
        BodyError,
        body::{PbftBody, Proposal, Signed, Standing, StateTransfer},
    },
};
use roadstead_store::{Backlog, space::Room};

impl Replica {
    /// `body` was decoded from `frame`, whose bytes the entries and chunks in it share.
    pub(super) fn receive(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        body: PbftBody<'_>,
        frame: &Bytes,
    ) -> Result<(), BodyError> {
        let core = &self.core;
        if !core.params.members().contains(from) {
            ctx.counters.malformed += 1;
            return Ok(());
        }
        self.peers.absent.remove(&from);
        self.peers.last_heard.insert(from, ctx.now);
        match body {
            PbftBody::Signed { signed, entries } => {
                self.on_message(ctx, from, signed, &frame.slice_ref(entries));
            }
            PbftBody::Requests(packed) => {
                let bundle = unpack(&frame.slice_ref(packed))?;
                if core.leads() {
                    self.batcher.push(ctx, core, bundle);
                } else if let Some(header) = self.batcher.admit(ctx, core, &bundle) {
                    // A backup relays the bundle, and expects to see it in the log.
                    self.timer.on_relay(ctx.now, header.by, (header.boot, header.number));
                    if header.by != core.state.id {
                        self.clients.send_bundle(ctx, core, &[core.primary()], &bundle);
                    }
                }
            }
            PbftBody::Checkpoint(vote) => {
                if self.checkpoints.accepts(core, from, &vote) {
                    self.count_checkpoint(ctx, from, vote);
                }
            }
            PbftBody::State(StateTransfer::Wanted) => self.state_sender.on_wanted(ctx, core, from),
            PbftBody::State(StateTransfer::Ask { number, sequence }) => {
                if self.state_sender.on_ask(ctx.now, from, Snapshot(number)) {
                    Snapshot(number).read(ctx, core, sequence);
                }
            }
            PbftBody::State(StateTransfer::Offer { number, at, view, state, votes }) => {
                let transfer = TransferId { sender: from, number };
                self.state_receiver.accept(ctx, core, transfer, Proof { at, view, state, votes });
            }
            PbftBody::State(StateTransfer::Piece { number, sequence, done, items }) => {
                let transfer = TransferId { sender: from, number };
                let chunk = |id| Chunk::new(id, sequence, frame.slice_ref(items), done);
                self.state_receiver.stage(ctx, core, transfer, chunk);
            }
            PbftBody::Proposals(one, other) => {
                self.evidence.on_proposals(ctx, core, &mut self.log, one, other.as_deref());
            }
            PbftBody::Standing(standing) => self.on_standing(ctx, from, standing),
            PbftBody::Fetch(fetch) => self.fetch_server.on_fetch(ctx, core, &self.log, from, fetch),
            PbftBody::Entries(reply) => {
                let entries = unpack(&frame.slice_ref(reply.entries))?;
                self.catch_up.on_reply(ctx, core, &self.peers, (from, &reply), entries);
            }
        }
        Ok(())
    }

    /// A message for the core. `packed`: the entries of a proposal.
    fn on_message(&mut self, ctx: &mut Context, from: NodeId, signed: Signed, packed: &Bytes) {
        let is_full = ctx.backlog == Backlog::Full || ctx.space.room() == Room::Full;
        let has_room = !is_full && !self.outbox.is_congested();
        if !is_relevant(&self.core, &self.votes, &signed, has_room) {
            return;
        }
        let Some(entries) = verify(&self.core, &self.log.chain, &signed, packed) else {
            ctx.counters.malformed += 1;
            return tracing::warn!(
                group = %self.core.group,
                member = %from,
                "a message is not what its sender may have signed: it lies, or the nodes' files do \
                 not list the same keys and members"
            );
        };
        if let Message::PrePrepare { view, prev, end } = signed.message {
            self.evidence.remember(Proposal { view, prev, end, signature: signed.signature });
        }
        self.votes.insert(self.core.quorum(), &signed);
        let event = Event::Receive { from: signed.by, message: signed.message.clone() };
        self.step(ctx, event, &entries);
        if let Some((at, _)) = self.votes.committed(self.core.quorum()) {
            self.catch_up.want_committed(&self.core, at);
        }
        if matches!(signed.message, Message::NewView { view, .. } if view == self.core.view()) {
            self.votes.new_view = Some(signed);
        }
    }

    /// Another member reports its view and commit point, and gets the messages that it lacks.
    fn on_standing(&mut self, ctx: &mut Context, from: NodeId, standing: Standing) {
        self.peers.standings.insert(from, standing);
        if let Some((at, commits)) = self.votes.committed(self.core.quorum())
            && standing.committed < at.index
            && self.timer.is_stalled()
        {
            commits.into_iter().for_each(|commit| forward(ctx, &self.core, from, commit));
        }
        let own = self.core.state.hard;
        let is_behind = (standing.view, standing.entered) < (own.view, own.entered);
        if !is_behind {
            return;
        }
        if !own.entered && standing.view < own.view {
            // If its complaint was lost, this member has left that view alone.
            self.send(ctx, from, Message::Complaint { view: standing.view }, &[]);
        }
        if let Some(signed) = self.sender.view_proof(&self.core, &self.votes) {
            forward(ctx, &self.core, from, signed);
        }
    }
}

/// Whether the core could do anything with a message. `has_room`: the disk can take a proposal.
fn is_relevant(core: &Core, votes: &Votes, signed: &Signed, has_room: bool) -> bool {
    let (Core { params, state, .. }, own, by) = (core, core.view(), signed.by);
    let is_new = |stage, at| state.votes.iter().all(|known| *known != Vote { by, stage, at });
    let is_ahead = |view| view > own || (view == own && state.phase == Phase::Changing);
    match signed.message {
        _ if by == state.id || !params.members().contains(by) => false,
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

/// The entries that come with a message; `None` if a signature is wrong, or the batch is invalid.
fn verify(core: &Core, chain: &Chain, signed: &Signed, packed: &Bytes) -> Option<Payload> {
    if !is_proved(&core.signer, core.quorum(), signed) {
        return None;
    }
    let Message::PrePrepare { view, prev, end } = signed.message else { return Some(NO_PAYLOAD) };
    let entries = unpack(packed).ok()?;
    let branch = chain.branch(prev.index, &entries)?;
    let is_valid = branch.ends.last() == Some(&end)
        && view >= chain.last_view()
        && is_batch(&core.signer, prev, view, &entries);
    is_valid.then_some(Payload { after: prev.index, entries })
}
