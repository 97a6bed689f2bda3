//! The state of a checkpoint on its way to a member that lacks more than the logs have.
//!
//! Whoever lacks one asks the others in turn. The one that is asked has a checkpoint ordered, keeps
//! a view of its state there, and offers it when so many have signed its digest that one of them
//! does not lie. The receiver asks for one piece after the other, stages them beside the data in
//! use, and throws them away if they do not have that digest: a member that lies costs one
//! transfer.

use super::{
    Replica,
    checkpoints::{Ordered, PIECE_BYTES, Stable},
    seal::Statement,
    step::NOTHING,
};
use crate::{context::Context, timers::Millis};
use bytes::Bytes;
use roadstead_applier::{Chunk, StateEpoch, TransferId, Work};
use roadstead_spec::{
    EntryId, Index, NodeId,
    pbft::{Event, Position, View},
    wire::{
        Lane,
        body::{PbftBody, StateDigest, StateTransfer},
    },
};
use sha2::{Digest, Sha256};

/// A state that another member waits for, or gets.
#[derive(Debug)]
struct Sending {
    to: NodeId,
    /// When it last asked for something.
    heard: Millis,
    /// The view of it, once there is one, when that was taken, and with whose votes it was offered.
    view: Option<(u64, Ordered)>,
    taken: Millis,
    offered: Option<Stable>,
}

impl Sending {
    fn has_view(&self, number: u64) -> bool {
        self.view.is_some_and(|(of, _)| of == number)
    }
}

/// A state that this member gets.
#[derive(Debug)]
struct Receiving {
    transfer: TransferId,
    at: Position,
    view: View,
    state: StateDigest,
    hash: Sha256,
    bytes: u64,
    next: u64,
    /// When something came last.
    moved: Millis,
    staged: Option<StateEpoch>,
}

impl Receiving {
    /// Takes the next piece; whether all so far may be the signed state.
    fn take(&mut self, chunk: &Chunk) -> bool {
        self.hash.update(&chunk.items);
        self.bytes += chunk.items.len() as u64;
        self.next += 1;
        // Any two pieces in a row have more than fits into one.
        let is_dense = self.bytes >= self.next / 2 * PIECE_BYTES as u64;
        is_dense
            && self.bytes <= self.state.bytes
            && (!chunk.done || self.hash.clone().finalize()[..] == self.state.hash)
    }
}

/// States on their way.
#[derive(Debug, Default)]
pub(super) struct States {
    /// One for each member that asks: a liar must not take the only place.
    sending: Vec<Sending>,
    receiving: Option<Receiving>,
    /// When this member last asked for a state, or again for a piece; and how often for a state.
    asked: Millis,
    turn: usize,
    /// Whose offer is awaited: a liar must not get ahead of the others again and again.
    asked_of: Option<NodeId>,
}

/// Election timeouts without a word after which a transfer is over.
const PATIENCE: u64 = 10;
/// How often one member is asked for its state before the next is.
const QUESTIONS: usize = 8;

impl Replica {
    /// Whether another member waits for this one's state.
    pub(super) fn is_state_wanted(&self) -> bool {
        self.states.sending.iter().any(|sending| sending.view.is_none())
    }

    /// Looks after transfers. `lacks`: no log of the others has what this member needs next.
    pub(super) fn tick_states(&mut self, ctx: &mut Context, lacks: bool) {
        let timeout = ctx.options.timers.election_timeout.as_millis() as u64;
        let now = ctx.now;
        let is_over = |since: Millis| now.since(since) >= PATIENCE * timeout;
        // If too few have signed a view, another checkpoint may fare better.
        self.close_sent(ctx, |it| is_over(it.heard) || it.offered.is_none() && is_over(it.taken));
        self.states.sending.retain(|it| !is_over(it.heard));
        let given_up = self.states.receiving.take_if(|it| it.staged.is_none() && is_over(it.moved));
        if let Some(Receiving { transfer, .. }) = given_up {
            ctx.out.job(self.key, Work::StageAbort { transfer });
        }
        match &self.states.receiving {
            // The question or its answer was lost.
            Some(it)
                if it.staged.is_none() && now.since(it.moved.max(self.states.asked)) >= timeout =>
            {
                self.states.asked = now;
                self.ask_piece(ctx);
            }
            None if lacks && ctx.now.since(self.states.asked) >= 2 * timeout => {
                let mut others = self.others();
                others.retain(|other| ctx.links.contains(other));
                self.states.asked = ctx.now;
                self.states.turn += 1;
                if let Some(to) = others.get(self.states.turn / QUESTIONS % others.len().max(1)) {
                    self.states.asked_of = Some(*to);
                    self.send(ctx, *to, Lane::Control, &PbftBody::State(StateTransfer::Wanted));
                }
            }
            _ => {}
        }
    }

