//! The shard's calls into a PBFT group: each is passed on to the parts that it concerns.

use super::{Replica, apply, evidence::equivocation, state_transfer::Snapshot, step::NO_PAYLOAD};
use crate::{
    condition::{Condition, Trouble},
    context::{Context, Network, Requests},
    halt::Halt,
    intake::{Intake, STOPPED, machine_request},
    io::{LogRead, Operation, Origin, ReadFor, ReplyTo, Request},
    member::{Extent, Length, Member},
    tail::Tail,
};
use roadstead_api::types::{GroupState, GroupStatus, Queues, Role};
use roadstead_applier::Outcome;
use roadstead_base::{
    frame::Frame,
    outcome::{self, Reason},
    response::Rejection,
};
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Ticket,
    pbft::{Event, Hard},
    quiet::{self, Rest},
    trace::{EpochFact, PbftFact},
    wire::{
        ExtendedHeader, WireError,
        body::{Consistency, PbftBody, Standing},
    },
};
use roadstead_store::entry::Entry;

impl Member for Replica {
    fn request(&mut self, ctx: &mut Context, origin: Origin, mut request: Request) {
        self.update_crashed(&mut ctx.requests);
        ctx.requests.crashed.strengthen(self.core.key.local, origin, &mut request);
        if let Some(rejection) = self.without_vote(&request) {
            return self.clients.intake.reject(ctx, request.reply, rejection);
        }
        let (is_cut_off, is_congested) = (self.epoch.timer.is_cut_off, self.outbox.is_congested());
        self.clients.admit(ctx, &self.core, request, &self.apply, (is_cut_off, is_congested));
    }

    fn intake(&mut self) -> &mut Intake {
        &mut self.clients.intake
    }

    fn flush_arrived(&mut self, ctx: &mut Context) {
        self.clients.flush(ctx, &self.core, &self.peers, &mut self.epoch.batcher);
        self.settle(ctx);
    }

