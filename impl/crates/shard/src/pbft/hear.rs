//! What comes. Nothing reaches the core that was not signed by whom it names, and what would change
//! nothing costs no signature check.

use super::{
    Peer, Replica,
    batch::{is_batch, unpack},
    step::{Brought, NOTHING},
    votes::is_proved,
};
use crate::context::Context;
use bytes::Bytes;
use roadstead_base::frame::Frame;
use roadstead_spec::{
    NodeId,
    pbft::{Certificate, Event, Message, Paper, Phase, Rules, Stage, Vote},
    wire::{
        ExtendedHeader, Lane, WireError,
        body::{PbftBody, Proposal, Signed, Standing},
    },
};
use roadstead_store::{Backlog, space::Room};

impl Replica {
    pub(super) fn take(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let (_, body) = PbftBody::decode(header, &frame.body)?;
        if !self.params.members().contains(from) {
            ctx.counters.malformed += 1;
            return Ok(());
        }
        self.absent_at.remove(&from);
        self.peers.entry(from).or_default().heard = ctx.now;
        let malformed = |why| WireError::Body { of: header.message_type, why };
        match body {
            PbftBody::Signed { signed, entries } => {
                self.hear(ctx, from, signed, frame.body.slice_ref(entries));
            }
            PbftBody::Requests(packed) => {
                let entries = unpack(&frame.body.slice_ref(packed)).map_err(malformed)?;
                self.gather(ctx, entries);
            }
            PbftBody::Checkpoint(vote) => self.voted(ctx, from, vote),
            PbftBody::State(said) => self.state_frame(ctx, from, said, &frame.body),
            PbftBody::Proposals(one, other) => self.shown(ctx, one, other.map(|other| *other)),
            PbftBody::Standing(standing) => self.stands(ctx, from, standing),
            PbftBody::Fetch(fetch) => self.asked(ctx, from, fetch),
            PbftBody::Entries(answer) => {
                let entries = unpack(&frame.body.slice_ref(answer.entries)).map_err(malformed)?;
                self.answered(ctx, from, &answer, entries);
            }
        }
        Ok(())
    }

    /// A message of the core. `packed`: the entries of a proposal.
    fn hear(&mut self, ctx: &mut Context, from: NodeId, signed: Signed, packed: Bytes) {
        if !self.params.members().contains(signed.by)
            || signed.by == self.state.id
            || !self.matters(ctx, &signed)
        {
            return;
        }
        if !is_proved(&self.seal, self.quorums().0, &signed) {
            return self.forged(ctx, from);
        }
        let mut brought = NOTHING;
        if let Message::PrePrepare { view, prev, end } = signed.message {
            let Ok(entries) = unpack(&packed) else { return self.forged(ctx, from) };
            let branch = self.chain.branch(prev.index, &entries);
            let is_right = branch.is_some_and(|branch| branch.ends.last() == Some(&end))
                && view >= self.chain.last_view()
                && is_batch(&self.seal, prev, view, &entries);
            if !is_right {
                return self.forged(ctx, from);
            }
            self.remember(Proposal { view, prev, end, signature: signed.signature });
            brought = Brought { after: prev.index, entries };
        }
        self.votes.keep(self.quorums().0, &signed);
        let Signed { by, message, .. } = signed.clone();
        self.step(ctx, Event::Receive { from: by, message }, &brought);
        self.catch_up.prove(self.votes.committed(self.quorums().0), self.state.log.committed());
        if matches!(signed.message, Message::NewView { view, .. } if view == self.state.hard.view) {
            self.votes.beginning = Some(signed);
        }
    }

    /// Its signature does not fit, or what it proposes is no batch.
    fn forged(&self, ctx: &mut Context, by: NodeId) {
        ctx.counters.malformed += 1;
        tracing::warn!(
            group = %self.group,
            member = %by,
            "a message is not what its sender may have signed: it lies, or the nodes' files do not \
             list the same keys and members"
        );
    }

    /// Whether the core could do anything with a message.
    fn matters(&self, ctx: &Context, signed: &Signed) -> bool {
        let (own, committed) = (self.state.hard.view, self.state.log.committed().index);
        let is_new = |stage, at| {
            let vote = Vote { by: signed.by, stage, at };
            self.state.votes.iter().all(|known| *known != vote)
        };
        match &signed.message {
            Message::PrePrepare { view, prev, end } => {
                let has_room = ctx.backlog != Backlog::Full
                    && !self.outbox.is_congested()
                    && ctx.space.room() != Room::Full;
                has_room && Paper::accepts(&self.params, &self.state, signed.by, *view, *prev, *end)
            }
            Message::Prepare { view, at } => {
                *view == own
                    && at.index > committed
                    && Certificate { view: *view, at: *at } > self.state.hard.lock
                    && is_new(Stage::Prepare, *at)
            }
            Message::Commit { view, at } => {
                // Those of other views prove what this member missed.
                let is_new = *view == own && is_new(Stage::Commit, *at);
                at.index > committed && (is_new || !self.votes.has_commit(signed))
            }
            Message::Complaint { view } => {
                *view == own && !self.state.complaints.contains(signed.by)
            }
            Message::ViewChange { view, .. } => {
                let is_known = self
                    .state
                    .changes
                    .iter()
                    .any(|(of, known)| known.by == signed.by && *of >= *view);
                !is_known && (*view > own || (*view == own && self.state.phase == Phase::Changing))
            }
            Message::NewView { view, .. } => {
                signed.by == Paper::primary(&self.params, *view)
                    && (*view > own || (*view == own && self.state.phase == Phase::Changing))
            }
        }
    }

    /// Hears what this member said itself, behind the write that it rests on. Whether there was
    /// something.
    pub(super) fn hear_own(&mut self, ctx: &mut Context) -> bool {
        let Some(signed) = self.told.pop_front() else { return false };
        self.votes.keep(self.quorums().0, &signed);
        if matches!(signed.message, Message::NewView { .. }) {
            self.votes.beginning = Some(signed.clone());
        }
        let Signed { by, message, .. } = signed;
        self.step(ctx, Event::Receive { from: by, message }, &NOTHING);
        true
    }

    /// Another member tells where it stands, and gets what it lacks.
    fn stands(&mut self, ctx: &mut Context, from: NodeId, standing: Standing) {
        self.peers.insert(from, Peer { standing, heard: ctx.now });
        let own = self.standing();
        if let Some((at, proof)) = self.votes.committed(self.quorums().0)
            && standing.committed < at.index
            && self.patience.is_stuck()
        {
            for signed in proof.into_iter().cloned() {
                let body = PbftBody::Signed { signed, entries: &[] };
                self.send(ctx, from, Lane::Control, &body);
            }
        }
        let is_behind = (standing.view, standing.entered) < (own.view, own.entered);
        if !is_behind {
            return;
        }
        if !own.entered && standing.view < own.view {
            // Its complaint may be lost, and then this member has left the view alone.
            let message = Message::Complaint { view: standing.view };
            self.say(ctx, from, message, &NOTHING);
        }
        let change = |signed: &&Signed| {
            matches!(
                signed.message,
                Message::ViewChange { view, .. } if view == own.view
            )
        };
        let lacks = match &self.votes.beginning {
            Some(beginning) if beginning.message.view() == own.view => Some(beginning),
            _ => self.said.iter().find(change),
        };
        if let Some(signed) = lacks.cloned() {
            let body = PbftBody::Signed { signed, entries: &[] };
            self.send(ctx, from, Lane::Control, &body);
        }
    }
}
