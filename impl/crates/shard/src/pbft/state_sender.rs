//! The sender's side of a [state transfer](super::state_transfer).

use super::{
    checkpoints::{Point, Proof},
    core::Core,
    laggards::id,
    state_transfer::{REFUSAL, Snapshot},
};
use crate::{
    context::{Context, Network},
    io::Outputs,
    timers::Millis,
    transfers::{Margin, SILENT_TIMEOUTS, STALLED_TIMEOUTS, Transfers, stream::Stream},
};
use roadstead_applier::Chunk;
use roadstead_spec::{
    Index, NodeId,
    wire::{
        Lane,
        body::{PbftBody, StateTransfer},
    },
};

/// Election timeouts after which a member that has not accepted an offer has turned to another one.
/// It repeats its request every two.
const UNWANTED_TIMEOUTS: u64 = 3;

/// One transfer for each member that asks, so that a faulty one cannot block the others.
#[derive(Debug, Default)]
pub(super) struct StateSender(Vec<Outgoing>);

#[derive(Debug)]
struct Outgoing {
    to: NodeId,
    /// When the receiver last asked for something.
    heard: Millis,
    /// When its turn came, or its snapshot was opened since; `None` while it is queued.
    admitted: Option<Millis>,
    snapshot: Option<(Snapshot, Point)>,
    offered: Option<Proof>,
    /// Once the receiver has accepted the offer.
    stream: Option<Stream>,
    /// The boot in which it has done so.
    boot: Option<u64>,
}

impl Outgoing {
    fn sends(&self, snapshot: Snapshot) -> bool {
        self.snapshot.is_some_and(|(own, _)| own == snapshot)
    }

    fn close(&mut self, out: &mut Outputs, core: &Core) {
        match (self.snapshot.take(), self.stream.take()) {
            (_, Some(mut stream)) => stream.close(out),
            (Some((snapshot, _)), None) => snapshot.close(out, core),
            (None, None) => {}
        }
    }

    /// A receiver that has restarted ignores the chunks, which would delay its next transfer.
    fn is_orphaned(&self, net: &Network) -> bool {
        self.stream.is_some() && net.boots.get(&self.to).copied() != self.boot
    }

    fn is_over(&self, ctx: &Context) -> bool {
        let has_lasted =
            |since, timeouts: u64| ctx.now.since(since) >= timeouts * ctx.election_ms();
        match &self.stream {
            Some(stream) => stream.is_stalled(ctx) || has_lasted(self.heard, SILENT_TIMEOUTS),
            // If too few have signed for a snapshot, another checkpoint may fare better.
            None => {
                // An offer may wait behind the data of other groups.
                let limit = if self.offered.is_some() { STALLED_TIMEOUTS } else { SILENT_TIMEOUTS };
                has_lasted(self.heard, UNWANTED_TIMEOUTS)
                    || self.admitted.is_some_and(|since| has_lasted(since, limit))
            }
        }
    }
}

