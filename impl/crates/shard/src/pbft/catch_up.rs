//! Fetches the entries that this member lacks. Any member may send them, and
//! [`roadstead_spec::pbft::catch_up`] decides which of them to accept.
//!
//! One fetch is in flight at a time, and those of all groups share a [window](crate::transfers).
//! After no reply, or a wrong one, the next member is asked.

use super::{
    chain::Chain,
    core::Core,
    fetch_timer::FetchTimer,
    laggards::{Laggards, id},
    peers::Peers,
    sources::Sources,
    state_transfer::StateReceiver,
    step::{NO_PAYLOAD, Payload},
};
use crate::{
    context::{Context, Network},
    signing::{
        batch::{BATCH_ENTRIES_MAX, bytes_of, is_without_commands, link},
        signer::Statement,
    },
    timers::Millis,
};
use bytes::Bytes;
use roadstead_spec::{
    Index, NodeId,
    pbft::{
        Event, Paper, Position,
        catch_up::{self, Proof, Received, Target},
    },
    wire::{
        ENTRY_BYTES_MAX, Lane,
        body::{Entries, Fetch, PbftBody},
    },
};
use roadstead_store::{entry::Entry, space::Room};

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
/// A large reply is sent in parts of this size; part of the protocol.
pub(super) const PART_BYTES: usize = 16 << 10;
/// The timeout doubles with each fetch in a row that timed out, at most this often. Then a state
/// transfer is requested too, whatever the others report of their logs.
const TIMEOUTS_MAX: u32 = 4;
/// Set in the index of an empty reply that announces a large one.
pub(super) const NOTICE: u64 = 1 << 63;
/// What a fetch counts in the window. Its size is not known before, and need not be: the window
/// follows the rate at which fetches complete.
const FETCH_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct CatchUp {
    target: Target,
    /// The furthest position for which a quorum has signed COMMIT.
    committed: Position,
    in_flight: Option<InFlight>,
    /// More is lacking than one reply holds: segments are fetched as far as others have committed.
    by_segments: bool,
    /// Fetches in a row that timed out.
    timeouts: u32,
    sources: Sources,
    /// Source and start of the last fetch, until it is accounted for; and whether it has succeeded.
    last: Option<(NodeId, Millis, bool)>,
}

#[derive(Debug)]
struct InFlight {
    /// The latest request.
    fetch: Fetch,
    /// The member that is to send the entries, and its replies so far.
    source: NodeId,
    replies: usize,
    timer: FetchTimer,
    /// The parts of a reply so far.
    parts: Vec<u8>,
    /// The furthest position that a member has signed as committed.
    claimed: Position,
    received: Payload,
    proof: Proof,
}

impl InFlight {
    /// Under steady writes, the others may all have signed later positions than the source. Fetches
    /// the entries in between, once, instead of the whole segment again. Returns whether it does.
    fn extend_segment(&mut self, ctx: &mut Context, core: &Core) -> bool {
        let after = self.received.after.plus(self.received.entries.len() as u64);
        let has_segment = self.fetch.wanted.is_none() && !self.received.entries.is_empty();
        let extends = has_segment && self.claimed.index > after && self.replies < REPLIES_MAX;
        if extends {
            self.fetch = Fetch { after, wanted: Some(self.claimed), signature_only: false };
            (self.timer, self.replies) = (FetchTimer::new(ctx.now), REPLIES_MAX);
            core.send(&mut ctx.net, self.source, Lane::Control, &PbftBody::Fetch(self.fetch));
        }
        extends
    }
}

impl CatchUp {
    /// Whether a large reply is on its way that makes a state needless. After one timeout no source
    /// can hold up a state transfer that way.
    pub(super) fn is_receiving(&self) -> bool {
        self.timeouts == 0 && self.in_flight.as_ref().is_some_and(|it| it.timer.is_announced)
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.target.wanted().is_none() && self.in_flight.is_none()
    }

    pub(super) fn want(&mut self, wanted: Position) {
        self.target.want(wanted);
        self.cancel_superseded(wanted);
    }

    /// A quorum signed COMMIT for `at`. It is fetched, unless the core wants something else.
    pub(super) fn want_committed(&mut self, core: &Core, at: Position) {
        self.committed = std::cmp::max_by_key(self.committed, at, |it| it.index);
        if let Some(it) = &mut self.in_flight {
            it.proof.on_commits::<Paper>(at);
        }
        if self.target.on_commits(core.committed(), at) {
            self.cancel_superseded(at);
        }
    }

    fn cancel_superseded(&mut self, wanted: Position) {
        self.in_flight.take_if(|it| it.proof.is_superseded_by(wanted));
    }