    /// Another member speaks of a state.
    pub(super) fn state_frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        said: StateTransfer<'_>,
        body: &Bytes,
    ) {
        match said {
            StateTransfer::Wanted => {
                match self.states.sending.iter_mut().find(|sending| sending.to == from) {
                    Some(sending) => {
                        sending.heard = ctx.now;
                        // The offer was lost, or there was no room for it.
                        if let Some(signed) = sending.offered.take() {
                            self.offer_state(ctx, &signed);
                        }
                    }
                    None => {
                        let (to, heard, taken) = (from, ctx.now, ctx.now);
                        self.states.sending.push(Sending {
                            to,
                            heard,
                            view: None,
                            taken,
                            offered: None,
                        });
                    }
                }
            }
            StateTransfer::Ask { number, sequence } => {
                let sending = self
                    .states
                    .sending
                    .iter_mut()
                    .find(|sending| sending.to == from && sending.has_view(number));
                if let Some(sending) = sending {
                    sending.heard = ctx.now;
                    self.read_view(ctx, number, sequence);
                }
            }
            StateTransfer::Offer { number, at, view, state, votes } => {
                let stable = Stable { at, view, state, votes };
                self.offered(ctx, TransferId { sender: from, number }, stable);
            }
            StateTransfer::Piece { number, sequence, done, items } => {
                let transfer = TransferId { sender: from, number };
                let chunk = Chunk::new(transfer, sequence, body.slice_ref(items), done);
                self.piece(ctx, transfer, chunk);
            }
        }
    }

    /// A checkpoint is reached: somebody may wait for the state there.
    pub(super) fn take_to_send(&mut self, ctx: &mut Context, of: Ordered) {
        // Votes for an earlier one will not come any more: each member's newest counts.
        self.close_sent(ctx, |sending| sending.offered.is_none());
        let mut all = std::mem::take(&mut self.states.sending);
        for sending in all.iter_mut().filter(|sending| sending.view.is_none()) {
            (sending.view, sending.taken) = (Some((self.open_view(ctx, sending.to), of)), ctx.now);
        }
        self.states.sending = all;
    }

    fn close_sent(&mut self, ctx: &mut Context, is_over: impl Fn(&Sending) -> bool) {
        let over = self.states.sending.iter_mut().filter(|sending| is_over(sending));
        let views: Vec<_> = over.filter_map(|sending| sending.view.take()).collect();
        views.into_iter().for_each(|(number, _)| self.close_view(ctx, number));
    }

    /// A view that cannot be read is not offered again: the next question brings a new one.
    pub(super) fn stop_sending(&mut self, ctx: &mut Context, number: u64) {
        if self.states.sending.extract_if(.., |sending| sending.has_view(number)).count() > 0 {
            self.close_view(ctx, number);
        }
    }

    /// Somebody that does not lie has signed this state: it may be offered.
    pub(super) fn offer_state(&mut self, ctx: &mut Context, signed: &Stable) {
        let mut all = std::mem::take(&mut self.states.sending);
        for sending in all.iter_mut().filter(|sending| sending.offered.is_none()) {
            let Some((number, _)) = sending.view.filter(|(_, of)| of.at == signed.at) else {
                continue;
            };
            let Stable { at, view, state, votes } = sending.offered.insert(signed.clone()).clone();
            let offer = StateTransfer::Offer { number, at, view, state, votes };
            self.send(ctx, sending.to, Lane::Control, &PbftBody::State(offer));
        }
        self.states.sending = all;
    }

    pub(super) fn read_to_be_sent(&self, ctx: &mut Context, number: u64, chunk: &Chunk) {
        let is_of_view = |sending: &&Sending| sending.has_view(number);
        let Some(sending) = self.states.sending.iter().find(is_of_view) else { return };
        let Chunk { sequence, done, items, .. } = chunk;
        let piece = StateTransfer::Piece { number, sequence: *sequence, done: *done, items };
        self.send(ctx, sending.to, Lane::Bulk, &PbftBody::State(piece));
    }

    fn offered(&mut self, ctx: &mut Context, transfer: TransferId, stable: Stable) {
        let Stable { at, view, state, votes } = stable;
        let is_new = at.index > self.state.log.committed().index;
        if self.states.asked_of != Some(transfer.sender) || !is_new || ctx.space.is_short() {
            return;
        }
        if self.seal.count(&Statement::checkpoint(at, view, state), &votes) < self.quorums().1 {
            return;
        }
        let entry = EntryId { term: view, index: at.index };
        ctx.out.job(self.key, Work::StageBegin { transfer, at: entry });
        // Should this come to nothing, the next member is asked.
        self.states.turn = (self.states.turn + 1).next_multiple_of(QUESTIONS);
        self.states.asked_of = None;
        let (hash, next, moved, staged) = (Sha256::new(), 0, ctx.now, None);
        self.states.receiving =
            Some(Receiving { transfer, at, view, state, hash, bytes: 0, next, moved, staged });
        tracing::info!(
            group = %self.group,
            from = %transfer.sender,
            at = %at.index,
            "receiving the state of a checkpoint"
        );
    }

    /// The applier is ready for the next piece.
    pub(super) fn stage_wants(&mut self, ctx: &mut Context, transfer: TransferId, sequence: u64) {
        if let Some(receiving) = &mut self.states.receiving
            && receiving.transfer == transfer
            && receiving.next == sequence
        {
            self.ask_piece(ctx);
        }
    }

    fn ask_piece(&self, ctx: &mut Context) {
        let Some(Receiving { transfer, next, .. }) = &self.states.receiving else { return };
        let ask = StateTransfer::Ask { number: transfer.number, sequence: *next };
        self.send(ctx, transfer.sender, Lane::Control, &PbftBody::State(ask));
    }

    fn piece(&mut self, ctx: &mut Context, transfer: TransferId, chunk: Chunk) {
        let Some(receiving) = self.states.receiving.as_mut().filter(|it| {
            it.transfer == transfer && it.next == chunk.sequence && it.staged.is_none()
        }) else {
            return;
        };
        receiving.moved = ctx.now;
        if !receiving.take(&chunk) {
            self.states.receiving = None;
            ctx.out.job(self.key, Work::StageAbort { transfer });
            tracing::warn!(
                group = %self.group,
                member = %transfer.sender,
                "the state that the member sent is not the one that a quorum signed: it lies, or \
                 its disk does; another one is asked"
            );
            return;
        }
        ctx.out.job(self.key, Work::StageChunk { transfer, chunk });
    }

    /// The applier threw a reception away.
    pub(super) fn stage_over(&mut self, transfer: TransferId) {
        self.states.receiving.take_if(|receiving| receiving.transfer == transfer);
    }

    /// Every piece is durable: the state takes the place of the log.
    pub(super) fn staged(&mut self, ctx: &mut Context, transfer: TransferId, epoch: StateEpoch) {
        let Some(receiving) = self.states.receiving.as_mut().filter(|it| it.transfer == transfer)
        else {
            return;
        };
        receiving.staged = Some(epoch);
        let (at, made) = (receiving.at, receiving.view);
        self.step(ctx, Event::Restored { at, made }, &NOTHING);
        if self.states.receiving.is_some() {
            // It was not needed any more.
            self.states.receiving = None;
            ctx.out.job(self.key, Work::StageAbort { transfer });
        }
    }

    /// The view that made the last entry of the log that the state replaces.
    pub(super) fn restored_view(&self) -> View {
        self.states.receiving.as_ref().map_or(View::default(), |receiving| receiving.view)
    }

    /// The state that is about to be installed: the log that led to it, and where it lies.
    pub(super) fn take_staged(&mut self, index: Index) -> Option<(Position, StateEpoch)> {
        let receiving = self.states.receiving.take_if(|it| it.at.index == index)?;
        Some((receiving.at, receiving.staged?))
    }
}
