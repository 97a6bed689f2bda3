//! Connects the probes in the nodes with the oracles, the aimed faults and the injected bugs.

mod inputs;
mod outputs;
mod rounds;

use super::{
    aims::Thread,
    cluster::Cluster,
    disk::Loss,
    oracle::Written,
    process,
    world::{
        self, Pid, WorkerId,
        network::{EndId, Wiretap},
    },
};
use roadstead_net::port::{ConnId, PortEvent};
use roadstead_node::probe::{Inspector, Probe, View};
use roadstead_shard::{Input, Outputs};
use roadstead_spec::{GroupId, NodeId};
use roadstead_store::{Backlog, Completion, Local, Store, Submission, storage::RoundProbe};
use std::collections::BTreeMap;

scoped_tls_hkt::scoped_thread_local!(static mut CLUSTER: Cluster);

/// Gives the running worker the cluster, and the id of its machine. `None` while it is being killed.
pub(super) fn observe<T>(look: impl FnOnce(&mut Cluster, NodeId) -> T) -> Option<T> {
    let (id, _) = world::with(|it| it.running())?;
    CLUSTER.is_set().then(|| CLUSTER.with(|cluster| look(cluster, id)))
}

/// What the probes remember about a process.
#[derive(Default)]
pub(super) struct Observed {
    /// Its groups as of its last turn.
    groups: BTreeMap<Local, GroupId>,
    /// The life at the other end of each connection, and the one that last sent a peer's frames.
    remotes: BTreeMap<ConnId, Pid>,
    senders: BTreeMap<NodeId, Pid>,
    /// Inputs that a fault adds to its next turn, and those that one holds back.
    pub(super) injected: Vec<Input>,
    held: Vec<(Thread, Input)>,
    /// Submissions since the last round began.
    waiting: usize,
    /// What the round under way writes, and what a bug has taken out of it.
    round: Option<(Written, Vec<Completion>)>,
    /// Terms and votes that it has not reported, with the witness's syncs before they were durable.
    votes: Vec<(Completion, Option<u64>)>,
}

impl Cluster {
    /// Runs a worker until it waits, and checks what it has recorded.
    pub(super) fn step(&mut self, worker: WorkerId) {
        let id = world::with(|it| it.machine_of(worker));
        let stepped = CLUSTER.set(self, || world::step(worker));
        if let Some(node) = self.nodes.get(id.0 as usize - 1) {
            node.disk.take_trace().iter().for_each(|records| self.record(id, records));
            if self.peek(id).disk.power.is_out() {
                self.crash(id, Loss::Power);
                self.start_soon(id);
            }
        }
        if let Err(panic) = stepped {
            self.violated(Some(id), format!("node {id}: {panic}"));
        }
    }

    /// The group that has a local number on a node.
    pub(super) fn group_at(&self, id: NodeId, local: Local) -> Option<GroupId> {
        let known = self.peek(id).life.as_ref()?.observed.groups.get(&local).copied();
        known.or_else(|| self.inspect(id, |node| group_at(node, local)))
    }
}

pub(super) fn group_at(node: View<'_>, local: Local) -> Option<GroupId> {
    node.registry.groups().find(|it| it.local == local).map(|it| it.group)
}

/// The probe of all nodes, and of the network.
#[derive(Debug)]
pub(super) struct Taps;

impl Probe for Taps {
    fn opened(&self, store: &Store) {
        observe(|cluster, id| {
            cluster.oracle.start(id, &store.groups);
            if !cluster.plan.lies(id) {
                world::outside(|| cluster.evidence.begin(id, store.boot));
            }
            cluster.begins_on_folder(id, store.boot);
        });
    }

    fn reports_watermarks(&self) -> bool {
        observe(|cluster, id| cluster.plan.is_twin(id)) != Some(true)
    }

    fn running(&self, inspector: Inspector) {
        observe(|cluster, id| {
            let (now, pace) = (cluster.now, process::pace(&cluster.plan));
            let life = cluster.running(id);
            (life.inspector, life.listens_since) = (Some(inspector), Some(now));
            world::with(|it| it.process(life.number).pace = pace);
        });
    }

    fn port_event(&self, node: View<'_>, event: &PortEvent) {
        observe(|cluster, id| cluster.port_event(id, node, event));
    }

    fn before_turn(&self, node: View<'_>, inbox: &mut Vec<Input>, backlog: &mut Backlog) {
        observe(|cluster, id| cluster.before_turn(id, node, inbox, backlog));
    }

    fn after_turn(&self, node: View<'_>, outputs: &mut Outputs) {
        observe(|cluster, id| cluster.after_turn(id, node, outputs));
    }
}

impl RoundProbe for Taps {
    fn before_round(&self, round: &mut Vec<Submission>) {
        observe(|cluster, id| cluster.before_round(id, round));
    }

    fn after_round(&self, completions: &mut Vec<Completion>) {
        observe(|cluster, id| cluster.after_round(id, completions));
    }
}

impl Wiretap for Taps {
    fn sent(&self, to: EndId, offset: usize, bytes: &mut [u8]) {
        observe(|cluster, _| {
            cluster.note_sent(to, offset, bytes);
            cluster.spoiler.bytes(cluster.busy && cluster.events() % 500 == 499, bytes);
        });
    }

    fn read(&self, end: EndId, offset: usize) {
        observe(|cluster, id| cluster.note_read(id, end, offset));
    }
}
