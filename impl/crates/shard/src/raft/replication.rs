//! Turns the core's messages into frames. An AppendEntries names its entries by index only: it
//! waits here until their bytes are in memory and the window to the peer has room, and is split to
//! fit. Entries that come from the disk have their terms checked again.
//!
//! Entries that are committed before they are sent are a *backlog*, as are all for a lagging
//! follower. They also wait for the window that all [transfers](crate::transfers) to its node share.

mod refusals;

use self::refusals::Refusals;
use super::{
    catch_up::{LagDetector, id, margin},
    copies::{Allowance, Copies, ENTRY_COST},
    core::Core,
    histories::Histories,
    legacy, records, space,
};
use crate::{
    context::Context,
    inflights::Inflights,
    io::{LogRead, ReadFor},
    options::ShardOptions,
    outgoing::encoded,
    tail::Tail,
    timers::Millis,
    trace::Keeper,
    transfers::{Id, Transfers},
};
use roadstead_spec::{
    Index, NodeId, Term,
    outbox::Ticket,
    raft::{Flow, Message, Round, Slice},
    trace::{Content, Fact},
    wire::{
        BODY_OVERHEAD_BYTES_MAX, FRAME_BYTES_MAX, Lane, Limits,
        body::{EntryKind, PAYLOAD_HEADER_BYTES, encode_raft_with},
    },
};
use roadstead_store::entry::Entry;
use std::collections::VecDeque;

/// For how many election timeouts refusals may count as outdated. The count is too high if the peer
/// has dropped requests.
const OUTDATED_TIMEOUTS_MAX: u64 = 4;

/// An AppendEntries whose bytes are not in memory, or for which the window has no room.
#[derive(Debug)]
struct Waiting {
    term: Term,
    slice: Slice,
    commit: Index,
    round: Round,
    /// The write that it had waited for.
    after: Ticket,
}

impl Waiting {
    fn note_dropped(&self, records: &mut Keeper, core: &Core, to: NodeId) {
        let Self { term, commit, round, after, .. } = *self;
        let message = Message::AppendEntries { term, slice: self.slice.clone(), commit, round };
        core.note(records, &Fact::Dropped { to, message, after });
    }

    fn first(&self) -> Index {
        self.slice.prev.index.next()
    }

    /// Cuts off what follows `last`.
    fn split(self, last: Index) -> (Self, Option<Self>) {
        let Some((now, later)) = self.slice.split(last) else { return (self, None) };
        (Self { slice: now, ..self }, Some(Self { slice: later, ..self }))
    }
}

/// Appends to one peer.
#[derive(Debug, Default)]
struct Appends {
    /// In order: a later one never overtakes. The core bounds their entries.
    waiting: VecDeque<Waiting>,
    /// The log reader was asked for entries of the first one, with this allowance.
    reading: Option<Allowance>,
    inflights: Inflights,
    /// The last entry that was sent as backlog.
    backlog_through: Index,
    /// Bytes that count against the window of transfers.
    charged: usize,
    /// When entries were last sent or acknowledged.
    active: Millis,
    /// The first entry of the last resend, and when that was.
    resent: (Index, Millis),
    refusals: Refusals,
    lag: LagDetector,
}

impl Appends {
    fn is_backlog(&self, core: &Core, append: &Waiting) -> bool {
        append.first() <= core.state.commit || self.lag.is_lagging
    }

    /// The entries of `append` leave now, on this lane.
    fn send(
        &mut self,
        ctx: &Context,
        core: &Core,
        to: NodeId,
        append: &Waiting,
        bytes: usize,
    ) -> Lane {
        let mut others = 0;
        if self.is_backlog(core, append) {
            self.backlog_through = append.slice.last;
            others = ctx.transfers.in_flight(to).saturating_sub(self.charged);
        }
        match self.inflights.last() {
            Some(_) => self.refusals.expect(append.slice.prev.index),
            None => self.refusals.begin(append.first(), ctx.now),
        }
        self.active = ctx.now;
        self.inflights.send(append.slice.last, bytes, others)
    }

