//! From a released message to frames: bytes are looked up late, so their terms are checked again;
//! large slices are split by bytes.

use super::{
    context::{Context, encoded},
    io::{LogRead, ReadFor},
    legacy::is_legacy_round,
    note::note_sent,
    replica::Replica,
    way::Way,
};
use roadstead_spec::{
    Index, NodeId, Term,
    history::Summary,
    outbox::{Released, Ticket},
    raft::{Flow, Message, Round, Slice},
    trace::{Content, Fact},
    wire::{
        BODY_OVERHEAD_BYTES_MAX, FEATURE_NUMBERS, FRAME_BYTES_MAX, Lane, Limits,
        body::{EntryKind, PAYLOAD_HEADER_BYTES, Route, encode_raft_with},
    },
};
use roadstead_store::entry::Entry;
use std::collections::VecDeque;

/// Appends that wait for one peer; beyond it they are dropped, as a network may, and the core sends
/// again.
const WAITING_MAX: usize = 256;

/// An AppendEntries whose bytes are not in memory, or for which there is no room on its way.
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
    fn message(&self) -> Message {
        Message::AppendEntries {
            term: self.term,
            slice: self.slice.clone(),
            commit: self.commit,
            round: self.round,
        }
    }

    fn first(&self) -> Index {
        self.slice.prev.index.next()
    }

    /// Cuts off what follows `last`.
    fn split(self, last: Index) -> (Self, Option<Self>) {
        let Self { term, commit, round, after, .. } = self;
        match self.slice.split(last) {
            Some((now, later)) => (
                Self { slice: now, ..self },
                Some(Self { term, slice: later, commit, round, after }),
            ),
            None => (self, None),
        }
    }
}

/// Appends to one peer.
#[derive(Debug, Default)]
struct Appends {
    /// In order: a later one never overtakes.
    waiting: VecDeque<Waiting>,
    /// The log reader was asked for entries of the first one.
    reading: bool,
    way: Way,
}

/// Appends on their way, per peer.
#[derive(Debug, Default)]
pub(crate) struct Sends(Vec<(NodeId, Appends)>);

impl Sends {
    fn to(&mut self, to: NodeId) -> &mut Appends {
        let place = self.0.iter().position(|(peer, _)| *peer == to).unwrap_or_else(|| {
            self.0.push((to, Appends::default()));
            self.0.len() - 1
        });
        &mut self.0[place].1
    }

    /// Appends that wait, over all peers.
    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|(_, appends)| appends.waiting.len()).sum()
    }

    /// Peers for which appends wait.
    pub(crate) fn waiting(&self) -> Vec<NodeId> {
        self.0
            .iter()
            .filter(|(_, appends)| !appends.waiting.is_empty())
            .map(|(peer, _)| *peer)
            .collect()
    }

    /// Whether entries for `peer` are on the bulk lane.
    pub(crate) fn has_bulk(&self, peer: NodeId) -> bool {
        self.0.iter().any(|(to, appends)| *to == peer && appends.way.lane() == Lane::Bulk)
    }

    /// A term of this node's begins: what it sent in an older one is no longer accounted for.
    pub(crate) fn begin_term(&mut self) {
        self.0.iter_mut().for_each(|(_, appends)| appends.way = Way::default());
    }
}

impl Replica {
    /// Puts a message that the outbox released on its way.
    pub(crate) fn send(&mut self, ctx: &mut Context, released: Released) {
        let after = released.after();
        let (to, message) = released.into_parts();
        if self.answer_legacy(ctx, to, &message) {
            ctx.counters.messages_sent += 1;
            return self.note_whole(ctx, || Fact::Sent {
                to,
                message,
                after,
                content: Content::none(),
                translated: true,
            });
        }
        if !ctx.reaches(self.group, to)
            || !self.talks_to(ctx, to)
            || answers_closed_connection(&message)
            // Release 0.1 would end the connection, which all groups share.
            || (matches!(message, Message::Recovery { .. }) && ctx.heirs.lacks(to, FEATURE_NUMBERS))
        {
            // The core learns of the broken connection by `Unreachable`, and heartbeats probe.
            return self.note(ctx, &Fact::Dropped { to, message, after });
        }
        if let Message::AppendEntries { slice, .. } = &message
            && !slice.is_empty()
            && self.spares(ctx, to, slice)
        {
            // Heartbeats probe, and bring everything once the member has room.
            return self.note(ctx, &Fact::Dropped { to, message, after });
        }
        match message {
            Message::AppendEntries { term, slice, commit, round } if !slice.is_empty() => {
                ctx.counters.messages_sent += 1;
                self.append_to(ctx, to, Waiting { term, slice, commit, round, after });
            }
            message => {
                let Some(lane) = self.lane_of(ctx, to, &message) else {
                    return self.note(ctx, &Fact::Dropped { to, message, after });
                };
                ctx.counters.messages_sent += 1;
                let route = self.route(ctx, to);
                note_sent(&route, ctx, &message, after, Content::none);
                let summary = self.summary_with(ctx, to, &message);
                put(&route, lane, ctx, (&message, summary), self.state.commit, []);
            }
        }
    }

