//! Elections of many groups at once, and connections that break. Three shards in virtual time, each
//! with a disk that takes longer the more it is given. The tests of one group have a real applier:
//! see `group`.

mod checks;
mod clocks;
mod comparisons;
mod copies;
mod costs;
mod disk_condition;
mod disks;
mod epochs;
mod forks;
mod group;
mod handover;
mod health;
mod host;
mod lies;
mod lifecycle;
mod locate;
mod logs;
mod machine;
mod partitions;
pub(crate) mod parts;
mod pipeline;
mod priorities;
mod quiet;
mod rejoin;
mod requests;
mod reserved;
mod scheduling;
mod sent;
mod slow_links;
mod slow_node;
mod transfers;
mod views;

use super::{Input, Millis, OpenGroup, Operation, Outputs, ReplyTo, Request, Shard};
use crate::{leadership::CAMPAIGNS_MAX, options::ShardOptions};
use bytes::Bytes;
use roadstead_applier::{Done, Job, Outcome, StateEpoch, Work};
use roadstead_base::{
    api_types::Role,
    frame::Frame,
    response::Response,
    settings::{Limits, Timers},
};
use roadstead_kv::Kv;
use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index, NodeId,
    trace::Content,
    wire::{self, SMALL_BYTES_MAX, Version, next_frame},
};
use roadstead_store::{
    Backlog, Completion, GroupRecord, LogSize, Protocol, Recovered, Submission, prefix::Local,
};
use std::collections::BTreeMap;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// Virtual time between two looks at each node.
const STEP_MS: u64 = 5;

/// A disk that does one round at a time.
#[derive(Default)]
struct Disk {
    waiting: Vec<Completion>,
    round: Vec<Completion>,
    done_at: Millis,
}

struct Member {
    shard: Shard,
    inbox: Vec<Input>,
    disk: Disk,
}

struct Cluster {
    members: BTreeMap<NodeId, Member>,
    now: Millis,
    /// How long a round of the disk takes, and how much longer for each write in it.
    round_us: u64,
    write_us: u64,
}

impl Cluster {
    /// All groups are on all nodes, which reach each other.
    fn new(groups: i32, round_us: u64, write_us: u64, seed: u64) -> Self {
        let member = |node: NodeId| {
            let mut shard = Shard::new(options(node), seed << 8 | u64::from(node.0));
            for group in 1..=groups {
                shard.open(Millis(0), opening(group)).unwrap();
            }
            let inbox = NODES
                .iter()
                .filter(|peer| **peer != node)
                .flat_map(|peer| handover::up(*peer))
                .collect();
            (node, Member { shard, inbox, disk: Disk::default() })
        };
        Self { members: NODES.map(member).into(), now: Millis(0), round_us, write_us }
    }