    fn frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let (_, body) = PbftBody::decode(header, &frame.body)?;
        let malformed = |why| WireError::Body { of: header.message_type, why };
        self.receive(ctx, from, body, &frame.body).map_err(malformed)?;
        self.settle(ctx);
        Ok(())
    }

    fn durable(&mut self, ctx: &mut Context, ticket: Ticket) {
        let is_saving_members = !self.log.are_members_saved();
        if self.log.on_durable(ticket) {
            if is_saving_members {
                self.core.trace_epoch(&mut ctx.records, || EpochFact::Saved(ticket));
            }
            self.release_entries(ctx);
            return self.settle(ctx);
        }
        self.core.trace(&mut ctx.records, || PbftFact::Durable(ticket));
        let mut actions = Vec::new();
        self.outbox.durable(ticket, &mut actions);
        self.slow_primary.on_durable(ctx, self.epoch.timer.disk_wait);
        self.epoch.timer.disk_wait = (self.outbox.pending() > 0).then_some(ctx.now);
        self.execute(ctx, actions, &NO_PAYLOAD);
        self.settle(ctx);
    }

    fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        let core = &self.core;
        match outcome {
            Outcome::Applied { through, answers, content } => {
                core.trace(&mut ctx.records, || PbftFact::Applied(content));
                self.apply.done(ctx, core.group, through);
                self.clients.on_applied(ctx, core, &self.log.tail, through, answers);
                self.clients.intake.run_reads(ctx, self.apply.given);
                self.clients.flush(ctx, core, &self.peers, &mut self.epoch.batcher);
                self.log.evict(ctx, self.apply.applied.index, self.is_busy());
            }
            // Of the commands that time brings about, only the primary's are proposed.
            Outcome::Proposes { commands, .. } if self.clients.intake.outage.is_known() => {
                // An expiry does not pass the intake, which dates other commands.
                if self.core.leads() && !commands.is_empty() {
                    self.clients
                        .intake
                        .date_journal(ctx, |ctx| super::time::of_quorum(ctx, &self.core));
                }
                for command in commands {
                    if let Some(command) = self.expiries.take(ctx, &self.core, command)
                        && self.core.leads()
                    {
                        let request = machine_request(ctx, command);
                        self.request(ctx, Origin::Node, request);
                    }
                }
                self.clients.flush(ctx, &self.core, &self.peers, &mut self.epoch.batcher);
                self.clients.order_expiries(
                    ctx,
                    &self.core,
                    &mut self.epoch.batcher,
                    &mut self.expiries,
                );
            }
            Outcome::OutageNoted => {
                self.clients.intake.outage.noted();
                self.expiries.on_outage();
            }
            Outcome::Installed { applied, .. } => {
                core.trace(&mut ctx.records, || PbftFact::Installed(applied));
                self.apply.done(ctx, core.group, applied);
            }
            Outcome::SnapshotOpened { transfer, .. } => {
                if self.checkpoints.is_hashing(Snapshot(transfer.number)) {
                    Snapshot(transfer.number).read(&mut ctx.out, core, 0);
                }
            }
            Outcome::SnapshotChunk { transfer, chunk } => {
                if !self.checkpoints.is_hashing(Snapshot(transfer.number)) {
                    self.epoch.state_sender.on_chunk(ctx, core, Snapshot(transfer.number), chunk);
                } else if let Some(vote) = self.checkpoints.hash(ctx, core, &chunk) {
                    self.count_checkpoint(ctx, core.state.id, vote);
                }
            }
            Outcome::SnapshotGone { transfer, .. } => {
                self.epoch.state_sender.on_snapshot_gone(ctx, core, Snapshot(transfer.number));
                self.checkpoints.on_snapshot_gone(Snapshot(transfer.number));
            }
            Outcome::StageWants { transfer, sequence } => {
                self.state_receiver.pull(&mut ctx.net, core, transfer, sequence);
            }
            Outcome::Staged { transfer, epoch, .. } => {
                if let Some(event) = self.state_receiver.on_staged(&self.log.chain, transfer, epoch)
                {
                    self.step(ctx, event, &NO_PAYLOAD);
                    // If the step has not taken the state, it is not needed any more.
                    self.state_receiver.abort(&mut ctx.out, &self.core);
                }
            }
            Outcome::StageRefused { transfer, .. } => self.state_receiver.on_refused(transfer),
            // The shard answers queries, and opens and closes groups.
            Outcome::Proposes { .. }
            | Outcome::Answered { .. }
            | Outcome::Behind { .. }
            | Outcome::Digested { .. }
            | Outcome::Corrupt { .. }
            | Outcome::Opened { .. }
            | Outcome::Closed
            | Outcome::Destroyed
            | Outcome::Closure(_)
            | Outcome::Failed { .. } => {}
        }
        self.settle(ctx);
    }

    fn log_read(&mut self, ctx: &mut Context, read: &LogRead, entries: Vec<Entry>) {
        if let ReadFor::Send(to) = read.purpose {
            self.fetch_server.on_read(ctx, &self.core, &self.log, to, &entries);
        } else if let Some(entries) =
            apply::on_log_read(&mut ctx.out, self.core.key, &mut self.apply, read.from, entries)
        {
            self.give(ctx, entries);
            self.pump_apply(ctx);
        }
        self.settle(ctx);
    }

    fn pump_apply(&mut self, ctx: &mut Context) {
        let key = self.core.key;
        while let Some(entries) = apply::next_entries(ctx, key, &mut self.apply, &self.log.tail)
            && self.give(ctx, entries)
        {}
    }

    fn on_tick(&mut self, ctx: &mut Context) {
        self.tick_handover(ctx);
        self.update_crashed(&mut ctx.requests);
        if self.apply.lacks_space() {
            self.pump_apply(ctx);
        }
        self.track_laggards(ctx);
        let core = &self.core;
        self.epoch.timer.ticks_since_commit += 1;
        if ctx.leadership.pace.beats(core.key.local.0) || self.is_busy() {
            self.multicast_standing(&mut ctx.net);
        }
        self.clients.expire(ctx);
        self.clients.drop_future_times(ctx, core);
        self.clients.flush(ctx, core, &self.peers, &mut self.epoch.batcher);

        let needs_state = !self.is_removed()
            && self.epoch.timer.is_stalled()
            && self.epoch.catch_up.needs_state(&ctx.net, core, &self.peers);
        self.epoch.state_sender.tick(ctx, core, self.checkpoints.has_digest_pending());
        self.state_receiver.tick(ctx, core, needs_state);
        if self.is_checkpoint_wanted()
            && self.checkpoints.add_unordered(ctx, &self.log, self.apply.given)
        {
            self.take_checkpoint(ctx);
        }
        let core = &self.core;
        self.checkpoints.check_overdue(ctx, core, &self.log);

        let unserved = self.clients.bundles.oldest(self.apply.released);
        self.epoch.timer.update(ctx, core, &self.peers, &self.epoch.batcher, unserved);
        if self.epoch.timer.poll_retransmit(ctx, core) {
            self.sending().retransmit(&ctx.options, &mut ctx.net);
        }
        let core = &self.core;
        let change = self.epoch.handover.unordered(&self.log).map(|(_, since)| *since);
        let oldest = self.clients.bundles.oldest(core.committed()).into_iter().chain(change).min();
        // A primary without a quorum stays in its view, and backups refuse renewals meanwhile.
        if core.leads() && (self.epoch.timer.is_cut_off || self.epoch.timer.is_stuck(ctx, core)) {
            self.clients.intake.report_outage(&mut ctx.out);
        }
        let committed = core.committed().max(self.peers.committed(core));
        let last = core.state.log.last().index;
        self.lag.tick(ctx, &self.apply, last, committed, self.epoch.timer.disk_wait.is_some());
        self.epoch.timer.is_slow = self.slow_primary.check(ctx, self.epoch.timer.disk_wait);
        if core.votes()
            && self.epoch.timer.poll_expired(
                ctx,
                core,
                &self.peers,
                oldest,
                self.checkpoints.overdue,
            )
        {
            self.clients.multicast(&ctx.options, &mut ctx.net, core);
            if !self.epoch.timer.is_ahead(ctx, core) {
                self.step(ctx, Event::Impatient, &NO_PAYLOAD);
            }
        }
        if !self.is_busy() {
            self.log.evict(ctx, self.apply.applied.index, false);
            self.log.tail.rest();
            self.outbox.rest();
            self.epoch.sender.proposal = Default::default();
        }
        self.settle(ctx);
    }

    // For delayed bundles and COMMITs. The view-change timer is polled with each tick.
    fn on_timer(&mut self, ctx: &mut Context) {
        self.flush_arrived(ctx);
    }

    fn campaign(&mut self, _: &mut Context) {}

    fn reachable(&mut self, ctx: &mut Context, peer: NodeId) {
        self.epoch.reminders.on_connect(peer);
        // A bundle that the primary never got would be repeated only along with a complaint.
        if peer == self.core.primary() {
            self.clients.resubmit(ctx, &self.core, &mut self.epoch.batcher);
        }
    }

    // Retransmission covers the frames that were lost.
    fn unreachable(&mut self, ctx: &mut Context, peer: NodeId) {
        self.bulk_lost(ctx, peer);
        self.checkpoints.has_lost_member |= self.core.others().any(|other| other == peer);
    }

    fn bulk_lost(&mut self, ctx: &mut Context, peer: NodeId) {
        self.epoch.state_sender.on_disconnect(&mut ctx.transfers, peer);
        self.epoch.catch_up.on_disconnect(peer);
    }

    fn resume_transfer(&mut self, ctx: &mut Context, _: NodeId) {
        let wanted_checkpoint = self.epoch.state_sender.wants_checkpoint();
        self.epoch.state_sender.pump(ctx, &self.core);
        if self.epoch.state_sender.wants_checkpoint() && !wanted_checkpoint {
            self.multicast_standing(&mut ctx.net);
        }
        self.settle(ctx);
    }

    fn absent_at(&mut self, peer: NodeId) {
        // The others are invited.
        let is_founder = self.core.epoch().number == 0 && self.core.params.members().contains(peer);
        if self.peers.absent.insert(peer) && is_founder {
            roadstead_base::group_warn!(
                group = %self.core.group,
                %peer,
                "the peer is a member, but does not have this group; if the cluster has no \
                 catalog, add the group on that node, with the same generation and members"
            );
        }
    }

    fn recover(&mut self, ctx: &mut Context) {
        self.give_up_key(ctx);
        self.settle(ctx);
    }

    fn state_durable(&mut self, at: EntryId) {
        self.checkpoints.durable = self.checkpoints.durable.max(at);
    }

    fn wants_checkpoint(&self, ctx: &Context) -> bool {
        self.checkpoints.awaits_sync(ctx, &self.log)
            || self.checkpoints.awaits_compaction(ctx, &self.log)
    }

    fn compact_if_long(&mut self, ctx: &mut Context) {
        self.compact_to(ctx, Length::UNLIMITED);
    }

    fn log_length(&self) -> Length {
        let entries = self.core.state.log.last().index.0.saturating_sub(self.log.first.prev().0);
        Length { entries, bytes: self.checkpoints.log_bytes(&self.log) }
    }

    fn compact_to(&mut self, ctx: &mut Context, most: Length) {
        self.track_laggards(ctx);
        self.checkpoints.compact(ctx, &self.core, &mut self.log, most);
        self.checkpoints.request_if_beyond(&self.core, &self.log, most);
    }

    fn take_snapshot(&mut self, ctx: &mut Context) -> Index {
        self.checkpoints.requested = true; // whether there is one is up to the primary
        self.compact_if_long(ctx);
        self.log.first.prev()
    }

    fn leads(&self) -> bool {
        self.core.leads()
    }

    fn leader(&self) -> Option<NodeId> {
        let is_served =
            self.core.has_seat() && !self.epoch.timer.is_cut_off && !self.epoch.timer.is_unserved;
        (self.core.state.hard.entered && is_served).then(|| self.core.primary())
    }

    fn condition(&self) -> Condition {
        Condition {
            leader: self.leader(),
            trouble: (self.is_removed().then_some(Trouble::Removed))
                .or((!self.core.has_seat()).then_some(Trouble::Recovering))
                .or(self.lag.trouble()),
            configured_at: self.core.epoch().base.index,
            term: self.core.view(),
            ..Condition::default()
        }
    }

    fn is_busy(&self) -> bool {
        !self.clients.intake.is_empty()
            || !self.clients.bundles.is_empty()
            || self.outbox.pending() > 0
            || !self.log.is_saved()
            || (self.core.has_uncommitted() && self.core.has_seat())
    }

    fn rest(&self, ctx: &Context) -> Option<Rest> {
        super::quiet::rest(self, ctx)
    }

    // A member has no rest while a connected one reports another position.
    fn unacknowledged(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn others(&self) -> Vec<NodeId> {
        self.core.others().collect()
    }

    fn is_quorum(&self, has: &dyn Fn(NodeId) -> bool) -> bool {
        self.core.params.members().iter().filter(|it| has(*it)).count() >= self.core.quorum()
    }

    // A status that differs ends the rest.
    fn disturbance(&self, from: NodeId, header: &ExtendedHeader, body: &[u8]) -> quiet::Event {
        match PbftBody::decode(header, body) {
            Ok((_, PbftBody::Standing(_))) => quiet::Event::Heartbeat(from),
            _ => quiet::Event::Activity,
        }
    }

    fn hear_sleeper(&mut self, ctx: &Context, from: NodeId) {
        self.peers.last_heard.entry(from).and_modify(|heard| *heard = ctx.now);
    }

    fn wake(&mut self, ctx: &mut Context) {
        super::quiet::wake(self, ctx);
    }

    fn dismiss(&mut self, ctx: &mut Context, rejection: &Rejection) {
        self.clients.abandon_bundles(ctx, STOPPED);
        self.clients.intake.dismiss(ctx, rejection);
    }

    fn release(&mut self, ctx: &mut Context) {
        ctx.quotas.tail_bytes = ctx.quotas.tail_bytes.saturating_sub(self.log.tail.bytes());
        self.apply.release(&mut ctx.quotas);
        self.checkpoints.retained.release(&mut ctx.quotas);
    }

    fn fill(&self, status: &mut GroupStatus, ctx: &Context) {
        let (Extent { first, last, commit }, core) = (self.extent(), &self.core);
        status.state = if core.has_seat() { GroupState::Running } else { GroupState::Recovering };
        status.members = core.params.members().iter().map(|it| it.0).collect();
        status.configuration = Some(self.reconfiguration().configuration());
        status.role = match self.leader() {
            None if !core.has_seat() => Role::Follower,
            None => Role::Candidate,
            Some(_) if core.leads() => Role::Leader,
            Some(_) => Role::Follower,
        };
        status.leader = self.leader().map(|leader| leader.0);
        status.epoch = core.view().0;
        (status.first, status.last, status.commit) = (first.0, last.0, commit.0);
        status.applied = self.apply.applied.index.0;
        status.snapshot = self.checkpoints.stable().unwrap_or_default().0;
        status.queues = Queues {
            mailbox: self.epoch.batcher.queue.len() as u64,
            persist: self.outbox.pending() as u64,
            apply: commit.0.saturating_sub(self.apply.applied.index.0),
            ..self.clients.intake.queues(self.clients.bundles.len())
        };
        let evidence = self.log.record.evidence.iter();
        status.equivocations =
            evidence.filter_map(|it| equivocation(core, &self.membership, it)).collect();
        let leaderless = || self.unavailable(&ctx.net).map(|why| format!("no leader: {why}"));
        status.unavailable = self.reconfiguration().without_seat().or_else(leaderless);
    }

    fn summarize(&self, summary: &mut crate::Summary, ctx: &Context) {
        summary.voters = self.core.params.members().iter().map(|it| it.0).collect();
        summary.learners = self.core.learners.iter().map(|it| it.0).collect();
        summary.epoch = self.core.view().0;
        summary.applied = self.apply.applied.index.0;
        summary.has_liar = !self.log.record.evidence.is_empty();
        summary.set_load(&self.clients.intake, ctx.now);
    }

    fn extent(&self) -> Extent {
        let last = self.core.state.log.last().index;
        Extent { first: self.log.first, last, commit: self.core.committed() }
    }

    fn tail(&self) -> &Tail {
        &self.log.tail
    }

    fn broken(&mut self) -> Option<Halt> {
        self.broken.take().map(Into::into)
    }
}