    /// Charges the window of transfers with what is in flight, and with a frame for a running read.
    fn charge(&mut self, options: &ShardOptions, transfers: &mut Transfers, id: Id) {
        let reserved = if self.reading.is_some() { options.limits.max_frame_bytes } else { 0 };
        let bytes = if transfers.sends_log(id) { self.inflights.bytes() + reserved } else { 0 };
        let before = std::mem::replace(&mut self.charged, bytes);
        if bytes > before {
            transfers.sent(id, bytes - before);
        } else if bytes < before {
            transfers.release(id, before - bytes);
        }
    }

    fn acknowledge(&mut self, now: Millis, transfers: &mut Transfers, id: Id, matched: Index) {
        let before = self.inflights.bytes();
        self.inflights.acknowledged(matched);
        self.refusals.acknowledged(matched);
        let bytes = before - self.inflights.bytes();
        if bytes > 0 {
            (self.active, self.charged) = (now, self.charged.saturating_sub(bytes));
            transfers.acknowledged(now, id, bytes);
        }
    }
}

/// The appends that wait or are in flight, per peer.
#[derive(Debug, Default)]
pub(super) struct Replication(Vec<(NodeId, Appends)>);

impl Replication {
    fn to(&mut self, to: NodeId) -> &mut Appends {
        let place = self.0.iter().position(|(peer, _)| *peer == to).unwrap_or_else(|| {
            self.0.push((to, Appends::default()));
            self.0.len() - 1
        });
        &mut self.0[place].1
    }

    /// Appends that wait, over all peers.
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|(_, appends)| appends.waiting.len()).sum()
    }

    /// Peers for which appends wait.
    pub(super) fn waiting(&self) -> Vec<NodeId> {
        let waiting = self.0.iter().filter(|(_, appends)| !appends.waiting.is_empty());
        waiting.map(|(peer, _)| *peer).collect()
    }

    /// Whether entries for `peer` are on the bulk lane.
    pub(super) fn has_bulk(&self, peer: NodeId) -> bool {
        self.0.iter().any(|(to, appends)| *to == peer && appends.inflights.lane() == Lane::Bulk)
    }

    /// `peer` has refused an AppendEntries of this term.
    pub(super) fn refused(&mut self, peer: NodeId) {
        self.to(peer).refusals.refused();
    }

    pub(super) fn lag(&mut self, peer: NodeId) -> &mut LagDetector {
        &mut self.to(peer).lag
    }

    /// Whether entries for `peer` wait, or a backlog beyond `matched` is in flight.
    pub(super) fn has_backlog(&self, peer: NodeId, matched: Index) -> bool {
        let has_backlog = |it: &Appends| !it.waiting.is_empty() || it.backlog_through > matched;
        self.0.iter().any(|(to, appends)| *to == peer && has_backlog(appends))
    }

    /// This node has become leader: what it sent in an older term no longer counts as in flight.
    pub(super) fn begin_term(&mut self) {
        self.0.iter_mut().for_each(|(_, appends)| {
            *appends = Appends { reading: appends.reading, ..Appends::default() }
        });
    }

    /// Drops what waits for `to` or is in flight: the connection broke, or this node leads no more.
    pub(super) fn forget(&mut self, ctx: &mut Context, core: &Core, to: NodeId) {
        let appends = self.to(to);
        (appends.inflights, appends.refusals) = Default::default();
        appends.charge(&ctx.options, &mut ctx.transfers, id(core, to));
        std::mem::take(&mut appends.waiting)
            .iter()
            .for_each(|it| it.note_dropped(&mut ctx.records, core, to));
    }
}

/// Sends for a group: its [`Replication`], and what frames are made from.
pub(super) struct Sender<'a> {
    pub(super) replication: &'a mut Replication,
    pub(super) copies: &'a mut Copies,
    pub(super) core: &'a Core,
    pub(super) tail: &'a Tail,
    pub(super) histories: &'a Histories,
}

