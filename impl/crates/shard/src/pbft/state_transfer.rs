//! State transfer: a member that needs entries which the others have discarded gets the state of a
//! checkpoint instead.
//!
//! The receiver asks the others round robin. The sender has a checkpoint ordered, keeps a snapshot
//! of its state there, and offers it once f + 1 members have signed its digest. The receiver stages
//! it beside the data in use, and discards it if it has another digest. So a faulty sender costs one
//! transfer. This is the receiver's side; [`super::state_sender`] is the other.

use super::{chain::Chain, checkpoints::Proof, core::Core};
use crate::{
    context::{Context, Network},
    io::Outputs,
    signing::signer::Statement,
    timers::Millis,
    transfers::{is_overdue, stream::PROBE},
};
use roadstead_applier::{Chunk, StateEpoch, TransferId, Work};
use roadstead_env::batch_size;
use roadstead_spec::{
    EntryId, Index, NodeId,
    pbft::{Event, Paper, Position, View, catch_up::Rules},
    wire::{
        Lane,
        body::{Fetch, PbftBody, StateTransfer},
    },
};
use sha2::{Digest, Sha256};

/// Bytes of the chunks in which a state is read. Part of the protocol: all members must cut in the
/// same places.
const CHUNK_BYTES: usize = 128 << 10;
/// The wait for a chunk doubles with each abandoned transfer, at most this often.
const DOUBLINGS_MAX: u32 = 3;
/// Set in the sequence number of the `Ask` that refuses a probe. Others are only acknowledgements.
pub(super) const REFUSAL: u64 = 1 << 63;
/// How often one member is asked for its state before the next one is.
const ATTEMPTS_PER_MEMBER: usize = 8;

/// The number of a snapshot of this member's state machine, which the applier holds open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Snapshot(pub(super) u64);

impl Snapshot {
    pub(super) fn open(ctx: &mut Context, core: &Core, to: NodeId) -> Self {
        let snapshot = Self(ctx.numbers.transfer(ctx.options.boot));
        let transfer = snapshot.id(core);
        ctx.out.job(
            core.key,
            Work::SnapshotOpen { transfer, to, chunk_bytes: batch_size(2048, CHUNK_BYTES) },
        );
        snapshot
    }

    pub(super) fn read(self, out: &mut Outputs, core: &Core, sequence: u64) {
        out.job(core.key, Work::SnapshotRead { transfer: self.id(core), sequence });
    }

    pub(super) fn close(self, out: &mut Outputs, core: &Core) {
        out.job(core.key, Work::SnapshotClose { transfer: self.id(core) });
    }

    pub(super) fn id(self, core: &Core) -> TransferId {
        TransferId { sender: core.state.id, number: self.0 }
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
    /// Transfers in a row that were abandoned for silence.
    timeouts: u32,
    /// When the others last heard which checkpoint is being received.
    announced: Millis,
}

#[derive(Debug)]
struct Incoming {
    transfer: TransferId,
    /// Its name for the applier; see [`crate::context::Numbers::staging_id`].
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
        let is_dense = self.bytes >= self.next / 2 * batch_size(2048, CHUNK_BYTES) as u64;
        is_dense
            && self.bytes <= self.proof.state.bytes
            && (!chunk.done || self.hash.clone().finalize()[..] == self.proof.state.hash)
    }

    /// An empty fetch tells all members after which entry their logs will be needed.
    fn announce(&self, net: &mut Network, core: &Core) {
        let at = self.proof.at;
        let fetch = Fetch { after: at.index, wanted: Some(at), signature_only: true };
        core.multicast(net, &PbftBody::Fetch(fetch));
    }

    fn ask(&self, net: &mut Network, core: &Core, sequence: u64) {
        let ask = StateTransfer::Ask { number: self.transfer.number, sequence };
        core.send(net, self.transfer.sender, Lane::Control, &PbftBody::State(ask));
    }
}

impl StateReceiver {
    pub(super) const fn is_idle(&self) -> bool {
        self.incoming.is_none()
    }

