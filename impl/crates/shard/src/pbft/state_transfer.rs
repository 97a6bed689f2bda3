//! State transfer: a member that needs entries which the others have discarded gets the state of a
//! checkpoint instead.
//!
//! The receiver asks the others round robin. The sender has a checkpoint ordered, keeps a snapshot
//! of its state there, and offers it once f + 1 members have signed its digest. The receiver pulls
//! it chunk by chunk, stages it beside the data in use, and discards it if it has another digest.
//! So a faulty sender costs one transfer.

use super::{
    chain::Chain,
    checkpoints::{Point, Proof},
    core::{Core, timeout_ms},
    signer::Statement,
};
use crate::{context::Context, timers::Millis};
use roadstead_applier::{Chunk, StateEpoch, TransferId, Work};
use roadstead_spec::{
    EntryId, Index, NodeId,
    pbft::{Event, Position, View},
    wire::{
        Lane,
        body::{PbftBody, StateTransfer},
    },
};
use sha2::{Digest, Sha256};

/// Bytes of the chunks in which a state is read. Part of the protocol: all members must cut in the
/// same places.
const CHUNK_BYTES: usize = 128 << 10;
/// Election timeouts of silence after which a transfer is abandoned.
const SILENT_TIMEOUTS: u64 = 10;
/// How often one member is asked for its state before the next one is.
const ATTEMPTS_PER_MEMBER: usize = 8;

/// The number of a snapshot of this member's state machine, which the applier holds open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Snapshot(pub(super) u64);

impl Snapshot {
    pub(super) fn open(ctx: &mut Context, core: &Core, to: NodeId) -> Self {
        let snapshot = Self(ctx.options.boot << 32 | ctx.number() & u64::from(u32::MAX));
        let transfer = snapshot.id(core);
        ctx.out.job(core.key, Work::SnapshotOpen { transfer, to, chunk_bytes: CHUNK_BYTES });
        snapshot
    }

    pub(super) fn read(self, ctx: &mut Context, core: &Core, sequence: u64) {
        ctx.out.job(core.key, Work::SnapshotRead { transfer: self.id(core), sequence });
    }

    pub(super) fn close(self, ctx: &mut Context, core: &Core) {
        ctx.out.job(core.key, Work::SnapshotClose { transfer: self.id(core) });
    }

    fn id(self, core: &Core) -> TransferId {
        TransferId { sender: core.state.id, number: self.0 }
    }
}

/// One transfer for each member that asks, so that a faulty one cannot block the others.
#[derive(Debug, Default)]
pub(super) struct StateSender(Vec<Outgoing>);

#[derive(Debug)]
struct Outgoing {
    to: NodeId,
    /// When the receiver last asked for something.
    heard: Millis,
    snapshot: Option<(Snapshot, Point)>,
    /// When the snapshot was opened.
    opened: Millis,
    offered: Option<Proof>,
}

impl Outgoing {
    fn sends(&self, snapshot: Snapshot) -> bool {
        self.snapshot.is_some_and(|(own, _)| own == snapshot)
    }

    fn close(&mut self, ctx: &mut Context, core: &Core) {
        if let Some((snapshot, _)) = self.snapshot.take() {
            snapshot.close(ctx, core);
        }
    }
}

