//! Runs that bound how long recovery takes, and how many bytes it costs.
//!
//! While faults overlap, only a generous deadline is sound, and a bug that merely wastes time or
//! bandwidth meets it. These runs therefore end with *outages* that come one at a time. Each draws
//! its nodes, its cause, the load, and the link over which the nodes return.

mod catch_up;
mod clock;
mod leaders;

use super::{
    aims::Thread,
    cluster::Cluster,
    disk::Loss,
    losses::Forgetting,
    plan::{FaultKind, MILLI, Micros, Plan, SECOND},
    progress::{BOUND, POLL},
    tally::Check,
    world::{FREE_BYTES, RESERVE_BYTES, machine},
};
use catch_up::Traffic;
use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use roadstead::{
    NodeOptions,
    service::kv::{PutRequest, Request},
};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, NodeId};
use std::time::Duration;

const OUTAGES: usize = 3;
/// Time for a few elections, with split votes and reconnects.
const PROMPT: Micros = 4 * SECOND;
/// A node notices a stalled or full disk after two seconds.
const DISK_NOTICED: Micros = 2 * SECOND + PROMPT;
/// The syncs of a slow disk take a random time up to this.
const SLOW_SYNC_MAX: Micros = 2 * SECOND;

/// What these runs keep track of.
#[derive(Debug, Default)]
pub(super) struct Bounds {
    /// The nodes without an outage. Clients use only these.
    healthy: Vec<NodeId>,
    /// The groups that get small writes, and the time between two of those.
    busy: Vec<GroupId>,
    interval: Micros,
    /// Bytes of the values that were written.
    written: u64,
    pub(super) traffic: Traffic,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Crash,
    LostDisk,
    SlowDisk,
    StalledDisk,
    FullDisk,
}

impl Cause {
    const fn ends_process(self) -> bool {
        matches!(self, Self::Crash | Self::LostDisk)
    }

    /// When the other nodes must lead all groups.
    const fn handover_max(self) -> Micros {
        match self {
            Self::Crash | Self::LostDisk => PROMPT,
            Self::StalledDisk | Self::FullDisk => DISK_NOTICED,
            // Each sync that happens to be quick clears the suspicion.
            Self::SlowDisk => 10 * SLOW_SYNC_MAX,
        }
    }
}

impl Plan {
    /// More groups, few of the usual faults, and limits that leave the link as the bottleneck.
    pub(super) fn add_bounds(&mut self) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x626f_756e);
        self.keep_all_nodes();
        (self.has_bounds, self.liar, self.clients, self.faults_until) = (true, None, 1, 3 * SECOND);
        self.faults.retain(|it| {
            let is_clock =
                matches!(it.kind, FaultKind::WrongDate { .. } | FaultKind::ClockJump { .. });
            it.at < self.faults_until && !is_clock
        });
        let groups = rng.random_range(2..=if self.has_pbft() { 5 } else { 10 });
        self.groups = (1..=groups).filter_map(GroupId::new).collect();
        if self.has_pbft() {
            self.pbft_groups.clone_from(&self.groups);
        } else if rng.random_ratio(1, 4) {
            self.nodes = 5;
        }
        let tuning = &mut self.tuning;
        tuning.snapshot_entries = rng.random_range(20..=60);
        tuning.keep_entries /= 3;
        tuning.entries_per_message += 8;
        tuning.inflight_messages += 4;
    }
}

pub(super) fn configure(plan: &Plan, options: &mut NodeOptions) {
    let mut rng = StdRng::seed_from_u64(plan.seed ^ 0x7769_6e64);
    options.limits.snapshot_window_bytes = 1 << rng.random_range(15..=18);
    options.limits.snapshot_chunk_bytes = 1 << rng.random_range(12..=14);
    clock::configure(plan, options);
}

impl Cluster {
    /// Begins and ends with a healthy cluster.
    pub(super) fn run_outages(&mut self) {
        for _ in 0..OUTAGES {
            if self.evidence.broken.is_some() {
                return;
            }
            let cause = match self.rng.random_range(0..8) {
                0 | 1 => Cause::SlowDisk,
                2 => Cause::StalledDisk,
                3 => Cause::FullDisk,
                // A PBFT member would need a new key.
                4 | 5 if !self.plan.has_pbft() => Cause::LostDisk,
                _ => Cause::Crash,
            };
            let mut nodes = self.plan.members();
            nodes.shuffle(&mut self.rng);
            let count = if cause.ends_process() { (nodes.len() - 1) / 2 } else { 1 };
            self.bounds.healthy = nodes.split_off(count);
            self.follow_priorities(nodes[0]);
            self.keep_time();
            self.fall_asleep();
            self.outage(&nodes, cause);
        }
        self.deadline = self.now + BOUND;
        self.make_progress();
    }

