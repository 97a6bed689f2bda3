//! What is around a node's machines: in production its event loop and its threads.

use super::{
    aims::Thread,
    bug::Bug,
    cluster::{Cluster, Event},
    disk::Loss,
    life::REGISTRY_TICKETS,
    network::{Packet, Side},
    plan::{MILLI, Micros},
};
use rand::RngExt;
use roadstead::{
    applier::Done,
    shard::{Input, Lifecycle, Millis, Outputs, Response},
    store::{Backlog, Completion, StorageError, Submission},
};
use roadstead_spec::{GroupId, NodeId, wire::Lane};
use std::time::Duration;

/// Longest time between an input and the turn that sees it.
const WAKE_MAX: Micros = MILLI / 5;

impl Cluster {
    /// A node has something to look at.
    pub(super) fn wake(&mut self, id: NodeId, life: u64) {
        let moment = self.now + self.rng.random_range(1..=WAKE_MAX);
        self.wake_at(id, life, moment);
    }

    fn wake_at(&mut self, id: NodeId, life: u64, moment: Micros) {
        let Some(current) = self.life(id, life) else { return };
        if current.wake.is_none_or(|earlier| moment < earlier) {
            current.wake = Some(moment);
            self.at(moment, Event::Turn { node: id, life });
        }
    }

    pub(super) fn turn_due(&mut self, id: NodeId, life: u64) {
        let (now, no_room) = (self.now, self.plan.bug == Some(Bug::NoRoom));
        let Some(current) = self.life(id, life) else { return };
        // A turn that was moved forward leaves its old place on the calendar.
        if current.wake.is_none_or(|moment| moment > now)
            || self.postponed(id, || Event::Turn { node: id, life })
        {
            return;
        }
        let Some(current) = self.nodes[id.0 as usize - 1].life.as_mut() else { return };
        current.wake = None;
        current.poll_rollback_timers(now);
        let (clock, backlog) =
            (current.clock(now), if no_room { Backlog::Full } else { current.backlog() });
        self.owed.before_turn(id, current);
        let outputs = current.shard.turn(clock, backlog, &mut current.inbox);
        let owed = self.owed.after_turn(id, current, &outputs);
        self.aim_at_outputs(id, &outputs);
        self.carry_out(id, life, outputs);
        if let Err(what) = owed {
            self.evidence.owes(id, &what);
        }
        let Some(current) = self.life(id, life) else { return };
        let deadline = current.shard.next_deadline();
        if deadline != Millis::NEVER
            && let Some(moment) = current.moment(deadline)
        {
            self.wake_at(id, life, moment.max(now + 1));
        }
    }

    /// In the order of production: the record, the disk, the frames, the jobs.
    fn carry_out(&mut self, id: NodeId, life: u64, outputs: Outputs) {
        self.record(id, &outputs.trace);
        if outputs.local.iter().any(|it| it.1.is_done()) || !outputs.peers.is_empty() {
            self.node(id).past.spoke.insert(life);
        }
        let Some(current) = self.life(id, life) else { return };
        current.waiting.extend(outputs.submissions);
        current.jobs.extend(outputs.jobs);
        current.reads.extend(outputs.log_reads);
        let reads = current.reads.len();
        self.start_disk(id, life);
        for (way, frames) in outputs.peers {
            let frames = match &mut self.liar {
                Some(liar) if liar.node == id => liar.twist(way.0, frames),
                Some(liar) if liar.node == way.0 => {
                    liar.overhear(&frames);
                    frames
                }
                _ => frames,
            };
            self.send_to_peer(id, life, way, frames);
        }
        for frames in outputs.legacy_requests {
            self.send_bytes(frames.conn.0, Side::Dialer, frames.frames);
        }
        for frames in outputs.legacy_answers {
            self.send_bytes(frames.conn.0, Side::Acceptor, frames.frames);
        }
        for (conn, _) in outputs.closes {
            self.close_here(id, life, conn.0);
        }
        self.start_applier(id, life);
        for _ in 0..reads {
            let moment = self.disk_moment(id);
            self.at(moment, Event::Read { node: id, life });
        }
        let mut replies =
            Vec::from_iter(outputs.local.into_iter().map(|it| (it.0, Response::from(it.1))));
        self.spoiler.replies(&mut replies);
        for (token, response) in replies {
            self.answer(token, &response);
        }
        for lifecycle in outputs.lifecycle {
            self.lifecycle(id, life, lifecycle);
        }
    }