impl Sender<'_> {
    /// Sends a message that has waited for the write `after`, or queues it, or drops it.
    pub(super) fn send(&mut self, ctx: &mut Context, to: NodeId, message: Message, after: Ticket) {
        let is_dropped = match &message {
            Message::AppendEntries { slice, .. } => space::would_drop(ctx, self.tail, to, slice),
            _ => legacy::is_orphan(&message),
        };
        if is_dropped || !ctx.net.reaches(self.core.group, to) {
            // Heartbeats probe, and the core sends the entries again once the peer takes them.
            return self.core.note(&mut ctx.records, &Fact::Dropped { to, message, after });
        }
        match message {
            Message::AppendEntries { term, slice, commit, round } if !slice.is_empty() => {
                ctx.net.messages_sent += 1;
                self.enqueue(ctx, to, Waiting { term, slice, commit, round, after });
            }
            message => {
                let Some(lane) = self.lane_of(ctx, to, &message) else {
                    return self.core.note(&mut ctx.records, &Fact::Dropped { to, message, after });
                };
                ctx.net.messages_sent += 1;
                records::sent(ctx, self.core, to, &message, after, Content::none);
                self.encode(ctx, (to, lane), &message, self.core.state.commit, []);
            }
        }
    }

    /// The lane of a message without entries. A heartbeat that follows entries in flight takes
    /// their lane: if it overtook them, it would be refused. If appends wait, the first one is sent
    /// in its place, even with a full window, and the result is `None`. Of a backlog that happens
    /// only after a silence: a follower that has dropped entries then refuses it.
    fn lane_of(&mut self, ctx: &mut Context, to: NodeId, message: &Message) -> Option<Lane> {
        let Message::AppendEntries { slice, .. } = message else { return Some(Lane::Control) };
        let progress = self.core.state.as_leader().and_then(|leader| leader.peers.get(to));
        if !progress.is_some_and(|peer| {
            matches!(peer.flow, Flow::Replicate { .. }) && peer.matched < slice.prev.index
        }) {
            return Some(Lane::Control);
        }
        let mut appends = std::mem::take(self.replication.to(to));
        let lane = appends.waiting.is_empty().then(|| appends.inflights.lane());
        if lane.is_some() {
            appends.refusals.expect(slice.prev.index);
        }
        let is_silent = appends.inflights.last().is_some()
            && ctx.now.since(appends.active) >= ctx.election_ms();
        if is_silent || appends.waiting.front().is_some_and(|it| !appends.is_backlog(self.core, it))
        {
            self.send_next(ctx, to, &mut appends, 0);
        }
        *self.replication.to(to) = appends;
        lane
    }

    /// Queues an append. It replaces earlier ones that have any of its entries, or later entries.
    fn enqueue(&mut self, ctx: &mut Context, to: NodeId, append: Waiting) {
        let appends = self.replication.to(to);
        let kept = appends.waiting.partition_point(|waiting| waiting.slice.last < append.first());
        let mut dropped = appends.waiting.split_off(kept);
        // When a probe succeeds, the core begins again after what the follower has. The rest of the
        // probe is still in flight, and is not sent twice.
        let progress = self.core.state.as_leader().and_then(|leader| leader.peers.get(to));
        let is_accepted = progress.is_some_and(|it| matches!(it.flow, Flow::Replicate { .. }));
        // Responses that waited for the follower's disk arrive all at once. Their refusals are older
        // than the resend that the first of them has caused.
        let (first, at) = appends.resent;
        let is_recent = first == append.first() && ctx.now.since(at) < ctx.heartbeat_ms();
        let is_outdated = (appends.refusals.sent_after_last(append.first()))
            .is_some_and(|at| ctx.now.since(at) < OUTDATED_TIMEOUTS_MAX * ctx.election_ms());
        let is_accepted = is_accepted || is_recent || is_outdated;
        match appends.inflights.last().filter(|last| is_accepted && *last >= append.first()) {
            Some(last) => {
                let (in_flight, rest) = append.split(last);
                dropped.push_back(in_flight);
                appends.waiting.extend(rest);
            }
            None => {
                if appends.inflights.last() >= Some(append.first()) {
                    appends.resent = (append.first(), ctx.now);
                }
                appends.inflights.lost(append.first());
                appends.waiting.push_back(append);
            }
        }
        dropped.iter().for_each(|append| append.note_dropped(&mut ctx.records, self.core, to));
        self.pump(ctx, to);
    }

    /// Sends what waits for `to`, as far as its bytes are in memory and the window has room.
    /// Goes on with an answer, a tick, or the log reader's entries.
    pub(super) fn pump(&mut self, ctx: &mut Context, to: NodeId) {
        let appends = self.replication.to(to);
        if let Some(progress) = self.core.state.as_leader().and_then(|leader| leader.peers.get(to))
        {
            appends.acknowledge(ctx.now, &mut ctx.transfers, id(self.core, to), progress.matched);
        }
        if appends.waiting.is_empty() {
            return appends.charge(&ctx.options, &mut ctx.transfers, id(self.core, to));
        }
        let window = ctx.options.limits.group_share_of_peer_queue();
        let mut appends = std::mem::take(appends);
        while self.may_send(ctx, to, &mut appends, window)
            && self.send_next(ctx, to, &mut appends, window)
        {}
        appends.charge(&ctx.options, &mut ctx.transfers, id(self.core, to));
        *self.replication.to(to) = appends;
    }

    fn may_send(
        &self,
        ctx: &mut Context,
        to: NodeId,
        appends: &mut Appends,
        window: usize,
    ) -> bool {
        let Some(append) = appends.waiting.front() else { return false };
        if appends.inflights.is_full(window) || appends.reading.is_some() {
            return false;
        } else if !appends.is_backlog(self.core, append) {
            return true;
        }
        let (id, margin) = (id(self.core, to), margin(ctx, self.core, to));
        let entries = self.core.state.commit.0.saturating_sub(append.slice.prev.index.0);
        ctx.transfers.follow_log(ctx.now, id, margin, entries);
        appends.charge(&ctx.options, &mut ctx.transfers, id);
        ctx.transfers.may_send(&ctx.options, &ctx.net, id)
    }

    /// Sends the first of what waits, or the part of it that fits `window`; false if it must wait,
    /// or nothing does.
    fn send_next(
        &mut self,
        ctx: &mut Context,
        to: NodeId,
        appends: &mut Appends,
        window: usize,
    ) -> bool {
        if appends.reading.is_some() {
            return false;
        }
        let Some(append) = appends.waiting.pop_front() else { return false };
        let (from, last) = (append.first(), append.slice.last);
        let allowance = self.copies.allowance(ctx, self.core, to, from);
        let piece = match allowance {
            Allowance::Nothing => {
                appends.waiting.push_front(append);
                return false;
            }
            Allowance::Piece(cost) => cost,
            Allowance::All => usize::MAX,
        };
        // The shared window is asked for each frame of a backlog.
        let frame_bytes = ctx.options.limits.max_frame_bytes.min(window);
        let window = if appends.is_backlog(self.core, &append) {
            window.min(appends.inflights.bytes() + frame_bytes)
        } else {
            window
        };
        let Some(entries) = self.tail.range(from, last) else {
            if !ctx.net.has_bulk_room(to) {
                appends.waiting.push_front(append);
                return false;
            }
            let (key, purpose) = (self.core.key, ReadFor::Send(to));
            let entries_max = (append.slice.entries() as usize).min(piece.div_ceil(ENTRY_COST));
            let bytes_max = frame_bytes.min(piece);
            ctx.out.log_reads.push(LogRead { key, purpose, from, entries_max, bytes_max });
            appends.reading = Some(allowance);
            appends.waiting.push_front(append);
            return false;
        };
        let sizes = entries.clone().map(|entry| entry.payload.len()).scan(piece, |left, size| {
            *left = left.checked_sub(size + ENTRY_COST)?;
            Some(size)
        });
        let count = appends.inflights.fitting(window, sizes);
        let bytes = entries.clone().take(count).map(|entry| entry.payload.len()).sum();
        if appends.inflights.lane_for(bytes) == Lane::Bulk && !ctx.net.has_bulk_room(to) {
            appends.waiting.push_front(append);
            return false;
        }
        if allowance != Allowance::All {
            self.copies.spend(ctx, to, bytes + count * ENTRY_COST);
        }
        let (now, later) = append.split(from.prev().plus(count as u64));
        later.into_iter().for_each(|later| appends.waiting.push_front(later));
        let lane = appends.send(ctx, self.core, to, &now, bytes);
        self.send_append(ctx, (to, lane), now, entries);
        true
    }

    /// Entries for `to` came from the log; an empty list means that they could not be read.
    pub(super) fn on_read(
        &mut self,
        ctx: &mut Context,
        to: NodeId,
        from: Index,
        entries: &[Entry],
    ) {
        let appends = self.replication.to(to);
        let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
        if let Some(Allowance::Piece(_)) = appends.reading.take() {
            self.copies.spend(ctx, to, bytes + entries.len() * ENTRY_COST);
        }
        // The question may have been asked for an append that was replaced since, or of an earlier
        // connection.
        if let Some(append) = appends.waiting.pop_front_if(|append| append.first() == from) {
            let (now, later) = append.split(from.prev().plus(entries.len() as u64));
            later.into_iter().for_each(|later| appends.waiting.push_front(later));
            let terms_match = (from.0..=now.slice.last.0)
                .zip(entries)
                .all(|(index, entry)| now.slice.term_of(Index(index)) == Some(entry.term));
            if entries.is_empty() || !terms_match || !ctx.net.reaches(self.core.group, to) {
                now.note_dropped(&mut ctx.records, self.core, to);
            } else {
                let lane = appends.send(ctx, self.core, to, &now, bytes);
                self.send_append(ctx, (to, lane), now, entries.iter());
            }
        }
        self.pump(ctx, to);
    }

    /// Sends an append as one or more frames: each carries as many entries as fit, and at least
    /// one. Both halves of a split are valid messages, sent in order.
    fn send_append<'e>(
        &self,
        ctx: &mut Context,
        (to, lane): (NodeId, Lane),
        append: Waiting,
        entries: impl Iterator<Item = &'e Entry> + Clone,
    ) {
        let Waiting { term, mut slice, commit, round, after } = append;
        let room = FRAME_BYTES_MAX - BODY_OVERHEAD_BYTES_MAX;
        let bytes_max = ctx.options.limits.max_frame_bytes.min(room as usize);
        let mut entries = entries.take(slice.entries() as usize);
        loop {
            let mut bytes = 0;
            let fits = |entry: &&Entry| {
                bytes += PAYLOAD_HEADER_BYTES + entry.payload.len();
                bytes <= bytes_max
            };
            let fitting = entries.clone().take_while(fits).count().max(1);
            let split = slice.split(Index(slice.prev.index.0 + fitting as u64));
            let (now, later) = match split {
                Some((now, later)) => (now, Some(later)),
                None => (slice, None),
            };
            let (first, count) = (now.prev.index.next(), now.entries() as usize);
            let payloads =
                entries.clone().take(count).map(|entry| (entry.kind, &entry.payload[..]));
            let message = Message::AppendEntries { term, slice: now, commit, round };
            records::sent(ctx, self.core, to, &message, after, || {
                roadstead_store::entry::content(first, entries.clone().take(count))
            });
            self.encode(ctx, (to, lane), &message, commit, payloads);
            let Some(later) = later else { return };
            entries.by_ref().take(fitting).for_each(drop);
            slice = later;
        }
    }

    /// Writes a frame, with the header that the connection to the peer speaks.
    fn encode<'e>(
        &self,
        ctx: &mut Context,
        (to, lane): (NodeId, Lane),
        message: &Message,
        commit: Index,
        payloads: impl IntoIterator<Item = (EntryKind, &'e [u8])>,
    ) {
        if ctx.net.legacy.carries(self.core.group, to) {
            return legacy::send(ctx.now, &mut ctx.net, to, message, commit, payloads);
        }
        let summary = self.histories.summary_for(&ctx.net, self.core, to, message);
        let (route, limits, out) =
            (self.core.route(to), Limits::default(), ctx.net.frames.to(to, lane));
        encoded(encode_raft_with(summary.as_ref(), &route, message, payloads, &limits, out));
    }
}

#[cfg(test)]
mod tests;
