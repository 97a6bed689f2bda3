//! Three nodes with many groups, each with a disk that takes longer the more it is given.

use super::{NODES, STEP_MS, frames, host::Host, up};
use crate::{Input, Millis};
use roadstead_spec::{NodeId, wire::Version};
use std::{collections::BTreeMap, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Cluster {
    pub(super) hosts: BTreeMap<NodeId, Host>,
    pub(super) now: Millis,
}

impl Cluster {
    /// All groups are on all nodes, which reach each other. A sync takes `sync_ms`, and `write_us`
    /// longer for each write in it.
    pub(super) fn new(groups: i32, sync_ms: u64, write_us: u64, seed: u64) -> Self {
        let mut cluster = Self { hosts: BTreeMap::new(), now: Millis(0) };
        for node in NODES {
            let mut host = Host::with_groups(node, groups, seed << 8 | u64::from(node.0));
            (host.sync_ms, host.write_us) = (sync_ms, write_us);
            cluster.connect(node, host);
        }
        cluster
    }

    pub(super) fn host(&mut self, node: NodeId) -> &mut Host {
        self.hosts.get_mut(&node).expect("it runs")
    }

    pub(super) fn step(&mut self) {
        self.now = self.now.plus(STEP_MS);
        for peer in NODES {
            let Some(host) = self.hosts.get_mut(&peer) else { continue };
            let out = host.turn(self.now);
            // A disk that many groups keep busy does not rest for a step between two syncs.
            host.begin_sync(self.now);
            for ((to, _), bytes) in out.peers {
                if let Some(host) = self.hosts.get_mut(&to) {
                    let frames = frames(Version::Extended, bytes);
                    host.inbox.push(Input::PeerFrames { peer, frames });
                }
            }
        }
    }

    /// Ends the node that leads most groups, with its connections.
    pub(super) fn kill_a_leader(&mut self) {
        self.leave(self.busiest());
    }

    /// How many groups have a leader among the nodes that are there.
    pub(super) fn led(&self) -> u64 {
        self.leading().iter().sum()
    }

    pub(super) fn elections(&self) -> u64 {
        self.hosts.values().map(|host| host.shard.reports().counters().elections).sum()
    }

    /// Steps until so many groups have leaders; how long that took, in milliseconds.
    pub(super) fn elect(&mut self, groups: u64, within_ms: u64) -> u64 {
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

    pub(super) fn leading(&self) -> Vec<u64> {
        self.hosts.values().map(|host| host.shard.reports().counts().leading).collect()
    }

    pub(super) fn busiest(&self) -> NodeId {
        let leading =
            |(node, host): (&NodeId, &Host)| (host.shard.reports().counts().leading, *node);
        self.hosts.iter().map(leading).max().expect("there are nodes").1
    }

    /// Tells nodes to stop, and steps until they may; how long that took, in milliseconds.
    pub(super) fn stop(&mut self, nodes: &[NodeId]) -> u64 {
        let begun = self.now;
        for node in nodes {
            self.host(*node).shard.end(begun, TIMEOUT);
        }
        while !nodes.iter().all(|node| self.hosts[node].shard.has_ended()) {
            self.step();
            assert!(self.now.since(begun) <= 5_000, "{:?}", self.leading());
        }
        for dead in nodes {
            self.leave(*dead);
        }
        self.now.since(begun)
    }

    /// Nobody hears a node any more; it comes back with what this returns.
    pub(super) fn leave(&mut self, node: NodeId) -> Host {
        let mut gone = self.hosts.remove(&node).expect("it runs");
        for (other, host) in &mut self.hosts {
            host.inbox.push(Input::PeerDown(node));
            gone.inbox.push(Input::PeerDown(*other));
        }
        gone
    }

    pub(super) fn connect(&mut self, node: NodeId, mut new: Host) {
        for (other, host) in &mut self.hosts {
            host.inbox.extend(up(node));
            new.inbox.extend(up(*other));
        }
        self.hosts.insert(node, new);
    }

    pub(super) fn run(&mut self, for_ms: u64) {
        let until = self.now.plus(for_ms);
        while self.now < until {
            self.step();
        }
    }
}
