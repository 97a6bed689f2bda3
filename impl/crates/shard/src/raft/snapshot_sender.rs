//! Sends a snapshot to a follower that needs entries which the leader's log no longer has.

use super::{
    catch_up::{id, margin},
    copies::{Allowance, Copies, KEY_COST},
    core::Core,
    legacy,
    membership::Membership,
};
use crate::{
    context::Context,
    io::Outputs,
    outgoing::encoded,
    timers::Millis,
    transfers::{Transfers, stream::Stream},
};
use roadstead_applier::{Chunk, TransferId, Work};
use roadstead_spec::{
    EntryId, Index, NodeId,
    raft::{Configs, Event, Flow},
    wire::{
        Lane,
        body::{SnapshotAnswer, SnapshotChunk, SnapshotResult},
    },
};

#[derive(Debug)]
struct Outgoing {
    to: NodeId,
    transfer: TransferId,
    /// `None` while it is queued.
    stream: Option<Stream>,
    /// The last entry that the view covers, and the configuration there, once it is open.
    view: Option<(EntryId, Configs)>,
    /// The receiver's first response only says that it has begun.
    has_response: bool,
    /// When the receiver had all of it. The core learns that a little later.
    completed: Option<Millis>,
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

    /// The entry after which `to` will need the log, if its snapshot has begun.
    pub(super) fn covered(&self, core: &Core, to: NodeId) -> Option<Index> {
        let outgoing = self.0.iter().find(|it| it.to == to && it.stream.is_some())?;
        Some(outgoing.view.as_ref().map_or(core.state.log.base().index, |(at, _)| at.index))
    }

    pub(super) fn is_opening(&self, to: NodeId) -> bool {
        self.0.iter().any(|it| it.to == to && it.view.is_none())
    }

    /// Queues a snapshot for `to`, unless one is on its way. The core asks with each heartbeat.
    pub(super) fn begin(&mut self, ctx: &mut Context, core: &Core, to: NodeId) {
        let is_current = |it: &Outgoing| {
            it.to == to
                && it.stream.is_some()
                && it.completed.is_none_or(|at| ctx.now.since(at) < ctx.election_ms())
        };
        if self.0.iter().any(is_current) || ctx.space.is_short_at(to, ctx.now) {
            return;
        }
        self.0.retain(|it| it.to != to);
        // Unique across restarts of this node: the receiver may still hold an earlier transfer.
        let number = ctx.numbers.transfer(ctx.options.boot);
        let transfer = TransferId { sender: ctx.options.node, number };
        let (stream, view, has_response, completed) = Default::default();
        self.0.push(Outgoing { to, transfer, stream, view, has_response, completed });
        let margin = margin(ctx, core, to);
        ctx.transfers.queue_snapshot(ctx.now, id(core, to), margin);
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
        outgoing.view = Some((at, core.state.log.configs().of_snapshot(at.index)));
        None
    }

    pub(super) fn on_disconnect(&mut self, peer: NodeId) {
        let streams = self.0.iter_mut().filter(|it| it.to == peer).flat_map(|it| &mut it.stream);
        streams.for_each(Stream::on_disconnect);
    }

    /// The applier has read a chunk.
    pub(super) fn on_chunk(&mut self, out: &mut Outputs, transfer: TransferId, chunk: Chunk) {
        if let Some(Outgoing { stream: Some(stream), completed: None, .. }) = self.find(transfer) {
            stream.push(out, chunk);
        }
    }

    /// The applier cannot read the view.
    pub(super) fn gone(&mut self, ctx: &mut Context, core: &Core, of: TransferId) -> Option<Event> {
        let to = self.find(of).filter(|it| !it.stream.as_ref().is_some_and(Stream::is_read))?.to;
        Some(self.fail(ctx, core, to))
    }

    /// The receiver names the chunk that it expects next, or ends the transfer.
    pub(super) fn on_answer(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        from: NodeId,
        answer: SnapshotAnswer,
    ) -> Option<Event> {
        let transfer = TransferId { sender: ctx.options.node, number: answer.transfer };
        let outgoing = self.find(transfer).filter(|it| it.to == from && it.completed.is_none())?;
        let (stream, at) = (outgoing.stream.as_mut()?, outgoing.view.as_ref()?.0);
        let is_first = !std::mem::replace(&mut outgoing.has_response, true);
        let goes_on = match answer.result {
            SnapshotResult::Continue
                if stream.acknowledge(ctx.now, &mut ctx.transfers, answer.next) =>
            {
                true
            }
            // With one chunk in flight and one response to each, there is no doubt.
            SnapshotResult::Continue if ctx.net.legacy.speaks_legacy(from) => {
                stream.resume_at(&mut ctx.transfers, answer.next)
            }
            SnapshotResult::Continue => {
                is_first || stream.on_refusal(&mut ctx.transfers, answer.next)
            }
            SnapshotResult::Complete | SnapshotResult::NotNeeded => {
                stream.acknowledge(ctx.now, &mut ctx.transfers, u64::MAX);
                stream.close(&mut ctx.out);
                outgoing.completed = Some(ctx.now);
                let margin = margin(ctx, core, from);
                ctx.transfers.follow_log(ctx.now, id(core, from), margin, 0);
                legacy::probe_snapshot(ctx.now, &mut ctx.net, core, from, at);
                true
            }
            SnapshotResult::Busy | SnapshotResult::Failed => false,
        };
        (!goes_on).then(|| self.fail(ctx, core, from))
    }