impl StateSender {
    pub(super) fn is_idle(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn serves(&self, member: NodeId) -> bool {
        self.0.iter().any(|it| it.to == member)
    }

    /// Whether a member waits for a snapshot, which takes a checkpoint.
    pub(super) fn wants_checkpoint(&self) -> bool {
        self.0.iter().any(|it| it.admitted.is_some() && it.snapshot.is_none())
    }

    /// `is_hashing`: the digest of a large state takes long, and no offer can come before it.
    pub(super) fn tick(&mut self, ctx: &mut Context, core: &Core, is_hashing: bool) {
        for it in self.0.iter_mut().filter(|it| is_hashing && it.offered.is_none()) {
            it.admitted = it.admitted.and(Some(ctx.now));
        }
        self.end_if(ctx, core, Outgoing::is_over);
        self.pump(ctx, core);
    }

    fn end_if(&mut self, ctx: &mut Context, core: &Core, is_over: fn(&Outgoing, &Context) -> bool) {
        let over = Vec::from_iter(self.0.iter().filter(|it| is_over(it, ctx)).map(|it| it.to));
        self.end(ctx, core, |it| over.contains(&it.to));
    }

    fn end(&mut self, ctx: &mut Context, core: &Core, is_over: impl Fn(&Outgoing) -> bool) {
        for mut it in self.0.extract_if(.., |it| is_over(it)) {
            it.close(&mut ctx.out, core);
            ctx.transfers.end(id(core, it.to));
        }
    }

    /// Their offers are of an epoch that is over.
    pub(super) fn close_all(&mut self, ctx: &mut Context, core: &Core) {
        self.end(ctx, core, |_| true);
    }

    /// A member asks for the state.
    pub(super) fn on_wanted(&mut self, ctx: &mut Context, core: &Core, to: NodeId, margin: Margin) {
        // It has given up on the chunks so far.
        self.end(ctx, core, |it| it.to == to && it.stream.is_some());
        if !self.serves(to) {
            let (admitted, snapshot, offered, stream, boot) = Default::default();
            self.0.push(Outgoing { to, heard: ctx.now, admitted, snapshot, offered, stream, boot });
        }
        let Some(it) = self.0.iter_mut().find(|it| it.to == to) else { return };
        it.heard = ctx.now;
        if it.admitted.is_none() {
            ctx.transfers.queue_snapshot(ctx.now, id(core, to), margin);
        } else if let Some(proof) = it.offered.take() {
            // The offer was lost, or the receiver had no room.
            self.offer(&mut ctx.net, core, &proof);
        }
    }

    /// A member has committed through `index`. The last acknowledgement may have been lost.
    pub(super) fn on_committed(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        by: NodeId,
        index: Index,
    ) {
        let is_covered = |it: &Outgoing| it.offered.as_ref().is_some_and(|it| it.at.index <= index);
        self.end(ctx, core, |it| it.to == by && is_covered(it));
    }

    /// The state machine has reached a checkpoint: opens a snapshot for each member whose turn it is.
    pub(super) fn on_checkpoint(&mut self, ctx: &mut Context, core: &Core, of: Point) {
        for it in self.0.iter_mut().filter(|it| it.admitted.is_some() && it.offered.is_none()) {
            // An earlier checkpoint gets no more votes, since only each member's newest one counts.
            it.close(&mut ctx.out, core);
            (it.snapshot, it.admitted) =
                (Some((Snapshot::open(ctx, core, it.to), of)), Some(ctx.now));
        }
    }

    /// Offers the snapshots at a checkpoint for which f + 1 members have signed.
    pub(super) fn offer(&mut self, net: &mut Network, core: &Core, proof: &Proof) {
        for it in self.0.iter_mut().filter(|it| it.offered.is_none()) {
            if let Some((Snapshot(number), _)) = it.snapshot.filter(|(_, of)| of.at == proof.at) {
                let Proof { at, view, state, votes } = it.offered.insert(proof.clone()).clone();
                let offer = StateTransfer::Offer { number, at, view, state, votes };
                core.send(net, it.to, Lane::Control, &PbftBody::State(offer));
            }
        }
    }

    /// A member names the chunk that it expects next.
    pub(super) fn on_ask(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        (from, snapshot): (NodeId, Snapshot),
        sequence: u64,
    ) {
        let Some(it) = self.0.iter_mut().find(|it| it.to == from && it.sends(snapshot)) else {
            return;
        };
        it.heard = ctx.now;
        if it.stream.is_none() {
            it.boot = ctx.net.boots.get(&from).copied();
        }
        let stream =
            it.stream.get_or_insert(Stream::new(ctx.now, core.key, from, snapshot.id(core)));
        let next = sequence & !REFUSAL;
        let goes_on = stream.acknowledge(ctx.now, &mut ctx.transfers, next)
            || next == sequence
            || stream.on_refusal(&mut ctx.transfers, next);
        if !goes_on || stream.is_delivered() {
            self.end(ctx, core, |it| it.to == from);
        }
        self.pump(ctx, core);
    }

    /// The connection to `peer` broke.
    pub(super) fn on_disconnect(&mut self, transfers: &mut Transfers, peer: NodeId) {
        let streams = self.0.iter_mut().filter(|it| it.to == peer).flat_map(|it| &mut it.stream);
        for stream in streams {
            stream.rewind(transfers);
            stream.on_disconnect();
        }
    }

    /// The applier has read a chunk.
    pub(super) fn on_chunk(&mut self, ctx: &mut Context, core: &Core, of: Snapshot, chunk: Chunk) {
        if let Some(Outgoing { stream: Some(stream), .. }) =
            self.0.iter_mut().find(|it| it.sends(of))
        {
            stream.push(&mut ctx.out, chunk);
            self.pump(ctx, core);
        }
    }

    /// Notes whose turn has come, and sends what the window allows.
    pub(super) fn pump(&mut self, ctx: &mut Context, core: &Core) {
        self.end_if(ctx, core, |it, ctx| it.is_orphaned(&ctx.net));
        for it in &mut self.0 {
            if ctx.transfers.is_admitted(id(core, it.to)) {
                it.admitted.get_or_insert(ctx.now);
            }
            while ctx.net.links.contains(&it.to)
                && let (Some((Snapshot(number), _)), Some(stream)) = (it.snapshot, &mut it.stream)
                && let Some(chunk) = stream.probe(ctx).or_else(|| stream.next_chunk(ctx))
            {
                let Chunk { sequence, done, ref items, .. } = chunk;
                let piece = StateTransfer::Piece { number, sequence, done, items };
                core.send(&mut ctx.net, it.to, Lane::Bulk, &PbftBody::State(piece));
            }
        }
    }

    /// A snapshot that cannot be read is not offered again: the next request gets a new one.
    pub(super) fn on_snapshot_gone(&mut self, ctx: &mut Context, core: &Core, snapshot: Snapshot) {
        let is_read = |it: &Outgoing| it.stream.as_ref().is_some_and(Stream::is_read);
        self.end(ctx, core, |it| it.sends(snapshot) && !is_read(it));
    }
}
