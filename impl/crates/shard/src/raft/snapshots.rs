//! Snapshot transfer to a follower that needs entries which the leader's log no longer has.
//!
//! The sender keeps a window of unacknowledged chunks in flight, on the bulk lane. Each answer
//! names the chunk that the receiver wants next, which repairs a broken connection, a lost chunk
//! and a duplicate alike. The applier reads the chunks on one side and stages them on the other.

use super::{
    copies::{Allowance, Copies, KEY_COST},
    core::Core,
    membership::Membership,
};
use crate::{
    context::{Context, encoded},
    legacy,
    timers::Millis,
};
use bytes::Bytes;
use roadstead_applier::{Chunk, Gone, RESUME_CHUNKS_MAX, StateEpoch, TransferId, Work};
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    raft::{Configs, Event},
    wire::{
        Lane,
        body::{SnapshotAnswer, SnapshotChunk, SnapshotResult},
    },
};

/// Election timeouts without progress after which a transfer is given up; the core starts it again
/// when the peer answers.
const GIVE_UP_AFTER_ELECTION_TIMEOUTS: u64 = 10;

/// A snapshot that we send.
#[derive(Debug)]
struct Outgoing {
    to: NodeId,
    transfer: TransferId,
    /// What the view covers; known when it is open.
    at: Option<EntryId>,
    /// The configuration there.
    configs: Configs,
    /// Chunks asked of the applier or sent, from here on unacknowledged.
    acknowledged: u64,
    /// The next chunk to ask the applier for.
    next: u64,
    /// The last chunk, once known.
    last: Option<u64>,
    /// What the next chunk is expected to cost a paced copy: as much as the one before.
    chunk_cost: usize,
    progress_at: Millis,
    /// When unacknowledged chunks were last sent again.
    repeated_at: Millis,
}

/// A snapshot that we receive.
#[derive(Debug)]
struct Incoming {
    term: Term,
    transfer: TransferId,
    /// Its name for the applier; see [`Context::staging_id`].
    staging: TransferId,
    at: EntryId,
    configs: Configs,
    /// All chunks are durable under this epoch.
    staged: Option<StateEpoch>,
    progress_at: Millis,
}

/// The snapshots that a leader sends, at most one per peer.
#[derive(Debug, Default)]
pub(super) struct SnapshotSender(Vec<Outgoing>);

impl SnapshotSender {
    pub(super) fn is_active(&self) -> bool {
        !self.0.is_empty()
    }

    fn find(&mut self, transfer: TransferId) -> Option<&mut Outgoing> {
        self.0.iter_mut().find(|outgoing| outgoing.transfer == transfer)
    }

    /// Starts to send `to` a snapshot through `at` or later, unless one is on its way.
    pub(super) fn begin(&mut self, ctx: &mut Context, core: &Core, to: NodeId, at: EntryId) {
        let running = self.0.iter().find(|outgoing| outgoing.to == to);
        if running.is_some_and(|outgoing| outgoing.at.is_none_or(|covered| covered >= at)) {
            return;
        }
        self.end(ctx, core, to);
        // Unique across restarts of this node: the receiver may still hold an earlier transfer.
        let number = ctx.options.boot << 32 | ctx.number() & u64::from(u32::MAX);
        let transfer = TransferId { sender: ctx.options.node, number };
        let (progress_at, repeated_at) = (ctx.now, ctx.now);
        self.0.push(Outgoing {
            to,
            transfer,
            progress_at,
            repeated_at,
            at: None,
            configs: Configs::NONE,
            acknowledged: 0,
            next: 0,
            last: None,
            chunk_cost: ctx.options.limits.snapshot_chunk_bytes,
        });
        tracing::info!(group = %core.group, %to, "sending a snapshot");
        let chunk_bytes = ctx.options.limits.snapshot_chunk_bytes;
        ctx.out.job(core.key, Work::SnapshotOpen { transfer, to, chunk_bytes });
    }

    /// The applier has opened a view of the state through `at`.
    pub(super) fn opened(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        transfer: TransferId,
        at: EntryId,
    ) -> Option<Event> {
        let outgoing = self.find(transfer)?;
        // The log may have been compacted behind the view, and its configuration with it.
        if at.index < core.state.log.base().index && !core.has_founders() {
            let to = outgoing.to;
            return Some(self.fail(ctx, core, to));
        }
        outgoing.configs = core.state.log.configs().of_snapshot(at.index);
        outgoing.at = Some(at);
        None
    }

