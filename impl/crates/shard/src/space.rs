//! Groups on a disk that runs full: who takes writes in, who appends, who leads. Only what may be
//! lost anyway is held back (messages, as a network may) or put off (an election timer), so nothing
//! here can harm safety.

use super::{
    context::{Context, encoded},
    replica::{Payloads, Replica},
    timers::Millis,
};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    NodeId,
    raft::{Event, Message},
    wire::{
        Lane,
        body::{self, PayloadSpan},
    },
};
use roadstead_store::space::Room;
use std::collections::BTreeMap;

/// A member that complained counts as short of room for so many heartbeats; it complains at each.
const COMPLAINT_HEARTBEATS: u64 = 5;
/// A leader without room transfers leadership after this long: by then it knows who else has none.
/// Longer than the longest time between two looks at the disk.
const PASS_ON_AFTER_MS: u64 = 2_000;

/// Room on the disks of this node and, as far as they say, of its peers.
#[derive(Debug, Default)]
pub(crate) struct Space {
    room: Room,
    since: Millis,
    /// At most one per peer.
    complaints: BTreeMap<NodeId, Complaint>,
}

#[derive(Clone, Copy, Debug)]
struct Complaint {
    until: Millis,
    appends: bool,
}

impl Space {
    pub(crate) fn set(&mut self, now: Millis, room: Room) {
        (self.room, self.since) = (room, now);
    }

    /// How much room there is on this node's disk.
    pub(crate) fn room(&self) -> Room {
        self.room
    }

    /// Whether this node's disk runs full.
    pub(crate) fn is_short(&self) -> bool {
        self.room < Room::Enough
    }

    fn complaint(&self, peer: NodeId, now: Millis) -> Option<Complaint> {
        self.complaints.get(&peer).copied().filter(|complaint| complaint.until > now)
    }

    /// Whether a peer has said that its disk runs full.
    pub(crate) fn is_short_at(&self, peer: NodeId, now: Millis) -> bool {
        self.complaint(peer, now).is_some()
    }

    fn appends_nothing(&self, peer: NodeId, now: Millis) -> bool {
        self.complaint(peer, now).is_some_and(|complaint| !complaint.appends)
    }
}

impl Context {
    /// A peer says that its disk runs full.
    pub(crate) fn complained(&mut self, peer: NodeId, complaint: body::NoSpace) {
        let until =
            self.now.plus(COMPLAINT_HEARTBEATS * self.options.timers.heartbeat.as_millis() as u64);
        self.space.complaints.insert(peer, Complaint { until, appends: complaint.appends });
    }
}

impl Replica {
    /// Why the leader refuses a write: its own disk runs full, or those of so many that what it
    /// appends would not be committed. What makes room is taken from the first half of the reserve;
    /// without it a disk that is full of the groups' own data would stay so.
    pub(crate) fn lacks_space_for(&self, ctx: &Context, command: &[u8]) -> Option<Rejection> {
        if ctx.space.room == Room::Tight && self.intake.classifier.makes_room(command) {
            self.lacks_quorum(ctx)
        } else {
            self.lacks_space(ctx)
        }
    }

    /// Why the leader takes no other writes.
    pub(crate) fn lacks_space(&self, ctx: &Context) -> Option<Rejection> {
        if ctx.space.is_short() {
            return Some(Rejection::NoSpace { node: ctx.options.node });
        }
        self.lacks_quorum(ctx)
    }

    fn lacks_quorum(&self, ctx: &Context) -> Option<Rejection> {
        if ctx.space.complaints.is_empty() {
            return None;
        }
        let is_full = |id| ctx.space.appends_nothing(id, ctx.now);
        let node = self.config().voters().find(|id| is_full(*id))?;
        (!self.config().is_quorum(|id| !is_full(id))).then_some(Rejection::NoSpace { node })
    }

    /// Whether a follower without room leaves a message unread, as if the network had lost it: one
    /// that brings commands. What a new leader appends to begin its term is taken: it is small, and
    /// reads wait for it.
    pub(crate) fn leaves_out(
        &self,
        ctx: &Context,
        message: &Message,
        spans: &[PayloadSpan],
    ) -> bool {
        let brings_commands = || spans.iter().any(|span| span.kind.is_command());
        ctx.space.room == Room::Full
            && matches!(message, Message::AppendEntries { .. })
            && brings_commands()
    }

    /// Whether a follower cannot answer linearizable reads, since it appends nothing: the leader
    /// answers them.
    pub(crate) fn stays_behind(&self, ctx: &Context) -> bool {
        ctx.space.room == Room::Full && !self.leads()
    }

    /// Tells the leader, with each of its heartbeats.
    pub(crate) fn complain(&self, ctx: &mut Context, leader: NodeId) {
        if ctx.space.is_short() && ctx.links.contains(&leader) {
            let complaint = body::NoSpace { appends: ctx.space.room > Room::Full };
            encoded(
                complaint.encode(&self.route(ctx, leader), ctx.out.peer(leader, Lane::Control)),
            );
        }
    }

    /// Whether the leader spares the network an append that the member would leave out.
    pub(crate) fn spares(
        &self,
        ctx: &Context,
        to: NodeId,
        append: &roadstead_spec::raft::Slice,
    ) -> bool {
        let carries_nothing = || {
            let mut entries = self
                .tail
                .range(append.prev.index.next(), append.last)
                .into_iter()
                .flatten()
                .peekable();
            entries.peek().is_some() && entries.all(|entry| !entry.kind.is_command())
        };
        ctx.space.appends_nothing(to, ctx.now) && !carries_nothing()
    }

    /// A leader whose disk runs full lets another member lead while a quorum of others has room, so
    /// that the group takes writes again.
    pub(crate) fn pass_lead_on(&mut self, ctx: &mut Context) {
        if !self.leads()
            || !ctx.space.is_short()
            || ctx.now.since(ctx.space.since) < PASS_ON_AFTER_MS
        {
            return;
        }
        let has_room = |id| ctx.links.contains(&id) && ctx.space.complaint(id, ctx.now).is_none();
        if self.config().is_quorum(has_room) {
            tracing::info!(
                group = %self.group,
                "the disk runs full, and a quorum of other members has room: one of them may lead"
            );
            self.step(ctx, Event::DiskStalled, Payloads::None);
        }
    }
}
