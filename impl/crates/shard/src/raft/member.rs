//! What the shard calls on a Raft group. Each call goes to the parts concerned, and the events that
//! they return are stepped.

use super::{Replica, admission::reader, proposals::abandon, space, step::Payloads};
use crate::{
    activity::Activity,
    condition::{Condition, Trouble},
    context::{Context, Requests},
    forwards::Forwarded,
    halt::Halt,
    intake::{EXPIRED, Intake, STOPPED, machine_request},
    io::{LogRead, Origin, ReadFor, Request},
    lag::Level,
    member::{Extent, Length, Member},
    summary::Summary,
    tail::Tail,
};
use roadstead_api::types::GroupStatus;
use roadstead_applier::Outcome;
use roadstead_base::{answer::Answer, frame::Frame, response::Rejection};
use roadstead_spec::{
    EntryId, Index, NodeId, crash, lease,
    outbox::Ticket,
    quiet::{self, Rest},
    raft::{Event, ReadId, Role},
    trace::Fact,
    wire::{ExtendedHeader, MessageType, WireError},
};
use roadstead_store::entry::Entry;

/// Items for which each queue of an awake member keeps memory, so that its next write needs none.
const QUEUE_ITEMS_KEPT: usize = 16;

impl Member for Replica {
    fn request(&mut self, ctx: &mut Context, origin: Origin, mut request: Request) {
        self.update_crashed(&mut ctx.requests);
        ctx.requests.crashed.strengthen(self.core.key.local, origin, &mut request);
        self.admission().request(ctx, origin, request);
    }

    fn intake(&mut self) -> &mut Intake {
        &mut self.intake
    }

    /// One proposal for all writes, and one read index for all reads.
    fn flush_arrived(&mut self, ctx: &mut Context) {
        if !self.intake.arrived.is_empty() {
            let mut arrived = std::mem::take(&mut self.intake.arrived);
            let count = arrived.len() as u32;
            self.step_with(ctx, Event::Propose { count }, Payloads::Proposed(&mut arrived));
            for request in arrived.drain(..) {
                // Neither appended nor refused: the outbox is halted.
                self.intake.refuse(ctx, &request, Rejection::NotLeader { leader: None });
            }
            self.intake.arrived = arrived;
        }
        if self.intake.reads.has_arrived() {
            self.ask_read_index(ctx);
        }
    }