impl Replica {
    /// Why a node that does not vote refuses a request. A member that is only behind queues it.
    fn without_vote(&self, request: &Request) -> Option<outcome::Outcome> {
        match request.operation {
            _ if self.core.has_seat()
                && self.apply.given.next() >= self.core.epoch().base.index =>
            {
                None
            }
            _ if self.is_removed() && !matches!(request.reply, ReplyTo::Peer { .. }) => {
                Some(Rejection::NoSuchGroup.into())
            }
            // A state that is empty or old has no users yet, and would let everybody read.
            Operation::Query { consistency: Consistency::Stale, .. } => {
                Some(Reason::CatchingUp.into())
            }
            _ => (!self.core.has_seat()).then_some(Rejection::NotLeader { leader: None }.into()),
        }
    }

    fn update_crashed(&self, requests: &mut Requests) {
        let floor = || Some(self.log.chain.last().index);
        requests.crashed.update(self.core.key.local, self.apply.given, floor);
    }

    pub(super) fn multicast_standing(&self, net: &mut Network) {
        if self.core.has_seat() {
            self.core.announce(net, &PbftBody::Standing(self.standing()));
        }
    }

    /// This member's status message.
    pub(super) fn standing(&self) -> Standing {
        let Hard { view, entered, .. } = self.core.state.hard;
        let Extent { first, last, commit: committed } = self.extent();
        let is_overdue = self.checkpoints.overdue.is_some();
        let wants_checkpoint = is_overdue || self.epoch.state_sender.wants_checkpoint();
        Standing { view, entered, committed, last, first, wants_checkpoint }
    }

    /// Why the group has no leader just now.
    fn unavailable(&self, net: &Network) -> Option<String> {
        let core = &self.core;
        let (quorum, members) = (core.quorum(), core.params.members().len());
        let is_away = |id: &NodeId| !net.links.contains(id) || self.peers.absent.contains(id);
        let away: Vec<String> = core.others().filter(is_away).map(|id| id.to_string()).collect();
        if core.others().count() + 1 - away.len() < quorum {
            let away = away.join(", ");
            Some(format!("{quorum} of {members} members are needed; not reachable: {away}"))
        } else if self.epoch.timer.is_cut_off {
            Some(format!("{quorum} members are needed for a quorum, but fewer are responding"))
        } else if !self.log.is_open() && self.leader().is_none() {
            Some(format!(
                "a membership change is in progress: {}",
                self.reconfiguration().configuration().text
            ))
        } else if !core.state.hard.entered {
            Some(format!("a view change (leader change) to view {} is in progress", core.view()))
        } else {
            let why =
                "this node's requests are not being committed; check disks, network and clocks";
            self.epoch.timer.is_unserved.then(|| why.to_owned())
        }
    }
}
