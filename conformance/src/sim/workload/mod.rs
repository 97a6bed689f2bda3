//! Programs that use the cluster as users do, beside the clients of `clients.rs`. Each has groups
//! of its own, and judges only what a client can see. None has an excuse, so they run only with
//! faults that their groups must survive.

pub(super) mod admin;
pub(super) mod etcd;
pub(super) mod library;

use super::{
    cluster::Cluster,
    disk::Disk,
    plan::{Micros, Plan},
    probe::observe,
    progress::{BOUND, POLL},
    tally::{Check, Situation},
    world::{self, Pid},
};
use etcd::restore;
use futures_util::future::{LocalBoxFuture, join_all};
use rand::{
    RngExt,
    distr::uniform::{SampleRange, SampleUniform},
};
use roadstead::{GroupOptions, config::Protocol, node::Handle};
use roadstead_spec::{GroupId, NodeId};
use std::{ops::RangeInclusive, time::Duration};

/// The machine of all remote clients. No fault hits it.
const CLIENTS: NodeId = NodeId(200);

/// The workloads of a run.
#[derive(Default)]
pub(super) struct Workloads {
    /// Replicas that must stop.
    pub(super) doomed: std::collections::BTreeSet<(NodeId, GroupId)>,
    /// What each one that has not ended is waiting for.
    running: std::collections::BTreeMap<&'static str, String>,
    /// What the controller has done to which replica. A node reports it again when it restarts.
    controlled: std::collections::BTreeSet<(Situation, NodeId, GroupId)>,
    shared_cache: etcd::tenants::SharedCache,
    library: library::Shared,
    /// What would survive the loss of this cluster.
    pub(super) salvage: Option<restore::Salvage>,
    offline: std::collections::BTreeMap<NodeId, restore::Stage>,
}

impl Plan {
    /// Adds a node that can lack a replica, and leaves most of the load to the workloads.
    pub(super) fn make_room_for_workloads(&mut self) {
        self.keep_all_nodes();
        (self.nodes, self.clients) = (self.nodes.max(4), 1);
    }

    /// A workload's group. It uses PBFT if the nodes have keys, and it has enough members.
    fn workload_group(&self, id: i32, service: &str, members: RangeInclusive<u32>) -> GroupOptions {
        let members = Vec::from_iter(members.map(NodeId));
        let is_pbft = self.has_pbft() && members.len() >= 4;
        let protocol = if is_pbft { Protocol::Pbft } else { Protocol::Raft };
        GroupOptions { protocol, ..GroupOptions::raft(group_id(id), service, &members) }
    }
}

impl Cluster {
    pub(super) fn start_workloads(&self) {
        let main = world::with(|it| it.start(Pid::MAX, CLIENTS, Disk::new(None), self.plan.seed));
        let run = async |name, workload: std::pin::Pin<Box<dyn Future<Output = ()>>>| {
            awaits(name, "its clients");
            workload.await;
            observe(|cluster, _| cluster.workloads.running.remove(name));
        };
        if self.plan.has_admin {
            world::spawn_task(main, run(admin::NAME, Box::pin(admin::run(self.plan.clone()))));
        }
        // The tenants' operator runs the restore workload's steps, which report under its name.
        let mut operators = Vec::<LocalBoxFuture<'_, ()>>::new();
        if self.plan.has_tenants {
            operators.push(Box::pin(etcd::tenants::run(self.plan.clone())));
        } else if self.plan.has_controller {
            let operator = admin::controller::run(self.plan.clone());
            world::spawn_task(main, run(admin::NAME, Box::pin(operator)));
        }
        if self.plan.has_restores {
            operators.push(Box::pin(restore::run(self.plan.clone())));
        } else if self.plan.has_etcd_clients {
            world::spawn_task(main, run(etcd::NAME, Box::pin(etcd::run(self.plan.clone()))));
        }
        if !operators.is_empty() {
            let all = async { drop(join_all(operators).await) };
            world::spawn_task(main, run(restore::NAME, Box::pin(all)));
        }
        if self.plan.has_programs {
            world::spawn_task(main, run(library::NAME, Box::pin(library::run(self.plan.clone()))));
        }
    }

    /// Counts a change of a replica, if only the controller can have made it.
    pub(super) fn note_controller(&mut self, what: Situation, node: NodeId, group: GroupId) {
        if self.plan.is_placed_by_controller(group)
            && self.workloads.controlled.insert((what, node, group))
        {
            self.tally.reach(what, 1);
        }
    }

    /// Once the faults are over.
    pub(super) fn finish_workloads(&mut self) {
        // Each step of a drill has a bound of its own.
        let has_drills = self.plan.has_admin || self.plan.has_controller;
        let deadline = self.now + if has_drills { 6 * BOUND } else { BOUND };
        while let Some((name, what)) = self.workloads.running.first_key_value()
            && self.evidence.broken.is_none()
        {
            if self.now > deadline {
                return self.violated(None, format!("{name} still waits for {what}"));
            }
            self.run(self.now + POLL);
        }
    }
}

fn with_cluster<T>(access: impl FnOnce(&mut Cluster) -> T) -> T {
    observe(|cluster, _| access(cluster)).expect("a task runs only in a step")
}

fn awaits(name: &'static str, what: impl Into<String>) {
    with_cluster(|it| it.workloads.running.insert(name, what.into()));
}

/// Counts a decision, and fails the run unless it `holds`.
fn check(check: Check, holds: bool, why: impl FnOnce() -> String) {
    let why = (!holds).then(why);
    with_cluster(|cluster| {
        cluster.tally.decide(check, 1);
        why.into_iter().for_each(|why| cluster.violated(None, format!("{check:?}: {why}")));
    });
}

/// Notes that this run calls for these checks.
fn expect(checks: &[Check]) {
    with_cluster(|it| checks.iter().for_each(|check| it.tally.decide(*check, 0)));
}

fn reach(situation: Situation) {
    with_cluster(|it| it.tally.reach(situation, 1));
}

fn draw<T: SampleUniform>(range: impl SampleRange<T>) -> T {
    with_cluster(|it| it.rng.random_range(range))
}

fn any_node() -> NodeId {
    NodeId(draw(1..=with_cluster(|it| it.plan.nodes)))
}

fn handle(node: NodeId) -> Option<Handle> {
    with_cluster(|it| it.peek(node).life.as_ref()?.handle.clone())
}

fn now() -> Micros {
    with_cluster(|it| it.now)
}

/// Pauses for up to so long. Returns whether clients are still to make new requests.
async fn think(ms_max: u64) -> bool {
    roadstead_env::rt::time::sleep(Duration::from_millis(draw(1..=ms_max))).await;
    with_cluster(|it| it.busy)
}

/// Repeats an attempt until it succeeds.
async fn retry<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    loop {
        if let Some(result) = attempt().await {
            return result;
        }
        think(200).await;
    }
}

fn group_id(id: i32) -> GroupId {
    GroupId::new(id).expect("the id is not negative")
}
