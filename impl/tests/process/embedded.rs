//! Three nodes in this process, each with a disk that a fault file governs. Threads, port and
//! databases are those of production.

use crate::{
    cluster::until,
    fault_file,
    writers::{Background, Load},
};
use roadstead::{
    GroupId, NodeId,
    api::types::{GroupStatus, PeerState, Role},
    client::{Client, ClientOptions},
    config::Timers,
    launcher::Fatal,
    node::{GroupOptions, NodeOptions},
};
use roadstead_harness::embedded::Nodes;
use std::{fs, path::PathBuf, time::Duration};

pub(crate) const GROUP: i32 = 1;
const IDS: [u32; 3] = [1, 2, 3];

/// The cluster.
pub(crate) struct Embedded {
    pub(crate) timers: Timers,
    nodes: Nodes,
    runtime: Background,
}

impl Embedded {
    /// Three running nodes with one group that has a leader.
    pub(crate) fn start(timers: Timers) -> Self {
        let nodes = Nodes::new(IDS.len());
        let mut cluster = Self { timers, nodes, runtime: Background::start() };
        IDS.iter().for_each(|id| cluster.start_node(*id));
        cluster.leader();
        cluster
    }

    pub(crate) fn start_node(&mut self, id: u32) {
        let options = NodeOptions {
            keys: None,
            timers: self.timers,
            groups: vec![GroupOptions::raft(GroupId::new(GROUP).unwrap(), "kv", &IDS.map(NodeId))],
            engines: fault_file::governed_by(self.fault_file(id)),
            ..self.nodes.options(NodeId(id))
        };
        self.runtime.block_on(self.nodes.launch(options));
    }

    pub(crate) fn restart(&mut self, id: u32) {
        self.runtime.block_on(self.nodes.stop_node(NodeId(id)));
        self.start_node(id);
    }

    /// A peer as this node sees it, and why.
    pub(crate) fn peer(&self, id: u32, peer: u32) -> Option<(PeerState, String)> {
        let status = self.runtime.block_on(self.nodes.node(NodeId(id)).handle().status())?;
        let peer = status.peers.into_iter().find(|it| it.id == peer)?;
        Some((peer.state, peer.reason.unwrap_or_default()))
    }

    fn fault_file(&self, id: u32) -> PathBuf {
        self.nodes.data(NodeId(id)).with_extension("fault")
    }

    /// What the node's disk does from now on; an empty fault is none.
    pub(crate) fn fault(&self, id: u32, fault: &str) {
        // Never half a line: the disk reads the file at any moment.
        let fresh = self.fault_file(id).with_extension("fresh");
        fs::write(&fresh, fault).unwrap();
        fs::rename(fresh, self.fault_file(id)).unwrap();
    }

    /// Waits for an end that comes by itself.
    pub(crate) fn ended(&mut self, id: u32) -> Result<(), Fatal> {
        let mut launcher = self.nodes.take(NodeId(id));
        self.runtime
            .block_on(async {
                tokio::time::timeout(crate::cluster::DEADLINE, launcher.ended()).await
            })
            .expect("the node to end")
    }

    pub(crate) fn client(&self, patience: Duration) -> Client {
        Client::new(ClientOptions {
            timeout: patience,
            ..ClientOptions::of(self.nodes.endpoints())
        })
    }

    pub(crate) fn load(&self, writers: usize) -> Load {
        Load::through(&self.client(self.timers.request_timeout), &[GROUP], writers)
    }

    /// The group as this node sees it.
    pub(crate) fn group(&self, id: u32) -> Option<GroupStatus> {
        self.runtime
            .block_on(self.nodes.node(NodeId(id)).handle().group(GroupId::new(GROUP).unwrap()))
    }

    /// The running node that all running nodes take for the leader.
    pub(crate) fn leader(&self) -> u32 {
        until("a leader", || self.runtime.block_on(self.nodes.leader_now(GROUP))).0
    }

    /// The node among these that leads.
    pub(crate) fn leader_among(&self, ids: &[u32]) -> Option<u32> {
        ids.iter()
            .copied()
            .find(|id| self.group(*id).is_some_and(|group| group.role == Role::Leader))
    }

    /// Waits until each node has applied what any of them knows to be committed.
    pub(crate) fn wait_until_level(&self) {
        let groups = || IDS.iter().map(|id| self.group(*id)).collect::<Option<Vec<_>>>();
        let commit =
            until("all nodes to answer", groups).iter().map(|group| group.commit).max().unwrap();
        until("all nodes to catch up", || {
            groups()?.iter().all(|group| group.applied >= commit).then_some(())
        });
    }
}

impl Drop for Embedded {
    /// Nobody waits for a disk that was left stalled.
    fn drop(&mut self) {
        IDS.iter().for_each(|id| self.fault(*id, ""));
    }
}
