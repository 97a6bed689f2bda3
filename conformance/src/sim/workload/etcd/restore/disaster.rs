//! The loss of a whole cluster. Only backup files survive, and a second cluster is restored from
//! them offline. It runs in a new world, with the rest of the plan's faults and with all oracles.

use super::{
    Group, NAME,
    backup::{self, Backup},
    timeline::Timeline,
};
use crate::sim::{
    cluster::Cluster,
    disk::{DATA, Loss},
    plan::{Fault, FaultKind, MILLI, Plan, SECOND},
    tally::{Check, Situation},
    workload::{
        CLIENTS, awaits, check, draw,
        etcd::{GROUPS, chance, conditions::disk_was_full, pick},
        reach, retry, with_cluster,
    },
    world,
};
use bytes::Bytes;
use futures_util::future::join_all;
use rand::RngExt;
use roadstead::{NodeOptions, node::Services};
use roadstead_node::offline::{self, RestoreOptions, Stopped};
use roadstead_spec::NodeId;
use roadstead_store::{Expected, Store, format::read_identity, offline::Reservation};
use std::path::Path;
use tokio::sync::oneshot;

/// What is left of a lost cluster.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// Each group's backup, and the timeline that continues from it.
    groups: Vec<(Bytes, Timeline)>,
    bump: i64,
    next_value: i64,
}

/// How far the offline restore of a node has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sim) enum Stage {
    Reserved,
    Finished,
}

impl Plan {
    /// The plans before and after the disaster, if the seed has one.
    pub(in crate::sim) fn split_at_disaster(&self) -> Option<(Self, Self)> {
        let at = self.faults_until / 2;
        let (before, after): (Vec<Fault>, Vec<Fault>) =
            self.faults.iter().partition(|it| it.at < at);
        let after = after.into_iter().map(|it| Fault { at: it.at - at, ..it }).collect();
        let half = |faults| Self { faults, faults_until: at, ..self.clone() };
        (self.has_restores && self.seed.is_multiple_of(2)).then(|| (half(before), half(after)))
    }

    /// It is restored only once the others serve. The last node may be a group's only member.
    fn latecomer(&self) -> NodeId {
        NodeId((self.seed / 2 % u64::from(self.nodes - 1)) as u32 + 1)
    }
}

impl Cluster {
    /// Keeps one node down, and interrupts the offline restores of some others.
    pub(in crate::sim) fn disturb_offline_restores(&mut self) {
        self.node(self.plan.latecomer()).kept_down += 1;
        for node in self.plan.members() {
            let (after, lasts) = (self.rng.random_range(0..80), SECOND / 3);
            match self.rng.random_range(0..3) {
                0 => self.inflict(1, lasts, node, FaultKind::PowerCut { after }),
                1 => self.inflict(after * MILLI, MILLI, node, FaultKind::Kill),
                _ => {}
            }
        }
    }
}

/// Saves each group from a stopped node, and keeps that backup or an older one.
pub(super) async fn salvage(groups: &[Group<'_>]) {
    awaits(NAME, "the backups of stopped nodes");
    let (mut salvaged, bump) = (Vec::new(), draw(-1000..1000).max(0));
    for group in groups {
        let Some(last) = group.save_stopped().await else { return };
        let older = group.backups.borrow_mut().pop().filter(|_| chance(2));
        let Backup { file, revision } = older.unwrap_or(last);
        salvaged.push((file, group.timeline.borrow().fork(revision, bump)));
    }
    let salvage = Salvage { groups: salvaged, bump, next_value: groups[0].etcd.unique() };
    with_cluster(|it| it.workloads.salvage = Some(salvage));
}

impl Group<'_> {
    /// Reads what a power cut would leave of a member that has applied all writes.
    async fn save_stopped(&self) -> Option<Backup> {
        let (node, group) = (pick(&self.options.members), self.id());
        let (disk, pid) = with_cluster(|it| {
            it.lives += 1;
            (it.peek(node).disk.clone().after(Loss::Power, &mut it.rng), it.lives)
        });
        let (sender, file) = oneshot::channel();
        world::spawn_task(world::with(|it| it.start(pid, CLIENTS, disk, pid)), async move {
            let stopped = Stopped::open(Path::new(DATA), Services::default());
            let export = stopped.map_err(|it| it.to_string()).and_then(|it| it.export(group));
            let _ = sender.send(export.and_then(backup::encode));
        });
        let file = file.await.ok()?.map_err(|why| self.require(Check::StoppedBackup, Err(why)));
        Some(self.verify(Check::StoppedBackup, self.floor(false), file.ok()?))
    }
}

impl Salvage {
    pub(super) fn inherit(&self, groups: &[Group<'_>]) {
        for (group, (_, timeline)) in groups.iter().zip(&self.groups) {
            group.timeline.replace(timeline.clone());
            group.etcd.counter.set(self.next_value);
        }
    }

    /// Runs in a node's process before each of its starts, so the node's faults interrupt it.
    pub(in crate::sim) async fn restore(&self, node: &NodeOptions, store: u128) {
        retry(async || match with_cluster(|it| it.workloads.offline.get(&node.node).copied()) {
            Some(Stage::Finished) => Some(()),
            Some(Stage::Reserved) if can_start(node) => Some(()),
            _ => self.attempt(node, store),
        })
        .await;
        with_cluster(|it| it.workloads.offline.insert(node.node, Stage::Finished));
    }

    fn attempt(&self, node: &NodeOptions, store: u128) -> Option<()> {
        let source = backup::open(self.groups.iter().map(|it| &it.0));
        let plan = roadstead_backup::Plan::new(source, self.bump).expect("the files are valid");
        let mut options = RestoreOptions::default();
        // The other clients' groups start empty, as their oracles expect.
        (options.allow_incomplete, options.store) = (true, Some(store));
        let dir = Reservation::take(Path::new(DATA)).expect("no node has run in the directory");
        with_cluster(|it| it.workloads.offline.insert(node.node, Stage::Reserved));
        let result = offline::restore(dir, node, &plan, &options);
        let is_full = matches!(result, Err(offline::Error::Disk(_))) && disk_was_full();
        check(Check::OfflineRestore, result.is_ok() || is_full, || {
            format!("node {}: {result:?}", node.node)
        });
        result.ok().map(drop)
    }
}

/// After an interrupted restore, the store may open only if it has all its groups.
fn can_start(node: &NodeOptions) -> bool {
    let dir = Path::new(DATA);
    let cluster = read_identity(dir).ok().flatten().map_or(node.cluster, |it| it.cluster);
    let store = Store::open(dir, Expected { cluster, node: node.node });
    let saved = node.groups.iter().filter(|it| GROUPS.iter().any(|(id, _)| *id == it.group.get()));
    let (found, expected) = (store.ok().map(|it| it.groups.len()), saved.count());
    check(Check::UnfinishedDirectory, found.is_none_or(|it| it == expected), || {
        format!("node {} starts with {found:?} of {expected} groups", node.node)
    });
    found.is_some()
}

/// The restored groups must accept writes before their last member has started.
pub(super) async fn serve_with_quorum(plan: &Plan, groups: &[Group<'_>]) {
    awaits(NAME, format!("the restored groups to serve without node {}", plan.latecomer()));
    join_all(groups.iter().map(Group::await_write)).await;
    reach(Situation::OfflineRestore);
    with_cluster(|it| it.back(plan.latecomer()));
}
