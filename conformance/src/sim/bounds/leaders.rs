//! Where leaders must be, and how soon.

use super::{Cause, PROMPT, clock};
use crate::sim::{
    cluster::Cluster,
    plan::{Micros, SECOND},
    progress::POLL,
    tally::Check,
};
use rand::RngExt;
use roadstead_spec::{GroupId, NodeId, priority::DEFAULT};
use std::collections::BTreeMap;

/// Time for a write and one election.
const LATENCY_MAX: Micros = 3 * SECOND / 2;

impl Cluster {
    /// Prefers a node in some Raft groups until it leads them. The group that keeps a time gets
    /// the leader with the wrong clock.
    pub(super) fn follow_priorities(&mut self, node: NodeId) {
        if self.plan.has_pbft() {
            return;
        }
        let groups = self.plan.groups.iter().filter(|_| self.rng.random());
        let mut wanted = Vec::from_iter(groups.map(|group| (*group, node)));
        wanted.push((clock::GROUP, self.plan.wrong_clock()));
        let set = |it: &Self, priority| {
            for &(group, node) in &wanted {
                it.call_library(node, async move |it| it.set_priority(Some(group), priority).await);
            }
        };
        set(self, DEFAULT + 1);
        self.within(Check::Priority, 3 * PROMPT, "did not move to its preferred leader", |it| {
            wanted.iter().find(|(group, node)| it.leader(*group) != Some(*node)).map(|it| it.0)
        });
        set(self, DEFAULT);
    }

    /// Without clients, no group may send anything.
    pub(super) fn fall_asleep(&mut self) {
        self.within(Check::Sleep, 2 * PROMPT, "did not go to sleep", |it| {
            let (group, at) = it.bounds.traffic.last_frame?;
            (it.now < at + 2 * POLL).then_some(group)
        });
    }

    /// Healthy nodes must take over all groups, including those that sleep.
    pub(super) fn hand_over(&mut self, cause: Cause) {
        let what = format!("got no leader among {:?} after {cause:?}", self.bounds.healthy);
        self.within(Check::Handover, cause.handover_max(), &what, |it| {
            let is_healthy = |leader| it.bounds.healthy.contains(&leader);
            it.all_groups().into_iter().find(|group| !it.leader(*group).is_some_and(is_healthy))
        });
    }

    /// From then on the outage must not delay writes.
    pub(super) fn write_promptly(&mut self) {
        let mut open = BTreeMap::from_iter(self.plan.groups.iter().map(|group| (*group, 0)));
        self.within(Check::Latency, LATENCY_MAX, "acknowledged no write", |it| {
            open.retain(|_, token| !it.clients.succeeded.contains(token));
            for (group, token) in &mut open {
                if !it.clients.is_pending(*token) {
                    let sent = it.clients.write_once(it.bounds.healthy[0], *group);
                    *token = sent.token;
                    it.ask(sent);
                }
            }
            open.keys().next().copied()
        });
    }

    /// The leader on which all healthy nodes agree.
    fn leader(&self, group: GroupId) -> Option<NodeId> {
        let mut named = self.bounds.healthy.iter().map(|id| self.status(*id, group)?.leader);
        let first = named.next()??;
        named.all(|it| it == Some(first)).then_some(NodeId(first))
    }
}