    /// The applier has read a chunk.
    pub(super) fn send_chunk(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        membership: &Membership,
        transfer: TransferId,
        chunk: &Chunk,
    ) {
        let Some(Outgoing { to, at: Some(at), configs, last, chunk_cost, .. }) =
            self.find(transfer)
        else {
            return;
        };
        let (term, to, at) = (core.state.hard.term, *to, *at);
        *chunk_cost = chunk.items.len() + KEY_COST * chunk.decode().count();
        if chunk.done {
            *last = Some(chunk.sequence);
        }
        if !membership.talks_to(ctx, core, to) || !ctx.reaches(core.group, to) {
            return; // repeated when the receiver names what it wants
        }
        let body = SnapshotChunk {
            term,
            transfer: transfer.number,
            at,
            sequence: chunk.sequence,
            done: chunk.done,
            crc: SnapshotChunk::crc_of(&chunk.items),
            items: &chunk.items,
        };
        if ctx.legacy.carries(core.group, to) {
            legacy::send_chunk(ctx, core, to, &body);
        } else {
            encoded(body.encode_with(configs, &core.route(to), ctx.out.peer(to, Lane::Bulk)));
        }
    }

    /// The applier cannot read a chunk: the view is closed or too old, or has no such chunk.
    pub(super) fn gone(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        transfer: TransferId,
        why: &Gone,
    ) -> Option<Event> {
        let Outgoing { to, last, .. } = *self.find(transfer)?;
        // The window asks for chunks before their number is known.
        let is_past = |wanted| last.is_some_and(|last| wanted > last);
        let is_past_end = matches!(why, Gone::OutOfReach { wanted, .. } if is_past(*wanted));
        (!is_past_end).then(|| self.fail(ctx, core, to))
    }

    /// The receiver names the chunk that it wants next, or ends the transfer.
    pub(super) fn on_answer(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        from: NodeId,
        answer: SnapshotAnswer,
    ) -> Option<Event> {
        let transfer = TransferId { sender: ctx.options.node, number: answer.transfer };
        let outgoing = self.find(transfer).filter(|outgoing| outgoing.to == from)?;
        match answer.result {
            SnapshotResult::Continue => {
                if answer.next > outgoing.acknowledged {
                    outgoing.progress_at = ctx.now;
                    outgoing.acknowledged = answer.next.min(outgoing.next);
                } else if ctx.now.since(outgoing.repeated_at) >= ctx.heartbeat_ms() {
                    // A chunk was lost. All chunks behind it get the same answer: go back once.
                    (outgoing.repeated_at, outgoing.next) = (ctx.now, outgoing.acknowledged);
                }
            }
            SnapshotResult::Complete | SnapshotResult::NotNeeded => {
                if let Some(at) = outgoing.at {
                    legacy::probe_snapshot(ctx, core, from, at);
                }
                self.end(ctx, core, from);
            }
            SnapshotResult::Busy | SnapshotResult::Failed => {
                return Some(self.fail(ctx, core, from));
            }
        }
        None
    }

    /// The peers whose transfer has made no progress for too long.
    pub(super) fn stalled(&self, ctx: &Context) -> Vec<NodeId> {
        self.0.iter().filter(|it| is_stalled(ctx, it.progress_at)).map(|it| it.to).collect()
    }

    /// Asks the applier for as many chunks as windows and bandwidth allow.
    pub(super) fn pump(&mut self, ctx: &mut Context, core: &Core, copies: &mut Copies) {
        self.0.iter_mut().for_each(|outgoing| outgoing.pump(ctx, core, copies));
    }

    /// Goes back to what has had no answer for an election timeout.
    pub(super) fn retransmit(&mut self, ctx: &Context) {
        for outgoing in self.0.iter_mut().filter(|outgoing| outgoing.at.is_some()) {
            if ctx.now.since(outgoing.progress_at.max(outgoing.repeated_at)) > ctx.election_ms() {
                (outgoing.repeated_at, outgoing.next) = (ctx.now, outgoing.acknowledged);
            }
        }
    }

    /// Gives up the transfer to `to`. Its view is closed, since the applier keeps only a few.
    pub(super) fn fail(&mut self, ctx: &mut Context, core: &Core, to: NodeId) -> Event {
        self.end(ctx, core, to);
        Event::SnapshotFailed { to }
    }

    fn end(&mut self, ctx: &mut Context, core: &Core, to: NodeId) {
        for Outgoing { transfer, .. } in self.0.extract_if(.., |outgoing| outgoing.to == to) {
            ctx.out.job(core.key, Work::SnapshotClose { transfer });
        }
    }

    /// This node no longer leads. More chunks would make it look like the leader of the new term.
    pub(super) fn end_all(&mut self, ctx: &mut Context, core: &Core) {
        for Outgoing { transfer, .. } in self.0.drain(..) {
            ctx.out.job(core.key, Work::SnapshotClose { transfer });
        }
    }
}