    pub(crate) fn route(&self, ctx: &Context, to: NodeId) -> Route {
        Route { from: ctx.options.node, to, group: self.group, incarnation: self.key.incarnation }
    }

    /// The lane of a message without entries. A heartbeat that asks whether entries under way have
    /// arrived goes behind them, or it would be refused. If more of them wait here, one goes
    /// instead of it, whatever is under way: it asks the same. Everything else may overtake.
    fn lane_of(&mut self, ctx: &mut Context, to: NodeId, message: &Message) -> Option<Lane> {
        let Message::AppendEntries { slice, .. } = message else { return Some(Lane::Control) };
        let progress = self.state.as_leader().and_then(|leader| leader.peers.get(to));
        if !progress.is_some_and(|peer| {
            matches!(peer.flow, Flow::Replicate { .. }) && peer.matched < slice.prev.index
        }) {
            return Some(Lane::Control);
        }
        let mut appends = std::mem::take(self.sends.to(to));
        let lane = appends.waiting.is_empty().then(|| appends.way.lane());
        self.send_next(ctx, to, &mut appends, 0);
        *self.sends.to(to) = appends;
        lane
    }

    /// Takes an append of the core. One that begins with entries that were sent before replaces
    /// them.
    fn append_to(&mut self, ctx: &mut Context, to: NodeId, append: Waiting) {
        let appends = self.sends.to(to);
        appends.way.lost(append.first());
        let kept = appends.waiting.partition_point(|waiting| waiting.slice.last < append.first());
        let mut dropped = appends.waiting.split_off(kept);
        if appends.waiting.len() < WAITING_MAX {
            appends.waiting.push_back(append);
        } else {
            ctx.counters.dropped += 1;
            dropped.push_back(append);
        }
        dropped.iter().for_each(|append| self.drop_append(ctx, to, append));
        self.pump_appends(ctx, to);
    }

    /// Sends what waits for `to`, as far as its bytes are in memory and there is room on its way.
    /// Goes on with an answer, a tick, or the log reader's entries.
    pub(crate) fn pump_appends(&mut self, ctx: &mut Context, to: NodeId) {
        let window = ctx.options.limits.group_share_of_peer_queue();
        let mut appends = std::mem::take(self.sends.to(to));
        if let Some(progress) = self.state.as_leader().and_then(|leader| leader.peers.get(to)) {
            appends.way.acknowledged(progress.matched);
        }
        while !appends.way.is_full(window) && self.send_next(ctx, to, &mut appends, window) {}
        *self.sends.to(to) = appends;
    }

    /// Sends the first of what waits, or the part of it that fits `window`; false if it must wait,
    /// or nothing does.
    fn send_next(
        &self,
        ctx: &mut Context,
        to: NodeId,
        appends: &mut Appends,
        window: usize,
    ) -> bool {
        if appends.reading {
            return false;
        }
        let Some(append) = appends.waiting.pop_front() else { return false };
        let (from, last) = (append.first(), append.slice.last);
        let Some(entries) = self.tail.range(from, last) else {
            if !ctx.has_bulk_room(to) {
                appends.waiting.push_front(append);
                return false;
            }
            let (entries_max, bytes_max) =
                (append.slice.entries() as usize, ctx.options.limits.max_frame_bytes);
            ctx.out.log_reads.push(LogRead {
                key: self.key,
                purpose: ReadFor::Send(to),
                from,
                entries_max,
                bytes_max,
            });
            appends.reading = true;
            appends.waiting.push_front(append);
            return false;
        };
        let count = appends.way.fitting(window, entries.clone().map(|entry| entry.payload.len()));
        let bytes = entries.clone().take(count).map(|entry| entry.payload.len()).sum();
        if appends.way.lane_for(bytes) == Lane::Bulk && !ctx.has_bulk_room(to) {
            appends.waiting.push_front(append);
            return false;
        }
        let (now, later) = append.split(from.prev().plus(count as u64));
        later.into_iter().for_each(|later| appends.waiting.push_front(later));
        let lane = appends.way.send(now.slice.last, bytes);
        send_append(self, to, lane, ctx, now, entries);
        true
    }