    fn outage(&mut self, nodes: &[NodeId], cause: Cause) {
        // Only writes show that a disk is slow.
        let busy = self.rng.random_range(usize::from(!cause.ends_process())..=2);
        self.bounds.busy = self.plan.groups.sample(&mut self.rng, busy).copied().collect();
        self.bounds.interval = self.rng.random_range(20 * MILLI..80 * MILLI);
        tracing::warn!(?nodes, busy = ?self.bounds.busy, "outage: {cause:?}");
        let began = self.now;
        nodes.iter().for_each(|id| self.begin_outage(*id, cause));
        self.hand_over(cause);
        self.write_promptly();
        self.grow_state();
        // A node must wait neither for one that recovers with it, nor for one that is still down.
        let together = if nodes.len() > 1 && self.rng.random() { nodes.len() } else { 1 };
        nodes.chunks(together).for_each(|nodes| self.end_outage(nodes, cause, began));
        self.bounds.busy.clear();
    }

    fn end_outage(&mut self, nodes: &[NodeId], cause: Cause, began: Micros) {
        for &id in nodes {
            machine(id, |it| (it.disk_slow, it.taken_bytes) = (0, 0));
            match cause {
                Cause::Crash | Cause::LostDisk => self.back(id),
                Cause::SlowDisk => self.run_loaded(SLOW_SYNC_MAX),
                Cause::StalledDisk => self.run(self.now.max(began + DISK_NOTICED)),
                Cause::FullDisk => {}
            }
        }
        self.catch_up(nodes, cause);
    }

    fn begin_outage(&mut self, id: NodeId, cause: Cause) {
        if cause.ends_process() {
            self.node(id).kept_down += 1;
        }
        match cause {
            Cause::Crash => self.crash(id, Loss::Process),
            Cause::LostDisk => self.inflict(0, 0, id, FaultKind::Loses(Forgetting::Replace)),
            Cause::SlowDisk => machine(id, |it| it.disk_slow = SLOW_SYNC_MAX),
            Cause::StalledDisk => self.stall(id, Thread::Storage, DISK_NOTICED),
            Cause::FullDisk => machine(id, |it| it.taken_bytes = FREE_BYTES - RESERVE_BYTES / 4),
        }
    }

    /// Runs until `late` names no group any more, which must not take longer than `bound`.
    fn within(
        &mut self,
        check: Check,
        bound: Micros,
        what: &str,
        mut late: impl FnMut(&mut Self) -> Option<GroupId>,
    ) {
        let began = self.now;
        while self.evidence.broken.is_none() {
            let Some(group) = late(self) else {
                tracing::warn!(
                    "{check:?} took {} of {} ms",
                    (self.now - began) / MILLI,
                    bound / MILLI
                );
                return self.tally.decide(check, 1);
            };
            if self.now > began + bound {
                let (ms, states) = (bound / MILLI, self.states(group));
                let why = format!("{check:?}: within {ms} ms group {group} {what}:{states}");
                return self.violated(None, why);
            }
            self.run_loaded(POLL);
        }
    }

    /// Runs for so long, while the busy groups get their writes.
    fn run_loaded(&mut self, time: Micros) {
        let until = self.now + time;
        while self.now < until
            && let Some(&group) = self.bounds.busy.choose(&mut self.rng)
        {
            self.put(group, 8);
            self.run(until.min(self.now + self.bounds.interval));
        }
        self.run(until);
    }

    /// Writes a value of this size, without waiting for the outcome.
    fn put(&mut self, group: GroupId, bytes: usize) {
        self.bounds.written += bytes as u64;
        let put = Request::Put(PutRequest::new("load", vec![0; bytes])).encode();
        let node = self.bounds.healthy[self.rng.random_range(0..self.bounds.healthy.len())];
        let timeout = Duration::from_micros(PROMPT);
        self.call_library(node, async move |it| {
            it.request(group, Operation::Write(put), timeout).await
        });
    }

    fn all_groups(&self) -> Vec<GroupId> {
        self.plan.groups.iter().copied().chain([clock::GROUP]).collect()
    }
}
