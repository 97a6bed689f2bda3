//! Fetches the entries that this member lacks. Any member may send them, so they are verified:
//!
//! - Entries up to a position that a quorum signed must hash to its digest. If the quorum signed
//!   COMMITs, which are forwarded to members that missed them, the entries are committed.
//! - A longer committed stretch comes in segments. The others sign how far they have committed, and
//!   a segment is committed when f + 1 have signed for it.
//!
//! One fetch is in flight at a time. After no reply, or a wrong one, the next member is asked.

use super::{
    batch::{BATCH_ENTRIES_MAX, bytes_of},
    chain::Chain,
    core::{Core, timeout_ms},
    peers::Peers,
    signer::Statement,
    step::{NO_PAYLOAD, Payload},
};
use crate::{context::Context, timers::Millis};
use roadstead_spec::{
    Index, NodeId,
    pbft::{Event, Position, View},
    wire::{
        ENTRY_BYTES_MAX, Lane,
        body::{Entries, Fetch, PbftBody},
    },
};
use roadstead_store::{entry::Entry, space::Room};
use std::cmp::Reverse;

/// Payload bytes of a segment, unless it is a single larger batch. Part of the protocol: members
/// that cut in different places would sign different positions.
pub(super) const SEGMENT_BYTES: usize = 1 << 20;
/// Entries of a segment at most; part of the protocol, too.
pub(super) const SEGMENT_ENTRIES: usize = 16_384;
/// Uncommitted entries that a quorum may have signed for. If a signed position lies further ahead,
/// entries before it are committed, and come in segments.
const OPEN_ENTRIES_MAX: u64 = 2 * super::OPEN_BATCHES_MAX as u64 * BATCH_ENTRIES_MAX as u64;
/// Replies in which the entries up to a signed position may come: a few for each open batch.
const REPLIES_MAX: usize = 6 * super::OPEN_BATCHES_MAX as usize;
/// The bytes of those replies at most.
const REPLY_BYTES_MAX: usize = super::OPEN_BATCHES_MAX as usize * ENTRY_BYTES_MAX as usize;
/// So many bytes extend the timeout by a millisecond: a sender that trickles gains nothing.
const BYTES_PER_MS: usize = 2 << 10;
/// The timeout doubles with each fetch in a row that timed out, at most this often. Then a state
/// transfer is requested too, whatever the others report of their logs.
const TIMEOUTS_MAX: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// A position that a quorum signed, and that the log is not known to have.
    wanted: Option<Position>,
    /// A position for which a quorum signed COMMIT.
    proved: Option<Position>,
    in_flight: Option<InFlight>,
    /// More is lacking than one reply holds: segments are fetched as far as others have committed.
    by_segments: bool,
    /// Fetches in a row that timed out.
    timeouts: u32,
    /// Fetches so far, for the round robin.
    attempts: usize,
}

#[derive(Debug)]
struct InFlight {
    /// The latest request.
    fetch: Fetch,
    /// The member that is to send the entries, and its replies so far.
    source: NodeId,
    replies: usize,
    since: Millis,
    received: Payload,
    /// How far each member has signed that it committed.
    committed: Vec<(NodeId, Position)>,
}

impl CatchUp {
    pub(super) const fn is_idle(&self) -> bool {
        self.wanted.is_none() && self.in_flight.is_none()
    }

    pub(super) fn want(&mut self, wanted: Position) {
        self.wanted = Some(wanted);
        self.in_flight.take_if(|it| it.fetch.wanted.is_some_and(|other| other != wanted));
    }

    /// A quorum signed COMMIT for `at`. It is fetched, unless the core wants something else.
    pub(super) fn want_committed(&mut self, core: &Core, at: Position) {
        if at.index > core.committed() && self.wanted.is_none() {
            self.proved = Some(at);
            self.want(at);
        }
    }

    /// The event for the core, if the lacking entries are there.
    pub(super) fn poll(&mut self, core: &Core, chain: &Chain) -> Option<(Event, Payload)> {
        self.wanted.take_if(|wanted| wanted.index < core.committed());
        if let Some(wanted) = self.wanted.filter(|wanted| chain.holds(*wanted)) {
            let made = chain.view_at(wanted.index).unwrap_or_default();
            return Some((self.reached(wanted, made, wanted.index), NO_PAYLOAD));
        }
        let event = self.verify(core, chain)?;
        self.timeouts = 0;
        Some((event, self.in_flight.take()?.received))
    }

    /// The event for entries through the wanted position `end`; `made` is the last one's view.
    fn reached(&mut self, end: Position, made: View, fork: Index) -> Event {
        self.wanted = None;
        match self.proved.take_if(|proved| *proved == end) {
            Some(end) => Event::Learned { end, made, fork },
            None => Event::Fetched { end, fork },
        }
    }

