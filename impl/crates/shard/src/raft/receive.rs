//! Decodes the frames of other members, and decides which of their messages reach the core.

use super::{Replica, histories::YIELDS, leadership, records, space, step::Payloads};
use crate::{context::Context, halt::Halt, io::Lifecycle, member::Member};
use bytes::Bytes;
use roadstead_base::outcome::Reason;
use roadstead_spec::{
    Index, NodeId,
    history::{Check, Opening, Rank, Summary, Verdict},
    invitation,
    raft::{Event, Message},
    wire::{
        ExtendedHeader, Limits, MessageType, WireError,
        body::{Members, NoSpace, PayloadSpan, RaftBody, SnapshotAnswer, SnapshotChunk},
    },
};
use roadstead_store::Backlog;

impl Replica {
    pub(super) fn on_frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        body: &Bytes,
    ) -> Result<(), WireError> {
        let core = &self.core;
        match header.message_type {
            MessageType::InstallSnapshot if !self.membership.talks_to(&ctx.net, core, from) => {}
            MessageType::InstallSnapshot => {
                let (_, chunk, configs) = SnapshotChunk::decode(header, body)?;
                // Otherwise it is sent again, behind a heartbeat that brings the history.
                if self.histories.accepts_snapshot(&ctx.net, core, from, chunk.term) {
                    let event = self.receiving.on_chunk(ctx, core, from, (&chunk, body), configs);
                    self.step(ctx, event);
                }
            }
            MessageType::InstallSnapshotResponse => {
                self.on_snapshot_answer(ctx, from, SnapshotAnswer::decode(header, body)?.1);
            }
            MessageType::NoSpace => {
                ctx.space.on_report(ctx.now, &ctx.options, from, NoSpace::decode(header, body)?.1)
            }
            MessageType::Diverged => {
                let (_, theirs) = Summary::decode(header, body)?;
                if self.membership.talks_to(&ctx.net, core, from)
                    && self.histories.trust.own.diverges(&core.state, &theirs)
                {
                    self.on_diverged(ctx, from, theirs.rank);
                }
            }
            _ => {
                let decoded = RaftBody::decode(header, body, &Limits::default())?;
                let mut spans = std::mem::take(&mut ctx.spans);
                spans.extend(decoded.payloads(body));
                self.on_message(ctx, from, header, decoded, (&spans, body));
                spans.clear();
                spans.shrink_to(ctx.options.limits.entries_per_message);
                ctx.spans = spans;
            }
        }
        Ok(())
    }

    fn on_message(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        decoded: RaftBody,
        (spans, body): (&[PayloadSpan], &Bytes),
    ) {
        let RaftBody { message, summary, .. } = decoded;
        let Self { core, membership, histories, .. } = self;
        core.note_whole(&mut ctx.records, || records::received(from, &message, spans, body, false));
        let (is_heartbeat, has_entries) = match &message {
            Message::AppendEntries { slice, .. } => (slice.is_empty(), !slice.is_empty()),
            _ => (false, false),
        };
        if self.outbox.is_congested() || (has_entries && ctx.quotas.backlog == Backlog::Full) {
            ctx.reports.counters.dropped += 1; // as a network may; the disk is far behind
            return;
        }
        let summary = summary.filter(|_| membership.talks_to(&ctx.net, core, from));
        match histories.check(&mut ctx.net, core, from, &message, summary.as_ref()) {
            Check::Same => {}
            Check::Uncompared => return,
            Check::Diverged(theirs) => {
                self.on_diverged(ctx, from, theirs);
                return;
            }
            Check::LostEntries => {
                self.recover(ctx);
                ctx.out.lifecycle.push(Lifecycle::Lost(self.core.group, from));
                return;
            }
        }
        if !membership.accepts(&mut ctx.net, core, from, &message) {
            return;
        }
        if space::drops(&ctx.space, &message, spans) {
            ctx.reports.counters.dropped += 1;
        } else if matches!(message, Message::TimeoutNow { .. }) && leadership::declines(ctx, core) {
            leadership::decline(&mut ctx.net.frames, core, from, header);
        } else if !self.transfers_for(ctx, from, &message) {
            let openings = summary.as_ref().map_or(&[][..], |it| it.history.openings());
            let is_timeout_now = matches!(message, Message::TimeoutNow { .. });
            self.deliver(ctx, from, message, (spans, body), openings);
            if is_timeout_now {
                self.preference.on_timeout_now(&self.core.state);
            }
            if is_heartbeat {
                space::report(ctx, &self.core, from);
            }
        }
    }

    /// Steps a message. `spans` say where the payloads of its entries are in `body`.
    pub(crate) fn deliver(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        message: Message,
        (spans, body): (&[PayloadSpan], &Bytes),
        openings: &[Opening],
    ) {
        if let Message::AppendEntries { term, commit, .. } = message
            && term >= self.core.state.hard.term
        {
            self.leader_commit = commit;
        }
        if let Message::AppendEntriesResponse { term, result: Err(_), .. } = message
            && term == self.core.state.hard.term
            && self.core.leads()
        {
            self.replication.refused(from);
        }
        let first = match &message {
            Message::AppendEntries { slice, .. } => slice.prev.index.next(),
            _ => Index(0),
        };
        let payloads = Payloads::Received { first, spans, body, openings };
        self.step_with(ctx, Event::Receive { from, message }, payloads);
    }

    pub(crate) fn on_snapshot_answer(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        answer: SnapshotAnswer,
    ) {
        let failed = self.sending.on_answer(ctx, &self.core, from, answer);
        self.step(ctx, failed);
        self.pump_snapshots(ctx);
    }

    /// A member has another history than this one.
    fn on_diverged(&mut self, ctx: &mut Context, from: NodeId, theirs: Rank) {
        let verdict = self.histories.verdict(ctx, &self.core, from, theirs);
        self.membership.mark_out_of_order(from);
        match verdict {
            Verdict::Stands => {}
            Verdict::Undecided => {
                ctx.out.lifecycle.push(Lifecycle::Removed(self.core.group)); // ends its watches
                self.intake.reject_reads(ctx, &Reason::Disputed);
            }
            Verdict::Yields => {
                // First of all, so that it does not lead again after a crash.
                self.recover(ctx);
                self.broken = Some(YIELDS.to_owned().into());
                ctx.out.lifecycle.push(Lifecycle::Diverged(self.core.key, self.core.group));
            }
        }
    }

    /// A message about who is a member.
    pub(crate) fn on_members(&mut self, ctx: &mut Context, from: NodeId, message: Members) {
        let Self { core, membership, intake, .. } = self;
        match message {
            Members::Ask => {
                super::membership::answer_leaderless(&mut ctx.net, core, from, invitation::absence)
            }
            _ if !membership.talks_to(&ctx.net, core, from) => {}
            Members::Leader(leader) => membership.on_leader(&ctx.net, core, from, leader),
            Members::Priority(offer) => self.on_offer(ctx.now, &mut ctx.leadership, from, offer),
            Members::Removed(at) => membership.on_removed(ctx, core, intake, from, at),
            // Whoever has asked sees in its own log what became of it.
            Members::Change { on, goal } if core.leads() => {
                let event = membership.change(ctx, core, on, goal).ok().flatten();
                self.step(ctx, event);
            }
            Members::Superseded => self.broken = Some(Halt::Superseded),
            _ => {}
        }
    }

    /// A member has refused a frame. If it was to take over, its node is stopping or slow, or it
    /// has priority 0; otherwise its replica has stopped.
    pub(crate) fn on_refused(&mut self, ctx: &mut Context, peer: NodeId, refused: MessageType) {
        if refused == MessageType::TimeoutNow {
            ctx.leadership.targets.declined(ctx.now, peer);
            self.unreachable(ctx, peer);
        } else {
            self.membership.mark_out_of_order(peer);
        }
    }
}
