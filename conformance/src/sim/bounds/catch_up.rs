//! Nodes must catch up in about the time that their link needs for the state, and receive it once.

use super::{Cause, PROMPT};
use crate::sim::{
    cluster::Cluster,
    plan::{FaultKind, MILLI, Micros, SECOND},
    progress::POLL,
    tally::Check,
    world::{self, network},
};
use rand::{RngExt, seq::IndexedRandom};
use roadstead::api::types::GroupState;
use roadstead_net::port::Frame;
use roadstead_spec::{
    GroupId, NodeId, Term,
    wire::{Header, MessageType, body::SnapshotChunk},
};
use std::collections::{BTreeMap, BTreeSet};

const VALUE_BYTES: usize = 12 << 10;
/// The average size of an entry with a small value, at most.
const ENTRY_BYTES: u64 = 300;
/// Smaller frames are mostly heartbeats and votes, whose number depends on time and not on state.
const DATA_FRAME_BYTES_MIN: usize = 1 << 10;
/// What was under way at an interruption is sent again.
const IN_FLIGHT_BYTES: u64 = 256 << 10;
/// Bytes per second. Heartbeats and small writes take a fraction of this.
const RATE_MIN: u64 = 192 << 10;
/// What one connection carries with the longest usual delay.
const RATE_MAX: u64 = 768 << 10;

/// What nodes have received from their peers.
#[derive(Debug, Default)]
pub(in crate::sim) struct Traffic {
    pub(super) last_frame: Option<(GroupId, Micros)>,
    data_bytes: BTreeMap<NodeId, u64>,
    /// The transfers that each Raft leader has begun.
    snapshots: BTreeMap<(NodeId, GroupId, Term), BTreeSet<u64>>,
}

impl Traffic {
    pub(in crate::sim) fn receive(&mut self, now: Micros, node: NodeId, frames: &[Frame]) {
        for Frame { header, body, .. } in frames {
            let Header::Extended(header) = header else { continue };
            // Messages about the node itself name the default group, which these runs lack.
            // States are also compared while a group sleeps.
            if header.group != GroupId::DEFAULT && header.message_type != MessageType::Comparison {
                self.last_frame = Some((header.group, now));
            }
            if body.len() >= DATA_FRAME_BYTES_MIN {
                *self.data_bytes.entry(node).or_default() += body.len() as u64;
                let (group, from, kind) = (header.group, header.src, header.message_type);
                tracing::debug!(%group, ?from, ?kind, bytes = body.len(), "received a data frame");
            }
            if header.message_type == MessageType::InstallSnapshot
                && let Ok((_, chunk, _)) = SnapshotChunk::decode(header, body)
                && chunk.sequence == 0
            {
                let transfers = self.snapshots.entry((node, header.group, chunk.term));
                transfers.or_default().insert(chunk.transfer);
            }
        }
    }
}

impl Cluster {
    /// Writes large values, of which busy groups may get the most, and compacts some of the logs.
    pub(super) fn grow_state(&mut self) {
        let mut groups = self.bounds.busy.repeat(self.rng.random_range(0..8));
        groups.extend(&self.plan.groups);
        for _ in 0..self.rng.random_range(30..90) {
            let group = *groups.choose(&mut self.rng).expect("a plan has groups");
            self.put(group, VALUE_BYTES);
            self.run(self.now + 5 * MILLI);
        }
        self.run_loaded(POLL);
        for group in self.plan.groups.clone() {
            if self.rng.random_ratio(3, 4) {
                (0..self.plan.tuning.keep_entries).for_each(|_| self.put(group, 0));
                for id in self.bounds.healthy.clone() {
                    self.inflict(POLL, 0, id, FaultKind::Compact(group));
                }
            }
        }
        self.run_loaded(2 * POLL);
    }

    /// The nodes return over narrow links, and one may be interrupted again.
    pub(super) fn catch_up(&mut self, nodes: &[NodeId], cause: Cause) {
        let bytes = self.state_bytes();
        let rate = (bytes / self.rng.random_range(1..=4_u64)).clamp(RATE_MIN, RATE_MAX);
        let needed = bytes * SECOND / rate;
        tracing::warn!(bytes, rate, "the outage is over");
        network(|it| it.throttled.extend(nodes.iter().map(|id| (*id, (rate, 0)))));
        if self.rng.random() {
            self.interrupt(nodes[0], needed);
        }
        self.bounds.traffic = Traffic::default();
        // Each recovery ends a term, and with it the snapshots for other nodes.
        let attempts = if cause == Cause::LostDisk { nodes.len() as u64 } else { 1 };
        let (mut targets, what) = (self.commits(), format!("did not catch up on {nodes:?}"));
        self.within(Check::CatchUpTime, (attempts + 1) * needed + PROMPT, &what, |it| {
            let targets = std::mem::replace(&mut targets, it.commits());
            let has = |id, group, commit| {
                let status = it.status(id, group);
                status.is_some_and(|it| it.state == GroupState::Running && it.applied >= commit)
            };
            let mut groups = targets.into_iter();
            Some(groups.find(|&(group, at)| !nodes.iter().all(|id| has(*id, group, at)))?.0)
        });
        // A node that stayed connected also receives what was queued for it before a compaction.
        if cause.ends_process() {
            nodes.iter().for_each(|id| self.check_traffic(*id, attempts));
        }
        world::with(|it| nodes.iter().for_each(|id| it.unthrottle(*id)));
    }

    /// Within `time`, breaks a node's connections, or kills it with work that it has not stored.
    fn interrupt(&mut self, id: NodeId, time: Micros) {
        let (after, stall) = (self.rng.random_range(0..time), self.rng.random_range(0..SECOND));
        if self.rng.random_ratio(1, 4) {
            self.inflict(after + stall, 0, id, FaultKind::Reset);
        } else {
            self.inflict(after, stall + MILLI, id, FaultKind::StalledDisk);
            self.inflict(after + stall, MILLI, id, FaultKind::Kill);
        }
        self.run_loaded(after + stall);
    }

    fn check_traffic(&mut self, id: NodeId, attempts: u64) {
        self.tally.decide(Check::CatchUpBytes, 1);
        let (traffic, state) = (&self.bounds.traffic, self.state_bytes());
        let received = traffic.data_bytes.get(&id).copied().unwrap_or_default();
        let allowed = attempts * state + state / 2 + IN_FLIGHT_BYTES;
        tracing::warn!("CatchUpBytes took {received} of {allowed} bytes");
        let repeated = traffic.snapshots.iter().find(|((to, ..), all)| *to == id && all.len() > 1);
        let why = match repeated {
            Some(((_, group, term), all)) => {
                format!("{} snapshots of group {group} in term {term}", all.len())
            }
            None if received > allowed => format!("{received} bytes for a state of {state}"),
            None => return,
        };
        self.violated(None, format!("CatchUpBytes: node {id} has received {why}"));
    }

    fn commits(&self) -> BTreeMap<GroupId, u64> {
        let commit = |group| {
            let all = self.bounds.healthy.iter().filter_map(|id| self.status(*id, group));
            (group, all.map(|it| it.commit).max().unwrap_or_default())
        };
        self.all_groups().into_iter().map(commit).collect()
    }

    /// All that was ever written, since nobody compacts the keys' history.
    fn state_bytes(&self) -> u64 {
        self.bounds.written + ENTRY_BYTES * self.commits().values().sum::<u64>()
    }
}