impl StateSender {
    pub(super) fn is_idle(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a member waits for a snapshot, which takes a checkpoint.
    pub(super) fn wants_checkpoint(&self) -> bool {
        self.0.iter().any(|it| it.snapshot.is_none())
    }

    pub(super) fn tick(&mut self, ctx: &mut Context, core: &Core) {
        let (now, timeout) = (ctx.now, SILENT_TIMEOUTS * timeout_ms(ctx));
        let is_over = |since: Millis| now.since(since) >= timeout;
        for it in &mut self.0 {
            // If too few have signed for a snapshot, another checkpoint may fare better.
            if is_over(it.heard) || it.offered.is_none() && is_over(it.opened) {
                it.close(ctx, core);
            }
        }
        self.0.retain(|it| !is_over(it.heard));
    }

    /// Their offers are of an epoch that is over.
    pub(super) fn close_all(&mut self, ctx: &mut Context, core: &Core) {
        self.0.drain(..).for_each(|mut it| it.close(ctx, core));
    }

    /// A member asks for the state.
    pub(super) fn on_wanted(&mut self, ctx: &mut Context, core: &Core, to: NodeId) {
        let Some(it) = self.0.iter_mut().find(|it| it.to == to) else {
            let (heard, opened) = (ctx.now, ctx.now);
            return self.0.push(Outgoing { to, heard, snapshot: None, opened, offered: None });
        };
        it.heard = ctx.now;
        // The offer was lost, or the receiver had no room.
        if let Some(proof) = it.offered.take() {
            self.offer(ctx, core, &proof);
        }
    }

    /// The state machine has reached a checkpoint: opens a snapshot for each member that waits.
    pub(super) fn on_checkpoint(&mut self, ctx: &mut Context, core: &Core, of: Point) {
        // An earlier checkpoint gets no more votes, since only each member's newest one counts.
        self.0.iter_mut().filter(|it| it.offered.is_none()).for_each(|it| it.close(ctx, core));
        for it in self.0.iter_mut().filter(|it| it.snapshot.is_none()) {
            (it.snapshot, it.opened) = (Some((Snapshot::open(ctx, core, it.to), of)), ctx.now);
        }
    }

    /// Offers the snapshots at a checkpoint for which f + 1 members have signed.
    pub(super) fn offer(&mut self, ctx: &mut Context, core: &Core, proof: &Proof) {
        for it in self.0.iter_mut().filter(|it| it.offered.is_none()) {
            if let Some((Snapshot(number), _)) = it.snapshot.filter(|(_, of)| of.at == proof.at) {
                let Proof { at, view, state, votes } = it.offered.insert(proof.clone()).clone();
                let offer = StateTransfer::Offer { number, at, view, state, votes };
                core.send(ctx, it.to, Lane::Control, &PbftBody::State(offer));
            }
        }
    }

    /// A member asks for a chunk of a snapshot; whether that snapshot is open for it.
    pub(super) fn on_ask(&mut self, now: Millis, from: NodeId, snapshot: Snapshot) -> bool {
        let outgoing = self.0.iter_mut().find(|it| it.to == from && it.sends(snapshot));
        outgoing.map(|it| it.heard = now).is_some()
    }

    pub(super) fn send_chunk(&self, ctx: &mut Context, core: &Core, of: Snapshot, chunk: &Chunk) {
        let Some(it) = self.0.iter().find(|it| it.sends(of)) else { return };
        let Chunk { sequence, done, ref items, .. } = *chunk;
        let piece = StateTransfer::Piece { number: of.0, sequence, done, items };
        core.send(ctx, it.to, Lane::Bulk, &PbftBody::State(piece));
    }

    /// A snapshot that cannot be read is not offered again: the next request gets a new one.
    pub(super) fn on_snapshot_gone(&mut self, ctx: &mut Context, core: &Core, snapshot: Snapshot) {
        if self.0.extract_if(.., |it| it.sends(snapshot)).count() > 0 {
            snapshot.close(ctx, core);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct StateReceiver {
    incoming: Option<Incoming>,
    /// When this member last asked for a state, or asked again for a chunk.
    asked: Millis,
    /// Requests for a state so far, for the round robin.
    attempts: usize,
    /// Whose offer is awaited, so that a faulty member cannot get ahead of the others each time.
    source: Option<NodeId>,
}

#[derive(Debug)]
struct Incoming {
    transfer: TransferId,
    /// Its name for the applier; see [`Context::staging_id`].
    staging: TransferId,
    proof: Proof,
    hash: Sha256,
    bytes: u64,
    /// The sequence number of the next chunk.
    next: u64,
    /// When the offer or the last chunk came.
    heard: Millis,
    /// Where the state lies, once all of it is durable.
    staged: Option<StateEpoch>,
}

impl Incoming {
    /// Hashes the next chunk; whether all so far may be the signed state.
    fn verify(&mut self, chunk: &Chunk) -> bool {
        self.hash.update(&chunk.items);
        self.bytes += chunk.items.len() as u64;
        self.next += 1;
        // Any two chunks in a row have more than fits into one.
        let is_dense = self.bytes >= self.next / 2 * CHUNK_BYTES as u64;
        is_dense
            && self.bytes <= self.proof.state.bytes
            && (!chunk.done || self.hash.clone().finalize()[..] == self.proof.state.hash)
    }

    fn ask_next(&self, ctx: &mut Context, core: &Core) {
        let ask = StateTransfer::Ask { number: self.transfer.number, sequence: self.next };
        core.send(ctx, self.transfer.sender, Lane::Control, &PbftBody::State(ask));
    }
}

impl StateReceiver {
    pub(super) const fn is_idle(&self) -> bool {
        self.incoming.is_none()
    }

    pub(super) fn tick(&mut self, ctx: &mut Context, core: &Core, needs_state: bool) {
        let (now, timeout) = (ctx.now, timeout_ms(ctx));
        let pulling = self.incoming.as_ref().filter(|it| it.staged.is_none());
        match pulling {
            Some(it) if now.since(it.heard) >= SILENT_TIMEOUTS * timeout => self.abort(ctx, core),
            // The request or its chunk was lost.
            Some(it) if now.since(it.heard.max(self.asked)) >= timeout => {
                self.asked = now;
                it.ask_next(ctx, core);
            }
            _ => {}
        }
        if self.incoming.is_none() && needs_state && now.since(self.asked) >= 2 * timeout {
            (self.asked, self.attempts) = (now, self.attempts + 1);
            if let Some(to) = core.nth_connected(ctx, self.attempts / ATTEMPTS_PER_MEMBER) {
                self.source = Some(to);
                core.send(ctx, to, Lane::Control, &PbftBody::State(StateTransfer::Wanted));
            }
        }
    }

    /// Discards the incoming state, if there is one.
    pub(super) fn abort(&mut self, ctx: &mut Context, core: &Core) {
        if let Some(Incoming { staging, .. }) = self.incoming.take() {
            ctx.out.job(core.key, Work::StageAbort { transfer: staging });
        }
    }

    /// Begins to receive an offered state, if it was asked for and f + 1 members have signed it.
    pub(super) fn accept(&mut self, ctx: &mut Context, core: &Core, id: TransferId, proof: Proof) {
        let Proof { at, view, state, ref votes } = proof;
        let statement = Statement::checkpoint(at, view, state);
        if self.source != Some(id.sender)
            || at.index <= core.committed()
            || ctx.space.is_short()
            || core.signer.count(&statement, votes) < core.weak_quorum()
        {
            return;
        }
        let (staging, entry) = (ctx.staging_id(id.sender), EntryId { term: view, index: at.index });
        ctx.out.job(core.key, Work::StageBegin { transfer: staging, at: entry });
        // If this transfer fails, the next member is asked.
        self.attempts = (self.attempts + 1).next_multiple_of(ATTEMPTS_PER_MEMBER);
        self.source = None;
        let (hash, heard, staged, bytes, next) = (Sha256::new(), ctx.now, None, 0, 0);
        self.incoming =
            Some(Incoming { transfer: id, staging, proof, hash, bytes, next, heard, staged });
        tracing::info!(
            group = %core.group,
            from = %id.sender,
            at = %at.index,
            "receiving the state of a checkpoint"
        );
    }

    /// The applier is ready for the chunk with this sequence number.
    pub(super) fn pull(&self, ctx: &mut Context, core: &Core, staging: TransferId, next: u64) {
        let incoming = self.incoming.iter().filter(|it| it.staging == staging && it.next == next);
        incoming.for_each(|it| it.ask_next(ctx, core));
    }

    pub(super) fn stage(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        id: TransferId,
        chunk: impl FnOnce(TransferId) -> Chunk,
    ) {
        let Some(it) = self.incoming.as_mut().filter(|it| it.transfer == id) else { return };
        let chunk = chunk(it.staging);
        if it.next != chunk.sequence || it.staged.is_some() {
            return;
        }
        it.heard = ctx.now;
        if it.verify(&chunk) {
            return ctx.out.job(core.key, Work::StageChunk { transfer: it.staging, chunk });
        }
        self.abort(ctx, core);
        tracing::warn!(
            group = %core.group,
            member = %id.sender,
            "the state that the member sent is not the one that a quorum signed: it lies, or its \
             disk does; another one is asked"
        );
    }

    /// The applier has discarded a transfer.
    pub(super) fn on_refused(&mut self, staging: TransferId) {
        self.incoming.take_if(|it| it.staging == staging);
    }

    /// Every chunk is durable: the event by which the state replaces the log. A log that has got
    /// that far meanwhile stays: this member may have signed for what follows.
    pub(super) fn on_staged(
        &mut self,
        chain: &Chain,
        staging: TransferId,
        epoch: StateEpoch,
    ) -> Option<Event> {
        let it = self.incoming.as_mut().filter(|it| it.staging == staging)?;
        it.staged = Some(epoch);
        let Proof { at, view: made, .. } = it.proof;
        Some(if chain.holds(at) {
            Event::Learned { end: at, made, fork: at.index }
        } else {
            Event::Restored { at, made }
        })
    }

    /// The view of the last entry that the incoming state covers.
    pub(super) fn view(&self) -> View {
        self.incoming.as_ref().map_or(View::default(), |it| it.proof.view)
    }

    /// Ends the transfer of the state that is about to be installed.
    pub(super) fn take_staged(&mut self, index: Index) -> Option<(Position, StateEpoch)> {
        let it = self.incoming.take_if(|it| it.proof.at.index == index)?;
        Some((it.proof.at, it.staged?))
    }
}
