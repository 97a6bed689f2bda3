//! Faults that wait for their moment. A request, a transfer or a read of the log is under way for a
//! few milliseconds, so a fault at a random time seldom meets one, and hardly ever lasts until the
//! next start or term.
//!
//! An aim brings its moment about and waits for it. Then it stalls the thread that has the work,
//! ends the start, term, log or connection that the work began in, and lets the thread go on.

use super::{
    cluster::{Cluster, Event},
    plan::{Fault, FaultKind, MILLI, Micros, Plan, SECOND},
    world,
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use roadstead::api::types::Role;
use roadstead_applier::{Job, Work};
use roadstead_net::port::Frame;
use roadstead_node::probe::View;
use roadstead_shard::{Outputs, ReadFor};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{Header, MessageType, body::SnapshotChunk},
};
use roadstead_store::{Submission, Write};

/// An aim waits so long for its moment, and the next one begins then.
const AIM: Micros = 5 * SECOND / 2;

/// Longer than an election, with a second one if the votes are split.
const ELECTION: Micros = 700 * MILLI;

/// After so long a node that was killed runs again, and knows its leaders.
const RESTART: Micros = 300 * MILLI;

/// Requests of a burst. Their numbers within a start overlap with those of the start before.
const BURST: u64 = 8;

/// What is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// A leader has appended entries.
    Proposal,
    /// A forwarded write has reached the leader.
    Forward,
    /// A leader opens a snapshot for a follower.
    Transfer,
    /// The last chunk of a snapshot has reached its receiver.
    LastChunk,
    /// Entries are read from the log for the applier.
    ReadToApply,
    /// Entries are read from the log for a follower.
    ReadToSend,
    /// A round of the disk has a term or a vote, and other writes.
    SharedVote,
    /// A round cuts off a log or replaces it, and has other writes.
    SharedCut,
    /// A round compacts a log, and has other writes.
    SharedCompaction,
}

/// A thread of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Thread {
    /// It writes the log.
    Storage,
    /// It runs the state machines.
    Applier,
    /// The applier works on, and what it says comes late.
    Answers,
    /// So does what the log's reader has found.
    Reader,
}

impl Thread {
    pub(super) const ALL: [Self; 4] = [Self::Storage, Self::Applier, Self::Answers, Self::Reader];

    /// The name of the worker to stall. The probe holds back the results of the last two instead.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Storage => "storage",
            Self::Applier => "applier",
            Self::Answers => "results of applier",
            Self::Reader => "results of log-reads",
        }
    }
}

/// What ends while the work is under way.
#[derive(Clone, Copy, Debug)]
enum End {
    /// The node is killed twice, and gets requests in each start.
    Start,
    /// It is cut off until the others have elected a leader.
    Term,
    /// It is cut off until the others have compacted their logs, too.
    Log,
    /// Its connections break.
    Connections,
    /// Its power fails during the round of its disk, or right behind it.
    Power,
}

/// Of whom.
#[derive(Clone, Copy, Debug)]
enum Whose {
    /// The node that has the work.
    Own,
    /// The node that the work is from, or for.
    Peer,
}

impl Moment {
    const ALL: [Self; 9] = [
        Self::Proposal,
        Self::Forward,
        Self::Transfer,
        Self::LastChunk,
        Self::ReadToApply,
        Self::ReadToSend,
        Self::SharedVote,
        Self::SharedCut,
        Self::SharedCompaction,
    ];

    /// The threads of which one is stalled, and what may end meanwhile.
    const fn strikes(self) -> (&'static [Thread], &'static [(End, Whose)]) {
        use {End::*, Thread::*, Whose::*};
        match self {
            Self::Proposal => (&[Storage, Applier, Answers], &[(Term, Own), (Log, Own)]),
            Self::Forward => (&[Applier], &[(Start, Peer), (Connections, Peer), (Term, Own)]),
            Self::Transfer => {
                (&[Applier, Answers], &[(Term, Own), (Start, Peer), (Connections, Peer)])
            }
            Self::LastChunk => (&[Applier, Answers], &[(Log, Peer), (Term, Peer), (Power, Own)]),
            Self::ReadToApply => (&[Reader], &[(Log, Own)]),
            Self::ReadToSend => (&[Reader], &[(Connections, Own), (Term, Own), (Start, Peer)]),
            Self::SharedVote | Self::SharedCut | Self::SharedCompaction => (&[], &[(Power, Own)]),
        }
    }