    /// Forgets what is on its way to `peer`: its connection broke.
    pub(crate) fn forget_appends(&mut self, ctx: &mut Context, to: NodeId) {
        let appends = self.sends.to(to);
        appends.way = Way::default();
        for append in std::mem::take(&mut appends.waiting) {
            self.drop_append(ctx, to, &append);
        }
    }

    fn drop_append(&self, ctx: &mut Context, to: NodeId, append: &Waiting) {
        self.note(ctx, &Fact::Dropped { to, message: append.message(), after: append.after });
    }

    /// Entries for `to` came from the log; an empty list means that they could not be read.
    pub(crate) fn send_read(
        &mut self,
        ctx: &mut Context,
        to: NodeId,
        from: Index,
        entries: &[Entry],
    ) {
        let appends = self.sends.to(to);
        appends.reading = false;
        // The question may have been asked for an append that was replaced since, or of an earlier
        // connection.
        if let Some(append) = appends.waiting.pop_front_if(|append| append.first() == from) {
            let (now, later) = append.split(from.prev().plus(entries.len() as u64));
            later.into_iter().for_each(|later| appends.waiting.push_front(later));
            let terms_match = (from.0..=now.slice.last.0)
                .zip(entries)
                .all(|(index, entry)| now.slice.term_of(Index(index)) == Some(entry.term));
            if entries.is_empty() || !terms_match || !ctx.reaches(self.group, to) {
                self.drop_append(ctx, to, &now);
            } else {
                let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
                let lane = appends.way.send(now.slice.last, bytes);
                send_append(self, to, lane, ctx, now, entries.iter());
            }
        }
        self.pump_appends(ctx, to);
    }
}

/// The request came with version 0, on a connection that is gone.
fn answers_closed_connection(message: &Message) -> bool {
    matches!(message, Message::AppendEntriesResponse { round, .. } if is_legacy_round(*round))
}

/// Makes a message's frame, with the header that the link to the peer speaks.
fn put<'a>(
    route: &Route,
    lane: Lane,
    ctx: &mut Context,
    (message, summary): (&Message, Option<Summary>),
    commit: Index,
    payloads: impl IntoIterator<Item = (EntryKind, &'a [u8])>,
) {
    if ctx.legacy.carries(route.group, route.to) {
        ctx.legacy.ask_message(ctx.now, (route.from, route.to), message, commit, payloads);
    } else {
        encoded(encode_raft_with(
            summary.as_ref(),
            route,
            message,
            payloads,
            &Limits::default(),
            ctx.out.peer(route.to, lane),
        ));
    }
}

/// Builds one or more frames: each carries as many entries as fit, and at least one. Both halves of
/// a split are valid messages, sent in order.
fn send_append<'a>(
    replica: &Replica,
    to: NodeId,
    lane: Lane,
    ctx: &mut Context,
    append: Waiting,
    entries: impl Iterator<Item = &'a Entry> + Clone,
) {
    let Waiting { term, mut slice, commit, round, after } = append;
    let route = &replica.route(ctx, to);
    let room = FRAME_BYTES_MAX - BODY_OVERHEAD_BYTES_MAX;
    let bytes_max = ctx.options.limits.max_frame_bytes.min(room as usize);
    let mut entries = entries.take(slice.entries() as usize);
    loop {
        let mut bytes = 0;
        let fitting = entries
            .clone()
            .take_while(|entry| {
                bytes += PAYLOAD_HEADER_BYTES + entry.payload.len();
                bytes <= bytes_max
            })
            .count()
            .max(1);
        let split = slice.split(Index(slice.prev.index.0 + fitting as u64));
        let (now, later) = match split {
            Some((now, later)) => (now, Some(later)),
            None => (slice, None),
        };
        let (first, count) = (now.prev.index.next(), now.entries() as usize);
        let payloads = entries.clone().take(count).map(|entry| (entry.kind, &entry.payload[..]));
        let message = Message::AppendEntries { term, slice: now, commit, round };
        note_sent(route, ctx, &message, after, || {
            roadstead_store::entry::content(first, entries.clone().take(count))
        });
        let summary = replica.summary_with(ctx, to, &message);
        put(route, lane, ctx, (&message, summary), commit, payloads);
        let Some(later) = later else { return };
        entries.by_ref().take(fitting).for_each(drop);
        slice = later;
    }
}
