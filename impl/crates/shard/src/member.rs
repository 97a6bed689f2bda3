//! The interface between a shard and a running group, which both Raft and PBFT implement.

use crate::{
    activity::Activity,
    classifier::Classifier,
    condition::Condition,
    context::Context,
    growth::Estimator,
    halt::Halt,
    intake::Intake,
    io::{LogRead, Origin, Request},
    summary::Summary,
    tail::Tail,
};
use roadstead_api::types::GroupStatus;
use roadstead_applier::{Outcome, StateEpoch};
use roadstead_base::{frame::Frame, response::Rejection};
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Ticket,
    quiet::{Event, Rest},
    wire::{ExtendedHeader, WireError},
};
use roadstead_store::{LogSize, Recovered, entry::Entry};

/// The ends of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// First index that is there.
    pub first: Index,
    /// Last one; less than `first` if there is none.
    pub last: Index,
    /// Last one that is committed.
    pub commit: Index,
}

/// A group that runs on this node.
pub(crate) trait Member {
    /// Accepts a request, or answers it at once.
    fn request(&mut self, ctx: &mut Context, origin: Origin, request: Request);
    /// The requests that it has accepted.
    fn intake(&mut self) -> &mut Intake;
    /// Begins with what arrived in this turn.
    fn flush_arrived(&mut self, ctx: &mut Context);
    /// The group's large writes may be admitted now.
    fn admit_large(&mut self, ctx: &mut Context) {
        self.intake().admit_large(ctx.now, &mut ctx.quotas);
        self.flush_arrived(ctx);
    }
    /// A frame of another member.
    fn frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError>;
    /// The disk has everything through `ticket`.
    fn durable(&mut self, ctx: &mut Context, ticket: Ticket);
    /// The applier did something.
    fn done(&mut self, ctx: &mut Context, outcome: Outcome);
    /// Entries that were asked of the log.
    fn log_read(&mut self, ctx: &mut Context, read: &LogRead, entries: Vec<Entry>);
    /// The applier has room again.
    fn pump_apply(&mut self, ctx: &mut Context);
    /// Once per heartbeat interval.
    fn on_tick(&mut self, ctx: &mut Context);
    /// Whether it can do with fewer ticks. Asked after each call, so it must be cheap.
    fn activity(&self, _: &Context) -> Activity {
        Activity::Busy
    }
    /// Frees the unused memory of its queues, except for so many items in each.
    fn shrink_to(&mut self, items: usize) {
        self.intake().shrink_to(items);
    }
    /// A timer that the group had armed is due.
    fn on_timer(&mut self, ctx: &mut Context);
    /// A permit is free for the campaign that the group had asked for.
    fn campaign(&mut self, ctx: &mut Context);
    /// The connection to a peer stands, again or for the first time.
    fn reachable(&mut self, ctx: &mut Context, peer: NodeId);
    /// The connection to a member broke: what was on its way may be lost.
    fn unreachable(&mut self, ctx: &mut Context, peer: NodeId);
    /// The same of the connection for bulk data.
    fn bulk_lost(&mut self, ctx: &mut Context, peer: NodeId);
    /// It is the turn of its [transfer](crate::transfers) to `peer`.
    fn resume_transfer(&mut self, ctx: &mut Context, peer: NodeId);
    /// A member says that it does not have this group.
    fn absent_at(&mut self, peer: NodeId);
    /// This node's data folder turned out to be an older copy of itself.
    fn recover(&mut self, ctx: &mut Context);
    /// The state machine's data is durable through this entry.
    fn state_durable(&mut self, at: EntryId);
    /// Whether the log is so long that the state should be made durable.
    fn wants_checkpoint(&self, ctx: &Context) -> bool;
    /// Compacts the log behind the durable state, if it is long.
    fn compact_if_long(&mut self, ctx: &mut Context);
    /// The log's size. Bytes that are retained for a replica that catches up do not count.
    fn log_length(&self) -> Length;
    /// Compacts the log behind the durable state, and keeps at `most` so much of what that covers.
    fn compact_to(&mut self, ctx: &mut Context, most: Length);
    /// An operator wants it compacted whatever its length; the last entry that went.
    fn take_snapshot(&mut self, ctx: &mut Context) -> Index;
    /// Whether this node leads the group.
    fn leads(&self) -> bool;
    /// Who does, as far as known.
    fn leader(&self) -> Option<NodeId>;
    /// Whether it serves.
    fn condition(&self) -> Condition;
    /// Whether somebody waits for an outcome.
    fn is_busy(&self) -> bool;
    /// Where it stands, unless it has anything to do for which it needs ticks or timers.
    fn rest(&self, ctx: &Context) -> Option<Rest>;
    /// The members whose acknowledgement of the last entry this leader still lacks.
    fn unacknowledged(&self) -> Vec<NodeId>;
    /// The other members.
    fn others(&self) -> Vec<NodeId>;
    /// Whether these nodes make a quorum.
    fn is_quorum(&self, has: &dyn Fn(NodeId) -> bool) -> bool;
    /// What a frame means to a member that sleeps.
    fn disturbance(&self, from: NodeId, header: &ExtendedHeader, body: &[u8]) -> Event;
    /// A member that sleeps, or is about to, has said so.
    fn hear_sleeper(&mut self, ctx: &Context, from: NodeId);
    /// It has slept. Its timers go on as if it had heard each member along with its node.
    fn wake(&mut self, ctx: &mut Context);
    /// The group stops: whoever waits is answered.
    fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection);
    /// The group stops: it returns its share of the shard's quotas.
    fn release(&mut self, ctx: &mut Context);
    /// Fills in its part of the status.
    fn fill(&self, status: &mut GroupStatus, ctx: &Context);
    /// The same for the summary.
    fn summarize(&self, summary: &mut Summary, ctx: &Context);
    /// How far the log reaches.
    fn extent(&self) -> Extent;
    /// The newest entries of its log.
    fn tail(&self) -> &Tail;
    /// Why the group must stop, if it must.
    fn broken(&mut self) -> Option<Halt>;
}

/// The size of one or more logs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Length {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

impl Length {
    pub(crate) const UNLIMITED: Self = Self { entries: u64::MAX, bytes: u64::MAX };
}

/// What waits for the state machine.
pub(crate) struct Opening {
    pub(crate) recovered: Recovered,
    pub(crate) size: LogSize,
    pub(crate) epoch: StateEpoch,
    pub(crate) classifier: Classifier,
    pub(crate) estimator: Estimator,
}