    fn lifecycle(&mut self, id: NodeId, life: u64, lifecycle: Lifecycle) {
        match lifecycle {
            Lifecycle::Opened(group) => self.opened(id, life, group),
            // Whoever lies may fall for it.
            Lifecycle::Failed(group, _)
                if self.node(id).damaged.is_some()
                    || self.plan.lies(id)
                    || self.may_stop(id, group) =>
            {
                self.opened(id, life, group)
            }
            Lifecycle::Failed(group, reason) => {
                self.violated(Some(id), format!("group {group} has stopped on node {id}: {reason}"))
            }
            Lifecycle::Invited(group, incarnation, invitation) => {
                let Some(current) = self.life(id, life) else { return };
                current.join(group, incarnation, invitation);
                self.start_disk(id, life);
            }
            Lifecycle::Joins(joining) => {
                self.life(id, life).into_iter().for_each(|it| it.join_epoch((*joining).clone()));
                self.start_disk(id, life);
            }
            Lifecycle::Signers(group, members) => {
                let fence = self.life(id, life).and_then(|it| {
                    it.registry.set_signers(group, members);
                    it.witnesses.recount(|peer| it.registry.pbft_groups(peer))
                });
                if fence.is_some() {
                    self.tell_of_loss(id, life, id, fence);
                }
            }
            Lifecycle::Left(group, hard) => {
                self.life(id, life).into_iter().for_each(|it| it.leave(group, hard));
                self.start_disk(id, life);
            }
            Lifecycle::Stores(stores) => {
                self.life(id, life).into_iter().for_each(|it| it.learn_stores(&stores));
                self.start_disk(id, life);
            }
            Lifecycle::Lost(_, leader) => {
                let fence = self.life(id, life).and_then(|it| it.witnesses.accused());
                self.tell_of_loss(id, life, leader, fence);
            }
            Lifecycle::Diverged(key, group) => self.yields(id, life, key, group),
            Lifecycle::SnapshotTaken(..)
            | Lifecycle::Destroyed(_)
            | Lifecycle::Removed(_)
            | Lifecycle::Addresses(_) => {}
        }
    }

    fn opened(&mut self, id: NodeId, life: u64, group: GroupId) {
        if self.life(id, life).is_some_and(|current| current.opening.remove(&group)) {
            self.open_port(id, life);
        }
    }

    /// When all groups are open the port is, too.
    pub(super) fn open_port(&mut self, id: NodeId, life: u64) {
        if self.life(id, life).is_some_and(|current| current.opening.is_empty()) {
            for peer in self.plan.members().into_iter().filter(|peer| *peer != id) {
                self.at(self.now, Event::Dial { node: id, life, peer, lane: Lane::Control });
            }
        }
    }