    /// The event that the replies so far justify, if any.
    fn verify(&mut self, core: &Core, chain: &Chain) -> Option<Event> {
        let InFlight { fetch, received, committed, .. } = self.in_flight.as_ref()?;
        let last = received.entries.last()?;
        if fetch.wanted.is_some_and(|wanted| fetch.after < wanted.index) {
            return None;
        }
        let branch = chain.branch(received.after, &received.entries);
        match (branch, fetch.wanted) {
            (Some(branch), Some(wanted)) if branch.ends.last() == Some(&wanted) => {
                Some(self.reached(wanted, last.term, branch.fork))
            }
            (Some(branch), None) => {
                // A member that has committed more has committed this as well.
                let mut ends: Vec<Position> = committed.iter().map(|(_, at)| *at).collect();
                ends.retain(|end| branch.ends.contains(end));
                ends.sort_unstable_by_key(|end| Reverse(end.index));
                let end =
                    *ends.get(core.weak_quorum() - 1).filter(|it| it.index > core.committed())?;
                let last = received.entries.get((end.index.0 - received.after.0 - 1) as usize)?;
                Some(Event::Learned { end, made: last.term, fork: branch.fork.min(end.index) })
            }
            // More was committed meanwhile, or these are not the signed entries.
            _ => {
                self.in_flight = None;
                None
            }
        }
    }

    /// Starts a fetch if entries are lacking, and none is in flight or that one has timed out. A
    /// full disk takes fetched entries no more than proposed ones.
    pub(super) fn fetch(&mut self, ctx: &mut Context, core: &Core, peers: &Peers, stalled: bool) {
        let timeout = (timeout_ms(ctx) / 2) << self.timeouts;
        let is_waiting =
            self.in_flight.as_ref().is_some_and(|it| ctx.now.since(it.since) < timeout);
        if is_waiting || ctx.space.room() == Room::Full {
            return;
        }
        if self.in_flight.take().is_some() {
            // The other kind of fetch may fare better.
            (self.timeouts, self.by_segments) = ((self.timeouts + 1).min(TIMEOUTS_MAX), false);
        }
        let is_behind = peers.committed(core) > core.committed();
        self.by_segments &= is_behind;
        let near = core.committed().plus(OPEN_ENTRIES_MAX);
        match self.wanted.filter(|wanted| wanted.index <= near && !self.by_segments) {
            Some(wanted) => self.send_fetch(ctx, core, Some(wanted)),
            None if is_behind && (self.by_segments || stalled) => {
                self.by_segments = true;
                self.send_fetch(ctx, core, None);
            }
            None => self.timeouts = 0,
        }
    }

    fn send_fetch(&mut self, ctx: &mut Context, core: &Core, wanted: Option<Position>) {
        self.attempts += 1;
        let Some(source) = core.nth_connected(ctx, self.attempts) else { return };
        let fetch = Fetch { after: core.committed(), wanted, signature_only: false };
        let received = Payload { after: fetch.after, ..NO_PAYLOAD };
        let (since, committed) = (ctx.now, Vec::new());
        self.in_flight = Some(InFlight { fetch, source, replies: 0, since, received, committed });
        core.send(ctx, source, Lane::Control, &PbftBody::Fetch(fetch));
        if wanted.is_none() {
            let body = PbftBody::Fetch(Fetch { signature_only: true, ..fetch });
            for other in core.others().filter(|other| *other != source) {
                core.send(ctx, other, Lane::Control, &body);
            }
        }
    }

    /// Whether the next entry is in too few logs to be verified, so that only a state can help.
    pub(super) fn needs_state(&self, ctx: &Context, core: &Core, peers: &Peers) -> bool {
        let next = core.committed().next();
        peers.committed(core) >= next
            && (peers.holding(ctx, next) < core.weak_quorum() || self.timeouts == TIMEOUTS_MAX)
    }

    /// A reply, perhaps to an earlier fetch.
    pub(super) fn on_reply(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        peers: &Peers,
        (from, reply): (NodeId, &Entries<'_>),
        entries: Vec<Entry>,
    ) {
        let Some(it) = &mut self.in_flight else { return };
        if (reply.after, reply.wanted) != (it.fetch.after, it.fetch.wanted) {
            return;
        }
        if let Some((at, signature)) = &reply.committed
            && core.signer.has_signed(from, &Statement::committed(*at), signature)
        {
            it.committed.retain(|(other, _)| *other != from);
            it.committed.push((from, *at));
        }
        if from != it.source || entries.is_empty() {
            return;
        }
        let Some(wanted) = reply.wanted else {
            it.received.entries = entries;
            return;
        };
        it.fetch.after = it.fetch.after.plus(entries.len() as u64);
        it.since = it.since.plus((bytes_of(&entries) / BYTES_PER_MS) as u64).min(ctx.now);
        it.received.entries.extend(entries);
        if it.fetch.after < wanted.index {
            // Committed entries come in segments, since each can be verified and kept on its own.
            // For uncommitted ones the same member is asked again.
            self.by_segments = peers.committed(core) > core.committed();
            if self.by_segments
                || it.replies >= REPLIES_MAX
                || bytes_of(&it.received.entries) > REPLY_BYTES_MAX
            {
                self.in_flight = None;
            } else {
                it.replies += 1;
                core.send(ctx, from, Lane::Control, &PbftBody::Fetch(it.fetch));
            }
        }
    }
}
