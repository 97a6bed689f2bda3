//! What the shard asks of a PBFT group, and what it looks like from outside.

use super::{FORGOTTEN, Replica};
use crate::{
    context::Context,
    io::{LogRead, ReadFor, Request},
    member::{Extent, Member},
};
use roadstead_applier::Outcome;
use roadstead_base::{
    api_types::{GroupState, GroupStatus, Queues, Role},
    frame::Frame,
    response::Rejection,
};
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Ticket,
    trace::PbftFact,
    wire::{ExtendedHeader, WireError},
};
use roadstead_store::entry::Entry;

impl Replica {
    /// Whether somebody waits for something.
    pub(super) fn is_waited_for(&self) -> bool {
        !self.intake.is_empty()
            || !self.requests.is_empty()
            || self.outbox.pending() > 0
            || self.state.log.last() != self.state.log.committed()
    }

    /// Why the group takes no writes just now, and what to do.
    fn unavailable(&self, ctx: &Context) -> Option<String> {
        let (quorum, _) = self.quorums();
        let is_here =
            |member: &NodeId| ctx.links.contains(member) && !self.absent_at.contains(member);
        let (here, away): (Vec<NodeId>, Vec<NodeId>) = self.others().into_iter().partition(is_here);
        let names: Vec<String> = away.iter().map(ToString::to_string).collect();
        if here.len() + 1 < quorum {
            let (members, names) = (self.params.members().len(), names.join(", "));
            return Some(format!(
                "no leader: {quorum} of {members} members are needed; not reachable: {names}"
            ));
        }
        if self.patience.is_cut_off() {
            return Some(format!("no leader: {quorum} members are needed, and fewer are heard"));
        }
        (!self.state.hard.entered)
            .then(|| format!("no leader: view {} is about to begin", self.state.hard.view))
    }
}

impl Member for Replica {
    fn request(&mut self, ctx: &mut Context, request: Request) {
        self.take_in(ctx, request);
    }

    fn flush_arrived(&mut self, ctx: &mut Context) {
        self.bundle_up(ctx);
        self.settle(ctx);
    }

    fn let_in_large(&mut self, ctx: &mut Context) {
        self.let_in(ctx);
        self.settle(ctx);
    }

    fn frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        self.take(ctx, from, header, frame)?;
        self.settle(ctx);
        Ok(())
    }

    fn durable(&mut self, ctx: &mut Context, ticket: Ticket) {
        self.written(ctx, ticket);
        self.settle(ctx);
    }

    fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        match outcome {
            Outcome::Applied { through, answers, content } => {
                self.note(ctx, || PbftFact::Applied(content));
                self.applied(ctx, through, answers);
            }
            Outcome::Proposes { commands, .. } if self.leads() => self.propose_own(ctx, commands),
            Outcome::Installed { applied, .. } => {
                self.note(ctx, || PbftFact::Installed(applied));
                self.apply.done(ctx, applied);
            }
            Outcome::SnapshotOpened { transfer, .. } => self.view_opened(ctx, transfer.number),
            Outcome::SnapshotChunk { transfer, chunk } => {
                self.view_read(ctx, transfer.number, chunk)
            }
            Outcome::SnapshotGone { transfer, .. } => self.view_gone(ctx, transfer.number),
            Outcome::StageWants { transfer, sequence } => self.stage_wants(ctx, transfer, sequence),
            Outcome::Staged { transfer, epoch, .. } => self.staged(ctx, transfer, epoch),
            Outcome::StageRefused { transfer, .. } => self.stage_over(transfer),
            // Queries are answered by the shard; the others end a life that is over.
            Outcome::Proposes { .. }
            | Outcome::Answered { .. }
            | Outcome::Behind { .. }
            | Outcome::Digested { .. }
            | Outcome::Corrupt { .. }
            | Outcome::Opened { .. }
            | Outcome::Closed
            | Outcome::Destroyed
            | Outcome::Failed { .. } => {}
        }
        self.settle(ctx);
    }

    fn log_read(&mut self, ctx: &mut Context, read: &LogRead, entries: Vec<Entry>) {
        match read.purpose {
            ReadFor::Apply => self.read_for_machine(ctx, read.from, entries),
            ReadFor::Send(to) => self.read_to_send(ctx, to, entries),
        }
        self.settle(ctx);
    }

    fn pump_apply(&mut self, ctx: &mut Context) {
        self.pump(ctx);
    }

    fn on_tick(&mut self, ctx: &mut Context) {
        self.tick(ctx);
        self.settle(ctx);
    }

    // Patience is looked at with each tick.
    fn on_timer(&mut self, _: &mut Context) {}

    fn campaign(&mut self, _: &mut Context) {}

    // What was lost is said again when nothing moves.
    fn unreachable(&mut self, _: &mut Context, peer: NodeId) {
        self.checkpoints.has_lost_member |= self.others().contains(&peer);
    }

    fn bulk_lost(&mut self, _: &mut Context, _: NodeId) {}

    fn absent_at(&mut self, peer: NodeId) {
        if self.absent_at.insert(peer) {
            tracing::warn!(
                group = %self.group,
                %peer,
                "the member does not have this group; add it there, with the same generation and \
                 members"
            );
        }
    }

    fn recover(&mut self, _: &mut Context) {
        self.halt(FORGOTTEN);
    }

    fn state_durable(&mut self, at: EntryId) {
        self.data_durable(at);
    }

    fn wants_checkpoint(&self, _: &Context) -> bool {
        self.lacks_durable_state()
    }

    fn compact_if_long(&mut self, ctx: &mut Context) {
        self.compact(ctx);
    }

    fn take_snapshot(&mut self, ctx: &mut Context) -> Index {
        self.checkpoints.asked = true; // whether there is one is up to the primary
        self.compact(ctx);
        self.first.prev()
    }

    fn leads(&self) -> bool {
        self.leads()
    }

    fn leader(&self) -> Option<NodeId> {
        (self.state.hard.entered && !self.patience.is_cut_off()).then(|| self.primary())
    }

    fn is_busy(&self) -> bool {
        self.is_waited_for()
    }

    fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        self.answer_all(ctx, rejection);
    }

    fn release(&mut self, ctx: &mut Context) {
        ctx.tail_bytes = ctx.tail_bytes.saturating_sub(self.tail.bytes());
        self.apply.release(ctx);
    }

    fn fill(&self, status: &mut GroupStatus, ctx: &Context) {
        let Extent { first, last, commit } = self.extent();
        status.state = GroupState::Running;
        status.role = match (Member::leader(self).is_some(), self.leads()) {
            (false, _) => Role::Candidate,
            (true, true) => Role::Leader,
            (true, false) => Role::Follower,
        };
        status.leader = Member::leader(self).map(|leader| leader.0);
        status.epoch = self.state.hard.view.0;
        (status.first, status.last, status.commit) = (first.0, last.0, commit.0);
        status.applied = self.apply.applied.index.0;
        status.snapshot = self.checkpoints.stable.as_ref().map_or(0, |stable| stable.at.index.0);
        status.queues = Queues {
            mailbox: self.gathered.len() as u64,
            persist: self.outbox.pending() as u64,
            apply: commit.0.saturating_sub(self.apply.applied.index.0),
            ..self.intake.queues(self.requests.len())
        };
        status.equivocations = self.equivocations();
        status.unavailable = self.unavailable(ctx);
    }

    fn extent(&self) -> Extent {
        let commit = self.state.log.committed().index;
        Extent { first: self.first, last: self.state.log.last().index, commit }
    }

    fn broken(&mut self) -> Option<String> {
        self.broken.take()
    }
}