    fn step(&mut self) {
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
    fn kill_a_leader(&mut self) {
        let leading =
            |(node, member): (&NodeId, &Member)| (member.shard.reports().counts().leading, *node);
        let Some((_, dead)) = self.members.iter().map(leading).max() else { return };
        self.members.remove(&dead);
        self.members.values_mut().for_each(|member| member.inbox.push(Input::PeerDown(dead)));
    }

    /// How many groups have a leader among the nodes that are there.
    fn led(&self) -> u64 {
        self.members.values().map(|member| member.shard.reports().counts().leading).sum()
    }

    fn elections(&self) -> u64 {
        self.members.values().map(|member| member.shard.reports().counters().elections).sum()
    }

    /// Steps until so many groups have leaders; how long that took, in milliseconds.
    fn elect(&mut self, groups: u64, within_ms: u64) -> u64 {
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

fn options(node: NodeId) -> ShardOptions {
    ShardOptions {
        node,
        boot: 1,
        timers: Timers::default(),
        limits: Limits::default(),
        addresses: BTreeMap::new(),
        keys: None,
        traced: false,
    }
}

fn opening(group: i32) -> OpenGroup {
    let record = GroupRecord {
        local: Local(group as u32),
        group: GroupId::new(group).unwrap(),
        generation: 1,
        incarnation: Incarnation(group as u64),
        service: "kv".to_owned(),
        protocol: Protocol::Raft,
        members: NODES.to_vec(),
        genesis: String::new(),
    };
    let recovered = Recovered {
        history: Default::default(),
        hard: Default::default(),
        base: Default::default(),
        runs: Vec::new(),
        last: Index(0),
        kept: Default::default(),
        configs: Default::default(),
    };
    OpenGroup {
        record,
        recovered: Ok(recovered),
        size: LogSize::default(),
        epoch: StateEpoch(1),
        machine: Ok(Box::new(Kv::default())),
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

fn frames(version: Version, bytes: Vec<u8>) -> Vec<Frame> {
    let bytes = if version == Version::Extended { wire::unbatch(&bytes).unwrap() } else { bytes };
    let mut rest = Bytes::from(bytes);
    std::iter::from_fn(|| {
        let span = next_frame(version, &rest, &wire::Limits::default()).unwrap()?;
        let frame = Frame { header: span.header, body: rest.slice(span.body.clone()) };
        rest = rest.slice(span.body.end..);
        Some(frame)
    })
    .collect()
}

/// Goal: a few groups see nothing of the back-off. Method: the bounds of the paper's draw, at a
/// start and after the death of the leader.
#[test]
fn a_single_group_elects_within_two_timeouts() {
    let timeout = Timers::default().election_timeout.as_millis() as u64;
    for seed in 0..50 {
        let mut cluster = Cluster::new(1, 1_000, 0, seed);
        let first = cluster.elect(1, 2 * timeout + 200);
        assert!(first >= timeout, "{first}");
        cluster.kill_a_leader();
        let second = cluster.elect(1, 2 * timeout + 200);
        assert!(second >= timeout - 200, "a heartbeat may have been under way: {second}");
    }
}

/// Goal: elections do not outrun the disks that they need. Method: 3,000 groups, and a disk that
/// needs 1.5 s for a round with a vote of each: longer than the election timeout, twice. Then the
/// node dies that leads most of them.
#[test]
#[ignore = "long tier"]
fn thousands_of_groups_elect_on_disks_slower_than_their_timeouts() {
    let mut cluster = Cluster::new(3_000, 5_000, 500, 1);
    cluster.elect(3_000, 30_000);
    cluster.kill_a_leader();
    cluster.elect(3_000, 30_000);
}

/// Goal: groups get leaders where campaigns without a bound would never end: nine of ten groups
/// would stay without one. Method: a round with a vote of each takes two election timeouts.
#[test]
#[ignore = "step slow-tests"]
fn elections_do_not_outrun_their_syncs() {
    Cluster::new(1_000, 5_000, 2_000, 1).elect(1_000, 20_000);
}

#[test]
fn campaigns_under_way_are_bounded() {
    let mut cluster = Cluster::new(1_000, 300_000, 0, 2);
    let mut most = 0;
    for _ in 0..1_600 {
        cluster.step();
        let busiest = cluster
            .members
            .values()
            .map(|member| member.shard.ctx.leadership.campaigns.under_way())
            .max()
            .unwrap_or_default();
        most = most.max(busiest);
    }
    assert_eq!(cluster.led(), 1_000);
    assert!((200..=CAMPAIGNS_MAX).contains(&most), "{most}");
}

/// Goal: a group whose elections fail asks less and less often, and at once again when it had a
/// leader. Method: disks that answer nothing for a minute.
#[test]
fn elections_without_a_leader_make_the_next_one_wait() {
    let mut cluster = Cluster::new(1, 60_000_000, 0, 3);
    while cluster.now < Millis(60_000) {
        cluster.step();
    }
    let elections = cluster.elections();
    assert!((2..=12).contains(&elections), "{elections} elections in a minute");
    cluster.round_us = 1_000;
    cluster.elect(1, 100_000);
    cluster.kill_a_leader();
    cluster.elect(1, 2_200);
}

/// Goal: a forwarded write whose answer cannot come any more has an end at once, and no other one.
/// Method: a small and a large one, sent by both lanes; first the connection breaks that carried
/// the large one, then one on which any answer may have been.
#[test]
fn forwarded_writes_end_with_the_connection_that_carried_them() {
    let mut cluster = Cluster::new(1, 1_000, 0, 4);
    cluster.elect(1, 10_000);
    (0..100).for_each(|_| cluster.step());
    let now = cluster.now;
    let leader = cluster
        .members
        .iter()
        .find(|(_, member)| member.shard.reports().counts().leading == 1)
        .map(|(node, _)| *node)
        .unwrap();
    let follower = cluster
        .members
        .values_mut()
        .find(|member| member.shard.reports().counts().leading == 0)
        .unwrap();
    let write = |token, bytes| {
        let operation = Operation::Write(vec![0; bytes].into());
        let request =
            Request { operation, deadline: now.plus(60_000), reply: ReplyTo::Local(token) };
        Input::Local { group: GroupId::new(1).unwrap(), request }
    };
    let mut unknown = |mut inbox: Vec<Input>| -> Vec<u64> {
        let outputs = follower.shard.turn(now, Backlog::Light, &mut inbox);
        let ended = outputs
            .local
            .into_iter()
            .filter(|(_, response)| matches!(response.clone(), Response::Unknown { .. }));
        ended.map(|(token, _)| token).collect()
    };
    assert_eq!(unknown(vec![write(1, 10), write(2, SMALL_BYTES_MAX + 1)]), [0; 0]);
    assert_eq!(unknown(vec![Input::BulkDown(leader)]), [2]);
    assert_eq!(unknown(vec![Input::AnswersLost(leader)]), [1]);
}

/// Goal: many busy groups send no messages only to say what is committed. Method: each group gets a
/// write every 25 ms, which a single group would follow with a notice.
#[test]
fn on_a_loaded_node_the_next_proposal_carries_the_commit() {
    let per_write = |groups: i32| {
        let mut cluster = Cluster::new(groups, 1_000, 0, 8);
        cluster.elect(groups as u64, 10_000);
        let round = |cluster: &mut Cluster| {
            for Member { shard, inbox, .. } in cluster.members.values_mut() {
                for group in shard.reports().statuses().iter().filter(|it| it.role == Role::Leader)
                {
                    let (operation, deadline) =
                        (Operation::Write("a".into()), cluster.now.plus(100));
                    let request = Request { operation, deadline, reply: ReplyTo::Nobody };
                    inbox.push(Input::Local { group: GroupId::new(group.id).unwrap(), request });
                }
            }
            cluster.run(25);
            cluster
                .members
                .values()
                .map(|it| it.shard.reports().counters().messages_sent)
                .sum::<u64>()
        };
        let sent = Vec::from_iter((0..50).map(|_| round(&mut cluster)));
        (sent[49] - sent[9]) / 40 / groups as u64
    };
    // An append and its answer for each follower. Heartbeats add less than one.
    assert_eq!((per_write(1), per_write(100)), (8, 4));
}