    fn of_write(write: &Write) -> Option<Self> {
        match write {
            Write::Persist { truncate_from: Some(_), .. } | Write::Install { .. } => {
                Some(Self::SharedCut)
            }
            Write::Persist { hard: Some(_), .. } => Some(Self::SharedVote),
            Write::Compact { .. } => Some(Self::SharedCompaction),
            _ => None,
        }
    }
}

impl Plan {
    /// Aims, one after the other, in the place of most other faults.
    pub(super) fn add_aims(&mut self) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x0061_696d);
        self.faults.retain(|fault| fault.kind != FaultKind::BitFlip && rng.random_bool(0.25));
        for at in (3 * SECOND / 2..self.faults_until - SECOND).step_by(AIM as usize) {
            let node = NodeId(rng.random_range(1..=self.nodes));
            let kind = FaultKind::Aimed(Moment::ALL[rng.random_range(0..Moment::ALL.len())]);
            self.faults.push(Fault { at, lasts: AIM - 1, node, kind });
        }
    }
}

impl Cluster {
    /// Waits for a moment from now on, and does to a node what brings it about.
    pub(super) fn aim(&mut self, node: NodeId, moment: Moment) {
        let groups = if self.plan.has_tenants { self.replicas() } else { self.plan.groups.clone() };
        if groups.is_empty() {
            return;
        }
        let group = groups[self.rng.random_range(0..groups.len())];
        let leader = self.plan.members().into_iter().find(|it| self.leads(*it, group));
        self.aim = Some(moment);
        match moment {
            Moment::Proposal => {}
            Moment::Forward => self.inflict(0, 0, node, FaultKind::Burst { group, writes: 1 }),
            Moment::Transfer | Moment::LastChunk => drop(self.cause(End::Log, node, group)),
            // The state database is synced seldom, so the next start applies entries again.
            Moment::ReadToApply => self.inflict(0, MILLI, node, FaultKind::PowerCut { after: 0 }),
            Moment::ReadToSend => self.inflict(0, RESTART, node, FaultKind::Kill),
            Moment::SharedVote | Moment::SharedCut => {
                let leader = leader.unwrap_or(node);
                let over = self.cause(End::Term, leader, group);
                self.stall(leader, Thread::Storage, over + RESTART);
            }
            Moment::SharedCompaction => {
                self.inflict(0, SECOND, node, FaultKind::SlowDisk { by_ms: 100 });
                self.inflict(0, 0, node, FaultKind::Compact(group));
            }
        }
    }

    /// Looks at what a turn wants done.
    pub(super) fn aim_at_outputs(&mut self, node: NodeId, view: View<'_>, outputs: &Outputs) {
        let found = match self.aim {
            Some(Moment::Proposal) => outputs.submissions.iter().find_map(|submission| {
                let appends = matches!(submission.write, Write::Persist { append: Some(_), .. });
                let group = self.group_at(node, submission.local)?;
                (appends && view.shard.reports().status(group)?.role == Role::Leader)
                    .then_some((submission.local, node))
            }),
            Some(Moment::Transfer) => outputs.jobs.iter().find_map(|job| match job {
                Job::Group(key, Work::SnapshotOpen { to, .. }) => Some((key.local, *to)),
                _ => None,
            }),
            Some(moment) => {
                outputs.log_reads.iter().find_map(|read| match (moment, read.purpose) {
                    (Moment::ReadToApply, ReadFor::Apply) => Some((read.key.local, node)),
                    (Moment::ReadToSend, ReadFor::Send(to)) => Some((read.key.local, to)),
                    _ => None,
                })
            }
            None => None,
        };
        if let Some((local, peer)) = found
            && let Some(group) = self.group_at(node, local)
        {
            self.strike(node, peer, group);
        }
    }

    /// Looks at frames that reach a node.
    pub(super) fn aim_at_frames(&mut self, node: NodeId, peer: NodeId, frames: &[Frame]) {
        let found = frames.iter().find_map(|frame| {
            let Header::Extended(header) = frame.header else { return None };
            let is_it = match (self.aim?, header.message_type) {
                (Moment::Forward, MessageType::Forward) => true,
                (Moment::LastChunk, MessageType::InstallSnapshot) => {
                    SnapshotChunk::decode(&header, &frame.body).is_ok_and(|(_, it, _)| it.done)
                }
                _ => false,
            };
            is_it.then_some(header.group)
        });
        if let Some(group) = found {
            self.strike(node, peer, group);
        }
    }

