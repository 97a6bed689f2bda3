//! Signs the core's messages, once for all receivers, sends them, and retransmits those that may
//! have been lost.

use super::{Replica, core::Core, laggards::Laggards, log::Log, peers::Peers, votes::Votes};
use crate::{
    context::{Context, Network},
    options::ShardOptions,
    signing::{batch::pack, signer::Statement},
    trace::Keeper,
};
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
        records: &mut Keeper,
        core: &Core,
        log: &Log,
        votes: &Votes,
        message: Message,
    ) -> Signed {
        if let Some(last) = self.sent.last().filter(|last| last.message == message) {
            return last.clone();
        }
        core.trace(records, || PbftFact::Signed(message.clone()));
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

    /// Proposals must not overtake each other: after a large one the next ones take the bulk lane
    /// too, until it is committed.
    fn lane(&mut self, core: &Core, end: Position, bytes: usize) -> Lane {
        if Lane::of_bytes(bytes) == Lane::Control && self.bulk_through <= core.committed() {
            return Lane::Control;
        }
        self.bulk_through = end.index;
        Lane::Bulk
    }

    /// What brings a member into the current view: its NEW-VIEW, or else this member's VIEW-CHANGE.
    pub(super) fn view_proof<'a>(&'a self, core: &Core, votes: &'a Votes) -> Option<&'a Signed> {
        let own = self.sent.iter().filter(|it| matches!(it.message, Message::ViewChange { .. }));
        votes.new_view.iter().chain(own).find(|it| it.message.view() == core.view())
    }
}

/// A [`Sender`], with what it signs from and what decides who gets a proposal.
pub(super) struct Sending<'a> {
    sender: &'a mut Sender,
    core: &'a Core,
    log: &'a Log,
    votes: &'a Votes,
    peers: &'a Peers,
    laggards: &'a Laggards,
}

impl Replica {
    pub(super) const fn sending(&mut self) -> Sending<'_> {
        let Self { core, log, peers, laggards, epoch, .. } = self;
        Sending { sender: &mut epoch.sender, core, log, votes: &epoch.votes, peers, laggards }
    }
}

impl Sending<'_> {
    /// Sends a message to one member, which may be this one. Only a proposal carries `new` entries.
    pub(super) fn send(&mut self, ctx: &mut Context, to: NodeId, message: Message, new: &[Entry]) {
        // The outbox may have held it since an earlier epoch, or key.
        if !self.core.votes() || !self.core.counts(message.view()) {
            return;
        }
        let signed = self.sender.sign(&mut ctx.records, self.core, self.log, self.votes, message);
        match signed.message {
            Message::PrePrepare { end, .. } => {
                if self.sender.proposal.0 != end {
                    self.sender.proposal = (end, pack(new));
                }
                if to != self.core.state.id {
                    let entries = self.sender.proposal.1.clone();
                    self.send_proposal(&mut ctx.net, to, signed, end, &entries);
                }
            }
            _ if to != self.core.state.id => forward(&mut ctx.net, self.core, to, &signed),
            _ => {
                if matches!(signed.message, Message::Commit { .. }) {
                    self.core
                        .learners
                        .iter()
                        .for_each(|to| forward(&mut ctx.net, self.core, *to, &signed));
                }
                self.sender.loopback.push_back(signed);
            }
        }
    }

    fn send_proposal(
        &mut self,
        net: &mut Network,
        to: NodeId,
        signed: Signed,
        end: Position,
        entries: &[u8],
    ) {
        // A laggard could not accept a proposal, and needs its bandwidth to catch up.
        if !self.laggards.is_dispensable(net, self.core, self.peers, to) {
            let lane = self.sender.lane(self.core, end, entries.len());
            self.core.send(net, to, lane, &PbftBody::Signed { signed, entries });
        }
    }

    /// Sends the messages of the current view again that are still of use.
    pub(super) fn retransmit(&mut self, options: &ShardOptions, net: &mut Network) {
        let (view, committed) = (self.core.view(), self.core.committed());
        let sent = self.sender.sent.clone();
        for signed in sent.into_iter().filter(|it| it.message.view() == view) {
            let is_needed = match signed.message {
                Message::PrePrepare { prev, end, .. } if end.index > committed => {
                    let entries = self.log.tail.range(prev.index.next(), end.index);
                    let entries = pack(entries.into_iter().flatten());
                    for to in retransmit_to(options, net, self.core, entries.len()) {
                        self.send_proposal(net, to, signed.clone(), end, &entries);
                    }
                    continue;
                }
                Message::Prepare { at, .. } | Message::Commit { at, .. } => at.index > committed,
                Message::ViewChange { .. } => self.core.state.phase == Phase::Changing,
                _ => false,
            };
            if is_needed {
                self.core.multicast(net, &PbftBody::Signed { signed, entries: &[] });
            }
        }
    }
}

/// Sends a signed message that is no proposal.
pub(super) fn forward(net: &mut Network, core: &Core, to: NodeId, signed: &Signed) {
    core.send(net, to, Lane::Control, &PbftBody::Signed { signed: signed.clone(), entries: &[] });
}

/// Backpressure on retransmissions: the members that may get so many bytes again. On a slow link
/// the first copy may still wait, and further ones would fill the queue that all groups share.
pub(super) fn retransmit_to(
    options: &ShardOptions,
    net: &Network,
    core: &Core,
    bytes: usize,
) -> Vec<NodeId> {
    let reserved = options.limits.group_share_of_peer_queue();
    let is_small = Lane::of_bytes(bytes) == Lane::Control;
    core.others().filter(|to| is_small || net.bulk_room_left(*to) > reserved).collect()
}
