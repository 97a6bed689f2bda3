//! Runs whose PBFT groups change their members and keys, beside the other faults. Four nodes found
//! them, removed members delete their data, and in the end all nodes must vote.

use super::{
    cluster::Cluster,
    plan::{Fault, FaultKind, MILLI, Plan},
};
use crate::operator;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::Approvals;
use roadstead_spec::{GroupId, NodeId};

/// How often operators look, and for how many looks they keep a goal at most.
const LOOK: u64 = 200 * MILLI;
const LOOKS_MAX: usize = 8;

impl Plan {
    /// One or two nodes more, and changes all the time. Seven members would tolerate more.
    pub(super) fn add_epochs(&mut self) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x6570_6f63);
        self.keep_all_nodes();
        (self.has_epochs, self.nodes) = (true, self.nodes + rng.random_range(1..=2));
        self.twin = self.twin.map(|_| NodeId(self.nodes + 1));
        for fault in &mut self.faults {
            let is_free = !matches!(fault.kind, FaultKind::Partition { .. } | FaultKind::HearsTwin);
            if is_free && rng.random_ratio(1, 4) {
                fault.node = NodeId(self.nodes);
            }
        }
        let (mut goal, mut left) = (0, 0);
        for at in (LOOK..self.faults_until).step_by(LOOK as usize) {
            if left == 0 {
                (goal, left) = (rng.random(), rng.random_range(1..=LOOKS_MAX));
            }
            left -= 1;
            self.faults.push(Fault {
                at,
                lasts: 0,
                node: NodeId(1),
                kind: FaultKind::Approvals { goal },
            });
        }
        if self.twin.is_some() {
            let (node, lasts) = (NodeId(self.nodes), self.faults_until / 2);
            let at = rng.random_range(0..lasts);
            self.faults.push(Fault { at, lasts, node, kind: FaultKind::HearsTwin });
        }
    }
}

impl Cluster {
    /// Operators want the members that this seed draws. The twin's wants others.
    pub(super) fn want_members(&self, goal: u64) {
        let mut rng = StdRng::seed_from_u64(goal);
        for group in self.plan.groups.clone() {
            let mut draw = || operator::draw(&mut rng, (1..=self.plan.nodes).collect());
            let (mut voters, of_twin) = (draw(), draw());
            if let Some(missed) = self.plan.missed_member().filter(|it| !voters.contains(it)) {
                voters[0] = missed;
            }
            self.approve(group, &voters, None);
            if self.plan.twin.is_some() {
                self.approve(
                    group,
                    if goal.is_multiple_of(2) { &voters } else { &of_twin },
                    self.plan.twin,
                );
            }
        }
    }

    /// Asks for all nodes as members. The groups in which some correct one does not vote yet. A
    /// liar need never get ready, so it is not added.
    pub(super) fn seat_all(&self) -> Vec<GroupId> {
        let mut late = self.plan.groups.clone();
        late.retain(|group| {
            let mut seen = self.approvals(*group, None);
            let liar = seen.extract_if(.., |it| self.plan.lies(NodeId(it.node))).next();
            seen.retain(|it| !self.is_faulty(NodeId(it.node)));
            let newest = seen.iter().max_by_key(|it| (it.epoch, it.members.len()));
            let stays = liar
                .zip(newest)
                .is_some_and(|(liar, it)| it.members.get(&liar.node) == Some(&liar.key));
            let voters = Vec::from_iter((1..=self.plan.nodes).filter(|it| {
                (stays && self.plan.lies(NodeId(*it))) || !self.is_faulty(NodeId(*it))
            }));
            self.approve(*group, &voters, None);
            !operator::is_settled(&seen, voters.len())
        });
        late
    }

    /// The changes of all groups together.
    pub(super) fn epochs(&self) -> u64 {
        let newest = |group: &GroupId| self.approvals(*group, None).iter().map(|it| it.epoch).max();
        self.plan.groups.iter().filter_map(newest).sum()
    }

    /// What each node says, with `twin` in the place of the liar.
    fn approvals(&self, group: GroupId, twin: Option<NodeId>) -> Vec<Approvals> {
        let of = |node| {
            let machine = twin.filter(|_| self.plan.lies(node)).unwrap_or(node);
            self.inspect(machine, |it| {
                it.shard.reports().approvals(group, it.registry.boots().has_lost_data()).ok()
            })
        };
        self.plan.members().into_iter().filter_map(of).collect()
    }

    /// Newcomers get the addresses of the members, and members those of the newcomers. The missed
    /// member gets them only in the end, and only if a faulty one makes its approval necessary.
    fn introduce_newcomers(&self, seen: &[Approvals], voters: &[u32]) {
        let Some(newest) = seen.iter().max_by_key(|it| (it.epoch, it.members.len())) else {
            return;
        };
        let are_correct = self.plan.members().into_iter().all(|it| self.plan.is_witness(it));
        let missed = self.plan.missed_member().filter(|_| self.busy || are_correct);
        for &newcomer in voters.iter().filter(|it| !newest.members.contains_key(it)) {
            self.introduce(NodeId(newcomer), newest.members.keys().chain(voters).copied());
            for member in newest.members.keys().filter(|it| Some(**it) != missed) {
                self.introduce(NodeId(*member), [newcomer]);
            }
        }
    }

    /// Asks all members, or only the twin.
    fn approve(&self, group: GroupId, voters: &[u32], twin: Option<NodeId>) {
        let seen = self.approvals(group, twin);
        self.introduce_newcomers(&seen, voters);
        for (node, approval) in operator::requests(&seen, voters) {
            let machine = twin.unwrap_or(NodeId(node));
            if self.plan.node_on(machine) == NodeId(node) {
                self.call_library(machine, async move |node| {
                    node.approve_members(group, approval).await
                });
            }
        }
    }
}
