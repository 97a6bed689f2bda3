//! Three nodes with many groups, each with a disk that takes longer the more it is given.

use super::{NODES, STEP_MS, frames, opening, options, up};
use crate::{Input, Millis, Outputs, Shard};
use roadstead_applier::{Done, Job, Outcome, Work};
use roadstead_spec::{EntryId, Index, NodeId, trace::Content, wire::Version};
use roadstead_store::{Backlog, Completion, Submission};
use std::{collections::BTreeMap, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(3);

/// A disk that does one round at a time.
#[derive(Default)]
pub(super) struct Disk {
    waiting: Vec<Completion>,
    pub(super) round: Vec<Completion>,
    pub(super) done_at: Millis,
}

pub(super) struct Member {
    pub(super) shard: Shard,
    pub(super) inbox: Vec<Input>,
    pub(super) disk: Disk,
}

pub(super) struct Cluster {
    pub(super) members: BTreeMap<NodeId, Member>,
    pub(super) now: Millis,
    /// How long a round of the disk takes, and how much longer for each write in it.
    pub(super) round_us: u64,
    write_us: u64,
}

impl Cluster {
    /// All groups are on all nodes, which reach each other.
    pub(super) fn new(groups: i32, round_us: u64, write_us: u64, seed: u64) -> Self {
        let member = |node: NodeId| {
            let mut shard = Shard::new(options(node), seed << 8 | u64::from(node.0));
            for group in 1..=groups {
                shard.open(Millis(0), opening(group)).unwrap();
            }
            let inbox =
                NODES.iter().filter(|peer| **peer != node).flat_map(|peer| up(*peer)).collect();
            (node, Member { shard, inbox, disk: Disk::default() })
        };
        Self { members: NODES.map(member).into(), now: Millis(0), round_us, write_us }
    }

    pub(super) fn step(&mut self) {
        self.now = self.now.plus(STEP_MS);
        for node in NODES {
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.disk.turn(self.now, (self.round_us, self.write_us), &mut member.inbox);
            let outputs = member.shard.turn(self.now, Backlog::Light, &mut member.inbox);
            self.carry_out(node, outputs);
        }
    }

    fn carry_out(&mut self, node: NodeId, outputs: Outputs) {
        for ((peer, _), bytes) in outputs.peers {
            if let Some(member) = self.members.get_mut(&peer) {
                member.inbox.push(Input::PeerFrames {
                    peer: node,
                    frames: frames(Version::Extended, bytes),
                });
            }
        }
        let Some(member) = self.members.get_mut(&node) else { return };
        member.disk.waiting.extend(outputs.submissions.iter().map(Submission::completion));
        member.inbox.push(Input::Done(outputs.jobs.into_iter().filter_map(done).collect()));
    }

    /// Ends the node that leads most groups, with its connections.
    pub(super) fn kill_a_leader(&mut self) {
        let leading =
            |(node, member): (&NodeId, &Member)| (member.shard.reports().counts().leading, *node);
        let Some((_, dead)) = self.members.iter().map(leading).max() else { return };
        self.members.remove(&dead);
        self.members.values_mut().for_each(|member| member.inbox.push(Input::PeerDown(dead)));
    }

    /// How many groups have a leader among the nodes that are there.
    pub(super) fn led(&self) -> u64 {
        self.members.values().map(|member| member.shard.reports().counts().leading).sum()
    }

    pub(super) fn elections(&self) -> u64 {
        self.members.values().map(|member| member.shard.reports().counters().elections).sum()
    }

    /// Steps until so many groups have leaders; how long that took, in milliseconds.
    pub(super) fn elect(&mut self, groups: u64, within_ms: u64) -> u64 {
        let begun = self.now;
        while self.led() < groups {
            let took = self.now.since(begun);
            assert!(
                took < within_ms,
                "{} of {groups} groups have a leader after {took} ms and {} elections",
                self.led(),
                self.elections()
            );
            self.step();
        }
        self.now.since(begun)
    }

    pub(super) fn leading(&self) -> Vec<u64> {
        self.members.values().map(|member| member.shard.reports().counts().leading).collect()
    }

    pub(super) fn busiest(&self) -> NodeId {
        let leading =
            |(node, member): (&NodeId, &Member)| (member.shard.reports().counts().leading, *node);
        self.members.iter().map(leading).max().expect("there are nodes").1
    }

    /// Tells nodes to stop, and steps until they may; how long that took, in milliseconds.
    pub(super) fn stop(&mut self, nodes: &[NodeId]) -> u64 {
        let begun = self.now;
        for node in nodes {
            self.members.get_mut(node).expect("it runs").shard.end(begun, TIMEOUT);
        }
        while !nodes.iter().all(|node| self.members[node].shard.has_ended()) {
            self.step();
            assert!(self.now.since(begun) <= 5_000, "{:?}", self.leading());
        }
        for dead in nodes {
            self.members.remove(dead);
            self.members.values_mut().for_each(|member| member.inbox.push(Input::PeerDown(*dead)));
        }
        self.now.since(begun)
    }

    /// Nobody hears a node any more; it comes back with what this returns.
    pub(super) fn leave(&mut self, node: NodeId) -> Member {
        let mut gone = self.members.remove(&node).expect("it runs");
        for (other, member) in &mut self.members {
            member.inbox.push(Input::PeerDown(node));
            gone.inbox.push(Input::PeerDown(*other));
        }
        gone
    }

    pub(super) fn come_back(&mut self, node: NodeId, mut gone: Member) {
        for (other, member) in &mut self.members {
            member.inbox.extend(up(node));
            gone.inbox.extend(up(*other));
        }
        self.members.insert(node, gone);
    }

    pub(super) fn run(&mut self, for_ms: u64) {
        let until = self.now.plus(for_ms);
        while self.now < until {
            self.step();
        }
    }
}

impl Disk {
    fn turn(&mut self, now: Millis, (round_us, write_us): (u64, u64), inbox: &mut Vec<Input>) {
        if self.done_at <= now && !self.round.is_empty() {
            inbox.push(Input::Durable(std::mem::take(&mut self.round)));
        }
        if self.round.is_empty() && !self.waiting.is_empty() {
            self.round = std::mem::take(&mut self.waiting);
            self.done_at = now.plus((round_us + write_us * self.round.len() as u64) / 1_000);
        }
    }
}

/// What an applier answers that has nothing to do.
fn done(job: Job) -> Option<Done> {
    let Job::Group(key, work) = job else { return Some(Done::Checkpoint { durable: Vec::new() }) };
    let of = |outcome| Some(Done::Group(key, outcome));
    match work {
        Work::Open { .. } => of(Outcome::Opened { applied: EntryId::default() }),
        Work::Apply { first, entries, .. } => {
            let through = EntryId {
                term: entries.last()?.term,
                index: Index(first.0 + entries.len() as u64 - 1),
            };
            of(Outcome::Applied { through, answers: Vec::new(), content: Content::none() })
        }
        _ => None,
    }
}