    fn frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        self.on_frame(ctx, from, header, &frame.body)
    }

    fn durable(&mut self, ctx: &mut Context, ticket: Ticket) {
        self.core.note(&mut ctx.records, &Fact::Durable { through: ticket });
        let mut actions = std::mem::take(&mut ctx.actions);
        self.outbox.durable(ticket, &mut actions);
        self.waits_for_disk = (self.outbox.pending() > 0).then_some(ctx.now);
        self.execute(ctx, actions, Payloads::None);
    }

    fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        let Self { core, sending, receiving, .. } = self;
        match outcome {
            Outcome::Applied { through, answers, content } => {
                core.note_whole(&mut ctx.records, || Fact::Applied { content });
                self.applied(ctx, through, answers);
            }
            Outcome::Installed { applied, .. } => {
                core.note(&mut ctx.records, &Fact::Installed { at: applied });
                self.applied(ctx, applied, Vec::new());
            }
            // A follower drops its state machine's commands: the leader's makes them, too.
            Outcome::Proposes { commands, term } => {
                let is_current = lease::may_propose(term, core.state.hard.term);
                if core.leads() && is_current && self.intake.outage.is_known() {
                    for command in commands {
                        let request = machine_request(ctx, command);
                        self.request(ctx, Origin::Node, request);
                    }
                    self.flush_arrived(ctx);
                }
            }
            Outcome::OutageNoted => self.intake.outage.noted(),
            Outcome::SnapshotOpened { transfer, at, .. } => {
                let failed = sending.opened(ctx, core, transfer, at);
                self.step(ctx, failed);
                self.pump_snapshots(ctx);
            }
            Outcome::SnapshotChunk { transfer, chunk } => {
                sending.on_chunk(&mut ctx.out, transfer, chunk);
                self.pump_snapshots(ctx);
            }
            Outcome::SnapshotGone { transfer, .. } => {
                let failed = sending.gone(ctx, core, transfer);
                self.step(ctx, failed);
            }
            Outcome::StageWants { transfer, sequence } => {
                receiving.wants(&mut ctx.net, core, transfer, sequence);
            }
            Outcome::Staged { transfer, at, epoch } => {
                let received = receiving.staged(&mut ctx.net, core, transfer, at, epoch);
                self.step(ctx, received);
                // If the core has not installed it in that step, it is not needed any more.
                self.receiving.discard(&mut ctx.out, &self.core, transfer);
            }
            Outcome::StageRefused { transfer, .. } => {
                receiving.refused(&mut ctx.net, core, transfer)
            }
            // The shard and the slot handle these.
            Outcome::Answered { .. }
            | Outcome::Behind { .. }
            | Outcome::Digested { .. }
            | Outcome::Corrupt { .. }
            | Outcome::Opened { .. }
            | Outcome::Closed
            | Outcome::Destroyed
            | Outcome::Closure(_)
            | Outcome::Failed { .. } => {}
        }
    }

    fn log_read(&mut self, ctx: &mut Context, read: &LogRead, entries: Vec<Entry>) {
        match read.purpose {
            ReadFor::Apply => self.applying().on_read(ctx, read.from, entries),
            ReadFor::Send(to) => self.sender().on_read(ctx, to, read.from, &entries),
        }
    }

    fn pump_apply(&mut self, ctx: &mut Context) {
        self.applying().pump(ctx);
    }

    fn on_tick(&mut self, ctx: &mut Context) {
        if self.leads() && self.owes_heartbeat(ctx) {
            self.step(ctx, Event::HeartbeatTimeout);
        }
        let stall = ctx.options.timers.disk_stall.as_millis() as u64;
        if self.waits_for_disk.is_some_and(|since| ctx.now.since(since) >= stall) {
            self.waits_for_disk = Some(ctx.now);
            self.step(ctx, Event::DiskStalled);
        }
        self.replication.waiting().into_iter().for_each(|peer| self.sender().pump(ctx, peer));
        if let Some(step_down) = space::step_down(ctx, &self.core) {
            self.step(ctx, step_down);
            self.election.resign();
        }
        let transfer = self.slow_leader.tick(ctx, &self.core, &self.apply);
        self.step(ctx, transfer);
        if self.apply.lacks_space() {
            self.pump_apply(ctx);
        }
        self.measure_lag(ctx);
        self.update_crashed(&mut ctx.requests);
        self.follow_priorities(ctx);
        self.bridge_partition(ctx);

        let expired = self.proposals.take_expired(ctx.now);
        abandon(ctx, &mut self.intake, expired, EXPIRED);
        self.intake.expire(ctx);
        if self.intake.reads.repeats(ctx.now, ctx.heartbeat_ms(), self.core.state.leader()) {
            self.ask_read_index(ctx);
        }
        self.flush_arrived(ctx);

        self.receiving.expire(ctx, &self.core);
        for to in self.sending.stalled(ctx, &self.core) {
            let failed = self.sending.fail(ctx, &self.core, to);
            self.step(ctx, failed);
        }
        self.track_catch_up(ctx);
        self.pump_snapshots(ctx);
        self.copies.forget_ended(&ctx.net, &self.core);
        if !self.is_busy() {
            self.log.evict(ctx, &self.core, self.apply.applied.index);
            self.shrink_to(QUEUE_ITEMS_KEPT);
        }
    }

    fn activity(&self, ctx: &Context) -> Activity {
        super::quiet::activity(self, ctx)
    }

    fn shrink_to(&mut self, items: usize) {
        self.intake.shrink_to(items);
        self.outbox.shrink_to(items);
        self.proposals.shrink_to(items);
        self.log.tail.shrink_to(items);
    }

    fn on_timer(&mut self, ctx: &mut Context) {
        let minimum = self.election.minimum_timeout(ctx.now);
        self.step(ctx, minimum);
        if self.election.expires(ctx, &self.core, self.membership.is_removed()) {
            self.election_timeout(ctx);
        }
        self.election.arm(&mut ctx.timers, &self.core);
        for learner in self.copies.peers() {
            self.sender().pump(ctx, learner);
        }
        self.pump_snapshots(ctx);
    }

    fn campaign(&mut self, ctx: &mut Context) {
        if self.election.takes_permit(ctx, &self.core) {
            self.election_timeout(ctx);
        }
    }

    fn reachable(&mut self, ctx: &mut Context, peer: NodeId) {
        if self.core.config().is_voter(peer) {
            self.election.end_backoff(ctx, &self.core);
        }
    }

    fn unreachable(&mut self, ctx: &mut Context, peer: NodeId) {
        self.sending.on_disconnect(peer);
        self.replication.forget(ctx, &self.core, peer);
        if self.leads() {
            self.step(ctx, Event::Unreachable { peer });
        }
    }

    fn bulk_lost(&mut self, ctx: &mut Context, peer: NodeId) {
        self.sending.on_disconnect(peer);
        if self.replication.has_bulk(peer) {
            self.unreachable(ctx, peer);
        }
    }

    fn resume_transfer(&mut self, ctx: &mut Context, peer: NodeId) {
        self.sender().pump(ctx, peer);
        self.pump_snapshots(ctx);
    }

    fn absent_at(&mut self, peer: NodeId) {
        self.membership.mark_absent(&self.core, peer);
    }

    fn recover(&mut self, ctx: &mut Context) {
        let nonce = ctx.numbers.random(1..=u64::MAX);
        self.step(ctx, Event::Recover { nonce });
    }

    fn state_durable(&mut self, at: EntryId) {
        self.log.durable_state = at.max(self.log.durable_state);
    }

    fn wants_checkpoint(&self, ctx: &Context) -> bool {
        self.log.is_long(ctx, &self.core, self.apply.applied.index)
    }

    fn compact_if_long(&mut self, ctx: &mut Context) {
        self.track_catch_up(ctx);
        if self.log.is_long(ctx, &self.core, self.log.durable_state.index) {
            self.take_snapshot(ctx);
        }
    }

    fn log_length(&self) -> Length {
        let log = &self.core.state.log;
        let bytes = self.log.size.bytes().saturating_sub(self.log.retained.bytes);
        Length { entries: log.last().0 - log.base().index.0, bytes }
    }

    fn compact_to(&mut self, ctx: &mut Context, most: Length) {
        // While a snapshot is being installed, the log begins behind it already.
        if self.core.state.log.base().index <= self.apply.applied.index {
            self.track_catch_up(ctx);
            let taken = self.log.take_snapshot(ctx, &self.core, most);
            self.step(ctx, taken);
        }
    }

    fn take_snapshot(&mut self, ctx: &mut Context) -> Index {
        self.compact_to(ctx, Length::UNLIMITED);
        self.log.snapshot.index
    }

    fn leads(&self) -> bool {
        self.core.leads()
    }

    fn leader(&self) -> Option<NodeId> {
        let is_disputed = self.histories.disputed_by(&self.core).is_some();
        self.core.state.leader().filter(|_| !is_disputed && !self.election.is_overdue())
    }

    fn condition(&self) -> Condition {
        let (core, state) = (&self.core, &self.core.state);
        let is_recovering = matches!(state.role, Role::Recovering(_))
            || self.apply.applied < state.hard.held
            || self.histories.disputed_by(core).is_some();
        let trouble = (self.membership.is_removed().then_some(Trouble::Removed))
            .or_else(|| is_recovering.then_some(Trouble::Recovering))
            .or_else(|| {
                if core.config().is_voter(state.id) {
                    self.lag.trouble()
                } else {
                    self.lag.learners_trouble()
                }
            });
        let lineage = self.histories.lineage(core);
        let (term, configured_at) = (state.hard.term, state.log.configured_at());
        Condition { leader: self.leader(), trouble, forwards: true, lineage, term, configured_at }
    }

    fn is_busy(&self) -> bool {
        !self.intake.is_empty() || self.proposals.len() > 0 || self.outbox.pending() > 0
    }

    fn rest(&self, ctx: &Context) -> Option<Rest> {
        super::quiet::rest(self, ctx)
    }

    fn unacknowledged(&self) -> Vec<NodeId> {
        super::quiet::unacknowledged(self)
    }

    fn others(&self) -> Vec<NodeId> {
        self.core.config().members().filter(|member| *member != self.core.state.id).collect()
    }

    fn is_quorum(&self, has: &dyn Fn(NodeId) -> bool) -> bool {
        self.core.config().is_quorum(has)
    }

    // Heartbeats go on until the last follower sleeps. An append that brings anything ends the rest.
    fn disturbance(&self, _: NodeId, header: &ExtendedHeader, _: &[u8]) -> quiet::Event {
        match header.message_type {
            MessageType::AppendEntries | MessageType::AppendEntriesResponse => quiet::Event::Check,
            _ => quiet::Event::Activity,
        }
    }

    fn hear_sleeper(&mut self, _: &Context, _: NodeId) {}

    fn wake(&mut self, ctx: &mut Context) {
        super::quiet::wake(self, ctx);
    }

    fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        abandon(ctx, &mut self.intake, self.proposals.take_all(), STOPPED);
        self.intake.dismiss(ctx, rejection);
    }

    fn release(&mut self, ctx: &mut Context) {
        ctx.leadership.campaigns.end(self.core.key.local.0);
        self.log.clear(&mut ctx.quotas, self.core.state.log.last());
        self.apply.release(&mut ctx.quotas);
    }

    fn fill(&self, status: &mut GroupStatus, ctx: &Context) {
        super::status::fill(self, status, ctx);
    }

    fn summarize(&self, summary: &mut Summary, ctx: &Context) {
        let (core, config) = (&self.core, self.core.config());
        summary.voters = config.voters().map(|id| id.0).collect();
        summary.learners =
            config.members().filter(|id| !config.is_voter(*id)).map(|id| id.0).collect();
        summary.epoch = core.state.hard.term.0;
        summary.applied = self.apply.applied.index.0;
        summary.lacks_space = core.leads() && space::rejects_writes(ctx, core).is_some();
        summary.set_load(&self.intake, ctx.now);
    }

    fn extent(&self) -> Extent {
        let state = &self.core.state;
        Extent {
            first: state.log.base().index.next(),
            last: state.log.last(),
            commit: state.commit,
        }
    }

    fn tail(&self) -> &Tail {
        &self.log.tail
    }

    fn broken(&mut self) -> Option<Halt> {
        self.broken.take()
    }
}