    pub(super) fn tick(&mut self, ctx: &mut Context, core: &Core, needs_state: bool) {
        let (now, timeout) = (ctx.now, ctx.election_ms());
        let pulling = self.incoming.as_ref().filter(|it| it.staged.is_none());
        if let Some(it) = pulling.filter(|_| now.since(self.announced) >= timeout) {
            self.announced = now;
            it.announce(&mut ctx.net, core);
        }
        match pulling {
            Some(it) if is_overdue(ctx, it.heard, 0, self.timeouts) => {
                self.timeouts = (self.timeouts + 1).min(DOUBLINGS_MAX);
                self.abort(&mut ctx.out, core);
            }
            // The last request may have been lost.
            Some(it) if now.since(it.heard.max(self.asked)) >= timeout => {
                self.asked = now;
                it.ask(&mut ctx.net, core, it.next);
            }
            _ => {}
        }
        if self.incoming.is_none() && needs_state && now.since(self.asked) >= 2 * timeout {
            (self.asked, self.attempts) = (now, self.attempts + 1);
            // Groups begin with different members, to spread the load.
            let nth = self.attempts / ATTEMPTS_PER_MEMBER + core.group.get() as usize;
            if let Some(to) = core.nth_connected(&ctx.net, nth) {
                self.source = Some(to);
                core.send(&mut ctx.net, to, Lane::Control, &PbftBody::State(StateTransfer::Wanted));
            }
        }
    }

    /// Discards the incoming state, if there is one.
    pub(super) fn abort(&mut self, out: &mut Outputs, core: &Core) {
        if let Some(Incoming { staging, .. }) = self.incoming.take() {
            out.job(core.key, Work::StageAbort { transfer: staging });
        }
    }

    /// Begins to receive an offered state, if it was asked for and f + 1 members have signed it.
    pub(super) fn accept(&mut self, ctx: &mut Context, core: &Core, id: TransferId, proof: Proof) {
        let Proof { at, view, state, ref votes } = proof;
        let statement = Statement::checkpoint(at, view, state);
        if self.source != Some(id.sender)
            || at.index <= core.committed()
            || ctx.space.is_short()
            || !Paper::accepts_state(
                core.params.members().len(),
                core.signer.count(&statement, votes),
            )
        {
            return;
        }
        let (staging, entry) =
            (ctx.numbers.staging_id(id.sender), EntryId { term: view, index: at.index });
        ctx.out.job(core.key, Work::StageBegin { transfer: staging, at: entry });
        // If this transfer fails, the next member is asked.
        self.attempts = (self.attempts + 1).next_multiple_of(ATTEMPTS_PER_MEMBER);
        self.source = None;
        let (hash, heard, staged, bytes, next) = (Sha256::new(), ctx.now, None, 0, 0);
        self.incoming =
            Some(Incoming { transfer: id, staging, proof, hash, bytes, next, heard, staged });
        roadstead_base::group_info!(
            group = %core.group,
            from = %id.sender,
            at = %at.index,
            "receiving a snapshot of a PBFT checkpoint"
        );
    }

    /// The applier is ready for the chunk with this sequence number.
    pub(super) fn pull(&self, net: &mut Network, core: &Core, staging: TransferId, next: u64) {
        let incoming = self.incoming.iter().filter(|it| it.staging == staging);
        incoming.for_each(|it| it.ask(net, core, next));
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
        if chunk.sequence == PROBE {
            return it.ask(&mut ctx.net, core, it.next | REFUSAL);
        } else if it.next != chunk.sequence || it.staged.is_some() {
            return;
        }
        it.heard = ctx.now;
        if it.verify(&chunk) {
            if chunk.done {
                self.timeouts = 0;
                it.ask(&mut ctx.net, core, it.next);
            }
            return ctx.out.job(core.key, Work::StageChunk { transfer: it.staging, chunk });
        }
        self.abort(&mut ctx.out, core);
        roadstead_base::group_warn!(
            group = %core.group,
            member = %id.sender,
            "the snapshot from the member does not match the checkpoint that a quorum signed: the \
             member is malicious or its data is corrupt; trying another member"
        );
    }

    /// The applier has discarded a transfer.
    pub(super) fn on_refused(&mut self, staging: TransferId) {
        self.incoming.take_if(|it| it.staging == staging);
    }

    /// Every chunk is durable. Returns the event that reports the state to the core.
    pub(super) fn on_staged(
        &mut self,
        chain: &Chain,
        staging: TransferId,
        epoch: StateEpoch,
    ) -> Option<Event> {
        let it = self.incoming.as_mut().filter(|it| it.staging == staging)?;
        it.staged = Some(epoch);
        let Proof { at, view: made, .. } = it.proof;
        Some(Paper::transferred(at, made, chain.holds(at)))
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
