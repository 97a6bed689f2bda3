//! One node runs twice, with one key, and each other node is connected with one of the two at a
//! time. So unchanged code proposes two things, votes twice and forgets its locks.
//!
//! A twin that hears only its own side is soon too far behind to matter. So in every second seed
//! each also receives what the other does. They then act alike until their timing differs, and make
//! conflicting proposals deep in the log.
//!
//! Bano et al., "Twins: BFT Systems Made Robust" (OPODIS 2021). The twin is one more machine, with
//! an id of its own that no node ever sees.

use super::{
    cluster::Cluster,
    plan::{FAULTS_UNTIL_MIN, Fault, FaultKind, MILLI, Plan, SECOND},
    world::network,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_net::port::Frame;
use roadstead_shard::Input;
use roadstead_spec::NodeId;

const ROUNDS: usize = 4;

impl Plan {
    /// A short pbft run in which a node has a twin: mostly the first primary, else the second. Each
    /// round splits the others anew. Few other faults remain, and none hits the twins.
    pub fn twins(seed: u64) -> Self {
        let (plan, mut rng) = (Self::pbft(seed), StdRng::seed_from_u64(seed ^ 0x7717));
        let liar = NodeId(if seed % 3 == 2 { 2 } else { 1 });
        let (mut faults, mut at) = (Vec::new(), rng.random_range(0..=3 * SECOND / 2));
        if plan.twins_overhear() {
            // Both need an audience when the clients begin, and both still have the same log.
            at = 4 * SECOND / 5;
        }
        for _ in 0..ROUNDS {
            let lasts = rng.random_range(200 * MILLI..=3 * SECOND / 2);
            let moved = plan.members().into_iter().filter(|node| *node != liar && rng.random());
            faults.extend(moved.map(|node| Fault { at, lasts, node, kind: FaultKind::HearsTwin }));
            at += lasts;
        }
        let remains = |fault: &&Fault| {
            fault.at < at && fault.node != liar && fault.kind != FaultKind::BitFlip
        };
        faults.extend(plan.faults.iter().filter(remains).take(2));
        faults.sort_by_key(|fault| fault.at);
        let (twin, groups) = (Some(NodeId(plan.nodes + 1)), plan.groups[..1].to_vec());
        let faults_until = at.max(FAULTS_UNTIL_MIN);
        Self { liar: Some(liar), twin, groups, faults, faults_until, ..plan }
    }

    const fn twins_overhear(&self) -> bool {
        self.seed.is_multiple_of(2)
    }

    /// The members, and the twin.
    pub(super) fn machines(&self) -> Vec<NodeId> {
        self.members().into_iter().chain(self.twin).collect()
    }

    /// The node that runs on a machine.
    pub(super) fn node_on(&self, machine: NodeId) -> NodeId {
        self.liar.filter(|_| self.twin == Some(machine)).unwrap_or(machine)
    }

    pub(super) fn is_twin(&self, machine: NodeId) -> bool {
        self.twin.is_some() && self.lies(machine)
    }

    /// Whether this machine is one of the f.
    pub(super) fn lies(&self, machine: NodeId) -> bool {
        self.liar == Some(self.node_on(machine))
    }
}

impl Cluster {
    /// Where a machine gets to when it dials a node, if anywhere.
    fn reached(&self, from: NodeId, to: NodeId) -> Option<NodeId> {
        let Plan { twin, liar, .. } = self.plan;
        let heard_by = |node| if self.hears_twin.contains(&node) { twin } else { liar };
        match (self.plan.lies(from), self.plan.lies(to)) {
            (false, false) => Some(to),
            (false, true) => heard_by(from),
            (true, false) => (heard_by(to) == Some(from)).then_some(to),
            (true, true) => None,
        }
    }

    pub(super) fn divert_twins(&self) {
        for from in self.plan.machines() {
            let ways =
                self.plan.members().into_iter().map(|to| ((from, to), self.reached(from, to)));
            network(|it| it.diverted.extend(ways));
        }
    }

    /// Gives the frames that one twin receives to the other, too.
    pub(super) fn overhear(&mut self, machine: NodeId, peer: NodeId, frames: &[Frame]) {
        let Plan { twin: Some(twin), liar: Some(liar), .. } = self.plan else { return };
        let other = if machine == twin { liar } else { twin };
        if self.plan.twins_overhear()
            && self.plan.lies(machine)
            && let Some(life) = &mut self.node(other).life
        {
            life.observed.injected.push(Input::PeerFrames { peer, frames: frames.to_vec() });
            self.wake(other);
        }
    }

    /// A node changes from one of the two to the other.
    pub(super) fn switch_twins(&mut self, node: NodeId) {
        if !self.hears_twin.remove(&node) {
            self.hears_twin.insert(node);
        }
        self.divert_twins();
        network(|it| it.cut(true, |one, other| one == node && self.plan.lies(other)));
    }
}