impl Replica {
    /// The timer of the commit notice has expired.
    pub(crate) fn send_commit_notice(&mut self, ctx: &mut Context) {
        self.step(ctx, self.commit_notice.is_due().then_some(Event::HeartbeatTimeout));
    }

    fn update_crashed(&self, requests: &mut Requests) {
        let (core, state) = (&self.core, &self.core.state);
        requests.crashed.update(core.key.local, self.apply.given, || {
            let commit = core.id_at(state.commit);
            crash::raft_floor(state.hard.term, commit, core.leads(), self.leader_commit)
        });
    }

    fn owes_heartbeat(&self, ctx: &Context) -> bool {
        let (pace, broadcast) = (&ctx.leadership.pace, self.commit_notice.broadcast());
        if self.cadence.skips_first_beat(ctx, broadcast) {
            return false;
        }
        let is_replaced = || {
            pace.replaces_beat(ctx.now.since(broadcast), &ctx.options.timers)
                && self.activity(ctx) == Activity::IdleLeader
        };
        self.is_busy() || (pace.beats(self.core.key.local.0) && !is_replaced())
    }

    /// Asks for a read index on behalf of all reads that have none.
    fn ask_read_index(&mut self, ctx: &mut Context) {
        let id =
            ReadId { node: ctx.options.node, boot: ctx.options.boot, number: ctx.numbers.next() };
        self.intake.reads.ask(id);
        self.step(ctx, Event::Read { id });
    }