    /// The event for the core, if the lacking entries are there.
    pub(super) fn poll(&mut self, core: &Core, chain: &Chain) -> Option<(Event, Payload)> {
        let view_in_log =
            |at| chain.holds(at).then(|| chain.view_at(at.index).unwrap_or(chain.committed_view()));
        if let Some(event) = self.target.poll::<Paper>(core.committed(), view_in_log) {
            return Some((event, NO_PAYLOAD));
        }
        let InFlight { fetch, received, proof, .. } = self.in_flight.as_ref()?;
        if received.entries.is_empty() || fetch.wanted.is_some_and(|it| fetch.after < it.index) {
            return None;
        }
        let verified = hash(chain, received)
            .map(|it| self.target.verify::<Paper>(&core.params, &core.state, proof, &it));
        let Some(Ok(event)) = verified else {
            // More was committed meanwhile, or these are not the signed entries.
            self.in_flight = None;
            return None;
        };
        let event = event?;
        self.timeouts = 0;
        self.last = self.last.map(|(source, since, _)| (source, since, true));
        Some((event, self.in_flight.take()?.received))
    }

    /// Starts a fetch if entries are lacking, and none is in flight or that one has timed out. A
    /// full disk takes fetched entries no more than proposed ones.
    pub(super) fn fetch(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        (peers, laggards, state): (&Peers, &Laggards, &StateReceiver),
        stalled: bool,
    ) {
        let id = id(core, core.state.id);
        // Otherwise a view change may wait for the entries, which a faulty source must not delay.
        let is_behind = peers.committed(core).max(self.committed.index) > core.committed();
        if let Some(it) = &mut self.in_flight {
            if it.timer.is_late(ctx, 0) {
                it.timer.ping_if_due(ctx, core);
            }
            let has_expired = |ctx: &Context, doublings| {
                it.timer.is_late(ctx, doublings)
                    && !it.timer.is_congested(ctx, core, doublings)
                    && !(is_behind && it.timer.is_delayed(ctx, core, it.source, doublings))
            };
            if has_expired(ctx, 0) {
                ctx.transfers.end(id);
            }
            if !has_expired(ctx, self.timeouts) || it.extend_segment(ctx, core) {
                return;
            }
            // The other kind of fetch may fare better.
            (self.timeouts, self.by_segments) = ((self.timeouts + 1).min(TIMEOUTS_MAX), false);
            self.in_flight = None;
        }
        if let Some((source, since, has_succeeded)) = self.last.take() {
            self.sources.record(source, ctx.now.since(since), has_succeeded);
            ctx.transfers.acknowledged(ctx.now, id, FETCH_BYTES);
        }
        let lacking = peers.committed(core).0.saturating_sub(core.committed().0);
        self.by_segments &= lacking > 0;
        let near = core.committed().plus(OPEN_ENTRIES_MAX);
        // The next batch would supersede a position that is only prepared, and cancel its fetch.
        let committed = Some(self.committed).filter(|it| it.index > core.state.log.last().index);
        let wanted = self.target.wanted().map(|wanted| committed.unwrap_or(wanted));
        let wanted = wanted.filter(|wanted| wanted.index <= near && !self.by_segments);
        self.by_segments |= wanted.is_none() && lacking > 0 && stalled;
        let is_small = wanted.is_some_and(|it| is_without_commands(core.committed(), it.index));
        // Too few members could sign a segment, and a state will replace the entries anyway.
        let is_futile = lacking > 0
            && peers.holding(&ctx.net, core.committed().next()) < core.weak_quorum()
            && (wanted.is_none() || !state.is_idle());
        self.by_segments &= !is_futile;
        if (wanted.is_none() && !self.by_segments)
            || is_futile
            || (ctx.space.room() == Room::Full && !is_small)
            || (lacking > 0 && peers.have_discarded(&ctx.net, core))
        {
            self.timeouts = 0;
            return ctx.transfers.end(id);
        }
        let margin = laggards.margin(&ctx.net, core, core.state.id);
        ctx.transfers.follow_log(ctx.now, id, margin, lacking);
        if ctx.transfers.may_send(&ctx.options, &ctx.net, id) {
            self.send_fetch(ctx, core, wanted);
        }
    }

    /// An announced reply may have been lost with the connection.
    pub(super) fn on_disconnect(&mut self, peer: NodeId) {
        self.in_flight.iter_mut().for_each(|it| it.timer.is_announced &= it.source != peer);
    }

    /// The pong of another member suffices if the source has fallen silent.
    pub(super) fn on_pong(&mut self, peers: &Peers, from: NodeId, number: u64) {
        if let Some(it) = &mut self.in_flight {
            let is_silent = peers.last_heard.get(&it.source) < Some(&it.timer.since);
            it.timer.on_pong(number, from == it.source || is_silent);
        }
    }

