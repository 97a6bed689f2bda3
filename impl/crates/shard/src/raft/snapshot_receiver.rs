//! Receives a leader's snapshot. The applier stages the chunks, and each response names the chunk
//! that it expects next.

use super::{core::Core, legacy};
use crate::{
    context::{Context, Network},
    io::Outputs,
    timers::Millis,
    transfers::STALLED_TIMEOUTS,
};
use bytes::Bytes;
use roadstead_applier::{Chunk, StateEpoch, TransferId, Work};
use roadstead_spec::{
    EntryId, NodeId, Term,
    raft::{Configs, Event},
    wire::{
        Lane,
        body::{SnapshotAnswer, SnapshotChunk, SnapshotResult},
    },
};

/// Election timeouts after which the chunks of a snapshot that nobody will complete are deleted.
const OBSOLETE_TIMEOUTS: u64 = 10;

/// A snapshot that we receive.
#[derive(Debug)]
struct Incoming {
    term: Term,
    transfer: TransferId,
    /// Its name for the applier; see [`crate::context::Numbers::staging_id`].
    staging: TransferId,
    at: EntryId,
    configs: Configs,
    /// All chunks are durable under this epoch.
    staged: Option<StateEpoch>,
    progress_at: Millis,
}

/// The snapshot that a follower receives, if any.
#[derive(Debug, Default)]
pub(crate) struct SnapshotReceiver(Option<Incoming>);

impl SnapshotReceiver {
    pub(crate) fn is_active(&self) -> bool {
        self.0.is_some()
    }

    fn find(&mut self, staging: TransferId) -> Option<&mut Incoming> {
        self.0.as_mut().filter(|incoming| incoming.staging == staging)
    }

    /// A chunk has arrived, whose items lie in `body`.
    pub(crate) fn on_chunk(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        from: NodeId,
        (chunk, body): (&SnapshotChunk<'_>, &Bytes),
        configs: Configs,
    ) -> Option<Event> {
        let (term, at) = (chunk.term, chunk.at);
        let transfer = TransferId { sender: from, number: chunk.transfer };
        if term < core.state.hard.term || at.index <= core.state.commit {
            // The core answers this event with the end of its log, which ends the sender's flow.
            self.answer(&mut ctx.net, core, transfer, 0, SnapshotResult::NotNeeded);
            return Some(Event::SnapshotReceived { from, term, at, configs });
        }
        let staged = self.0.as_ref().and_then(|incoming| incoming.staged);
        if ctx.space.is_short() && staged.is_none() {
            // A whole state may be large. Dropping the chunks so far frees space.
            self.abort(&mut ctx.out, core);
            self.answer(&mut ctx.net, core, transfer, 0, SnapshotResult::Busy);
            return None;
        }
        let staging = match &self.0 {
            Some(same) if same.transfer == transfer => same.staging,
            // A snapshot that is being installed is not disturbed, nor any by an older one.
            Some(_) if staged.is_some() => return None,
            Some(it) if (term, transfer.number) < (it.term, it.transfer.number) => return None,
            _ => {
                // The applier may have all of another one by now, and would refuse this one.
                self.abort(&mut ctx.out, core);
                let staging = ctx.numbers.staging_id(from);
                ctx.out.job(core.key, Work::StageBegin { transfer: staging, at });
                staging
            }
        };
        let progress_at = ctx.now;
        self.0 = Some(Incoming { term, transfer, staging, at, configs, staged, progress_at });
        let chunk = Chunk::new(staging, chunk.sequence, body.slice_ref(chunk.items), chunk.done);
        ctx.out.job(core.key, Work::StageChunk { transfer: staging, chunk });
        None
    }

    /// The applier wants chunk `next`.
    pub(super) fn wants(&mut self, net: &mut Network, core: &Core, staging: TransferId, next: u64) {
        if let Some(&mut Incoming { transfer, .. }) = self.find(staging) {
            self.answer(net, core, transfer, next, SnapshotResult::Continue);
        }
    }

    /// Every chunk is durable: the core decides whether the snapshot is installed.
    pub(super) fn staged(
        &mut self,
        net: &mut Network,
        core: &Core,
        staging: TransferId,
        at: EntryId,
        epoch: StateEpoch,
    ) -> Option<Event> {
        let incoming = self.find(staging)?;
        incoming.staged = Some(epoch);
        let (transfer, term, configs) =
            (incoming.transfer, incoming.term, incoming.configs.clone());
        self.answer(net, core, transfer, 0, SnapshotResult::Complete);
        Some(Event::SnapshotReceived { from: transfer.sender, term, at, configs })
    }

    /// Ends the reception of the staged snapshot `at`, and returns the epoch that holds it.
    pub(super) fn install(&mut self, at: EntryId) -> Option<StateEpoch> {
        self.0.take_if(|incoming| incoming.at == at && incoming.staged.is_some())?.staged
    }

    /// The applier refuses to stage the snapshot.
    pub(super) fn refused(&mut self, net: &mut Network, core: &Core, staging: TransferId) {
        if let Some(Incoming { transfer, .. }) = self.0.take_if(|it| it.staging == staging) {
            self.answer(net, core, transfer, 0, SnapshotResult::Failed);
        }
    }

    /// Deletes what is staged under this name.
    pub(super) fn discard(&mut self, out: &mut Outputs, core: &Core, staging: TransferId) {
        if self.find(staging).is_some() {
            self.abort(out, core);
        }
    }

    /// Abandons a reception that makes no progress, or whose leader was replaced.
    pub(super) fn expire(&mut self, ctx: &mut Context, core: &Core) {
        let Some(it) = self.0.as_ref().filter(|it| it.staged.is_none()) else { return };
        let is_obsolete = it.term < core.state.hard.term || it.at.index <= core.state.commit;
        let timeouts = if is_obsolete { OBSOLETE_TIMEOUTS } else { STALLED_TIMEOUTS };
        if ctx.now.since(it.progress_at) > timeouts * ctx.election_ms() {
            self.abort(&mut ctx.out, core);
        }
    }

    fn abort(&mut self, out: &mut Outputs, core: &Core) {
        if let Some(Incoming { staging, .. }) = self.0.take() {
            out.job(core.key, Work::StageAbort { transfer: staging });
        }
    }

    fn answer(
        &self,
        net: &mut Network,
        core: &Core,
        transfer: TransferId,
        next: u64,
        result: SnapshotResult,
    ) {
        let (to, term) = (transfer.sender, core.state.hard.term);
        let answer = SnapshotAnswer { term, transfer: transfer.number, next, result };
        if !legacy::answer_chunk(net, core, self.is_active(), to, &answer) {
            net.send(to, Lane::Control, |out| answer.encode(&core.route(to), out));
        }
    }
}
