//! What leaves: signed once, for all.

use super::{
    Replica,
    batch::{bytes_of, pack},
    step::Brought,
};
use crate::context::{Context, encoded};
use bytes::Bytes;
use roadstead_spec::{
    NodeId,
    pbft::{Change, Message, Paper, Phase, Rules},
    trace::PbftFact,
    wire::{
        Lane,
        body::{PbftBody, Route, Signed, Vote},
    },
};
use roadstead_store::entry::Entry;
use std::mem::discriminant;

impl Replica {
    /// The outbox lets a message to one member out.
    pub(super) fn say(
        &mut self,
        ctx: &mut Context,
        to: NodeId,
        message: Message,
        brought: &Brought,
    ) {
        let signed = match self.said.last() {
            Some(last) if last.message == message => last.clone(),
            _ => self.sign(ctx, message),
        };
        if let Message::PrePrepare { end, .. } = signed.message
            && self.proposal.0 != end
        {
            self.proposal = (end, pack(&brought.entries));
        }
        if to != self.state.id {
            let packed = self.proposal.1.clone();
            self.send_signed(ctx, to, &signed, &packed);
        } else if !matches!(signed.message, Message::PrePrepare { .. }) {
            self.told.push_back(signed);
        }
    }

    /// After a start between two views: not everybody may have heard that this member left the
    /// earlier one, and it has signed nothing since.
    pub(super) fn leave_again(&mut self, ctx: &mut Context) {
        if !self.state.hard.entered {
            let (view, lock) = (self.state.hard.view, Paper::reports(&self.state));
            let signed = self.sign(ctx, Message::ViewChange { view, lock });
            self.told.push_back(signed);
        }
    }

    /// Signs a message, and remembers it in the place of the last one of its kind.
    fn sign(&mut self, ctx: &mut Context, message: Message) -> Signed {
        self.note(ctx, || PbftFact::Signed(message.clone()));
        let signature = self.seal.sign(&super::seal::Statement::of(&message));
        let (lock, changes) = match &message {
            Message::ViewChange { .. } => (self.record.votes.clone(), Vec::new()),
            Message::NewView { view, changes } => {
                let shown = |change: &Change| self.votes.change(*view, change);
                let highest = changes.iter().find(|change| change.lock == Paper::begins(changes));
                let lock =
                    highest.and_then(shown).map_or_else(Vec::<Vote>::new, |it| it.lock.clone());
                (lock, changes.iter().filter_map(shown).map(|change| change.signature).collect())
            }
            _ => (Vec::new(), Vec::new()),
        };
        let signed = Signed { by: self.state.id, message, signature, lock, changes };
        let committed = self.state.log.committed().index;
        let kind = discriminant(&signed.message);
        self.said.retain(|said| match said.message {
            Message::PrePrepare { end, .. } => end.index > committed,
            _ => discriminant(&said.message) != kind,
        });
        self.said.push(signed.clone());
        signed
    }

    /// Sends a message; `packed` are the entries of a proposal, and of no interest otherwise.
    pub(super) fn send_signed(
        &mut self,
        ctx: &mut Context,
        to: NodeId,
        signed: &Signed,
        packed: &[u8],
    ) {
        let is_proposal = matches!(signed.message, Message::PrePrepare { .. });
        let entries = if is_proposal { packed } else { &[] };
        let lane = self.lane(&signed.message, entries.len());
        self.send(ctx, to, lane, &PbftBody::Signed { signed: signed.clone(), entries });
    }

    /// Proposals must not overtake each other: behind a large one the next ones go by the same
    /// lane, until it is committed.
    fn lane(&mut self, message: &Message, bytes: usize) -> Lane {
        let Message::PrePrepare { end, .. } = message else { return Lane::Control };
        let is_behind = self.bulk_through > self.state.log.committed().index;
        if Lane::of_bytes(bytes) == Lane::Control && !is_behind {
            return Lane::Control;
        }
        self.bulk_through = end.index;
        Lane::Bulk
    }

    /// Sends commands of a bundle. It does not overtake a large one of this node, which would have
    /// to be signed and sent anew.
    pub(super) fn send_requests(&self, ctx: &mut Context, to: &[NodeId], entries: &[Entry]) {
        let packed = pack(entries);
        let on_their_way = self.requests.unplaced().map(|own| bytes_of(&own.entries));
        let lane = Lane::of_bytes(on_their_way.fold(packed.len(), usize::max));
        to.iter().for_each(|to| self.send(ctx, *to, lane, &PbftBody::Requests(&packed)));
    }

    /// Sends a frame, if there is a connection. What is lost is said again when nothing moves.
    pub(super) fn send(&self, ctx: &mut Context, to: NodeId, lane: Lane, body: &PbftBody<'_>) {
        if ctx.links.contains(&to) {
            let (from, incarnation) = (self.state.id, self.key.incarnation);
            let route = Route { from, to, group: self.group, incarnation };
            ctx.counters.messages_sent += 1;
            encoded(body.encode(&route, ctx.out.peer(to, lane)));
        }
    }

    /// Nothing moves: perhaps something was lost. Says again what still counts.
    pub(super) fn repeat(&mut self, ctx: &mut Context) {
        let committed = self.state.log.committed().index;
        for signed in self.said.clone() {
            if signed.message.view() != self.state.hard.view {
                continue;
            }
            let packed = match &signed.message {
                Message::PrePrepare { prev, end, .. } if end.index > committed => {
                    let entries = self.tail.range(prev.index.next(), end.index);
                    pack(entries.into_iter().flatten())
                }
                Message::Prepare { at, .. } | Message::Commit { at, .. }
                    if at.index > committed =>
                {
                    Bytes::new()
                }
                Message::ViewChange { .. } if self.state.phase == Phase::Changing => Bytes::new(),
                _ => continue,
            };
            for to in self.who_gets_again(ctx, packed.len()) {
                self.send_signed(ctx, to, &signed, &packed);
            }
        }
    }

    /// The members to which so many bytes are sent once more. Over a slow link the first copy may
    /// still wait, and further ones would fill the queue that all groups share.
    pub(super) fn who_gets_again(&self, ctx: &Context, bytes: usize) -> Vec<NodeId> {
        let (mut others, kept) = (self.others(), ctx.options.limits.group_share_of_peer_queue());
        others
            .retain(|to| Lane::of_bytes(bytes) == Lane::Control || ctx.bulk_room_left(*to) > kept);
        others
    }
}