    /// Looks at the round that a disk is about to write.
    pub(super) fn aim_at_round(&mut self, node: NodeId, round: &[Submission]) {
        let is_it =
            |it: &&Submission| self.aim.is_some() && Moment::of_write(&it.write) == self.aim;
        if round.len() > 1
            && let Some(submission) = round.iter().find(is_it)
            && let Some(group) = self.group_at(node, submission.local)
        {
            self.strike(node, node, group);
        }
    }

    fn strike(&mut self, node: NodeId, peer: NodeId, group: GroupId) {
        let Some(moment) = self.aim.take() else { return };
        let (threads, ends) = moment.strikes();
        let Some(&(end, whose)) = ends.choose(&mut self.rng) else { return };
        self.struck += 1;
        let hit = match whose {
            Whose::Own => node,
            Whose::Peer => peer,
        };
        let over = self.cause(end, hit, group);
        if let Some(&thread) = threads.choose(&mut self.rng) {
            let longer = self.rng.random_range(0..=ELECTION);
            self.stall(node, thread, over + longer);
        }
    }

    /// Puts the faults on the calendar that end something of a node. How long they take.
    fn cause(&mut self, end: End, node: NodeId, group: GroupId) -> Micros {
        let burst = FaultKind::Burst { group, writes: BURST };
        match end {
            End::Start => {
                let again = RESTART + 50 * MILLI;
                for after in [0, again] {
                    self.inflict(after, MILLI, node, FaultKind::Kill);
                    self.inflict(after + RESTART, 0, node, burst);
                }
                2 * again
            }
            End::Term => {
                let lasts = self.rng.random_range(ELECTION / 2..=3 * ELECTION / 2);
                self.inflict(0, lasts, node, FaultKind::Isolated);
                self.inflict(MILLI, 0, node, burst);
                lasts
            }
            End::Log => {
                let (compacted, lasts) = (ELECTION + RESTART, ELECTION + 3 * RESTART / 2);
                self.inflict(0, lasts, node, FaultKind::Isolated);
                self.inflict(MILLI, 0, node, burst);
                // Or what was sent to it before the compaction would still arrive.
                self.inflict(lasts - MILLI, 0, node, FaultKind::Reset);
                let writes = self.plan.tuning.keep_entries / u64::from(self.plan.nodes - 1) + BURST;
                for other in self.plan.members().into_iter().filter(|other| *other != node) {
                    self.inflict(ELECTION, 0, other, FaultKind::Burst { group, writes });
                    self.inflict(compacted, 0, other, FaultKind::Compact(group));
                }
                lasts
            }
            End::Connections => {
                self.inflict(0, 0, node, FaultKind::Reset);
                0
            }
            End::Power => {
                // At once: the round may be written before the next event.
                let after = self.rng.random_range(0..8);
                self.node(node).disk.power.fail_after(after);
                0
            }
        }
    }

    /// One more fault, so long from now.
    pub(super) fn inflict(&mut self, after: Micros, lasts: Micros, node: NodeId, kind: FaultKind) {
        let (number, at) = (self.plan.faults.len(), self.now + after);
        self.plan.faults.push(Fault { at, lasts, node, kind });
        self.at(at, Event::Begin(number));
        self.at(at + lasts, Event::End(number));
    }

    pub(super) fn stall(&mut self, node: NodeId, thread: Thread, lasts: Micros) {
        let until = self.now + lasts;
        world::machine(node, |machine| {
            let stalled = machine.stalled.entry(thread.name()).or_default();
            *stalled = until.max(*stalled);
        });
        self.at(until, Event::Wake(node));
    }

    /// Writes through a node, all at once.
    pub(super) fn burst(&mut self, node: NodeId, group: GroupId, writes: u64) {
        // Clients trust their node, and leave the groups of workloads alone.
        for _ in
            0..if self.plan.lies(node) || !self.plan.groups.contains(&group) { 0 } else { writes }
        {
            let sent = self.clients.write_once(node, group);
            self.ask(sent);
        }
    }

    /// The group of each replica on a running node.
    fn replicas(&self) -> Vec<GroupId> {
        let groups =
            |node: View<'_>| Some(Vec::from_iter(node.registry.groups().map(|it| it.group)));
        self.plan
            .members()
            .into_iter()
            .filter_map(|id| self.inspect(id, groups))
            .flatten()
            .collect()
    }

    fn leads(&self, node: NodeId, group: GroupId) -> bool {
        self.status(node, group).is_some_and(|status| status.role == Role::Leader)
    }
}