    /// The peers whose snapshot is stalled, or is queued while they are unreachable.
    pub(super) fn stalled(&self, ctx: &Context, core: &Core) -> Vec<NodeId> {
        let is_stalled = |it: &&Outgoing| match &it.stream {
            Some(stream) => stream.is_stalled(ctx),
            None => !ctx.net.reaches(core.group, it.to),
        };
        self.0.iter().filter(is_stalled).map(|it| it.to).collect()
    }

    /// Opens the snapshots whose turn has come, and sends what window and bandwidth allow.
    pub(super) fn pump(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        membership: &Membership,
        copies: &mut Copies,
    ) {
        for outgoing in &mut self.0 {
            let Outgoing { to, transfer, .. } = *outgoing;
            if outgoing.stream.is_none() && ctx.transfers.is_admitted(id(core, to)) {
                roadstead_base::group_info!(group = %core.group, %to, "sending a snapshot");
                let chunk_bytes = ctx.options.limits.snapshot_chunk_bytes;
                ctx.out.job(core.key, Work::SnapshotOpen { transfer, to, chunk_bytes });
                outgoing.stream = Some(Stream::new(ctx.now, core.key, to, transfer));
            }
            if membership.talks_to(&ctx.net, core, to) && ctx.net.reaches(core.group, to) {
                outgoing.pump(ctx, core, copies);
            }
        }
    }

    pub(super) fn fail(&mut self, ctx: &mut Context, core: &Core, to: NodeId) -> Event {
        self.0
            .extract_if(.., |it| it.to == to)
            .for_each(|it| it.end(&mut ctx.out, &mut ctx.transfers, core));
        Event::SnapshotFailed { to }
    }

    /// Ends the snapshots that the core no longer wants. After a loss of leadership that is all of
    /// them: more chunks would make this node look like the leader of the new term.
    pub(super) fn end_unwanted(&mut self, ctx: &mut Context, core: &Core) {
        if self.0.is_empty() {
            return;
        }
        let is_unwanted = |it: &mut Outgoing| {
            let progress = core.state.as_leader().and_then(|leader| leader.peers.get(it.to));
            !progress.is_some_and(|progress| matches!(progress.flow, Flow::Snapshot { .. }))
        };
        self.0
            .extract_if(.., is_unwanted)
            .for_each(|it| it.end(&mut ctx.out, &mut ctx.transfers, core));
    }
}

impl Outgoing {
    /// After a complete snapshot, the transfer goes on with the log.
    fn end(mut self, out: &mut Outputs, transfers: &mut Transfers, core: &Core) {
        self.stream.iter_mut().for_each(|stream| stream.close(out));
        if self.completed.is_none() {
            transfers.end(id(core, self.to));
        }
    }

    fn pump(&mut self, ctx: &mut Context, core: &Core, copies: &mut Copies) {
        let (Some(stream), Some((at, configs))) = (&mut self.stream, &self.view) else { return };
        let (to, is_legacy) = (self.to, ctx.net.legacy.carries(core.group, self.to));
        let send = |ctx: &mut Context, chunk: &Chunk| {
            let body = SnapshotChunk {
                term: core.state.hard.term,
                transfer: self.transfer.number,
                at: *at,
                sequence: chunk.sequence,
                done: chunk.done,
                crc: SnapshotChunk::crc_of(&chunk.items),
                items: &chunk.items,
            };
            if is_legacy {
                legacy::send_chunk(ctx, core, to, &body);
            } else {
                encoded(body.encode_with(
                    configs,
                    &core.route(to),
                    ctx.net.frames.to(to, Lane::Bulk),
                ));
            }
        };
        match stream.probe(ctx) {
            // NuRaft would store a probe.
            Some(_) if is_legacy => stream.rewind(&mut ctx.transfers),
            Some(probe) => send(ctx, &probe),
            None => {}
        }
        // The legacy header has no bulk lane: a heartbeat should wait behind one chunk at most.
        while !(is_legacy && stream.chunks_in_flight() > 0)
            && let allowance = copies.allowance(ctx, core, to, Index(0))
            && allowance != Allowance::Nothing
            && let Some(chunk) = stream.next_chunk(ctx)
        {
            if allowance != Allowance::All {
                copies.spend(ctx, to, chunk.items.len() + KEY_COST * chunk.decode().count());
            }
            send(ctx, &chunk);
        }
    }
}

#[cfg(test)]
mod tests;
