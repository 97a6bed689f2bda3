//! Programs that embed the nodes, native clients, and an operator. They share [tables](table), which
//! are checked against a [model](mod@history).

mod backup;
mod caller;
mod database;
mod defect;
pub(super) mod disruptions;
mod finish;
mod history;
mod inspection;
mod lifecycle;
mod machine;
mod native;
mod nuraft;
mod program;
mod restores;
mod schedule;
mod swarm;
mod table;
mod watches;

pub(in crate::sim) use program::run as program;

use super::{awaits, draw, expect, handle, think, with_cluster};
use crate::sim::{
    cluster::Cluster,
    plan::{Micros, Plan},
    tally::Check,
    world::Pid,
};
use database::Stored;
use futures_util::{FutureExt, future::join_all};
use history::History;
use machine::Machine;
use roadstead::{GroupOptions, NodeOptions, launcher::LauncherBuilder, node::Services};
use roadstead_applier::{Job, Work};
use roadstead_spec::{GroupId, NodeId};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};
use swarm::Activity;
use table::TableId;

pub(super) const NAME: &str = "the library workload";

/// Each program adds it some time after its start.
const OWN: TableId = TableId { group: 20, generation: 1 };
/// In the options of all nodes.
const CONFIGURED: TableId = TableId { group: 21, generation: 1 };
/// Only the first three nodes found it.
const PARTIAL: TableId = TableId { group: 22, generation: 1 };
/// It follows NuRaft at first.
const MIGRATED: TableId = TableId { group: 23, generation: 1 };
/// The groups of [`restores`].
const COPY: i32 = 24;
const KV: i32 = 25;
const KV_COPY: i32 = 26;

const MACHINE: &str = "table";
const DATABASE: &str = "stored-table";
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Shared {
    histories: BTreeMap<TableId, Rc<RefCell<History>>>,
    /// The nodes that have confirmed adding [`OWN`].
    has_own_group: BTreeSet<NodeId>,
    /// The processes in which its machine has a [defect].
    defective: BTreeSet<Pid>,
    /// The newest scheduled backup.
    scheduled: Option<Vec<u8>>,
    /// How many chunks of snapshots each node has received.
    chunks: BTreeMap<NodeId, u64>,
    awaited: BTreeSet<String>,
}

impl Cluster {
    pub(in crate::sim) fn count_chunks(&mut self, node: NodeId, jobs: &[Job]) {
        for _ in jobs.iter().filter(|it| matches!(it, Job::Group(_, Work::StageChunk { .. }))) {
            *self.workloads.library.chunks.entry(node).or_default() += 1;
        }
    }

    /// Whether a replica's state machine is made to fail.
    pub(in crate::sim) fn has_defect(&self, node: NodeId, group: GroupId) -> bool {
        let (life, defective) = (self.peek(node).life.as_ref(), &self.workloads.library.defective);
        group.get() == OWN.group && life.is_some_and(|it| defective.contains(&it.number))
    }
}

fn history<T>(table: TableId, access: impl FnOnce(&mut History) -> T) -> T {
    let new = || Rc::new(History::new(table).into());
    let history = with_cluster(|it| {
        Rc::clone(it.workloads.library.histories.entry(table).or_insert_with(new))
    });
    access(&mut history.borrow_mut())
}

/// Whether a fault of this length would end with the others.
fn has_time_for(fault: Micros) -> bool {
    with_cluster(|it| it.now + fault < it.plan.faults_until)
}

/// Names a task in the violation that is reported if it never ends.
async fn awaiting<T>(what: impl Into<String>, task: impl Future<Output = T>) -> T {
    let what = what.into();
    let publish = || awaits(NAME, with_cluster(|it| format!("{:?}", it.workloads.library.awaited)));
    with_cluster(|it| it.workloads.library.awaited.insert(what.clone()));
    publish();
    let result = task.await;
    with_cluster(|it| it.workloads.library.awaited.remove(&what));
    publish();
    result
}

fn tables(plan: &Plan) -> impl Iterator<Item = TableId> {
    let has_partial =
        [Activity::Proxies, Activity::Detours, Activity::Members].iter().any(|it| it.is_in(plan));
    let optional =
        [has_partial.then_some(PARTIAL), Activity::NuRaft.is_in(plan).then_some(MIGRATED)];
    [OWN, CONFIGURED].into_iter().chain(optional.into_iter().flatten())
}

fn is_database(plan: &Plan, table: TableId) -> bool {
    table == MIGRATED || (table == OWN) == Activity::OwnDatabase.is_in(plan)
}

fn service(plan: &Plan, table: TableId) -> &'static str {
    if is_database(plan, table) { DATABASE } else { MACHINE }
}

fn group_options(plan: &Plan, table: TableId) -> GroupOptions {
    let members = if matches!(table, OWN | CONFIGURED) { plan.nodes } else { 3 };
    plan.workload_group(table.group, service(plan, table), 1..=members)
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    let is_slow = plan.seed.wrapping_add(options.node.0.into()).is_multiple_of(4);
    options.services = Services::default()
        .with(MACHINE, move || Box::new(Machine { is_slow, ..Machine::default() }))
        .with(DATABASE, || Stored::boxed(Machine::default()));
    options.groups.extend(tables(plan).filter(|it| *it != OWN).map(|it| group_options(plan, it)));
}

/// Adds what only single nodes do.
pub(in crate::sim) fn extend(
    plan: &Plan,
    node: NodeId,
    mut builder: LauncherBuilder,
) -> LauncherBuilder {
    if Activity::Schedule.node(plan) == Some(node) {
        builder = builder.back_up(schedule::of(plan));
    }
    if Activity::NuRaft.node(plan) == Some(node) {
        builder = builder.follow_nuraft(nuraft::cluster());
    }
    builder
}

pub(super) async fn run(plan: Plan) {
    use Check::*;
    expect(&[TableWrite, TableRead, Replica, Refusal, Barrier, FencingToken, MemberWatch]);
    expect(&[Inspection, Lifecycle, Restore, Retention, Migration]);
    let (plan, table) = (&plan, [OWN, CONFIGURED][draw(0..2_usize)]);
    let all = [
        (Activity::NativeClients, native::run(plan, table).boxed_local()),
        (Activity::Snapshots, disruptions::force_snapshots(plan).boxed_local()),
        (Activity::Proxies, disruptions::restart_proxies(plan).boxed_local()),
        (Activity::Detours, disruptions::take_detours(plan).boxed_local()),
        (Activity::Members, disruptions::change_members(plan).boxed_local()),
        (Activity::Restores, restores::of_tables(plan).boxed_local()),
        (Activity::KvRestores, restores::of_keys(plan).boxed_local()),
    ];
    let migration =
        Activity::NuRaft.node(plan).map(|it| (Activity::NuRaft, nuraft::run(it).boxed_local()));
    let drawn = all.into_iter().chain(migration).filter(|(it, _)| it.is_in(plan));
    join_all(drawn.map(|(it, task)| awaiting(format!("{it:?}"), task))).await;
    while think(200).await {}
    join_all(tables(plan).map(|it| finish::run(plan, it))).await;
}
