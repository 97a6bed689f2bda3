//! Decides from the links whether a node could have learnt that it lost data.
//!
//! A *witness* is a peer that has read frames which the node's disk knows nothing of. While one is
//! within reach, nothing is excused, whatever the node makes of it. So a product that overlooks a
//! loss fails runs, and does not earn excuses.

use crate::sim::{
    cluster::Cluster,
    plan::{Micros, SECOND},
    world::{machine, network},
};
use roadstead_spec::NodeId;
use std::collections::BTreeMap;

/// Time for a stuck handshake to expire, and for another one.
const CONTACT_MAX: Micros = 3 * SECOND;

/// Since when each witness has been within reach of each node that is unaware of its loss.
#[derive(Debug, Default)]
pub(in crate::sim) struct Reach(BTreeMap<(NodeId, NodeId), Micros>);

impl Reach {
    /// The node's connections have broken.
    pub(in crate::sim) fn interrupt(&mut self, node: NodeId) {
        self.0.retain(|(one, other), _| ![one, other].contains(&&node));
    }
}

impl Cluster {
    /// After each event.
    pub(in crate::sim) fn watch_unaware_nodes(&mut self) {
        let (now, before) = (self.now, std::mem::take(&mut self.reach.0));
        for id in (1..=self.plan.nodes).map(NodeId) {
            let life = self.peek(id).life.as_ref().filter(|_| self.is_unaware(id));
            let Some(started) = life.and_then(|life| life.listens_since) else { continue };
            let (mut is_guarded, mut has_partner) = (false, false);
            for peer in (1..=self.plan.nodes).map(NodeId).filter(|peer| *peer != id) {
                if !self.knows_better(peer, id) {
                    has_partner |=
                        self.peek(peer).life.is_some() && network(|it| it.is_open(id, peer));
                } else if self.is_within_reach(id, peer) {
                    let since = before.get(&(id, peer)).copied().unwrap_or(now);
                    self.reach.0.insert((id, peer), since);
                    is_guarded |= since == started;
                    if now > since + CONTACT_MAX {
                        let why = format!(
                            "I-Y4: node {id} reaches node {peer}, which knows of its loss, and does not notice"
                        );
                        return self.violated(Some(id), why);
                    }
                }
            }
            if has_partner && !is_guarded {
                for (group, it) in &mut self.oracle.0 {
                    it.expose(id);
                    if it.is_exposed() {
                        self.evidence.checker.tolerate_fork(*group);
                    }
                }
            }
        }
        if !(1..=self.plan.nodes).any(|id| self.is_unaware(NodeId(id))) {
            for (group, it) in &mut self.oracle.0 {
                if it.is_exposed() && it.heal(self.plan.nodes) {
                    self.evidence.checker.end_fork(*group);
                }
            }
        }
    }

    fn is_within_reach(&self, id: NodeId, peer: NodeId) -> bool {
        let is_prompt = |(from, to)| {
            network(|it| {
                it.is_open(from, to)
                    && !it.is_held(from, to, self.now)
                    && !it.slow.contains_key(&from)
                    && !it.throttled.contains_key(&from)
            }) && self
                .peek(from)
                .life
                .as_ref()
                .is_some_and(|it| it.listens_since.is_some() && !it.is_leaving)
                && machine(from, |it| it.paused_until) <= self.now
        };
        [(id, peer), (peer, id)].into_iter().all(is_prompt)
    }
}
