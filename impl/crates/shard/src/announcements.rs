//! Tells peers of addresses, data folders and superseded incarnations.

use crate::{context::Network, options::ShardOptions, timers::Millis};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    wire::body::{Address, Members, Route},
};
use std::collections::BTreeSet;

/// How often addresses and recoveries are announced to all peers.
const ANNOUNCE_EVERY_ELECTION_TIMEOUTS: u64 = 5;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Announcements {
    /// Incarnations of groups that this node has recovered.
    superseded: BTreeSet<(GroupId, Incarnation)>,
    /// What peers get when they connect.
    addresses: Vec<(NodeId, Address)>,
    due: Millis,
    /// How many data folders the last announcement named.
    announced: usize,
}

impl Announcements {
    pub(crate) fn addresses(&self) -> &[(NodeId, Address)] {
        &self.addresses
    }

    pub(crate) fn share(
        &mut self,
        now: Millis,
        options: &ShardOptions,
        net: &mut Network,
        addresses: Vec<(NodeId, Address)>,
    ) {
        self.addresses = addresses;
        self.announce_to_all(now, options, net);
    }

    pub(crate) fn supersede(&mut self, group: GroupId, incarnation: Incarnation) {
        self.superseded.insert((group, incarnation));
    }

    /// Once per turn.
    pub(crate) fn poll(&mut self, now: Millis, options: &ShardOptions, net: &mut Network) {
        if now >= self.due || net.counted.len() > self.announced {
            self.announce_to_all(now, options, net);
        }
    }

    /// Is repeated: nobody acknowledges it, and a peer drops frames until it has stored who we are.
    fn announce_to_all(&mut self, now: Millis, options: &ShardOptions, net: &mut Network) {
        let timeout = options.election_ms();
        self.due = now.plus(ANNOUNCE_EVERY_ELECTION_TIMEOUTS * timeout);
        self.announced = net.counted.len();
        net.links.clone().into_iter().for_each(|peer| self.announce(net, peer));
    }

    /// Tells a peer the addresses that were set at run time, and which incarnations are superseded:
    /// it would not ask a survivor that it knows as a learner, or not at all. It also learns whose
    /// data folders count, so that it refuses an empty one of a member that it has never met.
    pub(crate) fn announce(&self, net: &mut Network, to: NodeId) {
        for &(group, incarnation) in &self.superseded {
            self.tell_if_superseded(net, to, group, incarnation);
        }
        let route = net.route(to);
        if !self.addresses.is_empty() {
            net.send_members(&route, &Members::Addresses(self.addresses.clone()));
        }
        let counts = |(node, _): &(NodeId, _)| *node != to && net.counted.contains(node);
        let stores = Vec::from_iter(net.stores.clone().into_iter().filter(counts));
        if !stores.is_empty() {
            net.send_members(&route, &Members::Stores(stores));
        }
    }

    pub(crate) fn tell_if_superseded(
        &self,
        net: &mut Network,
        to: NodeId,
        group: GroupId,
        incarnation: Incarnation,
    ) {
        if self.superseded.contains(&(group, incarnation)) {
            let route = Route { from: net.own, to, group, incarnation };
            net.send_members(&route, &Members::Superseded);
        }
    }

    /// Tells a peer of all superseded incarnations of a group.
    pub(crate) fn tell_all_superseded(&self, net: &mut Network, to: NodeId, group: GroupId) {
        let all = (group, Incarnation(0))..=(group, Incarnation(u64::MAX));
        for &(group, incarnation) in self.superseded.range(all) {
            self.tell_if_superseded(net, to, group, incarnation);
        }
    }
}