    /// Sends from one end of a connection to the other.
    pub(super) fn send_bytes(&mut self, conn: u64, from: Side, bytes: Vec<u8>) {
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(from)) else {
            return;
        };
        if bytes.is_empty() || end.closed {
            return;
        }
        end.bytes_sent += bytes.len();
        self.send(conn, from.other(), Packet::Bytes(bytes));
    }

    pub(super) fn send(&mut self, conn: u64, to: Side, packet: Packet) {
        for moment in self.network.send(self.now, conn, to, packet) {
            self.at(moment, Event::Arrive { conn, to });
        }
    }

    pub(super) fn disk_moment(&mut self, id: NodeId) -> Micros {
        let slow = self.node(id).disk_slow;
        let longest = self.plan.tuning.disk_max + slow;
        self.now + self.rng.random_range(MILLI / 20..=longest)
    }

    /// The disk takes the next round, if it has none.
    pub(super) fn start_disk(&mut self, id: NodeId, life: u64) {
        let Some(current) = self.life(id, life) else { return };
        if !current.round.is_empty() || current.waiting.is_empty() {
            return;
        }
        current.round = std::mem::take(&mut current.waiting);
        if self.plan.bug == Some(Bug::EarlyDurable)
            && let Some(current) = self.life(id, life)
        {
            let early = current.round.iter().map(Submission::completion).collect();
            self.durable(id, life, early);
        }
        let moment = self.disk_moment(id);
        self.at(moment, Event::Disk { node: id, life });
    }

    pub(super) fn disk_done(&mut self, id: NodeId, life: u64) {
        if self.postponed(id, || Event::Disk { node: id, life }) {
            return;
        }
        if let Some(until) = self.stalls(id, Thread::Storage) {
            return self.at(until, Event::Disk { node: id, life });
        }
        let due = Bug::is_due(self.events());
        let Some(current) = self.life(id, life) else { return };
        let mut round = std::mem::take(&mut current.round);
        let omitted = self.spoiler.round(due, &mut round);
        self.aim_at_round(id, &round);
        let has_vote = round.iter().any(Submission::carries_hard_state);
        let witnessed = self.node(id).disk.witness_syncs();
        let Some(outcome) = self.write_round(id, &mut round) else { return };
        match outcome {
            Ok(written) => {
                if has_vote && self.node(id).disk.witness_syncs() == witnessed {
                    self.evidence
                        .owes(id, "a term or a vote is reported before the witness has it");
                }
                if !written.is_empty() {
                    self.outdate_copies(id, life);
                }
                let mut completions = [omitted, written].concat();
                self.spoiler.completions(&mut completions);
                self.durable(id, life, completions);
                self.start_disk(id, life);
            }
            Err(error) => self.disk_failed(id, &error.to_string()),
        }
    }

    /// Writes to the disk of a running node, under the oracle's eyes.
    fn write_round(
        &mut self,
        id: NodeId,
        round: &mut Vec<Submission>,
    ) -> Option<Result<Vec<Completion>, StorageError>> {
        let life = self.nodes[id.0 as usize - 1].life.as_mut()?;
        let groups = round.iter().filter_map(|it| Some((life.group_at(it.local)?, it)));
        let written = self.oracle.write(id, groups);
        Some(life.storage.turn(round).inspect(|_| self.oracle.sync(written)))
    }

    fn durable(&mut self, id: NodeId, life: u64, completions: Vec<Completion>) {
        let (registry, groups): (Vec<_>, Vec<_>) =
            completions.into_iter().partition(|done| done.ticket & REGISTRY_TICKETS != 0);
        for done in registry {
            self.peer_settled(id, life, done.ticket);
            self.has_written(id, life, done.ticket);
            let now = self.now;
            self.life(id, life).into_iter().for_each(|it| it.change_durable(now, done.ticket));
        }
        self.hand_over(id, life, Input::Durable(groups));
    }

    /// What a stalled thread says comes afterwards, and keeps its order.
    fn answer_of(&mut self, thread: Thread, id: NodeId, life: u64, input: Input) {
        match self.node(id).stalled.get(&thread).copied().filter(|until| *until >= self.now) {
            Some(until) => self.at(until, Event::Late { node: id, life, input: input.into() }),
            None => self.hand_over(id, life, input),
        }
    }

    /// A thread tells the event loop something.
    pub(super) fn hand_over(&mut self, id: NodeId, life: u64, input: Input) {
        if let Some(current) = self.life(id, life) {
            current.inbox.push(input);
            self.wake(id, life);
        }
    }

    /// The only reason for a disk to fail here is that its power did.
    fn disk_failed(&mut self, id: NodeId, error: &str) {
        if self.node(id).disk.power.is_out() {
            self.crash(id, Loss::Power);
            self.start_soon(id);
        } else {
            self.violated(Some(id), format!("the disk of node {id} fails: {error}"));
        }
    }

    fn start_applier(&mut self, id: NodeId, life: u64) {
        let moment = self.now + self.rng.random_range(1..=2 * MILLI);
        if self.life(id, life).is_some_and(|current| !current.jobs.is_empty()) {
            self.apply_at(id, life, moment);
        }
    }

    fn apply_at(&mut self, id: NodeId, life: u64, moment: Micros) {
        let Some(current) = self.life(id, life) else { return };
        if current.apply_at.is_none_or(|earlier| moment < earlier) {
            current.apply_at = Some(moment);
            self.at(moment, Event::Apply { node: id, life });
        }
    }

    pub(super) fn apply(&mut self, id: NodeId, life: u64) {
        let (now, due) = (self.now, Bug::is_due(self.events()));
        let Some(current) = self.life(id, life) else { return };
        // A turn that was moved forward leaves its old place on the calendar.
        if current.apply_at.is_none_or(|moment| moment > now)
            || self.postponed(id, || Event::Apply { node: id, life })
        {
            return;
        }
        if let Some(until) = self.stalls(id, Thread::Applier) {
            return self.at(until, Event::Apply { node: id, life });
        }
        let Some(current) = self.life(id, life) else { return };
        current.apply_at = None;
        let clock = current.since_start(now);
        let mut jobs = std::mem::take(&mut current.jobs);
        let mut answers = self.spoiler.jobs((id, life), due, &mut jobs);
        let Some(current) = self.life(id, life) else { return };
        match current.applier.turn(clock, &mut jobs) {
            Ok(done) => {
                answers.extend(done);
                self.done(id, life, answers);
            }
            Err(error) => return self.disk_failed(id, &error.to_string()),
        }
        self.want_sync(id, life);
        let Some(current) = self.life(id, life) else { return };
        if let Some(due) = current.applier.background_due() {
            let moment = current.moment_of(due.max(clock + Duration::from_micros(1)));
            self.apply_at(id, life, moment);
        }
    }

    fn want_sync(&mut self, id: NodeId, life: u64) {
        let Some(current) = self.life(id, life) else { return };
        if let Some(ticket) = current.applier.sync_wanted() {
            current.sync = Some(ticket);
            let moment = self.disk_moment(id);
            self.at(moment, Event::Synced { node: id, life });
        }
    }

    pub(super) fn state_synced(&mut self, id: NodeId, life: u64) {
        if self.postponed(id, || Event::Synced { node: id, life }) {
            return;
        }
        let Some(ticket) = self.life(id, life).and_then(|current| current.sync.take()) else {
            return;
        };
        match ticket.sync() {
            Ok(synced) => {
                let Some(current) = self.life(id, life) else { return };
                let done = current.applier.synced(&synced);
                self.done(id, life, done);
                self.want_sync(id, life);
            }
            Err(error) => self.disk_failed(id, &error.to_string()),
        }
    }

    fn done(&mut self, id: NodeId, life: u64, mut done: Vec<Done>) {
        let due = Bug::is_due(self.events());
        self.spoiler.done(id, due, &mut done);
        if !done.is_empty() {
            self.answer_of(Thread::Answers, id, life, Input::Done(done));
        }
    }

    pub(super) fn log_read(&mut self, id: NodeId, life: u64) {
        if self.postponed(id, || Event::Read { node: id, life }) {
            return;
        }
        let spoiler = &self.spoiler;
        let Some(current) =
            self.nodes[id.0 as usize - 1].life.as_mut().filter(|current| current.number == life)
        else {
            return;
        };
        let Some(read) = current.reads.pop_front() else { return };
        let from = spoiler.read_from(read.from);
        let mut entries =
            current.reader.read(read.key.local, from, read.entries_max, read.bytes_max);
        if spoiler.read(entries.as_deref_mut().unwrap_or_default()) {
            let input = Input::LogRead { read, entries: entries.map_err(|it| it.to_string()) };
            self.answer_of(Thread::Reader, id, life, input);
        }
    }

    /// Ends a node in order: it passes its groups on, takes no request in any more, and stops after
    /// a while.
    pub(super) fn part(&mut self, id: NodeId, after: Micros) {
        let now = self.now;
        let Some(life) = self.node(id).life.as_mut() else { return };
        let number = life.number;
        life.shard.end(life.clock(now), Duration::from_micros(after / 2));
        self.wake(id, number);
        self.at(now + after, Event::Stop { node: id, life: number });
    }

    /// The disk does what waits for it, and the last record says that the process ended.
    pub(super) fn stop(&mut self, id: NodeId, life: u64) {
        let Some(life) = self.life(id, life) else { return };
        let last = life.shard.end_trace();
        let mut round = Vec::from_iter(life.round.drain(..).chain(life.waiting.drain(..)));
        self.record(id, &last);
        match self.write_round(id, &mut round) {
            Some(Err(error)) => self.disk_failed(id, &error.to_string()),
            _ => self.crash(id, Loss::Process),
        }
    }
}
