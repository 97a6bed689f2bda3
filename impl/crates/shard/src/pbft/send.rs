//! Signs the core's messages, once for all receivers, sends them, and retransmits those that may
//! have been lost.

use super::{batch::pack, core::Core, log::Log, signer::Statement, votes::Votes};
use crate::context::Context;
use bytes::Bytes;
use roadstead_spec::{
    Index, NodeId,
    pbft::{Change, Message, Paper, Phase, Position, Rules},
    trace::PbftFact,
    wire::{
        Lane,
        body::{PbftBody, Signed},
    },
};
use roadstead_store::entry::Entry;
use std::{collections::VecDeque, mem::discriminant};

#[derive(Debug, Default)]
pub(super) struct Sender {
    /// This member's messages to itself, which the core has not received yet.
    pub(super) loopback: VecDeque<Signed>,
    /// For retransmission: the uncommitted proposals, and the last message of each other kind.
    sent: Vec<Signed>,
    /// The end of the last proposal, and its packed entries.
    pub(super) proposal: (Position, Bytes),
    /// Proposals through here went by the bulk lane.
    bulk_through: Index,
}

impl Sender {
    /// Signs a message and adds the signatures that prove it, unless it is the last one again.
    pub(super) fn sign(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        log: &Log,
        votes: &Votes,
        message: Message,
    ) -> Signed {
        if let Some(last) = self.sent.last().filter(|last| last.message == message) {
            return last.clone();
        }
        core.trace(ctx, || PbftFact::Signed(message.clone()));
        let signature = core.signer.sign(&Statement::of(&message));
        let (lock, changes) = match &message {
            Message::ViewChange { .. } => (log.record.votes.clone(), Vec::new()),
            Message::NewView { view, changes } => {
                let signed = |change: &Change| votes.view_change(*view, change);
                let highest = changes.iter().find(|change| change.lock == Paper::begins(changes));
                let lock = highest.and_then(signed).map_or_else(Vec::new, |it| it.lock.clone());
                (lock, changes.iter().filter_map(signed).map(|change| change.signature).collect())
            }
            _ => (Vec::new(), Vec::new()),
        };
        self.sent.retain(|sent| match sent.message {
            Message::PrePrepare { end, .. } => end.index > core.committed(),
            _ => discriminant(&sent.message) != discriminant(&message),
        });
        let signed = Signed { by: core.state.id, message, signature, lock, changes };
        self.sent.push(signed.clone());
        signed
    }

    /// Sends a message to one member, which may be this one. Only a proposal takes `entries` along.
    pub(super) fn send(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        to: NodeId,
        signed: Signed,
        entries: &[Entry],
    ) {
        let Message::PrePrepare { end, .. } = signed.message else {
            if to == core.state.id {
                if matches!(signed.message, Message::Commit { .. }) {
                    core.learners.iter().for_each(|to| forward(ctx, core, *to, &signed));
                }
                return self.loopback.push_back(signed);
            }
            return forward(ctx, core, to, &signed);
        };
        if self.proposal.0 != end {
            self.proposal = (end, pack(entries));
        }
        if to != core.state.id {
            let lane = self.lane(core, end, self.proposal.1.len());
            core.send(ctx, to, lane, &PbftBody::Signed { signed, entries: &self.proposal.1 });
        }
    }

    /// Proposals must not overtake each other: after a large one the next ones take the bulk lane
    /// too, until it is committed.
    fn lane(&mut self, core: &Core, end: Position, bytes: usize) -> Lane {
        if Lane::of_bytes(bytes) == Lane::Control && self.bulk_through <= core.committed() {
            return Lane::Control;
        }
        self.bulk_through = end.index;
        Lane::Bulk
    }

    /// Sends the messages of the current view again that are still of use. Proposals are withheld
    /// from the `dispensable` members, as they were the first time.
    pub(super) fn retransmit(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        log: &Log,
        dispensable: &[NodeId],
    ) {
        for signed in self.sent.clone().into_iter().filter(|it| it.message.view() == core.view()) {
            let is_needed = match signed.message {
                Message::PrePrepare { prev, end, .. } if end.index > core.committed() => {
                    let entries = log.tail.range(prev.index.next(), end.index);
                    let entries = &pack(entries.into_iter().flatten());
                    let receivers = retransmit_to(ctx, core, entries.len());
                    for to in receivers.into_iter().filter(|to| !dispensable.contains(to)) {
                        let (lane, signed) = (self.lane(core, end, entries.len()), signed.clone());
                        core.send(ctx, to, lane, &PbftBody::Signed { signed, entries });
                    }
                    continue;
                }
                Message::Prepare { at, .. } | Message::Commit { at, .. } => {
                    at.index > core.committed()
                }
                Message::ViewChange { .. } => core.state.phase == Phase::Changing,
                _ => false,
            };
            if is_needed {
                core.multicast(ctx, &PbftBody::Signed { signed, entries: &[] });
            }
        }
    }

    /// What brings a member into the current view: its NEW-VIEW, or else this member's VIEW-CHANGE.
    pub(super) fn view_proof<'a>(&'a self, core: &Core, votes: &'a Votes) -> Option<&'a Signed> {
        let own = self.sent.iter().filter(|it| matches!(it.message, Message::ViewChange { .. }));
        votes.new_view.iter().chain(own).find(|it| it.message.view() == core.view())
    }
}

/// Sends a signed message that is no proposal.
pub(super) fn forward(ctx: &mut Context, core: &Core, to: NodeId, signed: &Signed) {
    core.send(ctx, to, Lane::Control, &PbftBody::Signed { signed: signed.clone(), entries: &[] });
}

/// Backpressure on retransmissions: the members that may get so many bytes again. On a slow link
/// the first copy may still wait, and further ones would fill the queue that all groups share.
pub(super) fn retransmit_to(ctx: &Context, core: &Core, bytes: usize) -> Vec<NodeId> {
    let reserved = ctx.options.limits.group_share_of_peer_queue();
    let is_small = Lane::of_bytes(bytes) == Lane::Control;
    core.others().filter(|to| is_small || ctx.bulk_room_left(*to) > reserved).collect()
}