    /// Collects the parts of a reply. Returns its packed entries with the last one.
    pub(super) fn on_part(
        &mut self,
        ctx: &mut Context,
        (from, reply): (NodeId, &Entries<'_>),
        offset: u64,
        done: bool,
    ) -> Option<Bytes> {
        // The parts of an abandoned fetch occupy the link too.
        ctx.transfers.received = ctx.now;
        let it = self.in_flight.as_mut().filter(|it| {
            (from, reply.after, reply.wanted) == (it.source, it.fetch.after, it.fetch.wanted)
                && (offset == 0 || offset == it.parts.len() as u64)
                && offset as usize <= ENTRY_BYTES_MAX as usize + SEGMENT_BYTES
                && (done || reply.entries.len() == PART_BYTES)
        })?;
        it.parts.truncate(offset as usize);
        it.parts.extend_from_slice(reply.entries);
        it.timer.on_part();
        done.then(|| std::mem::take(&mut it.parts).into())
    }

    fn send_fetch(&mut self, ctx: &mut Context, core: &Core, wanted: Option<Position>) {
        let Some(source) = self.sources.choose(&ctx.net, core) else { return };
        let fetch = Fetch { after: core.committed(), wanted, signature_only: false };
        let received = Payload { after: fetch.after, ..NO_PAYLOAD };
        let (since, proof) = (ctx.now, self.target.fetch::<Paper>(wanted));
        self.in_flight = Some(InFlight {
            fetch,
            source,
            replies: 0,
            timer: FetchTimer::new(since),
            parts: Vec::new(),
            claimed: Position::default(),
            received,
            proof,
        });
        self.last = Some((source, since, false));
        tracing::debug!(group = %core.group, %source, after = %fetch.after, "fetching entries");
        ctx.transfers.sent(id(core, core.state.id), FETCH_BYTES);
        core.send(&mut ctx.net, source, Lane::Control, &PbftBody::Fetch(fetch));
        if wanted.is_none() {
            let body = PbftBody::Fetch(Fetch { signature_only: true, ..fetch });
            for other in core.others().filter(|other| *other != source) {
                core.send(&mut ctx.net, other, Lane::Control, &body);
            }
        }
    }

    /// Whether the next entry is in too few logs to be verified, so that only a state can help.
    pub(super) fn needs_state(&self, net: &Network, core: &Core, peers: &Peers) -> bool {
        let next = core.committed().next();
        peers.committed(core) >= next
            && !self.is_receiving()
            && (peers.holding(net, next) < core.weak_quorum() || self.timeouts == TIMEOUTS_MAX)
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
        if (Index(reply.after.0 & !NOTICE), reply.wanted) != (it.fetch.after, it.fetch.wanted) {
            return;
        }
        let has_segment = reply.wanted.is_none() && !it.received.entries.is_empty();
        if reply.after.0 & NOTICE != 0 {
            it.timer.is_announced |= from == it.source && !has_segment;
            return;
        }
        if let Some((at, signature)) = &reply.committed
            && core.signer.has_signed(from, &Statement::committed(*at), signature)
        {
            it.proof.on_claim(from, *at);
            it.claimed = std::cmp::max_by_key(it.claimed, *at, |it| it.index);
        }
        if from != it.source || entries.is_empty() || has_segment {
            return;
        }
        let Some(wanted) = reply.wanted else {
            // Only signatures are missing now, and those are small.
            it.timer = FetchTimer::new(ctx.now);
            it.received.entries = entries;
            return;
        };
        it.fetch.after = it.fetch.after.plus(entries.len() as u64);
        it.timer.on_bytes(ctx.now, bytes_of(&entries));
        it.received.entries.extend(entries);
        if it.fetch.after < wanted.index {
            // Committed entries come in segments, since each can be verified and kept on its own.
            // For uncommitted ones the same member is asked again.
            self.by_segments = peers.committed(core) > core.committed();
            let has_batch = it.received.entries.iter().skip(1).any(|entry| link(entry).is_some());
            if self.by_segments && has_batch {
                // What has arrived is the first segment, and lacks only the signatures.
                it.fetch = Fetch { after: it.received.after, wanted: None, signature_only: true };
                it.proof = Proof::default();
                it.timer = FetchTimer::new(ctx.now);
                core.multicast(&mut ctx.net, &PbftBody::Fetch(it.fetch));
            } else if self.by_segments
                || it.replies >= REPLIES_MAX
                || bytes_of(&it.received.entries) > REPLY_BYTES_MAX
            {
                self.in_flight = None;
            } else {
                it.replies += 1;
                core.send(&mut ctx.net, from, Lane::Control, &PbftBody::Fetch(it.fetch));
            }
        }
    }
}

/// `None` if the entry before the received ones is no longer in the chain.
fn hash(chain: &Chain, received: &Payload) -> Option<Received> {
    let branch = chain.branch(received.after, &received.entries)?;
    let entries = branch.ends.into_iter().zip(&received.entries);
    let entries = entries.map(|(at, it)| catch_up::Entry::new(at, it.term, it.kind.is_command()));
    Some(Received::new(branch.fork, entries))
}