    /// Reads that wait here are asked again, and go to the leader: when the member falls further
    /// behind, and when a member that lags has found a leader. So are those that went to a
    /// leader that it has lost.
    fn measure_lag(&mut self, ctx: &mut Context) {
        let (core, waits_for_disk) = (&self.core, self.waits_for_disk.is_some());
        let committed = core.state.commit.max(self.leader_commit);
        let has_risen =
            self.lag.tick(ctx, &self.apply, core.state.log.last(), committed, waits_for_disk);
        if self.apply.applied < core.state.hard.held {
            self.lag.allow_for_copy();
        }
        let lags = self.lag.level() != Level::KeepsUp;
        let leader = lags.then(|| reader(&ctx.net, core, &self.histories)).flatten();
        let before = std::mem::replace(&mut self.reader, leader);
        if let Some(old) = before.filter(|old| core.state.leader() != Some(*old)) {
            let went_there = |it: &Forwarded| it.is_query && (it.group, it.to) == (core.group, old);
            ctx.abandon_forwarded(went_there);
        }
        if leader.is_some() && (has_risen || leader != before) {
            self.intake.reject_reads(ctx, &Rejection::NotLeader { leader });
        }
    }

    fn applied(&mut self, ctx: &mut Context, through: EntryId, answers: Vec<(Index, Answer)>) {
        self.apply.done(ctx, self.core.group, through);
        if self.proposals.len() > 0 {
            self.cadence.on_write(ctx, self.core.key.local);
        }
        if let Some(index) = self.proposals.answer(ctx, &self.core, &mut self.intake, answers) {
            self.commit_notice.hurry(ctx.now, &mut ctx.notices, &self.core, index);
        }
        self.step(ctx, Event::Applied { through: through.index });
        self.log.evict(ctx, &self.core, self.apply.applied.index);
    }

    fn election_timeout(&mut self, ctx: &mut Context) {
        self.election.draw(ctx, &self.core);
        // A recovering member may have believed an outdated notice, and be needed as a voter.
        let is_recovering = matches!(self.core.state.role, Role::Recovering(_));
        if is_recovering || !self.membership.is_removed() {
            let led = self.leads();
            self.step(ctx, Event::ElectionTimeout);
            if !led {
                self.membership.ask_if_removed(&mut ctx.net, &self.core);
            }
        }
        self.election.arm(&mut ctx.timers, &self.core);
    }
}
