//! Runs in which faults never end: a quorum heals, and must serve whatever the other nodes do.
//!
//! When all faults heal, a bug that stalls a group heals with them. The method is that of
//! TigerBeetle's simulator.

use super::{
    cluster::Cluster,
    plan::{Fault, FaultKind, Micros, Plan, SECOND},
    tally::Check,
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use roadstead_spec::{GroupId, NodeId};

/// The duration of a permanent fault.
pub(super) const FOREVER: Micros = 1_000_000 * SECOND;

/// What stays wrong in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Nothing.
    Heals,
    /// The faults of as many nodes as the groups tolerate.
    Permanent,
    /// That many nodes are killed as soon as all replicas report that they are healthy.
    Failover,
}

impl Plan {
    /// Chooses an ending other than [`Ending::Heals`].
    pub(super) fn add_liveness(&mut self) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x6c69_7665);
        // The controller's groups have three replicas, and tolerate one fault.
        if rng.random_ratio(1, 4) && !self.has_controller {
            self.ending = Ending::Failover;
            return;
        }
        self.ending = Ending::Permanent;
        let mut nodes = self.members();
        nodes.shuffle(&mut rng);
        // A node that is faulty anyway counts against what the groups tolerate.
        nodes.sort_by_key(|node| {
            let flips = |it: &Fault| it.node == *node && it.kind == FaultKind::BitFlip;
            !self.faults.iter().any(flips)
                && (!self.tolerates_only_one_node() || self.is_witness(*node))
        });
        let tolerated = if self.tolerates_only_one_node() { 1 } else { (nodes.len() - 1) / 2 };
        let (faulty, quorum) = nodes.split_at(rng.random_range(1..=tolerated));
        for &node in faulty {
            // Other faults would undo those that are not counted, so these begin last.
            let (early, last) = (rng.random_range(SECOND..self.faults_until), self.faults_until);
            let (at, kind) = match rng.random_range(0..10) {
                0 => (early, FaultKind::Kill),
                1 => (early, FaultKind::Pause),
                2 => (early, FaultKind::Isolated),
                3 => (early, FaultKind::Mute),
                4 => (early, FaultKind::Deaf),
                5 => (early, FaultKind::Partition { other: quorum[0] }),
                6 => (early, FaultKind::StalledDisk),
                7 => (last, FaultKind::SlowDisk { by_ms: rng.random_range(10..3_000) }),
                8 => (last, FaultKind::SlowNetwork { by_ms: rng.random_range(10..500) }),
                _ => (last, FaultKind::DiskFull),
            };
            self.faults.push(Fault { at, lasts: FOREVER, node, kind });
        }
    }

    /// A node's priority in Raft groups. Every third of these runs has some, zero among them.
    pub(super) fn priority(&self, node: NodeId) -> Option<u8> {
        let mut rng = StdRng::seed_from_u64(self.seed ^ u64::from(node.0) << 56);
        (self.ending != Ending::Heals && self.seed.is_multiple_of(3))
            .then(|| rng.random_range(0..3))
    }
}

impl Cluster {
    /// Whether nothing is expected of a node in the end.
    pub(super) fn is_faulty(&self, id: NodeId) -> bool {
        self.plan.lies(id)
            || self.peek(id).refused.is_some()
            || self.plan.faults.iter().any(|it| it.node == id && it.lasts == FOREVER)
    }

    /// Kills a node for good.
    pub(super) fn retire(&mut self, id: NodeId) {
        self.inflict(0, FOREVER, id, FaultKind::Kill);
    }

    /// If all groups are healthy, kills as many nodes as all of them tolerate.
    pub(super) fn fail_over(&mut self) -> bool {
        let spare = self.plan.groups.iter().map(|group| self.tolerated(*group));
        let Some(count @ 1..) = spare.min().flatten() else { return false };
        let mut nodes = self.plan.members();
        nodes.shuffle(&mut self.rng);
        nodes.sort_by_key(|node| !self.plan.lies(*node));
        nodes.into_iter().take(count).for_each(|node| self.retire(node));
        self.tally.decide(Check::Failover, 1);
        true
    }

    /// How many voters a group may lose, if all of them report a leader and no trouble, and the
    /// leader is connected to them. Status calls a group healthy on those reports.
    fn tolerated(&self, group: GroupId) -> Option<usize> {
        let report = |id| self.inspect(id, |node| node.shard.reports().summary(group));
        let leads = |id: NodeId| report(id).filter(|it| it.leader == Some(id.0));
        let leader = self.plan.members().into_iter().filter_map(leads).max_by_key(|it| it.epoch)?;
        let leader_id = NodeId(leader.leader?);
        let is_well = |id| {
            !self.is_unaware(id)
                && self.is_connected(leader_id, id)
                && self.peek(id).kept_down == 0
                && report(id).is_some_and(|it| it.leader.is_some() && it.trouble.is_none())
        };
        // A joint configuration also needs a quorum of the old voters, who may be fewer.
        let is_joint = self.status(leader_id, group).is_some_and(|it| !it.is_settled());
        if is_joint && !self.plan.pbft_groups.contains(&group) {
            return None;
        }
        let voters = leader.voters.len();
        (leader.voters.iter().copied().map(NodeId).all(is_well))
            .then(|| voters - self.plan.protocol_of(group).quorum(voters))
    }
}
