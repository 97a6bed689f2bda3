//! The chunks of one outgoing snapshot, from the applier's view until they are acknowledged.
//!
//! TCP loses nothing while a connection lasts, so silence is no reason to resend. After a silence
//! the sender sends a *probe*: an empty chunk that is never the next one. It travels behind all
//! others, and the receiver refuses it with the number that it expects. Only if that chunk was sent
//! before the probe is it sent again. This covers a reconnect as well as a dropped frame.

use super::{Id, STALLED_TIMEOUTS, Transfers};
use crate::{context::Context, io::Outputs, timers::Millis};
use bytes::Bytes;
use roadstead_applier::{Chunk, GroupKey, TransferId, Work};
use roadstead_spec::NodeId;
use std::collections::VecDeque;

/// The sequence number of a probe.
pub(crate) const PROBE: u64 = u64::MAX;
/// What is read from the view before the window has room for it.
const READ_AHEAD_BYTES: usize = 1 << 20;
const READ_AHEAD_CHUNKS_MAX: usize = 8;
/// Refusals that are ignored after a resend. If they never come, each delays the detection of a
/// further loss by one probe, and that must stay well below the time after which a stream stalls.
const SURPLUS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) struct Stream {
    id: Id,
    key: GroupKey,
    view: TransferId,
    /// Those that are not acknowledged. The first `sent` of them are in flight.
    chunks: VecDeque<Chunk>,
    sent: usize,
    acknowledged: u64,
    /// The next chunk to request from the applier.
    requested: u64,
    read_ahead: usize,
    /// The last chunk was read, and the view is closed.
    is_read: bool,
    progressed: Millis,
    /// The last acknowledgement or probe, or when something was first in flight after it.
    silent_since: Millis,
    /// Frames that the receiver may yet refuse, in order. A refusal does not name its frame.
    refusable: VecDeque<Refusable>,
}

#[derive(Clone, Copy, Debug)]
struct Refusable {
    /// The first chunk that was not sent before it.
    before: u64,
    /// Otherwise it is from before a resend, or part of one, and its refusal proves no loss.
    is_probe: bool,
}

impl Stream {
    pub(crate) const fn new(now: Millis, key: GroupKey, peer: NodeId, view: TransferId) -> Self {
        Self {
            id: Id { peer, local: key.local },
            key,
            view,
            chunks: VecDeque::new(),
            sent: 0,
            acknowledged: 0,
            requested: 0,
            read_ahead: 1,
            is_read: false,
            progressed: now,
            silent_since: now,
            refusable: VecDeque::new(),
        }
    }

    /// Whether the view is no longer needed. Reads ahead of its end fail, which does no harm.
    pub(crate) const fn is_read(&self) -> bool {
        self.is_read
    }

    pub(crate) fn is_delivered(&self) -> bool {
        self.is_read && self.chunks.is_empty()
    }

    pub(crate) fn is_stalled(&self, ctx: &Context) -> bool {
        ctx.now.since(self.progressed) > STALLED_TIMEOUTS * ctx.election_ms()
    }

    pub(crate) const fn chunks_in_flight(&self) -> usize {
        self.sent
    }

    /// The applier has read the next chunk.
    pub(crate) fn push(&mut self, out: &mut Outputs, chunk: Chunk) {
        let fitting = READ_AHEAD_BYTES / chunk.items.len().max(1);
        self.read_ahead = fitting.clamp(1, READ_AHEAD_CHUNKS_MAX);
        if chunk.done {
            self.close(out);
        }
        self.chunks.push_back(chunk);
    }

    pub(crate) fn close(&mut self, out: &mut Outputs) {
        if !std::mem::replace(&mut self.is_read, true) {
            out.job(self.key, Work::SnapshotClose { transfer: self.view });
        }
    }

    /// The chunk to send now, if it has been read and the window has room.
    pub(crate) fn next_chunk(&mut self, ctx: &mut Context) -> Option<Chunk> {
        let wanted = self.acknowledged + (self.sent + self.read_ahead) as u64;
        while !self.is_read && self.requested < wanted {
            let read = Work::SnapshotRead { transfer: self.view, sequence: self.requested };
            ctx.out.job(self.key, read);
            self.requested += 1;
        }
        let chunk = self.chunks.get(self.sent)?;
        let chunk =
            ctx.transfers.may_send(&ctx.options, &ctx.net, self.id).then(|| chunk.clone())?;
        ctx.transfers.sent(self.id, chunk.items.len());
        if chunk.done {
            ctx.transfers.all_sent(self.id);
        }
        if self.sent == 0 {
            self.silent_since = ctx.now;
        }
        self.sent += 1;
        Some(chunk)
    }

    /// The receiver has all chunks before `next`. Returns whether that is progress.
    pub(crate) fn acknowledge(
        &mut self,
        now: Millis,
        transfers: &mut Transfers,
        next: u64,
    ) -> bool {
        let before = self.acknowledged;
        while let Some(chunk) = self.chunks.pop_front_if(|chunk| chunk.sequence < next) {
            transfers.acknowledged(now, self.id, chunk.items.len());
            (self.acknowledged, self.sent) = (chunk.sequence + 1, self.sent.saturating_sub(1));
            (self.progressed, self.silent_since) = (now, now);
            self.refusable.retain(|it| it.before > chunk.sequence);
        }
        self.acknowledged > before
    }

    /// The probe to send, after an election timeout of silence.
    pub(crate) fn probe(&mut self, ctx: &Context) -> Option<Chunk> {
        (self.sent > 0 && ctx.now.since(self.silent_since) > ctx.election_ms()).then(|| {
            self.silent_since = ctx.now;
            let before = self.acknowledged + self.sent as u64;
            self.refusable.push_back(Refusable { before, is_probe: true });
            Chunk::new(self.view, PROBE, Bytes::new(), false)
        })
    }

    /// The receiver has refused a frame, and expects `next`. Returns whether the stream can go on.
    /// The refusal of an earlier probe says nothing about what is in flight now.
    pub(crate) fn on_refusal(&mut self, transfers: &mut Transfers, next: u64) -> bool {
        let is_lost = self.refusable.pop_front().is_some_and(|it| it.is_probe && next < it.before);
        !is_lost || self.resume_at(transfers, next)
    }

    /// The connection broke, so earlier frames will not be refused any more.
    pub(crate) fn on_disconnect(&mut self) {
        self.refusable.clear();
    }

    /// Returns whether that is possible: a receiver that has restarted needs chunks that are gone.
    pub(crate) fn resume_at(&mut self, transfers: &mut Transfers, next: u64) -> bool {
        self.rewind(transfers);
        next >= self.acknowledged
    }

    /// What is in flight will be sent again.
    pub(crate) fn rewind(&mut self, transfers: &mut Transfers) {
        let surplus = Refusable { before: self.acknowledged + self.sent as u64, is_probe: false };
        let count = (self.refusable.len() + self.sent).min(SURPLUS_MAX);
        (self.sent, self.refusable) = (0, vec![surplus; count].into());
        transfers.release(self.id, usize::MAX);
    }
}
