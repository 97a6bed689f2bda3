//! Clusters that have grown node by node, so that no file names a later node. An operator gives its
//! address only to the members that are asked to add it. In the end all must reach each other.

use super::{
    cluster::Cluster, liveness::Ending, plan::Plan, tally::Check, world::network::name_of,
};
use roadstead_spec::NodeId;
use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

impl Plan {
    /// Not if all who know an address may be gone for good, or if some group is founded on all nodes.
    fn has_partial_files(&self) -> bool {
        let has_other_groups = self.has_pbft() || self.has_etcd_clients || self.has_programs;
        let grows =
            self.has_epochs || (self.founder.is_some() && !has_other_groups && !self.has_losses());
        grows && self.ending == Ending::Heals && self.twin.is_none()
    }

    /// A founder of PBFT groups that stays a member, and that the operators do not reach.
    pub(super) fn missed_member(&self) -> Option<u32> {
        let node = self.seed / 2 % 5;
        (self.has_partial_files() && node > 0).then_some(node as u32)
    }

    /// Whether a node's configuration has a peer's address. A new disk comes with a current one.
    pub(super) fn is_in_file(&self, node: NodeId, peer: NodeId) -> bool {
        peer <= node
            || !self.has_partial_files()
            || self.forgets(node)
            || self.founders_of(self.groups[0]).contains(&peer)
    }
}

impl Cluster {
    /// Gives a node the addresses that it lacks of these peers.
    pub(super) fn introduce(&self, node: NodeId, peers: impl IntoIterator<Item = u32>) {
        for peer in peers.into_iter().map(NodeId).filter(|it| !self.plan.is_in_file(node, *it)) {
            let is_known =
                self.inspect(node, |it| Some(it.registry.addresses().contains_key(&peer)));
            if is_known == Some(false) {
                let address = name_of(peer).parse().ok();
                self.call_library(node, async move |it| it.set_address(peer, address).await);
            }
        }
    }

    /// A group works with some links missing, but then tolerates fewer faults than it should.
    pub(super) fn reach_each_other(&mut self) {
        let Some(&group) = self.plan.groups.first() else { return };
        let nodes = self.servers(group);
        let pairs = nodes.iter().flat_map(|node| nodes.iter().map(|peer| (*node, *peer)));
        let pairs = BTreeSet::from_iter(pairs.filter(|it| !self.plan.is_in_file(it.0, it.1)));
        if pairs.is_empty() {
            return;
        }
        let open = Rc::new(RefCell::new(pairs));
        let done = self.require(group, "did not connect all its members", |it| {
            for &(node, peer) in open.borrow().iter() {
                let open = Rc::clone(&open);
                it.call_library(node, async move |it| {
                    it.internal()
                        .surveys()
                        .ping(peer)
                        .await
                        .map(|()| open.borrow_mut().remove(&(node, peer)))
                });
            }
            open.borrow().is_empty()
        });
        self.tally.decide(Check::Connected, done.into());
    }
}