impl Outgoing {
    fn pump(&mut self, ctx: &mut Context, core: &Core, copies: &mut Copies) {
        let limits = &ctx.options.limits;
        // What is not acknowledged may have to be read again.
        let chunks = limits.snapshot_window_bytes / limits.snapshot_chunk_bytes;
        let window =
            legacy::snapshot_window(ctx, self.to, chunks.clamp(1, RESUME_CHUNKS_MAX) as u64);
        while self.at.is_some()
            && self.next < self.acknowledged + window
            && self.last.is_none_or(|last| self.next <= last)
        {
            match copies.allowance(ctx, core, self.to, Index(0)) {
                Allowance::Nothing => return,
                Allowance::Piece(_) => copies.spend(ctx, self.to, self.chunk_cost),
                Allowance::All => {}
            }
            let (transfer, sequence) = (self.transfer, self.next);
            ctx.out.job(core.key, Work::SnapshotRead { transfer, sequence });
            self.next += 1;
        }
    }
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
            self.answer(ctx, core, transfer, 0, SnapshotResult::NotNeeded);
            return Some(Event::SnapshotReceived { from, term, at, configs });
        }
        let staged = self.0.as_ref().and_then(|incoming| incoming.staged);
        if ctx.space.is_short() && staged.is_none() {
            // A whole state may be large. Dropping the chunks so far frees space.
            self.abort(ctx, core);
            self.answer(ctx, core, transfer, 0, SnapshotResult::Busy);
            return None;
        }
        let staging = match &self.0 {
            Some(same) if same.transfer == transfer => same.staging,
            // A snapshot that is being installed is not disturbed, nor any by an older one.
            Some(_) if staged.is_some() => return None,
            Some(it) if (term, transfer.number) < (it.term, it.transfer.number) => return None,
            _ => {
                // The applier may have all of another one by now, and would refuse this one.
                self.abort(ctx, core);
                let staging = ctx.staging_id(from);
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
    pub(super) fn wants(&mut self, ctx: &mut Context, core: &Core, staging: TransferId, next: u64) {
        if let Some(&mut Incoming { transfer, .. }) = self.find(staging) {
            self.answer(ctx, core, transfer, next, SnapshotResult::Continue);
        }
    }

    /// Every chunk is durable: the core decides whether the snapshot is installed.
    pub(super) fn staged(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        staging: TransferId,
        at: EntryId,
        epoch: StateEpoch,
    ) -> Option<Event> {
        let incoming = self.find(staging)?;
        incoming.staged = Some(epoch);
        let (transfer, term, configs) =
            (incoming.transfer, incoming.term, incoming.configs.clone());
        self.answer(ctx, core, transfer, 0, SnapshotResult::Complete);
        Some(Event::SnapshotReceived { from: transfer.sender, term, at, configs })
    }

    /// Ends the reception of the staged snapshot `at`, and returns the epoch that holds it.
    pub(super) fn install(&mut self, at: EntryId) -> Option<StateEpoch> {
        self.0.take_if(|incoming| incoming.at == at && incoming.staged.is_some())?.staged
    }

    /// The applier refuses to stage the snapshot.
    pub(super) fn refused(&mut self, ctx: &mut Context, core: &Core, staging: TransferId) {
        if let Some(Incoming { transfer, .. }) = self.0.take_if(|it| it.staging == staging) {
            self.answer(ctx, core, transfer, 0, SnapshotResult::Failed);
        }
    }

    /// Deletes what is staged under this name.
    pub(super) fn discard(&mut self, ctx: &mut Context, core: &Core, staging: TransferId) {
        if self.find(staging).is_some() {
            self.abort(ctx, core);
        }
    }

    /// Gives up a reception that makes no progress.
    pub(super) fn expire(&mut self, ctx: &mut Context, core: &Core) {
        if self.0.as_ref().is_some_and(|it| it.staged.is_none() && is_stalled(ctx, it.progress_at))
        {
            self.abort(ctx, core);
        }
    }

    fn abort(&mut self, ctx: &mut Context, core: &Core) {
        if let Some(Incoming { staging, .. }) = self.0.take() {
            ctx.out.job(core.key, Work::StageAbort { transfer: staging });
        }
    }

    fn answer(
        &self,
        ctx: &mut Context,
        core: &Core,
        transfer: TransferId,
        next: u64,
        result: SnapshotResult,
    ) {
        let (to, term) = (transfer.sender, core.state.hard.term);
        let answer = SnapshotAnswer { term, transfer: transfer.number, next, result };
        if !legacy::answer_chunk(ctx, core, self.is_active(), to, &answer)
            && ctx.links.contains(&to)
        {
            encoded(answer.encode(&core.route(to), ctx.out.peer(to, Lane::Control)));
        }
    }
}

fn is_stalled(ctx: &Context, progress_at: Millis) -> bool {
    ctx.now.since(progress_at) > GIVE_UP_AFTER_ELECTION_TIMEOUTS * ctx.election_ms()
}
